//! The order of requests and timers after the sequencer has stalled.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::workload::context;
use crate::config::Config;
use crate::metrics::Metrics;
use crate::protocol::messages::ConsumerGroupHeartbeatRequest;
use crate::protocol::{Response, message};
use crate::runtime::remote::{RemoteJournal, RemoteRuntime, TopicChanges};
use crate::runtime::{Clock, Handle, Input, Pending, Reply};
use crate::state::coordinator;
use crate::storage::journal::Entry;
use crate::types::{ErrorCode, TimestampMs};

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
    let (handle, running) = runtime.start(TopicChanges::default(), NoJournal, metrics, CancellationToken::new());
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
