//! The life of a streams group, as its members, tools and the cluster see it.

use std::process::Command;

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper::protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::TopicInfo;
use streamkeeper::protocol::messages::{
    DeleteGroupsRequest, DescribeConfigsRequest, DescribeGroupsRequest, IncrementalAlterConfigsRequest,
    ListGroupsRequest, OffsetDeleteRequest, OffsetFetchRequest, StreamsGroupHeartbeatRequest,
};

use super::questions::{Asker, nobody};
use super::soon;
use crate::support::gateway::{active, command, metric};
use crate::support::kafka::{Member, ask, connect, create_topic};
use crate::support::{Process, http};

const GROUP: &str = "orders";
pub const STANDBYS: &str = "streams.num.standby.replicas";

/// The join of a member with a store, whose group has the name of its input.
pub fn joining(group: &str) -> StreamsGroupHeartbeatRequest {
    let mut join = Member::joining(group, "anna", group);
    let changelog = message!(TopicInfo { name: format!("{group}-changelog").into() });
    join.topology.as_mut().expect("a join has one").subtopologies[0].state_changelog_topics.push(changelog);
    join
}

pub async fn set(client: &mut Client, group: &str, settings: &[(&str, &str)]) -> i16 {
    let configs =
        settings.iter().map(|&(key, value)| message!(AlterableConfig { name: key.into(), value: Some(value.into()) }));
    let resource =
        message!(AlterConfigsResource { resource_type: 32, resource_name: group.into(), configs: configs.collect() });
    ask!(client, IncrementalAlterConfigs 1, message!(IncrementalAlterConfigsRequest { resources: vec![resource] }))
        .responses[0]
        .error_code
}

pub async fn standbys(client: &mut Client, group: &str) -> Result<String, i16> {
    let resource =
        message!(DescribeConfigsResource { resource_type: 32, resource_name: group.into(), configuration_keys: None });
    let told = ask!(client, DescribeConfigs 4, message!(DescribeConfigsRequest { resources: vec![resource] }))
        .results
        .remove(0);
    let values: Vec<_> = told
        .configs
        .iter()
        .filter(|config| &*config.name == STANDBYS)
        .filter_map(|config| config.value.as_deref())
        .collect();
    if told.error_code == 0 { Ok(values.join(",")) } else { Err(told.error_code) }
}

/// Type and state of a group in a list of these types.
pub async fn listed(client: &mut Client, group: &str, types: &[&str]) -> String {
    let request = message!(ListGroupsRequest { types_filter: types.iter().map(|&name| name.into()).collect() });
    let groups = ask!(client, ListGroups 5, request).groups.into_iter().filter(|listed| &*listed.group_id == group);
    groups
        .map(|listed| format!("{} {}", listed.group_type.to_lowercase(), listed.group_state))
        .collect::<Vec<_>>()
        .join(",")
}

pub async fn delete(client: &mut Client, group: &str) -> i16 {
    ask!(client, DeleteGroups 2, message!(DeleteGroupsRequest { groups_names: vec![group.into()] })).results[0]
        .error_code
}

pub async fn a_group_lives_outlives_its_gateway_and_goes(upstream: &str) {
    let first = active(&mut command("life", upstream, 0));
    let mut second = Process::wait_for(&mut command("life", upstream, 0));
    assert_eq!(
        [&first, &second].map(|gateway| http::get(gateway.http(), "/readyz").expect("it is served").0),
        [200, 503]
    );
    let (mut tool, mut cluster) =
        (Asker(connect(first.bootstrap()).await, GROUP), Asker(connect(upstream).await, GROUP));

    let consumer = cluster.take_seat("consumer", "range").await.expect("the id is free");
    let mut anna = Member::new(first.bootstrap(), 1, joining(GROUP)).await;
    let refused = anna.heartbeat().await;
    assert_eq!(
        (refused.error_code, refused.error_message.as_deref()),
        (69, Some("Group orders is not a streams group."))
    );
    assert_eq!((cluster.leave(&consumer).await, anna.heartbeat().await.error_code), (0, 0));
    assert_eq!(listed(&mut tool.0, GROUP, &[]).await, "streams NotReady");
    assert_eq!(set(&mut tool.0, GROUP, &[(STANDBYS, "1")]).await, 0);
    create_topic(&mut cluster.0, GROUP, 2).await;
    let epoch = soon("the topic is found and the changelog made", async || {
        let answer = anna.heartbeat().await;
        (answer.active_tasks?.first()?.partitions == [0, 1]).then_some(answer.member_epoch)
    })
    .await;
    while_it_has_a_member(&mut tool, &mut cluster, epoch).await;
    only_what_is_known_is_shown(&first, &second);
    let mut describe = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    describe.args([
        "groups",
        "streams",
        "--describe",
        "--members",
        "--group",
        GROUP,
        "--bootstrap-server",
        first.bootstrap(),
    ]);
    assert!(String::from_utf8_lossy(&describe.output().expect("it runs").stdout).contains("process-of-anna"));

    assert_eq!(first.terminate(), Some(0));
    anna.reconnect(second.until_active().bootstrap()).await;
    tool.0 = connect(second.bootstrap()).await;
    let answer = anna.heartbeat().await;
    assert_eq!((answer.error_code, answer.member_epoch), (0, epoch));
    assert_eq!(tool.commit(&(epoch, "anna".into(), None), 8).await, 0);
    assert_eq!(standbys(&mut tool.0, GROUP).await.as_deref(), Ok("1"));
    assert!(http::get(second.http(), "/groups/orders/explain").expect("it is served").1.contains("Stable"));

    anna.leave().await;
    soon("the seat is left", async || (listed(&mut cluster.0, GROUP, &[]).await == "classic Empty").then_some(()))
        .await;
    assert_eq!(
        (listed(&mut tool.0, GROUP, &[]).await.as_str(), cluster.stable_offset().await),
        ("streams Empty", (0, 8))
    );
    assert_eq!([tool.commit(&(epoch, "anna".into(), None), 9).await, tool.commit(&nobody(), 0).await], [25, 0]);
    assert_eq!([delete(&mut tool.0, GROUP).await, delete(&mut tool.0, GROUP).await], [0, 69]);
    assert_eq!(cluster.stable_offset().await, (0, -1));
    second.kill();
    let third = active(&mut command("life", upstream, 0));
    assert_eq!(
        third.ready["loaded"],
        serde_json::json!({ "groups": 0, "records": 1 }),
        "its settings stay, as in Kafka"
    );
}

