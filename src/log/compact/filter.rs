//! Removes the obsolete records from batches.

use streamkeeper_batch::{BatchError, RecordStream, retain};

use super::marks::{Marks, Ordinal};
use super::{CompactionError, CompactionRun};
use crate::cursor::{Batch, BatchCursor};
use crate::segment_info::SegmentInfo;

/// The part of a batch that survives compaction.
enum Retained {
    All,
    Partial(Vec<u8>),
    Nothing,
}

/// Whether a rewrite sets the delete horizon of tombstones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Horizons {
    Set,
    /// Required while an earlier part of the log is waiting to be rewritten, because that part may still hold records
    /// that the tombstones delete.
    Defer,
}

/// Applies the marks to batches: removes obsolete records and sets delete horizons.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    pub(super) run: &'a CompactionRun<'a>,
    pub(super) marks: &'a Marks,
    pub(super) horizons: Horizons,
}

impl Filter<'_> {
    /// Reads `batches` to the end and calls `visit` with each batch, its ordinal and its retained bytes. The bytes are
    /// `None` if the whole batch is removed. `ordinal` is the ordinal of the first batch.
    pub(super) fn apply(
        &self,
        info: &SegmentInfo,
        batches: &mut BatchCursor,
        mut ordinal: Ordinal,
        mut visit: impl FnMut(&Batch<'_>, Ordinal, Option<&[u8]>) -> Result<(), CompactionError>,
    ) -> Result<(), CompactionError> {
        while let Some(batch) = batches.next_batch(&|bytes| self.run.before_read(bytes))? {
            match self.filter_batch(&batch, ordinal) {
                Ok(Retained::All) => visit(&batch, ordinal, Some(batch.bytes))?,
                Ok(Retained::Partial(retained)) => visit(&batch, ordinal, Some(&retained))?,
                Ok(Retained::Nothing) => visit(&batch, ordinal, None)?,
                Err(error @ (BatchError::MemoryLimit { .. } | BatchError::Unrepresentable(_))) => {
                    self.run.skip_batch(info, &batch, &error);
                    visit(&batch, ordinal, Some(batch.bytes))?;
                }
                Err(error) => return Err(self.run.decode_error(info, &batch, &error).into()),
            }
            ordinal = ordinal.after(&batch.header);
        }
        Ok(())
    }

    fn filter_batch(&self, batch: &Batch<'_>, ordinal: Ordinal) -> Result<Retained, BatchError> {
        let run = self.run;
        let header = &batch.header;
        let end_record = ordinal.after(header).record;
        let obsolete_count = self.marks.obsolete.count(ordinal.record..end_record);
        if obsolete_count == end_record - ordinal.record {
            return Ok(Retained::Nothing);
        }

        let is_kept = |index: u32| !self.marks.obsolete.contains(ordinal.record + u64::from(index));
        let may_set_horizon = self.horizons == Horizons::Set && run.is_before_skipped(header.base_offset);
        let lacks_horizon = may_set_horizon && self.marks.needs_horizon.contains(ordinal.batch);
        let needs_horizon = lacks_horizon && (obsolete_count == 0 || self.keeps_a_tombstone(batch, &is_kept)?);
        if obsolete_count == 0 && !needs_horizon {
            return Ok(Retained::All);
        }
        let horizon = needs_horizon.then(|| run.now.wall.plus_ms(run.settings.delete_retention_ms));
        retain(header, batch.bytes, &is_kept, horizon, run.log.memory()).map(Retained::Partial)
    }

    fn keeps_a_tombstone(&self, batch: &Batch<'_>, is_kept: &dyn Fn(u32) -> bool) -> Result<bool, BatchError> {
        let mut records = RecordStream::new(&batch.header, batch.bytes, self.run.log.memory())?;
        let mut index = 0;
        while let Some(record) = records.next(|_| ())? {
            if record.has_key && record.is_tombstone && is_kept(index) {
                return Ok(true);
            }
            index += 1;
        }
        Ok(false)
    }
}
