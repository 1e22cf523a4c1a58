//! `streamkeeper produce` and `kafka-console-producer`: write each line of stdin as a record.

mod encode;
mod format;
mod input;
mod lines;
mod schema_options;
mod usage;

use std::io::{IsTerminal, stdin};
use std::process::ExitCode;

use tokio::time::Instant;

use self::encode::Encoder;
pub(super) use self::schema_options::check_key_schema;
use self::usage::ProducePlan;
use super::client_properties::ClientKind;
use super::command::{Invocation, Runner, Session, no_positional, positional_topics};
use super::json_record::{InputRecord, InputSchema};
use super::output::Output;
use super::style::Style;
use super::{ToolError, advice, output};
use crate::client::records::Producer;
use crate::client::{Admin, AdminError};
use crate::protocol::batch::Compression;
use crate::signals::Signals;
use crate::types::topic_names;

/// Buffered records are sent once they reach this size, even if more input is pending.
const FLUSH_BYTES: usize = 4 * 1024 * 1024;

/// Runs the command.
pub(super) fn run(invocation: Invocation<'_>) -> ExitCode {
    let runner = match invocation.style {
        Style::Kafka => Runner::new(invocation, "console-producer", no_positional),
        Style::Native => Runner::new(invocation, "streamkeeper-produce", positional_topics),
    };
    runner.run(|options, output| {
        let plan = match invocation.style {
            Style::Kafka => usage::console(&options)?,
            Style::Native => usage::native(&options)?,
        };
        let report = |output: &mut Output, message: String| output.stderr_error("Error: ", message);
        runner.with_client(ClientKind::Producer, plan, options, output, &report, produce)
    })
}

/// Record counts, used to report what was written after a failure.
#[derive(Default)]
struct Progress {
    acknowledged: u64,
    /// Records passed to the producer but not yet acknowledged.
    pending: u64,
}

async fn produce(session: &mut Session<ProducePlan>) -> Result<(), ToolError> {
    let failed = |error: std::io::Error| ToolError::failed(error.to_string());
    let mut signals = Signals::new().map_err(failed)?;
    if stdin().is_terminal() {
        output::eprint_now("Enter one record per line. Press Ctrl-D to finish.");
    }
    let mut progress = Progress::default();
    let outcome = tokio::select! {
        result = write_all(session, &mut progress) => result,
        exit_code = signals.received() => {
            session.output.set_signal(exit_code);
            if progress.pending > 0 { Err(ToolError::failed("interrupted")) } else { Ok(()) }
        }
    };
    let Progress { acknowledged, pending } = progress;
    let message = format!(
        "{acknowledged} record(s) were acknowledged; some of the next {pending} may not have been written, and any further input was not sent"
    );
    match outcome {
        Err(error) if pending > 0 => Err(ToolError::failed(format!("{error}; {message}"))),
        result => result,
    }
}

async fn write_all(session: &mut Session<ProducePlan>, progress: &mut Progress) -> Result<(), ToolError> {
    session.warn_if_mistyped().await?;
    let style = session.options.style;
    let Session { tool: plan, admin, clock, .. } = session;
    let Some(format) = plan.format.take() else { return Ok(()) };
    let mut chunks =
        input::spawn_reader(format, clock.clone()).map_err(|error| ToolError::failed(error.to_string()))?;
    let seed = usize::try_from(clock.wall().0).unwrap_or(0);
    let mut producer = Producer::new(plan.codec, seed, plan.ignores_keys);
    let mut encoder = plan.encoding.take().map(Encoder::new);
    let mut refreshed_at = Instant::now();
    while let Some(chunk) = chunks.recv().await {
        if refreshed_at.elapsed() >= plan.metadata_max_age && !chunk.lines.is_empty() {
            producer.refresh(admin).await.map_err(|error| ToolError::failed(describe(style, &error)))?;
            refreshed_at = Instant::now();
        }
        let mut error = chunk.error;
        for (number, line) in chunk.lines {
            let added = add(style, &mut producer, admin, plan, encoder.as_mut(), line).await;
            if let Err(message) = added {
                error = Some(format!("line {number}: {message}"));
                break;
            }
            progress.pending += 1;
            if producer.buffered_bytes() >= FLUSH_BYTES {
                flush(style, &mut producer, admin, progress).await?;
            }
        }
        // Send the topic's limit to the reader only if there is no encoder, because a line's length says little about
        // its encoded size.
        if let Some(request) = chunk.topic_limit_request
            && error.is_none()
            && encoder.is_none()
        {
            let limit = topic_limit(admin, plan).await;
            if let Some(max) = limit {
                let _ = request.send(max);
            }
        }
        // Flush when no more input is pending, so that slow input is sent immediately and fast input in large batches.
        if chunks.is_empty() || error.is_some() {
            flush(style, &mut producer, admin, progress).await?;
        }
        if let Some(error) = error {
            let summary = match progress.acknowledged {
                0 => "nothing was written".to_owned(),
                count => format!("the {count} record(s) before it were written"),
            };
            return Err(ToolError::failed(format!("{error}; {summary}")));
        }
    }
    flush(style, &mut producer, admin, progress).await
}

