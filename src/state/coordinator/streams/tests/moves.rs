//! Tests when the assignor takes its next step, and what `explain` says in between.

use streamkeeper_base::types::{ErrorCode, Rng, TopicPartition};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatResponse;

use super::Script;
use crate::coordinator::harness::config;
use crate::coordinator::streams::StreamsGroupState;
use crate::coordinator::streams::assignor::Assignors;
use crate::coordinator::streams::config::group_config;
use crate::coordinator::streams::moves::{self, ExplainedMoves, Lag};
use crate::coordinator::streams::tasks::Role;
use crate::coordinator::{Effect, Input};

/// Starts a group in which A runs all tasks and B has just joined. The group epoch is 3.
fn start(task_count: i32, settings: &[&str]) -> Script {
    start_with(&["log"], task_count, settings)
}

fn start_with(changelogs: &[&str], task_count: i32, settings: &[&str]) -> Script {
    let mut script = Script::with_config(config(&[
        ("group.streams.assignors", "highly_available,sticky,mine"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignment.interval.ms", "0"),
        ("group.streams.acceptable.recovery.lag", "10"),
    ]));
    for setting in settings {
        script.command(&format!("config {setting}"));
    }
    script.command(&format!("topology 0: source=in changelog={}", changelogs.join(",")));
    for topic in ["in"].iter().chain(changelogs) {
        script.command(&format!("topic {topic} {task_count}"));
    }
    run(&mut script, "J A pA offsets= ends=; assign; H A 2; J B pB offsets= ends=; assign; H A 2; H B 3");
    script
}

fn run(script: &mut Script, commands: &str) {
    for command in commands.split("; ") {
        script.command(command);
    }
}

/// Sends a heartbeat at the member's epoch.
fn heartbeat(script: &mut Script, member: &str, options: &[&str]) -> StreamsGroupHeartbeatResponse {
    let epoch = script.streams_group().epoch_of(member);
    let (version, request) = script.request(member, epoch, options);
    let (response, _) = script.harness.call(version, request, Input::StreamsGroupHeartbeat);
    let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
    *response
}

fn active_count(script: &Script, member: &str) -> usize {
    script.streams_group().target_of(member).unwrap().active.len()
}

fn moves(script: &Script) -> ExplainedMoves {
    let harness = &script.harness;
    moves::explain(
        script.streams_group(),
        harness.soft.streams.get("g"),
        &group_config(&harness.env, "g"),
        harness.env.now,
    )
}

#[test]
fn task_moves_to_its_standby_when_that_has_caught_up() {
    let mut script = start(2, &["streams.num.standby.replicas=1"]);
    let response = heartbeat(&mut script, "B", &["offsets=0:0:5;0:1:5", "ends=0:0:100;0:1:100"]);
    assert_eq!(response.task_offset_interval_ms, response.heartbeat_interval_ms);
    assert_eq!(script.streams_group().epoch(), 3, "a probe that changes nothing keeps the epoch");
    let [pending] = &moves(&script).under_way[..] else { panic!("{:?}", moves(&script)) };
    assert_eq!((&*pending.member_id, pending.role, pending.next_role), ("B", Role::Standby, Some(Role::Active)));
    assert!(matches!(pending.lag, Lag::Records(95)));

    heartbeat(&mut script, "B", &["offsets=0:0:95;0:1:95"]);
    assert_eq!((script.streams_group().epoch(), active_count(&script, "B"), moves(&script).count()), (4, 1, 0));
}

#[test]
fn standby_that_falls_behind_in_a_balanced_group_changes_nothing() {
    let mut script = start(1, &["streams.num.standby.replicas=1"]);
    for (offset, interval_ms) in [(100, 60_000), (5, 500), (100, 60_000)] {
        let response = heartbeat(&mut script, "B", &[&format!("offsets=0:0:{offset}"), "ends=0:0:100"]);
        assert_eq!((response.member_epoch, response.task_offset_interval_ms), (3, interval_ms));
    }
}

#[test]
fn member_is_asked_once_for_the_offsets_that_a_restart_has_lost() {
    let mut script = start(2, &[]);
    heartbeat(&mut script, "B", &["offsets=0:1:5", "ends=0:1:100"]);
    script.command("restart");
    assert_eq!(heartbeat(&mut script, "A", &[]).error_code, 0, "A has no replica to report on");
    assert_eq!(
        heartbeat(&mut script, "B", &["offsets=0:1:95"]).error_code,
        ErrorCode::CoordinatorLoadInProgress.code()
    );
    assert_eq!((script.streams_group().epoch(), moves(&script).count()), (3, 1));
    heartbeat(&mut script, "B", &["offsets=0:1:95", "ends=0:1:100"]);
    assert_eq!(active_count(&script, "B"), 1);
}

#[test]
fn warmup_ends_even_if_the_member_never_repeats_its_offsets() {
    let mut script = start(2, &[]);
    script.command("restart");
    assert_ne!(heartbeat(&mut script, "B", &[]).error_code, 0);
    for _ in 0..4 {
        assert_eq!(active_count(&script, "B"), 0);
        assert_eq!(heartbeat(&mut script, "B", &[]).error_code, 0);
        heartbeat(&mut script, "A", &[]);
        script.command("wait 40000");
    }
    assert_eq!(active_count(&script, "B"), 1);
}

#[test]
fn member_that_turns_out_to_report_no_offsets_does_not_wait_for_its_warmup() {
    let mut script = start(2, &[]);
    run(&mut script, "restart; H A 3");
    assert_eq!(active_count(&script, "B"), 0);
    heartbeat(&mut script, "B", &["v=0"]);
    assert_eq!(active_count(&script, "B"), 1);
}

#[test]
fn absence_of_a_static_member_does_not_end_its_warmup() {
    let mut script = start(2, &["streams.task.offset.interval.ms=15000"]);
    run(&mut script, "H B -1; J C pC instance=c offsets= ends=");
    heartbeat(&mut script, "C", &["instance=c"]);
    assert!(matches!(moves(&script).under_way[0].lag, Lag::Unknown { assumed_at: Some(_) }));

    run(&mut script, "H C -2 instance=c; wait 40000");
    assert_eq!(moves(&script).under_way[0].lag, Lag::Unknown { assumed_at: None });
    heartbeat(&mut script, "A", &[]);
    script.command("J D pC instance=c offsets= ends=");
    for expected in [0, 0, 1] {
        heartbeat(&mut script, "A", &[]);
        heartbeat(&mut script, "D", &["instance=c"]);
        assert_eq!(active_count(&script, "D"), expected);
        script.command("wait 20000");
    }
}

#[test]
fn failover_after_a_restart_promotes_the_standby_that_has_caught_up() {
    for (offsets, heir) in [([100, 5], "B"), ([5, 100], "C")] {
        let mut script = start(1, &["streams.num.standby.replicas=2"]);
        run(&mut script, "J C pC offsets= ends=; restart");
        for (member, offset) in ["B", "C"].into_iter().zip(offsets) {
            assert_eq!(heartbeat(&mut script, member, &[]).error_code, ErrorCode::CoordinatorLoadInProgress.code());
            heartbeat(&mut script, member, &[&format!("offsets=0:0:{offset}"), "ends=0:0:100"]);
        }
        script.command("H A -1");
        heartbeat(&mut script, "B", &[]);
        assert_eq!(active_count(&script, heir), 1);
    }
}

#[test]
fn lagging_standby_that_became_active_before_the_others_reported_hands_the_task_over() {
    let mut script = start(1, &["streams.num.standby.replicas=2"]);
    run(&mut script, "J C pC offsets= ends=; restart; H A -1");
    heartbeat(&mut script, "B", &["offsets=", "ends="]);
    let [first, second] = if active_count(&script, "B") == 1 { ["B", "C"] } else { ["C", "B"] };
    heartbeat(&mut script, first, &["offsets=0:0:5", "ends=0:0:100"]);
    heartbeat(&mut script, second, &["offsets=0:0:100", "ends=0:0:100"]);
    heartbeat(&mut script, first, &[]);
    assert_eq!(active_count(&script, second), 1);
}

#[test]
fn promoted_task_moves_back_only_if_its_lag_stays_too_high() {
    let mut script = start(2, &["streams.num.standby.replicas=1", "streams.task.offset.interval.ms=15000"]);
    heartbeat(&mut script, "B", &["offsets=0:0:100;0:1:100", "ends=0:0:100;0:1:100"]);
    let target = script.streams_group().target_of("B").unwrap();
    let moved = target.active.iter().next().unwrap().1;
    let kept = 1 - moved;
    heartbeat(&mut script, "A", &[]);
    heartbeat(&mut script, "A", &[&format!("own=0:{kept}")]);
    heartbeat(&mut script, "B", &[]);
    assert!(script.streams_group().current["B"].assigned.active.contains("0", moved));

    for runs_on_b in [true, true, false] {
        heartbeat(&mut script, "A", &[&format!("offsets=0:{moved}:100"), &format!("ends=0:{moved}:100")]);
        heartbeat(&mut script, "B", &[&format!("offsets=0:{moved}:50;0:{kept}:5")]);
        assert_eq!(script.streams_group().target_of("B").unwrap().active.contains("0", moved), runs_on_b);
        let awaits_revocation = moves(&script).under_way.iter().any(|pending| pending.lag == Lag::StillActive);
        assert_eq!(awaits_revocation, !runs_on_b);
        script.command("wait 20000");
    }
}

#[test]
fn task_does_not_move_to_a_member_that_has_missed_heartbeats_until_it_is_back() {
    let mut script = start(2, &["streams.assignment.interval.ms=1000"]);
    run(&mut script, "wait 1000; H A 2; H B 2");
    heartbeat(&mut script, "B", &["offsets=0:1:95", "ends=0:1:100"]);
    script.command("wait 20000");
    heartbeat(&mut script, "A", &[]);
    assert_eq!(active_count(&script, "B"), 0);
    script.command("wait 1000");
    heartbeat(&mut script, "B", &[]);
    assert_eq!(active_count(&script, "B"), 1);
}

#[test]
fn task_moves_to_an_instance_with_new_members_only_if_its_earlier_member_is_alive() {
    for is_alive in [true, false] {
        let mut script = start(4, &["streams.num.standby.replicas=1"]);
        let caught_up = ["offsets=0:0:100;0:1:100;0:2:100;0:3:100", "ends=0:0:100;0:1:100;0:2:100;0:3:100"];
        heartbeat(&mut script, "A", &["timeout=60000"]);
        heartbeat(&mut script, "B", &caught_up);
        assert_eq!(active_count(&script, "A"), 2);

        run(&mut script, "J C pB offsets= ends= timeout=60000; J D pB offsets= ends= timeout=60000");
        for member in ["C", "D", "A"] {
            heartbeat(&mut script, member, &caught_up);
            assert_eq!(active_count(&script, "A"), 2);
        }
        if is_alive {
            heartbeat(&mut script, "B", &[]);
            assert_eq!(active_count(&script, "A"), 1);
        } else {
            let kept = script.streams_group().target_of("A").unwrap().active.clone();
            for member in ["A", "C", "D"].repeat(6) {
                script.command("wait 2000");
                heartbeat(&mut script, member, &caught_up);
                assert!(kept.is_subset(&script.streams_group().target_of("A").unwrap().active));
            }
        }
    }
}

#[test]
fn restoring_task_moves_to_its_caught_up_standby_as_soon_as_that_member_is_back() {
    let mut script = start(1, &["streams.num.standby.replicas=1", "streams.task.offset.interval.ms=15000"]);
    heartbeat(&mut script, "B", &["offsets=0:0:100", "ends=0:0:100"]);
    for offset in [5, 6] {
        script.command("wait 20000");
        heartbeat(&mut script, "A", &[&format!("offsets=0:0:{offset}"), "ends=0:0:100"]);
        assert_eq!(active_count(&script, "B"), 0);
    }
    heartbeat(&mut script, "B", &[]);
    assert_eq!(active_count(&script, "B"), 1);
}

#[test]
fn warmup_waits_three_heartbeats_for_the_report_of_an_active_restore() {
    for (is_restoring, warmup_count) in [(false, 1), (true, 0)] {
        let mut script = start(6, &["streams.num.warmup.replicas=1"]);
        let (_, moved) = moves(&script).under_way[0].task;
        heartbeat(&mut script, "B", &[&format!("offsets=0:{moved}:100"), &format!("ends=0:{moved}:100")]);
        heartbeat(&mut script, "A", &[]);
        let kept: Vec<_> = (0..6).filter(|task| *task != moved).map(|task| task.to_string()).collect();
        heartbeat(&mut script, "A", &[&format!("own=0:{}", kept.join(","))]);
        run(&mut script, "H B -1; J C pC offsets= ends=");
        assert_eq!((active_count(&script, "C"), moves(&script).under_way.len()), (1, 0));

        for _ in 0..3 {
            for member in ["A", "C"] {
                heartbeat(&mut script, member, &[]);
            }
            assert!(script.streams_group().target_of("C").unwrap().warmup.is_empty());
            script.command("wait 5000");
        }
        let ends = if is_restoring { format!("ends=0:{moved}:100") } else { "ends=".to_owned() };
        heartbeat(&mut script, "C", &[&format!("offsets=0:{moved}:5"), &ends]);
        assert_eq!(script.streams_group().target_of("C").unwrap().warmup.len(), warmup_count);
    }
}

#[test]
fn changing_the_assignor_takes_effect_without_a_join() {
    let mut script = start(2, &[]);
    script.command("config streams.assignor.name=sticky");
    heartbeat(&mut script, "A", &[]);
    assert_eq!((active_count(&script, "B"), moves(&script).count()), (1, 0));
}

#[test]
fn changed_warmup_limit_applies_to_pending_moves() {
    let mut script = start(8, &[]);
    for (limit, warmup_count, task_count) in [(3, 3, 0), (1, 1, 0), (0, 0, 4)] {
        script.command(&format!("config streams.num.warmup.replicas={limit}"));
        heartbeat(&mut script, "A", &[]);
        assert_eq!((moves(&script).under_way.len(), active_count(&script, "B")), (warmup_count, task_count));
    }
}

#[test]
fn large_group_is_assigned_and_probed_off_the_sequencer() {
    let mut script = start(2_400, &[]);
    assert_eq!((moves(&script).under_way.len(), moves(&script).queued_count), (2, 1_198));
    let (_, partition) = moves(&script).under_way[0].task;
    let report = |offset: i64| [format!("offsets=0:{partition}:{offset}"), format!("ends=0:{partition}:100")];
    // The first probe runs only because a task offset interval has passed.
    script.command("wait 30000");
    for member in ["A", "B"] {
        heartbeat(&mut script, member, &[]);
    }
    script.command("wait 30000");
    for (offset, epoch, task_count) in [(5, 3, 0), (100, 4, 1)] {
        let [offsets, ends] = report(offset);
        let response = heartbeat(&mut script, "B", &[&offsets, &ends]);
        assert!(response.status.unwrap()[0].status_detail.contains("the computation is in progress"));
        assert_eq!(active_count(&script, "B"), 0);
        script.command("assign");
        assert_eq!((script.streams_group().epochs(), active_count(&script, "B")), ((epoch, epoch), task_count));
    }
}

#[test]
fn standby_stops_counting_as_caught_up_when_the_changelog_outgrows_its_report() {
    let mut script = start(1, &["streams.num.standby.replicas=1"]);
    let task = ("0".into(), 0);
    let steps: [(i64, &[&str], _); 4] = [
        (100, &["offsets=0:0:100", "ends=0:0:100"], Some((100, 100))),
        // The offset is old, so the standby may or may not have followed.
        (500, &[], Some((100, i64::MAX))),
        (500, &["offsets=0:0:110"], Some((110, 500))),
        (500, &["offsets=0:0:495"], Some((495, 500))),
    ];
    for (log_end_offset, report, progress) in steps {
        let (_, request) = script.request("B", 3, report);
        let harness = &mut script.harness;
        harness
            .coordinator
            .read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (0..log_end_offset, log_end_offset));
        heartbeat(&mut script, "B", report);
        assert_eq!(script.harness.soft.streams["g"].members["B"].progress(&task), progress);
    }
}

