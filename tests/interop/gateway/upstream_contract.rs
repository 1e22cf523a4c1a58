//! Checks the upstream cluster behaviour that the gateway's fencing depends on, with requests sent directly to a
//! broker. The Streamkeeper broker that models the cluster in the gateway simulation must respond as Kafka does.

use streamkeeper::Clock;
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use streamkeeper::protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper::protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeGroupsRequest, EndTxnRequest, HeartbeatRequest,
    InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest, OffsetFetchRequest,
    SyncGroupRequest, TxnOffsetCommitRequest,
};
use streamkeeper::protocol::{Exchange, StrBytes, message};
use streamkeeper::types::{ErrorCode, ProducerEpoch, ProducerId};

use super::eventually;
use crate::support::kafka::{connect, create_topic, produce_request};

/// Used as the group id, the topic name and the transactional id.
const NAME: &str = "questions";
/// Retriable error codes: the topic is new, the coordinator is loading, or a transaction is still completing.
const RETRIABLE_ERRORS: [ErrorCode; 6] = [
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::ConcurrentTransactions,
];

/// Generation or member epoch, member id, and group instance id.
pub type Identity = (i32, StrBytes, Option<StrBytes>);
type Producer = (i64, i16);

/// A connection, and the name that its requests use as group id, topic name and transactional id.
pub struct GroupClient(pub Client, pub &'static str);

impl GroupClient {
    async fn call<R: Exchange>(
        &mut self,
        request: R,
        version: i16,
        code: fn(&R::Response) -> i16,
    ) -> (ErrorCode, R::Response) {
        eventually(R::NAME, async || {
            let response = self.0.call(&request, version).await.expect(R::NAME);
            let error_code = ErrorCode::from_code(code(&response)).expect("a known error code");
            if RETRIABLE_ERRORS.contains(&error_code) {
                return None;
            }
            Some((error_code, response))
        })
        .await
    }

    pub async fn join_static(&mut self, instance: &str, protocol: &str) -> Result<Identity, ErrorCode> {
        let join = message!(JoinGroupRequest {
            group_id: self.1.into(),
            session_timeout_ms: 300_000,
            rebalance_timeout_ms: 300_000,
            group_instance_id: Some(instance.into()),
            protocol_type: "consumer".into(),
            protocols: vec![message!(JoinGroupRequestProtocol { name: protocol.into() })],
        });
        let joined = match self.call(join, 5, |response| response.error_code).await {
            (ErrorCode::None, joined) => joined,
            (code, _) => return Err(code),
        };
        let identity = (joined.generation_id, joined.member_id, Some(instance.into()));
        let mut sync = message!(SyncGroupRequest { group_id: self.1.into() });
        (sync.generation_id, sync.member_id, sync.group_instance_id) = identity.clone();
        assert_eq!(self.call(sync, 3, |response| response.error_code).await.0, ErrorCode::None);
        Ok(identity)
    }

    async fn heartbeat(&mut self, identity: &Identity) -> ErrorCode {
        let mut request = message!(HeartbeatRequest { group_id: self.1.into() });
        (request.generation_id, request.member_id, request.group_instance_id) = identity.clone();
        self.call(request, 3, |response| response.error_code).await.0
    }

    pub async fn leave(&mut self, identity: &Identity) -> ErrorCode {
        let member = message!(MemberIdentity { member_id: identity.1.clone(), group_instance_id: identity.2.clone() });
        let request = message!(LeaveGroupRequest { group_id: self.1.into(), members: vec![member] });
        self.call(request, 3, |response| response.members[0].error_code).await.0
    }

    pub async fn commit(&mut self, identity: &Identity, offset: i64) -> ErrorCode {
        let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: offset })];
        let topics = vec![message!(OffsetCommitRequestTopic { name: self.1.into(), partitions: partitions })];
        let mut request = message!(OffsetCommitRequest { group_id: self.1.into(), topics: topics });
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id) = identity.clone();
        self.call(request, 8, |response| response.topics[0].partitions[0].error_code).await.0
    }

    async fn txn_commit(&mut self, producer: Producer, identity: &Identity) -> ErrorCode {
        let mut add = message!(AddOffsetsToTxnRequest { transactional_id: self.1.into(), group_id: self.1.into() });
        (add.producer_id, add.producer_epoch) = producer;
        assert_eq!(self.call(add, 3, |response| response.error_code).await.0, ErrorCode::None);
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topics = vec![message!(TxnOffsetCommitRequestTopic { name: self.1.into(), partitions: partitions })];
        let mut request = message!(TxnOffsetCommitRequest {
            transactional_id: self.1.into(),
            group_id: self.1.into(),
            topics: topics
        });
        (request.producer_id, request.producer_epoch) = producer;
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id) = identity.clone();
        self.call(request, 3, |response| response.topics[0].partitions[0].error_code).await.0
    }

    pub async fn stable_offset(&mut self) -> (ErrorCode, i64) {
        let topics = Some(vec![message!(OffsetFetchRequestTopic { name: self.1.into(), partition_indexes: vec![0] })]);
        let request = message!(OffsetFetchRequest { group_id: self.1.into(), topics: topics, require_stable: true });
        let (_, response) = self.call(request, 7, |body| body.error_code).await;
        let partition = &response.topics[0].partitions[0];
        (ErrorCode::from_code(partition.error_code).expect("a known error code"), partition.committed_offset)
    }

    async fn init_producer(&mut self, previous: Producer) -> Result<Producer, ErrorCode> {
        let mut request =
            message!(InitProducerIdRequest { transactional_id: Some(self.1.into()), transaction_timeout_ms: 300_000 });
        (request.producer_id, request.producer_epoch) = previous;
        let (code, producer) = self.call(request, 4, |response| response.error_code).await;
        if code.is_none() { Ok((producer.producer_id, producer.producer_epoch)) } else { Err(code) }
    }

    async fn add_partition(&mut self, producer: Producer) -> ErrorCode {
        let topics = vec![message!(AddPartitionsToTxnTopic { name: self.1.into(), partitions: vec![0] })];
        let mut request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.1.into(),
            v3_and_below_topics: topics
        });
        (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) = producer;
        self.call(request, 3, |response| {
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await
        .0
    }

    async fn produce(&mut self, (id, epoch): Producer, sequence: i32) -> Result<i64, ErrorCode> {
        let mut batch = BatchBuilder::new().producer(ProducerId(id), ProducerEpoch(epoch), sequence).transactional();
        batch.push(&NewRecord { timestamp: Clock::system().wall(), ..NewRecord::default() }).expect("the record fits");
        let mut request = produce_request(self.1, 0, 1);
        request.transactional_id = Some(self.1.into());
        request.topic_data[0].partition_data[0].records = Some(batch.build().expect("the batch builds").freeze());
        let (code, response) = self.call(request, 11, |body| body.responses[0].partition_responses[0].error_code).await;
        if code.is_none() { Ok(response.responses[0].partition_responses[0].base_offset) } else { Err(code) }
    }

    async fn commit_txn(&mut self, producer: Producer) -> ErrorCode {
        let mut request = message!(EndTxnRequest { transactional_id: self.1.into(), committed: true });
        (request.producer_id, request.producer_epoch) = producer;
        self.call(request, 3, |response| response.error_code).await.0
    }
}

