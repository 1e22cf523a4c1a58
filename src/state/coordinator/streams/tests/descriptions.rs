//! Tests topology descriptions (KIP-1331): which member is asked for one, which updates are accepted, and what
//! `StreamsGroupDescribe` returns.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::streams_group_describe_response::TopologyDescription as ReturnedDescription;
use streamkeeper_protocol::messages::streams_group_topology_description_update_request::{
    TopologyDescription, TopologyDescriptionGlobalStore, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};
use streamkeeper_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupTopologyDescriptionUpdateRequest};
use streamkeeper_protocol::{Response, message};

use super::script::Script;
use crate::coordinator::harness::config;
use crate::coordinator::{Input, Record};

const PLUGIN: &str = "group.streams.topology.description.plugin.class";
// The values of `topology_description_status` in a `StreamsGroupDescribe` response.
const NOT_STORED: i8 = 1;
const ERROR: i8 = 2;
const AVAILABLE: i8 = 3;

/// Starts a coordinator with topology descriptions enabled and a topic `in`.
fn start() -> Script {
    start_with(&[(PLUGIN, "embedded"), ("group.streams.initial.rebalance.delay.ms", "0")])
}

fn start_with(settings: &[(&str, &str)]) -> Script {
    let mut script = Script::with_config(config(settings));
    script.command("topic in 1");
    script
}

/// Sends a heartbeat and returns whether the response asks for the topology description.
fn is_requested(script: &mut Script, member: &str, epoch: i32, words: &[&str]) -> bool {
    let (version, request) = script.request(member, epoch, words);
    let (response, _) = script.harness.call(version, request, Input::StreamsGroupHeartbeat);
    let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    script.harness.check();
    response.topology_description_required
}

/// Builds a topology node. `node_type` is 1 for a source, 2 for a processor and 3 for a sink.
fn node(name: &str, node_type: i8) -> TopologyDescriptionNode {
    message!(TopologyDescriptionNode {
        name: name.into(),
        node_type: node_type,
        source_topics: vec!["in".into()],
        stores: vec!["counts".into()],
        successors: vec!["next".into()],
    })
}

fn description(nodes: Vec<TopologyDescriptionNode>) -> TopologyDescription {
    let store = message!(TopologyDescriptionGlobalStore { source: node("reader", 1), processor: node("filler", 2) });
    let subtopology = message!(TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes: nodes });
    message!(TopologyDescription { subtopologies: vec![subtopology], global_stores: vec![store] })
}

/// Sends a topology description and returns the error code and message.
fn send_update(script: &mut Script, member: &str, epoch: i32, description: TopologyDescription) -> (ErrorCode, String) {
    let request = message!(StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: script.group.as_str().into(),
        member_id: member.into(),
        topology_epoch: epoch,
        topology_description: description,
    });
    let (response, _) = script.harness.call(0, request, Input::StreamsGroupTopologyDescriptionUpdate);
    let Response::StreamsGroupTopologyDescriptionUpdate(response) = response else { panic!("{response:?}") };
    script.harness.check();
    let code = ErrorCode::ALL.iter().find(|code| code.code() == response.error_code).expect("a known code");
    (*code, response.error_message.as_deref().unwrap_or_default().to_owned())
}

fn accepted() -> (ErrorCode, String) {
    (ErrorCode::None, String::new())
}

fn rejected(code: ErrorCode, text: &str) -> (ErrorCode, String) {
    (code, text.to_owned())
}

/// Describes the group `times` times in one request. Returns the topology description status and description of each
/// entry.
fn describe(script: &mut Script, times: usize) -> Vec<(i8, Option<ReturnedDescription>)> {
    let request = message!(StreamsGroupDescribeRequest {
        group_ids: vec![script.group.as_str().into(); times],
        include_topology_description: true,
    });
    let (response, _) = script.harness.call(1, request, Input::describe);
    let Response::StreamsGroupDescribe(response) = response else { panic!("{response:?}") };
    let groups = response.groups.into_iter();
    groups.map(|group| (group.topology_description_status, group.topology_description)).collect()
}

