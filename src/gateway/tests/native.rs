//! Scenarios in which the upstream cluster has streams groups of its own.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, StreamsGroupDescribeRequest,
};
use tokio::time::sleep;

use super::member::{CoordinatorConnection, Member};
use super::process::GatewayProcess;
use super::scenarios::heartbeat_until_owning_all_tasks;
use super::sim::evict;
use super::world::{GROUP, World};

const STANDBYS: &str = "streams.num.standby.replicas";

async fn setup() -> (Arc<World>, Arc<GatewayProcess>) {
    let world = World::with_protocols(1, true, "classic,consumer,streams").await;
    let gateway = GatewayProcess::start(&world, "east");
    gateway.wait_until_active().await;
    (world, gateway)
}

fn direct(world: &Arc<World>) -> CoordinatorConnection {
    let mut connection = CoordinatorConnection::new(world, 5);
    connection.client = Some(Client::over(super::cluster::connect(world, 0)));
    connection
}

async fn native_member(world: &Arc<World>, id: &str) -> Member {
    let mut member = Member::new(world, id);
    member.heartbeats = direct(world);
    heartbeat_until_owning_all_tasks(&mut member).await;
    member
}

async fn leave(mut member: Member) {
    member.epoch = -1;
    assert_eq!(member.heartbeat().await, Some(ErrorCode::None));
}

async fn set_standbys(mut connection: CoordinatorConnection, value: &str) {
    let configs = vec![message!(AlterableConfig { name: STANDBYS.into(), value: Some(value.into()) })];
    let resource = message!(AlterConfigsResource { resource_type: 32, resource_name: GROUP.into(), configs: configs });
    let response = connection.send(&message!(IncrementalAlterConfigsRequest { resources: vec![resource] }), 1).await;
    assert_eq!(response.unwrap().responses[0].error_code, 0);
}

async fn standbys(mut connection: CoordinatorConnection) -> String {
    let resource = message!(DescribeConfigsResource { resource_type: 32, resource_name: GROUP.into() });
    let response = connection.send(&message!(DescribeConfigsRequest { resources: vec![resource] }), 4).await.unwrap();
    let [config] = response.results[0].configs.iter().filter(|it| &*it.name == STANDBYS).collect::<Vec<_>>()[..] else {
        panic!("{response:?}")
    };
    config.value.as_deref().unwrap().to_owned()
}

async fn member_ids(mut connection: CoordinatorConnection) -> Vec<String> {
    let request = message!(StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
    let group = connection.send(&request, 0).await.unwrap().groups.remove(0);
    assert_eq!(group.error_code, 0);
    group.members.iter().map(|member| member.member_id.to_string()).collect()
}

#[tokio::test(start_paused = true)]
async fn application_moves_onto_the_gateway_and_off_it_with_its_configs() {
    let (world, _gateway) = setup().await;
    let proxied = || CoordinatorConnection::new(&world, 5);
    let anna = native_member(&world, "anna").await;
    set_standbys(proxied(), "1").await;
    assert_eq!([standbys(direct(&world)).await, standbys(proxied()).await], ["1", "1"]);
    assert_eq!(member_ids(proxied()).await, ["anna"]);

    let mut bert = Member::new(&world, "bert");
    assert_eq!(bert.heartbeat().await, Some(ErrorCode::CoordinatorLoadInProgress));
    leave(anna).await;
    heartbeat_until_owning_all_tasks(&mut bert).await;
    assert_eq!((member_ids(proxied()).await, standbys(proxied()).await), (vec!["bert".to_owned()], "1".to_owned()));

    set_standbys(proxied(), "2").await;
    leave(bert).await;
    let _cleo = native_member(&world, "cleo").await;
    assert_eq!(standbys(direct(&world)).await, "2");
    assert_eq!(member_ids(proxied()).await, ["cleo"]);
}

#[tokio::test(start_paused = true)]
async fn first_join_is_compared_with_the_topology_of_the_native_group() {
    let (world, _gateway) = setup().await;
    let mut anna = Member::new(&world, "anna");
    (anna.release, anna.heartbeats) = (1, direct(&world));
    heartbeat_until_owning_all_tasks(&mut anna).await;
    leave(anna).await;

    // The new release has another store, and the group allows no change.
    let configs =
        vec![message!(AlterableConfig { name: "streams.topology.updates".into(), value: Some("reject".into()) })];
    let resource = message!(AlterConfigsResource { resource_type: 32, resource_name: GROUP.into(), configs: configs });
    direct(&world).send(&message!(IncrementalAlterConfigsRequest { resources: vec![resource] }), 1).await;
    let mut bert = Member::new(&world, "bert");
    bert.release = 2;
    assert_eq!(bert.heartbeat().await, Some(ErrorCode::InvalidRequest));
    bert.release = 1;
    heartbeat_until_owning_all_tasks(&mut bert).await;
}

#[tokio::test(start_paused = true)]
async fn members_are_removed_once_others_have_taken_their_group() {
    let (world, _gateway) = setup().await;
    let mut anna = Member::new(&world, "anna");
    heartbeat_until_owning_all_tasks(&mut anna).await;
    evict(&world, GROUP, "streamkeeper").await;
    let _bert = native_member(&world, "bert").await;
    for _ in 0..12 {
        anna.heartbeat().await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!((anna.heartbeat().await, anna.owned.len()), (Some(ErrorCode::CoordinatorLoadInProgress), 0));
}
