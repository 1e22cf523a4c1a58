//! Recognizes the choices that Kafka leaves to the order of its hash tables.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper::types::ErrorCode;

use super::Case;
use crate::differential::history::Protocol;
use crate::differential::observation::{Group, Member, Observation, STABLE};
use crate::differential::request::{JOIN_EPOCH, Name, Partition, Partitions, Request};

pub fn votes_are_tied(case: &Case<'_>) -> bool {
    let kafka = &case.kafka.group;
    let names = kafka.members.keys().copied();
    if kafka.protocol != case.ours.group.protocol || !names.clone().eq(case.ours.group.members.keys().copied()) {
        return false;
    }
    if kafka.protocol == Some(Protocol::Consumer) {
        let votes = names.filter_map(|name| case.clients.server_assignor(name));
        return kafka.assignor != case.ours.group.assignor && is_tie(votes);
    }
    let protocols = |observation: &Observation| {
        let in_responses = observation.responses.iter().filter_map(|response| response.protocol.clone());
        (observation.group.assignor.clone(), in_responses.collect::<Vec<_>>())
    };
    let lists: Vec<_> = names.map(|name| case.clients.classic_protocols(name)).collect();
    let is_common = |protocol: &&str| lists.iter().all(|list| list.contains(protocol));
    let votes = lists.iter().filter_map(|list| list.iter().copied().find(is_common));
    kafka.protocol == Some(Protocol::Classic) && protocols(case.kafka) != protocols(case.ours) && is_tie(votes)
}

fn is_tie<'a>(votes: impl Iterator<Item = &'a str>) -> bool {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for vote in votes {
        *counts.entry(vote).or_default() += 1;
    }
    let most = counts.values().max();
    counts.values().filter(|count| Some(*count) == most).count() > 1
}

pub fn leaders_differ(case: &Case<'_>) -> bool {
    let leader = |observation: &Observation| observation.responses.iter().find_map(|response| response.leader);
    // The leader of a stable group starts a rebalance when it joins, and a follower does not.
    let joins_stable_group = matches!(case.request, Request::Join(_)) && case.before.is_classic_in(STABLE);
    let is_visible = leader(case.kafka) != leader(case.ours) || joins_stable_group;
    is_visible && case.before.protocol == Some(Protocol::Classic) && !has_known_leader(case)
}

/// Whether the leader that a response named last has been in the classic group ever since.
fn has_known_leader(case: &Case<'_>) -> bool {
    let mut groups_since = vec![&case.kafka.group];
    for (_, observation) in case.earlier.iter().rev() {
        groups_since.push(&observation.group);
        let Some(name) = observation.responses.iter().find_map(|response| response.leader) else { continue };
        let instance_id = observation.group.members.get(&name).and_then(|leader| leader.instance_id.as_deref());
        let has_leader = |group: &Group| match instance_id {
            Some(instance_id) => group.owner_of(instance_id).is_some(),
            None => group.members.contains_key(&name),
        };
        return groups_since.iter().all(|group| group.protocol == Some(Protocol::Classic) && has_leader(group));
    }
    false
}

pub fn uniform_targets_differ(case: &Case<'_>) -> bool {
    case.kafka.group.assignor == "uniform" && targets_differ(case, Shape::eq)
}

pub fn sticky_targets_differ(case: &Case<'_>) -> bool {
    // Kafka sometimes saves a move by leaving two members two tasks apart.
    let is_better_balanced =
        |kafka: &Shape, ours: &Shape| kafka.partitions == ours.partitions && ours.is_balanced() && !kafka.is_balanced();
    case.kafka.group.assignor == "sticky"
        && targets_differ(case, |kafka, ours| kafka == ours || is_better_balanced(kafka, ours))
}

/// Whether the step computed different target assignments whose shapes satisfy `are_alike`.
fn targets_differ(case: &Case<'_>, are_alike: impl Fn(&Shape, &Shape) -> bool) -> bool {
    let kafka = &case.kafka.group;
    let ours = &case.ours.group;
    let targets = |group: &Group| -> BTreeMap<Name, Partitions> {
        group.members.iter().map(|(name, member)| (*name, member.target.clone())).collect()
    };
    kafka.assignment_epoch > case.before.assignment_epoch
        && (kafka.epoch, kafka.assignment_epoch) == (ours.epoch, ours.assignment_epoch)
        && kafka.members.keys().eq(ours.members.keys())
        && targets(kafka) != targets(ours)
        && are_alike(&Shape::of(kafka, |member| &member.target), &Shape::of(ours, |member| &member.target))
}

/// What is left of an assignment when it does not matter which member has which partition.
#[derive(PartialEq)]
struct Shape {
    /// Each partition once for every member that has it.
    partitions: Vec<Partition>,
    /// The sorted numbers of active partitions per member.
    loads: Vec<usize>,
}

impl Shape {
    fn of(group: &Group, partitions_of: fn(&Member) -> &Partitions) -> Self {
        let assignments = || group.members.values().map(partitions_of);
        let mut partitions: Vec<Partition> = assignments().flatten().cloned().collect();
        partitions.sort();
        let mut loads: Vec<usize> =
            assignments().map(|partitions| partitions.iter().filter(|it| !it.is_standby).count()).collect();
        loads.sort_unstable();
        Self { partitions, loads }
    }

    fn is_balanced(&self) -> bool {
        self.loads.first().zip(self.loads.last()).is_none_or(|(least, most)| most - least <= 1)
    }
}

/// Nothing else in a share group depends on which member has which partition, so the history continues.
pub fn mask_share_assignments(case: &Case<'_>, ours: &mut Observation) {
    let kafka = &case.kafka.group;
    if kafka.protocol != Some(Protocol::Share) || !share_assignments_agree(kafka, &ours.group) {
        return;
    }
    for (member, in_kafka) in ours.group.members.values_mut().zip(kafka.members.values()) {
        member.assignment.clone_from(&in_kafka.assignment);
    }
    // A response includes the assignment if it has changed, which can be so in only one of the brokers.
    if let Some(heartbeat) = case.heartbeat(Protocol::Share)
        && let Some((kafka_response, our_response)) = case.responses()
        && our_response.error == ErrorCode::None
        && (our_response.assignment.is_some() || heartbeat.sender.epoch != JOIN_EPOCH)
    {
        ours.responses[0].assignment.clone_from(&kafka_response.assignment);
    }
}

fn share_assignments_agree(kafka: &Group, ours: &Group) -> bool {
    let is_valid = |member: &Member| member.assignment.iter().all(|partition| member.topics.contains(&partition.topic));
    if !ours.members.values().all(is_valid) {
        return false;
    }
    let is_complete = kafka.members.values().all(|member| member.epoch == kafka.epoch);
    if !is_complete {
        return true;
    }
    let kafka_shape = Shape::of(kafka, |member| &member.assignment);
    let our_shape = Shape::of(ours, |member| &member.assignment);
    let subscriptions: BTreeSet<_> = kafka.members.values().map(|member| &member.topics).collect();
    if subscriptions.len() == 1 {
        return kafka_shape == our_shape;
    }
    BTreeSet::from_iter(kafka_shape.partitions) == BTreeSet::from_iter(our_shape.partitions)
}
