//! Tests for single reconciliation steps, and a property test of the invariants over many steps.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use proptest::prelude::*;

use super::*;
use crate::coordinator::streams::tasks::SubtopologyId;

/// A member's current and target assignments.
#[derive(Clone, Debug)]
struct Member {
    process: ProcessId,
    current: StreamsGroupCurrentMemberAssignmentValue,
    target: Tasks,
}

/// The parts of a group that reconciliation uses.
#[derive(Clone, Debug, Default)]
struct Group {
    target_epoch: i32,
    members: BTreeMap<&'static str, Member>,
    ownership: Ownership,
}

impl Group {
    /// Adds a member at epoch 0.
    fn join(&mut self, member: &'static str, process: &str) {
        let current = StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: 0,
            previous_member_epoch: 0,
            state: MemberState::Stable.to_byte(),
            assigned: AssignedTasks::default(),
            active_pending_revocation: ActiveTasks::default(),
            standby_pending_revocation: TaskSet::default(),
            warmup_pending_revocation: TaskSet::default(),
        };
        let member_state = Member { process: process.into(), current, target: Tasks::default() };
        self.members.insert(member, member_state);
    }

    fn leave(&mut self, member: &str) {
        let Member { process, current, .. } = self.members.remove(member).unwrap();
        self.ownership.remove(&process, &current);
    }

    /// Sets the target epoch and the targets of the listed members. Other members keep their targets.
    fn target(&mut self, epoch: i32, targets: &[(&'static str, &str)]) {
        self.target_epoch = epoch;
        for (member, text) in targets {
            self.members.get_mut(member).unwrap().target = tasks(text);
        }
    }

    fn try_heartbeat(&mut self, member: &str, owned: Option<&Tasks>) -> Result<(), GroupError> {
        let Member { process, current, target } = &self.members[member];
        let next = reconcile(&ReconcileStep {
            process_id: process,
            current,
            target_epoch: self.target_epoch,
            target,
            owned,
            ownership: &self.ownership,
        })?;
        self.ownership.remove(process, current);
        self.ownership.add(process, &next);
        self.members.get_mut(member).unwrap().current = next;
        Ok(())
    }

    /// Sends a heartbeat that reports `owned` as the owned tasks, or omits them if it is `-`. Returns the new
    /// assignment as `state epoch (previous epoch): assigned tasks / tasks pending revocation`.
    fn heartbeat(&mut self, member: &str, owned: &str) -> String {
        let owned = (owned != "-").then(|| tasks(owned));
        self.try_heartbeat(member, owned.as_ref()).unwrap();
        format_assignment(&self.members[member].current)
    }
}

/// Parses a list such as `a0 a1 s2 w3` into active, standby and warm-up tasks of subtopology "0".
fn tasks(text: &str) -> Tasks {
    let mut tasks = Tasks::default();
    for word in text.split_whitespace() {
        let (role, partition) = word.split_at(1);
        let set = match role {
            "a" => &mut tasks.active,
            "s" => &mut tasks.standby,
            "w" => &mut tasks.warmup,
            _ => panic!("unknown task role in {word}"),
        };
        set.insert(&"0".into(), partition.parse().unwrap());
    }
    tasks
}

fn format_tasks(active: &ActiveTasks, standby: &TaskSet, warmup: &TaskSet) -> String {
    let mut text = String::new();
    for (_, partition, epoch) in active.iter() {
        write!(text, " a{partition}@{epoch}").unwrap();
    }
    for (role, set) in [("s", standby), ("w", warmup)] {
        for (_, partition) in set.iter() {
            write!(text, " {role}{partition}").unwrap();
        }
    }
    text
}

fn format_assignment(current: &StreamsGroupCurrentMemberAssignmentValue) -> String {
    let assigned = &current.assigned;
    let epoch = current.member_epoch;
    let previous = current.previous_member_epoch;
    let state = MemberState::from_byte(current.state);
    let mut text = format!("{state:?} {epoch} ({previous}):");
    text += &format_tasks(&assigned.active, &assigned.standby, &assigned.warmup);
    let pending = format_tasks(
        &current.active_pending_revocation,
        &current.standby_pending_revocation,
        &current.warmup_pending_revocation,
    );
    if pending.is_empty() { text } else { text + " /" + &pending }
}

#[test]
fn tasks_are_revoked_before_they_are_reassigned() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1 a2 a3")]);
    assert_eq!(group.heartbeat("A", ""), "Stable 2 (0): a0@2 a1@2 a2@2 a3@2");
    assert_eq!(group.heartbeat("A", "a0"), "Stable 2 (0): a0@2 a1@2 a2@2 a3@2");

    group.join("B", "pB");
    group.target(3, &[("A", "a0 a1"), ("B", "a2 a3")]);
    assert_eq!(group.heartbeat("B", ""), "UnreleasedTasks 3 (0):");
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");
    assert_eq!(group.heartbeat("B", "-"), "UnreleasedTasks 3 (3):");
    // Revocation is not acknowledged by omitting the owned tasks, or by revoking only some of them.
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");
    assert_eq!(group.heartbeat("A", "a0 a1 a2 a3"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");
    assert_eq!(group.heartbeat("A", "a0 a1 a3"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");
    // Retained tasks keep their assignment epoch.
    assert_eq!(group.heartbeat("A", "a0 a1"), "Stable 3 (2): a0@2 a1@2");
    assert_eq!(group.heartbeat("B", "-"), "Stable 3 (3): a2@3 a3@3");
    assert_eq!(group.heartbeat("B", "-"), "Stable 3 (3): a2@3 a3@3");
}

#[test]
fn tasks_are_reassigned_after_a_member_that_never_revokes_is_fenced() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1 a2 a3")]);
    group.heartbeat("A", "");
    group.join("B", "pB");
    group.target(3, &[("A", "a0 a1"), ("B", "a2 a3")]);
    assert_eq!(group.heartbeat("B", ""), "UnreleasedTasks 3 (0):");
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2 a3@2");

    group.leave("A");
    group.target(4, &[("B", "a0 a1 a2 a3")]);
    assert_eq!(group.heartbeat("B", "-"), "Stable 4 (3): a0@4 a1@4 a2@4 a3@4");
}

#[test]
fn standby_tasks_are_assigned_immediately_unless_held_in_the_same_process() {
    // Process pA has two threads. A second process joins later.
    let mut group = Group::default();
    group.join("A1", "pA");
    group.target(3, &[("A1", "a0 a1 a2 a3")]);
    assert_eq!(group.heartbeat("A1", "-"), "Stable 3 (0): a0@3 a1@3 a2@3 a3@3");
    group.join("A2", "pA");
    group.target(4, &[("A1", "a0 a1"), ("A2", "a2 a3")]);
    assert_eq!(group.heartbeat("A2", ""), "UnreleasedTasks 4 (0):");
    assert_eq!(group.heartbeat("A1", "-"), "UnrevokedTasks 3 (3): a0@3 a1@3 / a2@3 a3@3");
    assert_eq!(group.heartbeat("A1", "a0 a1"), "Stable 4 (3): a0@3 a1@3");
    assert_eq!(group.heartbeat("A2", "-"), "Stable 4 (4): a2@4 a3@4");

    group.join("B1", "pB");
    group.target(5, &[("A2", "a2 s3"), ("B1", "a3 s0 s1 s2")]);
    assert_eq!(group.heartbeat("B1", ""), "UnreleasedTasks 5 (0): s0 s1 s2");
    assert_eq!(group.heartbeat("A1", "-"), "Stable 5 (4): a0@3 a1@3");
    assert_eq!(group.heartbeat("A2", "-"), "UnrevokedTasks 4 (4): a2@4 s3 / a3@4");
    assert_eq!(group.heartbeat("B1", "-"), "UnreleasedTasks 5 (5): s0 s1 s2");
    assert_eq!(group.heartbeat("A2", "a2 s3"), "Stable 5 (4): a2@4 s3");
    assert_eq!(group.heartbeat("B1", "-"), "Stable 5 (5): a3@5 s0 s1 s2");
}

#[test]
fn member_that_reports_an_empty_owned_task_list_skips_revocation() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1 s2 w3")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "a1 a4")]);
    assert_eq!(group.heartbeat("A", ""), "Stable 3 (2): a1@2 a4@3");
}

#[test]
fn tasks_of_every_role_must_be_revoked() {
    for task in ["a0", "s0", "w0"] {
        let mut group = Group::default();
        group.join("A", "pA");
        group.target(2, &[("A", task)]);
        group.heartbeat("A", "");
        group.target(3, &[("A", "")]);
        for owned in [task, "-", task] {
            group.heartbeat("A", owned);
            assert_eq!(group.members["A"].current.state, MemberState::UnrevokedTasks.to_byte(), "{task}");
        }
        // Owning the same task in another role does not block the revocation.
        group.heartbeat("A", if task == "a0" { "s0" } else { "a0" });
        assert_eq!(format_assignment(&group.members["A"].current), "Stable 3 (2):", "{task}");
    }
}

#[test]
fn new_target_waits_for_the_pending_revocation() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1 a2")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "a0 a1")]);
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2");
    // The member must finish revoking a2 even though the new target returns it.
    group.target(7, &[("A", "a0 a2")]);
    assert_eq!(group.heartbeat("A", "a0 a1 a2"), "UnrevokedTasks 2 (2): a0@2 a1@2 / a2@2");
    assert_eq!(group.heartbeat("A", "a0 a1"), "UnrevokedTasks 3 (2): a0@2 / a1@2");
    assert_eq!(group.heartbeat("A", "a0"), "Stable 7 (3): a0@2 a2@7");
}

#[test]
fn revoked_task_that_returns_to_the_target_is_assigned_one_step_later() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "a0")]);
    group.heartbeat("A", "-");
    group.target(4, &[("A", "a0 a1")]);
    assert_eq!(group.heartbeat("A", "a0"), "UnreleasedTasks 4 (2): a0@2");
    assert_eq!(group.heartbeat("A", "-"), "Stable 4 (4): a0@2 a1@4");
}

