//! `streamkeeper groups copy-offsets` with a target cluster: copies a group's offsets to a cluster that `MirrorMaker` 2
//! replicates its topics to.
//!
//! The same record has different offsets in the two clusters. `MirrorMaker` stores only some pairs of offsets, which
//! cannot give an exact result, so this command compares the records themselves. [`align`] and [`search`] do that
//! without I/O. Every check runs before the only write, which is one offset commit on the target.

mod align;
pub(super) mod options;
mod partitions;
mod scan;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use streamkeeper_client::admin::{
    CommittedOffset, GroupDetails, GroupState, GroupType, OffsetChange, Offsets, TopicPartition,
};

use self::align::Translation;
use self::partitions::{OPEN_TRANSACTION, Pair};
use self::search::Side;
use super::command::Session;
use super::common_options::TOPIC;
use super::group_lookup::{check_inactive, not_found};
use super::group_options::{DRY_RUN, FROM, TARGET_TOPIC_PREFIX, TO};
use super::internal_topics::{Application, Ownership, is_named_internal};
use super::output::{Format, Output};
use super::scope::{TopicArgument, parse_topics};
use super::style::Style;
use super::table::{Cell, Table, Width};
use super::transfer::{check_and_write, select};
use super::{GroupTool, ToolError, connection, internal_topics};

/// The two clusters and the group in each.
struct Clusters<'a> {
    source: &'a mut Session,
    target: Session,
    from: String,
    to: String,
    /// The prefix that the mirror adds to topic names.
    prefix: String,
    scan_limit: i64,
}

/// The result for one partition.
struct Row {
    pair: Pair,
    committed: CommittedOffset,
    translation: Translation,
}

/// Copies the offsets of a group to the target cluster.
pub(super) async fn copy(session: &mut Session) -> Result<(), ToolError> {
    let topics = parse_topics(session.options.values(TOPIC))?;
    let mut clusters = Clusters::connect(session).await?;
    let group = clusters.check_groups().await?;
    let all_offsets = committed_offsets(clusters.source, &clusters.from).await?;
    let mut offsets = select(clusters.source, &clusters.from, all_offsets.clone(), &topics).await?;
    let internal = if topics.is_empty() { clusters.internal_partitions(&group).await? } else { BTreeSet::new() };

    let partitions = offsets.keys().chain(&internal).cloned().collect();
    let mut rows = Vec::new();
    for pair in clusters.pairs(&partitions).await? {
        let committed = offsets.remove(&pair.source);
        let offset = committed.as_ref().map_or(pair.source_log.end, |committed| committed.offset);
        let translation = clusters.translate(&pair, offset).await?;
        if internal.contains(&pair.source) {
            check_internal(&pair, committed.is_some(), translation)?;
        }
        if let Some(committed) = committed {
            rows.push(Row { pair, committed, translation });
        }
    }
    // Reading may have taken a while, so check the groups again.
    clusters.check_groups().await?;
    // Compare the offsets too. A consumer that assigns its own partitions is not a member of its group, so only its
    // commits show that it is running.
    let latest_offsets = committed_offsets(clusters.source, &clusters.from).await?;
    if latest_offsets != all_offsets {
        return Err(ToolError::failed(format!("Group {} is still committing offsets; stop it first", clusters.from)));
    }
    let previous = committed_offsets(&mut clusters.target, &clusters.to).await.map_err(on(Side::Target))?;
    clusters.commit(&rows).await.map_err(on(Side::Target))?;
    print(&mut clusters.source.output, &clusters.to, &rows, &previous);
    Ok(())
}

