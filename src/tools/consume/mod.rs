//! `streamkeeper consume` and `kafka-console-consumer`: print records to stdout, one per line.

mod decode;
mod format;
mod group;
mod last;
mod print;
pub(super) mod spec;
mod start;
mod text;
mod transactions;
mod usage;

use std::time::Duration;

use streamkeeper_base::types::{Rng, TopicId, random_seed};
use streamkeeper_client::admin::{Admin, AdminError};
use streamkeeper_client::records::{Member, ReadError, RecordReader, Subscription};
use streamkeeper_platform::clock::Clock;
use tokio::time::Instant;

use self::group::GroupConsumer;
use self::print::{Printer, StopReason};
use self::spec::TIMEOUT_MS;
use self::usage::{ConsumePlan, StartPosition};
use super::ToolError;
use super::advice::Missing;
use super::client_properties::ClientKind;
use super::command::{Invocation, Session, to_stderr};
use super::common_options::{TIMEOUT, TOPIC};
use super::error::Failure;
use super::options::Options;
use super::output::Output;
use super::style::Style;
use crate::stop_signals::Signals;

/// The maximum time that a fetch waits for records.
const FETCH_WAIT: Duration = Duration::from_millis(500);
/// A shorter fetch wait for clusters with several brokers, where records from one broker are not printed until the
/// other brokers respond.
const MULTI_BROKER_FETCH_WAIT: Duration = Duration::from_millis(100);

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let options = &invocation.options;
    let now = Clock::system().wall();
    let plan = match options.style {
        Style::Kafka => usage::console(options, now)?,
        Style::Native => usage::native(options, now)?,
    };
    invocation.with_client(ClientKind::Consumer, plan, &to_stderr("Error: "), consume)
}

/// The state that outlives the read loop, so that it can be flushed and committed after a signal.
struct ConsumerState {
    printer: Printer,
    reader: RecordReader,
    group: Option<GroupConsumer>,
}

async fn consume(session: &mut Session<ConsumePlan>) -> Result<(), ToolError> {
    let plan = session.tool.clone();
    let mut signals = Signals::new().map_err(|error| ToolError::failed(error.to_string()))?;
    let group = plan.group.as_ref().map(|id| {
        let member_id = TopicId::from_bytes(Rng::from_seed(random_seed()).uuid_bytes()).to_string();
        GroupConsumer::new(
            id,
            Member::new(id, member_id, plan.subscription.clone()),
            session.admin.fork(),
            &plan,
            session.clock.now(),
        )
    });
    let mut state = ConsumerState { printer: Printer::new(&plan), reader: RecordReader::new(plan.isolation), group };
    let outcome = tokio::select! {
        result = read(session, &plan, &mut state) => result,
        exit_code = signals.received() => {
            session.output.set_signal(exit_code);
            Ok(())
        }
    };

    let ConsumerState { mut printer, reader, mut group } = state;
    let is_flushed = printer.flush().await;
    if is_flushed && let Some(group) = &mut group {
        group.mark_printed(&reader);
    }
    let leave_result = match group {
        Some(group) => group.finish().await,
        None => Ok(()),
    };
    plan.omissions.apply_to(&mut session.output);
    if plan.is_console {
        session.output.warning(format_args!("Processed a total of {} messages", printer.count));
    }
    if let Some(id) = plan.group.as_ref().filter(|_| printer.count == 0 && outcome.is_ok()) {
        let reset = session.options.suggested_command("groups reset-offsets");
        session.output.note(format_args!(
            "No new records for this member of group '{id}'. To read committed records again, omit --group or use {reset}."
        ));
    }
    match printer.stopped {
        Some(StopReason::Failed(message)) => Err(ToolError::failed(message)),
        _ => outcome.and(leave_result),
    }
}

/// Fails for a missing topic, unless the consumer was told to wait and would not end without it.
async fn check_topics(session: &mut Session<ConsumePlan>) -> Result<(), ToolError> {
    if !session.tool.follows {
        let missing = session.missing_topics().await?;
        let waits =
            session.options.has_any(&[TIMEOUT, TIMEOUT_MS]) && missing.len() == session.options.values(TOPIC).len();
        if let Some(name) = missing.first().filter(|_| !waits) {
            return Err(Failure::new(name).lacking(Missing::Topic(name.clone())).into());
        }
    }
    session.warn_if_mistyped().await
}

