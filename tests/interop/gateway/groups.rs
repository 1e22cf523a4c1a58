//! The lifecycle of a streams group behind the gateway, as seen by its members, by admin tools and by the upstream
//! cluster.

use std::process::Command;

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper::protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{KeyValue, TopicInfo};
use streamkeeper::protocol::messages::{
    DeleteGroupsRequest, DescribeConfigsRequest, DescribeGroupsRequest, IncrementalAlterConfigsRequest,
    ListGroupsRequest, OffsetDeleteRequest, OffsetFetchRequest, StreamsGroupHeartbeatRequest,
};
use streamkeeper::types::ErrorCode;

use super::eventually;
use super::upstream_contract::{GroupClient, no_member};
use crate::support::gateway::{active, command, metric};
use crate::support::kafka::{Member, call, connect, create_topic};
use crate::support::{Process, http};

const GROUP: &str = "orders";
pub const STANDBY_REPLICAS: &str = "streams.num.standby.replicas";

/// Builds the join heartbeat of a member with one state store. The source topic has the same name as the group.
pub fn join_request(group: &str) -> StreamsGroupHeartbeatRequest {
    let mut join = Member::join_request(group, "anna", group);
    let changelog = message!(TopicInfo { name: format!("{group}-changelog").into() });
    join.topology.as_mut().expect("a join has a topology").subtopologies[0].state_changelog_topics.push(changelog);
    join
}

pub async fn set_configs(client: &mut Client, group: &str, settings: &[(&str, &str)]) -> i16 {
    let configs =
        settings.iter().map(|&(key, value)| message!(AlterableConfig { name: key.into(), value: Some(value.into()) }));
    let resource =
        message!(AlterConfigsResource { resource_type: 32, resource_name: group.into(), configs: configs.collect() });
    call!(client, IncrementalAlterConfigs 1, message!(IncrementalAlterConfigsRequest { resources: vec![resource] }))
        .responses[0]
        .error_code
}

pub async fn describe_standbys(client: &mut Client, group: &str) -> Result<String, i16> {
    let resource =
        message!(DescribeConfigsResource { resource_type: 32, resource_name: group.into(), configuration_keys: None });
    let result = call!(client, DescribeConfigs 4, message!(DescribeConfigsRequest { resources: vec![resource] }))
        .results
        .remove(0);
    let values: Vec<_> = result
        .configs
        .iter()
        .filter(|config| &*config.name == STANDBY_REPLICAS)
        .filter_map(|config| config.value.as_deref())
        .collect();
    if result.error_code == 0 { Ok(values.join(",")) } else { Err(result.error_code) }
}

/// Returns the group's type and state as reported by `ListGroups` with the filter `types`, or an empty string if it is
/// not listed.
pub async fn list_group(client: &mut Client, group: &str, types: &[&str]) -> String {
    let request = message!(ListGroupsRequest { types_filter: types.iter().map(|&name| name.into()).collect() });
    let groups = call!(client, ListGroups 5, request).groups.into_iter().filter(|listed| &*listed.group_id == group);
    groups
        .map(|listed| format!("{} {}", listed.group_type.to_lowercase(), listed.group_state))
        .collect::<Vec<_>>()
        .join(",")
}

pub async fn delete_group(client: &mut Client, group: &str) -> i16 {
    call!(client, DeleteGroups 2, message!(DeleteGroupsRequest { groups_names: vec![group.into()] })).results[0]
        .error_code
}

