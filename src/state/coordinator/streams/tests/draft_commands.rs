//! Script commands for the draft version of KIP-1071, and formatting of its responses for expected output.

use streamkeeper_protocol::messages::draft::{
    DescribedGroup, EndpointInfo, KeyValue, Subtopology, TaskIds, TaskOffset, TopicInfo, TopicPartition,
};
use streamkeeper_protocol::messages::{
    DraftStreamsGroupDescribeRequest, DraftStreamsGroupHeartbeatRequest, DraftStreamsGroupHeartbeatResponse,
    StreamsGroupHeartbeatRequest, StreamsGroupInitializeRequest, streams_group_heartbeat_request as released,
};
use streamkeeper_protocol::{Response, message};

use super::script::Script;
use super::show;
use crate::coordinator::Input;

impl Script {
    pub(super) fn draft_heartbeat(&mut self, member: &str, epoch: i32, topology_id: Option<&str>, words: &[&str]) {
        let dash_to_empty = |word| if word == "-" { "" } else { word };
        let (_, request) = self.request(dash_to_empty(member), epoch, words);
        let request = to_draft(&request, topology_id.map(dash_to_empty));
        let (response, result) = self.harness.call(0, request, Input::DraftStreamsGroupHeartbeat);
        let Response::DraftStreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
        self.print(&format_heartbeat(&response));
        self.print_records(&result.records);
    }

    pub(super) fn initialize(&mut self) {
        let topology = self.topology.subtopologies.iter().map(to_draft_subtopology).collect();
        let request = StreamsGroupInitializeRequest { group_id: self.group.as_str().into(), topology };
        let (response, result) = self.harness.call(0, request, Input::StreamsGroupInitialize);
        let Response::StreamsGroupInitialize(response) = response else { panic!("{response:?}") };
        let text = response.error_message.as_deref().map_or(String::new(), |text| format!(" {text}"));
        self.print(&format!("{}{text}", show::error_name(response.error_code)));
        self.print_records(&result.records);
    }

    /// Describes the group through the draft API.
    pub(super) fn describe_draft(&mut self) -> DescribedGroup {
        let request = message!(DraftStreamsGroupDescribeRequest { group_ids: vec![self.group.as_str().into()] });
        let (response, _) = self.harness.call(0, request, Input::describe);
        let Response::DraftStreamsGroupDescribe(mut response) = response else { panic!("{response:?}") };
        response.groups.remove(0)
    }

    pub(super) fn print_states(&mut self) {
        let state = self.streams_group().state();
        let draft_state = self.describe_draft().group_state;
        self.print(&format!("{draft_state} {} {}", state.name(), state.label()));
    }
}

/// Converts a heartbeat request from the released protocol to the draft.
fn to_draft(request: &StreamsGroupHeartbeatRequest, topology_id: Option<&str>) -> DraftStreamsGroupHeartbeatRequest {
    let tasks = |tasks: &Vec<released::TaskIds>| {
        let convert = |ids: &released::TaskIds| TaskIds {
            subtopology: ids.subtopology_id.clone(),
            partitions: ids.partitions.clone(),
        };
        tasks.iter().map(convert).collect()
    };
    let offsets = |offsets: &Vec<released::TaskOffset>| {
        let convert = |offset: &released::TaskOffset| TaskOffset {
            subtopology: offset.subtopology_id.clone(),
            partition: offset.partition,
            offset: offset.offset,
        };
        offsets.iter().map(convert).collect()
    };
    let mut process_id = [0; 16];
    for (byte, char) in process_id.iter_mut().zip(request.process_id.iter().flat_map(|text| text.bytes())) {
        *byte = char;
    }
    DraftStreamsGroupHeartbeatRequest {
        group_id: request.group_id.clone(),
        member_id: request.member_id.clone(),
        member_epoch: request.member_epoch,
        instance_id: request.instance_id.clone(),
        rack_id: request.rack_id.clone(),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topology_id: topology_id.map(Into::into),
        active_tasks: request.active_tasks.as_ref().map(tasks),
        standby_tasks: request.standby_tasks.as_ref().map(tasks),
        warmup_tasks: request.warmup_tasks.as_ref().map(tasks),
        process_id,
        user_endpoint: request
            .user_endpoint
            .as_ref()
            .map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port).into()),
        client_tags: request.client_tags.as_ref().map(|tags| tags.iter().map(to_draft_key_value).collect()),
        task_offsets: request.task_offsets.as_ref().map(offsets),
        task_end_offsets: request.task_end_offsets.as_ref().map(offsets),
        shutdown_application: request.shutdown_application,
    }
}

fn to_draft_key_value(pair: &released::KeyValue) -> KeyValue {
    KeyValue { key: pair.key.clone(), value: pair.value.clone() }
}

fn to_draft_subtopology(subtopology: &released::Subtopology) -> Subtopology {
    let info = |topic: &released::TopicInfo| TopicInfo {
        name: topic.name.clone(),
        partitions: topic.partitions,
        topic_configs: Some(topic.topic_configs.iter().map(to_draft_key_value).collect()),
    };
    Subtopology {
        subtopology: subtopology.subtopology_id.clone(),
        source_topics: subtopology.source_topics.clone(),
        source_topic_regex: subtopology.source_topic_regex.first().cloned(),
        state_changelog_topics: subtopology.state_changelog_topics.iter().map(info).collect(),
        repartition_sink_topics: subtopology.repartition_sink_topics.clone(),
        repartition_source_topics: subtopology.repartition_source_topics.iter().map(info).collect(),
    }
}

/// Formats a response as the member epoch, topology id, statuses, active tasks and endpoints:
/// `2 topology "" [0 …] A[0:[0, 1]]; h:1 in[0]`. A null field is `-`. A trailing `!` means that the member must
/// initialize the topology.
fn format_heartbeat(response: &DraftStreamsGroupHeartbeatResponse) -> String {
    if response.error_code != 0 {
        return format!(
            "{} {}",
            show::error_name(response.error_code),
            response.error_message.as_deref().unwrap_or("-")
        );
    }
    let topology_id = response.group_topology_id.as_deref().map_or("-".to_owned(), |id| format!("{id:?}"));
    let statuses =
        format_list(response.status.as_ref(), |status| format!("{} {}", status.status_code, status.status_detail));
    let tasks =
        format_list(response.active_tasks.as_ref(), |tasks| format!("{}:{:?}", tasks.subtopology, tasks.partitions));
    let marker = if response.should_initialize_topology { " !" } else { "" };
    let endpoints = response.partitions_by_user_endpoint.iter().flatten().map(format_endpoint).collect::<String>();
    format!("{} topology {topology_id} {statuses} A{tasks}{endpoints}{marker}", response.member_epoch)
}

fn format_list<T>(elements: Option<&Vec<T>>, show: impl Fn(&T) -> String) -> String {
    elements
        .map_or("-".to_owned(), |elements| format!("[{}]", elements.iter().map(show).collect::<Vec<_>>().join("; ")))
}

fn format_endpoint(endpoint: &EndpointInfo) -> String {
    let topic = |topic: &TopicPartition| format!(" {}{:?}", topic.topic, topic.partitions);
    format!("; {}{}", endpoint.user_endpoint, endpoint.partitions.iter().map(topic).collect::<String>())
}
