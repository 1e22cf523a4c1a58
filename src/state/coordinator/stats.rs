//! The part of a group's description that is cheap enough to sample for all groups: its state, its likely problems and
//! its position in each partition.
//!
//! A scan of all groups returns one page at a time, so that heartbeats can be processed between pages.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use streamkeeper_base::config::OffsetReset;
use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{
    GroupId, MemberId, MetadataImage, ProducerId, ShareProgress, TimestampMs, TopicId, TopicImage, TopicPartition,
};

use super::members::config::group_config;
use super::members::departures::Stall;
use super::members::findings::{Findings, NameSample};
use super::members::history::Totals;
use super::members::membership::{Assignee, Membership, Summary};
use super::offsets::fence::Members;
use super::streams::LostState;
use super::streams::stats::Health;
use super::{Coordinator, Group, GroupKind, GroupLabel, GroupType, Soft, classic, consumer, share, streams};
use crate::Env;

/// The target weight of a page. A page ends as soon as the total `GroupStats::weight` of its groups reaches it.
const PAGE_WEIGHT: usize = 2_000;
/// The weight of a position without an offset, whose start the caller has to look up.
const UNCOMMITTED_WEIGHT: usize = 3;

/// The statistics of some groups.
#[derive(Debug, Default)]
pub struct StatsPage {
    /// Sorted by group id.
    pub groups: Vec<GroupStats>,
    /// Whether more groups follow this page.
    pub has_more: bool,
    /// The number of open transactions. The runtime sets it on the first page.
    pub open_transaction_count: usize,
    /// The wall-clock time at which the oldest of them started.
    pub oldest_transaction_start: Option<TimestampMs>,
}

/// The statistics of one group.
#[derive(Debug)]
pub struct GroupStats {
    pub id: GroupId,
    pub label: GroupLabel,
    pub membership: Membership,
    /// How long the group has been unstable (neither stable nor empty), or `None` if it is stable or empty.
    pub unstable_ms: Option<i64>,
    /// Empty unless the group is a streams group.
    pub health: Health,
    pub findings: Findings,
    pub holds: Holds,
    /// Whether the group's type and assignor let it obey its holds.
    pub obeys_holds: bool,
    /// The number of offsets that were not stored, because they would have undone a reset.
    pub ignored_commit_count: u64,
    pub totals: Totals,
    /// The topics that the group reads, sorted by name.
    pub inputs: Vec<InputTopic>,
    /// Whether this is a share group that starts at the log start offset where it has no start offset yet.
    pub starts_at_earliest: bool,
    /// The estimated cost of collecting these statistics, where one offset costs 1.
    pub weight: usize,
}

/// A topic that a group reads.
#[derive(Debug)]
pub struct InputTopic {
    pub topic: Arc<TopicImage>,
    /// One for each existing partition that is assigned or has a committed offset, sorted by partition.
    pub positions: Vec<Position>,
}

/// A group's position in one partition.
#[derive(Clone, Debug, Default)]
pub struct Position {
    pub partition: i32,
    /// The committed offset, or the start offset for a share group.
    pub offset: Option<i64>,
    /// The wall-clock time of the commit.
    pub committed_at: Option<TimestampMs>,
    /// The producer whose open transaction is about to replace `offset`.
    pub pending_producer: Option<ProducerId>,
    /// The number of records from `offset` on that a share group has already completed.
    pub completed_count: i64,
    /// Never set in a share group.
    pub owner: Option<Arc<Owner>>,
}

/// The member to which partitions are assigned.
#[derive(Debug, PartialEq, Eq)]
pub struct Owner {
    pub member_id: MemberId,
    pub client_id: String,
    /// The address in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
}

impl Coordinator {
    /// Collects the page that starts after the group id `after`, or the first page. `share_progress` looks up a share
    /// group's progress, which the share partition state machine owns.
    pub fn stats(
        &self,
        soft: &Soft,
        env: &Env,
        after: Option<&GroupId>,
        share_progress: &dyn Fn(&str) -> Vec<ShareProgress>,
    ) -> StatsPage {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut page = StatsPage::default();
        let mut weight = 0;
        for (id, group) in self.groups.range::<GroupId, _>((from, Bound::Unbounded)) {
            if weight >= PAGE_WEIGHT {
                page.has_more = true;
                break;
            }
            let progress = if group.kind.group_type() == GroupType::Share { share_progress(id) } else { Vec::new() };
            let stats = GroupStats::of(id, group, soft, env, &progress);
            weight += stats.weight;
            page.groups.push(stats);
        }
        page
    }
}