#[test]
fn first_report_after_a_restart_is_compared_with_the_changelog() {
    let mut script = start(2, &[]);
    script.command("restart");
    let report = ["offsets=0:1:5", "ends=0:1:5"];
    for (log_end_offset, task_count) in [(500, 0), (5, 1)] {
        let (_, request) = script.request("B", 3, &report);
        let harness = &mut script.harness;
        harness
            .coordinator
            .read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (0..log_end_offset, log_end_offset));
        heartbeat(&mut script, "B", &report);
        assert_eq!(active_count(&script, "B"), task_count);
    }
}

#[test]
fn warmup_does_not_wait_for_records_that_retention_has_deleted() {
    let mut script = start(2, &[]);
    let report = ["offsets=0:1:0", "ends=0:1:9223372036854775807"];
    for (log_start_offset, task_count) in [(499, 0), (500, 1)] {
        let (_, request) = script.request("B", 3, &report);
        let harness = &mut script.harness;
        harness
            .coordinator
            .read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (log_start_offset..500, 500));
        heartbeat(&mut script, "B", &report);
        assert_eq!(active_count(&script, "B"), task_count);
    }
}

#[test]
fn warmup_does_not_wait_for_aborted_records_even_if_the_member_counts_them() {
    let mut script = start(2, &[]);
    for (offset, task_count) in [(80, 0), (100, 1)] {
        let report = [&format!("offsets=0:1:{offset}"), "ends=0:1:500"];
        let (_, request) = script.request("B", 3, &report);
        let harness = &mut script.harness;
        harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (0..100, 500));
        heartbeat(&mut script, "B", &report);
        assert_eq!(active_count(&script, "B"), task_count);
    }
}

