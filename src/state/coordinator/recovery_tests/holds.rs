//! Tests holds on consumer and streams groups, and the fence on the offsets that an operator has set.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper_protocol::{Response, message};

use super::{Consumer, Group, Input, Streams};

impl Group {
    fn hold(&mut self, holds: &str) {
        self.harness.set_group_config("g", "holds", holds);
    }

    /// The member that has partition 0, and the other one.
    fn owner_and_other(&self) -> (&'static str, &'static str) {
        if self.clients["a"].owned.contains(&0) { ("a", "b") } else { ("b", "a") }
    }

    /// Commits an offset of partition 0 as a member, or as an operator if `id` is empty.
    fn set_offset(&mut self, id: &str, offset: i64) -> ErrorCode {
        let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: offset })];
        let request = message!(OffsetCommitRequest {
            group_id: "g".into(),
            member_id: id.into(),
            generation_id_or_member_epoch: self.clients.get(id).map_or(-1, |client| client.epoch),
            topics: vec![message!(OffsetCommitRequestTopic { name: "in".into(), partitions: partitions })],
        });
        let (Response::OffsetCommit(response), _) = self.harness.call(9, request, Input::OffsetCommit) else {
            panic!()
        };
        ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap()
    }

    /// Fetches the offset of partition 0 with this client id.
    fn fetch_offset(&mut self, client_id: &str) -> i64 {
        client_id.clone_into(&mut self.harness.client_id);
        let request = message!(OffsetFetchRequest { group_id: "g".into(), topics: None });
        let (Response::OffsetFetch(response), _) = self.harness.call(7, request, Input::OffsetFetch) else { panic!() };
        response.topics[0].partitions[0].committed_offset
    }

    /// Returns the offset that is stored after a member's commit, which must succeed.
    fn offset_after(&mut self, id: &str, offset: i64) -> i64 {
        assert_eq!(self.set_offset(id, offset), ErrorCode::None);
        self.fetch_offset("monitor")
    }

    /// A group in which partition 0 is paused, and an operator has moved it from offset 50 to 7.
    fn after_reset(kind: super::GroupType) -> (Self, &'static str, &'static str) {
        let mut group = Self::of_two(kind, &[]);
        let (owner, other) = group.owner_and_other();
        assert_eq!(group.set_offset("", 7), ErrorCode::UnknownMemberId);
        group.hold("pause in:0");
        assert_eq!(group.set_offset("", 7), ErrorCode::RebalanceInProgress, "the owner has not let go");
        group.ms_until(owner, 1);
        assert_eq!(group.offset_after(owner, 50), 50, "a late commit counts until the reset");
        assert_eq!(group.offset_after("", 7), 7);
        (group, owner, other)
    }
}

#[test]
fn paused_partitions_return_to_their_members_also_after_a_restart() {
    for kind in [Consumer, Streams] {
        let mut group = Group::of_two(kind, &[]);
        let before = ["a", "b"].map(|id| group.clients[id].owned.clone());
        group.hold("pause");
        group.run(500);
        assert_eq!(group.counts(["a", "b"]), [0, 0]);
        group.run(60_000);
        assert_eq!((group.members(), group.counts(["a", "b"])), (vec!["a", "b"], [0, 0]));

        group.hold("");
        group.harness.restart();
        group.run(500);
        assert_eq!(["a", "b"].map(|id| group.clients[id].owned.clone()), before);
    }
}

#[test]
fn pause_ends_at_its_time_and_covers_members_that_join() {
    for kind in [Consumer, Streams] {
        let mut group = Group::new(kind, &[], 4);
        let until = group.harness.env.wall().plus_ms(20_000);
        group.hold(&format!("pause in:1+2;until={}", until.0));
        group.join("a");
        group.run(19_000);
        assert_eq!(group.clients["a"].owned, [0, 3].into());
        assert!((1_000..=1_500).contains(&group.ms_until("a", 4)));
    }
}

#[test]
fn late_commits_do_not_undo_a_reset() {
    for kind in [Consumer, Streams] {
        let (mut group, owner, other) = Group::after_reset(kind);
        assert_eq!(group.offset_after(owner, 51), 7);
        group.hold("");
        group.ms_until(owner, 2);
        group.fetch_offset(other);
        assert_eq!(group.offset_after(owner, 0), 7, "the owner has not fetched the offset");
        assert_eq!(group.commit(owner).0, ErrorCode::IllegalGeneration, "a transaction must abort");

        assert_eq!(group.fetch_offset(owner), 7);
        assert_eq!(group.offset_after(owner, 8), 8);
        assert_eq!(group.offset_after(other, 40), 8);
        assert_eq!(group.offset_after(owner, 2), 2, "the owner has gone back by itself");
        assert_eq!(group.commit(owner).0, ErrorCode::None);
    }
}

#[test]
fn owner_that_never_fetches_the_offset_commits_once_it_advances() {
    let (mut group, owner, _) = Group::after_reset(Consumer);
    group.hold("");
    group.ms_until(owner, 2);
    assert_eq!([51, 51, 52].map(|offset| group.offset_after(owner, offset)), [7, 7, 52]);
}

#[test]
fn stale_offset_below_the_new_one_is_ignored_after_the_fetch_too() {
    let (mut group, owner, _) = Group::after_reset(Consumer);
    group.hold("");
    group.ms_until(owner, 2);
    group.fetch_offset(owner);
    assert_eq!([3, 3].map(|offset| group.offset_after(owner, offset)), [7, 7]);
    group.harness.restart();
    assert_eq!([3, 8].map(|offset| group.offset_after(owner, offset)), [7, 8]);
}

#[test]
fn restart_keeps_the_fence() {
    for holds in ["pause in:0", ""] {
        let (mut group, owner, _) = Group::after_reset(Consumer);
        group.hold(holds);
        group.harness.restart();
        assert_eq!(group.offset_after(owner, 51), 7);
        group.hold("");
        group.ms_until(owner, 2);
        assert_eq!(group.offset_after(owner, 51), 7);
    }
}

#[test]
fn reset_waits_for_an_open_transaction() {
    let mut group = Group::of_two(Streams, &[]);
    let (owner, _) = group.owner_and_other();
    assert_eq!(group.commit(owner).0, ErrorCode::None);
    group.hold("pause in");
    group.ms_until(owner, 0);
    assert_eq!(group.set_offset("", 7), ErrorCode::RebalanceInProgress);
}

#[test]
fn drained_member_gets_no_work_until_the_drain_ends() {
    for kind in [Consumer, Streams] {
        let mut group = Group::of_two(kind, &[]);
        group.hold("drain a");
        group.run(3_000);
        assert_eq!(group.counts(["a", "b"]), [0, 4]);
        group.hold("drain 127.0.0.1");
        group.run(3_000);
        assert_eq!(group.counts(["a", "b"]), [0, 0]);

        group.hold("");
        group.harness.restart();
        group.run(3_000);
        assert_eq!(group.counts(["a", "b"]), [2, 2]);
    }
}