#[test]
fn demoted_active_task_is_a_standby_during_its_revocation() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "s0")]);
    assert_eq!(group.heartbeat("A", "a0"), "UnrevokedTasks 2 (2): s0 / a0@2");
    assert_eq!(group.heartbeat("A", "s0"), "Stable 3 (2): s0");
}

#[test]
fn standby_task_keeps_its_role_until_it_is_promoted() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.join("B", "pB");
    group.target(2, &[("A", "a0 a1"), ("B", "s0 w1 s9")]);
    group.heartbeat("A", "");
    assert_eq!(group.heartbeat("B", ""), "Stable 2 (0): s0 s9 w1");
    group.target(3, &[("A", ""), ("B", "a0 a1")]);
    // s9 is revoked, while s0 and w1 are retained until their promotion.
    assert_eq!(group.heartbeat("B", "s0 w1 s9"), "UnrevokedTasks 2 (2): s0 w1 / s9");
    assert_eq!(group.heartbeat("B", "s0 w1"), "UnreleasedTasks 3 (2): s0 w1");
    group.heartbeat("A", "a0 a1");
    assert_eq!(group.heartbeat("B", "-"), "UnreleasedTasks 3 (3): s0 w1");
    assert_eq!(group.heartbeat("A", ""), "Stable 3 (2):");
    assert_eq!(group.heartbeat("B", "-"), "Stable 3 (3): a0@3 a1@3");
}

