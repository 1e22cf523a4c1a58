//! What a gateway's safety rests on, asked of the cluster itself. The model of the simulation has to answer as Kafka does.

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
use streamkeeper::types::{ProducerEpoch, ProducerId};

use super::soon;
use crate::support::kafka::{connect, create_topic, produce_request};

/// Of the group, the topic and the transactional id.
const NAME: &str = "questions";
/// "Not yet": a new topic, a coordinator that loads, a transaction that is being closed.
const LATER: [i16; 6] = [3, 6, 14, 15, 16, 51];

/// Generation or epoch, member id and instance id.
pub type Who = (i32, StrBytes, Option<StrBytes>);
type Producer = (i64, i16);

/// A broker, and the name of the group and the topic that it is asked about.
pub struct Asker(pub Client, pub &'static str);

impl Asker {
    async fn ask<R: Exchange>(&mut self, request: R, version: i16, code: fn(&R::Answer) -> i16) -> (i16, R::Answer) {
        soon(R::NAME, async || {
            let answer = self.0.ask(&request, version).await.expect(R::NAME);
            (!LATER.contains(&code(&answer))).then(|| (code(&answer), answer))
        })
        .await
    }

    pub async fn take_seat(&mut self, instance: &str, protocol: &str) -> Result<Who, i16> {
        let join = message!(JoinGroupRequest {
            group_id: self.1.into(),
            session_timeout_ms: 300_000,
            rebalance_timeout_ms: 300_000,
            group_instance_id: Some(instance.into()),
            protocol_type: "consumer".into(),
            protocols: vec![message!(JoinGroupRequestProtocol { name: protocol.into() })],
        });
        let joined = match self.ask(join, 5, |answer| answer.error_code).await {
            (0, joined) => joined,
            (code, _) => return Err(code),
        };
        let who = (joined.generation_id, joined.member_id, Some(instance.into()));
        let mut sync = message!(SyncGroupRequest { group_id: self.1.into() });
        (sync.generation_id, sync.member_id, sync.group_instance_id) = who.clone();
        assert_eq!(self.ask(sync, 3, |answer| answer.error_code).await.0, 0);
        Ok(who)
    }

    async fn heartbeat(&mut self, who: &Who) -> i16 {
        let mut request = message!(HeartbeatRequest { group_id: self.1.into() });
        (request.generation_id, request.member_id, request.group_instance_id) = who.clone();
        self.ask(request, 3, |answer| answer.error_code).await.0
    }

    pub async fn leave(&mut self, who: &Who) -> i16 {
        let member = message!(MemberIdentity { member_id: who.1.clone(), group_instance_id: who.2.clone() });
        let request = message!(LeaveGroupRequest { group_id: self.1.into(), members: vec![member] });
        self.ask(request, 3, |answer| answer.members[0].error_code).await.0
    }

    pub async fn commit(&mut self, who: &Who, offset: i64) -> i16 {
        let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: offset })];
        let topics = vec![message!(OffsetCommitRequestTopic { name: self.1.into(), partitions: partitions })];
        let mut request = message!(OffsetCommitRequest { group_id: self.1.into(), topics: topics });
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id) = who.clone();
        self.ask(request, 8, |answer| answer.topics[0].partitions[0].error_code).await.0
    }

    async fn commit_in(&mut self, producer: Producer, who: &Who) -> i16 {
        let mut add = message!(AddOffsetsToTxnRequest { transactional_id: self.1.into(), group_id: self.1.into() });
        (add.producer_id, add.producer_epoch) = producer;
        assert_eq!(self.ask(add, 3, |answer| answer.error_code).await.0, 0);
        let partitions = vec![TxnOffsetCommitRequestPartition::default()];
        let topics = vec![message!(TxnOffsetCommitRequestTopic { name: self.1.into(), partitions: partitions })];
        let mut request = message!(TxnOffsetCommitRequest {
            transactional_id: self.1.into(),
            group_id: self.1.into(),
            topics: topics
        });
        (request.producer_id, request.producer_epoch) = producer;
        (request.generation_id_or_member_epoch, request.member_id, request.group_instance_id) = who.clone();
        self.ask(request, 3, |answer| answer.topics[0].partitions[0].error_code).await.0
    }

    pub async fn stable_offset(&mut self) -> (i16, i64) {
        let topics = Some(vec![message!(OffsetFetchRequestTopic { name: self.1.into(), partition_indexes: vec![0] })]);
        let request = message!(OffsetFetchRequest { group_id: self.1.into(), topics: topics, require_stable: true });
        let (_, answer) = self.ask(request, 7, |answer| answer.error_code).await;
        (answer.topics[0].partitions[0].error_code, answer.topics[0].partitions[0].committed_offset)
    }

    async fn init(&mut self, before: Producer) -> Result<Producer, i16> {
        let mut request =
            message!(InitProducerIdRequest { transactional_id: Some(self.1.into()), transaction_timeout_ms: 300_000 });
        (request.producer_id, request.producer_epoch) = before;
        let (code, given) = self.ask(request, 4, |answer| answer.error_code).await;
        if code == 0 { Ok((given.producer_id, given.producer_epoch)) } else { Err(code) }
    }

    async fn add_partition(&mut self, producer: Producer) -> i16 {
        let topics = vec![message!(AddPartitionsToTxnTopic { name: self.1.into(), partitions: vec![0] })];
        let mut request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.1.into(),
            v3_and_below_topics: topics
        });
        (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) = producer;
        self.ask(request, 3, |answer| {
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await
        .0
    }

    async fn produce(&mut self, (id, epoch): Producer, sequence: i32) -> Result<i64, i16> {
        let mut batch = BatchBuilder::new().producer(ProducerId(id), ProducerEpoch(epoch), sequence).transactional();
        batch.push(&NewRecord { timestamp: Clock::system().wall(), ..NewRecord::default() }).expect("it fits");
        let mut request = produce_request(self.1, 0, 1);
        request.transactional_id = Some(self.1.into());
        request.topic_data[0].partition_data[0].records = Some(batch.build().expect("it fits").freeze());
        let (code, answer) =
            self.ask(request, 11, |answer| answer.responses[0].partition_responses[0].error_code).await;
        if code == 0 { Ok(answer.responses[0].partition_responses[0].base_offset) } else { Err(code) }
    }

    async fn end(&mut self, producer: Producer) -> i16 {
        let mut request = message!(EndTxnRequest { transactional_id: self.1.into(), committed: true });
        (request.producer_id, request.producer_epoch) = producer;
        self.ask(request, 3, |answer| answer.error_code).await.0
    }
}

