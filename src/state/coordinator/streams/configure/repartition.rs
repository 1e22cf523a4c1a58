//! Computes the partition counts of repartition topics. Kafka's counterpart is `RepartitionTopics`.
//!
//! A repartition topic gets the highest partition count among the inputs of the subtopology that writes it. Those
//! inputs may be repartition topics themselves.
//!
//! Kafka loops over all subtopologies until every count is known and uses whichever inputs are known at the time, so
//! its result depends on the order of the subtopologies. Here a subtopology waits for all of its inputs, unless it is
//! part of a cycle. A subtopology is revisited only when one of its inputs is resolved.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TopicName;

use super::counts::PartitionCounts;
use super::{ConfigureError, invalid};
use crate::coordinator::streams::records::Subtopology;

/// Computes the partition count of every repartition topic.
pub(super) fn compute_counts<'a>(
    subtopologies: &[&'a Subtopology],
    counts: &mut PartitionCounts<'a>,
) -> Result<(), ConfigureError> {
    for source in subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics) {
        if source.partitions != 0 {
            counts.set(&source.name, source.partitions);
        }
    }
    Resolver::new(subtopologies, counts).run(counts);

    let mut sinks = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sink_topics);
    if sinks.any(|sink| counts.computed(sink).is_none()) {
        return Err(invalid(
            "Failed to compute number of partitions for all repartition topics. \
             There may be loops in the topology that cannot be resolved.",
        ));
    }
    let mut sources = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
    if sources.any(|source| counts.computed(&source.name).is_none()) {
        return Err(invalid(
            "Failed to compute number of partitions for all repartition topics, \
             because a repartition source topic is never used as a sink topic.",
        ));
    }
    Ok(())
}

/// A subtopology and the progress of resolving its inputs.
struct Node<'a> {
    sinks: &'a [TopicName],
    /// The highest partition count among the resolved inputs.
    max_partitions: Option<i32>,
    /// The number of inputs whose partition count is still unknown.
    unresolved: usize,
}

/// Propagates partition counts through the subtopologies in topological order.
struct Resolver<'a> {
    nodes: Vec<Node<'a>>,
    /// The nodes that wait for each topic's partition count.
    readers: BTreeMap<&'a TopicName, Vec<usize>>,
    /// Nodes with all inputs resolved.
    ready: BTreeSet<usize>,
    /// Nodes with at least one input resolved.
    partial: BTreeSet<usize>,
}

impl<'a> Resolver<'a> {
    fn new(subtopologies: &[&'a Subtopology], counts: &PartitionCounts<'a>) -> Self {
        let mut resolver = Self {
            nodes: Vec::with_capacity(subtopologies.len()),
            readers: BTreeMap::new(),
            ready: BTreeSet::new(),
            partial: BTreeSet::new(),
        };
        for (index, subtopology) in subtopologies.iter().enumerate() {
            let external = subtopology.sources().filter_map(|topic| counts.existing(topic));
            let mut node =
                Node { sinks: &subtopology.repartition_sink_topics, max_partitions: external.max(), unresolved: 0 };
            for source in &subtopology.repartition_source_topics {
                if let Some(count) = counts.computed(&source.name) {
                    node.max_partitions = node.max_partitions.max(Some(count));
                } else {
                    node.unresolved += 1;
                    resolver.readers.entry(&source.name).or_default().push(index);
                }
            }
            resolver.nodes.push(node);
            resolver.enqueue(index);
        }
        resolver
    }

    /// Adds a node to `ready` if all of its inputs are resolved, or to `partial` if only some are.
    fn enqueue(&mut self, index: usize) {
        let node = self.nodes.get(index).expect("every index belongs to a node");
        if node.max_partitions.is_none() {
            return;
        }
        if node.unresolved == 0 {
            self.ready.insert(index);
        } else {
            self.partial.insert(index);
        }
    }

    /// Resolves nodes until none is left. If no node is ready, the topology has a cycle, which is broken at the first
    /// partially resolved node.
    fn run(&mut self, counts: &mut PartitionCounts<'a>) {
        while let Some(index) = self.ready.pop_first().or_else(|| self.partial.pop_first()) {
            self.partial.remove(&index);
            let node = self.nodes.get(index).expect("every index belongs to a node");
            let count = node.max_partitions.expect("a node is queued only once it has a resolved input");
            for sink in node.sinks {
                if counts.computed(sink).is_none() {
                    counts.set(sink, count);
                    self.propagate(sink, count);
                }
            }
        }
    }

    fn propagate(&mut self, topic: &TopicName, count: i32) {
        for index in self.readers.remove(topic).unwrap_or_default() {
            let node = self.nodes.get_mut(index).expect("every index belongs to a node");
            node.max_partitions = node.max_partitions.max(Some(count));
            node.unresolved -= 1;
            self.enqueue(index);
        }
    }
}