#[test]
fn standby_task_is_not_promoted_while_other_tasks_are_pending_revocation() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "s0 a5")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "a0")]);
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): s0 / a5@2");
    assert_eq!(group.heartbeat("A", "s0"), "Stable 3 (2): a0@3");
}

#[test]
fn standby_and_warmup_roles_switch_without_revocation() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "s0 w1")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "w0 s1")]);
    assert_eq!(group.heartbeat("A", "-"), "Stable 3 (2): s1 w0");
}

#[test]
fn active_task_is_blocked_by_its_owner_and_by_any_holder_in_the_same_process() {
    for (other, process, is_blocked) in [
        ("a0", "pA", true),
        ("a0", "pB", true),
        ("s0", "pA", true),
        ("s0", "pB", false),
        ("w0", "pA", true),
        ("w0", "pB", false),
    ] {
        assert_eq!(is_blocked_by("a0", other, process), is_blocked, "active, {other} on {process}");
    }
}

#[test]
fn standby_or_warmup_is_blocked_only_by_a_holder_in_the_same_process() {
    for role in ["s0", "w0"] {
        for other in ["a0", "s0", "w0"] {
            assert!(is_blocked_by(role, other, "pA"), "{role} with {other} in the same process");
            assert!(!is_blocked_by(role, other, "pB"), "{role} with {other} in another process");
        }
    }
}

/// Whether a member of process pA must wait for `task` while a member of `other_process` holds `other`.
fn is_blocked_by(task: &str, other: &str, other_process: &str) -> bool {
    let mut group = Group::default();
    group.join("B", other_process);
    group.target(2, &[("B", other)]);
    group.heartbeat("B", "");
    group.join("A", "pA");
    group.target(3, &[("A", task)]);
    group.heartbeat("A", "");
    let current = &group.members["A"].current;
    assert_eq!(current.assigned.is_empty(), current.state == MemberState::UnreleasedTasks.to_byte());
    current.assigned.is_empty()
}