pub fn nobody() -> Who {
    (-1, StrBytes::default(), None)
}

pub async fn are_answered_as_a_gateway_expects(broker: &str) {
    let mut cluster = Asker(connect(broker).await, NAME);
    create_topic(&mut cluster.0, NAME, 1).await;
    about_the_journal(&mut cluster).await;
    about_seats(&mut cluster).await;
}

async fn about_the_journal(cluster: &mut Asker) {
    let first = cluster.init((-1, -1)).await.expect("a new id");
    assert_eq!(cluster.add_partition(first).await, 0);
    assert_eq!(
        [cluster.produce(first, 0).await, cluster.produce(first, 0).await],
        [Ok(0); 2],
        "a batch that comes again"
    );
    assert_eq!([cluster.end(first).await, cluster.end(first).await], [0; 2], "an end that comes again");
    let raised = cluster.init(first).await.expect("the writer raises its epoch");
    assert_eq!((raised, cluster.init(first).await), ((first.0, first.1 + 1), Ok(raised)), "and may ask for that again");
    assert_eq!((cluster.add_partition(raised).await, cluster.produce(raised, 0).await), (0, Ok(2)));
    assert_eq!(cluster.end(first).await, 90, "an end of the epoch before");

    let next = cluster.init((-1, -1)).await.expect("the next writer");
    let former = (cluster.produce(raised, 1).await, cluster.end(raised).await, cluster.add_partition(raised).await);
    assert_eq!(former, (Err(47), 90, 90), "the former writer");
    assert_eq!([cluster.init(raised).await, cluster.init(first).await], [Err(90); 2], "it cannot come back");
    assert_eq!((cluster.add_partition(next).await, cluster.produce(next, 0).await), (0, Ok(4)), "behind the abort");
}

async fn about_seats(cluster: &mut Asker) {
    let member = (5, "of-a-streams-group".into(), None);
    let describe = message!(DescribeGroupsRequest { groups: vec![NAME.into()], include_authorized_operations: true });
    let (code, unknown) = cluster.ask(describe, 5, |answer| answer.groups[0].error_code).await;
    assert_eq!((code, unknown.groups[0].authorized_operations & 8), (0, 8), "READ on a group that does not exist");
    assert_eq!([cluster.commit(&member, 1).await, cluster.commit(&nobody(), 2).await], [22, 0], "an unknown group");

    let former = cluster.take_seat("seat", "ours").await.expect("the group is empty");
    assert_eq!(cluster.take_seat("seat", "theirs").await, Err(23), "a gateway of another name");
    assert_eq!(cluster.take_seat("consumer", "range").await, Err(23), "a consumer");
    assert_eq!(cluster.commit(&former, 3).await, 0);
    let seat = cluster.take_seat("seat", "ours").await.expect("it is taken anew");
    assert!(seat.0 == former.0 && seat.1 != former.1, "the same generation, another member");
    assert_eq!(
        [cluster.heartbeat(&former).await, cluster.leave(&former).await, cluster.heartbeat(&seat).await],
        [82, 82, 0]
    );
    assert_eq!(cluster.stable_offset().await, (0, 3));

    let producer = cluster.init((-1, -1)).await.expect("an application");
    // Without a member a commit in a transaction is never refused, so that would be no fence.
    for (who, told) in [(&former, [82, 82]), (&member, [25, 25]), (&nobody(), [25, 0]), (&seat, [0, 0])] {
        assert_eq!([cluster.commit(who, 4).await, cluster.commit_in(producer, who).await], told, "{who:?}");
    }
    assert_eq!(cluster.stable_offset().await, (88, -1), "while the transaction is open");
    assert_eq!(cluster.leave(&seat).await, 0);
    for (who, told) in [(&seat, [25, 25]), (&member, [25, 25]), (&nobody(), [0, 0])] {
        assert_eq!(
            [cluster.commit(who, 5).await, cluster.commit_in(producer, who).await],
            told,
            "{who:?} in the empty group"
        );
    }
}
