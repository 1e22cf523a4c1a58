//! Valid request sequences for the `broker` fuzz target: the lifecycle of each group type, of a transaction and of a
//! topic.

use std::collections::BTreeMap;

use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::{ApiKey, Request, consumer, wire_uuid};
use streamkeeper::types::{ProducerEpoch, ProducerId, TopicId};

use crate::readers::SEPARATOR;
use crate::readers::broker::{EPOCH, MEMBER_ID, PRODUCER_ID, TOPIC_ID};
use crate::samples;

/// Advances the clock by one second. Mutations can advance it far enough to expire sessions and locks.
const TICK: [u8; 1] = [1];

/// Encodes an API's sample request in the given version (by default the newest), after applying an optional change to
/// it.
macro_rules! frame {
    ($api:ident $(v $version:literal)? $(, |$request:ident| $change:expr)?) => {{
        let version = [$($version,)? ApiKey::$api.served().1][0];
        #[allow(unused_mut, reason = "the change is optional")]
        let Request::$api(mut request) = samples::request(ApiKey::$api, version) else { unreachable!() };
        $({
            let $request = &mut *request;
            $change;
        })?
        Request::$api(request).encode(version, 1, Some("c")).expect("the request encodes")[4..].to_vec()
    }};
}

/// Returns all scripts. Each runs without errors on a new broker.
pub fn all() -> Vec<Vec<u8>> {
    let scripts = [classic(), consumer(), streams(), draft_streams(), share(), transaction(), topic()];
    scripts.map(|frames| frames.join(SEPARATOR)).into()
}

fn produce(mut batch: BatchBuilder, transactional_id: Option<&str>) -> Vec<u8> {
    for _ in 0..3 {
        batch
            .push(&NewRecord { key: Some(b"key"), value: Some(b"value"), ..NewRecord::default() })
            .expect("the record fits");
    }
    frame!(Produce, |produce| {
        produce.transactional_id = transactional_id.map(Into::into);
        produce.topic_data[0].partition_data.truncate(1);
        produce.topic_data[0].partition_data[0].records = Some(batch.build().expect("the batch builds").freeze());
    })
}

fn commit(member_id: &str) -> Vec<u8> {
    frame!(OffsetCommit, |commit| {
        commit.member_id = member_id.into();
        commit.generation_id_or_member_epoch = EPOCH;
    })
}

fn consumer_heartbeat(epoch: i32) -> Vec<u8> {
    frame!(ConsumerGroupHeartbeat, |heartbeat| {
        heartbeat.member_epoch = epoch;
        heartbeat.rebalance_timeout_ms = 20_000;
        heartbeat.topic_partitions = Some(Vec::new());
    })
}

/// A classic group that is upgraded to the consumer protocol and downgraded again.
fn classic() -> Vec<Vec<u8>> {
    let subscription = b"\0\x03\0\0\0\x01\0\x06orders\xff\xff\xff\xff\0\0\0\0\xff\xff\xff\xff\0\x01r";
    vec![
        frame!(JoinGroup v 3, |join| join.protocols[0].metadata = subscription[..].into()),
        frame!(SyncGroup, |sync| {
            sync.member_id = MEMBER_ID.into();
            sync.generation_id = EPOCH;
            sync.assignments[0].member_id = MEMBER_ID.into();
            let partitions = BTreeMap::from([("orders", vec![0, 1])]);
            sync.assignments[0].assignment = consumer::assignment_for(subscription, &partitions).into();
        }),
        frame!(Heartbeat, |heartbeat| {
            heartbeat.member_id = MEMBER_ID.into();
            heartbeat.generation_id = EPOCH;
        }),
        commit(MEMBER_ID),
        TICK.into(),
        frame!(DescribeGroups, |describe| describe.groups.truncate(1)),
        consumer_heartbeat(0),
        consumer_heartbeat(-1),
        frame!(LeaveGroup v 2, |leave| leave.member_id = MEMBER_ID.into()),
        frame!(OffsetDelete),
    ]
}

fn consumer() -> Vec<Vec<u8>> {
    vec![
        consumer_heartbeat(0),
        TICK.into(),
        frame!(ConsumerGroupHeartbeat, |heartbeat| {
            heartbeat.member_epoch = EPOCH;
            for owned in heartbeat.topic_partitions.iter_mut().flatten() {
                owned.topic_id = wire_uuid(TopicId::from_bytes(TOPIC_ID));
            }
        }),
        commit("m1"),
        frame!(OffsetFetch),
        frame!(ConsumerGroupDescribe, |describe| describe.group_ids.truncate(1)),
        consumer_heartbeat(-1),
        frame!(DeleteGroups, |delete| delete.groups_names.truncate(1)),
    ]
}

