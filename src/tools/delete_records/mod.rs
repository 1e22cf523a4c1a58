//! `kafka-delete-records` and `streamkeeper topics delete-records`: delete the records before given offsets.
//!
//! Every partition is checked first, and nothing is deleted unless all of them pass.

mod file;

use std::collections::BTreeMap;

use serde_json::json;
use streamkeeper_base::types::printable::printable;
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_client::admin::{
    AdminError, ByPartition, GroupType, Isolation, ListGroupsOptions, OffsetSpec, Subject, TopicPartition,
};

use super::ToolError;
use super::command::{Invocation, Session, to_stderr};
use super::common_options::CONNECTION;
use super::operands::single_operand;
use super::output::Output;
use super::rules::Rule::Required;
use super::spec::{CommandSpec, options, script, tool};
use super::style::Style;
use crate::internal_topics::is_named_internal;
use crate::topics::protect_applications;
use crate::topics::spec::FORCING;

/// The offset that deletes all records of a partition.
const HIGH_WATERMARK: i64 = -1;

/// The first offset to keep in each partition.
type Offsets = BTreeMap<TopicPartition, i64>;

pub(super) const KAFKA: CommandSpec = CommandSpec {
    about: "Delete the records before the offsets in a JSON file. If any entry is invalid, nothing is deleted.",
    sections: &[("Options", &[OPTIONS]), CONNECTION],
    rules: &[Required(&[OFFSET_JSON_FILE], "Missing required argument \"[offset-json-file]\"")],
    examples: &[("Delete the records that a file selects", "--offset-json-file offsets.json")],
    ..script("kafka-delete-records", run)
};

pub(super) const NATIVE: CommandSpec = CommandSpec {
    about: KAFKA.about,
    sections: &[("Options", &[OPTIONS, FORCING]), CONNECTION],
    rules: &[Required(&[OFFSET_JSON_FILE], "Missing required FILE")],
    examples: &[("Delete the records that a file selects", "offsets.json")],
    read_operands: |options| single_operand(options, OFFSET_JSON_FILE),
    client_id: "streamkeeper-topics",
    operands: "<FILE>",
    ..tool("delete-records", "Delete the oldest records of partitions", run)
};

options! {
    OPTIONS {
        /// The file with the first offset to keep in each partition. The offset -1 deletes all records. Example:
        /// {"partitions": [{"topic": "orders", "partition": 0, "offset": 100}]}
        OFFSET_JSON_FILE = "offset-json-file": One("file");
    }
}

fn run(mut invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let path = invocation.options.value(OFFSET_JSON_FILE).expect("the rules require the file");
    let offsets = match file::read(path) {
        Ok(offsets) => offsets,
        Err(lines) => {
            for line in &lines {
                invocation.output.stderr_error("", line);
            }
            return Ok(invocation.output);
        }
    };
    if offsets.is_empty() {
        invocation.output.deviate(None, format_args!("{path} lists no partitions"))?;
    }
    invocation.with_admin((), &to_stderr(""), async |session| delete(session, &offsets).await)
}

async fn delete(session: &mut Session<()>, offsets: &Offsets) -> Result<(), ToolError> {
    let is_native = session.options.style == Style::Native;
    protect_applications(session);
    let checked = check(session, offsets).await;
    // Kafka's tool announces the deletion even if it does not take place.
    let is_announced = !is_native || checked.as_ref().is_ok_and(ByPartition::is_empty);
    if is_announced {
        session.output.data("Executing records delete operation\n");
    }
    let rejected = checked?;
    let results = if rejected.is_empty() {
        session.admin.delete_records(offsets).await?
    } else {
        session.output.stderr_error("", "No records were deleted.");
        rejected
    };
    if is_announced {
        session.output.data("Records delete operation completed:\n");
    }
    for (partition, result) in results {
        let (key, text, value) = match result {
            Ok(offset) => ("low_watermark", offset.to_string(), json!(offset)),
            Err(error) if is_native => {
                let reason = session.explain((&error).into()).await;
                session.output.failure(format_args!("{partition}: {reason}"));
                continue;
            }
            Err(error) => {
                session.output.fail();
                let message = session.output.describe(&error);
                ("error", printable(&message), json!(message))
            }
        };
        session.output.data(&format!("partition: {}\t{key}: {text}\n", printable(&partition.to_string())));
        session.output.object(json!({ "topic": partition.topic, "partition": partition.partition, key: value }));
    }
    Ok(())
}

/// Returns the errors that the deletion would have, without deleting anything.
async fn check(session: &mut Session<()>, offsets: &Offsets) -> Result<ByPartition<i64>, ToolError> {
    // A deletion up to offset 0 deletes nothing, but the broker still checks the permission and the cleanup policy.
    let zeros = offsets.keys().map(|partition| (partition.clone(), 0)).collect_map();
    let mut rejected = session.admin.delete_records(&zeros).await?;
    // Keep only the errors. Ignore `OffsetOutOfRange`, which is about offset 0: the real offset is checked below.
    rejected.retain(|_, result| result.as_ref().is_err_and(|error| error.code() != Some(ErrorCode::OffsetOutOfRange)));
    for (partition, result) in &rejected {
        if result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::PolicyViolation)) {
            let groups = session.admin.list_groups(&ListGroupsOptions::default()).await?;
            let owners = groups.iter().filter(|it| it.group_type == Some(GroupType::Streams)).map(|it| &it.group_id);
            let reason = match owners.filter(|id| is_named_internal(&partition.topic, id)).max_by_key(|id| id.len()) {
                Some(id) => format!(
                    "the topic has the state of the Kafka Streams application {id}; if its cleanup.policy has delete, \
                     --force deletes the records"
                ),
                None => "the topic's cleanup.policy does not allow deleting records".to_owned(),
            };
            session.output.warning(format_args!("{partition}: {reason}."));
        }
    }
    let accepted = offsets.keys().filter(|partition| !rejected.contains_key(*partition));
    let specs = accepted.map(|partition| (partition.clone(), OffsetSpec::Latest)).collect_map();
    for (partition, latest) in session.admin.list_offsets(&specs, Isolation::ReadUncommitted).await? {
        let error = match (latest, offsets.get(&partition)) {
            (Err(error), _) => error,
            (Ok(latest), Some(offset)) if !(HIGH_WATERMARK..=latest.offset).contains(offset) => {
                let valid = format!("use 0 to {}, or -1 to delete all records", latest.offset);
                session.output.warning(format_args!("{partition}: offset {offset} is out of range; {valid}."));
                let subject = Subject::Partition(partition.clone());
                AdminError::Refused { subject, code: ErrorCode::OffsetOutOfRange, message: None }
            }
            _ => continue,
        };
        rejected.insert(partition, Err(error));
    }
    Ok(rejected)
}