#[test]
fn tasks_move_without_a_warmup_if_all_their_changelogs_together_are_within_the_acceptable_lag() {
    for (records, task_count) in [(0..5, 2), (495..500, 2), (0..6, 0), (0..0, 0)] {
        let mut script = start_with(&["log", "other"], 6, &[]);
        let (_, request) = script.request("C", 0, &["pC", "offsets=", "ends="]);
        let harness = &mut script.harness;
        let offsets_of = |_| (records.clone(), records.end);
        harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, offsets_of);
        script.command("J C pC offsets= ends=");
        assert_eq!(active_count(&script, "C"), task_count, "{records:?}");
    }
}

#[test]
fn tasks_that_have_had_input_but_have_written_no_state_move_without_a_warmup() {
    let mut script = start(6, &[]);
    let (_, request) = script.request("C", 0, &[]);
    let harness = &mut script.harness;
    let input = harness.env.image.topic("in").unwrap().id;
    harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, |partition| {
        if partition.topic_id == input { (0..500, 500) } else { (0..0, 0) }
    });
    script.command("J C pC offsets= ends=");
    assert_eq!(active_count(&script, "C"), 2);
}

#[test]
fn changelog_that_has_grown_needs_a_warmup_again() {
    let mut script = start(6, &[]);
    for (member, log_end, task_count) in [("C", 5, 2), ("D", 500, 0)] {
        let (_, request) = script.request(member, 0, &[]);
        let harness = &mut script.harness;
        harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (0..log_end, log_end));
        run(&mut script, &format!("J {member} p{member} offsets= ends=; wait 1000"));
        assert_eq!(active_count(&script, member), task_count);
    }
}

