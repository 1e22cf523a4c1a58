//! Lists a group's members and offsets, and commits offsets for it, with an admin client.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use serde_json::json;
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_client::Admin;
use streamkeeper_client::admin::{
    CommittedOffset, GroupDetails, GroupType, Isolation, MemberDetails, TopicPartition, all,
};
use streamkeeper_client::records::{FetchedRecord, earliest_and_latest_offsets};
use streamkeeper_console::GroupMember;
use streamkeeper_console::call::Call;
use streamkeeper_console::lag::PartitionLag;
use streamkeeper_console::members::PartitionKey;
use streamkeeper_console::parameters::GROUP;
use streamkeeper_http::responses::{HttpError, HttpResult, done, ok};
use streamkeeper_state::coordinator::stats::Position;

use super::records::{scan, whole};
use super::{find_topic, usable};
use crate::control::fixtures::GroupOffset;
use crate::control::fixtures::groups::{CommitBody, check_can_commit, offsets_response};
use crate::external::{ExternalError, ExternalKafka};

pub(super) async fn members(call: &Call<'_>) -> HttpResult {
    let group = find_group(call, &mut usable(call)?.admin()).await?;
    Ok(ok(&json!({ "members": members_of(&group) })))
}

pub(super) async fn lag(call: &Call<'_>) -> HttpResult {
    let kafka = usable(call)?;
    let mut admin = kafka.admin();
    let group = find_group(call, &mut admin).await?;
    Ok(offsets_response(&offsets(kafka, &mut admin, &group, false, Vec::new()).await?))
}

pub(super) async fn commit(call: &Call<'_>) -> HttpResult {
    let kafka = usable(call)?;
    let name = call.get(&GROUP)?;
    let body: CommitBody = call.body.parse()?;
    let partition_count = find_topic(kafka, &body.topic).await?.partitions.len();
    let (partition, offset) = body.position(&name, i32::try_from(partition_count).unwrap_or(i32::MAX))?;
    let mut admin = kafka.admin();
    if let Some(group) = kafka.claim_group(&mut admin, &name).await? {
        check_can_commit(&name, group.group.group_type == GroupType::Share, !group.members.is_empty())?;
    }
    let offsets = BTreeMap::from([(TopicPartition::new(body.topic, partition), CommittedOffset::new(offset))]);
    admin.alter_offsets(&name, &offsets).await.and_then(all).map_err(ExternalError::Admin)?;
    Ok(done())
}

async fn find_group(call: &Call<'_>, admin: &mut Admin) -> Result<GroupDetails, HttpError> {
    let name = call.get(&GROUP)?;
    let group = usable(call)?.group(admin, &name).await?;
    group.ok_or_else(|| HttpError::not_found(format!("group {name} does not exist")))
}

pub(super) fn describe_state(group: &GroupDetails) -> String {
    format!("{} is {} with {}", group.group.group_id, group.group.state, pluralize(group.members.len(), "member"))
}

pub(super) fn members_of(group: &GroupDetails) -> Vec<GroupMember> {
    let convert = |member: &MemberDetails| {
        GroupMember::new(&member.member_id, &member.client_id, &member.host, partitions_of(group, member).into_iter())
    };
    group.members.iter().map(convert).collect()
}

/// A member's partitions. In a streams group, these are the inputs of its active tasks.
fn partitions_of(group: &GroupDetails, member: &MemberDetails) -> Vec<PartitionKey> {
    let mut assigned: Vec<(&String, &Vec<i32>)> = member.assignment.iter().collect();
    for subtopology in group.topology.iter().flat_map(|topology| &topology.subtopologies) {
        let Some(tasks) = member.streams.as_ref().and_then(|it| it.tasks.active.get(&subtopology.id)) else { continue };
        let repartition_topics = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
        assigned.extend(subtopology.source_topics.iter().chain(repartition_topics).map(|topic| (topic, tasks)));
    }
    assigned.into_iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (topic.clone(), *index))).collect()
}

/// Lists the group's positions in the partitions that are assigned to it, have a committed offset or are in `used`.
/// With `covers_topics`, it also lists the other partitions of their topics.
pub(super) async fn offsets(
    kafka: &ExternalKafka,
    admin: &mut Admin,
    group: &GroupDetails,
    covers_topics: bool,
    mut used: Vec<TopicPartition>,
) -> Result<Vec<GroupOffset>, HttpError> {
    let committed = committed_offsets(admin, group).await?;
    let assigned = members_of(group).into_iter().flat_map(|member| member.partitions);
    used.extend(assigned.map(|(topic, index)| TopicPartition::new(topic, index)));
    used.extend(committed.keys().cloned());
    used.sort();

    let mut partitions = Vec::new();
    for of_topic in used.chunk_by(|one, other| one.topic == other.topic) {
        let Some(first) = of_topic.first() else { continue };
        let Some(topic) = kafka.topic(&first.topic).await? else { continue };
        partitions.extend(whole(&topic).into_keys().filter(|partition| covers_topics || of_topic.contains(partition)));
    }
    let [starts, ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadUncommitted)
        .await
        .map_err(ExternalError::Admin)?;
    let [_, stable_ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadCommitted)
        .await
        .map_err(ExternalError::Admin)?;

    let mut offsets = Vec::new();
    for (partition, end) in ends {
        let committed = committed.get(&partition).copied();
        let position = Position { partition: partition.partition, offset: committed, ..Position::default() };
        let log_start = starts.get(&partition).copied().unwrap_or(0);
        let PartitionLag { start, lag, .. } = PartitionLag::new(&position, 0, log_start..end);
        let has_open_transaction = stable_ends.get(&partition).is_some_and(|stable_end| *stable_end < end);
        let has_lag = lag > 0 && (has_open_transaction || has_records_from(admin, &partition, start).await?);
        let lag = if has_lag { lag } else { 0 };
        offsets.push(GroupOffset { topic: partition.topic, partition: partition.partition, committed, end, lag });
    }
    Ok(offsets)
}

/// Returns the group's committed offsets, or a share group's start offsets.
async fn committed_offsets(
    admin: &mut Admin,
    group: &GroupDetails,
) -> Result<BTreeMap<TopicPartition, i64>, HttpError> {
    let ids = [group.group.group_id.as_str()];
    if group.group.group_type == GroupType::Share {
        let offsets = admin
            .share_group_offsets(&ids, None)
            .await
            .and_then(all)
            .map_err(ExternalError::Admin)?
            .into_values()
            .flatten();
        return Ok(offsets.filter_map(|(partition, offset)| Some((partition, offset.start_offset?))).collect());
    }
    let offsets =
        admin.committed_offsets(&ids, None).await.and_then(all).map_err(ExternalError::Admin)?.into_values().flatten();
    Ok(offsets.map(|(partition, committed)| (partition, committed.offset)).collect())
}

async fn has_records_from(admin: &mut Admin, partition: &TopicPartition, from: i64) -> Result<bool, HttpError> {
    let mut has_records = false;
    let note = |_: &FetchedRecord<'_>| {
        has_records = true;
        ControlFlow::Break(())
    };
    scan(admin, BTreeMap::from([(partition.clone(), from)]), note).await?;
    Ok(has_records)
}