impl GroupStats {
    pub(super) fn of(id: &GroupId, group: &Group, soft: &Soft, env: &Env, share_progress: &[ShareProgress]) -> Self {
        let Summary { membership, mut findings, assignees } = match &group.kind {
            GroupKind::Simple => Summary::default(),
            GroupKind::Classic(_) => classic::explain::summary(id, soft, env),
            GroupKind::Consumer(group) => consumer::explain::summary(id, group, soft, env),
            GroupKind::Share(group) => share::explain::summary(id, group, soft, env, share_progress),
            GroupKind::Streams(group) => streams::stats::summary(id, group, soft, env),
        };
        let holds = Holds::of(&env.image, id, env.wall());
        let members = Members { id, group, image: &env.image };
        let changes_assignment = holds.skips().count() < holds.0.len();
        let obeys_holds = !changes_assignment || members.claims(&soft.classic, &mut |_, _, _| false).is_some();
        if changes_assignment {
            findings.idle_members = NameSample::default();
        }
        findings.lost_state = LostState::of_group(id, group, env);
        findings.disconnected_members = soft.presence.disconnected_members(id);
        let is_current = |stall: &Stall| {
            let topic = env.image.topic_by_id(stall.partition.topic_id);
            topic.is_some_and(|topic| !stall.is_over(group.consumed_offset(topic, stall.partition), env.now))
        };
        findings.crash_loops = soft.histories(id).flat_map(|it| it.departures.loops()).filter(is_current).collect();
        let health =
            group.kind.as_streams().map(|group| streams::stats::health(id, group, soft, env)).unwrap_or_default();
        let assigned_count: usize = assignees.iter().map(|assignee| assignee.partitions.len()).sum();

        let mut positions = Positions { image: &env.image, topics: BTreeMap::new() };
        let mut starts_at_earliest = false;
        if group.kind.group_type() == GroupType::Share {
            positions.add_share_partitions(share_progress);
            let has_unread = share_progress.iter().any(|entry| entry.start_offset.is_none());
            starts_at_earliest =
                has_unread && group_config(env, id).share_auto_offset_reset.value() == OffsetReset::Earliest;
        } else {
            positions.add_committed(group);
            positions.add_assigned(assignees);
        }
        let inputs = positions.into_inputs();

        let costly_items = 1 + inputs.len() + membership.member_count;
        let cheap_items =
            assigned_count + findings.assigned_count + findings.missing_topics.count + health.offset_count();
        let weight_of = |position: &Position| if position.offset.is_some() { 1 } else { UNCOMMITTED_WEIGHT };
        let positions_weight: usize = inputs.iter().flat_map(|input| &input.positions).map(weight_of).sum();
        Self {
            id: id.clone(),
            label: soft.label(id, group),
            membership,
            unstable_ms: soft.unstable.since(id).map(|since| env.now.0 - since.0),
            health,
            findings,
            holds,
            obeys_holds,
            ignored_commit_count: soft.fences.get(id).map_or(0, |fence| fence.ignored_count),
            totals: soft.histories(id).next().map(|history| history.totals).unwrap_or_default(),
            inputs,
            starts_at_earliest,
            weight: 10 * costly_items + cheap_items + positions_weight,
        }
    }

    /// The group's positions with their topics, sorted by topic and partition.
    pub fn positions(&self) -> impl Iterator<Item = (&TopicImage, &Position)> {
        self.inputs.iter().flat_map(|input| input.positions.iter().map(|position| (&*input.topic, position)))
    }
}

impl InputTopic {
    pub fn has_offsets(&self) -> bool {
        self.positions.iter().any(|position| position.offset.is_some())
    }
}

/// Collects a group's positions in the partitions that exist. A committed position precedes an assigned one,
/// and takes its owner.
struct Positions<'a> {
    image: &'a MetadataImage,
    topics: BTreeMap<TopicId, InputTopic>,
}

impl Positions<'_> {
    fn add(&mut self, topic: &Arc<TopicImage>, positions: impl IntoIterator<Item = Position>) {
        let new_input = || InputTopic { topic: Arc::clone(topic), positions: Vec::new() };
        let exists = |position: &Position| (0..topic.partition_count).contains(&position.partition);
        self.topics.entry(topic.id).or_insert_with(new_input).positions.extend(positions.into_iter().filter(exists));
    }

    fn add_committed(&mut self, group: &Group) {
        for (key, offsets) in group.offsets.iter() {
            let Some(topic) = self.image.topic(&key.name).filter(|topic| key.refers_to(topic.id)) else { continue };
            // Clients commit -1 to indicate that they have no offset.
            let positions = offsets.filter(|committed| committed.offset >= 0).map(|committed| Position {
                partition: committed.partition,
                offset: Some(committed.offset),
                committed_at: Some(committed.commit_timestamp),
                pending_producer: Some(&group.pending)
                    .filter(|it| !it.is_empty())
                    .and_then(|it| it.producer_of(topic, committed.partition)),
                ..Position::default()
            });
            self.add(topic, positions);
        }
    }

    fn add_assigned(&mut self, assignees: Vec<Assignee<'_>>) {
        for Assignee { member_id, client_id, client_host, partitions } in assignees {
            let owner =
                Owner { member_id: member_id.clone(), client_id: client_id.into(), client_host: client_host.into() };
            let owner = Arc::new(owner);
            let to_position = |id: &TopicPartition| Position {
                partition: id.partition,
                owner: Some(Arc::clone(&owner)),
                ..Position::default()
            };
            for of_topic in partitions.chunk_by(|previous, next| previous.topic_id == next.topic_id) {
                let Some(topic) = of_topic.first().and_then(|id| self.image.topic_by_id(id.topic_id)) else { continue };
                self.add(topic, of_topic.iter().map(to_position));
            }
        }
    }

    fn add_share_partitions(&mut self, progress: &[ShareProgress]) {
        for entry in progress {
            let Some(topic) = self.image.topic_by_id(entry.partition.topic_id) else { continue };
            let offset = entry.start_offset;
            let offset_count = offset.map_or(0, |offset| entry.end_offset.saturating_sub(offset));
            let completed_count = offset_count.saturating_sub(entry.lag).max(0);
            let partition = entry.partition.partition;
            self.add(topic, [Position { partition, offset, completed_count, ..Position::default() }]);
        }
    }

    fn into_inputs(self) -> Vec<InputTopic> {
        let mut inputs: Vec<_> = self.topics.into_values().filter(|input| !input.positions.is_empty()).collect();
        for input in &mut inputs {
            input.positions.sort_by_key(|position| position.partition);
            input.positions.dedup_by(|next, kept| {
                let is_same = next.partition == kept.partition;
                if is_same && kept.owner.is_none() {
                    kept.owner = next.owner.take();
                }
                is_same
            });
        }
        inputs.sort_by(|first, second| first.topic.name.cmp(&second.topic.name));
        inputs
    }
}
