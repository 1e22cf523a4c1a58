//! Tests for commit validation and offset retention in consumer groups.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_protocol::{Response, message};

use crate::coordinator::Input;
use crate::coordinator::offsets::testing::{
    DAY, Fixture, MINUTE, commit_request, delete_request, fetch_request, show_commit, show_delete,
};

/// Sends a heartbeat for member `m` and returns its new epoch. Epoch 0 joins the group and subscribes to `in`.
fn heartbeat(fixture: &mut Fixture, member_epoch: i32) -> i32 {
    let is_join = member_epoch == 0;
    let request = message!(ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        member_epoch: member_epoch,
        rebalance_timeout_ms: if is_join { 30_000 } else { -1 },
        subscribed_topic_names: is_join.then(|| vec!["in".into()]),
        topic_partitions: is_join.then(Vec::new),
    });
    let Response::ConsumerGroupHeartbeat(response) = fixture.call(1, request, Input::ConsumerGroupHeartbeat) else {
        panic!("unexpected response type")
    };
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    response.member_epoch
}

#[test]
fn only_a_member_with_its_current_epoch_can_commit() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    let epoch = heartbeat(&mut fixture, 0);
    let mut commit = |member: &str, epoch: i32| {
        let mut request = commit_request("g", &[("in", 0, 4)]);
        request.member_id = member.into();
        request.generation_id_or_member_epoch = epoch;
        show_commit(&fixture.commit(9, request))
    };
    assert_eq!(commit("m", epoch), "in 0 NONE\n");
    assert_eq!(commit("m", epoch + 1), "in 0 STALE_MEMBER_EPOCH\n");
    assert_eq!(commit("other", epoch), "in 0 UNKNOWN_MEMBER_ID\n");
    assert_eq!(commit("", -1), "in 0 UNKNOWN_MEMBER_ID\n");

    let mut fetch = fetch_request(&[("g", None)]);
    fetch.groups[0].member_id = Some("m".into());
    fetch.groups[0].member_epoch = epoch + 1;
    assert_eq!(fixture.fetch(9, fetch).groups[0].error_code, ErrorCode::StaleMemberEpoch.code());
    assert_eq!(fixture.fetch_all("g"), "in 0 = 4 @ -1 \"\"\n");
}

#[test]
fn offsets_of_subscribed_topics_cannot_be_deleted_and_do_not_expire() {
    let mut fixture = Fixture::new(&[("in", 1), ("once", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1), ("once", 0, 1)]);
    let epoch = heartbeat(&mut fixture, 0);
    let request = delete_request("g", &[("in", 0)]);
    assert_eq!(show_delete(&fixture.delete(request.clone())), "in 0 GROUP_SUBSCRIBED_TO_TOPIC\n");
    // The offsets were committed before the member joined. The member stays for eight days.
    for _ in 0..8 * DAY / (MINUTE / 2) {
        fixture.advance(MINUTE / 2);
        heartbeat(&mut fixture, epoch);
    }
    assert_eq!(fixture.fetch_all("g"), "in 0 = 1 @ -1 \"\"\n");
    // The member leaves. Retention counts from then on.
    heartbeat(&mut fixture, -1);
    assert_eq!(show_delete(&fixture.delete(delete_request("g", &[("once", 0)]))), "once 0 NONE\n");
    fixture.advance(7 * DAY - 1);
    assert_eq!(fixture.fetch_all("g"), "in 0 = 1 @ -1 \"\"\n");
    fixture.advance(10 * MINUTE);
    assert!(!fixture.has_group("g"));
    fixture.harness.check();
}