fn status(script: &mut Script) -> i8 {
    describe(script, 1)[0].0
}

#[test]
fn description_is_requested_once_and_kept_until_the_group_is_deleted() {
    let mut script = start();
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    assert!(!is_requested(&mut script, "B", 0, &["pB"]), "A has already been asked");
    assert_eq!(status(&mut script), NOT_STORED);

    assert_eq!(send_update(&mut script, "A", 0, description(vec![node("source", 1), node("sink", 3)])), accepted());
    assert!(!is_requested(&mut script, "A", 2, &[]));
    let before = describe(&mut script, 1);
    assert_eq!(before[0].0, AVAILABLE);
    let stored_description = before[0].1.as_ref().expect("the description is available");
    assert_eq!(
        (&*stored_description.subtopologies[0].subtopology_id, &*stored_description.subtopologies[0].nodes[1].name),
        ("0", "sink")
    );
    assert_eq!(
        (&*stored_description.global_stores[0].source.name, &*stored_description.global_stores[0].processor.stores[0]),
        ("reader", "counts")
    );

    script.command("restart");
    assert_eq!(describe(&mut script, 1), before);
    assert!(!is_requested(&mut script, "C", 0, &["pC"]), "the description is stored");

    for member in ["A", "B", "C"] {
        script.command(&format!("L {member}"));
    }
    assert_eq!(status(&mut script), AVAILABLE, "an empty group keeps its description");
    script.command("delete");
    assert_eq!(script.harness.stored().count(), 0);
    assert!(is_requested(&mut script, "A", 0, &["pA"]), "a re-created group has no description");
    assert_eq!(status(&mut script), NOT_STORED);
}

#[test]
fn missing_description_is_requested_again_with_exponential_backoff() {
    let mut script = start();
    assert!(!is_requested(&mut script, "old", 0, &["pO", "v=0"]), "a version 0 response cannot request it");
    script.command("DJ draft t1");
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    for (wait_ms, is_due) in [(29_999, false), (1, true), (30_000, false), (30_000, true)] {
        script.command(&format!("wait {wait_ms}"));
        assert_eq!(is_requested(&mut script, "A", 0, &["pA"]), is_due, "{wait_ms}");
    }
    script.command("restart");
    assert!(is_requested(&mut script, "A", 0, &["pA"]), "a restart resets the backoff");
}

#[test]
fn new_topology_epoch_needs_a_new_description() {
    let mut script = start();
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    assert_eq!(send_update(&mut script, "A", 0, description(vec![node("source", 1)])), accepted());

    let topology = script.harness.stored().find_map(|record| match record {
        Record::StreamsGroupTopology { group, value: Some(value) } => Some((group.clone(), value.clone())),
        _ => None,
    });
    let (group, mut topology) = topology.expect("the topology is stored");
    topology.epoch = 1;
    script.harness.write(&Record::StreamsGroupTopology { group, value: Some(topology) });
    assert_eq!(status(&mut script), NOT_STORED, "the stored description is for the old topology");
    assert!(!is_requested(&mut script, "A", 0, &["pA"]), "A runs the old topology");
    script.command("topology epoch=1 0: source=in");
    assert!(is_requested(&mut script, "B", 0, &["pB"]));
    assert_eq!(
        send_update(&mut script, "A", 0, description(Vec::new())),
        rejected(ErrorCode::InvalidRequest, "Topology epoch 0 does not match the group's current topology epoch 1.")
    );
    assert_eq!(send_update(&mut script, "B", 1, description(Vec::new())), accepted());
    assert_eq!(status(&mut script), AVAILABLE);
}

