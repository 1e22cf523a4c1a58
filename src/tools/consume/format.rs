//! Formats a record as text or JSON, after decoding it if there is a schema registry.

use std::io::{self, IsTerminal};

use streamkeeper_client::records::FetchedRecord;

use super::decode::{Decoder, FormatError};
use super::usage::{ConsumePlan, RecordFormat};
use crate::output::Omissions;
use crate::{ToolError, json_record, output};

const OMITTED_FIELDS: &str =
    "the output omits Protobuf fields that their schema lacks; for an exact copy, do not pass a schema registry";

/// What became of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Formatted {
    Written,
    /// The record is invalid, and has been reported on stderr.
    Skipped,
    /// The record must be read again after [`RecordFormatter::load_missing`].
    Deferred,
}

pub(super) struct RecordFormatter {
    format: RecordFormat,
    decoder: Option<Decoder>,
    skips_errors: bool,
    /// Where to report that a copy through `produce --json` would lose fields. `None` once it has been reported.
    omissions: Option<Omissions>,
}

impl RecordFormatter {
    pub(super) fn new(plan: &ConsumePlan) -> Self {
        let decoder = plan.decoding.clone().map(|decoding| Decoder::new(decoding, !plan.is_console));
        let may_be_copy = plan.format == RecordFormat::Json && !io::stdout().is_terminal();
        Self {
            format: plan.format.clone(),
            decoder,
            skips_errors: plan.skips_errors,
            omissions: may_be_copy.then(|| plan.omissions.clone()),
        }
    }

    pub(super) fn is_json(&self) -> bool {
        self.format == RecordFormat::Json
    }

    /// Appends a record, including its line terminator. Appends nothing unless the result is `Written`.
    pub(super) fn format(&mut self, record: &FetchedRecord<'_>, out: &mut Vec<u8>) -> Result<Formatted, String> {
        let before = out.len();
        let Err(error) = self.write(record, out) else { return Ok(Formatted::Written) };
        out.truncate(before);
        match error {
            FormatError::Deferred => Ok(Formatted::Deferred),
            FormatError::Invalid(error) if self.skips_errors => {
                output::eprint_now(format_args!("{error}; skipping the record"));
                Ok(Formatted::Skipped)
            }
            FormatError::Invalid(error) => Err(error),
        }
    }

    fn write(&mut self, record: &FetchedRecord<'_>, out: &mut Vec<u8>) -> Result<(), FormatError> {
        let decoded = match &mut self.decoder {
            Some(decoder) => Some(decoder.decode(record)?),
            None => None,
        };
        let has_dropped_fields = self.decoder.as_ref().is_some_and(|decoder| decoder.has_dropped_fields);
        if let Some(omissions) = self.omissions.take_if(|_| has_dropped_fields) {
            omissions.report(OMITTED_FIELDS);
        }
        match &self.format {
            RecordFormat::Json => {
                json_record::write(record, decoded.as_ref(), out).map_err(FormatError::Invalid)?;
                out.push(b'\n');
            }
            RecordFormat::Text(text) => {
                text.print(record, &decoded.unwrap_or_default(), out).map_err(FormatError::Invalid)?;
            }
            RecordFormat::NoOp => {}
        }
        Ok(())
    }

    /// Loads the schema of a deferred record. Returns whether a record was deferred.
    pub(super) async fn load_missing(&mut self) -> Result<bool, ToolError> {
        match &mut self.decoder {
            Some(decoder) => decoder.load_missing().await.map_err(ToolError::failed),
            None => Ok(false),
        }
    }
}
