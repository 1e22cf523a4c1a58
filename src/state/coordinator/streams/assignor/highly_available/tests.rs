//! Tests that stateful tasks move only after warming up, and that the assignment converges.

#![allow(clippy::needless_raw_string_hashes, reason = "expect-test generates the hashes")]
#![allow(clippy::needless_pass_by_value, reason = "call sites pass `expect!` by value")]

use std::collections::BTreeMap;

use expect_test::{Expect, expect};
use proptest::prelude::*;

use super::*;
use crate::state::coordinator::streams::assignor::sticky::StickyAssignor;
use crate::state::coordinator::streams::assignor::testing::{Group, World, format_assignment, group};
use crate::state::coordinator::streams::assignor::validate::validate;
use crate::types::ProcessId;

/// Assigns a group written in the notation of `testdata/sticky.txt` and checks the result. Allows two warm-up tasks and
/// a recovery lag of 10.
fn check(case: &str, expected: Expect) {
    let mut group = group(case);
    group.0.settings.num_warmup_replicas = 2;
    group.0.settings.acceptable_recovery_lag = 10;
    expected.assert_eq(&format_assignment(&group.assign(&HighlyAvailableAssignor)));
}

#[test]
fn new_member_warms_up_two_tasks_at_a_time() {
    check(
        "subtopology 0 of 6 stateful
         member A on p1 active 0_0 0_1 0_2 0_3 0_4 0_5
         member B on p2",
        expect![[r#"
            A active 0_0 0_1 0_2 0_3 0_4 0_5
            B warmup 0_3 0_4
        "#]],
    );
}

#[test]
fn task_moves_once_caught_up_and_the_next_task_warms_up() {
    check(
        "subtopology 0 of 6 stateful
         member A on p1 active 0_0 0_1 0_2 0_3 0_4 0_5
         member B on p2 warmup 0_3 0_4 offset 0_3=90/100 0_4=89/100",
        expect![[r#"
            A active 0_0 0_1 0_2 0_4 0_5
            B active 0_3 warmup 0_4 0_5
        "#]],
    );
}

#[test]
fn stateless_tasks_move_immediately() {
    check(
        "subtopology 0 of 4 stateless
         member A on p1 active 0_0 0_1 0_2 0_3
         member B on p2",
        expect![[r#"
            A active 0_0 0_1
            B active 0_2 0_3
        "#]],
    );
}

#[test]
fn task_moves_within_a_process_without_warm_up() {
    check(
        "subtopology 0 of 4 stateful
         member A on p1 active 0_0 0_1 0_2 0_3
         member B on p1",
        expect![[r#"
            A active 0_0 0_1
            B active 0_2 0_3
        "#]],
    );
}

#[test]
fn unowned_task_goes_to_the_process_with_its_local_state() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1
         member B on p2 offset 0_0=100/100",
        expect![[r#"
            A active 0_1
            B active 0_0
        "#]],
    );
}

#[test]
fn standby_takes_over_when_the_owner_has_left() {
    // B has caught-up standbys of all tasks and C has no state, so B runs every task while C warms up.
    check(
        "subtopology 0 of 4 stateful
         member B on p2 standby 0_0 0_1 0_2 0_3 offset 0_0=100/100 0_1=100/100 0_2=95/100 0_3=99/100
         member C on p3",
        expect![[r#"
            B active 0_0 0_1 0_2 0_3
            C warmup 0_2 0_3
        "#]],
    );
}

#[test]
fn unknown_offset_does_not_count_as_caught_up() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1 active 0_0 0_1
         member B on p2 warmup 0_1 offset 0_1=-2/5",
        expect![[r#"
            A active 0_0 0_1
            B warmup 0_1
        "#]],
    );
}

#[test]
fn lagging_standby_catches_up_before_it_becomes_active() {
    check(
        "standbys 1
         subtopology 0 of 2 stateful
         member A on p1 active 0_0 0_1
         member B on p2 standby 0_0 0_1 offset 0_0=50/100 0_1=50/100
         member C on p3",
        expect![[r#"
            A active 0_0 0_1
            B standby 0_0 warmup 0_1
            C standby 0_1
        "#]],
    );
}

#[test]
fn behaves_like_sticky_without_warm_up_replicas() {
    let group = group("subtopology 0 of 4 stateful\nmember A on p1 active 0_0 0_1 0_2 0_3\nmember B on p2");
    assert_eq!(group.assign(&HighlyAvailableAssignor), group.assign(&StickyAssignor));
}

impl World {
    /// Reassigns until no warm-up tasks remain, validating each assignment.
    fn converge(&mut self) -> Result<(), TestCaseError> {
        for _ in 0..60 {
            let before = self.group.0.clone();
            let assignment = self.group.assign(&HighlyAvailableAssignor);
            prop_assert_eq!(validate(&before, assignment.clone()), Ok(assignment.clone()));
            let warmup_count: usize = assignment.values().map(|tasks| tasks.warmup.len()).sum();
            prop_assert!(warmup_count <= before.settings.num_warmup_replicas);
            self.check_moves(&before, &assignment)?;
            self.apply(&assignment);
            if warmup_count == 0 {
                return Ok(());
            }
        }
        Err(TestCaseError::fail("warm-up tasks remain after 60 assignments"))
    }

    /// Checks that if any process has a task's state, the task is active on a process that has it.
    fn check_moves(&self, before: &GroupSpec, assignment: &Assignment) -> Result<(), TestCaseError> {
        for (member, tasks) in assignment {
            for (id, partition) in tasks.active.iter().filter(|(id, _)| before.subtopologies[*id].is_stateful) {
                let task = (id.clone(), partition);
                let has_state = |process: &ProcessId| self.disks.get(process).is_some_and(|disk| disk.contains(&task));
                let state_exists = before.members.values().any(|spec| has_state(&spec.process_id));
                prop_assert!(
                    !state_exists || has_state(&before.members[member].process_id),
                    "{}_{} moved to a process without its state",
                    id,
                    partition
                );
            }
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(crate::types::property::seeded(256))]

    #[test]
    fn tasks_follow_their_state_and_converge_after_membership_changes(
        subtopologies in prop::collection::vec((1..=8_i32, any::<bool>()), 1..=3),
        num_standby_replicas in 0..=2_usize,
        num_warmup_replicas in 1..=3_usize,
        changes in prop::collection::vec((0..10_usize, 0..5_usize), 1..14),
    ) {
        let mut group = Group::with_standbys(num_standby_replicas);
        group.0.settings.num_warmup_replicas = num_warmup_replicas;
        for (id, (task_count, is_stateful)) in subtopologies.into_iter().enumerate() {
            group.subtopology(&id.to_string(), task_count, is_stateful);
        }
        let mut world = World { group, disks: BTreeMap::new() };
        for (member, process) in changes {
            let id = format!("m{member}");
            if world.group.0.members.remove(id.as_str()).is_none() || world.group.0.members.is_empty() {
                world.group.join(&id, &format!("p{process}"));
            }
            world.report_offsets();
            world.converge()?;
        }
    }
}