#[test]
fn unknown_members_and_invalid_descriptions_are_rejected() {
    let mut script = start();
    let empty = || description(Vec::new());
    assert_eq!(send_update(&mut script, "A", 0, empty()), rejected(ErrorCode::GroupIdNotFound, "Group g not found."));
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    assert_eq!(
        send_update(&mut script, "X", 0, empty()),
        rejected(ErrorCode::UnknownMemberId, "Member X is not a member of group g.")
    );
    assert_eq!(
        send_update(&mut script, " ", 0, empty()),
        rejected(ErrorCode::InvalidRequest, "MemberId can't be empty.")
    );
    assert_eq!(
        send_update(&mut script, "A", 0, description(vec![node("odd", 4)])),
        rejected(ErrorCode::InvalidRequest, "Node odd cannot have type 4 here.")
    );
    let mut wrong_source_type = empty();
    wrong_source_type.global_stores[0].source.node_type = 2;
    assert_eq!(
        send_update(&mut script, "A", 0, wrong_source_type),
        rejected(ErrorCode::InvalidRequest, "Node reader cannot have type 2 here.")
    );
    script.group = String::new();
    assert_eq!(
        send_update(&mut script, "A", 0, empty()),
        rejected(ErrorCode::InvalidRequest, "GroupId can't be empty.")
    );
    script.group = "g".to_owned();
    assert_eq!(status(&mut script), NOT_STORED);
}

#[test]
fn oversized_description_is_rejected_and_not_requested_again() {
    let mut script = start();
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    let (code, text) = send_update(&mut script, "A", 0, description(vec![node(&"x".repeat(1024 * 1024), 1)]));
    assert_eq!(code, ErrorCode::StreamsTopologyDescriptionUpdateFailed);
    assert!(text.ends_with("exceeds the limit of 1048576 bytes."), "{text}");
    script.command("restart");
    script.command("wait 40000");
    assert!(!is_requested(&mut script, "A", 2, &[]), "a retry would be just as large");
    assert_eq!(status(&mut script), NOT_STORED);
    let meters = script.harness.soft.meters();
    assert_eq!((meters.descriptions_stored, meters.descriptions_rejected), (0, 0), "a restart resets the counters");
}

#[test]
fn describe_response_limits_the_total_size_of_descriptions() {
    let mut script = start();
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    assert_eq!(send_update(&mut script, "A", 0, description(vec![node(&"x".repeat(1_000_000), 1)])), accepted());
    assert_eq!(script.harness.soft.meters().descriptions_stored, 1);
    let entries = describe(&mut script, 40);
    let statuses: Vec<i8> = entries.iter().map(|(status, _)| *status).collect();
    assert_eq!(statuses[..33], [AVAILABLE; 33]);
    assert_eq!(statuses[33..], [ERROR; 7]);
}

#[test]
fn descriptions_are_neither_requested_nor_accepted_when_disabled() {
    let mut script = start_with(&[]);
    assert!(!is_requested(&mut script, "A", 0, &["pA"]));
    let text = "The broker has no streams group topology description plugin configured.";
    for member in ["A", ""] {
        assert_eq!(
            send_update(&mut script, member, 0, description(Vec::new())),
            rejected(ErrorCode::UnsupportedVersion, text)
        );
    }
    assert_eq!(status(&mut script), NOT_STORED);
}

#[test]
fn changed_topology_drops_the_description_and_requests_a_new_one() {
    let mut script = start();
    script.command("config streams.topology.updates=when-empty");
    assert!(is_requested(&mut script, "A", 0, &["pA"]));
    assert_eq!(send_update(&mut script, "A", 0, description(vec![node("old", 1)])), accepted());
    script.command("L A");
    script.command("topology 0: source=in changelog=counts");
    assert!(is_requested(&mut script, "B", 0, &["pB"]));
    assert_eq!(describe(&mut script, 1)[0].0, NOT_STORED);
    assert_eq!(script.streams_group().topology_description, None);
    assert_eq!(send_update(&mut script, "B", 0, description(vec![node("new", 1)])), accepted());
    assert_eq!(describe(&mut script, 1)[0].0, AVAILABLE);
}
