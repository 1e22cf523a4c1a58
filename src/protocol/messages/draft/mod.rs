//! The messages of the KIP-1071 draft (version 17 of the wiki page), in which a topology has an id and is sent in a
//! separate request.
//!
//! `README.md` lists the schemas, and marks each as taken from the draft or defined by this project. Kafka
//! has assigned no keys to these APIs, so they are enabled only with `unstable.api.versions.enable=true`.

mod describe;
mod heartbeat;
mod initialize;
#[cfg(test)]
mod tests;

use kafka_wire_core::StrBytes;

pub use self::describe::{
    Assignment, DescribedGroup, DescribedSubtopology, DraftStreamsGroupDescribeRequest,
    DraftStreamsGroupDescribeResponse, Member,
};
pub use self::heartbeat::{
    DraftStreamsGroupHeartbeatRequest, DraftStreamsGroupHeartbeatResponse, EndpointInfo, Status, TopicPartition,
};
pub use self::initialize::{StreamsGroupInitializeRequest, StreamsGroupInitializeResponse, Subtopology};
use super::schema::{messages, schema};

schema! {
    /// Tasks of one subtopology.
    pub struct TaskIds {
        /// The subtopology id.
        subtopology: StrBytes,
        /// The partitions of the tasks.
        partitions: Vec<i32>,
    }

    /// A task's position in its changelogs.
    pub struct TaskOffset {
        /// The subtopology id.
        subtopology: StrBytes,
        /// The partition of the task.
        partition: i32,
        /// The sum of the task's changelog offsets.
        offset: i64,
    }

    /// A key-value pair: a topic config (`TopicConfig` in some schemas) or a client tag.
    pub struct KeyValue {
        /// The key.
        key: StrBytes,
        /// The value.
        value: StrBytes,
    }

    /// An internal topic that the coordinator creates.
    pub struct TopicInfo {
        /// The topic name.
        name: StrBytes,
        /// The partition count, or 0 to let the coordinator decide. Always 0 for changelogs.
        partitions: i32,
        /// The topic configs.
        topic_configs: Option<Vec<KeyValue>>,
    }
}

messages! {
    DraftStreamsGroupDescribeRequest,
    DraftStreamsGroupDescribeResponse,
    DraftStreamsGroupHeartbeatRequest,
    DraftStreamsGroupHeartbeatResponse,
    StreamsGroupInitializeRequest,
    StreamsGroupInitializeResponse,
}
