//! A property test over random operations: members join, send correct or incorrect heartbeats, leave and return, topics
//! change, time passes and the broker restarts. After every step, the stored records must reproduce the in-memory state
//! and no active task may have two owners. After the last step, the members send only correct heartbeats, and each
//! non-empty group must become stable.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use proptest::prelude::*;
use proptest::sample::select;
use streamkeeper_base::types::{CollectMap, GroupId};
use streamkeeper_protocol::messages::DescribedStreamsGroup;

use super::script::Script;
use crate::coordinator::Coordinator;
use crate::coordinator::streams::tasks::{AssignedTasks, SubtopologyId, TaskSet};
use crate::coordinator::streams::{StreamsGroup, StreamsGroupState, describe};

const GROUPS: [&str; 2] = ["g", "h"];
const MEMBERS: [&str; 5] = ["m0", "m1", "m2", "m3", "m4"];
const PROCESSES: [&str; 3] = ["p0", "p1", "p2"];
const INSTANCES: [&str; 2] = ["i0", "i1"];

/// One randomly generated operation.
#[derive(Clone, Debug)]
enum Step {
    Join { member: &'static str, process: &'static str, instance: Option<&'static str>, words: &'static str },
    Heartbeat { member: &'static str, epoch: Epoch, owned: Owned, words: &'static str },
    Leave { member: &'static str, instance: Option<&'static str> },
    LeaveTemporarily { member: &'static str, instance: &'static str },
    DraftJoin { member: &'static str, topology_id: &'static str },
    Command(&'static str),
    Restart,
}

/// The epoch that a member sends in a heartbeat.
#[derive(Clone, Copy, Debug)]
enum Epoch {
    Current,
    Previous,
    OffBy(i32),
}

/// The tasks that a member reports as owned.
#[derive(Clone, Copy, Debug)]
enum Owned {
    Omitted,
    Assigned,
    AssignedAndPending,
    Nothing,
}

fn step() -> impl Strategy<Value = (&'static str, Step)> {
    let instance = prop_oneof![3 => Just(None), 2 => select(&INSTANCES[..]).prop_map(Some)];
    let join_words = select(vec!["", "", "", "endpoint=h:1", "rack=r1", "timeout=900", "shutdown"]);
    let join = (select(&MEMBERS[..]), select(&PROCESSES[..]), instance.clone(), join_words)
        .prop_map(|(member, process, instance, words)| Step::Join { member, process, instance, words });
    let epoch =
        prop_oneof![8 => Just(Epoch::Current), 2 => Just(Epoch::Previous), 1 => (-1..=1).prop_map(Epoch::OffBy)];
    let owned =
        select(vec![Owned::Omitted, Owned::Assigned, Owned::Assigned, Owned::AssignedAndPending, Owned::Nothing]);
    let heartbeat_words =
        select(vec!["", "", "", "rack=r2", "process=p1", "offsets=0:0:5;1:1:7", "ends=0:0:9", "eie=3"]);
    let heartbeat = (select(&MEMBERS[..]), epoch, owned, heartbeat_words)
        .prop_map(|(member, epoch, owned, words)| Step::Heartbeat { member, epoch, owned, words });
    let leave = (select(&MEMBERS[..]), instance).prop_map(|(member, instance)| Step::Leave { member, instance });
    let leave_temporarily = (select(&MEMBERS[..]), select(&INSTANCES[..]))
        .prop_map(|(member, instance)| Step::LeaveTemporarily { member, instance });
    let draft_join = (select(&MEMBERS[..]), select(vec!["t1", "t1", "t2"]))
        .prop_map(|(member, topology_id)| Step::DraftJoin { member, topology_id });
    let command = select(vec![
        "initialize",
        "initialize",
        "wait 300",
        "wait 1000",
        "wait 1000",
        "wait 20000",
        "create-topics",
        "create-topics",
        "fail-topics no",
        "topic in gone",
        "topic in 3",
        "topic in2 2",
        "topic in +5",
        "topic cl1 gone",
        "config streams.num.standby.replicas=1",
        "config streams.num.standby.replicas=0",
        "config streams.initial.rebalance.delay.ms=500",
        "config streams.assignment.interval.ms=1000",
        "config streams.assignment.interval.ms=0",
        "delete",
        OLDER_TOPOLOGY,
        TOPOLOGY,
    ])
    .prop_map(Step::Command);
    let step = prop_oneof![
        6 => join,
        14 => heartbeat,
        2 => leave,
        2 => leave_temporarily,
        2 => draft_join,
        5 => command,
        1 => Just(Step::Restart),
    ];
    (prop_oneof![4 => Just(GROUPS[0]), 1 => Just(GROUPS[1])], step)
}

const OLDER_TOPOLOGY: &str = "topology epoch=1 0: source=in";
const TOPOLOGY: &str =
    "topology epoch=2 0: source=in sink=rep changelog=cl0 1: repartition=rep source=in2 changelog=cl1";

fn group<'a>(coordinator: &'a Coordinator, group_id: &str) -> Option<&'a StreamsGroup> {
    coordinator.streams_group(group_id)
}

