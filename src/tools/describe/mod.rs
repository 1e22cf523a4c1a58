//! `--describe`: shows the offsets, members or state of groups, or the topology of a streams group.

mod consumer;
mod share;
mod streams;

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_client::admin::{
    ByGroup, ByPartition, CommittedOffset, GroupDetails, Isolation, ListedOffset, Node, OffsetSpec, Partitions,
    ShareOffset, TopicPartition,
};

use super::command::Session;
use super::group_lookup::not_found;
use super::group_options::{MEMBERS, STATE, TOPOLOGY, VERBOSE};
use super::style::Style;
use super::table::Cell;
use super::{GroupTool, ToolError, advice};

/// How many groups have their offsets in memory at a time.
const GROUPS_PER_FETCH: usize = 32;

/// The view that the options select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum View {
    Offsets,
    Members,
    State,
    Topology,
}

/// The offsets of several groups, which are fetched together.
#[derive(Debug, Default)]
struct Offsets {
    committed: ByGroup<BTreeMap<TopicPartition, CommittedOffset>>,
    share: ByGroup<BTreeMap<TopicPartition, ShareOffset>>,
    /// The partitions that each streams group consumes.
    sources: BTreeMap<String, BTreeSet<TopicPartition>>,
    earliest: ByPartition<ListedOffset>,
    latest: ByPartition<ListedOffset>,
}

/// Describes the selected groups, sorted by type and id. Each type has its own columns.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    let options = &session.options;
    let views = [(MEMBERS, View::Members), (STATE, View::State), (TOPOLOGY, View::Topology)];
    let view = views.into_iter().find(|(name, _)| options.has(*name)).map_or(View::Offsets, |(_, view)| view);
    let verbose = options.has(VERBOSE);

    let mut group_ids = session.group_ids().await?;
    group_ids.sort_unstable();
    let described = session.describe(&group_ids).await?;
    let mut groups_by_tool: BTreeMap<GroupTool, Vec<GroupDetails>> = BTreeMap::new();
    for (group_id, details) in described {
        let Some(details) = details else {
            // Kafka's tools stop at the first missing group.
            match not_found(&group_id) {
                ToolError::Failed(failure) if session.options.style == Style::Native => {
                    let message = session.explain(failure).await;
                    session.output.failure(message);
                    continue;
                }
                error => return Err(error),
            }
        };
        groups_by_tool.entry(GroupTool::for_group(&details)).or_default().push(details);
    }

    // Streams groups come first, because only their tables do not start with a blank line.
    for (tool, groups) in groups_by_tool.into_iter().rev() {
        session.tool = tool;
        let describe = match tool {
            GroupTool::Share => share::describe,
            GroupTool::Streams => streams::describe,
            GroupTool::Consumer | GroupTool::Groups => consumer::describe,
        };
        for groups in groups.chunks(GROUPS_PER_FETCH) {
            let mut offsets =
                if view == View::Offsets { Offsets::fetch(session, groups).await? } else { Offsets::default() };
            for group in groups {
                describe(&mut session.output, group, view, verbose, &mut offsets)?;
                session.output.flush_if_large()?;
            }
        }
    }
    Ok(())
}

impl Offsets {
    async fn fetch(session: &mut Session, groups: &[GroupDetails]) -> Result<Self, ToolError> {
        let group_ids: Vec<&str> = groups.iter().map(|group| group.group.group_id.as_str()).collect();
        if session.tool == GroupTool::Share {
            let share = session.admin.share_group_offsets(&group_ids, None).await?;
            return Ok(Self { share, ..Self::default() });
        }
        let committed = session.admin.committed_offsets(&group_ids, None).await?;
        let mut offsets = Self { committed, ..Self::default() };
        let mut partitions: BTreeSet<TopicPartition> = BTreeSet::new();
        if session.tool == GroupTool::Streams {
            offsets.sources = streams::source_partitions(session, groups).await?;
            // If the topology is no longer known, fall back to the partitions that have committed offsets.
            for (group_id, sources) in &mut offsets.sources {
                if sources.is_empty()
                    && let Some(Ok(committed)) = offsets.committed.get(group_id)
                {
                    sources.extend(committed.keys().cloned());
                }
            }
            partitions.extend(offsets.sources.values().flatten().cloned());
            offsets.earliest = list_offsets(session, &partitions, OffsetSpec::Earliest).await?;
        } else {
            for committed in offsets.committed.values().filter_map(|result| result.as_ref().ok()) {
                partitions.extend(committed.keys().cloned());
            }
            let members = groups.iter().flat_map(|group| &group.members);
            partitions.extend(members.flat_map(|member| assigned_partitions(&member.assignment)));
        }
        offsets.latest = list_offsets(session, &partitions, OffsetSpec::Latest).await?;
        Ok(offsets)
    }

    fn take_committed(&mut self, group_id: &str) -> Result<BTreeMap<TopicPartition, CommittedOffset>, ToolError> {
        Ok(self.committed.remove(group_id).transpose()?.unwrap_or_default())
    }
}

/// Lists the earliest or latest offsets of partitions. A partition that no longer exists gets an error instead of an
/// offset.
async fn list_offsets(
    session: &mut Session,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<ByPartition<ListedOffset>, ToolError> {
    let specs = partitions.iter().map(|partition| (partition.clone(), spec)).collect_map();
    let listed = session.admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
    // The table is still printed, without the lag of these partitions.
    let mut errors = listed.values().filter_map(|result| result.as_ref().err());
    if let Some(error) = errors.find(|error| !error.is_unknown_topic())
        && let Err(error) = session.output.deviate(None, advice::admin_error(error))
    {
        session.output.failure(error);
    }
    Ok(listed)
}

fn assigned_partitions(assignment: &Partitions) -> BTreeSet<TopicPartition> {
    let mut partitions = BTreeSet::new();
    for (topic, indexes) in assignment {
        partitions.extend(indexes.iter().map(|index| TopicPartition::new(topic.as_str(), *index)));
    }
    partitions
}

fn offset_of(listed: &ByPartition<ListedOffset>, partition: &TopicPartition) -> Option<i64> {
    listed.get(partition).and_then(|listed| listed.as_ref().ok()).and_then(ListedOffset::found)
}

/// Formats the coordinator as `host:port (id)`. The spacing differs between Kafka's tools.
fn coordinator_cell(group: &GroupDetails, spacing: &str) -> Cell {
    let name = |node: &Node| format!("{}{spacing}({})", node.address(), node.id);
    group.group.coordinator.as_ref().map(name).into()
}

fn partition_count(assignment: &Partitions) -> usize {
    assignment.values().map(Vec::len).sum()
}

/// Formats an assignment as `orders:0,1;payments:0`.
fn assignment_cell(assignment: &Partitions) -> Cell {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| format!("{topic}:{}", join_sorted(partitions));
    let topics: Vec<String> = assignment.iter().filter(|(_, partitions)| !partitions.is_empty()).map(topic).collect();
    if topics.is_empty() { Cell::Missing } else { topics.join(";").into() }
}

fn join_sorted(partitions: &[i32]) -> String {
    let mut partitions = partitions.to_vec();
    partitions.sort_unstable();
    partitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
