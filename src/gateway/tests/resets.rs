//! Resets of a running group that race with a commit which the upstream cluster delays.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::{IncrementalAlterConfigsRequest, OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper_protocol::{ApiKey, message};
use streamkeeper_state::metadata::config_resource;
use tokio::time::sleep;

use super::member::{CoordinatorConnection, Member};
use super::scenarios::setup;
use super::world::{GROUP, TOPIC, World};

const DELAY: Duration = Duration::from_secs(20);
/// The model members commit offset 0.
const RESET_OFFSET: i64 = 7;

/// Sets the group's holds, and lets the member follow them.
async fn hold(world: &Arc<World>, member: &mut Member, holds: &str) {
    let resource = message!(AlterConfigsResource {
        resource_type: config_resource::GROUP,
        resource_name: GROUP.into(),
        configs: vec![message!(AlterableConfig { name: "holds".into(), value: Some(holds.into()) })],
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    let response = CoordinatorConnection::new(world, 5).send(&request, 1).await.unwrap();
    assert_eq!(response.responses[0].error_code, 0);
    for _ in 0..3 {
        member.heartbeat().await;
    }
    assert_eq!(member.owned.is_empty(), !holds.is_empty());
}

async fn reset(world: &Arc<World>, timeout_s: u64) -> Option<ErrorCode> {
    // The checker takes the committer and its assignment epoch from the metadata.
    let metadata = Some("anna 0".into());
    let partition =
        message!(OffsetCommitRequestPartition { committed_offset: RESET_OFFSET, committed_metadata: metadata });
    let topics = vec![message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: vec![partition] })];
    let request = message!(OffsetCommitRequest { group_id: GROUP.into(), topics: topics });
    let response = CoordinatorConnection::new(world, timeout_s).send(&request, 9).await?;
    ErrorCode::from_code(response.topics[0].partitions[0].error_code)
}

async fn offset_after_the_delay(world: &Arc<World>, member: &mut Member) -> i64 {
    for _ in 0..DELAY.as_secs() {
        member.heartbeat().await;
        sleep(Duration::from_secs(1)).await;
    }
    let request = message!(OffsetFetchRequest { group_id: GROUP.into(), topics: None });
    let response = CoordinatorConnection::new(world, 5).send(&request, 7).await.unwrap();
    response.topics[0].partitions[0].committed_offset
}

#[tokio::test(start_paused = true)]
async fn delayed_commit_does_not_undo_a_reset() {
    let (world, _gateways, mut anna) = setup().await;
    world.cluster.delays.lock().push((ApiKey::OffsetCommit, DELAY));
    assert_eq!(anna.commit().await, None);
    hold(&world, &mut anna, "pause").await;
    while reset(&world, 5).await != Some(ErrorCode::None) {
        assert_eq!(anna.heartbeat().await, Some(ErrorCode::None));
    }
    assert_eq!(offset_after_the_delay(&world, &mut anna).await, RESET_OFFSET);
}

#[tokio::test(start_paused = true)]
async fn delayed_reset_does_not_apply_after_the_group_has_resumed() {
    let (world, _gateways, mut anna) = setup().await;
    hold(&world, &mut anna, "pause").await;
    world.cluster.delays.lock().push((ApiKey::OffsetCommit, DELAY));
    assert_eq!(reset(&world, 1).await, None);
    hold(&world, &mut anna, "").await;
    assert_eq!(anna.commit().await, Some(ErrorCode::None));
    assert_eq!(offset_after_the_delay(&world, &mut anna).await, 0);
}
