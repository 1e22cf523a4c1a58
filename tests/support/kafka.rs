//! Kafka protocol helpers: topic creation, producers, offset commits and a streams group member.

use streamkeeper::Clock;
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, Topology};
use streamkeeper::protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper::protocol::messages::{
    CreateTopicsRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, TxnOffsetCommitRequest,
};
use streamkeeper::types::{ProducerEpoch, ProducerId};

/// Sends a request in the given version and returns the typed response: `call!(client, ListGroups 5, request)`.
macro_rules! call {
    ($client:expr, $api:ident $version:expr, $request:expr) => {
        match $client.send($request, $version).await.expect("the server responds") {
            streamkeeper::protocol::Response::$api(response) => *response,
            other => panic!("unexpected response type: {other:?}"),
        }
    };
}
pub(crate) use call;

/// Connects a client.
pub async fn connect(bootstrap: &str) -> Client {
    Client::connect(bootstrap).await.expect("the server listens")
}

/// Creates a topic.
pub async fn create_topic(client: &mut Client, name: &str, partitions: i32) {
    let topic = message!(CreatableTopic { name: name.into(), num_partitions: partitions, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000 });
    let response = call!(client, CreateTopics 7, request);
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
}

/// Produces one batch of `count` records. Returns the error code and the base offset.
pub async fn produce(client: &mut Client, topic: &str, partition: i32, count: usize) -> (i16, i64) {
    let response = call!(client, Produce 9, produce_request(topic, partition, count));
    let partition = &response.responses[0].partition_responses[0];
    (partition.error_code, partition.base_offset)
}

/// A `Produce` request with one batch of `count` records, timestamped with the current time.
pub fn produce_request(topic: &str, partition: i32, count: usize) -> ProduceRequest {
    produce_request_of(BatchBuilder::new(), topic, partition, count)
}

/// A `Produce` request with one record from an idempotent producer, at the given sequence number.
pub fn idempotent_request(producer_id: i64, sequence: i32, topic: &str, partition: i32) -> ProduceRequest {
    let batch = BatchBuilder::new().producer(ProducerId(producer_id), ProducerEpoch(0), sequence);
    produce_request_of(batch, topic, partition, 1)
}

/// Adds `count` records to `batch`, and puts it into a request.
pub fn produce_request_of(mut batch: BatchBuilder, topic: &str, partition: i32, count: usize) -> ProduceRequest {
    for _ in 0..count {
        let record = NewRecord { timestamp: Clock::system().wall(), value: Some(b"a value"), ..NewRecord::default() };
        batch.push(&record).expect("a valid batch");
    }
    let records = Some(batch.build().expect("a valid batch").freeze());
    let partition = message!(PartitionProduceData { index: partition, records: records });
    let topic = message!(TopicProduceData { name: topic.into(), partition_data: vec![partition] });
    message!(ProduceRequest { acks: -1, timeout_ms: 1000, topic_data: vec![topic] })
}

/// Deletes the records of a partition before `offset`.
pub async fn delete_prefix(client: &mut Client, topic: &str, partition: i32, offset: i64) {
    use streamkeeper::protocol::messages::DeleteRecordsRequest;
    use streamkeeper::protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

    let partitions = vec![message!(DeleteRecordsPartition { partition_index: partition, offset: offset })];
    let topics = vec![message!(DeleteRecordsTopic { name: topic.into(), partitions: partitions })];
    let request = message!(DeleteRecordsRequest { topics: topics, timeout_ms: 10_000 });
    let response = call!(client, DeleteRecords 2, request);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

/// A transactional producer.
pub struct TxnProducer {
    pub client: Client,
    transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
}

impl TxnProducer {
    /// Initializes a transactional id, which fences any previous producer.
    pub async fn new(bootstrap: &str, id: &str) -> Self {
        let mut client = connect(bootstrap).await;
        let request =
            message!(InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms: 60_000 });
        let response = call!(client, InitProducerId 4, request);
        assert_eq!(response.error_code, 0);
        Self {
            client,
            transactional_id: id.to_owned(),
            producer_id: response.producer_id,
            producer_epoch: response.producer_epoch,
        }
    }

    /// Produces the transaction's first batch for a partition (sequence number 0). Returns the error code.
    pub async fn write(&mut self, topic: &str, partition: i32, count: usize) -> i16 {
        let id = ProducerId(self.producer_id);
        let epoch = ProducerEpoch(self.producer_epoch);
        let batch = BatchBuilder::new().producer(id, epoch, 0).transactional();
        let mut request = produce_request_of(batch, topic, partition, count);
        request.transactional_id = Some(self.transactional_id.as_str().into());
        call!(self.client, Produce 12, request).responses[0].partition_responses[0].error_code
    }

    /// Commits an offset for partition 0 of a topic in the transaction. Returns the error code.
    pub async fn commit_offset(&mut self, group: &str, topic: &str, offset: i64) -> i16 {
        let partitions = vec![message!(TxnOffsetCommitRequestPartition { committed_offset: offset })];
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.as_str().into(),
            group_id: group.into(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            topics: vec![message!(TxnOffsetCommitRequestTopic { name: topic.into(), partitions: partitions })],
        });
        call!(self.client, TxnOffsetCommit 5, request).topics[0].partitions[0].error_code
    }

    /// Commits or aborts the transaction. Returns the error code.
    pub async fn end(&mut self, is_commit: bool) -> i16 {
        let request = message!(EndTxnRequest {
            transactional_id: self.transactional_id.as_str().into(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed: is_commit,
        });
        let response = call!(self.client, EndTxn 5, request);
        if response.error_code == 0 {
            self.producer_id = response.producer_id;
            self.producer_epoch = response.producer_epoch;
        }
        response.error_code
    }
}

