//! Detects changelog topics that are assigned to a group although the group only writes to them. Faust and Quix Streams
//! subscribe to their changelogs but never commit offsets for them, so a `caught-up` wait must skip them.
//!
//! The name alone is not enough, because any consumer may read a topic that is named like a changelog.

use streamkeeper_batch::{BatchHeader, FieldKind, RecordStream};
use streamkeeper_log::PartitionLog;
use streamkeeper_platform::budget::in_place;
use streamkeeper_state::coordinator::{Details, GroupDescription};

/// The name of Faust's assignor, and the prefix of its default client id.
const FAUST: &str = "faust";
/// Quix Streams puts this header on every changelog record.
const QUIX_HEADER: &[u8] = b"__column_family__";
/// How much of a log is read at a time.
const READ_BYTES: usize = 64 * 1024;

/// Whether `topic` is one of the group's own changelogs. Called only for topics in which the group has no committed
/// offset.
pub(super) fn is_own_changelog(group: &GroupDescription, topic: &str, log: &PartitionLog) -> bool {
    let is_quix_changelog = is_quix_name(group.id(), topic) && in_place(true, || is_written_by_quix(log));
    is_quix_changelog || is_faust_changelog(group, topic)
}

/// Whether `topic` may be one of the group's own changelogs. This reads no records, so it also recognizes an empty Quix
/// Streams changelog, by its name alone.
pub(super) fn may_be_own_changelog(group: &GroupDescription, topic: &str) -> bool {
    is_quix_name(group.id(), topic) || is_faust_changelog(group, topic)
}

/// Whether Faust or Quix Streams would give this name to one of the group's changelogs.
pub fn is_changelog_name(group: &str, topic: &str) -> bool {
    is_quix_name(group, topic) || is_faust_name(group, topic)
}

fn is_quix_name(group: &str, topic: &str) -> bool {
    let after_group = topic.strip_prefix("changelog__").and_then(|rest| rest.strip_prefix(group));
    after_group.is_some_and(|rest| rest.starts_with("--"))
}

fn is_faust_name(group: &str, topic: &str) -> bool {
    topic.strip_prefix(group).is_some_and(|rest| rest.starts_with('-') && rest.ends_with("-changelog"))
}

fn is_faust_changelog(group: &GroupDescription, topic: &str) -> bool {
    is_faust_name(group.id(), topic) && is_faust(group)
}

fn is_faust(group: &GroupDescription) -> bool {
    let Details::Classic(classic) = &group.details else { return false };
    // Faust's librdkafka driver cannot use the Faust assignor, so check the client id too.
    classic.protocol.as_deref() == Some(FAUST)
        || group.members.iter().any(|member| member.client_id.starts_with(&format!("{FAUST}-")))
}

/// Whether the log's first record has [`QUIX_HEADER`]. Returns `false` if the log cannot be read, so that the wait does
/// not skip it.
fn is_written_by_quix(log: &PartitionLog) -> bool {
    let bounds = log.bounds();
    // Compaction may leave empty batches and transaction markers before the first record.
    for chunk in log.chunks(bounds.log_start..bounds.high_watermark, READ_BYTES).map_while(Result::ok) {
        let first =
            chunk.batches().find(|batch| !batch.header.attributes.is_control() && batch.header.record_count > 0);
        if let Some(batch) = first {
            return starts_with_quix_record(log, &batch.header, batch.bytes);
        }
    }
    false
}

fn starts_with_quix_record(log: &PartitionLog, header: &BatchHeader, batch: &[u8]) -> bool {
    let Ok(mut records) = RecordStream::new(header, batch, log.memory()) else { return false };
    let mut header_name = Vec::new();
    let mut has_quix_header = false;
    let first = records.next(|chunk| {
        if chunk.kind == FieldKind::HeaderKey && chunk.field_len == QUIX_HEADER.len() {
            if chunk.is_first {
                header_name.clear();
            }
            header_name.extend_from_slice(chunk.bytes);
            has_quix_header |= header_name == QUIX_HEADER;
        }
    });
    first.is_ok() && has_quix_header
}
