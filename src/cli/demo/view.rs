//! What the demo prints of its group.

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{GroupDetails, GroupState, Partitions, Tasks};

/// The end of the name of the metric that counts streams groups by state.
pub(super) const METRIC: &str = "streams_group_count";

/// The state and the assignment of the group, as the broker describes them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    /// `None` if the group does not exist.
    pub(super) state: Option<GroupState>,
    members: BTreeMap<String, Tasks>,
}

impl View {
    pub(super) fn of(details: &GroupDetails) -> Self {
        let members = details.members.iter().map(|member| {
            (member.member_id.clone(), member.streams.as_ref().map(|it| it.tasks.clone()).unwrap_or_default())
        });
        Self { state: Some(details.group.state), members: members.collect_map() }
    }

    /// Whether the group is stable, and its members have these numbers of active tasks.
    pub(super) fn is_stable_with(&self, task_counts: &[usize]) -> bool {
        let counts = self.members.values().map(|tasks| tasks.active.values().flatten().count());
        self.state == Some(GroupState::Stable) && counts.eq(task_counts.iter().copied())
    }

    /// Formats the view with its sample from `metrics`. Returns `None` if no group is counted in this state.
    pub(super) fn line(&self, metrics: &str) -> Option<String> {
        let state = self.state?;
        let label = if state == GroupState::NotReady { "not_ready".to_owned() } else { state.name().to_lowercase() };
        let series = format!("{METRIC}{{state=\"{label}\"}}");
        let count = metrics.lines().find_map(|line| Some(line.split_once(&series)?.1.trim()))?;
        let count = count.parse::<u64>().ok().filter(|count| *count > 0)?;

        let members: Vec<String> = self.members.iter().map(|(id, tasks)| member_text(id, tasks)).collect();
        let members = if members.is_empty() { "no members".to_owned() } else { printable(&members.join("; ")) };
        Some(format!("{:<11}  {:<42}  {members}", state.name(), format!("{series} {count}")))
    }
}

fn member_text(id: &str, tasks: &Tasks) -> String {
    let roles = [("runs", &tasks.active), ("warms up", &tasks.warmup)];
    let roles = roles.into_iter().map(|(verb, tasks)| (verb, task_names(tasks))).filter(|(_, names)| !names.is_empty());
    let roles: Vec<String> = roles.map(|(verb, names)| format!("{verb} {}", names.join(" "))).collect();
    format!("{id} {}", if roles.is_empty() { "waits".to_owned() } else { roles.join(" and ") })
}

fn task_names(tasks: &Partitions) -> Vec<String> {
    let mut names = Vec::new();
    for (subtopology, partitions) in tasks {
        names.extend(partitions.iter().map(|partition| format!("{subtopology}_{partition}")));
    }
    names.sort_unstable();
    names
}