/// A streams group member that accepts every assignment it receives.
pub struct Member {
    client: Client,
    version: i16,
    next_request: StreamsGroupHeartbeatRequest,
}

impl Member {
    /// The join request of a member whose topology reads `topic`.
    pub fn join_request(group: &str, member: &str, topic: &str) -> StreamsGroupHeartbeatRequest {
        let subtopology = message!(Subtopology { subtopology_id: "0".into(), source_topics: vec![topic.into()] });
        message!(StreamsGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: member.into(),
            process_id: Some(format!("process-of-{member}").into()),
            rebalance_timeout_ms: 60_000,
            topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
        })
    }

    /// Creates a member that will send `first_request` as its first heartbeat.
    pub async fn new(bootstrap: &str, version: i16, first_request: StreamsGroupHeartbeatRequest) -> Self {
        Self { client: connect(bootstrap).await, version, next_request: first_request }
    }

    /// Joins a group with a topology that reads `topic`. With `--dev`, the join response already has the tasks.
    pub async fn join(bootstrap: &str, group: &str, member: &str, topic: &str) -> Self {
        let mut member = Self::new(bootstrap, 1, Self::join_request(group, member, topic)).await;
        let response = member.heartbeat().await;
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        member
    }

    /// Opens a new connection, as a client does after a server restart.
    pub async fn reconnect(&mut self, bootstrap: &str) {
        self.client = connect(bootstrap).await;
    }

    /// Sends a heartbeat. The next heartbeat reports the active tasks assigned in this response as owned.
    pub async fn heartbeat(&mut self) -> StreamsGroupHeartbeatResponse {
        let response = call!(self.client, StreamsGroupHeartbeat self.version, self.next_request.clone());
        if response.error_code != 0 {
            return response;
        }

        self.next_request.member_epoch = response.member_epoch;
        self.next_request.topology = None;
        if let Some(assigned) = &response.active_tasks {
            let owned = assigned.iter().map(|task| {
                message!(TaskIds { subtopology_id: task.subtopology_id.clone(), partitions: task.partitions.clone() })
            });
            self.next_request.active_tasks = Some(owned.collect());
        }
        response
    }

    /// Leaves the group.
    pub async fn leave(mut self) {
        self.next_request.member_epoch = -1;
        assert_eq!(self.heartbeat().await.error_code, 0);
    }
}

/// Commits `offsets[i]` for partition `i` of a topic without joining the group, as an admin tool does.
pub async fn commit_offsets(client: &mut Client, group: &str, topic: &str, offsets: &[i64]) {
    assert_eq!(try_commit_offsets(client, group, topic, offsets).await, 0);
}

/// Like [`commit_offsets`], but returns the first error code, or 0.
pub async fn try_commit_offsets(client: &mut Client, group: &str, topic: &str, offsets: &[i64]) -> i16 {
    use streamkeeper::protocol::messages::OffsetCommitRequest;
    use streamkeeper::protocol::messages::offset_commit_request::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    };

    let partition = |(index, offset): (i32, &i64)| {
        message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: *offset })
    };
    let partitions = (0..).zip(offsets).map(partition).collect();
    let topics = vec![message!(OffsetCommitRequestTopic { name: topic.into(), partitions: partitions })];
    let request = message!(OffsetCommitRequest { group_id: group.into(), topics: topics });

    let response = call!(client, OffsetCommit 8, request);
    let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    codes.find(|code| *code != 0).unwrap_or(0)
}
