//! A consumer of `__consumer_offsets` with its own decoder, written from Kafka's schemas.

use std::collections::BTreeMap;

use bytes::Buf;
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchHeader, RecordIter};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::call;

pub const TOPIC: &str = "__consumer_offsets";
/// The retriable error for a catch-up that takes long, as it may on a loaded machine.
pub const NOT_LEADER_OR_FOLLOWER: i16 = ErrorCode::NotLeaderOrFollower.code();

/// A reader that keeps its positions and its view of the keys across connections, as a lag monitor does.
#[derive(Default)]
pub struct Reader {
    pub positions: BTreeMap<i32, i64>,
    /// The last value of each key.
    pub view: BTreeMap<String, String>,
}

impl Reader {
    /// Reads up to the high watermarks. Returns each new record as `PARTITION KEY = VALUE`.
    pub async fn poll(&mut self, client: &mut Client) -> Vec<String> {
        let mut lines = Vec::new();
        let partition_count = partition_count(client).await;
        let mut is_behind = true;
        while std::mem::take(&mut is_behind) {
            let mut response = call!(client, Fetch 12, self.fetch_request(partition_count, 0));
            for partition in response.responses.remove(0).partitions {
                if partition.error_code == NOT_LEADER_OR_FOLLOWER {
                    is_behind = true;
                    continue;
                }
                assert_eq!(partition.error_code, 0);
                let index = partition.partition_index;
                self.consume(index, &partition.records.unwrap_or_default(), &mut lines);
                is_behind |= *self.positions.entry(index).or_default() < partition.high_watermark;
            }
        }
        lines
    }

    pub fn fetch_request(&self, partition_count: i32, max_wait_ms: i32) -> FetchRequest {
        let partition = |partition| {
            let fetch_offset = self.positions.get(&partition).copied().unwrap_or(0);
            message!(FetchPartition { partition: partition, fetch_offset: fetch_offset, partition_max_bytes: 4 << 20 })
        };
        let partitions = (0..partition_count).map(partition).collect();
        let topics = vec![message!(FetchTopic { topic: TOPIC.into(), partitions: partitions })];
        message!(FetchRequest { max_wait_ms: max_wait_ms, min_bytes: 1, session_epoch: -1, topics: topics })
    }

    fn consume(&mut self, partition: i32, mut batches: &[u8], lines: &mut Vec<String>) {
        while let Ok(header) = BatchHeader::parse(batches)
            && let Some((batch, rest)) = batches.split_at_checked(header.total_len())
        {
            header.check_crc(batch).expect("a valid checksum");
            for record in RecordIter::new(&header, header.payload(batch).expect("a complete batch")) {
                let record = record.expect("a valid record");
                let (key, value) = decode(record.key.expect("a key"), record.value);
                lines.push(format!("{partition} {key} = {}", value.as_deref().unwrap_or("tombstone")));
                match value {
                    Some(value) => self.view.insert(key, value),
                    None => self.view.remove(&key),
                };
            }
            self.positions.insert(partition, header.base_offset.0 + i64::from(header.last_offset_delta) + 1);
            batches = rest;
        }
    }
}

/// Looks the topic up, which creates it.
pub async fn partition_count(client: &mut Client) -> i32 {
    let topics = Some(vec![message!(MetadataRequestTopic { name: Some(TOPIC.into()) })]);
    let response = call!(client, Metadata 12, message!(MetadataRequest { topics: topics }));
    i32::try_from(response.topics[0].partitions.len()).expect("a partition count")
}

/// The error code and the end offset of a partition.
pub async fn end_offset(client: &mut Client, partition: i32) -> (i16, i64) {
    let partitions = vec![message!(ListOffsetsPartition { partition_index: partition, timestamp: -1 })];
    let topics = vec![message!(ListOffsetsTopic { name: TOPIC.into(), partitions: partitions })];
    let request = message!(ListOffsetsRequest { replica_id: -1, topics: topics });
    loop {
        let result = call!(client, ListOffsets 7, request.clone()).topics.remove(0).partitions.remove(0);
        if result.error_code != NOT_LEADER_OR_FOLLOWER {
            return (result.error_code, result.offset);
        }
    }
}

fn decode(mut key: &[u8], mut value: Option<&[u8]>) -> (String, Option<String>) {
    let decoded = match key.get_i16() {
        1 => (format!("{}/{}/{}", string(&mut key), string(&mut key), key.get_i32()), value.as_mut().map(offset)),
        2 => (string(&mut key), value.as_mut().map(group)),
        other => panic!("unexpected record type {other}"),
    };
    assert!(key.is_empty() && value.is_none_or(<[u8]>::is_empty), "trailing bytes in {decoded:?}");
    decoded
}

/// The offset, followed by the other fields that are set.
fn offset(bytes: &mut &[u8]) -> String {
    let version = bytes.get_i16();
    let offset = bytes.get_i64();
    assert!([1, 3].contains(&version), "{version}");
    let leader_epoch = if version == 3 { bytes.get_i32() } else { -1 };
    let metadata = string(bytes);
    let commit_timestamp = timestamp(bytes);

    let mut fields = vec![offset.to_string()];
    if leader_epoch != -1 {
        fields.push(format!("epoch {leader_epoch}"));
    }
    if !metadata.is_empty() {
        fields.push(metadata);
    }
    if version == 1 {
        fields.push(format!("expires after {}", timestamp(bytes) - commit_timestamp));
    }
    fields.join(", ")
}

fn group(bytes: &mut &[u8]) -> String {
    assert_eq!(bytes.get_i16(), 3);
    let protocol_type = string(bytes);
    let generation = bytes.get_i32();
    let protocol = string(bytes);
    let leader = string(bytes);
    timestamp(bytes);
    let member = |bytes: &mut &[u8]| {
        let role = if string(bytes) == leader { "leader" } else { "follower" };
        let identity = [string(bytes), string(bytes), string(bytes)].join(" ");
        format!("{role} {identity} {} {} {} {}", bytes.get_i32(), bytes.get_i32(), blob(bytes), blob(bytes))
    };
    let members: Vec<_> = (0..bytes.get_i32()).map(|_| member(bytes)).collect();
    format!("{protocol_type} {generation} {protocol} [{}]", members.join(", "))
}

fn timestamp(bytes: &mut &[u8]) -> i64 {
    let timestamp = bytes.get_i64();
    assert!((1_500_000_000_000..5_000_000_000_000).contains(&timestamp), "{timestamp}");
    timestamp
}

fn string(bytes: &mut &[u8]) -> String {
    let len = bytes.get_i16();
    text(bytes, len.into())
}

fn blob(bytes: &mut &[u8]) -> String {
    let len = bytes.get_i32();
    text(bytes, len)
}

fn text(bytes: &mut &[u8], len: i32) -> String {
    let Ok(len) = usize::try_from(len) else { return "null".to_owned() };
    String::from_utf8(bytes.copy_to_bytes(len).to_vec()).expect("UTF-8")
}