#[test]
fn built_in_assignors_stay_within_their_estimated_memory() {
    for standby_count in [0, 2] {
        let mut script = start(2_400, &[&format!("streams.num.standby.replicas={standby_count}")]);
        let (version, request) = script.request("C", 0, &["pC", "offsets=", "ends="]);
        script.harness.call(version, request, Input::StreamsGroupHeartbeat);
        let Some(Effect::ComputeAssignment(task)) = script.harness.effects.pop() else { panic!() };
        for name in ["sticky", "highly_available"] {
            let compute = || drop(task.input.clone().compute(name, &Assignors::default()).unwrap());
            let peak_bytes = usize::try_from(allocation_counter::measure(compute).bytes_max).unwrap();
            assert!(peak_bytes < task.input.memory_bytes(), "{name}, {standby_count} standbys: {peak_bytes}");
        }
    }
}

#[test]
fn reported_lag_counts_if_an_emptied_changelog_hides_the_measured_one() {
    let mut script = start(2, &[]);
    let report = ["offsets=0:1:300", "ends=0:1:500"];
    let (_, request) = script.request("B", 3, &report);
    let harness = &mut script.harness;
    harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (500..500, 500));
    heartbeat(&mut script, "B", &report);
    assert!(matches!(moves(&script).under_way[0].lag, Lag::Records(200)));
}

