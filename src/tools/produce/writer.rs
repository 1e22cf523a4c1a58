//! Sends the parsed lines, and says which of them were written if one fails.

use std::ops::Range;

use streamkeeper_base::types::printable::format_offsets;
use streamkeeper_base::types::{ErrorCode, Offset, topic_names};
use streamkeeper_batch::Compression;
use streamkeeper_client::admin::Subject;
use streamkeeper_client::records::{FlushError, Producer};
use streamkeeper_client::{Admin, AdminError};

use super::encode::Encoder;
use super::targets::Targets;
use super::usage::ProducePlan;
use crate::json_record::{InputRecord, InputSchema};
use crate::style::Style;
use crate::{ToolError, advice};

/// Buffered records are sent once they reach this size, even if more input is pending.
const FLUSH_BYTES: usize = 4 * 1024 * 1024;

/// Record counts, used to report what was written after a failure.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) acknowledged: usize,
    /// Records passed to the producer whose outcome is not known yet.
    pub(super) pending: usize,
}

pub(super) struct Writer<'a> {
    pub(super) style: Style,
    pub(super) plan: &'a ProducePlan,
    pub(super) admin: &'a mut Admin,
    pub(super) producer: Producer,
    pub(super) encoder: Option<Encoder>,
    pub(super) targets: &'a mut Targets,
    pub(super) progress: &'a mut Progress,
}

impl Writer<'_> {
    /// Buffers or sends the record of one line.
    pub(super) async fn write(&mut self, number: u64, mut line: InputRecord) -> Result<(), ToolError> {
        let own_topic = line.topic.clone();
        let Some(topic) = self.plan.topic.as_deref().or(own_topic.as_deref()) else {
            return self.stop(&format!("line {number}: no topic in the record or on the command line")).await;
        };
        if let Err(reason) = self.prepare(topic, &mut line).await {
            return self.stop(&format!("line {number}: {reason}")).await;
        }
        let InputRecord { partition, record, .. } = line;

        // Nothing after the record may be sent to another partition until the broker has accepted it.
        let is_doubtful = self.targets.may_be_too_large(self.admin, topic, &record).await;
        if let Err(error) = self.producer.add(self.admin, topic, partition, number, record).await {
            return self.stop(&format!("line {number}: {}", describe(self.style, &error))).await;
        }
        self.progress.pending += 1;
        if is_doubtful || self.producer.buffered_bytes() >= FLUSH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Applies the options to a line, encodes it and checks it against its target.
    async fn prepare(&mut self, topic: &str, line: &mut InputRecord) -> Result<(), String> {
        let plan = self.plan;
        if topic.len() > topic_names::BYTES_MAX {
            let (len, max) = (topic.len(), topic_names::BYTES_MAX);
            return Err(format!("the topic name is {len} bytes long, but the maximum is {max}"));
        }

        let InputRecord { partition, record, forms, .. } = line;
        *partition = plan.partition.or(partition.filter(|_| plan.keeps_partitions));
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
        let has_same_key = match &mut self.encoder {
            Some(encoder) => encoder.encode(topic, line).await?,
            None if names_schema => {
                return Err("the record names a schema, which requires --schema-registry".to_owned());
            }
            None => true,
        };

        let record = &line.record;
        if let Some(max) = plan.record_bytes_max
            && record.size_estimate() > max
        {
            return Err(format!("the record is {} bytes, but max.request.size is {max}", record.size_estimate()));
        }
        self.targets.create_if_missing(self.admin, topic, line, plan.checks_retention).await?;
        if plan.checks_partitions {
            let placed = self.targets.place(self.admin, topic, line, has_same_key).await;
            if placed.is_err() && self.progress.acknowledged == 0 {
                // The copy has to be repeated with another option, which would duplicate the buffered records.
                self.progress.pending = 0;
            }
            line.partition = placed?;
        }
        if plan.checks_retention {
            self.targets.check_retention(self.admin, topic, line).await?;
        }
        self.targets.admit(self.admin, topic, line).await;
        Ok(())
    }

    /// The topic's limit, if it bounds the length of a line. It does not if records are compressed or encoded.
    pub(super) async fn line_bytes_max(&mut self) -> Option<usize> {
        let is_verbatim = self.plan.codec == Compression::None && self.encoder.is_none();
        let topic = self.plan.topic.as_deref().filter(|_| is_verbatim)?;
        self.targets.batch_bytes_max(self.admin, topic).await
    }

    /// Writes the buffered records, and fails with `error`.
    pub(super) async fn stop(&mut self, error: &str) -> Result<(), ToolError> {
        self.flush().await?;
        Err(failure(error, self.progress.acknowledged, &[]))
    }

    pub(super) async fn flush(&mut self) -> Result<(), ToolError> {
        if self.progress.pending == 0 {
            return Ok(());
        }
        match self.producer.flush(self.admin).await {
            Ok(()) => {
                self.progress.acknowledged += std::mem::take(&mut self.progress.pending);
                Ok(())
            }
            Err(FlushError::Failed(error)) => Err(ToolError::failed(describe(self.style, &error))),
            Err(FlushError::Rejected { number, error, written }) => {
                self.progress.pending = 0;
                let (before, after) = written.split_at(written.partition_point(|other| *other < number));
                let reason = self.describe_rejection(&error).await;
                Err(failure(&format!("line {number}: {reason}"), self.progress.acknowledged + before.len(), after))
            }
        }
    }

    async fn describe_rejection(&mut self, error: &AdminError) -> String {
        let AdminError::Refused { subject: Subject::Partition(partition), code: ErrorCode::MessageTooLarge, .. } =
            error
        else {
            return describe(self.style, error);
        };
        let problem = match self.targets.batch_bytes_max(self.admin, &partition.topic).await {
            Some(max) => format!("the record does not fit in {max} bytes, the topic's max.message.bytes"),
            None => format!("the record exceeds the topic's max.message.bytes ({})", describe(self.style, error)),
        };
        format!("{problem}; raise that limit, or try {} zstd", self.style.pick("--compression-codec", "-z"))
    }
}

/// Adds to an error which records were written: `before_count` before its line, and the lines in `after`.
fn failure(error: &str, before_count: usize, after: &[u64]) -> ToolError {
    let before = format!("the {before_count} record(s) before it were written");
    let runs = after.chunk_by(|line, next| line + 1 == *next);
    let runs: Vec<Range<Offset>> = runs
        .filter_map(|run| Some(Offset(run.first()?.cast_signed())..Offset(run.last()?.cast_signed() + 1)))
        .collect();
    ToolError::failed(match (before_count, after.len()) {
        (0, 0) => format!("{error}; nothing was written"),
        (_, 0) => format!("{error}; {before}"),
        (_, count) => {
            format!("{error}; {before}, and {count} after it in other partitions: line(s) {}", format_offsets(&runs))
        }
    })
}

pub(super) fn describe(style: Style, error: &AdminError) -> String {
    style.pick(error.to_string(), advice::admin_error(error))
}
