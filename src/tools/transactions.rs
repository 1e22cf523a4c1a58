//! `streamkeeper transactions`, which finds and aborts open transactions. Kafka's counterpart is `TransactionsCommand`.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::admin::TransactionDescription;

use super::ToolError;
use super::admin_command::fitted_table;
use super::advice::Missing;
use super::command::{self, Invocation, to_stderr};
use super::common_options::{CONNECTION, DESCRIBE, LIST};
use super::error::Failure;
use super::operands::{no_operands, take_action};
use super::options::Options;
use super::output::{Format, Output};
use super::rules::{Rule, reject_if};
use super::spec::{CommandSpec, Name, options, page, tool};
use super::table::Cell;

type Session = command::Session<()>;

pub(super) const NATIVE: CommandSpec = CommandSpec {
    about: "Find and abort the open transactions of any Kafka cluster.

An open transaction stops read_committed consumers at its first record. abort discards its records and offsets, and \
fences its producer. ID is the producer's transactional.id.",
    sections: &[("Selection", &[SELECTION]), CONNECTION],
    rules: &[Rule::Requires(ALL, &[LIST], "--all can be used only with list")],
    examples: &[("List the open transactions, oldest first", "list"), ("Abort one of them", "abort payments-1")],
    subcommands: SUBCOMMANDS,
    read_operands: action_and_id,
    client_id: "streamkeeper-transactions",
    ..tool("transactions", "List, describe or abort open transactions", run)
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("list", "List open transactions, oldest first (default)")
        .takes("", &[ALL])
        .examples(&[("Find the transaction that holds back a consumer", "")]),
    page("describe", "Show the state, producer and partitions of a transactional id")
        .takes("<ID>", &[])
        .examples(&[("Describe a transaction", "payments-1")]),
    page("abort", "Abort the open transaction of a transactional id, and fence its producer")
        .takes("<ID>", &[])
        .examples(&[("Let read_committed consumers continue", "payments-1")]),
];
const ABORT: Name = Name::new("abort");

options! {
    SELECTION {
        /// Also list the transactional ids that have no open transaction.
        ALL = "all": Flag;
    }
}

fn run(mut invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let id = invocation.options.positional.pop();
    invocation.with_admin((), &to_stderr(""), async |session| {
        let Some(id) = id else { return list(session).await };
        let transaction = find(session, &id).await?;
        if session.options.has(ABORT) {
            return abort(session, &transaction).await;
        }
        print(session, &[transaction]);
        Ok(())
    })
}

/// Interprets the action. Leaves the transactional id as the only positional argument.
fn action_and_id(options: &mut Options) -> Result<(), ToolError> {
    let action = take_action(options, &[LIST, DESCRIBE, ABORT], SUBCOMMANDS)?;
    if action == LIST {
        return no_operands(options);
    }
    let has_one_id = matches!(&options.positional[..], [id] if !id.is_empty());
    reject_if(!has_one_id, &format!("'{action}' takes one transactional id"))
}

async fn list(session: &mut Session) -> Result<(), ToolError> {
    let only_open = !session.options.has(ALL);
    let mut transactions = session.admin.list_transactions(only_open).await?;
    transactions.sort_by_key(|transaction| transaction.start_time_ms.unwrap_or(i64::MAX));
    print(session, &transactions);
    if only_open && transactions.is_empty() {
        session.output.note("No transaction that you may see is open. --all lists the other transactional ids.");
    }
    Ok(())
}

async fn find(session: &mut Session, id: &str) -> Result<TransactionDescription, ToolError> {
    session.admin.describe_transaction(id).await.map_err(|error| match error.code() {
        Some(ErrorCode::TransactionalIdNotFound) => {
            Failure::from(&error).lacking(Missing::TransactionalId(id.to_owned())).into()
        }
        _ => error.into(),
    })
}

async fn abort(session: &mut Session, transaction: &TransactionDescription) -> Result<(), ToolError> {
    let TransactionDescription { transactional_id: id, state, producer_id, .. } = transaction;
    if !transaction.is_ongoing() {
        let reason = match transaction.start_time_ms {
            Some(_) => "has a transaction that is already ending",
            None => "has no open transaction",
        };
        return Err(ToolError::failed(format!(
            "transactional id '{id}' {reason} (state {state}); nothing was changed"
        )));
    }
    session.admin.fence_producer(transaction).await?;
    // The protocol has no request that fences a producer only if a given transaction is still open.
    session.output.notice(format_args!(
        "Fenced the producer of '{id}'. Its transaction is aborted, unless it committed while this command ran."
    ));
    session.output.object(json!({ "transactional_id": id, "fenced_producer_id": producer_id }));
    Ok(())
}

/// Prints a row or an object for each transaction. The table of `list` has fewer details, to fit a terminal.
fn print(session: &mut Session, transactions: &[TransactionDescription]) {
    let now_ms = session.clock.wall().0;
    let is_detailed = session.options.has(DESCRIBE);
    let details: &[_] = if is_detailed { &["STARTED", "PRODUCER-ID", "EPOCH", "PARTITIONS"] } else { &["TOPICS"] };
    let mut table = fitted_table(&[&["TRANSACTIONAL-ID", "STATE", "AGE", "TIMEOUT"], details].concat());
    for transaction in transactions {
        // The coordinator's clock may be ahead of this host's.
        let age_ms = transaction.start_time_ms.map(|start_ms| now_ms.saturating_sub(start_ms).max(0));
        if session.output.format() == Format::Json {
            session.output.object(to_json(transaction, age_ms));
            continue;
        }
        let mut cells: Vec<Cell> = vec![
            transaction.transactional_id.as_str().into(),
            transaction.state.as_str().into(),
            age_ms.map(|ms| duration(ms - ms % 1000)).into(),
            duration(transaction.timeout_ms.into()).into(),
        ];
        let partitions = transaction.partitions.iter();
        if is_detailed {
            let started = transaction.start_time_ms.and_then(|ms| Timestamp::from_millisecond(ms).ok());
            cells.extend([
                started.map(|time| format!("{time:.0}")).into(),
                transaction.producer_id.into(),
                i32::from(transaction.producer_epoch).into(),
                joined(partitions.map(ToString::to_string).collect()),
            ]);
        } else {
            cells.push(joined(partitions.map(|partition| partition.topic.clone()).collect()));
        }
        table.row(cells);
    }
    session.output.table(&table);
}

fn to_json(transaction: &TransactionDescription, age_ms: Option<i64>) -> serde_json::Value {
    let partitions = transaction.partitions.iter().map(|it| json!({ "topic": it.topic, "partition": it.partition }));
    json!({
        "transactional_id": transaction.transactional_id,
        "state": transaction.state,
        "age_ms": age_ms,
        "timeout_ms": transaction.timeout_ms,
        "start_time_ms": transaction.start_time_ms,
        "producer_id": transaction.producer_id,
        "producer_epoch": transaction.producer_epoch,
        "partitions": partitions.collect::<Vec<_>>(),
    })
}

/// Formats a duration as one word, such as `3m12s`.
fn duration(ms: i64) -> String {
    format!("{:#}", SignedDuration::from_millis(ms)).replace(' ', "")
}

/// Joins sorted names without their repetitions.
fn joined(mut names: Vec<String>) -> Cell {
    names.dedup();
    (!names.is_empty()).then(|| names.join(",")).into()
}
