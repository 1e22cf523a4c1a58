//! Small groups without zones that show each rule of `highly_available`.

#![allow(clippy::needless_raw_string_hashes, reason = "expect-test generates the hashes")]
#![allow(clippy::needless_pass_by_value, reason = "call sites pass `expect!` by value")]

use expect_test::{Expect, expect};

use crate::coordinator::streams::assignor::BuiltIn;
use crate::coordinator::streams::assignor::testing::{format_assignment, group};

/// Assigns a group written in the notation of `testdata/sticky.txt` and checks the result. Allows two warm-up tasks and
/// a recovery lag of 10.
fn check(case: &str, expected: Expect) {
    let mut group = group(case);
    group.0.settings.num_warmup_replicas = 2;
    group.0.settings.acceptable_recovery_lag = 10;
    expected.assert_eq(&format_assignment(&group.assign(&BuiltIn::HighlyAvailable)));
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
fn canceled_warmup_makes_way_for_another_in_the_same_step() {
    check(
        "subtopology 0 of 6 stateful
         member A on p1 active 0_2 0_3 0_4 0_5
         member B on p2 warmup 0_0 0_1
         member C on p3 active 0_0 0_1",
        expect![[r#"
            A active 0_2 0_3 0_4 0_5
            B warmup 0_4 0_5
            C active 0_0 0_1
        "#]],
    );
}

#[test]
fn last_standby_takes_over_from_an_active_replica_that_has_not_started() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1 pending 0_0
         member B on p2 active 0_1 standby 0_0 offset 0_0=100/100",
        expect![[r#"
            A warmup 0_0
            B active 0_0 0_1
        "#]],
    );
}

#[test]
fn member_that_is_away_keeps_its_task_when_the_last_standby_is_dropped() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1 active 0_0 unresponsive
         member B on p2 active 0_1 standby 0_0 offset 0_0=100/100",
        expect![[r#"
            A active 0_0
            B active 0_1
        "#]],
    );
}

#[test]
fn restarted_instance_keeps_a_task_only_if_it_reports_the_state() {
    for (restarted, runs_task) in [
        ("member A on p1 active 0_0 0_1 unresponsive \n member B on p1", "C"),
        ("member B on p1 pending 0_0", "C"),
        ("member B on p1 pending 0_0 offset 0_0=100/100", "B"),
    ] {
        let case = "standbys 1
                    subtopology 0 of 2 stateful
                    member C on p2 standby 0_0 0_1 offset 0_0=100/100 0_1=100/100";
        let mut group = group(&format!("{case} \n {restarted}"));
        group.0.settings.num_warmup_replicas = 2;
        assert!(group.assign(&BuiltIn::HighlyAvailable)[runs_task].active.contains("0", 0), "{restarted}");
    }
}

#[test]
fn stateless_task_stays_with_its_owner_while_the_emptiest_member_is_away() {
    check(
        "subtopology 0 of 4 stateless
         member A on p1 active 0_0 0_1 0_2 0_3
         member B on p2 unresponsive",
        expect![[r#"
            A active 0_0 0_1 0_2 0_3
            B
        "#]],
    );
}

#[test]
fn task_without_an_owner_goes_to_a_member_that_is_present() {
    check(
        "standbys 1
         subtopology 0 of 2 stateful
         subtopology 1 of 2 stateless
         member A on p1 active 0_1 1_1
         member B on p2 standby 0_0 0_1 offset 0_0=100/100 0_1=100/100 unresponsive",
        expect![[r#"
            A active 0_0 0_1 1_0 1_1
            B standby 0_0 0_1
        "#]],
    );
}

#[test]
fn lagging_task_does_not_move_to_a_member_that_is_away() {
    check(
        "standbys 1
         subtopology 0 of 1 stateful
         member A on p1 active 0_0 offset 0_0=5/100
         member B on p2 standby 0_0 offset 0_0=100/100 unresponsive",
        expect![[r#"
            A active 0_0
            B standby 0_0
        "#]],
    );
}

#[test]
fn restoring_tasks_do_not_all_move_to_the_member_that_reported_last() {
    check(
        "standbys 1
         subtopology 0 of 2 stateful
         member A on p1 active 0_0 standby 0_1 offset 0_0=0/100 0_1=0/100
         member B on p2 active 0_1 standby 0_0 offset 0_0=30/100 0_1=30/100",
        expect![[r#"
            A active 0_0 standby 0_1
            B active 0_1 standby 0_0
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
fn failover_changes_threads_only_if_the_state_is_on_disk() {
    // B reports nothing of an in-memory store, and only the persistent part of a task that has both kinds.
    for (report, active_count) in [("", 2), ("offset 0_0=40 0_1=40", 2), ("offset 0_0=95 0_1=40", 1)] {
        let mut group = group(&format!(
            "subtopology 0 of 2 stateful
             subtopology 1 of 1 stateless
             member A on p1 standby 0_0 0_1 offset 0_0=100/100 0_1=100/100
             member B on p1 active 1_0 {report}"
        ));
        group.0.settings.num_warmup_replicas = 2;
        group.0.settings.acceptable_recovery_lag = 10;
        let assignment = group.assign(&BuiltIn::HighlyAvailable);
        assert_eq!(assignment["A"].active.iter().filter(|(id, _)| &***id == "0").count(), active_count, "{report}");
    }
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
         member B on p2 standby 0_0 0_1 offset 0_0=50/100 0_1=50/100",
        expect![[r#"
            A active 0_0 0_1
            B standby 0_0 0_1
        "#]],
    );
}

#[test]
fn second_instance_gets_its_share_although_the_first_has_a_thread_for_each_task() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1 active 0_0
         member B on p1 active 0_1
         member C on p2
         member D on p2",
        expect![[r#"
            A active 0_0
            B active 0_1
            C warmup 0_1
            D
        "#]],
    );
}

#[test]
fn standby_stays_until_its_replacement_has_caught_up() {
    let case = |offset: i64| {
        format!(
            "standbys 1
             subtopology 0 of 3 stateful
             member A on p1 active 0_0 standby 0_1 0_2 offset 0_1=100/100 0_2=100/100
             member B on p2 active 0_1 standby 0_0 offset 0_0=100/100
             member C on p3 active 0_2 warmup 0_1 offset 0_1={offset}/100"
        )
    };
    check(
        &case(89),
        expect![[r#"
        A active 0_0 standby 0_1 0_2
        B active 0_1 standby 0_0
        C active 0_2 warmup 0_1
    "#]],
    );
    check(
        &case(90),
        expect![[r#"
        A active 0_0 standby 0_2
        B active 0_1 standby 0_0
        C active 0_2 standby 0_1
    "#]],
    );
}

#[test]
fn restoring_task_returns_to_the_process_that_has_its_state() {
    check(
        "subtopology 0 of 2 stateful
         member A on p1 active 0_0 0_1 offset 0_0=20/100
         member B on p2 offset 0_0=80",
        expect![[r#"
            A active 0_1
            B active 0_0
        "#]],
    );
}

#[test]
fn lost_standbys_are_restored_on_all_processes_rather_than_on_the_new_one() {
    check(
        "standbys 1
         subtopology 0 of 6 stateful
         member A on p1 active 0_0 0_1 0_2
         member B on p2 active 0_3 0_4 0_5
         member C on p3",
        expect![[r#"
            A active 0_0 0_1 0_2 standby 0_3 0_4
            B active 0_3 0_4 0_5 standby 0_0 0_1
            C standby 0_2 0_5
        "#]],
    );
}

#[test]
fn behaves_like_sticky_without_warm_up_replicas() {
    let group = group("subtopology 0 of 4 stateful\nmember A on p1 active 0_0 0_1 0_2 0_3\nmember B on p2");
    assert_eq!(group.assign(&BuiltIn::HighlyAvailable), group.assign(&BuiltIn::Sticky));
}

#[test]
fn members_that_cannot_warm_up_pause_for_the_balance_only_when_the_group_changes() {
    let unspread = "subtopology 0 of 2 stateful
                    subtopology 1 of 2 stateful
                    member A on p1 active 0_0 0_1 silent
                    member B on p2 active 1_0 1_1 silent";
    check(
        unspread,
        expect![[r#"
            A active 0_0 0_1
            B active 1_0 1_1
        "#]],
    );
    check(
        &format!("{unspread} \n member C on p3 silent \n member D on p3 silent"),
        expect![[r#"
        A active 0_0
        B active 1_0
        C active 0_1
        D active 1_1
    "#]],
    );
    check(
        &format!("{unspread} \n subtopology 2 of 2 stateless"),
        expect![[r#"
        A active 0_0 1_1 2_0
        B active 0_1 1_0 2_1
    "#]],
    );
}

#[test]
fn member_that_cannot_warm_up_gets_the_share_that_it_missed_while_away() {
    // A second thread of the same process, or another process.
    for process in ["p1", "p2"] {
        let uneven = format!(
            "subtopology 0 of 4 stateful
             member A on p1 active 0_0 0_1 0_2 silent
             member B on {process} active 0_3 silent"
        );
        let loads = |case: &str| {
            let mut group = group(case);
            group.0.settings.num_warmup_replicas = 2;
            group.assign(&BuiltIn::HighlyAvailable).values().map(|tasks| tasks.active.len()).collect::<Vec<_>>()
        };
        assert_eq!(loads(&format!("{uneven} unresponsive")), [3, 1], "{process}");
        assert_eq!(loads(&uneven), [2, 2], "{process}");
    }
}
