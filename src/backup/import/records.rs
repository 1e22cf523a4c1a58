//! Copies the source's batches unchanged, except for those of aborted transactions.

use std::collections::{BTreeMap, BTreeSet};

use indicatif::ProgressBar;
use streamkeeper_base::types::{self, Offset};
use streamkeeper_client::admin::{Admin, FetchPosition, TopicPartition};

use crate::catalog::Catalog;
use crate::offline::Import;
use crate::scan::{Cursor, FetchedBatch, Scan};
use crate::{BackupError, Copied, rejected};

/// Also returns the topics that the source has deleted before they were copied.
pub(super) async fn copy(
    admin: &mut Admin,
    catalog: &Catalog,
    import: &mut Import,
    bar: ProgressBar,
) -> Result<(Copied, BTreeSet<String>), BackupError> {
    let (mut targets, mut cursors) = (BTreeMap::new(), BTreeMap::new());
    for (source, log) in &catalog.logs {
        let Some(topic) = catalog.topics.get(&source.topic) else { continue };
        let target = types::TopicPartition { topic_id: topic.id, partition: source.partition };
        let position = match import.log(target) {
            Some(copy) if copy.end.0 > log.high_watermark => return Err(truncated(source)),
            Some(copy) if copy.end.0 > log.start => FetchPosition { offset: copy.end.0, last_epoch: copy.last_epoch },
            _ => FetchPosition { offset: log.start, last_epoch: None },
        };
        targets.insert(source, (target, log));
        cursors.insert(source.clone(), Cursor { position, end: log.end });
    }

    let mut scan = Scan::new(cursors, catalog.topic_ids(), truncated, bar);
    let mut copied = Copied::default();
    while let Some(round) = scan.next(admin).await? {
        for fetched in round {
            let Some((target, log)) = targets.get(&fetched.partition) else { continue };
            for FetchedBatch { header, bytes, is_visible } in fetched.batches {
                // Markers are kept, because a log that ends in one lets every client reach its end offset.
                if header.record_count > 0 && (is_visible || header.attributes.is_control()) {
                    import.append(*target, Offset(log.start), (&header, &bytes))?;
                    copied.records += u64::from(is_visible) * u64::from(header.record_count.unsigned_abs());
                    copied.bytes += bytes.len() as u64;
                }
            }
        }
    }
    // The last offsets may have no batch, and a partition that never had records needs no log.
    for (source, (target, log)) in targets {
        if log.end > 0 && !scan.deleted.contains(&source.topic) {
            import.extend(target, Offset(log.start), Offset(log.end))?;
        }
    }
    Ok((copied, scan.deleted))
}

fn truncated(source: &TopicPartition) -> BackupError {
    rejected(&format!("the source has lost records of {source} that were copied; import into a new directory"))
}
