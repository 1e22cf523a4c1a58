//! Embeds the group coordinator, without a network. A member joins a streams group and commits an offset. The
//! coordinator is then opened again, and replays the group, its topology and the offset from its store.
//!
//! Run it with `cargo run --example embedded_coordinator`. It uses the crates `streamkeeper-coordinator`, `tokio` and
//! `tempfile`.

use std::error::Error;

use streamkeeper_coordinator::protocol::message;
use streamkeeper_coordinator::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_coordinator::protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use streamkeeper_coordinator::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper_coordinator::protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use streamkeeper_coordinator::protocol::messages::{
    CreateTopicsRequest, OffsetCommitRequest, OffsetFetchRequest, StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest,
};
use streamkeeper_coordinator::{Config, Coordinator};

const GROUP: &str = "word-count";
const MEMBER: &str = "member-1";
const TOPIC: &str = "words";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    print!("{}", run().await?);
    Ok(())
}

async fn run() -> Result<String, Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let mut config = Config::default();
    // By default, a new group waits 200 ms for more members before it assigns tasks.
    config.set("group.streams.initial.rebalance.delay.ms", "0").transpose()?;

    let coordinator = Coordinator::open(dir.path(), config.clone()).await?;
    let topic = message!(CreatableTopic { name: TOPIC.into(), num_partitions: 2, replication_factor: 1 });
    let created = coordinator.create_topics(message!(CreateTopicsRequest { topics: vec![topic] })).await?;
    check(created.topics.iter().map(|topic| topic.error_code))?;
    let epoch = join(&coordinator).await?;
    commit(&coordinator, epoch, 42).await?;
    coordinator.close().await?;

    let coordinator = Coordinator::open(dir.path(), config).await?;
    let report = report(&coordinator).await?;
    coordinator.close().await?;
    Ok(report)
}

/// Joins the group with a topology that reads the topic. Returns the member's epoch.
async fn join(coordinator: &Coordinator) -> Result<i32, Box<dyn Error>> {
    let subtopology = message!(Subtopology { subtopology_id: "0".into(), source_topics: vec![TOPIC.into()] });
    let heartbeat = message!(StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: MEMBER.into(),
        process_id: Some("process-1".into()),
        rebalance_timeout_ms: 60_000,
        topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
    });
    let joined = coordinator.streams_group_heartbeat(heartbeat).await?;
    check([joined.error_code])?;
    Ok(joined.member_epoch)
}

/// Commits an offset in partition 0. It is on disk when this function returns.
async fn commit(coordinator: &Coordinator, epoch: i32, offset: i64) -> Result<(), Box<dyn Error>> {
    let partitions = vec![message!(OffsetCommitRequestPartition { partition_index: 0, committed_offset: offset })];
    let request = message!(OffsetCommitRequest {
        group_id: GROUP.into(),
        member_id: MEMBER.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions })],
    });
    let committed = coordinator.offset_commit(request).await?;
    check(committed.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code))
}

/// Lists the group, its topology, its members, its offsets, and the number of streams groups in each state.
async fn report(coordinator: &Coordinator) -> Result<String, Box<dyn Error>> {
    let mut lines = Vec::new();
    let request = message!(StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
    for group in coordinator.streams_group_describe(request).await?.groups {
        check([group.error_code])?;
        lines.push(format!("group {} is {}", group.group_id, group.group_state));
        for subtopology in group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default() {
            for topic in subtopology.source_topics {
                lines.push(format!("subtopology {} reads {topic}", subtopology.subtopology_id));
            }
        }
        for member in group.members {
            for tasks in member.assignment.active_tasks {
                lines.push(format!("{} runs the tasks of partitions {:?}", member.member_id, tasks.partitions));
            }
        }
    }

    let groups = vec![message!(OffsetFetchRequestGroup { group_id: GROUP.into(), topics: None })];
    let fetched = coordinator.offset_fetch(message!(OffsetFetchRequest { groups: groups })).await?;
    for topic in fetched.groups.into_iter().flat_map(|group| group.topics) {
        for entry in topic.partitions {
            lines.push(format!("{}-{} is at offset {}", topic.name, entry.partition_index, entry.committed_offset));
        }
    }

    let metrics = coordinator.metrics();
    lines.extend(metrics.lines().filter(|line| line.contains("streams_group_count{")).map(str::to_owned));
    Ok(lines.join("\n") + "\n")
}

/// As in Kafka's protocol, errors are codes in the response.
fn check(error_codes: impl IntoIterator<Item = i16>) -> Result<(), Box<dyn Error>> {
    error_codes.into_iter().find(|code| *code != 0).map_or(Ok(()), |code| Err(format!("error code {code}").into()))
}

#[tokio::test]
async fn state_is_replayed() {
    let report = run().await.expect("the example runs");
    let lines: Vec<&str> = report.lines().filter(|line| !line.ends_with("} 0")).collect();
    let expected = [
        "group word-count is Stable",
        "subtopology 0 reads words",
        "member-1 runs the tasks of partitions [0, 1]",
        "words-0 is at offset 42",
        "kafka_server_group_coordinator_metrics_streams_group_count{state=\"stable\"} 1",
    ];
    assert_eq!(lines, expected);
}
