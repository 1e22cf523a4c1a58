//! Tests the invariants of every assignment and the additional guarantees of each assignor.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use streamkeeper_base::config::ConsumerAssignor;
use streamkeeper_base::types::{CollectMap, MemberId, Rng, TopicId};

use super::{Assignment, GroupSpec, MemberSpec, RANGE, UNIFORM, assign, preferred};
use crate::coordinator::consumer::Partitions;

/// A group's topics, subscriptions and previous assignment.
struct Group {
    topics: BTreeMap<TopicId, i32>,
    members: BTreeMap<MemberId, BTreeSet<TopicId>>,
    previous_assignment: Assignment,
}

fn topic(number: u8) -> TopicId {
    TopicId::from_bytes([number; 16])
}

impl Group {
    fn new(topics: &[i32], members: &[(&str, &[u8])]) -> Self {
        let members = members
            .iter()
            .map(|(id, subscribed)| (MemberId::from(*id), subscribed.iter().map(|number| topic(*number)).collect()));
        let topics = (1..).zip(topics).map(|(number, count)| (topic(number), *count));
        Self { topics: topics.collect_map(), members: members.collect_map(), previous_assignment: Assignment::new() }
    }

    /// Computes and checks a new assignment, then stores it as the previous one.
    fn assign(&mut self, assignor: &str) -> Assignment {
        let members = self.members.iter().map(|(id, subscribed)| {
            let instance_id = id.strip_prefix("static-");
            (
                id,
                MemberSpec {
                    instance_id,
                    subscribed: Arc::new(subscribed.clone()),
                    assigned: self.previous_assignment.get(id),
                },
            )
        });
        let subscribed_topics: BTreeSet<&TopicId> = self.members.values().flatten().collect();
        let topics =
            self.topics.iter().filter(|(id, _)| subscribed_topics.contains(id)).map(|(id, count)| (*id, *count));
        let spec = GroupSpec { members: members.collect_map(), topics: topics.collect_map() };
        let assignment = assign(assignor, &spec);
        assert_eq!(assignment, assign(assignor, &spec), "the assignor is deterministic");
        self.check(&assignment);
        self.previous_assignment.clone_from(&assignment);
        assignment
    }

    /// Asserts that every subscribed partition has exactly one owner and that the owner subscribes to its topic.
    fn check(&self, assignment: &Assignment) {
        assert!(assignment.keys().eq(self.members.keys()));
        let mut owned = BTreeSet::new();
        for (id, partitions) in assignment {
            for (topic, partition) in partitions.iter() {
                assert!(self.members[id].contains(topic), "{id} does not subscribe to {topic}");
                assert!(owned.insert((*topic, partition)), "{topic} {partition} has two owners");
            }
        }
        let expected =
            self.topics.iter().filter(|(id, _)| self.members.values().any(|subscribed| subscribed.contains(id)));
        let expected_partitions: BTreeSet<_> =
            expected.flat_map(|(id, count)| (0..*count).map(move |partition| (*id, partition))).collect();
        assert_eq!(owned, expected_partitions);
    }
}

/// Formats an assignment as `a 1:0,1 2:0; b 1:2`, with topics identified by number.
fn format_assignment(assignment: &Assignment) -> String {
    let mut text = String::new();
    for (id, partitions) in assignment {
        let _ = write!(text, "{}{id}", if text.is_empty() { "" } else { "; " });
        for (topic, partitions) in partitions.by_key() {
            let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            let _ = write!(text, " {}:{}", topic.to_bytes()[0], partitions.join(","));
        }
    }
    text
}

fn sizes(assignment: &Assignment) -> Vec<usize> {
    assignment.values().map(Partitions::len).collect()
}

fn moved_partition_count(before: &Assignment, after: &Assignment) -> usize {
    let lost = |(id, partitions): (&MemberId, &Partitions)| {
        after.get(id).map_or(0, |after| partitions.difference(after).len())
    };
    before.iter().map(lost).sum()
}

#[test]
fn range_assigns_contiguous_co_partitioned_ranges() {
    let mut group = Group::new(&[5, 2, 5], &[("a", &[1, 2, 3]), ("b", &[1, 2, 3]), ("static-c", &[1, 2, 3])]);
    assert_eq!(format_assignment(&group.assign(RANGE)), "a 1:2,3 2:1 3:2,3; b 1:4 3:4; static-c 1:0,1 2:0 3:0,1");
    group.members.insert("d".into(), BTreeSet::from([topic(2)]));
    assert_eq!(format_assignment(&group.assign(RANGE)), "a 1:2,3 2:1 3:2,3; b 1:4 3:4; d; static-c 1:0,1 2:0 3:0,1");
}

#[test]
fn uniform_moves_only_the_partitions_needed_for_balance() {
    let mut group = Group::new(&[4, 3], &[("a", &[1, 2]), ("b", &[1, 2])]);
    let first = group.assign(UNIFORM);
    assert_eq!(sizes(&first), [4, 3]);
    group.members.insert("c".into(), BTreeSet::from([topic(1), topic(2)]));
    let second = group.assign(UNIFORM);
    assert_eq!((sizes(&second), moved_partition_count(&first, &second)), (vec![3, 2, 2], 2));
    // A member that already has the extra partition keeps it.
    group.members.remove("a");
    let third = group.assign(UNIFORM);
    assert_eq!((sizes(&third), moved_partition_count(&second, &third)), (vec![4, 3], 0));
}

