//! One event for each change that an operator would look for after an incident. It is an INFO line in the log, and an
//! entry in the history.
//!
//! The engine derives the lines from the decisions it applies, so the state machines do no logging and recovery does
//! not repeat the lines. Appends, consumers' commits and transactions ended by their producer are not logged.
//! Client-supplied text appears only in string or `Debug` fields, which the `tracing` subscriber quotes and escapes.

pub mod admin;
mod entry;
pub mod groups;
pub mod offsets;

use streamkeeper_base::types::{Principal, TimestampMs};
use streamkeeper_state::transactions::{self, TransactionCoordinator};
use streamkeeper_state::{Decision, RequestContext, coordinator, metadata};
use tracing::info_span;
use tracing::span::EnteredSpan;

use super::{Extension, Input};
use crate::event;
pub use entry::{Event, Events, Requester};

/// Maximum length of client-supplied text in a log line. Longer text is truncated.
const TEXT_BYTES_MAX: usize = 256;

pub fn truncated(text: &str) -> &str {
    text.get(..text.floor_char_boundary(TEXT_BYTES_MAX)).unwrap_or_default()
}

impl Events {
    /// Starts to collect the events of `input`.
    pub(super) fn of<X: Extension>(input: &Input<X>, at_ms: TimestampMs) -> Self {
        Self { at_ms, by: requester(input), list: Vec::new() }
    }

    /// Whether the input is an administrative request.
    pub(super) fn is_requested(&self) -> bool {
        self.by.is_some()
    }

    /// For an administrative request, enters a span that adds its sender to the log lines.
    pub(super) fn enter_span(&self) -> Option<EnteredSpan> {
        let Requester { principal, client_id, host } = self.by.as_ref()?;
        Some(info_span!("request", principal, client_id, host).entered())
    }
}

impl Requester {
    pub fn of<R>(context: &RequestContext<R>) -> Self {
        Self::new(context.principal.as_ref(), &context.client_id, &context.client_host)
    }

    /// `host` may be in Kafka's format, with a leading slash.
    pub fn new(principal: Option<&Principal>, client_id: &str, host: &str) -> Self {
        let principal = principal.filter(|principal| **principal != Principal::default());
        Self {
            principal: principal.map(|principal| truncated(principal.as_str()).to_owned()),
            client_id: truncated(client_id).to_owned(),
            host: host.trim_start_matches('/').to_owned(),
        }
    }
}

fn requester<X: Extension>(input: &Input<X>) -> Option<Requester> {
    Some(match input {
        Input::Metadata(metadata::Input::CreateTopics(context)) => Requester::of(context),
        Input::Metadata(metadata::Input::DeleteTopics(context)) => Requester::of(context),
        Input::Metadata(metadata::Input::CreatePartitions(context)) => Requester::of(context),
        Input::Metadata(metadata::Input::IncrementalAlterConfigs(context)) => Requester::of(context),
        Input::Metadata(metadata::Input::AlterConfigs(context)) => Requester::of(context),
        Input::Coordinator(coordinator::Input::DeleteGroups(context)) => Requester::of(context),
        Input::Coordinator(coordinator::Input::OffsetDelete(context)) => Requester::of(context),
        Input::Coordinator(coordinator::Input::DeleteShareGroupOffsets(context)) => Requester::of(context),
        Input::Coordinator(coordinator::Input::AlterShareGroupOffsets(context)) => Requester::of(context),
        Input::Coordinator(coordinator::Input::OffsetCommit(context)) if context.may_reset_offsets => {
            Requester::of(context)
        }
        Input::Transactions(transactions::Input::InitProducerId(context)) => Requester::of(context),
        Input::Requested(by, _) => Requester::clone(by),
        Input::Extension(input) => return X::requester(input),
        _ => return None,
    })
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
pub(super) fn log_transactions(events: &mut Events, decision: &Decision<TransactionCoordinator>, reason: &str) {
    for record in &decision.records {
        let transactions::Record::TransactionalId { id, value } = record else { continue };
        let transactional_id = truncated(id);
        match (value, decision.effects.first()) {
            (None, _) => event!(events, transactional_id, "transactional id expired"),
            (Some(_), Some(ended)) => {
                event!(events, transactional_id, producer_id = ended.producer_id.0, reason, "transaction aborted");
            }
            (Some(_), None) => {}
        }
    }
}
