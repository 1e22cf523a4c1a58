//! `streamkeeper consume` and `kafka-console-consumer`: print records to stdout, one per line.

mod decode;
mod format;
mod group;
mod last;
mod print;
mod start;
mod text;
mod usage;

use std::process::ExitCode;
use std::time::Duration;

use tokio::time::Instant;

use self::group::GroupConsumer;
use self::print::{Printer, StopReason};
use self::usage::{ConsumePlan, StartPosition};
use super::client_properties::ClientKind;
use super::command::{Runner, Session, no_positional, positional_topics};
use super::options::Options;
use super::signals::Signals;
use super::specs::records as specs;
use super::{DEFAULT_BOOTSTRAP, ToolError, output};
use crate::client::admin::{Admin, AdminError};
use crate::client::records::{Member, ReadError, RecordReader, Subscription};
use crate::runtime::{Clock, random_seed};
use crate::types::{Rng, TimestampMs, TopicId};

/// The maximum time that a fetch waits for records.
const FETCH_WAIT: Duration = Duration::from_millis(500);
/// A shorter fetch wait for clusters with several brokers, where records from one broker are not printed until the
/// other brokers respond.
const MULTI_BROKER_FETCH_WAIT: Duration = Duration::from_millis(100);

/// Runs `streamkeeper consume`.
pub(super) fn run(arguments: &[String]) -> ExitCode {
    let (name, spec) = ("streamkeeper-consume", &specs::CONSUME);
    let runner = Runner {
        name,
        spec,
        bootstrap: Some(DEFAULT_BOOTSTRAP),
        timeout_option: "timeout",
        positional: positional_topics,
    };
    run_with(runner, arguments, usage::native)
}

/// Runs `kafka-console-consumer`.
pub(super) fn run_console(arguments: &[String]) -> ExitCode {
    let (name, spec) = ("console-consumer", &specs::CONSOLE_CONSUMER);
    let runner = Runner { name, spec, bootstrap: None, timeout_option: "timeout", positional: no_positional };
    run_with(runner, arguments, usage::console)
}

fn run_with(
    runner: Runner,
    arguments: &[String],
    build_plan: fn(&Options, TimestampMs) -> Result<ConsumePlan, ToolError>,
) -> ExitCode {
    runner.run(arguments, |options, output| {
        let plan = build_plan(&options, Clock::system().wall())?;
        let (mut output, result) = runner.with_client(ClientKind::Consumer, plan, options, output, consume)?;
        if let Err(message) = result {
            output.stderr_error(format_args!("Error: {message}"));
        }
        Ok(output)
    })
}

/// The state that outlives the read loop, so that it can be flushed and committed after a signal.
struct ConsumerState {
    printer: Printer,
    reader: RecordReader,
    group: Option<GroupConsumer>,
}

async fn consume(session: &mut Session<ConsumePlan>) -> Result<(), ToolError> {
    let plan = session.tool.clone();
    let mut signals = Signals::new().map_err(|error| ToolError::Failed(error.to_string()))?;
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
    if printer.flush()
        && let Some(group) = &mut group
    {
        group.mark_printed(&reader);
    }
    let leave_result = match group {
        Some(group) => group.finish().await.map_err(admin_error),
        None => Ok(()),
    };
    if plan.is_console {
        session.output.warning(format_args!("Processed a total of {} messages", printer.count));
    }
    match printer.stopped {
        Some(StopReason::Failed(message)) => Err(ToolError::Failed(message)),
        _ => outcome.and(leave_result),
    }
}