fn streams() -> Vec<Vec<u8>> {
    let heartbeat = |epoch| {
        frame!(StreamsGroupHeartbeat, |heartbeat| {
            heartbeat.member_epoch = epoch;
            heartbeat.rebalance_timeout_ms = 20_000;
            heartbeat.standby_tasks = Some(Vec::new());
            heartbeat.warmup_tasks = Some(Vec::new());
            if epoch == 0 {
                heartbeat.active_tasks = Some(Vec::new());
            } else {
                heartbeat.topology = None;
            }
        })
    };
    vec![
        heartbeat(0),
        TICK.into(),
        heartbeat(EPOCH),
        heartbeat(EPOCH),
        commit("m1"),
        frame!(StreamsGroupDescribe, |describe| describe.group_ids.truncate(1)),
        heartbeat(-1),
    ]
}

fn draft_streams() -> Vec<Vec<u8>> {
    let heartbeat = |epoch| {
        frame!(DraftStreamsGroupHeartbeat, |heartbeat| {
            heartbeat.member_id = "m1".into();
            heartbeat.member_epoch = epoch;
            heartbeat.rebalance_timeout_ms = 20_000;
            heartbeat.standby_tasks = Some(Vec::new());
            heartbeat.warmup_tasks = Some(Vec::new());
            heartbeat.active_tasks = Some(Vec::new());
        })
    };
    vec![
        heartbeat(0),
        frame!(StreamsGroupInitialize),
        TICK.into(),
        heartbeat(EPOCH),
        frame!(DraftStreamsGroupDescribe, |describe| describe.group_ids.truncate(1)),
        heartbeat(-1),
    ]
}

fn share() -> Vec<Vec<u8>> {
    let heartbeat = |epoch| frame!(ShareGroupHeartbeat, |heartbeat| heartbeat.member_epoch = epoch);
    let fetch = |epoch| {
        frame!(ShareFetch, |fetch| {
            fetch.share_session_epoch = epoch;
            fetch.max_bytes = 10_000;
            fetch.batch_size = 10;
            fetch.topics[0].partitions[0].acknowledgement_batches.clear();
            fetch.forgotten_topics_data.clear();
        })
    };
    vec![
        produce(BatchBuilder::new(), None),
        frame!(AlterShareGroupOffsets, |alter| alter.topics[0].partitions[0].start_offset = 0),
        heartbeat(0),
        heartbeat(EPOCH),
        fetch(0),
        frame!(ShareAcknowledge),
        TICK.into(),
        fetch(2),
        frame!(DescribeShareGroupOffsets),
        heartbeat(-1),
        frame!(DeleteShareGroupOffsets),
    ]
}

fn transaction() -> Vec<Vec<u8>> {
    let batch = BatchBuilder::new().producer(ProducerId(PRODUCER_ID), ProducerEpoch(0), 0).transactional();
    vec![
        frame!(InitProducerId, |init| {
            init.transactional_id = Some("t1".into());
            init.transaction_timeout_ms = 9000;
        }),
        frame!(AddPartitionsToTxn v 3, |add| add.v3_and_below_producer_id = PRODUCER_ID),
        produce(batch, Some("t1")),
        frame!(AddOffsetsToTxn, |add| add.producer_id = PRODUCER_ID),
        frame!(TxnOffsetCommit, |commit| commit.producer_id = PRODUCER_ID),
        TICK.into(),
        frame!(DescribeProducers),
        frame!(DescribeTransactions, |describe| describe.transactional_ids.truncate(1)),
        frame!(EndTxn, |end| end.producer_id = PRODUCER_ID),
        frame!(Fetch, |fetch| fetch.isolation_level = 1),
    ]
}

fn topic() -> Vec<Vec<u8>> {
    vec![
        produce(BatchBuilder::new(), None),
        frame!(ListOffsets, |list| list.topics[0].partitions[0].timestamp = 0),
        frame!(DeleteRecords, |delete| delete.topics[0].partitions.truncate(1)),
        frame!(IncrementalAlterConfigs),
        TICK.into(),
        frame!(CreatePartitions, |create| create.topics[0].assignments = None),
        frame!(DescribeConfigs),
        frame!(DeleteTopics, |delete| delete.topics.truncate(1)),
        frame!(CreateTopics, |create| create.topics[0].assignments.clear()),
    ]
}
