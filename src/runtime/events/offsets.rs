//! Log lines for offsets that an administrator moves.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, MetadataImage, ShareProgress, TopicName};
use streamkeeper_protocol::shortened;
use streamkeeper_state::Decision;
use streamkeeper_state::coordinator::{Coordinator, Effect, Record};

use super::{Events, truncated};
use crate::event;

/// Logs the offsets that an administrative request is about to change, in one line per topic.
pub(crate) fn log_resets(
    events: &mut Events,
    coordinator: &Coordinator,
    image: &MetadataImage,
    decision: &Decision<Coordinator>,
    share_progress: impl Fn(&GroupId) -> Vec<ShareProgress>,
) {
    let mut by_topic: BTreeMap<(&GroupId, &TopicName), Vec<String>> = BTreeMap::new();
    let mut add = |key, partition: i32, from: Option<i64>, to: i64| {
        if from != Some(to) {
            let from = from.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
            by_topic.entry(key).or_default().push(format!("partition {partition} from {from} to {to}"));
        }
    };
    for record in &decision.records {
        let Record::OffsetCommit { group, topic, partition, value: Some(value) } = record else { continue };
        let from = image.topic(topic).and_then(|topic| coordinator.committed_offset(group, topic, *partition));
        add((group, topic), *partition, from, value.offset);
    }
    for effect in &decision.effects {
        let Effect::InitializeShareState { group, starts } = effect else { continue };
        let before: BTreeMap<_, _> = share_progress(group).iter().map(|it| (it.partition, it.start_offset)).collect();
        for (partition, start) in starts {
            let Some(topic) = image.topic_name(partition.topic_id) else { continue };
            add((group, topic), partition.partition, before.get(partition).copied().flatten(), *start);
        }
    }
    for ((group, topic), changes) in by_topic {
        let changes = shortened(changes.join(", "));
        event!(events, group_id = truncated(group), topic = topic.as_str(), changes, "offsets reset");
    }
}