#[test]
fn warmup_task_waits_until_the_same_member_has_revoked_the_active_task() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0")]);
    group.heartbeat("A", "");
    group.target(3, &[("A", "w0")]);
    assert_eq!(group.heartbeat("A", "-"), "UnrevokedTasks 2 (2): / a0@2");
    assert_eq!(group.heartbeat("A", ""), "UnreleasedTasks 3 (2):");
    assert_eq!(group.heartbeat("A", ""), "Stable 3 (3): w0");
}

#[test]
fn member_in_unknown_state_is_fenced_until_it_owns_no_tasks() {
    let mut group = Group::default();
    group.join("A", "pA");
    group.target(2, &[("A", "a0 a1")]);
    group.heartbeat("A", "");
    group.members.get_mut("A").unwrap().current.state = 9;
    group.target(3, &[("A", "a0 a2")]);
    for owned in [None, Some(tasks("a0"))] {
        let error = group.try_heartbeat("A", owned.as_ref()).unwrap_err();
        assert_eq!(error.code, ErrorCode::FencedMemberEpoch);
        assert_eq!(
            error.message.as_deref(),
            Some("The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.")
        );
    }
    assert_eq!(group.heartbeat("A", ""), "Stable 3 (2): a0@2 a2@3");
}

#[test]
fn member_states_are_encoded_as_in_kafka() {
    for (state, byte) in [
        (MemberState::Stable, 1),
        (MemberState::UnrevokedTasks, 2),
        (MemberState::UnreleasedTasks, 3),
        (MemberState::Unknown, 127),
    ] {
        assert_eq!((state.to_byte(), MemberState::from_byte(byte)), (byte, state));
    }
    assert_eq!(MemberState::from_byte(0), MemberState::Unknown);
}

const MEMBERS: [(&str, &str); 5] = [("A1", "pA"), ("A2", "pA"), ("B1", "pB"), ("B2", "pB"), ("C1", "pC")];
const TASK_COUNT: i32 = 6;

/// An event in a group of [`MEMBERS`].
#[derive(Clone, Debug)]
enum Event {
    /// A new target assignment. For each task: the index of its owner (`MEMBERS.len()` for none), and its standby and
    /// warm-up tasks as (member index, whether it is a warm-up).
    Target(Vec<(usize, Vec<(usize, bool)>)>),
    /// A heartbeat that omits the owned tasks.
    OmitOwned(usize),
    /// A heartbeat that reports exactly the assigned tasks as owned.
    Acknowledge(usize),
    /// A heartbeat that reports arbitrary tasks as owned.
    ReportArbitrary(usize, Vec<(u8, i32)>),
    /// The member leaves and rejoins without tasks.
    Restart(usize),
}

fn targets() -> impl Strategy<Value = Vec<(usize, Vec<(usize, bool)>)>> {
    let standbys_and_warmups = prop::collection::vec((0..MEMBERS.len(), any::<bool>()), 0..4);
    let per_task = (0..=MEMBERS.len(), standbys_and_warmups);
    prop::collection::vec(per_task, usize::try_from(TASK_COUNT).unwrap())
}

fn events() -> impl Strategy<Value = Event> {
    let member = 0..MEMBERS.len();
    prop_oneof![
        2 => targets().prop_map(Event::Target),
        6 => member.clone().prop_map(Event::OmitOwned),
        8 => member.clone().prop_map(Event::Acknowledge),
        2 => (member.clone(), prop::collection::vec((0..3_u8, 0..TASK_COUNT), 0..6))
            .prop_map(|(member, reported)| Event::ReportArbitrary(member, reported)),
        1 => member.prop_map(Event::Restart),
    ]
}

/// Sets a valid target assignment: each task has at most one owner, and at most one member of a process holds it.
fn set_target(group: &mut Group, target: &[(usize, Vec<(usize, bool)>)]) {
    group.target_epoch += 1;
    for member in group.members.values_mut() {
        member.target = Tasks::default();
    }
    let id = SubtopologyId::from("0");
    for ((owner, standbys_and_warmups), partition) in target.iter().zip(0..) {
        let mut processes = Vec::new();
        if let Some((name, process)) = MEMBERS.get(*owner) {
            group.members.get_mut(name).unwrap().target.active.insert(&id, partition);
            processes.push(*process);
        }
        for (member, is_warmup) in standbys_and_warmups {
            let (name, process) = MEMBERS[*member];
            if processes.contains(&process) {
                continue;
            }
            processes.push(process);
            let target = &mut group.members.get_mut(name).unwrap().target;
            if *is_warmup { &mut target.warmup } else { &mut target.standby }.insert(&id, partition);
        }
    }
}

