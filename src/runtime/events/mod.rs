//! Logs state changes: one INFO line for each change that an operator would look for after an incident.
//!
//! The engine derives the lines from the decisions it applies, so the state machines do no logging and recovery does
//! not repeat the lines. Appends, offset commits and transactions ended by their producer are not logged.
//! Client-supplied text appears only in string or `Debug` fields, which the `tracing` subscriber quotes and escapes.

pub(super) mod admin;
pub(super) mod groups;

use streamkeeper_base::types::MetadataImage;
use streamkeeper_state::partitions::{self, PartitionStates};
use streamkeeper_state::transactions::{self, TransactionCoordinator};
use streamkeeper_state::{Decision, RequestContext, access, coordinator, metadata};
use tracing::span::EnteredSpan;
use tracing::{debug, info, info_span};

use super::Input;

/// Maximum length of client-supplied text in a log line. Longer text is truncated.
const TEXT_BYTES_MAX: usize = 256;

fn truncated(text: &str) -> &str {
    text.get(..text.floor_char_boundary(TEXT_BYTES_MAX)).unwrap_or_default()
}

/// For an admin request, enters a span that adds the client id and host to the resulting log lines.
pub(super) fn enter_request_span(input: &Input) -> Option<EnteredSpan> {
    fn span<R>(context: &RequestContext<R>) -> EnteredSpan {
        let client_id = truncated(&context.client_id);
        let host = context.client_host.trim_start_matches('/');
        info_span!("request", client_id, host).entered()
    }
    Some(match input {
        Input::Metadata(metadata::Input::CreateTopics(context)) => span(context),
        Input::Metadata(metadata::Input::DeleteTopics(context)) => span(context),
        Input::Metadata(metadata::Input::CreatePartitions(context)) => span(context),
        Input::Metadata(metadata::Input::IncrementalAlterConfigs(context)) => span(context),
        Input::Metadata(metadata::Input::AlterConfigs(context)) => span(context),
        Input::Access(access::Input::CreateAcls(context)) => span(context),
        Input::Access(access::Input::DeleteAcls(context)) => span(context),
        Input::Access(access::Input::AlterUserScramCredentials(context)) => span(context),
        Input::Access(access::Input::AlterClientQuotas(context)) => span(context),
        Input::Coordinator(coordinator::Input::DeleteGroups(context)) => span(context),
        Input::Coordinator(coordinator::Input::OffsetDelete(context)) => span(context),
        _ => return None,
    })
}

/// Logs deleted records. `reason` names the cause of the new log start offset.
pub(super) fn log_deleted_records(
    image: &MetadataImage,
    states: &PartitionStates,
    records: &[partitions::Record],
    reason: &str,
) {
    for record in records {
        let partitions::Record::LogStartOffset { partition, value: Some(value) } = record else { continue };
        let topic = image.topic_name(partition.topic_id).map_or("", |name| name.as_str());
        let from_offset = states.partition_state(*partition).log_start_offset.0;
        let to_offset = value.log_start.0;
        let partition = partition.partition;
        // Log at DEBUG level for repartition topics, because Kafka Streams purges them twice a minute.
        if topic.ends_with("-repartition") {
            debug!(topic, partition, from_offset, to_offset, reason, "records deleted");
        } else {
            info!(topic, partition, from_offset, to_offset, reason, "records deleted");
        }
    }
}

/// The reason to log if this input makes the broker abort a transaction. `None` for inputs that never force an abort.
pub(super) fn abort_reason(input: &transactions::Input) -> Option<&'static str> {
    match input {
        transactions::Input::Expired(_) => Some("transaction.timeout.ms exceeded"),
        transactions::Input::Abandoned { .. } => Some("its streams member was removed, and its producer is gone"),
        transactions::Input::InitProducerId(_) => Some("producer initialized again"),
        transactions::Input::AddPartitionsToTxn(_)
        | transactions::Input::AddOffsetsToTxn(_)
        | transactions::Input::EndTxn(_)
        | transactions::Input::DescribeTransactions(_)
        | transactions::Input::ListTransactions(_)
        | transactions::Input::SkipProducerIds
        | transactions::Input::FenceProducers { .. } => None,
    }
}

/// Logs forced aborts and expired transactional ids. `reason` is from [`abort_reason`].
pub(super) fn log_transactions(decision: &Decision<TransactionCoordinator>, reason: &str) {
    for record in &decision.records {
        let transactions::Record::TransactionalId { id, value } = record else { continue };
        let transactional_id = truncated(id);
        match (value, decision.effects.first()) {
            (None, _) => info!(transactional_id, "transactional id expired"),
            (Some(_), Some(ended)) => {
                info!(transactional_id, producer_id = ended.producer_id.0, reason, "transaction aborted");
            }
            (Some(_), None) => {}
        }
    }
}