/// Returns the script command for a step, based on the member's current assignment.
fn step_to_command(script: &Script, step: &Step) -> String {
    let group = group(&script.harness.coordinator, &script.group);
    match step {
        Step::Join { member, process, instance, words } => {
            let instance = instance.map(|instance| format!(" instance={instance}")).unwrap_or_default();
            format!("J {member} {process}{instance} {words}")
        }
        Step::Heartbeat { member, epoch, owned, words } => {
            let current = group.and_then(|group| group.current.get(*member));
            let (current_epoch, previous_epoch) =
                current.map_or((1, 1), |current| (current.member_epoch, current.previous_member_epoch));
            let epoch = match epoch {
                Epoch::Current => current_epoch,
                Epoch::Previous => previous_epoch,
                Epoch::OffBy(delta) => current_epoch + delta,
            };
            let owned = current.map_or(String::new(), |current| match owned {
                Owned::Omitted => String::new(),
                Owned::Nothing => "own".to_owned(),
                Owned::Assigned => owned_options(&current.assigned),
                Owned::AssignedAndPending => {
                    let mut owned_tasks = current.assigned.clone();
                    for (id, partition, epoch) in current.active_pending_revocation.iter() {
                        owned_tasks.active.insert(id, partition, epoch);
                    }
                    owned_tasks.standby.extend(&current.standby_pending_revocation);
                    owned_options(&owned_tasks)
                }
            });
            format!("H {member} {} {owned} {words}", epoch.max(1))
        }
        Step::Leave { member, instance } => {
            let instance = instance.map(|instance| format!(" instance={instance}")).unwrap_or_default();
            format!("L {member} -1{instance}")
        }
        Step::LeaveTemporarily { member, instance } => format!("L {member} -2 instance={instance}"),
        Step::DraftJoin { member, topology_id } => format!("DJ {member} {topology_id}"),
        Step::Command(line) => (*line).to_owned(),
        Step::Restart => "restart".to_owned(),
    }
}

/// Formats `tasks` as the owned-task options of a heartbeat command.
fn owned_options(tasks: &AssignedTasks) -> String {
    let format_tasks = |set: &TaskSet| {
        let entries = set.by_subtopology().map(|(id, partitions)| {
            let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{id}:{}", partitions.join(","))
        });
        entries.collect::<Vec<_>>().join(";")
    };
    let mut words = "own".to_owned();
    for (key, set) in [("own", &tasks.active.to_set()), ("standby", &tasks.standby), ("warmup", &tasks.warmup)] {
        if !set.is_empty() {
            write!(words, " {key}={}", format_tasks(set)).unwrap();
        }
    }
    words
}

/// Describes a group, leaving out the task offsets that members report, because those are not stored.
fn describe_group(
    script: &Script,
    coordinator: &Coordinator,
    group_id: &str,
    with_soft: bool,
) -> Option<DescribedStreamsGroup> {
    let group = group(coordinator, group_id)?;
    let soft = if with_soft { script.harness.soft.streams.get(&GroupId::from(group_id)) } else { None };
    let mut described = describe::group(group_id, group, soft, &script.harness.env);
    for member in &mut described.members {
        member.task_offsets.clear();
        member.task_end_offsets.clear();
    }
    Some(described)
}

/// Checks that no active task has two owners and that member epoch <= assignment epoch <= group epoch.
fn check_ownership(group: &StreamsGroup) {
    let mut active: BTreeSet<(&SubtopologyId, i32)> = BTreeSet::new();
    for (member_id, current) in &group.current {
        let owned_tasks = current.assigned.active.iter().chain(current.active_pending_revocation.iter());
        for (id, partition, epoch) in owned_tasks {
            assert!(active.insert((id, partition)), "active {id}_{partition} is held twice, by {member_id} too");
            assert!(epoch <= group.epoch());
        }
        assert!(current.member_epoch <= group.assignment_epoch(), "{member_id} is ahead of the assignment epoch");
    }
    assert!(group.assignment_epoch() <= group.epoch());
}

/// The group epoch and assignment epoch of each group.
type Epochs = BTreeMap<&'static str, (i32, i32)>;

/// Checks that a group's epochs never decrease unless the group was deleted.
fn check_epochs(script: &Script, before: &Epochs, was_deleted: bool) -> Epochs {
    let epochs = |group_id: &&'static str| {
        let group = group(&script.harness.coordinator, group_id)?;
        Some((*group_id, (group.epoch(), group.assignment_epoch())))
    };
    let after: Epochs = GROUPS.iter().filter_map(epochs).collect_map();
    for (group_id, epochs) in &after {
        if !was_deleted && let Some(before) = before.get(group_id) {
            assert!(epochs.0 >= before.0 && epochs.1 >= before.1, "{before:?} became {epochs:?}");
        }
    }
    after
}