#[test]
fn old_offset_in_an_emptied_changelog_does_not_make_a_replica_count_as_caught_up() {
    // One changelog has 500 records, and the other had 200.
    for (offset, task_count) in [(300, 0), (495, 0), (600, 0), (500, 1), (695, 1)] {
        let mut script = start_with(&["log", "emptied"], 2, &[]);
        let report = [&format!("offsets=0:1:{offset}"), "ends=0:1:9223372036854775807"];
        let (_, request) = script.request("B", 3, &report);
        let harness = &mut script.harness;
        let emptied = harness.env.image.topic("emptied").unwrap().id;
        let offsets_of = |log: TopicPartition| if log.topic_id == emptied { (200..200, 200) } else { (0..500, 500) };
        harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, offsets_of);
        heartbeat(&mut script, "B", &report);
        assert_eq!(active_count(&script, "B"), task_count, "at {offset}");
    }
}

/// Sends a heartbeat as the Java client does: with the member's active tasks only if they differ from `reported`.
fn report_changes(script: &mut Script, member: &str, reported: &mut String) {
    let active = script.streams_group().current[member].assigned.active.iter();
    let tasks: Vec<String> = active.map(|(_, partition, _)| partition.to_string()).collect();
    let owned = if tasks.is_empty() { "own".to_owned() } else { format!("own=0:{}", tasks.join(",")) };
    let options: &[&str] = if owned == *reported { &[] } else { &[&owned] };
    assert_eq!(heartbeat(script, member, options).error_code, 0);
    *reported = owned;
}