async fn while_it_has_a_member(tool: &mut Asker, cluster: &mut Asker, epoch: i32) {
    for (member, epoch, offset, told) in
        [("anna", epoch, 7, 0), ("anna", epoch + 1, 1, 113), ("bert", epoch, 2, 25), ("", -1, 3, 25)]
    {
        assert_eq!(tool.commit(&(epoch, member.into(), None), offset).await, told, "{member} at {epoch}");
        let group = message!(OffsetFetchRequestGroup {
            group_id: GROUP.into(),
            member_id: Some(member.into()),
            member_epoch: epoch,
            topics: None
        });
        let read = ask!(tool.0, OffsetFetch 9, message!(OffsetFetchRequest { groups: vec![group] })).groups.remove(0);
        assert_eq!((read.error_code, read.topics.len()), (told, usize::from(told == 0)));
    }
    assert_eq!([cluster.stable_offset().await, tool.stable_offset().await], [(0, 7); 2]);
    assert_eq!(tool.take_seat("consumer", "range").await, Err(23));
    assert_eq!(listed(&mut cluster.0, GROUP, &[]).await, "classic Stable");
    assert_eq!(
        [listed(&mut tool.0, GROUP, &["Streams"]).await, listed(&mut tool.0, GROUP, &["classic"]).await],
        ["streams Stable", ""]
    );
    assert_eq!(
        [
            listed(&mut tool.0, "life-gateway", &["streams"]).await,
            listed(&mut tool.0, "life-gateway", &["Classic"]).await
        ],
        ["", "classic Stable"]
    );
    let described = ask!(tool.0, DescribeGroups 5, message!(DescribeGroupsRequest { groups: vec![GROUP.into()] }));
    assert_eq!(&*described.groups[0].group_state, "Dead", "it is no classic group");

    let topic = message!(OffsetDeleteRequestTopic {
        name: GROUP.into(),
        partitions: vec![OffsetDeleteRequestPartition::default()]
    });
    let kept =
        ask!(tool.0, OffsetDelete 0, message!(OffsetDeleteRequest { group_id: GROUP.into(), topics: vec![topic] }));
    assert_eq!((kept.topics[0].partitions[0].error_code, delete(&mut tool.0, GROUP).await), (86, 68));
    assert_eq!(set(&mut tool.0, GROUP, &[(STANDBYS, "many")]).await, 40);
    assert_eq!(set(&mut tool.0, GROUP, &[(STANDBYS, "2"), ("consumer.session.timeout.ms", "50000")]).await, 42);
    let mut huge = joining(GROUP);
    huge.rack_id = Some("x".repeat(2_000_000).into());
    assert_eq!(ask!(tool.0, StreamsGroupHeartbeat 1, huge).error_code, 42);
}

fn only_what_is_known_is_shown(active: &Process, waiting: &Process) {
    let get = |gateway: &Process, path| http::get(gateway.http(), path).expect("it is served");
    assert!((metric(active, "streamkeeper_gateway_seats") - 1.0).abs() < f64::EPSILON);
    assert!(!get(active, "/api/groups").1.contains(r#""lag":0"#));
    assert!(!get(active, "/metrics").1.contains("group_lag_max"));
    assert!(get(waiting, "/groups/any/wait?for=empty").1.contains("not the active one"));
}