pub fn no_member() -> Identity {
    (-1, StrBytes::default(), None)
}

pub async fn cluster_behaves_as_the_gateway_expects(broker: &str) {
    let mut cluster = GroupClient(connect(broker).await, NAME);
    create_topic(&mut cluster.0, NAME, 1).await;
    check_journal_fencing(&mut cluster).await;
    check_membership_fencing(&mut cluster).await;
}

async fn check_journal_fencing(cluster: &mut GroupClient) {
    let first = cluster.init_producer((-1, -1)).await.expect("a new producer id");
    assert_eq!(cluster.add_partition(first).await, ErrorCode::None);
    assert_eq!(
        [cluster.produce(first, 0).await, cluster.produce(first, 0).await],
        [Ok(0); 2],
        "a retried batch is deduplicated"
    );
    assert_eq!(
        [cluster.commit_txn(first).await, cluster.commit_txn(first).await],
        [ErrorCode::None; 2],
        "a retried EndTxn succeeds"
    );
    let bumped = cluster.init_producer(first).await.expect("the writer bumps its epoch");
    assert_eq!(
        (bumped, cluster.init_producer(first).await),
        ((first.0, first.1 + 1), Ok(bumped)),
        "the epoch bump can be retried"
    );
    assert_eq!((cluster.add_partition(bumped).await, cluster.produce(bumped, 0).await), (ErrorCode::None, Ok(2)));
    assert_eq!(cluster.commit_txn(first).await, ErrorCode::ProducerFenced, "EndTxn with the previous epoch is fenced");

    let next = cluster.init_producer((-1, -1)).await.expect("a new writer takes over");
    let previous =
        (cluster.produce(bumped, 1).await, cluster.commit_txn(bumped).await, cluster.add_partition(bumped).await);
    assert_eq!(
        previous,
        (Err(ErrorCode::InvalidProducerEpoch), ErrorCode::ProducerFenced, ErrorCode::ProducerFenced),
        "the previous writer is fenced"
    );
    assert_eq!(
        [cluster.init_producer(bumped).await, cluster.init_producer(first).await],
        [Err(ErrorCode::ProducerFenced); 2],
        "the previous writer cannot bump its epoch"
    );
    assert_eq!(
        (cluster.add_partition(next).await, cluster.produce(next, 0).await),
        (ErrorCode::None, Ok(4)),
        "the batch follows the abort marker"
    );
}

