//! What a client does, over the wire: topics, and a member of a streams group.

use streamkeeper::Clock;
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, Topology};
use streamkeeper::protocol::messages::{
    CreateTopicsRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};
use streamkeeper::types::{ProducerEpoch, ProducerId};

/// Sends a request in a version and gives the answer's own struct: `ask!(client, ListGroups v5, request)`.
macro_rules! ask {
    ($client:expr, $api:ident $version:expr, $request:expr) => {
        match $client.send($request, $version).await.expect("the server answers") {
            streamkeeper::protocol::Response::$api(answer) => *answer,
            other => panic!("an answer to something else: {other:?}"),
        }
    };
}
pub(crate) use ask;

/// Connects a client.
pub async fn connect(bootstrap: &str) -> Client {
    Client::connect(bootstrap).await.expect("the server listens")
}

/// Creates a topic.
pub async fn create_topic(client: &mut Client, name: &str, partitions: i32) {
    let topic = message!(CreatableTopic { name: name.into(), num_partitions: partitions, replication_factor: 1 });
    let answer =
        ask!(client, CreateTopics 7, message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000 }));
    assert_eq!(answer.topics[0].error_code, 0, "{:?}", answer.topics[0].error_message);
}

/// Writes one batch of so many records, as of now. Returns the error and the offset of the first.
pub async fn produce(client: &mut Client, topic: &str, partition: i32, count: usize) -> (i16, i64) {
    let answer = ask!(client, Produce 9, produce_request(topic, partition, count));
    let partition = &answer.responses[0].partition_responses[0];
    (partition.error_code, partition.base_offset)
}

/// One batch of so many records, as of now.
pub fn produce_request(topic: &str, partition: i32, count: usize) -> ProduceRequest {
    produce_request_of(BatchBuilder::new(), topic, partition, count)
}

/// One record of an idempotent producer, with its place among all that it has written there.
pub fn numbered_request(producer_id: i64, sequence: i32, topic: &str, partition: i32) -> ProduceRequest {
    let batch = BatchBuilder::new().producer(ProducerId(producer_id), ProducerEpoch(0), sequence);
    produce_request_of(batch, topic, partition, 1)
}

fn produce_request_of(mut batch: BatchBuilder, topic: &str, partition: i32, count: usize) -> ProduceRequest {
    for _ in 0..count {
        let record = NewRecord { timestamp: Clock::system().wall(), value: Some(b"a value"), ..NewRecord::default() };
        batch.push(&record).expect("it fits");
    }
    let records = Some(batch.build().expect("it fits").freeze());
    let partition = message!(PartitionProduceData { index: partition, records: records });
    let topic = message!(TopicProduceData { name: topic.into(), partition_data: vec![partition] });
    message!(ProduceRequest { acks: -1, timeout_ms: 1000, topic_data: vec![topic] })
}

/// A transactional producer.
pub struct Transactor {
    pub client: Client,
    id: String,
    producer: (i64, i16),
}

impl Transactor {
    /// Takes a transactional id over.
    pub async fn new(bootstrap: &str, id: &str) -> Self {
        let mut client = connect(bootstrap).await;
        let request =
            message!(InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms: 60_000 });
        let answer = ask!(client, InitProducerId 4, request);
        assert_eq!(answer.error_code, 0);
        Self { client, id: id.to_owned(), producer: (answer.producer_id, answer.producer_epoch) }
    }

    /// Writes the first records of a transaction to a partition. Returns the error.
    pub async fn write(&mut self, topic: &str, partition: i32, count: usize) -> i16 {
        let (id, epoch) = (ProducerId(self.producer.0), ProducerEpoch(self.producer.1));
        let batch = BatchBuilder::new().producer(id, epoch, 0).transactional();
        let mut request = produce_request_of(batch, topic, partition, count);
        request.transactional_id = Some(self.id.as_str().into());
        ask!(self.client, Produce 12, request).responses[0].partition_responses[0].error_code
    }

    /// Ends the transaction. Returns the error.
    pub async fn end(&mut self, is_commit: bool) -> i16 {
        let request = message!(EndTxnRequest {
            transactional_id: self.id.as_str().into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            committed: is_commit,
        });
        let answer = ask!(self.client, EndTxn 5, request);
        if answer.error_code == 0 {
            self.producer = (answer.producer_id, answer.producer_epoch);
        }
        answer.error_code
    }
}

/// A member of a streams group that does what it is told.
pub struct Member {
    client: Client,
    version: i16,
    next: StreamsGroupHeartbeatRequest,
}

impl Member {
    /// The join of a member that reads `topic`.
    pub fn joining(group: &str, member: &str, topic: &str) -> StreamsGroupHeartbeatRequest {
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

    /// A member whose first heartbeat will be this one.
    pub async fn new(bootstrap: &str, version: i16, first: StreamsGroupHeartbeatRequest) -> Self {
        Self { client: connect(bootstrap).await, version, next: first }
    }

    /// Joins a group that reads `topic`. With the settings of `--dev` it has its tasks at once.
    pub async fn join(bootstrap: &str, group: &str, member: &str, topic: &str) -> Self {
        let mut member = Self::new(bootstrap, 1, Self::joining(group, member, topic)).await;
        let answer = member.heartbeat().await;
        assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
        member
    }

    /// Connects anew, as a client does whose server has been away.
    pub async fn reconnect(&mut self, bootstrap: &str) {
        self.client = connect(bootstrap).await;
    }

    /// Sends a heartbeat. The next one tells that the member has taken over what this one brings.
    pub async fn heartbeat(&mut self) -> StreamsGroupHeartbeatResponse {
        let answer = ask!(self.client, StreamsGroupHeartbeat self.version, self.next.clone());
        if answer.error_code == 0 {
            self.next.member_epoch = answer.member_epoch;
            self.next.topology = None;
            if let Some(tasks) = &answer.active_tasks {
                let own = |task: &streamkeeper::protocol::messages::streams_group_heartbeat_response::TaskIds| {
                    message!(TaskIds {
                        subtopology_id: task.subtopology_id.clone(),
                        partitions: task.partitions.clone()
                    })
                };
                self.next.active_tasks = Some(tasks.iter().map(own).collect());
            }
        }
        answer
    }

    /// Leaves the group.
    pub async fn leave(mut self) {
        self.next.member_epoch = -1;
        assert_eq!(self.heartbeat().await.error_code, 0);
    }
}

/// Commits an offset for each of the first partitions of a topic, as a tool does.
pub async fn commit_offsets(client: &mut Client, group: &str, topic: &str, offsets: &[i64]) {
    use streamkeeper::protocol::messages::OffsetCommitRequest;
    use streamkeeper::protocol::messages::offset_commit_request::{
        OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    };

    let partition = |(index, offset): (i32, &i64)| {
        message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: *offset })
    };
    let partitions = (0..).zip(offsets).map(partition).collect();
    let topics = vec![message!(OffsetCommitRequestTopic { name: topic.into(), partitions: partitions })];
    let answer = ask!(client, OffsetCommit 8, message!(OffsetCommitRequest { group_id: group.into(), topics: topics }));
    assert!(answer.topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.error_code == 0));
}
