//! Destructive commands delete only what they are asked to, and no topic that the application does not own.

use std::collections::BTreeSet;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::StreamsGroupTopologyDescriptionUpdateRequest;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
use streamkeeper::protocol::messages::streams_group_topology_description_update_request::{
    TopologyDescription, TopologyDescriptionGlobalStore, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};

use super::Broker;
use crate::support::kafka::{Member, call, commit_offsets, connect};

const RESET: &str = "kafka-streams-groups --group app --reset-offsets --to-earliest --execute";

/// Creates a stopped streams group and its topics. Each source topic has a subtopology of its own, and the first
/// subtopology has the changelogs.
async fn run_application(broker: &Broker, group: &str, sources: &[&str], changelogs: &[&str]) {
    let names: BTreeSet<&str> = sources.iter().chain(changelogs).copied().collect();
    let create = format!("streamkeeper topics create --if-not-exists {}", Vec::from_iter(names).join(" "));
    assert!(broker.call(&create).ends_with("exit code 0"));
    let mut changelogs: Vec<_> = changelogs.iter().map(|name| message!(TopicInfo { name: (*name).into() })).collect();
    let subtopologies = sources.iter().enumerate().map(|(index, source)| {
        message!(Subtopology {
            subtopology_id: index.to_string().into(),
            source_topics: vec![(*source).into()],
            state_changelog_topics: std::mem::take(&mut changelogs),
        })
    });
    let mut request = Member::join_request(group, "m1", "");
    request.topology = Some(message!(Topology { subtopologies: subtopologies.collect() }));
    let mut member = Member::new(broker.server.bootstrap(), 1, request).await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    member.leave().await;
}

/// The names of all topics except `tour-in`.
fn topics(broker: &Broker) -> String {
    let printed = broker.call("streamkeeper topics");
    let names = printed.lines().filter_map(|line| line.strip_prefix("out| "));
    names.filter(|name| *name != "tour-in").collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn deleting_all_internal_topics_keeps_inputs_and_topics_of_other_applications() {
    let broker = Broker::start().await;
    run_application(&broker, "app-v2", &["customers"], &["app-v2-counts-changelog"]).await;
    for command in [
        &format!("{RESET} --input-topic customers --delete-all-internal-topics"),
        "kafka-streams-groups --group app --delete --delete-all-internal-topics",
        // The previous command deleted the group's offsets, so there are none to reset.
        &format!("{RESET} --all-input-topics --delete-all-internal-topics"),
        "kafka-streams-application-reset --application-id app --input-topics customers",
        "streamkeeper groups reset-application app --input-topics customers",
    ] {
        // With `topology.optimization`, the source topic of a table is also its changelog.
        let sources = ["customers", "app-prices-changelog"];
        let changelogs = ["customers", "app-prices-changelog", "app-counts-changelog", "shared-changelog"];
        run_application(&broker, "app", &sources, &changelogs).await;
        let printed = broker.call(command);
        assert!(printed.contains("err| WARN Keeping ") && printed.ends_with("exit code 0"), "{command}: {printed}");
        let kept = "app-prices-changelog app-v2-counts-changelog customers shared-changelog";
        assert_eq!(topics(&broker), kept, "{command}: {printed}");
    }
}

#[tokio::test]
async fn input_topic_cannot_be_named_as_an_internal_topic() {
    let broker = Broker::start().await;
    let changelogs = ["app-counts-changelog", "app-prices-changelog"];
    run_application(&broker, "app", &["app-prices-changelog"], &changelogs).await;
    let commands = [
        format!("{RESET} --input-topic app-prices-changelog --delete-internal-topic"),
        "streamkeeper groups reset-application app --internal-topics".to_owned(),
    ];
    for command in &commands {
        let printed = broker.call(&format!("{command} app-prices-changelog"));
        assert!(printed.ends_with("exit code 1"), "{command}: {printed}");
        assert_eq!(topics(&broker), changelogs.join(" "), "{command}");
    }
    assert!(broker.call(&format!("{} app-counts-changelog", commands[0])).ends_with("exit code 0"));
    assert_eq!(topics(&broker), "app-prices-changelog");
}

#[tokio::test]
async fn reset_with_the_classic_protocol_keeps_a_changelog_that_the_application_reads() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create app-prices-changelog app-counts-changelog app-words-repartition");
    let mut client = connect(broker.server.bootstrap()).await;
    for topic in ["app-prices-changelog", "app-words-repartition"] {
        commit_offsets(&mut client, "app", topic, &[0]).await;
    }
    let refused = broker.call("streamkeeper groups reset-application app --input-topics tour-in");
    assert!(refused.contains("use --input-topics app-prices-changelog,") && refused.ends_with("code 1"), "{refused}");
    let printed = broker.call("kafka-streams-application-reset --application-id app --input-topics tour-in");
    assert!(printed.contains("Keeping app-prices-changelog, which is an input topic"), "{printed}");
    assert_eq!(topics(&broker), "app-prices-changelog");
}