impl<'a> Clusters<'a> {
    async fn connect(source: &'a mut Session) -> Result<Self, ToolError> {
        let options = options::of_target(&source.options)?;
        let mut admin =
            connection::connect(crate::group_spec::KAFKA_GROUPS.client_id, &options).await.map_err(on(Side::Target))?;
        let target_id = admin.cluster_id().await.map_err(ToolError::from).map_err(on(Side::Target))?;
        // A restored broker keeps its id, so this is not an error.
        if target_id.is_some() && target_id == source.admin.cluster_id().await? {
            source.output.warning("WARN The target has the source's cluster id. Check --target-bootstrap-server.");
        }
        let output = Output::new(Format::Text, Style::Native);
        let target = Session { tool: GroupTool::Groups, options, admin, output, clock: source.clock.clone() };

        let from = source.options.value(FROM).unwrap_or_default().to_owned();
        let to = source.options.value(TO).unwrap_or(&from).to_owned();
        let prefix = source.options.value(TARGET_TOPIC_PREFIX).unwrap_or_default().to_owned();
        let scan_limit = options::scan_limit(&source.options)?;
        Ok(Self { source, target, from, to, prefix, scan_limit })
    }

    /// Checks that neither group has members, and that the source's members could join the target group. Returns the
    /// source group.
    async fn check_groups(&mut self) -> Result<GroupDetails, ToolError> {
        let from = &self.from;
        let Some(source) = self.source.describe_one(from).await? else { return Err(not_found(from)) };
        let tool = GroupTool::for_group(&source);
        let state = source.group.state;
        if tool == GroupTool::Share {
            let reason = "a start offset does not tell which of the later records were acknowledged";
            return Err(ToolError::failed(format!("Share group {from} cannot be copied to another cluster: {reason}")));
        }
        if state != GroupState::Empty {
            let advice = "stop its members, and wait until they have left or timed out";
            return Err(ToolError::failed(format!("Group {from} is active on the source (state {state}); {advice}")));
        }

        let target = self.target.describe_one(&self.to).await.map_err(on(Side::Target))?;
        if let Some(target) = target {
            check_inactive(&self.to, Some(&target)).map_err(on(Side::Target))?;
            // An empty classic group changes its type when a member joins, so any classic consumer group will do. Other
            // groups keep their type, which must therefore match the source's.
            let required = if target.group.group_type == GroupType::Classic { GroupTool::Consumer } else { tool };
            if !required.manages(target.group.group_type, &target.protocol) {
                let reason = format!("group {} is not a {} group; choose another one with --to", self.to, tool.kind());
                return Err(on(Side::Target)(ToolError::failed(reason)));
            }
        }
        Ok(source)
    }

    /// Returns the partitions of the changelog and repartition topics that hold a Kafka Streams application's state.
    async fn internal_partitions(&mut self, group: &GroupDetails) -> Result<BTreeSet<TopicPartition>, ToolError> {
        let mut topics = match group.group.group_type {
            GroupType::Classic => self.internal_topics_by_name(group).await?,
            _ => internal_topics::of(Some(group)),
        };
        let application_id = format!("{}{}", self.prefix, self.from);
        if !topics.is_empty() && self.to != application_id {
            self.source.check_has_no_state(group).await?;
            let reason =
                format!("the mirrored changelog and repartition topics belong to application {application_id}");
            self.source.output.warning(format_args!("WARN {} will start without state: {reason}.", self.to));
            topics.clear();
        }
        let whole = |topic| TopicArgument { topic, partitions: BTreeSet::new() };
        self.source.partitions_of(&topics.into_iter().map(whole).collect::<Vec<_>>()).await
    }

    /// Finds the internal topics of a classic group, which has no topology, by the names that Kafka Streams gives them.
    async fn internal_topics_by_name(&mut self, group: &GroupDetails) -> Result<Vec<String>, ToolError> {
        let application = Application::look_up(&mut self.source.admin, &self.from, Some(group)).await?;
        let is_internal = |topic: &String| {
            is_named_internal(topic, &self.from) && application.ownership(topic) == Ownership::Internal
        };
        let topics = self.source.admin.list_topics().await?;
        Ok(topics.into_keys().filter(is_internal).collect())
    }

