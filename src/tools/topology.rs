//! Formats a topology description like `Topology::describe` in Kafka Streams.

use std::collections::BTreeSet;
use std::fmt::Write;

use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{TopologyDescription, TopologyNode};

const SOURCE: i8 = 1;
const SINK: i8 = 3;

/// Formats the description, with a blank line after each subtopology and another at the end.
pub(super) fn text(description: &TopologyDescription) -> String {
    let mut text = "Topologies:\n".to_owned();
    for (id, nodes) in &description.subtopologies {
        let _ = writeln!(text, "   Sub-topology: {}", printable(id));
        write_nodes(&mut text, &nodes.iter().collect::<Vec<_>>());
    }
    let first_global_id = description.subtopologies.len();
    for ((source, processor), id) in description.global_stores.iter().zip(first_global_id..) {
        let _ = writeln!(text, "   Sub-topology: {id} for global store (will not generate tasks)");
        write_nodes(&mut text, &[source, processor]);
    }
    text + "\n"
}

fn write_nodes(text: &mut String, nodes: &[&TopologyNode]) {
    for node in nodes {
        let upstream = nodes.iter().filter(|other| other.successors.contains(&node.name));
        let predecessors = join_sorted_or_none(upstream.map(|other| other.name.as_str()));
        let successors = join_sorted_or_none(node.successors.iter().map(String::as_str));
        let name = printable(&node.name);
        let _ = match node.node_type {
            SOURCE => {
                writeln!(
                    text,
                    "    Source: {name} (topics: [{}])\n      --> {successors}",
                    join_sorted(&node.source_topics)
                )
            }
            SINK => {
                let topic = printable(node.sink_topic.as_deref().unwrap_or("null"));
                writeln!(text, "    Sink: {name} (topic: {topic})\n      <-- {predecessors}")
            }
            _ => {
                let stores = join_sorted(&node.stores);
                writeln!(
                    text,
                    "    Processor: {name} (stores: [{stores}])\n      --> {successors}\n      <-- {predecessors}"
                )
            }
        };
    }
    text.push('\n');
}

fn join_sorted(names: &[String]) -> String {
    let names: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    printable(&Vec::from_iter(names).join(", "))
}

fn join_sorted_or_none<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: BTreeSet<&str> = names.collect();
    if names.is_empty() { "none".to_owned() } else { printable(&Vec::from_iter(names).join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_list_their_predecessors_and_successors() {
        let node = |name: &str, node_type, successors: &[&str]| TopologyNode {
            name: name.to_owned(),
            node_type,
            successors: successors.iter().map(|name| (*name).to_owned()).collect(),
            ..TopologyNode::default()
        };
        let source = TopologyNode { source_topics: vec!["in".to_owned()], ..node("read", SOURCE, &["count"]) };
        let processor = TopologyNode { stores: vec!["b".to_owned(), "a".to_owned()], ..node("count", 2, &["write"]) };
        let sink = TopologyNode { sink_topic: Some("out".to_owned()), ..node("write", SINK, &[]) };
        let description = TopologyDescription {
            subtopologies: vec![("0".to_owned(), vec![source.clone(), processor, sink])],
            global_stores: vec![(source, node("count", 2, &[]))],
        };
        let expected = "\
Topologies:
   Sub-topology: 0
    Source: read (topics: [in])
      --> count
    Processor: count (stores: [a, b])
      --> write
      <-- read
    Sink: write (topic: out)
      <-- count

   Sub-topology: 1 for global store (will not generate tasks)
    Source: read (topics: [in])
      --> count
    Processor: count (stores: [])
      --> none
      <-- read


";
        assert_eq!(text(&description), expected);
    }
}
