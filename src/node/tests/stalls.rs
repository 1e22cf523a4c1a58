//! The order of requests and timers after the sequencer has stalled.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, TimestampMs};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::{
    AddPartitionsToTxnRequest, ConsumerGroupHeartbeatRequest, CreateTopicsRequest, InitProducerIdRequest,
    ListTransactionsRequest,
};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{coordinator, metadata, transactions};
use streamkeeper_storage::journal::Entry;
use tokio_util::sync::CancellationToken;

use super::harness::Harness;
use crate::history::History;
use crate::metrics::Metrics;
use crate::remote::{RemoteJournal, RemoteLogs, RemoteRuntime, TopicChanges};
use crate::testing::{SubmitAny, context, submit};
use crate::{Durability, Handle, Input, Pending, Reply};

struct NoJournal;

impl RemoteJournal for NoJournal {
    type Failure = Infallible;

    async fn commit(&mut self, _: &[Entry]) -> Result<(), Infallible> {
        Ok(())
    }
}

async fn queue_heartbeat(handle: &Handle, epoch: i32) -> Pending<Reply> {
    let request = message!(ConsumerGroupHeartbeatRequest {
        group_id: "group".into(),
        member_id: "member".into(),
        member_epoch: epoch,
        rebalance_timeout_ms: 1000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
    });
    let input = |to| Input::Coordinator(coordinator::Input::ConsumerGroupHeartbeat(context(to, 1, request)));
    handle.reserve().await.unwrap().submit_any(input)
}

/// Returns the response's error code and member epoch.
async fn result_of(pending: Pending<Reply>) -> (i16, i32) {
    let Ok(Reply::Response(Response::ConsumerGroupHeartbeat(response))) = pending.await else { panic!() };
    (response.error_code, response.member_epoch)
}

/// This runtime does not track manual changes of its clock, so to it they look like stalls.
#[tokio::test]
async fn member_whose_heartbeat_is_queued_survives_a_stall() {
    let clock = Clock::manual(TimestampMs(1_000_000));
    let runtime = RemoteRuntime::load(&BTreeMap::new(), &Config::default(), clock.clone(), 1).unwrap();
    let metrics = Arc::new(Metrics::new().unwrap());
    let views = (Arc::new(RemoteLogs::new().0), Arc::new(History::start_in_memory(clock.clone(), "here").0));
    let (handle, running) = runtime.start(TopicChanges::default(), NoJournal, views, metrics, CancellationToken::new());
    let member = async {
        let (_, epoch) = result_of(queue_heartbeat(&handle, 0).await).await;
        let queued = queue_heartbeat(&handle, epoch).await;
        clock.advance(Duration::from_mins(1));
        let (error, epoch) = result_of(queued).await;
        assert_eq!(error, 0);

        clock.advance(Duration::from_mins(1));
        tokio::task::yield_now().await;
        let (error, _) = result_of(queue_heartbeat(&handle, epoch).await).await;
        assert_eq!(error, ErrorCode::UnknownMemberId.code(), "without a queued heartbeat, the session expires");
    };
    tokio::select! {
        biased;
        _ = running => panic!("the runtime has stopped"),
        () = member => {}
    }
}

async fn open_transaction(handle: &Handle, id: &str, partition_count: i32) {
    let request = message!(InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms: 10_000 });
    let input = |to| Input::Transactions(transactions::Input::InitProducerId(context(to, 1, request)));
    let Reply::Response(Response::InitProducerId(producer)) = submit(handle, input).await else { panic!() };
    let topic = message!(AddPartitionsToTxnTopic { name: "wide".into(), partitions: (0..partition_count).collect() });
    let request = message!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: vec![topic],
    });
    submit(handle, |to| Input::Transactions(transactions::Input::AddPartitionsToTxn(context(to, 3, request)))).await;
}

async fn open_transaction_count(handle: &Handle) -> usize {
    let request = message!(ListTransactionsRequest { state_filters: vec!["Ongoing".into()] });
    let input = |to| Input::Transactions(transactions::Input::ListTransactions(context(to, 0, request)));
    let Reply::Response(Response::ListTransactions(response)) = submit(handle, input).await else { panic!() };
    response.transaction_states.len()
}

#[tokio::test]
async fn request_is_served_while_many_transactions_time_out() {
    const TRANSACTIONS: usize = 100;
    const PARTITIONS: i32 = 100;
    let clock = Clock::manual(TimestampMs(1_700_000_000_000));
    let settings = [("journal.max.bytes", "268435456"), ("checkpoint.interval.ms", "600000")];
    let harness = Harness::new(1, Durability::Synced).with(clock.clone(), &settings);
    let runtime = harness.start_without_images(&harness.disk()).unwrap();
    let topic = message!(CreatableTopic { name: "wide".into(), num_partitions: PARTITIONS, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    submit(runtime.handle(), |to| Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))).await;
    for number in 0..TRANSACTIONS {
        open_transaction(runtime.handle(), &number.to_string(), PARTITIONS).await;
    }
    assert_eq!(open_transaction_count(runtime.handle()).await, TRANSACTIONS);
    runtime.stop().await.unwrap();

    // Before the start, a manual advance looks like time that has passed.
    let loaded = crate::OpenedRuntime::open_on(harness.options(), Arc::new(harness.disk()))
        .and_then(|opened| opened.prepare(None))
        .unwrap();
    clock.advance(Duration::from_mins(1));
    let runtime = loaded.start();
    // The sequencer runs until it yields.
    tokio::task::yield_now().await;
    let open_count = open_transaction_count(runtime.handle()).await;
    assert!((1..TRANSACTIONS).contains(&open_count), "{open_count} transactions are open");
    while open_transaction_count(runtime.handle()).await > 0 {}
    runtime.stop().await.unwrap();
}
