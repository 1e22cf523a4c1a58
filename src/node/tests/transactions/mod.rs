//! Random interleavings of transactions, timeouts, compaction and power losses. `read_committed` consumers must see
//! exactly the committed records in order, and in a compacted topic at least the last record of each key.

mod relaxed;

use std::time::Duration;

use streamkeeper_base::types::{ErrorCode, TimestampMs};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{DescribeTransactionsRequest, TxnOffsetCommitRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::transactions;
use streamkeeper_storage::store::power_loss;

use super::harness::Harness;
use crate::testing::transactions::{
    Model, PRODUCERS, TIMEOUT_MS, TOPICS, create_topics, partition_of, read_committed, transactional_id_of,
};
use crate::testing::{context, submit};
use crate::{Durability, Input, Reply, Runtime};

const STEPS: usize = 250;

async fn lose_power(harness: &mut Harness, runtime: Runtime) -> Runtime {
    let image = harness.current_image();
    runtime.crash().await;
    let disk = harness.lose_power(&image);
    harness.switch_disk(&disk);
    harness.start(&disk).unwrap_or_else(|error| panic!("{}: {error}", harness.label()))
}

#[tokio::test(flavor = "multi_thread")]
async fn read_committed_sees_exactly_the_committed_records_under_faults() {
    for seed in 0..power_loss::image_count(10).div_ceil(10) {
        let clock = Clock::manual(TimestampMs(1_700_000_000_000));
        let settings = [("log.cleaner.backoff.ms", "1"), ("log.cleaner.min.cleanable.ratio", "0")];
        let mut harness = Harness::new(seed, Durability::Synced).with(clock.clone(), &settings);
        let mut model = Model::new(seed);
        let mut runtime = harness.start(&harness.disk()).unwrap();
        create_topics(runtime.handle()).await;
        for step in 0..STEPS {
            clock.advance(Duration::from_millis(2));
            let handle = runtime.handle().clone();
            let producer = model.random_below(PRODUCERS);
            match model.random_below(40) {
                0..20 => model.write(&handle, clock.now(), Some(producer)).await,
                20..25 => model.write(&handle, clock.now(), None).await,
                25..36 => model.end_txn(&handle, producer).await,
                // A new producer instance takes over the transactional id.
                36 => model.producers[producer] = None,
                37 => {
                    clock.advance(Duration::from_millis(u64::try_from(TIMEOUT_MS).unwrap()));
                    // All open transactions have now timed out. Reinitialize every producer; the replies also guarantee
                    // that the sequencer has seen the new time.
                    model.producers = vec![None; PRODUCERS];
                    for producer in 0..PRODUCERS {
                        model.init_producer(&handle, producer).await;
                    }
                }
                _ => runtime = lose_power(&mut harness, runtime).await,
            }
            if step % 10 == 0 {
                model.check(runtime.handle(), &format!("{}, step {step}", harness.label()));
            }
        }
        runtime = lose_power(&mut harness, runtime).await;
        model.check(runtime.handle(), &format!("{}, at the end", harness.label()));
        // End all transactions, so that the rest of the log can be compacted.
        let compacted = async {
            while read_committed(&runtime.handle().logs().get_or_empty(partition_of(runtime.handle(), 1))).len() > 50 {
                clock.advance(Duration::from_millis(2));
                for producer in 0..PRODUCERS {
                    model.init_producer(runtime.handle(), producer).await;
                    model.end_txn(runtime.handle(), producer).await;
                }
                model.write(runtime.handle(), clock.now(), None).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(2), compacted).await.expect("the table is compacted");
        model.check(runtime.handle(), &format!("{}, compacted", harness.label()));
        runtime.stop().await.unwrap();
    }
}

#[tokio::test]
async fn txn_offset_commit_begins_a_transaction_only_when_valid() {
    let harness = Harness::new(0, Durability::Synced);
    let runtime = harness.start(&harness.disk()).unwrap();
    let handle = runtime.handle();
    create_topics(handle).await;
    // The second initialization fences the first.
    let (_, fenced_epoch, _) = Model::new(0).init_producer(handle, 0).await;
    let (id, epoch, _) = Model::new(0).init_producer(handle, 0).await;
    for (epoch, group, topic, error, state) in [
        (epoch, "g", "missing", ErrorCode::UnknownTopicOrPartition, "Empty"),
        (epoch, "", TOPICS[0].0, ErrorCode::InvalidGroupId, "Empty"),
        (fenced_epoch, "g", TOPICS[0].0, ErrorCode::InvalidProducerEpoch, "Empty"),
        (epoch, "g", TOPICS[0].0, ErrorCode::None, "Ongoing"),
    ] {
        let partition = message!(TxnOffsetCommitRequestPartition { committed_offset: 1 });
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: (&*transactional_id_of(0)).into(),
            group_id: group.into(),
            producer_id: id,
            producer_epoch: epoch,
            topics: vec![message!(TxnOffsetCommitRequestTopic { name: topic.into(), partitions: vec![partition] })],
        });
        let reply = submit(handle, |to| Input::TxnOffsetCommit(context(to, 5, request))).await;
        let Reply::Response(Response::TxnOffsetCommit(response)) = reply else { unreachable!() };
        assert_eq!(response.topics[0].partitions[0].error_code, error.code(), "{group:?} {topic}");
        let request =
            message!(DescribeTransactionsRequest { transactional_ids: vec![(&*transactional_id_of(0)).into()] });
        let reply = submit(handle, |to| {
            Input::Transactions(transactions::Input::DescribeTransactions(context(to, 0, request)))
        })
        .await;
        let Reply::Response(Response::DescribeTransactions(response)) = reply else { unreachable!() };
        assert_eq!(&*response.transaction_states[0].transaction_state, state, "{group:?} {topic}");
    }
    runtime.stop().await.unwrap();
}