/// Fetches and prints records until the end offsets, the record limit or the idle timeout is reached.
async fn read(
    session: &mut Session<ConsumePlan>,
    plan: &ConsumePlan,
    state: &mut ConsumerState,
) -> Result<(), ToolError> {
    let Session { admin, clock, .. } = session;
    let ConsumerState { printer, reader, group } = state;
    if group.is_none() {
        let partitions = start::partitions(admin, plan).await?;
        if let StartPosition::Last(count) = plan.start {
            let records = last::read(admin, plan, &partitions, count, reader, &mut printer.formatter).await?;
            // Stop as soon as the printer accepts no more records.
            let _ = records.iter().try_for_each(|record| printer.print_formatted(record));
        } else {
            start::assign(admin, plan, &partitions, &std::collections::BTreeMap::new(), reader).await?;
        }
    }
    let wait = if admin.nodes().len() > 1 { MULTI_BROKER_FETCH_WAIT } else { FETCH_WAIT };
    let (mut last_record_at, mut count) = (clock.now(), printer.count);
    let mut refreshed_at = Instant::now();
    loop {
        if let Some(group) = group {
            group.poll(clock, plan, reader).await?;
        } else if plan.follows && printer.stopped.is_none() && refreshed_at.elapsed() >= plan.consumer.metadata_max_age
        {
            start::refresh(admin, plan, reader).await?;
            refreshed_at = Instant::now();
        }
        let is_unassigned = reader.positions.is_empty();
        if printer.stopped.is_some() || reader.is_done() && !(plan.follows || is_unassigned && group.is_some()) {
            return Ok(());
        }
        let idle_time = Duration::from_millis(u64::try_from(clock.now().0 - last_record_at.0).unwrap_or(0));
        if plan.idle_timeout.is_some_and(|timeout| idle_time >= timeout) {
            return on_idle_timeout(plan, printer.count);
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
        if printer.flush()
            && let Some(group) = group
        {
            group.mark_printed(reader);
        }
        // Time spent waiting for a schema does not count as idle.
        if printer.formatter.load_missing().await? || printer.count > count {
            (last_record_at, count) = (clock.now(), printer.count);
        }
    }
}

/// Fetches once and prints the records.
async fn poll(
    admin: &mut Admin,
    plan: &ConsumePlan,
    wait: Duration,
    reader: &mut RecordReader,
    printer: &mut Printer,
) -> Result<(), ToolError> {
    let resets = match reader.poll(admin, wait, |record| printer.print(record)).await {
        // A regex subscription continues when a matching topic is deleted.
        Err(ReadError::Admin(error))
            if start::is_unknown_topic(&error) && matches!(plan.subscription, Subscription::Pattern(_)) =>
        {
            tokio::time::sleep(wait).await;
            return start::drop_deleted(admin, plan, reader).await;
        }
        polled => polled.map_err(read_error)?,
    };
    for reset in resets {
        let (partition, from, to) = (reset.partition, reset.from, reset.to);
        if plan.start == StartPosition::Committed {
            reader.positions.insert(partition.clone(), from);
            return Err(start::no_reset_policy(&partition));
        }
        output::eprint_now(format_args!("offset {from} of {partition} is out of range; resuming at offset {to}"));
    }
    Ok(())
}

/// Returns the command's result when the idle timeout expires. The console consumer always succeeds.
/// `streamkeeper consume` fails if it has not reached the record limit or, without `--follow`, the end offsets.
fn on_idle_timeout(plan: &ConsumePlan, count: u64) -> Result<(), ToolError> {
    let waited = plan.idle_timeout.unwrap_or_default();
    match plan.max_records {
        _ if plan.is_console => Ok(()),
        Some(max) => {
            Err(ToolError::Failed(format!("no records received for {waited:?}; read {count} of {max} records")))
        }
        None if plan.follows => Ok(()),
        None => Err(ToolError::Failed(format!("no records received for {waited:?}, but the end has not been reached"))),
    }
}

fn admin_error(error: AdminError) -> ToolError {
    ToolError::Failed(match error {
        AdminError::UnsupportedVersion { api: "ConsumerGroupHeartbeat" } => {
            "--group requires the KIP-848 group protocol (Kafka 4.0 or later), which this broker does not support"
                .to_owned()
        }
        other => other.to_string(),
    })
}

fn read_error(error: ReadError) -> ToolError {
    match error {
        ReadError::Admin(error) => admin_error(error),
        other @ ReadError::Batch { .. } => ToolError::Failed(other.to_string()),
    }
}