#[test]
fn group_settles_if_members_report_late_and_only_changes() {
    for seed in 0..40 {
        let mut rng = Rng::from_seed(seed);
        let mut script = start(1 + i32::try_from(rng.below(4)).unwrap(), &["streams.num.warmup.replicas=0"]);
        let mut members = vec![("A".to_owned(), String::new()), ("B".to_owned(), String::new())];
        for step in 0..40 {
            let index = usize::try_from(rng.below(members.len() as u64)).unwrap();
            let (member, reported) = &mut members[index];
            match rng.below(6) {
                0 | 1 => report_changes(&mut script, member, reported),
                2 | 3 => assert_eq!(heartbeat(&mut script, member, &[]).error_code, 0),
                _ if index > 0 => run(&mut script, &format!("H {} -1", members.remove(index).0)),
                _ => {
                    run(&mut script, &format!("J M{step} p{step} offsets= ends="));
                    members.push((format!("M{step}"), String::new()));
                }
            }
        }
        for _ in 0..5 {
            for (member, reported) in &mut members {
                report_changes(&mut script, member, reported);
            }
        }
        assert_eq!(script.streams_group().state(), StreamsGroupState::Stable, "seed {seed}");
    }
}

#[test]
fn drained_process_keeps_each_task_until_its_next_owner_has_caught_up() {
    let mut script = start(2, &["streams.num.standby.replicas=0"]);
    script.harness.set_group_config("g", "holds", "drain pA");
    heartbeat(&mut script, "B", &["offsets=0:0:5;0:1:5", "ends=0:0:100;0:1:100"]);
    heartbeat(&mut script, "B", &[]);
    assert_eq!((active_count(&script, "A"), script.streams_group().target_of("B").unwrap().warmup.len()), (2, 2));

    heartbeat(&mut script, "B", &["offsets=0:0:95;0:1:5"]);
    assert_eq!((active_count(&script, "A"), active_count(&script, "B")), (1, 1));
    heartbeat(&mut script, "B", &["offsets=0:0:100;0:1:95"]);
    assert!(script.streams_group().target_of("A").unwrap().is_empty());
    assert_eq!((active_count(&script, "B"), moves(&script).count()), (2, 0));
}

