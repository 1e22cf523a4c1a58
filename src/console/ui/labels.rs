//! The names and badges of Kafka Streams instances. The broker assigns them, so all viewers see the same ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};

use serde::{Deserialize, Serialize};
use streamkeeper_state::coordinator::GroupDescription;

use crate::members::instance_name;

/// The number of recently viewed groups whose labels are kept.
const GROUPS_MAX: usize = 32;
/// A group reuses the letter of a departed instance once it has used this many.
const LETTER_COUNT: usize = 26;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Label {
    /// Selects the letter and the color of the badge.
    index: usize,
    /// No two running instances of a group have the same name.
    name: String,
}

/// The labels by group and process id, the most recently viewed group first. Clients choose the ids, so only their hashes
/// are kept.
#[derive(Default)]
pub(super) struct Labels {
    groups: VecDeque<(u64, BTreeMap<u64, Label>)>,
    hasher: RandomState,
}

impl Labels {
    /// Returns the label of each member of a streams group.
    pub(super) fn of(&mut self, group: &GroupDescription) -> Vec<Label> {
        let Some(streams) = group.streams() else { return Vec::new() };
        let key = self.hasher.hash_one(group.id().as_str());
        let position = self.groups.iter().position(|(other, _)| *other == key);
        let known = position.and_then(|position| self.groups.remove(position)).unwrap_or_default().1;

        let processes: Vec<u64> =
            streams.members.iter().map(|member| self.hasher.hash_one(member.metadata.process_id.as_str())).collect();
        let names = group.members.iter().map(|member| instance_name(&member.client_id, &member.id));
        let labels = assign(known, &names.zip(processes.iter().copied()).collect());
        let of_members = processes.iter().filter_map(|process| labels.get(process).cloned()).collect();
        self.groups.push_front((key, labels));
        self.groups.truncate(GROUPS_MAX);
        of_members
    }
}

/// Adds labels for the `running` instances, each a name and a process, that have none.
fn assign(mut labels: BTreeMap<u64, Label>, running: &BTreeSet<(String, u64)>) -> BTreeMap<u64, Label> {
    let processes: BTreeSet<u64> = running.iter().map(|(_, process)| *process).collect();
    let departed = labels.iter().filter(|(process, _)| !processes.contains(process));
    let mut departed: BTreeMap<usize, u64> = departed.map(|(process, label)| (label.index, *process)).collect();
    let mut names: BTreeSet<String> = processes.iter().filter_map(|it| Some(labels.get(it)?.name.clone())).collect();
    for (name, process) in running {
        if labels.contains_key(process) {
            continue;
        }
        let mut index = labels.len();
        if index >= LETTER_COUNT
            && let Some((free_index, predecessor)) = departed.pop_first()
        {
            labels.remove(&predecessor);
            index = free_index;
        }
        let name = if names.insert(name.clone()) { name.clone() } else { format!("{name} #{}", index + 1) };
        labels.insert(*process, Label { index, name });
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_stay_with_their_processes_and_letters_are_reused_only_when_they_run_out() {
        let show = |labels: &BTreeMap<u64, Label>, process| (labels[&process].index, labels[&process].name.clone());
        let running = |processes: &[u64]| processes.iter().map(|process| ("shop".to_owned(), *process)).collect();
        let mut labels = assign(assign(BTreeMap::new(), &running(&[100])), &running(&[1, 100]));
        assert_eq!([show(&labels, 100), show(&labels, 1)], [(0, "shop".to_owned()), (1, "shop #2".to_owned())]);
        for process in 2..=26 {
            labels = assign(labels, &running(&[process, 100]));
        }
        assert_eq!([100, 25, 26].map(|process| show(&labels, process).0), [0, 25, 1]);
        assert_eq!(labels.len(), LETTER_COUNT);
    }

    #[test]
    fn name_has_neither_the_thread_nor_the_end_of_a_uuid() {
        let client_id = "shop-1b4e28ba-2fa1-11d2-883f-0016d3cca427-StreamThread-12-consumer";
        let names = [client_id, "é-1-StreamThread-1-consumer", "streamkeeper"].map(|id| instance_name(id, "first"));
        assert_eq!(names, ["shop-1b4e28ba", "é-1", "first"]);
    }
}
