//! Converts topology descriptions between the wire and stored forms. The request and response schemas define the same
//! structs as separate types.

use streamkeeper_protocol::messages::{
    streams_group_describe_response as response, streams_group_topology_description_update_request as request,
};
use streamkeeper_protocol::{StrBytes, message};

use crate::coordinator::GroupError;
use crate::coordinator::streams::records::{
    GlobalStoreDescription, NodeDescription, StreamsGroupTopologyDescriptionValue, SubtopologyDescription,
};

const SOURCE: i8 = 1;
const PROCESSOR: i8 = 2;
const SINK: i8 = 3;

/// Converts a description from a request. Rejects a node whose type is unknown or not allowed in its position.
pub(super) fn read(sent: &request::TopologyDescription) -> Result<StreamsGroupTopologyDescriptionValue, GroupError> {
    Ok(StreamsGroupTopologyDescriptionValue {
        subtopologies: sent.subtopologies.iter().map(subtopology).collect::<Result<_, GroupError>>()?,
        global_stores: sent.global_stores.iter().map(global_store).collect::<Result<_, GroupError>>()?,
    })
}

fn subtopology(sent: &request::TopologyDescriptionSubtopology) -> Result<SubtopologyDescription, GroupError> {
    let nodes = sent.nodes.iter().map(|sent| node(sent, &[SOURCE, PROCESSOR, SINK]));
    Ok(SubtopologyDescription {
        subtopology_id: sent.subtopology_id.to_string(),
        nodes: nodes.collect::<Result<_, GroupError>>()?,
    })
}

fn global_store(sent: &request::TopologyDescriptionGlobalStore) -> Result<GlobalStoreDescription, GroupError> {
    Ok(GlobalStoreDescription {
        source: node(&sent.source, &[SOURCE])?,
        processor: node(&sent.processor, &[PROCESSOR])?,
    })
}

fn node(sent: &request::TopologyDescriptionNode, allowed: &[i8]) -> Result<NodeDescription, GroupError> {
    if !allowed.contains(&sent.node_type) {
        return Err(GroupError::invalid_request(format!(
            "Node {} cannot have type {} here.",
            sent.name, sent.node_type
        )));
    }
    let strings = |sent: &[StrBytes]| sent.iter().map(ToString::to_string).collect();
    Ok(NodeDescription {
        name: sent.name.to_string(),
        node_type: sent.node_type,
        source_topics: strings(&sent.source_topics),
        sink_topic: sent.sink_topic.as_ref().map(ToString::to_string),
        stores: strings(&sent.stores),
        successors: strings(&sent.successors),
    })
}

/// Converts a stored description for a response.
pub(super) fn write(stored: &StreamsGroupTopologyDescriptionValue) -> response::TopologyDescription {
    let subtopology = |stored: &SubtopologyDescription| {
        message!(response::TopologyDescriptionSubtopology {
            subtopology_id: stored.subtopology_id.as_str().into(),
            nodes: stored.nodes.iter().map(write_node).collect(),
        })
    };
    let global_store = |stored: &GlobalStoreDescription| {
        message!(response::TopologyDescriptionGlobalStore {
            source: write_node(&stored.source),
            processor: write_node(&stored.processor),
        })
    };
    message!(response::TopologyDescription {
        subtopologies: stored.subtopologies.iter().map(subtopology).collect(),
        global_stores: stored.global_stores.iter().map(global_store).collect(),
    })
}

fn write_node(stored: &NodeDescription) -> response::TopologyDescriptionNode {
    let strings = |stored: &[String]| stored.iter().map(|text| text.as_str().into()).collect();
    message!(response::TopologyDescriptionNode {
        name: stored.name.as_str().into(),
        node_type: stored.node_type,
        source_topics: strings(&stored.source_topics),
        sink_topic: stored.sink_topic.as_deref().map(Into::into),
        stores: strings(&stored.stores),
        successors: strings(&stored.successors),
    })
}

impl StreamsGroupTopologyDescriptionValue {
    /// Estimates the size in memory, in bytes. The fixed overhead of each string and node counts too, because one
    /// request can contain very many empty ones.
    pub(super) fn bytes(&self) -> usize {
        let subtopologies = self.subtopologies.iter().map(|subtopology| {
            let nodes = subtopology.nodes.iter().map(NodeDescription::bytes);
            size_of::<SubtopologyDescription>() + subtopology.subtopology_id.len() + nodes.sum::<usize>()
        });
        let stores = self.global_stores.iter().map(|store| store.source.bytes() + store.processor.bytes());
        subtopologies.chain(stores).sum()
    }
}

impl NodeDescription {
    fn bytes(&self) -> usize {
        let strings = self.source_topics.iter().chain(&self.stores).chain(&self.successors);
        let string_sizes = strings.map(|text| size_of::<String>() + text.len());
        size_of::<Self>()
            + self.name.len()
            + self.sink_topic.as_ref().map_or(0, String::len)
            + string_sizes.sum::<usize>()
    }
}
