//! `--delete-offsets`: deletes a group's committed offsets for the given topics.

use std::collections::BTreeMap;

use streamkeeper_client::admin::{AdminError, TopicPartition};

use super::command::Session;
use super::error::Failure;
use super::exceptions::message;
use super::group_lookup::not_found;
use super::scope::parse_topics;
use super::style::Style;
use super::table::{Cell, Table, Width};
use super::{GroupTool, ToolError};

/// The result for each topic and partition. The partition is `None` if the topic could not be described.
type Results = BTreeMap<(String, Option<i32>), Result<(), AdminError>>;

/// Deletes the offsets of one group.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    let topics = parse_topics(session.options.values(session.tool.topic_option()))?;
    let group_ids = session.group_ids().await?;
    let groups = session.describe(&group_ids).await?;
    let Some((group_id, details)) = groups.into_iter().next() else { return Ok(()) };
    let names: Vec<&str> = topics.iter().map(|topic| topic.topic.as_str()).collect();
    if session.tool == GroupTool::Share {
        return delete_share_offsets(session, &group_id, &names).await;
    }

    let mut partitions = Vec::new();
    if session.options.has(session.tool.all_topics_option()) {
        let details = details.as_ref().ok_or_else(|| not_found(&group_id))?;
        let current = session.current_offsets_of(&group_id).await?;
        partitions.extend(session.all_partitions(Some(details), &current));
    }
    let described = session.admin.describe_topics(&names).await?;
    let mut results = Results::new();
    for topic in &topics {
        let name = topic.topic.as_str();
        match described.get(name) {
            Some(Err(error)) => {
                results.insert((name.to_owned(), None), Err(error.clone()));
            }
            Some(Ok(described)) if topic.partitions.is_empty() => {
                partitions.extend(described.partitions.keys().map(|index| TopicPartition::new(name, *index)));
            }
            _ => partitions.extend(topic.partitions.iter().map(|index| TopicPartition::new(name, *index))),
        }
    }

    session.check_state_follows(details.as_ref(), partitions.iter().map(|it| (it, None)), &[]).await?;
    let mut request_error = None;
    if !partitions.is_empty() {
        match session.admin.delete_offsets(&group_id, &partitions).await {
            Ok(deleted) => results.extend(deleted.into_iter().map(|(partition, result)| (key(partition), result))),
            Err(error) => {
                results.extend(partitions.into_iter().map(|partition| (key(partition), Err(error.clone()))));
                request_error = Some(error);
            }
        }
    }

    let has_errors = results.values().any(Result::is_err);
    match request_error {
        _ if has_errors && session.options.style == Style::Native => take_errors(session, &mut results).await,
        Some(error) => session.output.failure(message(&error)),
        None if has_errors => {
            session.output.failure("Encountered some partition-level error, see the follow-up details.");
        }
        None => session.output.notice(format_args!("Request succeeded for deleting offsets from group {group_id}.")),
    }
    let columns = [("TOPIC", Width::Longest(15)), ("PARTITION", Width::Fixed(10)), ("STATUS", Width::Fixed(15))];
    let mut table = Table::new(&columns);
    for ((topic, partition), result) in results {
        let reason = result.err().map(|error| session.output.describe(&error));
        table.row([topic.into(), partition.into(), status(reason)]);
    }
    session.output.table_after_blank(&table);
    Ok(())
}

/// Prints the errors to stderr, so that the table has only what was deleted.
async fn take_errors<K: Ord>(session: &mut Session, results: &mut BTreeMap<K, Result<(), AdminError>>) {
    let mut failures: Vec<Failure> =
        results.values().filter_map(|result| result.as_ref().err()).map(Failure::from).collect();
    failures.dedup();
    for failure in failures {
        let text = session.explain(failure).await;
        session.output.failure(text);
    }
    results.retain(|_, result| result.is_ok());
}

fn key(partition: TopicPartition) -> (String, Option<i32>) {
    (partition.topic, Some(partition.partition))
}

fn status(error: Option<String>) -> Cell {
    error.map_or("Successful".into(), |reason| format!("Error: {reason}").into())
}

/// Deletes a share group's offsets, which is only possible for whole topics.
async fn delete_share_offsets(session: &mut Session, group_id: &str, topics: &[&str]) -> Result<(), ToolError> {
    let mut table = Table::new(&[("TOPIC", Width::Longest(15)), ("STATUS", Width::Unpadded)]);
    match session.admin.delete_share_group_offsets(group_id, topics).await {
        Ok(mut results) => {
            if session.options.style == Style::Native {
                take_errors(session, &mut results).await;
            }
            for (topic, result) in results {
                if result.is_err() {
                    session.output.fail();
                }
                table.row([topic.into(), status(result.err().map(|error| message(&error)))]);
            }
        }
        Err(error) if session.options.style == Style::Native => return Err(error.into()),
        Err(error) => {
            let reason = message(&error);
            session.output.failure(&reason);
            for topic in topics {
                table.row([Cell::from(*topic), status(Some(reason.clone()))]);
            }
        }
    }
    session.output.table_after_blank(&table);
    Ok(())
}