#[test]
fn paused_task_is_a_standby_of_its_member() {
    let mut script = start(1, &[]);
    script.harness.set_group_config("g", "holds", "pause in");
    let roles = |response: StreamsGroupHeartbeatResponse| {
        (response.active_tasks.unwrap().len(), response.standby_tasks.unwrap().len())
    };
    assert_eq!(roles(heartbeat(&mut script, "A", &[])), (0, 1));
    heartbeat(&mut script, "A", &["own"]);
    run(&mut script, "J C pC offsets= ends=; assign");
    assert_eq!(active_count(&script, "A"), 1);
    script.harness.set_group_config("g", "holds", "");
    assert_eq!(roles(heartbeat(&mut script, "A", &[])), (1, 0));
}

#[test]
fn standby_shows_the_lag_at_its_report_until_it_has_stood_still_for_two_intervals() {
    let mut script = start(1, &["streams.num.standby.replicas=1", "streams.task.offset.interval.ms=15000"]);
    let report = ["offsets=0:0:100", "ends=0:0:100"];
    // A lag of 10 is acceptable.
    for (options, log_end, shown) in [
        (&report[..], 102, 2),
        (&[], 108, 2),
        (&[], 5_000, 2),
        (&[], 5_000, 4_900),
        (&["offsets=0:0:5000", "ends=0:0:5000"], 5_000, 0),
        (&[], 5_007, 0),
    ] {
        let (_, request) = script.request("B", 3, options);
        let harness = &mut script.harness;
        harness.coordinator.read_changelog_ends(&mut harness.soft, &harness.env, &request, |_| (0..log_end, log_end));
        heartbeat(&mut script, "B", options);
        heartbeat(&mut script, "A", &[]);
        let harness = &script.harness;
        let (description, _) = harness.coordinator.explain(&harness.soft, &harness.env, &"g".into(), &[]);
        let lags: Vec<i64> = description.unwrap().stats.health.restores().map(|restore| restore.lag).collect();
        assert_eq!(lags, [shown], "at the log end {log_end}");
        script.command("wait 15000");
    }
}

#[test]
fn moved_task_warms_up_and_no_other_task_moves() {
    let mut script = start(4, &["streams.num.standby.replicas=0"]);
    let caught_up = ["offsets=0:0:100;0:1:100;0:2:100;0:3:100", "ends=0:0:100;0:1:100;0:2:100;0:3:100"];
    let settle = |script: &mut Script| {
        for member in ["A", "B"].repeat(3) {
            heartbeat(script, member, &[]);
            heartbeat(script, member, &["own"]);
        }
    };
    heartbeat(&mut script, "B", &caught_up);
    settle(&mut script);
    let before = script.streams_group().target_of("A").unwrap().clone();
    let (_, partition) = before.active.iter().next().unwrap();
    heartbeat(&mut script, "B", &[&format!("offsets=0:{partition}:5"), &format!("ends=0:{partition}:100")]);

    script.harness.set_group_config("g", "holds", &format!("move 0_{partition} pB,move 0_9 pB,move 1_0 pC"));
    settle(&mut script);
    assert_eq!(script.streams_group().target_of("A"), Some(&before));
    assert_eq!((active_count(&script, "B"), script.streams_group().target_of("B").unwrap().warmup.len()), (2, 1));

    heartbeat(&mut script, "B", &[&format!("offsets=0:{partition}:95")]);
    settle(&mut script);
    let after = script.streams_group().target_of("A").unwrap();
    assert_eq!(after.active, before.active.filter(|_, other| other != partition));
    assert_eq!((active_count(&script, "B"), after.warmup.len(), moves(&script).count()), (3, 0, 0));

    script.harness.set_group_config("g", "holds", "");
    settle(&mut script);
    assert_eq!(script.streams_group().target_of("A").unwrap().warmup.len(), 1);
}

