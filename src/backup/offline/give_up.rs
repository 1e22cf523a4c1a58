//! `streamkeeper repair --give-up`: makes a corrupt partition log usable again by discarding its unreadable records.
//! This is the last resort when there is no backup.

use std::path::Path;

use streamkeeper_base::types::printable::format_offsets;
use streamkeeper_base::types::{TopicId, TopicPartition};
use streamkeeper_log::SalvageSummary;

use super::OfflineError;
use super::read_only::ReadOnlyDataDir;

/// Discards the unreadable records of `partition`, given as `TOPIC-INDEX`. Returns a report of the lost offsets.
/// `warn` gets the offsets before they are discarded.
pub fn give_up(path: &Path, partition: &str, warn: fn(&str)) -> Result<String, OfflineError> {
    let data = ReadOnlyDataDir::open(path)?;
    let reject = |reason: &str| OfflineError::Rejected(format!("{reason}. Nothing has been changed"));
    let Some((topic_name, index)) = parse_partition(partition) else {
        return Err(reject(&format!(
            "{partition:?} is not a valid partition name; use TOPIC-PARTITION, for example orders-0"
        )));
    };
    // `verify` prints paths, which have the topic's id.
    let topic = data.topic(topic_name).or_else(|| data.topic_by_id(TopicId::parse(topic_name)?));
    let Some(topic) = topic.filter(|topic| (0..topic.partition_count).contains(&index)) else {
        return Err(reject(&format!("there is no partition {partition} in {}", path.display())));
    };

    let announce = &mut |lost: &[_]| warn(&format!("discarding the offsets {} of {partition}", format_offsets(lost)));
    let SalvageSummary { lost, quarantine_dir } =
        data.salvage(TopicPartition { topic_id: topic.id, partition: index }, announce)?;
    if lost.is_empty() {
        return Err(reject(&format!("{partition} is intact: all of its records are readable")));
    }
    let lost = format_offsets(&lost);
    let quarantine_note = match quarantine_dir {
        Some(dir) => {
            format!("The corrupt segments are kept in {}, which can be removed when no longer needed", dir.display())
        }
        None => "No segment files were left to keep".to_owned(),
    };
    Ok(format!(
        "discarded the unreadable records of {partition} at offsets {lost}; this run changed no other data. {quarantine_note}"
    ))
}

fn parse_partition(name: &str) -> Option<(&str, i32)> {
    let (topic, index) = name.rsplit_once('-')?;
    Some((topic, index.parse().ok()?))
}