/// Re-creates the topics, brings back absent static members and sends only correct heartbeats. Then checks that each
/// group is stable.
fn converge(script: &mut Script) {
    script.checks_store = false;
    // Finish pending topic creations first, because they are based on the old topics.
    script.command("create-topics");
    for topic in ["in", "in2", "rep", "cl0", "cl1"] {
        script.command(&format!("topic {topic} gone"));
    }
    script.command("topic in 4");
    script.command("topic in2 2");
    for group_id in GROUPS {
        script.command(&format!("group {group_id}"));
        script.command("config streams.initial.rebalance.delay.ms=0");
        script.command("config streams.assignment.interval.ms=0");
    }
    // Wait until failed topic creations can be retried.
    script.command("wait 11000");
    for _ in 0..14 {
        for group_id in GROUPS {
            script.command(&format!("group {group_id}"));
            align_topology(script);
            for line in correct_commands(script) {
                if script.command(&line).contains("INVALID_REQUEST") {
                    // The member owns a task of a topic that has shrunk. A real client would exit here and be
                    // restarted.
                    let member_id = line.split_whitespace().nth(1).unwrap();
                    script.command(&format!("J {member_id}"));
                }
            }
        }
        script.command("wait 1");
        script.command("create-topics");
    }
    script.harness.check();
    let log_len_before = script.harness.log.len();
    for group_id in GROUPS {
        script.command(&format!("group {group_id}"));
        for line in correct_commands(script) {
            script.command(&line);
        }
    }
    assert_eq!(script.harness.log.len(), log_len_before, "heartbeats in a stable group must write no records");
    for group_id in GROUPS {
        let Some(group) = group(&script.harness.coordinator, group_id) else { continue };
        check_converged(script, group);
    }
}

/// Initializes the group's topology if it has none, makes later joins send that topology, and removes the draft members
/// whose topology does not match it.
fn align_topology(script: &mut Script) {
    script.command("initialize");
    let Some(group) = group(&script.harness.coordinator, &script.group) else { return };
    let stored_topology = group.topology.as_ref().map(|topology| (topology.epoch, topology.subtopologies.len()));
    let mismatched_members = group.members.iter().filter(|(_, member)| member.topology_epoch == -1);
    let leaves: Vec<String> = mismatched_members.map(|(member_id, _)| format!("L {member_id}")).collect();
    script.command(if stored_topology.is_some_and(|(_, count)| count == 1) { OLDER_TOPOLOGY } else { TOPOLOGY });
    if let Some((epoch, _)) = stored_topology {
        script.topology.epoch = epoch;
    }
    for line in leaves {
        script.command(&line);
    }
}

/// Returns the next command that each member sends when it behaves correctly.
fn correct_commands(script: &Script) -> Vec<String> {
    let Some(group) = group(&script.harness.coordinator, &script.group) else { return Vec::new() };
    let member_command = |(member_id, metadata): (&streamkeeper_base::types::MemberId, &_)| {
        let metadata: &crate::coordinator::streams::records::StreamsGroupMemberMetadataValue = metadata;
        let current = &group.current[member_id];
        if current.member_epoch == -2 {
            let instance = metadata.instance_id.as_ref().unwrap();
            return format!("J {member_id} instance={instance}");
        }
        format!("H {member_id} {} {}", current.member_epoch, owned_options(&current.assigned))
    };
    group.members.iter().map(member_command).collect()
}

fn check_converged(script: &Script, group: &StreamsGroup) {
    if group.is_empty() {
        return;
    }
    assert_eq!(group.state(), StreamsGroupState::Stable);
    let topology = group.topology.as_ref().unwrap();
    let configured = super::super::configure::configure(topology, &script.harness.env.image).unwrap();
    for (id, subtopology) in configured.subtopologies.as_ref().unwrap() {
        for partition in 0..subtopology.task_count {
            let owners = group.current.values().filter(|current| current.assigned.active.contains(id, partition));
            assert_eq!(owners.count(), 1, "task {id}_{partition}");
        }
    }
    for (member_id, current) in &group.current {
        assert_eq!(current.assigned.active.to_set(), group.member_targets[member_id].active);
        assert_eq!(current.assigned.standby, group.member_targets[member_id].standby);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 4000, ..streamkeeper_base::seeded!(48) })]

    #[test]
    fn stored_state_matches_memory_and_groups_converge(steps in prop::collection::vec(step(), 1..70)) {
        let mut script = Script::new();
        script.command("topic in 3");
        script.command("topic in2 2");
        script.command(TOPOLOGY);
        for group_id in GROUPS {
            script.command(&format!("group {group_id}"));
            script.command("config streams.session.timeout.ms=45000");
        }
        let mut epochs = Epochs::new();
        for (group_id, step) in &steps {
            script.command(&format!("group {group_id}"));
            let line = step_to_command(&script, step);
            let output = script.command(&line);
            prop_assert!(!output.contains("UNKNOWN_SERVER_ERROR"), "this error is fatal to clients: {}", output);
            let loaded = script.harness.loaded();
            for group_id in GROUPS {
                if let Some(group) = group(&script.harness.coordinator, group_id) {
                    check_ownership(group);
                }
                let live = describe_group(&script, &script.harness.coordinator, group_id, true);
                prop_assert_eq!(live, describe_group(&script, &loaded, group_id, false));
            }
            epochs = check_epochs(&script, &epochs, line == "delete");
        }
        converge(&mut script);
    }
}