pub async fn group_is_created_survives_failover_and_is_deleted(upstream: &str) {
    let first = active(&mut command("life", upstream, 0));
    let mut second = Process::spawn(&mut command("life", upstream, 0));
    assert_eq!(
        [&first, &second].map(|gateway| http::get(gateway.http(), "/readyz").expect("an HTTP response").0),
        [200, 503]
    );
    let mut tool = GroupClient(connect(first.bootstrap()).await, GROUP);
    let mut cluster = GroupClient(connect(upstream).await, GROUP);

    let consumer = cluster.join_static("consumer", "range").await.expect("the group id is unused");
    let mut anna = Member::new(first.bootstrap(), 1, join_request(GROUP)).await;
    let rejected = anna.heartbeat().await;
    assert_eq!(
        (rejected.error_code, rejected.error_message.as_deref()),
        (ErrorCode::GroupIdNotFound.code(), Some("Group orders is not a streams group."))
    );
    assert_eq!((cluster.leave(&consumer).await, anna.heartbeat().await.error_code), (ErrorCode::None, 0));
    assert_eq!(list_group(&mut tool.0, GROUP, &[]).await, "streams NotReady");
    assert_eq!(set_configs(&mut tool.0, GROUP, &[("group.streams.num.standby.replicas", "2")]).await, 0);
    assert_eq!(describe_standbys(&mut tool.0, GROUP).await.as_deref(), Ok("2"), "the draft's name works too");
    assert_eq!(set_configs(&mut tool.0, GROUP, &[(STANDBY_REPLICAS, "1")]).await, 0);
    create_topic(&mut cluster.0, GROUP, 2).await;
    let epoch = eventually("the source topic is found and the changelog is created", async || {
        let response = anna.heartbeat().await;
        let has_both_tasks = response.active_tasks?.first()?.partitions == [0, 1];
        has_both_tasks.then_some(response.member_epoch)
    })
    .await;
    check_group_with_member(&mut tool, &mut cluster, epoch).await;
    check_http_reports_lag(&first, &second);
    let mut describe = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    describe.args(["groups", "streams", "--describe", "--members", "--group", GROUP]);
    describe.args(["--bootstrap-server", first.bootstrap()]);
    assert!(String::from_utf8_lossy(&describe.output().expect("the CLI runs").stdout).contains("process-of-anna"));

    assert_eq!(first.terminate(), Some(0));
    anna.reconnect(second.until_active().bootstrap()).await;
    tool.0 = connect(second.bootstrap()).await;
    let response = anna.heartbeat().await;
    assert_eq!((response.error_code, response.member_epoch), (0, epoch));
    assert_eq!(tool.commit(&(epoch, "anna".into(), None), 8).await, ErrorCode::None);
    assert_eq!(describe_standbys(&mut tool.0, GROUP).await.as_deref(), Ok("1"));
    assert!(http::get(second.http(), "/groups/orders/explain").expect("an HTTP response").1.contains("Stable"));

    anna.leave().await;
    eventually("the gateway leaves the upstream group", async || {
        let is_empty = list_group(&mut cluster.0, GROUP, &[]).await == "classic Empty";
        is_empty.then_some(())
    })
    .await;
    assert_eq!(
        (list_group(&mut tool.0, GROUP, &[]).await.as_str(), cluster.stable_offset().await),
        ("streams Empty", (ErrorCode::None, 8))
    );
    assert_eq!(
        [tool.commit(&(epoch, "anna".into(), None), 9).await, tool.commit(&no_member(), 0).await],
        [ErrorCode::UnknownMemberId, ErrorCode::None]
    );
    assert_eq!(
        [delete_group(&mut tool.0, GROUP).await, delete_group(&mut tool.0, GROUP).await],
        [0, ErrorCode::GroupIdNotFound.code()]
    );
    assert_eq!(cluster.stable_offset().await, (ErrorCode::None, -1));
    second.kill();
    let third = active(&mut command("life", upstream, 0));
    assert_eq!(
        third.ready["loaded"],
        serde_json::json!({ "groups": 0, "records": 1 }),
        "the group config outlives the group, as in Kafka"
    );
}

