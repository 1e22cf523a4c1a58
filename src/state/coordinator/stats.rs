//! Read-only statistics about groups of all types, for metrics and the web UI.
//!
//! A scan of all groups returns one page at a time, so that heartbeats can be processed between pages.

use std::ops::Bound;
use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MetadataImage, ShareProgress, TopicImage};

use super::members::findings::Findings;
use super::members::membership::Membership;
use super::streams::stats::{Health, StreamsDetails};
use super::{Coordinator, Group, GroupExplanation, GroupKind, GroupLabel, Soft, classic, consumer, share, streams};
use crate::Env;

/// The target weight of a page. A page ends as soon as the total `GroupStats::weight` of its groups reaches it.
const PAGE_WEIGHT: usize = 2_000;

/// Looks up a share group's progress, which the share partition state machine owns.
type ShareProgressFn<'a> = &'a dyn Fn(&str) -> Vec<ShareProgress>;
/// A group's positions, by topic.
type Positions = Vec<(Arc<TopicImage>, Vec<Position>)>;

/// Selects the groups to collect statistics for.
#[derive(Clone, Debug)]
pub enum StatsQuery {
    /// The page that starts after this group id, or the first page.
    After(Option<GroupId>),
    /// A single group, with its details.
    Group(GroupId),
}

/// The reply to a `StatsQuery`.
#[derive(Debug, Default)]
pub struct StatsPage {
    /// Sorted by group id.
    pub groups: Vec<GroupStats>,
    /// Whether more groups follow this page.
    pub has_more: bool,
    pub details: Option<GroupDetails>,
}

/// Information that is only returned when a single group is queried.
#[derive(Debug)]
pub struct GroupDetails {
    pub explained: GroupExplanation,
    pub streams: Option<StreamsDetails>,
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
    /// The group's positions in the topics that exist.
    pub positions: Positions,
}

/// A group's position in one partition.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub partition: i32,
    /// The committed offset, or the start offset for a share group.
    pub offset: i64,
    /// The number of records from `offset` on that a share group has already completed.
    pub completed_count: i64,
}

impl GroupStats {
    /// The estimated cost of collecting these statistics, where one offset costs 1.
    pub fn weight(&self) -> usize {
        let costly_items = 1 + self.positions.len() + self.membership.member_count;
        let cheap_items =
            self.findings.assigned_count + self.findings.missing_topics.count + self.health.offset_count();
        let offset_count: usize = self.positions.iter().map(|(_, positions)| positions.len()).sum();
        10 * costly_items + cheap_items + offset_count
    }
}

impl Coordinator {
    /// Collects the statistics of the selected groups.
    pub fn stats(&self, soft: &Soft, env: &Env, query: &StatsQuery, share_progress: ShareProgressFn<'_>) -> StatsPage {
        match query {
            StatsQuery::After(after) => self.stats_page(soft, env, after.as_ref(), share_progress),
            StatsQuery::Group(id) => self.stats_with_details(soft, env, id, share_progress),
        }
    }

    fn stats_page(
        &self,
        soft: &Soft,
        env: &Env,
        after: Option<&GroupId>,
        share_progress: ShareProgressFn<'_>,
    ) -> StatsPage {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut page = StatsPage::default();
        let mut weight = 0;
        for (id, group) in self.groups.range::<GroupId, _>((from, Bound::Unbounded)) {
            if weight >= PAGE_WEIGHT {
                page.has_more = true;
                break;
            }
            let stats = group_stats(id, group, soft, env, share_progress);
            weight += stats.weight();
            page.groups.push(stats);
        }
        page
    }

    fn stats_with_details(
        &self,
        soft: &Soft,
        env: &Env,
        id: &GroupId,
        share_progress: ShareProgressFn<'_>,
    ) -> StatsPage {
        let Some(group) = self.groups.get(id) else { return StatsPage::default() };
        let streams = group.kind.as_streams().map(|group| streams::stats::details(id, group, soft, env));
        let (mut explained, _) = self.explain(soft, env, id);
        if let GroupExplanation::Share(explained) = &mut explained {
            explained.progress = share_progress(id);
        }
        StatsPage {
            groups: vec![group_stats(id, group, soft, env, share_progress)],
            has_more: false,
            details: Some(GroupDetails { explained, streams }),
        }
    }
}

fn group_stats(id: &GroupId, group: &Group, soft: &Soft, env: &Env, share_progress: ShareProgressFn<'_>) -> GroupStats {
    let membership = match &group.kind {
        GroupKind::Simple => Membership::default(),
        GroupKind::Share(group) => share::explain::membership(group),
        GroupKind::Classic(_) => classic::explain::membership(id, soft, env),
        GroupKind::Consumer(group) => consumer::explain::membership(group),
        GroupKind::Streams(group) => streams::stats::membership(group),
    };
    let findings = match &group.kind {
        GroupKind::Simple => Findings::default(),
        GroupKind::Share(group) => share::explain::findings(id, group, soft, env),
        GroupKind::Classic(_) => classic::explain::findings(id, soft, env),
        GroupKind::Consumer(group) => consumer::explain::findings(id, group, soft, env),
        GroupKind::Streams(group) => streams::stats::findings(id, group, soft, env),
    };
    let health = match group.kind.as_streams() {
        Some(group) => streams::stats::health(id, group, soft, env),
        None => Health::default(),
    };

    let mut positions = match group.kind {
        GroupKind::Share(_) => share_positions(&share_progress(id), &env.image),
        _ => committed_positions(group, &env.image),
    };
    positions.retain(|(_, topic_positions)| !topic_positions.is_empty());

    GroupStats {
        id: id.clone(),
        label: soft.label(id, group),
        membership,
        unstable_ms: soft.unstable.since(id).map(|since| env.now.0 - since.0),
        health,
        findings,
        positions,
    }
}

fn committed_positions(group: &Group, image: &MetadataImage) -> Positions {
    let mut positions = Positions::new();
    for (key, offsets) in group.offsets.iter() {
        let Some(topic) = image.topic(&key.name) else { continue };
        if !key.refers_to(topic.id) {
            continue;
        }
        // Clients commit -1 to indicate that they have no offset.
        let valid_offsets = offsets
            .filter(|committed| committed.offset >= 0 && (0..topic.partition_count).contains(&committed.partition));
        let new_positions = valid_offsets.map(|committed| Position {
            partition: committed.partition,
            offset: committed.offset,
            completed_count: 0,
        });
        match positions.last_mut() {
            Some((last, topic_positions)) if last.id == topic.id => topic_positions.extend(new_positions),
            _ => positions.push((Arc::clone(topic), new_positions.collect())),
        }
    }
    positions
}

fn share_positions(progress: &[ShareProgress], image: &MetadataImage) -> Positions {
    let mut positions = Positions::new();
    for entries in progress.chunk_by(|previous, next| previous.topic == next.topic) {
        let first = entries.first().expect("a chunk is never empty");
        let Some(topic) = image.topic(&first.topic) else { continue };
        positions.push((Arc::clone(topic), entries.iter().filter_map(share_position).collect()));
    }
    positions
}

/// The position of a share partition, or `None` if it has no start offset yet.
fn share_position(entry: &ShareProgress) -> Option<Position> {
    let offset = entry.start_offset?;
    let completed_count = entry.end_offset.saturating_sub(offset).saturating_sub(entry.lag).max(0);
    Some(Position { partition: entry.partition.partition, offset, completed_count })
}