    /// Commits the translated offsets. The metadata, where Kafka Streams keeps its stream time, is copied. The leader
    /// epoch is not, because it has no meaning in the target cluster.
    async fn commit(&mut self, rows: &[Row]) -> Result<(), ToolError> {
        let mut offsets = Offsets::new();
        for Row { pair, committed, translation } in rows {
            let metadata = committed.metadata.clone();
            offsets
                .insert(pair.target.clone(), CommittedOffset { metadata, ..CommittedOffset::new(translation.offset) });
        }
        let change = OffsetChange { group_id: self.to.clone(), set: offsets, ..OffsetChange::default() };
        check_and_write(&mut self.target.admin, &[change], self.source.options.has(DRY_RUN)).await
    }
}

async fn committed_offsets(session: &mut Session, group_id: &str) -> Result<Offsets, ToolError> {
    Ok(session.admin.group_offsets(group_id, false).await?)
}

/// Returns a function that adds the cluster to an error message.
fn on(side: Side) -> impl Fn(ToolError) -> ToolError {
    let cluster = match side {
        Side::Source => "source cluster",
        Side::Target => "target cluster",
    };
    move |error| error.in_context(cluster)
}

/// Checks that an internal topic's partition is mirrored to its end. Otherwise the application would resume with a
/// state that does not match its offsets. Without a committed offset, `translation` is that of the partition's end.
fn check_internal(pair: &Pair, has_offset: bool, translation: Translation) -> Result<(), ToolError> {
    let reason = if pair.has_open_transaction {
        OPEN_TRANSACTION
    } else if translation.pending > 0 {
        "the mirror has not caught up with the end of this internal topic; wait for MirrorMaker"
    } else if !has_offset && translation.repeated > 0 {
        "the target has newer state than the source; either the application has already run there, or the mirror \
         copied aborted records"
    } else {
        return Ok(());
    };
    Err(ToolError::failed(format!("partition {}: {reason}", pair.source)))
}

/// Prints the result. `previous` has the offsets that the target group had before.
fn print(output: &mut Output, group_id: &str, rows: &[Row], previous: &Offsets) {
    let mut table = Table::new(&[
        ("GROUP", Width::Longest(15)),
        ("TOPIC", Width::Longest(15)),
        ("PARTITION", Width::Fixed(10)),
        ("SOURCE-OFFSET", Width::Fixed(14)),
        ("NEW-OFFSET", Width::Fixed(11)),
        ("REPEATED", Width::Fixed(9)),
        ("PENDING", Width::Fixed(8)),
        ("RESULT", Width::Unpadded),
    ]);
    for Row { pair: Pair { source, target, has_open_transaction, .. }, committed, translation } in rows {
        let Translation { offset, repeated, compacted, pending } = *translation;
        let result = match (compacted, repeated) {
            (0, 0) => "exact",
            (0, _) => "at-least-once",
            _ => "compacted",
        };
        let partition = [group_id.into(), target.topic.as_str().into(), Cell::from(target.partition)];
        let numbers = [committed.offset.into(), offset.into(), repeated.into(), Cell::from(pending)];
        table.row(partition.into_iter().chain(numbers).chain([result.into()]));
        if compacted > 0 {
            output.warning(format_args!("WARN {target}: compaction has replaced {compacted} unprocessed records."));
        }
        if *has_open_transaction {
            output.warning(format_args!("WARN {source}: PENDING omits the records from an open transaction onwards."));
        }
        if let Some(CommittedOffset { offset: old, .. }) = previous.get(target).filter(|old| old.offset > offset) {
            output.warning(format_args!("WARN {target}: the target group moves back from offset {old} to {offset}."));
        }
    }
    if rows.iter().any(|row| row.translation.pending > 0) {
        output.warning("WARN Some unprocessed records are not on the target yet. Keep MirrorMaker running.");
    }
    output.table_after_blank(&table);
}
