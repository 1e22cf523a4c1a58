//! Helpers that build groups for assignor tests.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use streamkeeper_base::types::{MemberId, ProcessId};

use super::{Assignment, GroupSpec, MemberSpec, SubtopologySpec, TaskAssignor};
use crate::coordinator::streams::tasks::{SubtopologyId, TaskSet, Tasks};

/// A builder for an assignor's input.
#[derive(Clone, Debug, Default)]
pub(super) struct Group(pub(super) GroupSpec);

impl Group {
    pub(super) fn with_standbys(num_standby_replicas: usize) -> Self {
        let mut group = Self::default();
        group.0.settings.num_standby_replicas = num_standby_replicas;
        group
    }

    pub(super) fn subtopology(&mut self, id: &str, task_count: i32, is_stateful: bool) {
        self.0.subtopologies.insert(id.into(), SubtopologySpec::new(task_count, is_stateful));
    }

    pub(super) fn join(&mut self, member: &str, process: &str) {
        let spec = MemberSpec { process_id: process.into(), ..MemberSpec::default() };
        self.0.members.insert(member.into(), spec);
    }

    pub(super) fn assign(&self, assignor: &dyn TaskAssignor) -> Assignment {
        assignor.assign(&self.0).expect("assignment succeeds for a group with members")
    }

    /// Makes `assignment` the current assignment of every member.
    pub(super) fn apply(&mut self, assignment: &Assignment) {
        for (id, spec) in &mut self.0.members {
            let tasks = &assignment[id];
            spec.active = tasks.active.clone();
            spec.standby = tasks.standby.clone();
            spec.warmup = tasks.warmup.clone();
            spec.target = Some(tasks.clone());
        }
    }

    pub(super) fn process_of(&self, member: &MemberId) -> &ProcessId {
        &self.0.members[member].process_id
    }

    pub(super) fn process_count(&self) -> usize {
        self.0.members.values().map(|spec| &spec.process_id).collect::<BTreeSet<_>>().len()
    }

    /// Returns, for each task, the processes that have it in the role selected by `role`.
    pub(super) fn hosts(&self, assignment: &Assignment, role: fn(&Tasks) -> &TaskSet) -> Vec<(String, Vec<ProcessId>)> {
        let mut hosts: BTreeMap<(SubtopologyId, i32), Vec<ProcessId>> = BTreeMap::new();
        for (id, subtopology) in &self.0.subtopologies {
            for partition in 0..subtopology.task_count {
                hosts.insert((id.clone(), partition), Vec::new());
            }
        }
        for (member, tasks) in assignment {
            for (id, partition) in role(tasks).iter() {
                let hosts = hosts.get_mut(&(id.clone(), partition)).expect("only existing tasks are assigned");
                hosts.push(self.process_of(member).clone());
            }
        }
        hosts.into_iter().map(|((id, partition), hosts)| (format!("{id}_{partition}"), hosts)).collect()
    }
}

fn parse_task(text: &str) -> (SubtopologyId, i32) {
    let (id, partition) = text.split_once('_').expect("subtopology_partition");
    (id.into(), partition.parse().expect("a partition"))
}

/// Formats task ids as Kafka does, each preceded by a space.
pub(super) fn format_tasks(tasks: &TaskSet) -> String {
    tasks.iter().fold(String::new(), |text, (id, partition)| text + &format!(" {id}_{partition}"))
}

/// Formats an assignment with one line for each member.
pub(super) fn format_assignment(assignment: &Assignment) -> String {
    let mut out = String::new();
    for (member, tasks) in assignment {
        out.push_str(member);
        for (role, set) in [("active", &tasks.active), ("standby", &tasks.standby), ("warmup", &tasks.warmup)] {
            if !set.is_empty() {
                write!(out, " {role}{}", format_tasks(set)).unwrap();
            }
        }
        out.push('\n');
    }
    out
}

/// Parses one case in the notation of `testdata/sticky.txt`. An offset may be followed by the changelog end offset, as
/// in `0_1=5/7`. The line `tags zone` sets the rack-aware assignment tags, and `tag zone=a` a member's client tags.
pub(super) fn group(case: &str) -> Group {
    let mut group = Group::default();
    for line in case.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["standbys", count] => group.0.settings.num_standby_replicas = count.parse().unwrap(),
            ["tags", ref tags @ ..] => {
                group.0.settings.rack_aware_assignment_tags = tags.iter().map(ToString::to_string).collect();
            }
            ["subtopology", id, "of", count, kind] => {
                group.subtopology(id, count.parse().unwrap(), kind == "stateful");
            }
            ["member", id, "on", process, ref rest @ ..] => {
                group.join(id, process);
                parse_member_tasks(group.0.members.get_mut(id).unwrap(), rest);
            }
            _ => {}
        }
    }
    group
}

/// A member that has tasks has them as its target too, with the active tasks after `pending`.
fn parse_member_tasks(spec: &mut MemberSpec, words: &[&str]) {
    let mut role = "";
    let mut pending = TaskSet::default();
    for word in words {
        match (role, *word) {
            (_, "active" | "standby" | "warmup" | "offset" | "tag" | "pending") => role = word,
            (_, "silent") => spec.is_silent = true,
            (_, "unresponsive") => spec.is_unresponsive = true,
            ("tag", word) => {
                let (key, value) = word.split_once('=').unwrap();
                spec.client_tags.insert(key.to_owned(), value.to_owned());
            }
            ("offset", word) => {
                let (name, offset) = word.split_once('=').unwrap();
                let (offset, end) = offset.split_once('/').map_or((offset, None), |(offset, end)| (offset, Some(end)));
                spec.task_offsets.insert(parse_task(name), offset.parse().unwrap());
                spec.task_end_offsets.extend(end.map(|end| (parse_task(name), end.parse().unwrap())));
            }
            (_, word) => {
                let (id, partition) = parse_task(word);
                let set = match role {
                    "active" => &mut spec.active,
                    "standby" => &mut spec.standby,
                    "pending" => &mut pending,
                    _ => &mut spec.warmup,
                };
                set.insert(&id, partition);
            }
        }
    }
    pending.extend(&spec.active);
    let target = Tasks { active: pending, standby: spec.standby.clone(), warmup: spec.warmup.clone() };
    spec.target = Some(target).filter(|target| !target.is_empty());
}
