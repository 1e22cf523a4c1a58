//! The largest requests that real clients send must succeed with default settings.

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use streamkeeper::protocol::messages::{
    CreateTopicsRequest, DescribeConfigsRequest, FetchRequest, ListOffsetsRequest, MetadataRequest,
    OffsetCommitRequest, OffsetFetchRequest,
};
use streamkeeper::protocol::{StrBytes, message};

use super::TIMEOUT;
use crate::disks;
use crate::support::kafka::{call, connect, produce_request};
use crate::support::{Launcher, Process};

const TOPICS: usize = 10;
const PARTITIONS: i32 = 10_000;

/// Asserts that all 100,000 partitions are in a response and satisfy a condition.
macro_rules! assert_all {
    ($topics:expr, $partitions:ident, $condition:expr) => {
        assert_eq!($topics.iter().flat_map(|topic| &topic.$partitions).filter($condition).count(), 100_000)
    };
}

async fn start(dir: &tempfile::TempDir, topics: usize, partitions: i32) -> (Process, Client, Vec<StrBytes>) {
    // Use a tmpfs, since creating and deleting 100,000 partition directories takes minutes on some disks.
    let launcher = Launcher::on(&dir.path().join("data"));
    let process = Process::spawn(
        disks::in_namespace("mount -t tmpfs tmpfs $DIR", dir.path(), &launcher).env("STREAMKEEPER_LOG", "error"),
    );
    let mut client = connect(process.bootstrap()).await;
    client.set_timeout(TIMEOUT);
    let names: Vec<StrBytes> = (0..topics).map(|index| format!("orders-by-region-{index}").into()).collect();
    for names in names.chunks(usize::try_from(10_000 / partitions).unwrap()) {
        let topics = names.iter().map(|name| {
            message!(CreatableTopic { name: name.clone(), num_partitions: partitions, replication_factor: 1 })
        });
        let created = call!(client, CreateTopics 4, message!(CreateTopicsRequest { topics: topics.collect() }));
        assert!(created.topics.iter().all(|topic| topic.error_code == 0));
    }
    (process, client, names)
}

fn each_partition<T>(make: impl Fn(i32) -> T) -> Vec<T> {
    (0..PARTITIONS).map(make).collect()
}

#[tokio::test]
async fn requests_with_100_000_partitions_succeed() {
    let dir = tempfile::tempdir().unwrap();
    let (_process, mut client, names) = start(&dir, TOPICS, PARTITIONS).await;

    let metadata = call!(client, Metadata 12, message!(MetadataRequest { topics: None }));
    assert_all!(metadata.topics, partitions, |partition| partition.error_code == 0);

    let topics = names.iter().map(|name| {
        let partitions = each_partition(|index| {
            message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: 1 })
        });
        message!(OffsetCommitRequestTopic { name: name.clone(), partitions: partitions })
    });
    let commit = message!(OffsetCommitRequest { group_id: "mirror-maker".into(), topics: topics.collect() });
    assert_all!(call!(client, OffsetCommit 8, commit).topics, partitions, |partition| partition.error_code == 0);

    let requested = names.iter().map(|name| {
        message!(OffsetFetchRequestTopic { name: name.clone(), partition_indexes: each_partition(|index| index) })
    });
    for topics in [Some(requested.collect()), None] {
        let fetch = message!(OffsetFetchRequest { group_id: "mirror-maker".into(), topics: topics });
        assert_all!(call!(client, OffsetFetch 7, fetch).topics, partitions, |partition| partition.committed_offset
            == 1);
    }

    let mut produce = produce_request("", 0, 1);
    let template = produce.topic_data.remove(0);
    for name in &names {
        let mut topic = template.clone();
        topic.name = name.clone();
        topic.partition_data = each_partition(|index| {
            let mut partition = template.partition_data[0].clone();
            partition.index = index;
            partition
        });
        produce.topic_data.push(topic);
    }
    assert_all!(call!(client, Produce 9, produce).responses, partition_responses, |partition| partition.error_code
        == 0);

    let topics = names.iter().map(|name| {
        let partitions =
            each_partition(|index| message!(ListOffsetsPartition { partition_index: index, timestamp: -1 }));
        message!(ListOffsetsTopic { name: name.clone(), partitions: partitions })
    });
    let list = message!(ListOffsetsRequest { replica_id: -1, topics: topics.collect() });
    assert_all!(call!(client, ListOffsets 7, list).topics, partitions, |partition| partition.offset == 1);

    let topics = names.iter().map(|name| {
        let partitions =
            each_partition(|index| message!(FetchPartition { partition: index, partition_max_bytes: 1000 }));
        message!(FetchTopic { topic: name.clone(), partitions: partitions })
    });
    let fetch = message!(FetchRequest { max_bytes: 50 << 20, topics: topics.collect() });
    assert_all!(call!(client, Fetch 12, fetch).responses, partitions, |partition| partition.high_watermark == 1);
}

#[tokio::test]
async fn configs_of_10_000_topics_fit_in_one_response_with_synonyms_and_documentation() {
    let dir = tempfile::tempdir().unwrap();
    let (_process, mut client, names) = start(&dir, 10_001, 1).await;
    let resources = names.into_iter().map(|name| {
        message!(DescribeConfigsResource { resource_type: 2, resource_name: name, configuration_keys: None })
    });
    let describe = message!(DescribeConfigsRequest {
        resources: resources.collect(),
        include_synonyms: true,
        include_documentation: true,
    });
    let results = call!(client, DescribeConfigs 4, describe).results;
    assert_eq!(results.iter().filter(|result| result.error_code == 0 && !result.configs.is_empty()).count(), 10_001);
}