async fn check_group_with_member(tool: &mut GroupClient, cluster: &mut GroupClient, epoch: i32) {
    for (member, epoch, offset, expected) in [
        ("anna", epoch, 7, ErrorCode::None),
        ("anna", epoch + 1, 1, ErrorCode::StaleMemberEpoch),
        ("bert", epoch, 2, ErrorCode::UnknownMemberId),
        ("", -1, 3, ErrorCode::UnknownMemberId),
    ] {
        assert_eq!(tool.commit(&(epoch, member.into(), None), offset).await, expected, "{member} at {epoch}");
        let group = message!(OffsetFetchRequestGroup {
            group_id: GROUP.into(),
            member_id: Some(member.into()),
            member_epoch: epoch,
            topics: None
        });
        let fetched =
            call!(tool.0, OffsetFetch 9, message!(OffsetFetchRequest { groups: vec![group] })).groups.remove(0);
        assert_eq!((fetched.error_code, fetched.topics.len()), (expected.code(), usize::from(expected.is_none())));
    }
    assert_eq!([cluster.stable_offset().await, tool.stable_offset().await], [(ErrorCode::None, 7); 2]);
    assert_eq!(tool.join_static("consumer", "range").await, Err(ErrorCode::InconsistentGroupProtocol));
    assert_eq!(list_group(&mut cluster.0, GROUP, &[]).await, "classic Stable");
    assert_eq!(
        [list_group(&mut tool.0, GROUP, &["Streams"]).await, list_group(&mut tool.0, GROUP, &["classic"]).await],
        ["streams Stable", ""]
    );
    assert_eq!(
        [
            list_group(&mut tool.0, "life-gateway", &["streams"]).await,
            list_group(&mut tool.0, "life-gateway", &["Classic"]).await
        ],
        ["", "classic Stable"]
    );
    let described = call!(tool.0, DescribeGroups 5, message!(DescribeGroupsRequest { groups: vec![GROUP.into()] }));
    assert_eq!(&*described.groups[0].group_state, "Dead", "it is not a classic group");

    let topic = message!(OffsetDeleteRequestTopic {
        name: GROUP.into(),
        partitions: vec![OffsetDeleteRequestPartition::default()]
    });
    let offset_delete =
        call!(tool.0, OffsetDelete 0, message!(OffsetDeleteRequest { group_id: GROUP.into(), topics: vec![topic] }));
    assert_eq!(
        (offset_delete.topics[0].partitions[0].error_code, delete_group(&mut tool.0, GROUP).await),
        (ErrorCode::GroupSubscribedToTopic.code(), ErrorCode::NonEmptyGroup.code())
    );
    assert_eq!(set_configs(&mut tool.0, GROUP, &[(STANDBY_REPLICAS, "many")]).await, ErrorCode::InvalidConfig.code());
    assert_eq!(
        set_configs(&mut tool.0, GROUP, &[(STANDBY_REPLICAS, "2"), ("consumer.session.timeout.ms", "50000")]).await,
        ErrorCode::InvalidRequest.code()
    );
    let mut huge = join_request(GROUP);
    let tag = |number: i32| message!(KeyValue { key: number.to_string().into(), value: "x".repeat(20_000).into() });
    huge.client_tags = Some((0..100).map(tag).collect());
    assert_eq!(call!(tool.0, StreamsGroupHeartbeat 1, huge).error_code, ErrorCode::InvalidRequest.code());
}

fn check_http_reports_lag(active: &Process, standby: &Process) {
    let get = |gateway: &Process, path| http::get(gateway.http(), path).expect("an HTTP response");
    assert!((metric(active, "streamkeeper_gateway_seats") - 1.0).abs() < f64::EPSILON);
    assert!(get(active, "/metrics").1.contains("group_lag_max"));
    let (_, view) = http::json(active.http(), "GET", &format!("/api/group?id={GROUP}"), "");
    assert!(view["streams"]["partition_counts"][format!("{GROUP}-changelog")].is_number(), "{view}");
    let rows = view["partitions"]["rows"].as_array().expect("a list");
    assert!(!rows.is_empty() && rows.iter().all(|row| row["end"].is_number()), "{view}");
    for path in ["/groups/any/wait?for=empty", "/groups/any/explain"] {
        assert!(get(standby, path).1.contains("on standby; use the HTTP address of the active gateway"));
    }
}