async fn check_membership_fencing(cluster: &mut GroupClient) {
    let member = (5, "of-a-streams-group".into(), None);
    let describe = message!(DescribeGroupsRequest { groups: vec![NAME.into()], include_authorized_operations: true });
    let (code, unknown) = cluster.call(describe, 5, |response| response.groups[0].error_code).await;
    assert_eq!(
        (code, unknown.groups[0].authorized_operations & 8),
        (ErrorCode::None, 8),
        "READ on a group that does not exist"
    );
    assert_eq!(
        [cluster.commit(&member, 1).await, cluster.commit(&no_member(), 2).await],
        [ErrorCode::IllegalGeneration, ErrorCode::None],
        "an unknown group"
    );

    let replaced = cluster.join_static("seat", "ours").await.expect("the group is empty");
    assert_eq!(
        cluster.join_static("seat", "theirs").await,
        Err(ErrorCode::InconsistentGroupProtocol),
        "a gateway with a different name"
    );
    assert_eq!(cluster.join_static("consumer", "range").await, Err(ErrorCode::InconsistentGroupProtocol), "a consumer");
    assert_eq!(cluster.commit(&replaced, 3).await, ErrorCode::None);
    let current = cluster.join_static("seat", "ours").await.expect("the static member rejoins");
    assert!(current.0 == replaced.0 && current.1 != replaced.1, "the generation is unchanged and the member id is new");
    assert_eq!(
        [cluster.heartbeat(&replaced).await, cluster.leave(&replaced).await, cluster.heartbeat(&current).await],
        [ErrorCode::FencedInstanceId, ErrorCode::FencedInstanceId, ErrorCode::None]
    );
    assert_eq!(cluster.stable_offset().await, (ErrorCode::None, 3));

    let producer = cluster.init_producer((-1, -1)).await.expect("an application's producer id");
    // A transactional commit without a member id is never rejected, so the gateway must commit as a member to be
    // fenced.
    for (identity, expected) in [
        (&replaced, [ErrorCode::FencedInstanceId; 2]),
        (&member, [ErrorCode::UnknownMemberId; 2]),
        (&no_member(), [ErrorCode::UnknownMemberId, ErrorCode::None]),
        (&current, [ErrorCode::None; 2]),
    ] {
        assert_eq!(
            [cluster.commit(identity, 4).await, cluster.txn_commit(producer, identity).await],
            expected,
            "{identity:?}"
        );
    }
    assert_eq!(cluster.stable_offset().await, (ErrorCode::UnstableOffsetCommit, -1), "while the transaction is open");
    assert_eq!(cluster.leave(&current).await, ErrorCode::None);
    for (identity, expected) in [
        (&current, [ErrorCode::UnknownMemberId; 2]),
        (&member, [ErrorCode::UnknownMemberId; 2]),
        (&no_member(), [ErrorCode::None; 2]),
    ] {
        assert_eq!(
            [cluster.commit(identity, 5).await, cluster.txn_commit(producer, identity).await],
            expected,
            "{identity:?} in the empty group"
        );
    }
}