/// Fetches and prints records until the end offsets, the record limit or the idle timeout is reached.
async fn read(
    session: &mut Session<ConsumePlan>,
    plan: &ConsumePlan,
    state: &mut ConsumerState,
) -> Result<(), ToolError> {
    if !plan.is_console && (plan.follows || plan.group.is_some()) {
        check_topics(session).await?;
    }
    let Session { admin, clock, options, .. } = session;
    let ConsumerState { printer, reader, group } = state;
    if group.is_none() {
        start_without_group(admin, plan, reader, printer).await?;
    }

    let wait = if admin.nodes().len() > 1 { MULTI_BROKER_FETCH_WAIT } else { FETCH_WAIT };
    let mut last_record_at = clock.now();
    let mut previous_count = printer.count;
    let mut refreshed_at = Instant::now();
    let mut open_transactions = transactions::Watch::default();
    loop {
        if let Some(group) = group {
            group.poll(clock, plan, reader).await?;
        } else if plan.follows && printer.stopped.is_none() && refreshed_at.elapsed() >= plan.consumer.metadata_max_age
        {
            start::refresh(admin, plan, reader).await?;
            refreshed_at = Instant::now();
        }
        let is_unassigned = reader.positions.is_empty();
        let expects_more = plan.follows || (is_unassigned && group.is_some());
        if printer.stopped.is_some() {
            return Ok(());
        }
        if reader.is_done() && !expects_more {
            return transactions::report(admin, plan, reader).await;
        }
        open_transactions.poll(plan, reader);
        let idle_time = Duration::from_millis(u64::try_from(clock.now().0 - last_record_at.0).unwrap_or(0));
        if plan.idle_timeout.is_some_and(|timeout| idle_time >= timeout) {
            transactions::report(admin, plan, reader).await?;
            return on_idle_timeout(plan, options, printer.count);
        }

        let wait = plan.idle_timeout.map_or(wait, |timeout| wait.min(timeout.saturating_sub(idle_time)));
        let throttle = admin.throttle_remaining();
        if is_unassigned {
            tokio::time::sleep(wait).await;
        } else if throttle.is_zero() {
            poll(admin, plan, wait, reader, printer).await?;
        } else {
            // Sleep in short steps so that heartbeats continue. Throttled time does not count as idle.
            tokio::time::sleep(wait.min(throttle)).await;
            last_record_at = clock.now();
        }
        // A slow reader of stdout must not cost the membership.
        let is_flushed = loop {
            match (tokio::time::timeout(FETCH_WAIT, printer.flush()).await, group.as_mut()) {
                (Ok(is_flushed), _) => break is_flushed,
                (Err(_), Some(group)) => group.poll_while_printing(clock, plan, reader).await?,
                (Err(_), None) => {}
            }
        };
        if is_flushed && let Some(group) = group {
            group.mark_printed(reader);
        }
        // Time spent waiting for a schema does not count as idle.
        let waited_for_schema = printer.formatter.load_missing().await?;
        if waited_for_schema || printer.count > previous_count {
            last_record_at = clock.now();
            previous_count = printer.count;
        }
    }
}

async fn start_without_group(
    admin: &mut Admin,
    plan: &ConsumePlan,
    reader: &mut RecordReader,
    printer: &mut Printer,
) -> Result<(), ToolError> {
    let partitions = start::partitions(admin, plan).await?;
    let StartPosition::Last(count) = plan.start else {
        return start::assign(admin, plan, &partitions, &std::collections::BTreeMap::new(), reader).await;
    };
    for record in last::read(admin, plan, &partitions, count, reader, &mut printer.formatter).await? {
        printer.print_formatted(&record);
    }
    Ok(())
}

/// Fetches once and prints the records.
async fn poll(
    admin: &mut Admin,
    plan: &ConsumePlan,
    wait: Duration,
    reader: &mut RecordReader,
    printer: &mut Printer,
) -> Result<(), ToolError> {
    printer.formatter.describe_sources(admin, reader.positions.keys()).await?;
    let resets = match reader.poll(admin, wait, |record| printer.print(record)).await {
        Ok(resets) => resets,
        // A regex subscription continues when a matching topic is deleted.
        Err(ReadError::Admin(error))
            if error.is_unknown_topic() && matches!(plan.subscription, Subscription::Pattern(_)) =>
        {
            tokio::time::sleep(wait).await;
            return start::drop_deleted(admin, plan, reader).await;
        }
        Err(error) => return Err(read_error(error)),
    };
    // The reader has moved to the nearest offsets. They must not be committed if the command ends before the reset.
    reader.positions.extend(resets.iter().map(|reset| (reset.partition.clone(), reset.from)));
    for reset in resets {
        let to = start::reset(admin, plan, &reset.partition, reset.from, reader).await?;
        reader.positions.insert(reset.partition, to);
    }
    Ok(())
}

/// Returns the command's result when the idle timeout expires. The console consumer always succeeds.
/// `streamkeeper consume` fails if it has not reached the record limit or, without `--follow`, the end offsets.
fn on_idle_timeout(plan: &ConsumePlan, options: &Options, count: u64) -> Result<(), ToolError> {
    let waited = plan.idle_timeout.unwrap_or_default();
    let advice = if plan.group.is_some() {
        let describe = options.suggested_command("groups describe");
        format!("; other members may hold the partitions, which {describe} shows. To wait longer, use --timeout")
    } else {
        String::new()
    };
    match plan.max_records {
        _ if plan.is_console => Ok(()),
        Some(max) => {
            Err(ToolError::failed(format!("no records received for {waited:?}; read {count} of {max} records{advice}")))
        }
        None if plan.follows => Ok(()),
        None => Err(ToolError::failed(format!(
            "no records received for {waited:?}, but the end has not been reached{advice}"
        ))),
    }
}

fn admin_error(error: AdminError) -> ToolError {
    match error {
        AdminError::UnsupportedVersion { api: "ConsumerGroupHeartbeat" } => ToolError::failed(
            "--group requires the KIP-848 group protocol (Kafka 4.0 or later), which this broker does not support",
        ),
        other => Failure::new(other.to_string()).caused_by(&other).into(),
    }
}

fn read_error(error: ReadError) -> ToolError {
    match error {
        ReadError::Admin(error) => admin_error(error),
        other => ToolError::failed(other.to_string()),
    }
}
