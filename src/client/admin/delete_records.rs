//! Deletes the oldest records of partitions with `DeleteRecords`.

use std::collections::BTreeMap;

use streamkeeper_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use streamkeeper_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use streamkeeper_protocol::{Exchange, message};

use super::error::{Subject, check};
use super::leaders::Until;
use super::results::topic_entries;
use super::{Admin, AdminError, ByPartition, TopicPartition};

impl Admin {
    /// Deletes the records before each offset, where -1 stands for the high watermark. Returns the new log start
    /// offsets.
    #[doc(hidden)]
    pub async fn delete_records(
        &mut self,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<ByPartition<i64>, AdminError> {
        let timeout_ms = self.cluster.request_timeout_ms();
        let protection = self.protection;
        let build = |offsets: &_, version| {
            let mut request = request(offsets, timeout_ms);
            request.unknown_tagged_fields = protection.fields(DeleteRecordsRequest::has_tags(version));
            Ok(request)
        };
        self.send_to_leaders(offsets.clone(), i16::MAX, Until::All, build, read).await
    }
}

fn request(offsets: &BTreeMap<TopicPartition, i64>, timeout_ms: i32) -> DeleteRecordsRequest {
    let entries = topic_entries(offsets, |index, offset| {
        message!(DeleteRecordsPartition { partition_index: index, offset: *offset })
    });
    let topics = entries.map(|(name, partitions)| message!(DeleteRecordsTopic { name: name, partitions: partitions }));
    message!(DeleteRecordsRequest { topics: topics.collect(), timeout_ms: timeout_ms })
}

fn read(response: DeleteRecordsResponse) -> Vec<(TopicPartition, Result<i64, AdminError>)> {
    let mut results = Vec::new();
    for topic in response.topics {
        for entry in topic.partitions {
            let partition = TopicPartition::new(&*topic.name, entry.partition_index);
            let result = check(entry.error_code, None, || Subject::Partition(partition.clone()));
            results.push((partition, result.map(|()| entry.low_watermark)));
        }
    }
    results
}
