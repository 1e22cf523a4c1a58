//! Counts the partitions that failed in a Produce or Fetch response, for the metrics of their topics.

use streamkeeper_base::types::{TopicId, TopicPartition};
use streamkeeper_node::Handle;
use streamkeeper_protocol::{Response, topic_id};

/// Only partitions that exist are counted, so a client cannot create series. This looks up logs under a lock, so call
/// it only for a response that has an error.
pub(super) fn count(handle: &Handle, response: &Response) {
    let image = handle.image();
    // A response identifies a topic by name or by id, depending on its version.
    let log_of = |name: &str, id: TopicId, partition: i32| {
        let partition = TopicPartition { topic_id: image.topic(name).map_or(id, |topic| topic.id), partition };
        image.has_partition(partition).then(|| handle.logs().get_or_empty(partition))
    };
    match response {
        Response::Produce(response) => {
            for topic in &response.responses {
                let failed = topic.partition_responses.iter().filter(|partition| partition.error_code != 0);
                for log in failed.filter_map(|failed| log_of(&topic.name, topic_id(topic.topic_id), failed.index)) {
                    log.traffic.count_failed_append();
                }
            }
        }
        Response::Fetch(response) => {
            for topic in &response.responses {
                let failed = topic.partitions.iter().filter(|partition| partition.error_code != 0);
                let indexes = failed.map(|failed| failed.partition_index);
                for log in indexes.filter_map(|index| log_of(&topic.topic, topic_id(topic.topic_id), index)) {
                    log.traffic.count_failed_fetch();
                }
            }
        }
        _ => {}
    }
}
