//! `CreatePartitions`. A topic's partition count can only increase.

use std::collections::BTreeSet;

use streamkeeper_base::config::Config;
use streamkeeper_base::memory::StateShare;
use streamkeeper_base::types::{ErrorCode, TopicImage};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use streamkeeper_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

use super::create::{check_assigned_brokers, check_max_partitions};
use super::{
    ClusterMetadata, ITEMS_PER_REQUEST_MAX, MetadataError, PARTITIONS_PER_REQUEST_MAX, Record, TopicValue, names,
};
use crate::{Decision, Env, RequestContext};

impl ClusterMetadata {
    pub(super) fn create_partitions(
        &self,
        env: &mut Env,
        context: &RequestContext<CreatePartitionsRequest>,
    ) -> Decision<Self> {
        let request = &context.request;
        if request.topics.len() > ITEMS_PER_REQUEST_MAX {
            let reject = |(index, topic)| topic_result(topic, Some(&MetadataError::too_many_items(index)));
            let results = request.topics.iter().enumerate().map(reject).collect();
            return self.respond(context.reply(message!(CreatePartitionsResponse { results: results })), Vec::new());
        }

        let duplicates = names::duplicates(request.topics.iter().map(|topic| &*topic.name));
        let mut reported_duplicates = BTreeSet::new();
        let limit_error = self.check_additional_partition_limit(request).err();
        let mut total = self.total_partitions;
        let mut memory = self.memory(env);
        let mut records = Vec::new();
        let mut results = Vec::new();
        for topic in &request.topics {
            let outcome = if duplicates.contains(&*topic.name) {
                // A repeated name gets only one result.
                let is_first_occurrence = reported_duplicates.insert(&*topic.name);
                if !is_first_occurrence {
                    continue;
                }
                Err(MetadataError::invalid_request("Duplicate topic name."))
            } else if let Some(error) = &limit_error {
                Err(error.clone())
            } else {
                self.add_partitions(topic, &mut total, &mut memory, &env.config)
            };
            results.push(topic_result(topic, outcome.as_ref().err()));
            if let Ok(record) = outcome {
                records.push(record);
            }
        }

        if request.validate_only {
            records.clear();
        }
        self.respond(context.reply(message!(CreatePartitionsResponse { results: results })), records)
    }

    /// Enforces the per-request partition limit. This error takes precedence over per-topic validation.
    fn check_additional_partition_limit(&self, request: &CreatePartitionsRequest) -> Result<(), MetadataError> {
        let mut total = 0i64;
        for topic in &request.topics {
            let Some(topic_image) = self.image.topic(&topic.name) else { continue };
            let additional = i64::from(topic.count).saturating_sub(i64::from(topic_image.partition_count));
            total = total.saturating_add(additional.max(0));
            if total > PARTITIONS_PER_REQUEST_MAX {
                return Err(MetadataError::too_many_partitions("additional partitions"));
            }
        }
        Ok(())
    }

    fn add_partitions(
        &self,
        topic: &CreatePartitionsTopic,
        total: &mut i64,
        memory: &mut StateShare,
        config: &Config,
    ) -> Result<Record, MetadataError> {
        let Some(topic_image) = self.image.topic(&topic.name) else {
            return Err(MetadataError::from_code(ErrorCode::UnknownTopicOrPartition));
        };
        check_increase(topic_image, topic.count)?;

        let additional = topic.count.saturating_sub(topic_image.partition_count);
        if let Some(assignments) = &topic.assignments {
            if i32::try_from(assignments.len()) != Ok(additional) {
                let message = format!(
                    "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                    assignments.len()
                );
                return Err(MetadataError::new(ErrorCode::InvalidReplicaAssignment, message));
            }
            for assignment in assignments {
                check_assigned_brokers(self.image.node_id, &assignment.broker_ids)?;
            }
        }

        let new_total = check_max_partitions(*total, i64::from(additional), config)?;
        let value = TopicValue {
            name: topic_image.name.clone(),
            partition_count: topic.count,
            configs: topic_image.configs.as_ref().clone(),
        };
        let record = Record::Topic { topic_id: topic_image.id, value: Some(value) };
        self.reserve(memory, &record)?;
        *total = new_total;
        Ok(record)
    }
}

fn topic_result(topic: &CreatePartitionsTopic, error: Option<&MetadataError>) -> CreatePartitionsTopicResult {
    message!(CreatePartitionsTopicResult {
        name: topic.name.clone(),
        error_code: error.map_or(0, |error| error.code.code()),
        error_message: error.and_then(MetadataError::wire_message),
    })
}

fn check_increase(topic: &TopicImage, count: i32) -> Result<(), MetadataError> {
    let current = topic.partition_count;
    if count > current {
        return Ok(());
    }

    let message = if count == current {
        format!("Topic already has {current} partition(s).")
    } else {
        format!("The topic {} currently has {current} partition(s); {count} would not be an increase.", topic.name)
    };
    Err(MetadataError::new(ErrorCode::InvalidPartitions, message))
}