#[test]
fn moved_tasks_leave_the_others_to_all_processes() {
    let mut script = start(4, &["streams.assignor.name=sticky"]);
    script.harness.set_group_config("g", "holds", "move 0_0 pA,move 0_2 pA");
    run(&mut script, "J C pC offsets= ends=; assign");
    let target = |id| script.streams_group().target_of(id).unwrap().active.of_key("0").iter().copied();
    let mut all: Vec<i32> = ["A", "B", "C"].into_iter().flat_map(target).collect();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3]);
    assert_eq!(target("A").filter(|partition| partition % 2 == 0).count(), 2);

    script.harness.set_group_config("g", "holds", "move 0_0 pA");
    heartbeat(&mut script, "A", &[]);
    assert_eq!(["A", "B", "C"].map(|id| active_count(&script, id)), [2, 1, 1]);
}

#[test]
fn task_that_moves_to_its_standby_leaves_a_standby_behind() {
    let mut script = start(1, &["streams.num.standby.replicas=1"]);
    heartbeat(&mut script, "B", &["offsets=0:0:100", "ends=0:0:100"]);
    run(&mut script, "J C pC offsets= ends=; assign");
    script.harness.set_group_config("g", "holds", "move 0_0 pB");
    heartbeat(&mut script, "B", &[]);
    let counts = ["A", "B", "C"].map(|id| script.streams_group().target_of(id).unwrap());
    assert_eq!(counts.map(|tasks| (tasks.active.len(), tasks.standby.len())), [(0, 1), (1, 0), (0, 0)]);
}

#[test]
fn large_scale_out_takes_its_steps_without_the_assignor() {
    let mut script = start(240, &[]);
    let mut planned_step_count = 0;
    while moves(&script).count() > 0 {
        let warmup = script.streams_group().target_of("B").unwrap().warmup.clone();
        assert!((1..=2).contains(&warmup.len()));
        assert!(moves(&script).under_way.iter().all(|it| it.next_role == Some(Role::Active)));
        let before = script.streams_group().target_of("B").unwrap().active.clone();
        let lists = |offset| warmup.iter().map(|(_, task)| format!("0:{task}:{offset}")).collect::<Vec<_>>().join(";");
        heartbeat(&mut script, "B", &[&format!("offsets={}", lists(5)), &format!("ends={}", lists(100))]);
        assert_eq!(active_count(&script, "B"), before.len());

        planned_step_count += usize::from(script.harness.soft.streams["g"].steps.has_planned_moves());
        heartbeat(&mut script, "B", &[&format!("offsets={}", lists(95))]);
        assert_eq!(script.streams_group().target_of("B").unwrap().active.difference(&before), warmup);
        assert_eq!(active_count(&script, "A") + active_count(&script, "B"), 240);
    }
    assert_eq!((active_count(&script, "B"), planned_step_count), (120, 42));
}

#[test]
fn planned_moves_end_when_a_standby_falls_behind() {
    let mut script = start(240, &["streams.num.standby.replicas=1"]);
    let all = |offset| (0..240).map(|task| format!("0:{task}:{offset}")).collect::<Vec<_>>().join(";");
    heartbeat(&mut script, "B", &[&format!("offsets={}", all(100)), &format!("ends={}", all(100))]);
    run(&mut script, "J C pC offsets= ends=");
    assert!(script.harness.soft.streams["g"].steps.has_planned_moves());
    heartbeat(&mut script, "B", &[&format!("offsets={}", all(5))]);
    assert!(!script.harness.soft.streams["g"].steps.has_planned_moves());
}
