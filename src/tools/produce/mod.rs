//! `streamkeeper produce` and `kafka-console-producer`: write each line of stdin as a record.

mod created;
mod encode;
mod format;
mod input;
mod lines;
mod schema_options;
pub(super) mod spec;
mod targets;
mod usage;
mod writer;

use std::io::{IsTerminal, stdin};

use streamkeeper_client::records::Producer;
use tokio::time::Instant;

use self::encode::Encoder;
use self::targets::Targets;
use self::usage::ProducePlan;
use self::writer::{Progress, Writer, describe};
use super::client_properties::ClientKind;
use super::command::{Invocation, Session, to_stderr};
use super::output::Output;
use super::style::Style;
use super::{ToolError, output};
use crate::stop_signals::Signals;

fn run(invocation: Invocation<'_>) -> Result<Output, ToolError> {
    let options = &invocation.options;
    let plan = match options.style {
        Style::Kafka => usage::console(options)?,
        Style::Native => usage::native(options)?,
    };
    invocation.with_client(ClientKind::Producer, plan, &to_stderr("Error: "), produce)
}

async fn produce(session: &mut Session<ProducePlan>) -> Result<(), ToolError> {
    let failed = |error: std::io::Error| ToolError::failed(error.to_string());
    let mut signals = Signals::new().map_err(failed)?;
    if stdin().is_terminal() {
        output::eprint_now("Enter one record per line. Press Ctrl-D to finish.");
    }
    let mut progress = Progress::default();
    let mut targets = Targets::new(session.clock.clone());
    let outcome = tokio::select! {
        result = write_all(session, &mut targets, &mut progress) => result,
        exit_code = signals.received() => {
            session.output.set_signal(exit_code);
            if progress.pending > 0 { Err(ToolError::failed("interrupted")) } else { Ok(()) }
        }
    };
    if let Err(message) = targets.restore_limits(&mut session.admin).await {
        session.output.stderr_error("Error: ", message);
    }
    let Progress { acknowledged, pending } = progress;
    let message = format!(
        "{acknowledged} record(s) were acknowledged; some of the next {pending} may not have been written, and any further input was not sent"
    );
    match outcome {
        Err(error) if pending > 0 => Err(ToolError::failed(format!("{error}; {message}"))),
        result => result,
    }
}

async fn write_all(
    session: &mut Session<ProducePlan>,
    targets: &mut Targets,
    progress: &mut Progress,
) -> Result<(), ToolError> {
    session.warn_if_mistyped().await?;
    let style = session.options.style;
    let Session { tool: plan, admin, clock, .. } = session;
    let Some(format) = plan.format.take() else { return Ok(()) };
    let mut chunks =
        input::spawn_reader(format, clock.clone()).map_err(|error| ToolError::failed(error.to_string()))?;
    let seed = usize::try_from(clock.wall().0).unwrap_or(0);
    let producer = Producer::new(plan.codec, seed, plan.ignores_keys);
    let encoder = plan.encoding.take().map(Encoder::new);
    let mut writer = Writer { style, plan, admin, producer, encoder, targets, progress };
    let mut refreshed_at = Instant::now();
    while let Some(chunk) = chunks.recv().await {
        if refreshed_at.elapsed() >= writer.plan.metadata_max_age && !chunk.lines.is_empty() {
            writer.producer.refresh(writer.admin).await.map_err(|error| ToolError::failed(describe(style, &error)))?;
            refreshed_at = Instant::now();
        }
        for (number, line) in chunk.lines {
            writer.write(number, line).await?;
        }
        if let Some(error) = chunk.error {
            return writer.stop(&error).await;
        }
        if let Some(request) = chunk.topic_limit_request
            && let Some(max) = writer.line_bytes_max().await
        {
            let _ = request.send(max);
        }
        // Flush when no more input is pending, so that slow input is sent immediately and fast input in large batches.
        if chunks.is_empty() {
            writer.flush().await?;
        }
    }
    writer.flush().await
}