#[tokio::test]
async fn reset_keeps_the_global_tables_and_sinks_of_the_topology_description() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create app-old-changelog app-prices-changelog app-results-changelog");
    let member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    let node =
        |name: &str, node_type: i8| message!(TopologyDescriptionNode { name: name.into(), node_type: node_type });
    let mut source = node("read", 1);
    source.source_topics = vec!["app-prices-changelog".into()];
    let mut sink = node("write", 3);
    sink.sink_topic = Some("app-results-changelog".into());
    let store = message!(TopologyDescriptionGlobalStore { source: source, processor: node("fill", 2) });
    let subtopology = message!(TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes: vec![sink] });
    let description = message!(TopologyDescription { subtopologies: vec![subtopology], global_stores: vec![store] });
    let update = message!(StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: "app".into(),
        member_id: "m1".into(),
        topology_description: description,
    });
    let mut client = connect(broker.server.bootstrap()).await;
    assert_eq!(call!(client, StreamsGroupTopologyDescriptionUpdate 0, update).error_code, 0);
    member.leave().await;

    let printed = broker.call("streamkeeper groups reset-application app --input-topics tour-in");
    assert_eq!(topics(&broker), "app-prices-changelog app-results-changelog", "{printed}");
}

#[tokio::test]
async fn reset_keeps_the_topics_of_an_application_whose_id_is_a_prefix() {
    let broker = Broker::start().await;
    run_application(&broker, "app", &["customers"], &["app-eu-changelog", "app-eu-totals-changelog"]).await;
    broker.call("streamkeeper topics create app-eu-counts-changelog");
    assert!(broker.call("streamkeeper groups reset-application app-eu").ends_with("exit code 0"));
    assert_eq!(topics(&broker), "app-eu-changelog app-eu-totals-changelog customers");
}

#[tokio::test]
async fn name_of_a_missing_topic_is_not_a_regex_in_a_native_change() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create pay-eu pay-us");
    for (command, code) in [("delete pay.eu --if-exists", 0), ("delete pay.eu", 1), ("alter pay.eu --partitions 9", 1)]
    {
        let printed = broker.call(&format!("streamkeeper topics {command}"));
        assert!(printed.ends_with(&format!("exit code {code}")), "{command}: {printed}");
        assert_eq!(topics(&broker), "pay-eu pay-us", "{command}");
    }
    broker.call("streamkeeper topics delete pay.*eu");
    broker.call("kafka-topics --delete --topic pay.us");
    assert_eq!(topics(&broker), "");
}

#[tokio::test]
async fn invalid_regex_selects_no_topic() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create orders");
    for command in ["kafka-topics --delete --topic", "kafka-get-offsets --topic", "kafka-console-consumer --include"] {
        let printed = broker.call(&format!("{command} ord)|(x"));
        assert!(printed.contains("ord)|(x is ") && printed.ends_with("exit code 1"), "{command}: {printed}");
    }
    assert_eq!(topics(&broker), "orders");
}

#[test]
fn offsets_of_one_share_partition_cannot_be_deleted() {
    assert_eq!(
        super::call("kafka-share-groups --delete-offsets --group g --topic orders:0"),
        "err| The offsets of a share group can be deleted only for whole topics; omit the partitions.\nexit code 1"
    );
}
