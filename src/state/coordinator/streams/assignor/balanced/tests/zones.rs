//! Small groups with zones that show each rule of both assignors, and large ones with regular zones.

#![allow(clippy::needless_raw_string_hashes, reason = "expect-test generates the hashes")]
#![allow(clippy::needless_pass_by_value, reason = "call sites pass `expect!` by value")]

use expect_test::{Expect, expect};
use streamkeeper_base::types::CollectMap;

use super::oracle::placements;
use crate::coordinator::streams::assignor::testing::{Group, format_assignment, group};
use crate::coordinator::streams::assignor::validate::validate;
use crate::coordinator::streams::assignor::{Assignment, BuiltIn};

/// Assigns a group that has one standby, the tag `zone` and two warm-up tasks, unless `case` says otherwise.
fn check_with(assignors: &[BuiltIn], case: &str, expected: Expect) {
    let mut group = group(&format!("standbys 1\ntags zone\n{case}"));
    group.0.settings.num_warmup_replicas = 2;
    for assignor in assignors {
        expected.assert_eq(&format_assignment(&group.assign(assignor)));
    }
}

fn check(case: &str, expected: Expect) {
    check_with(BuiltIn::ALL, case, expected);
}

#[test]
fn only_the_standbys_in_the_zone_of_their_active_task_move() {
    let case = "subtopology 0 of 4 stateful
         member A on p1 tag zone=a active 0_0 standby 0_1
         member B on p2 tag zone=a active 0_1 standby 0_2
         member C on p3 tag zone=b active 0_2 standby 0_3
         member D on p4 tag zone=b active 0_3 standby 0_0";
    check_with(
        &[BuiltIn::Sticky],
        case,
        expect![[r#"
        A active 0_0 standby 0_3
        B active 0_1 standby 0_2
        C active 0_2 standby 0_1
        D active 0_3 standby 0_0
    "#]],
    );
    check_with(
        &[BuiltIn::HighlyAvailable],
        case,
        expect![[r#"
        A active 0_0 standby 0_1 warmup 0_3
        B active 0_1 standby 0_2
        C active 0_2 standby 0_3 warmup 0_1
        D active 0_3 standby 0_0
    "#]],
    );
}

#[test]
fn spread_takes_priority_over_the_balance_of_standbys() {
    check(
        "subtopology 0 of 4 stateful
         member A on p1 tag zone=a
         member B on p2 tag zone=a
         member C on p3 tag zone=a
         member D on p4 tag zone=b",
        expect![[r#"
            A active 0_0
            B active 0_2 standby 0_1
            C active 0_3
            D active 0_1 standby 0_0 0_2 0_3
        "#]],
    );
}

#[test]
fn restarted_instance_is_in_the_zone_of_its_live_member() {
    let mut group = group(
        "standbys 1 \n tags zone \n subtopology 0 of 1 stateful
         member A on p1 tag zone=a active 0_0
         member B on p2 tag zone=b unresponsive
         member C on p2 tag zone=a offset 0_0=100/100
         member D on p3 tag zone=b standby 0_0 offset 0_0=90",
    );
    group.0.settings.num_warmup_replicas = 2;
    let assignment = group.assign(&BuiltIn::HighlyAvailable);
    assert_eq!(assignment["D"].standby.len(), 1, "{}", format_assignment(&assignment));
}

#[test]
fn first_tag_wins_if_no_member_differs_in_both() {
    let members = "subtopology 0 of 1 stateful
         member A on p1 tag zone=a cluster=x active 0_0
         member B on p2 tag zone=a cluster=y
         member C on p3 tag zone=b cluster=x";
    check(
        &format!("tags zone cluster\n{members}"),
        expect![[r#"
        A active 0_0
        B
        C standby 0_0
    "#]],
    );
    check(
        &format!("tags cluster zone\n{members}"),
        expect![[r#"
        A active 0_0
        B standby 0_0
        C
    "#]],
    );
}

#[test]
fn standby_that_rules_out_the_best_spread_moves() {
    // B differs from A in both tags, but then no member adds both the third zone and the third cluster.
    check_with(
        &[BuiltIn::Sticky],
        "standbys 2
         tags zone cluster
         subtopology 0 of 1 stateful
         member A on p1 tag zone=a cluster=x active 0_0
         member B on p2 tag zone=b cluster=y standby 0_0
         member C on p3 tag zone=b cluster=z
         member D on p4 tag zone=c cluster=y",
        expect![[r#"
            A active 0_0
            B
            C standby 0_0
            D standby 0_0
        "#]],
    );
}

#[test]
fn first_member_with_the_tag_does_not_attract_all_standbys() {
    check(
        "subtopology 0 of 3 stateful
         member A on p1 tag zone=a active 0_0 standby 0_2
         member B on p2 active 0_1 standby 0_0
         member C on p3 active 0_2 standby 0_1",
        expect![[r#"
            A active 0_0 standby 0_2
            B active 0_1 standby 0_0
            C active 0_2 standby 0_1
        "#]],
    );
}

/// The zone c has failed, and both of its tasks have their standby on A.
const UNEVEN_FAILOVER: &str = "subtopology 0 of 6 stateful
    member A on p1 tag zone=a active 0_0 0_1 standby 0_2 0_3 0_4 0_5
    member B on p2 tag zone=b active 0_2 0_3 standby 0_0 0_1";

#[test]
fn failover_promotes_standbys_beyond_the_share() {
    check(
        UNEVEN_FAILOVER,
        expect![[r#"
            A active 0_0 0_1 0_4 0_5 standby 0_2 0_3
            B active 0_2 0_3 standby 0_0 0_1 0_4 0_5
        "#]],
    );
}

#[test]
fn moves_after_a_failover_are_blocked_only_by_a_member_that_cannot_warm_up() {
    for (suffix, promoted_count, blocked_count) in [("", 1, 0), ("silent", 0, 1)] {
        let mut group = group(&format!("standbys 1\ntags zone\n{UNEVEN_FAILOVER} {suffix}"));
        group.0.settings.num_warmup_replicas = 2;
        for assignor in BuiltIn::ALL {
            let plan = assignor.plan(&group.0).unwrap();
            assert_eq!(plan.assignment["A"].active.len(), 4);
            let moves = plan.moves.unwrap();
            assert_eq!((moves.promotions.len(), moves.blocked_count), (promoted_count, blocked_count), "{suffix}");
        }
    }
}

#[test]
fn failover_prefers_complete_local_state_to_a_standby_that_has_just_started() {
    check(
        "subtopology 0 of 1 stateful
         member A on p1 tag zone=a standby 0_0 offset 0_0=3/100
         member B on p2 tag zone=b offset 0_0=99",
        expect![[r#"
            A standby 0_0
            B active 0_0
        "#]],
    );
}

#[test]
fn task_on_its_way_to_a_member_is_no_failover() {
    check_with(
        &[BuiltIn::Sticky],
        "subtopology 0 of 3 stateful
         member A on p1 tag zone=a active 0_0 0_1 standby 0_2
         member B on p2 tag zone=b pending 0_2
         member C on p3 tag zone=c",
        expect![[r#"
            A active 0_0 standby 0_1
            B active 0_2 standby 0_0
            C active 0_1 standby 0_2
        "#]],
    );
}

#[test]
fn restarted_member_warms_up_the_standby_whose_state_it_has() {
    check(
        "subtopology 0 of 3 stateful
         member A on p1 tag zone=a active 0_0 standby 0_1 0_2
         member B on p2 tag zone=b active 0_1 standby 0_0
         member C on p3 tag zone=c active 0_2 offset 0_1=7",
        expect![[r#"
            A active 0_0 standby 0_1 0_2
            B active 0_1 standby 0_0
            C active 0_2 warmup 0_1
        "#]],
    );
}

#[test]
fn assignment_fails_without_members() {
    for assignor in BuiltIn::ALL {
        assert!(assignor.plan(&group("standbys 1\ntags zone\nsubtopology 0 of 1 stateful").0).is_err());
    }
}

/// Returns each member's number of active and standby tasks.
fn loads(assignment: &Assignment) -> impl Iterator<Item = usize> {
    assignment.values().map(|tasks| tasks.active.len() + tasks.standby.len())
}

/// Adds a member in a process of its own.
fn join(group: &mut Group, number: usize, tags: &[(&str, usize)]) {
    let id = format!("m{number:03}");
    group.join(&id, &id);
    let tags = tags.iter().map(|(key, value)| (key.to_string(), value.to_string()));
    group.0.members.get_mut(id.as_str()).unwrap().client_tags = tags.collect_map();
}

/// Returns a group of 30 members in three zones with 600 stateful tasks, and its applied assignment.
fn three_zones(num_standby_replicas: usize) -> (Group, Assignment) {
    let mut group = group(&format!("standbys {num_standby_replicas}\ntags zone\nsubtopology 0 of 600 stateful"));
    for number in 0..30 {
        join(&mut group, number, &[("zone", number / 10)]);
    }
    let assignment = group.assign(&BuiltIn::Sticky);
    group.apply(&assignment);
    (group, assignment)
}

#[test]
fn equal_zones_are_balanced_before_and_after_one_stops() {
    for num_standby_replicas in 1..=3 {
        let (mut group, before) = three_zones(num_standby_replicas);
        assert!(loads(&before).all(|load| load == 20 * (1 + num_standby_replicas)));
        group.0.members.retain(|_, spec| spec.client_tags["zone"] != "1");
        for assignor in BuiltIn::ALL {
            for (member, tasks) in group.assign(assignor) {
                assert_eq!(tasks.active.len(), 30);
                assert!(tasks.active.difference(&before[&member].active).is_subset(&before[&member].standby));
            }
        }
    }
}

#[test]
fn new_member_moves_few_standbys() {
    let (mut group, before) = three_zones(1);
    join(&mut group, 30, &[("zone", 0)]);
    let after = group.assign(&BuiltIn::Sticky);
    let mut moved_between_old_members = 0;
    for (member, old) in &before {
        moved_between_old_members += after[member].standby.difference(&old.standby).difference(&old.active).len();
    }
    assert!(moved_between_old_members <= 2, "{moved_between_old_members} of 600");
    assert!(loads(&after).all(|load| (38..=39).contains(&load)));
}

#[test]
fn huge_standby_count_is_limited_by_the_number_of_processes() {
    let mut group = group("tags zone\nsubtopology 0 of 2 stateful");
    group.0.settings.num_standby_replicas = usize::MAX;
    for number in 0..40 {
        join(&mut group, number, &[("zone", number)]);
    }
    let placements = placements(&group.0, &group.assign(&BuiltIn::Sticky));
    assert!(placements.values().all(|placement| placement.standbys.len() == 39));
}

#[test]
fn search_that_exceeds_its_budget_spreads_by_the_first_tag() {
    // Each tag has enough values for all replicas, but a member that has a rare value of one tag has the common value
    // of the other. The search would have to try all subsets to learn that.
    let mut group = group("standbys 20\ntags zone cluster\nsubtopology 0 of 2 stateful");
    for number in 1..=100 {
        join(&mut group, number, &[("zone", number), ("cluster", 0)]);
        join(&mut group, 100 + number, &[("zone", 0), ("cluster", number)]);
    }
    let assignment = validate(&group.0, group.assign(&BuiltIn::Sticky)).unwrap();
    assert!(placements(&group.0, &assignment).values().all(|placement| placement.spread(&group.0)[0] == 21));
}
