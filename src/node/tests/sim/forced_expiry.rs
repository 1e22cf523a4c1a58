//! A timer that test control expires, and a request in the same commit batch that would renew it.

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::Lsn;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_runtime::handle::Submission;
use streamkeeper_state::{ReplyTo, coordinator};

use super::node::Storage;
use crate::testing::context;
use crate::{Expiry, Input};

fn heartbeat(epoch: i32) -> Input {
    let request = message!(ConsumerGroupHeartbeatRequest {
        group_id: "billing".into(),
        member_id: "anna".into(),
        member_epoch: epoch,
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
    });
    Input::Coordinator(coordinator::Input::ConsumerGroupHeartbeat(context(ReplyTo(0), 1, request)))
}

#[test]
fn heartbeat_does_not_save_a_member_that_was_fenced_just_before() {
    let mut node = Storage::empty(0).load(&Arc::new(Config::default()), 0, 0).unwrap().start(0);
    let mut is_member_after = |inputs: Vec<Input>| {
        node.batcher.next_batch(&node.clock, inputs.into_iter().map(Submission::of), Lsn(0));
        let coordinator = &node.batcher.engine().coordinator;
        coordinator.hard.has_member(&coordinator.soft, "billing", "anna")
    };
    assert!(is_member_after(vec![heartbeat(0), heartbeat(2)]));
    let fence = Input::ExpireNow { to: ReplyTo(0), timer: Expiry::Session("billing".into(), "anna".into()) };
    assert!(!is_member_after(vec![fence, heartbeat(2)]));
}
