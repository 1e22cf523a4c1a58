//! The invariants of groups of all types, and of their offsets.
//!
//! Stored data may already be invalid, so an invariant that was broken before a decision causes no panic. The
//! assertions check only that the decision does not make the state worse.

use std::collections::BTreeSet;

use streamkeeper_base::types::{GroupId, IS_CHECKED_BUILD};

use super::members::invariants::{Violation, require};
use super::members::timers;
use super::{Coordinator, GroupKind, Record, Soft};

/// The maximum size of a group whose members are all checked after each change. Without a limit, these checks would
/// take quadratic time.
const RECOUNTED_MEMBERS_MAX: usize = 32;

/// The groups that were consistent before a decision's records were replayed.
#[must_use]
pub struct ConsistentGroups(Vec<GroupId>);

impl Coordinator {
    /// Asserts that the records of a decision are a valid next step for each existing group that they change.
    pub(super) fn assert_valid_changes(&self, records: &[Record]) {
        for changes in records.chunk_by(|record, next| record.group() == next.group()) {
            let Some(change) = changes.iter().find(|record| record.group_type().is_some()) else { continue };
            let Some(group) = self.groups.get(change.group()) else { continue };
            let outcome = match &group.kind {
                GroupKind::Simple => Ok(()),
                GroupKind::Classic(group) => group.check_changes(changes),
                GroupKind::Consumer(group) => group.check_changes(changes),
                GroupKind::Share(group) => group.check_changes(changes),
                GroupKind::Streams(group) => group.check_changes(changes),
            };
            assert_eq!(outcome, Ok(()), "invalid change to group {:?}", change.group());
        }
    }

    /// In a checked build, returns the groups that `records` is about to change and that are consistent now.
    pub fn consistent_groups(&self, records: &[Record]) -> ConsistentGroups {
        if !IS_CHECKED_BUILD {
            return ConsistentGroups(Vec::new());
        }
        let changed: BTreeSet<&GroupId> = records.iter().map(Record::group).collect();
        let consistent = changed.into_iter().filter(|group_id| self.check_group(group_id).is_ok());
        ConsistentGroups(consistent.cloned().collect())
    }

    /// Asserts that the groups are still consistent after the replay, and that each member can time out.
    pub fn assert_still_consistent(&self, soft: &Soft, groups: ConsistentGroups) {
        for group_id in groups.0 {
            assert_eq!(self.check_group(&group_id), Ok(()), "group {group_id:?} has become inconsistent");
            let Some(group) = self.groups.get(&group_id) else { continue };
            for member_id in group.kind.member_ids().take(RECOUNTED_MEMBERS_MAX) {
                let session = timers::session(&group_id, member_id);
                assert!(soft.timers.deadline(&session).is_some(), "{session:?} is not armed");
            }
        }
    }

    fn check_group(&self, group_id: &GroupId) -> Result<(), Violation> {
        let Some(group) = self.groups.get(group_id) else { return Ok(()) };
        require(!group.holds_no_state(), "a group without records is removed")?;
        require(group.lsn <= self.last_lsn, "no group is newer than the coordinator")?;
        group.offsets.check(group_id, &self.offset_index)?;
        if group.kind.member_ids().nth(RECOUNTED_MEMBERS_MAX).is_some() {
            return Ok(());
        }
        match &group.kind {
            GroupKind::Simple => Ok(()),
            GroupKind::Classic(group) => group.check(),
            GroupKind::Consumer(group) => group.check(),
            GroupKind::Share(group) => group.check(),
            GroupKind::Streams(group) => group.check(),
        }
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
    use streamkeeper_protocol::{Response, message};

    use super::*;
    use crate::coordinator::Input;
    use crate::coordinator::harness::{Harness, config};
    use crate::coordinator::values::ConsumerGroupMetadata;

    /// Joins a member to the consumer group `g`, and returns the error code.
    fn join(harness: &mut Harness, member_id: &str) -> i16 {
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member_id.into(),
            rebalance_timeout_ms: 30_000,
            subscribed_topic_names: Some(vec!["in".into()]),
            topic_partitions: Some(Vec::new()),
        });
        let (response, _) = harness.call(1, request, Input::ConsumerGroupHeartbeat);
        let Response::ConsumerGroupHeartbeat(response) = response else { panic!("{response:?}") };
        response.error_code
    }

    /// A consumer group whose member `a` owns the only partition.
    fn group_with_one_owner() -> Harness {
        let mut harness = Harness::new(config(&[("group.consumer.assignment.interval.ms", "0")]));
        harness.create_topic("in", 1);
        assert_eq!(join(&mut harness, "a"), 0);
        harness
    }

    /// A record that gives member `b` the current assignment of member `a`.
    fn second_owner(harness: &Harness) -> Record {
        let value = harness.stored().find_map(|record| match record {
            Record::ConsumerGroupCurrentMemberAssignment { member, value, .. } if member.as_str() == "a" => {
                value.clone()
            }
            _ => None,
        });
        Record::ConsumerGroupCurrentMemberAssignment { group: "g".into(), member: "b".into(), value }
    }

    #[test]
    #[should_panic(expected = "never gains a second owner")]
    fn decision_cannot_give_a_partition_a_second_owner() {
        let harness = group_with_one_owner();
        harness.coordinator.assert_valid_changes(&[second_owner(&harness)]);
    }

    #[test]
    #[should_panic(expected = "the group epoch never decreases")]
    fn decision_cannot_lower_the_group_epoch() {
        let value = Some(ConsumerGroupMetadata { epoch: 1, metadata_hash: 0 });
        let record = Record::ConsumerGroupMetadata { group: "g".into(), value };
        group_with_one_owner().coordinator.assert_valid_changes(&[record]);
    }

    #[test]
    #[should_panic(expected = "only members have an assignment")]
    fn replay_cannot_make_a_group_inconsistent() {
        let mut harness = group_with_one_owner();
        let records = [second_owner(&harness)];
        let consistent = harness.coordinator.consistent_groups(&records);
        harness.write_all(&records);
        harness.coordinator.assert_still_consistent(&harness.soft, consistent);
    }

    #[test]
    fn group_that_was_stored_in_an_invalid_state_is_still_served() {
        let mut harness = group_with_one_owner();
        assert_eq!(join(&mut harness, "b"), 0);
        harness.write(&second_owner(&harness));
        let value = Some(ConsumerGroupMetadata { epoch: 1, metadata_hash: 0 });
        harness.write(&Record::ConsumerGroupMetadata { group: "g".into(), value });
        harness.restart();
        assert!(harness.coordinator.check_group(&"g".into()).is_err());

        for member_id in ["c", "a", "b"] {
            assert_eq!(join(&mut harness, member_id), 0);
        }
        harness.advance_ms(60_000);
        assert!(harness.coordinator.groups["g"].kind.is_empty());
    }
}
