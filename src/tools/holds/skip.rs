//! `streamkeeper groups skip`.

use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_base::types::TopicId;
use streamkeeper_base::types::holds::{Action, SkippedRecord};
use streamkeeper_base::types::printable::printable_json;
use streamkeeper_client::admin::{GroupDetails, GroupType, Isolation, TopicPartition};
use streamkeeper_client::records::{FetchedRecord, RecordReader, Visit};

use super::commands::hold_of;
use super::spec::OFFSET;
use super::{RunningReset, check_obeys, selection_of};
use crate::command::Session;
use crate::common_options::TOPIC;
use crate::scope::parse_topics;
use crate::{ToolError, json_record};

pub(super) async fn run(session: &mut Session, group: GroupDetails) -> Result<(), ToolError> {
    let group_id = group.group.group_id.clone();
    let Some(offset) = session.options.number::<i64>(OFFSET)? else {
        return session.release(&group_id, "skip", None).await;
    };
    let topics = parse_topics(session.options.values(TOPIC))?;
    let Ok([partition]) = <[_; 1]>::try_from(Vec::from_iter(session.partitions_of(&topics).await?)) else {
        return Err(ToolError::Usage("--topic must name one partition, as in orders:2".to_owned()));
    };
    check_reads(session, &group, &partition, offset).await?;
    let record = read_record(session, &partition, offset).await?;
    check_no_namesake(session, &group, &partition, offset).await?;

    let TopicPartition { topic, partition } = partition;
    let skip = SkippedRecord { topic, topic_id: TopicId::ZERO, partition, offset };
    let hold = hold_of(session, Action::Skip(skip))?;
    session.add_hold(&group_id, hold).await?;
    session.output.record_change("The record is skipped in all further fetches of the group.");
    session.output.data(&format!("{}\n", printable_json(&record)));

    if check_obeys(&group).is_err() {
        session.output.warning("WARN A member that has already fetched the record keeps it until it restarts.");
    } else if !group.members.is_empty() {
        // Its owner discards the records that it has already fetched.
        let pause = RunningReset { group_id: group_id.clone(), selection: selection_of(&topics) };
        session.while_paused(&[pause], async |_| Ok(())).await?;
    }
    session.output.note(format_args!("Group {group_id} skips this record. It stays in the topic."));
    Ok(())
}

/// Checks that the group has yet to read the record, and may do without it.
async fn check_reads(
    session: &mut Session,
    group: &GroupDetails,
    partition: &TopicPartition,
    offset: i64,
) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    let fail = |reason: String| Err(ToolError::failed(format!("group '{group_id}' cannot skip this record: {reason}")));
    if group.group.group_type == GroupType::Share {
        return fail(
            "a share group gives up on a record by itself, after share.delivery.count.limit attempts".to_owned(),
        );
    }
    if !["consumer", "streams"].contains(&group.protocol.as_str()) {
        return fail("no consumer has joined it; use `groups reset-offsets`".to_owned());
    }
    if group.topology.iter().any(|topology| topology.internal_topics().contains(&partition.topic)) {
        return fail(format!("{} is one of its internal topics", partition.topic));
    }
    let offsets = session.admin.group_offsets(group_id, false).await?;
    if let Some(committed) = offsets.get(partition).filter(|committed| committed.offset > offset) {
        return fail(format!("it is already at offset {} of {partition}", committed.offset));
    }
    let reads_topic = offsets.keys().any(|other| other.topic == partition.topic)
        || group.members.iter().any(|member| member.assignment.contains_key(&partition.topic))
        || group.topology.iter().any(|topology| topology.input_topics().contains(&partition.topic));
    // A group whose first record is the bad one may have neither offsets nor members.
    if !reads_topic && !offsets.is_empty() {
        return fail(format!("it does not read {}", partition.topic));
    }
    Ok(())
}

/// Returns the record as JSON.
async fn read_record(session: &mut Session, partition: &TopicPartition, offset: i64) -> Result<String, ToolError> {
    let log = session.partition_offsets(&BTreeSet::from([partition.clone()]), None).await?;
    let mut reader = RecordReader::new(Isolation::ReadUncommitted);
    if log.values().any(|log| (log.earliest..log.latest).contains(&offset)) {
        reader.positions.insert(partition.clone(), offset);
        reader.ends.insert(partition.clone(), offset + 1);
    }
    let mut json = Vec::new();
    let mut written = Ok(());
    while !reader.is_done() {
        let on_record = |record: &FetchedRecord<'_>| {
            if record.offset == offset {
                written = json_record::write(record, None, None, &mut json);
            }
            Visit::Stop
        };
        let polled = reader.poll(&mut session.admin, Duration::ZERO, on_record).await;
        polled.map_err(|error| ToolError::failed(error.to_string()))?;
    }
    written.map_err(ToolError::failed)?;
    if json.is_empty() {
        return Err(ToolError::failed(format!(
            "{partition} has no record at offset {offset}; `streamkeeper consume --json` shows the offsets of records"
        )));
    }
    Ok(String::from_utf8_lossy(&json).into_owned())
}

/// The broker could not tell the group's fetches from those of another one with the same client id and host.
async fn check_no_namesake(
    session: &mut Session,
    group: &GroupDetails,
    partition: &TopicPartition,
    offset: i64,
) -> Result<(), ToolError> {
    let others = session.list_groups().await?.into_iter().map(|listed| listed.group_id);
    let others: Vec<String> = others.filter(|other| *other != group.group.group_id).collect();
    for (other_id, other) in session.describe_each(&others).await? {
        let members = other.into_iter().flatten().flat_map(|other| other.members);
        let mut namesakes = members.filter(|member| {
            group.members.iter().any(|own| (&own.client_id, &own.host) == (&member.client_id, &member.host))
        });
        let Some(namesake) = namesakes.find(|member| member.assignment.contains_key(&partition.topic)) else {
            continue;
        };
        let offsets = session.admin.group_offsets(&other_id, false).await?;
        if offsets.get(partition).is_none_or(|committed| committed.offset <= offset) {
            return Err(ToolError::failed(format!(
                "group '{other_id}' has yet to read this record, and also has the client id '{}' on the same host; give \
                 one of them its own client.id, or pause '{other_id}' meanwhile",
                namesake.client_id
            )));
        }
    }
    Ok(())
}