fn assigned_tasks(current: &StreamsGroupCurrentMemberAssignmentValue) -> Tasks {
    Tasks {
        active: current.assigned.active.to_set(),
        standby: current.assigned.standby.clone(),
        warmup: current.assigned.warmup.clone(),
    }
}

fn step(group: &mut Group, event: &Event) {
    match event {
        Event::Target(target) => set_target(group, target),
        Event::OmitOwned(member) => group.try_heartbeat(MEMBERS[*member].0, None).unwrap(),
        Event::Acknowledge(member) => {
            let owned = assigned_tasks(&group.members[MEMBERS[*member].0].current);
            group.try_heartbeat(MEMBERS[*member].0, Some(&owned)).unwrap();
        }
        Event::ReportArbitrary(member, reported) => {
            let mut owned = Tasks::default();
            for (role, partition) in reported {
                let set = [&mut owned.active, &mut owned.standby, &mut owned.warmup].into_iter().nth((*role).into());
                set.unwrap().insert(&"0".into(), *partition);
            }
            group.try_heartbeat(MEMBERS[*member].0, Some(&owned)).unwrap();
        }
        Event::Restart(member) => {
            let (name, process) = MEMBERS[*member];
            let target = group.members[name].target.clone();
            group.leave(name);
            group.join(name, process);
            group.members.get_mut(name).unwrap().target = target;
        }
    }
}

/// Asserts that no active task has two owners and that no two members of a process hold the same task.
fn assert_exclusive(group: &Group) {
    for partition in 0..TASK_COUNT {
        let mut owners = Vec::new();
        let mut hosts = Vec::new();
        for (name, Member { process, current, .. }) in &group.members {
            let is_active = current.assigned.active.contains("0", partition)
                || current.active_pending_revocation.contains("0", partition);
            if is_active {
                owners.push(name);
            }
            let is_standby_or_warmup = current.assigned.standby.contains("0", partition)
                || current.assigned.warmup.contains("0", partition)
                || current.standby_pending_revocation.contains("0", partition)
                || current.warmup_pending_revocation.contains("0", partition);
            if is_active || is_standby_or_warmup {
                hosts.push(process);
            }
        }
        assert!(owners.len() <= 1, "task {partition} is active on {owners:?}");
        let host_count = hosts.len();
        hosts.dedup();
        assert_eq!(hosts.len(), host_count, "task {partition} is held twice by one of the processes {hosts:?}");
    }
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(256))]

    #[test]
    fn no_task_has_two_owners_and_acknowledging_members_converge(
        events in prop::collection::vec(events(), 1..80),
        last in targets(),
    ) {
        let mut group = Group { target_epoch: 1, ..Group::default() };
        for (name, process) in MEMBERS {
            group.join(name, process);
        }
        let last = [Event::Target(last)];
        for event in events.iter().chain(&last) {
            let before = group.clone();
            step(&mut group, event);
            assert_exclusive(&group);
            for (name, member) in &group.members {
                let old = &before.members[name].current;
                let new = &member.current;
                let is_new = matches!(event, Event::Restart(index) if MEMBERS[*index].0 == *name);
                prop_assert!(is_new || new.member_epoch >= old.member_epoch, "the member epoch of {} decreased", name);
                prop_assert!(new.member_epoch <= group.target_epoch);
            }
        }
        // Members need several heartbeats to converge: to revoke tasks, to receive new ones, and to receive a task that
        // their own revocation blocked.
        for _ in 0..4 {
            for index in 0..MEMBERS.len() {
                step(&mut group, &Event::Acknowledge(index));
                assert_exclusive(&group);
            }
        }
        for (name, Member { current, target, .. }) in &group.members {
            prop_assert_eq!(current.state, MemberState::Stable.to_byte(), "{} is {}", name, format_assignment(current));
            prop_assert_eq!(&assigned_tasks(current), target, "{}", name);
            prop_assert_eq!(current.member_epoch, group.target_epoch);
        }
    }
}