#[test]
fn uniform_spreads_each_topic() {
    let counts = |assignment: &Assignment| -> Vec<Vec<usize>> {
        assignment.values().map(|it| (1..=3).map(|number| it.of_key(&topic(number)).len()).collect()).collect()
    };
    let mut group = Group::new(&[6, 6, 6, 0], &[("a", &[1, 2, 3]), ("b", &[1, 2, 3])]);
    let first = group.assign(UNIFORM);
    group.members.insert("c".into(), (1..=3).map(topic).collect());
    let second = group.assign(UNIFORM);
    assert_eq!((counts(&second), moved_partition_count(&first, &second)), (vec![vec![2; 3]; 3], 6));

    let mut mixed = Group::new(&[6, 6, 6, 3], &[("a", &[1, 2, 3]), ("b", &[1, 2, 3]), ("c", &[1, 2, 3]), ("d", &[4])]);
    mixed.previous_assignment = ["a", "b", "c"]
        .into_iter()
        .zip(1..)
        .map(|(id, number)| (id.into(), (0..6).map(|partition| (topic(number), partition)).collect()))
        .collect();
    assert_eq!(counts(&mixed.assign(UNIFORM)), [[2; 3], [2; 3], [2; 3], [0; 3]]);
}

#[test]
fn uniform_balances_as_far_as_subscriptions_allow() {
    let mut group = Group::new(&[6, 2], &[("a", &[1]), ("b", &[1, 2]), ("c", &[2])]);
    assert_eq!(sizes(&group.assign(UNIFORM)), [3, 3, 2]);
    group.members.insert("c".into(), BTreeSet::from([topic(1), topic(2)]));
    let before = group.previous_assignment.clone();
    let after = group.assign(UNIFORM);
    assert_eq!(
        (sizes(&after), moved_partition_count(&before, &after)),
        (vec![3, 3, 2], 2),
        "one swap spreads both topics"
    );
    // Only `b` and `c` can take the new partitions of topic 2, so they pass partitions of topic 1 to `a`.
    group.topics.insert(topic(2), 9);
    assert_eq!(sizes(&group.assign(UNIFORM)), [5, 5, 5]);
}

#[test]
fn random_groups_get_a_valid_and_balanced_assignment() {
    for seed in 0..300 {
        let mut rng = Rng::from_seed(seed);
        let mut below = |bound: u64| i32::try_from(rng.below(bound)).unwrap();
        let is_homogeneous = below(2) == 0;
        let mut group = Group::new(&[], &[]);
        for _ in 0..6 {
            let number = u8::try_from(below(5)).unwrap() + 1;
            group.topics.insert(topic(number), below(9));
            let id = MemberId::from(format!("{}{}", if below(3) == 0 { "static-" } else { "" }, below(7)));
            let chosen = (1..=5).filter(|_| is_homogeneous || below(2) == 0).map(topic);
            let subscribed: BTreeSet<TopicId> = chosen.filter(|id| group.topics.contains_key(id)).collect();
            if below(4) == 0 {
                group.members.pop_first();
            }
            group.members.insert(id, subscribed);
            if is_homogeneous {
                let all: BTreeSet<TopicId> = group.topics.keys().copied().collect();
                group.members.values_mut().for_each(|subscribed| subscribed.clone_from(&all));
            }
            let before = group.previous_assignment.clone();
            let after = group.assign(if below(4) == 0 { RANGE } else { UNIFORM });
            if is_homogeneous && after == group.previous_assignment && before == after {
                continue;
            }
            let uniform = group.assign(UNIFORM);
            let sizes = sizes(&uniform);
            if is_homogeneous {
                assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1, "seed {seed}: {sizes:?}");
                for id in group.topics.keys() {
                    let counts = || uniform.values().map(|partitions| partitions.of_key(id).len());
                    assert!(counts().max().unwrap() - counts().min().unwrap() <= 1, "seed {seed}: topic {id}");
                }
            }
            // If member `id` subscribes to the topic of any partition that `other` owns, `other` has at most one more
            // partition than `id`.
            for (id, partitions) in &uniform {
                for (other, other_partitions) in &uniform {
                    let could_take = other_partitions.iter().any(|(topic, _)| group.members[id].contains(topic));
                    assert!(
                        !could_take || other_partitions.len() <= partitions.len() + 1,
                        "seed {seed}: {id} from {other}"
                    );
                }
            }
            assert_eq!(group.assign(UNIFORM), uniform, "seed {seed}: a balanced assignment does not change");
        }
    }
}

#[test]
fn the_assignor_with_most_votes_wins_and_the_first_offered_breaks_a_tie() {
    let offered = [ConsumerAssignor::Uniform, ConsumerAssignor::Range];
    let preferred = |requested: &[Option<&str>]| preferred(&offered, requested.iter().copied()).name();
    assert_eq!(preferred(&[]), "uniform");
    assert_eq!(preferred(&[None, Some("range"), None]), "range");
    assert_eq!(preferred(&[Some("range"), Some("uniform")]), "uniform");
    assert_eq!(preferred(&[Some("range"), Some("uniform"), Some("range")]), "range");
    assert_eq!(preferred(&[Some("gone")]), "uniform");
}