/// Returns the topic's `max.message.bytes`, which bounds the line length if records are not compressed. Returns `None`
/// if the limit does not apply or cannot be read.
async fn topic_limit(admin: &mut Admin, plan: &ProducePlan) -> Option<usize> {
    if plan.codec != Compression::None {
        return None;
    }
    let topic = plan.topic.as_deref()?;
    admin.open_topic(topic).await.ok()?;
    let mut by_topic = admin.topic_configs(&[topic]).await.ok()?;
    let Some(Ok(configs)) = by_topic.remove(topic) else { return None };
    let config = configs.into_iter().find(|config| config.name == "max.message.bytes")?;
    config.value?.parse().ok()
}

async fn add(
    style: Style,
    producer: &mut Producer,
    admin: &mut Admin,
    plan: &ProducePlan,
    encoder: Option<&mut Encoder>,
    mut line: InputRecord,
) -> Result<(), String> {
    let own_topic = line.topic.take();
    let Some(topic) = plan.topic.as_deref().or(own_topic.as_deref()) else {
        return Err("no topic in the record or on the command line".to_owned());
    };
    if topic.len() > topic_names::BYTES_MAX {
        return Err(format!(
            "the topic name is {} bytes long, but the maximum is {}",
            topic.len(),
            topic_names::BYTES_MAX
        ));
    }

    let own_partition = if plan.keeps_partitions { line.partition } else { None };
    let partition = plan.partition.or(own_partition);
    let InputRecord { record, forms, .. } = &mut line;
    if let Some(key) = &plan.key {
        record.key = Some(key.clone());
    }
    record.headers.extend_from_slice(&plan.headers);
    if plan.empty_is_null {
        record.value.take_if(|value| value.is_empty());
    }

    let names_schema = [&forms.key, &forms.value]
        .iter()
        .any(|form| matches!(form.schema, InputSchema::Named(_)) || form.message.is_some());
    match encoder {
        Some(encoder) => encoder.encode(topic, &mut line).await?,
        None if names_schema => return Err("the record names a schema, which requires --schema-registry".to_owned()),
        None => {}
    }

    let record = line.record;
    if let Some(max) = plan.record_bytes_max
        && record.size_estimate() > max
    {
        return Err(format!("the record is {} bytes, but max.request.size is {max}", record.size_estimate()));
    }
    producer.add(admin, topic, partition, record).await.map_err(|error| describe(style, &error))
}

async fn flush(
    style: Style,
    producer: &mut Producer,
    admin: &mut Admin,
    progress: &mut Progress,
) -> Result<(), ToolError> {
    if progress.pending > 0 {
        producer.flush(admin).await.map_err(|error| ToolError::failed(describe(style, &error)))?;
        progress.acknowledged += std::mem::take(&mut progress.pending);
    }
    Ok(())
}

fn describe(style: Style, error: &AdminError) -> String {
    style.pick(error.to_string(), advice::admin_error(error))
}
