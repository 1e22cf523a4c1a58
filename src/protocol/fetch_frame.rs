//! A `Fetch` response encoder that does not copy the records.
//!
//! A `Fetch` response can be tens of megabytes, and `kafka-wire` encodes into a single buffer, so this message has its
//! own encoder. A test checks that both encoders produce the same bytes in every version. Responses with fields that
//! this server never sets, such as the current leader and node endpoints, fall back to the generic encoder.

use bytes::{BufMut, Bytes, BytesMut};

use super::messages::FetchResponse;
use super::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use super::segments::Segments;

/// The first version with varint lengths and tagged fields.
const FLEXIBLE_SINCE: i16 = 12;
const ERROR_AND_SESSION_SINCE: i16 = 7;
const LOG_START_SINCE: i16 = 5;
const READ_REPLICA_SINCE: i16 = 11;
const TOPIC_IDS_SINCE: i16 = 13;

const DIVERGING_EPOCH_TAG: u8 = 0;
/// The size of the diverging epoch field: an epoch, an end offset and an empty list of tagged fields.
const DIVERGING_EPOCH_BYTES: u8 = 13;

/// Appends a complete response frame. Returns `false`, and appends nothing, if the generic encoder must be used
/// instead.
pub(super) fn append(response: &FetchResponse, version: i16, correlation_id: i32, out: &mut Segments) -> bool {
    let Some(frame_bytes) = frame_bytes(response, version) else { return false };
    let writer = FrameWriter { version };
    out.open().put_i32(frame_bytes);
    out.open().put_i32(correlation_id);
    writer.write_empty_tags(out.open());
    out.open().put_i32(response.throttle_time_ms);
    if version >= ERROR_AND_SESSION_SINCE {
        out.open().put_i16(response.error_code);
        out.open().put_i32(response.session_id);
    }
    writer.write_count(out.open(), response.responses.len());
    for topic in &response.responses {
        writer.write_topic_head(out.open(), topic);
        for partition in &topic.partitions {
            writer.write_partition(out, partition);
        }
        writer.write_empty_tags(out.open());
    }
    writer.write_empty_tags(out.open());
    true
}

/// The length of the frame, including the records, or `None` if this encoder cannot write the response.
fn frame_bytes(response: &FetchResponse, version: i16) -> Option<i32> {
    if !response.node_endpoints.is_empty() || !response.unknown_tagged_fields.is_empty() {
        return None;
    }
    let writer = FrameWriter { version };
    // Measure the top-level fields first: correlation id, throttle time, error code, session id, the tagged fields of
    // the header and the body, and the topic count.
    let mut scratch = BytesMut::new();
    scratch.put_i64(0);
    if version >= ERROR_AND_SESSION_SINCE {
        scratch.put_slice(&[0; 6]);
    }
    writer.write_empty_tags(&mut scratch);
    writer.write_empty_tags(&mut scratch);
    writer.write_count(&mut scratch, response.responses.len());

    let mut total = scratch.len();
    for topic in &response.responses {
        if !writer.supports_topic(topic) {
            return None;
        }
        scratch.clear();
        writer.write_topic_head(&mut scratch, topic);
        writer.write_empty_tags(&mut scratch);
        total = total.checked_add(scratch.len())?;
        for partition in &topic.partitions {
            let needs_tags = partition.diverging_epoch.epoch >= 0;
            if !supports_partition(partition) || (needs_tags && !writer.is_flexible()) {
                return None;
            }
            scratch.clear();
            writer.write_partition_head(&mut scratch, partition);
            writer.write_partition_tail(&mut scratch, partition);
            total = total.checked_add(scratch.len())?.checked_add(records_of(partition).len())?;
        }
    }
    i32::try_from(total).ok()
}

/// Whether a partition uses only fields that this encoder supports.
fn supports_partition(partition: &PartitionData) -> bool {
    partition.records.is_some()
        && partition.current_leader.leader_id == -1
        && partition.current_leader.leader_epoch == -1
        && partition.snapshot_id.epoch == -1
        && partition.snapshot_id.end_offset == -1
        && partition.unknown_tagged_fields.is_empty()
}

fn records_of(partition: &PartitionData) -> Bytes {
    partition.records.clone().unwrap_or_default()
}

#[derive(Clone, Copy)]
struct FrameWriter {
    version: i16,
}

impl FrameWriter {
    fn is_flexible(self) -> bool {
        self.version >= FLEXIBLE_SINCE
    }

    /// Whether this encoder supports the topic. Depending on the version, the topic must have only a name or only an
    /// id.
    fn supports_topic(self, topic: &FetchableTopicResponse) -> bool {
        let by_id = self.version >= TOPIC_IDS_SINCE;
        let name_fits = self.is_flexible() || i16::try_from(topic.topic.len()).is_ok();
        let has_one_identifier = if by_id { topic.topic.is_empty() } else { topic.topic_id.is_zero() };
        topic.unknown_tagged_fields.is_empty() && name_fits && has_one_identifier
    }

    fn write_topic_head(self, out: &mut BytesMut, topic: &FetchableTopicResponse) {
        if self.version >= TOPIC_IDS_SINCE {
            out.put_slice(topic.topic_id.as_bytes());
        } else if self.is_flexible() {
            put_varint(out, topic.topic.len().saturating_add(1));
            out.put_slice(topic.topic.as_bytes());
        } else {
            out.put_i16(i16::try_from(topic.topic.len()).unwrap_or(0));
            out.put_slice(topic.topic.as_bytes());
        }
        self.write_count(out, topic.partitions.len());
    }

    fn write_partition(self, out: &mut Segments, partition: &PartitionData) {
        self.write_partition_head(out.open(), partition);
        out.push(records_of(partition));
        self.write_partition_tail(out.open(), partition);
    }

    /// Writes the fields before the records, including the records' length.
    fn write_partition_head(self, out: &mut BytesMut, partition: &PartitionData) {
        out.put_i32(partition.partition_index);
        out.put_i16(partition.error_code);
        out.put_i64(partition.high_watermark);
        out.put_i64(partition.last_stable_offset);
        if self.version >= LOG_START_SINCE {
            out.put_i64(partition.log_start_offset);
        }
        match &partition.aborted_transactions {
            None if self.is_flexible() => out.put_u8(0),
            None => out.put_i32(-1),
            Some(aborted) => {
                self.write_count(out, aborted.len());
                for transaction in aborted {
                    out.put_i64(transaction.producer_id);
                    out.put_i64(transaction.first_offset);
                    self.write_empty_tags(out);
                }
            }
        }
        if self.version >= READ_REPLICA_SINCE {
            out.put_i32(partition.preferred_read_replica);
        }
        self.write_count(out, records_of(partition).len());
    }

    /// Writes the fields after the records.
    fn write_partition_tail(self, out: &mut BytesMut, partition: &PartitionData) {
        if partition.diverging_epoch.epoch < 0 {
            return self.write_empty_tags(out);
        }
        // A list of one tagged field: the count, the tag and the size, followed by the field itself.
        out.put_slice(&[1, DIVERGING_EPOCH_TAG, DIVERGING_EPOCH_BYTES]);
        out.put_i32(partition.diverging_epoch.epoch);
        out.put_i64(partition.diverging_epoch.end_offset);
        out.put_u8(0);
    }

    /// Writes a list's element count or the records' length.
    fn write_count(self, out: &mut BytesMut, count: usize) {
        if self.is_flexible() {
            put_varint(out, count.saturating_add(1));
        } else {
            out.put_i32(i32::try_from(count).unwrap_or(i32::MAX));
        }
    }

    /// Writes an empty list of tagged fields, if the version is flexible.
    fn write_empty_tags(self, out: &mut BytesMut) {
        if self.is_flexible() {
            out.put_u8(0);
        }
    }
}

fn put_varint(out: &mut BytesMut, mut value: usize) {
    while value >= 0x80 {
        out.put_u8(u8::try_from(value & 0x7f).unwrap_or(0) | 0x80);
        value >>= 7;
    }
    out.put_u8(u8::try_from(value).unwrap_or(0));
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use proptest::prelude::*;

    use super::super::messages::fetch_response::{AbortedTransaction, EpochEndOffset, LeaderIdAndEpoch};
    use super::super::{ApiKey, Response, message};
    use super::*;

    fn partition() -> impl Strategy<Value = PartitionData> {
        let numbers = (any::<i32>(), any::<i16>(), any::<i64>(), any::<i64>(), any::<i64>());
        let aborted = proptest::option::of(proptest::collection::vec((any::<i64>(), any::<i64>()), 0..3));
        let records = prop_oneof![Just(0usize), 1..200usize, 4000..40_000usize];
        (numbers, aborted, records, proptest::option::of((0..9, any::<i64>()))).prop_map(
            |((index, error, high_watermark, stable, start), aborted, records, diverging)| {
                let aborted = aborted.map(|list| {
                    let list = list.into_iter();
                    list.map(|(id, first)| message!(AbortedTransaction { producer_id: id, first_offset: first }))
                        .collect()
                });
                let (epoch, end_offset) = diverging.unwrap_or((-1, -1));
                message!(PartitionData {
                    partition_index: index,
                    error_code: error,
                    high_watermark: high_watermark,
                    last_stable_offset: stable,
                    log_start_offset: start,
                    aborted_transactions: aborted,
                    records: Some(Bytes::from(vec![7; records])),
                    diverging_epoch: message!(EpochEndOffset { epoch: epoch, end_offset: end_offset }),
                })
            },
        )
    }

    fn queued_bytes(out: &Segments) -> Vec<u8> {
        let mut slices = vec![IoSlice::new(&[]); 1000];
        let count = out.slices(&mut slices);
        slices[..count].iter().flat_map(|slice| slice.to_vec()).collect()
    }

    proptest! {
        #![proptest_config(streamkeeper_base::seeded!(256))]

        #[test]
        fn output_matches_the_generic_encoder(
            topics in proptest::collection::vec(("[a-z]{0,200}", any::<[u8; 16]>(), proptest::collection::vec(partition(), 0..4)), 0..4),
            (error, session) in (any::<i16>(), any::<i32>()),
        ) {
            for version in ApiKey::Fetch.served().0..=ApiKey::Fetch.served().1 {
                let responses = topics.iter().map(|(name, id, partitions)| {
                    let mut topic = message!(FetchableTopicResponse { partitions: partitions.clone() });
                    if version >= TOPIC_IDS_SINCE {
                        topic.topic_id = kafka_wire_core::Uuid::from_bytes(*id);
                    } else {
                        topic.topic = name.as_str().into();
                    }
                    if version < FLEXIBLE_SINCE {
                        topic.partitions.iter_mut().for_each(|data| data.diverging_epoch = EpochEndOffset::default());
                    }
                    topic
                });
                let mut response = message!(FetchResponse { responses: responses.collect() });
                if version >= ERROR_AND_SESSION_SINCE {
                    response.error_code = error;
                    response.session_id = session;
                }
                let mut out = Segments::default();
                prop_assert!(append(&response, version, 77, &mut out));
                let expected = Response::from(response).encode(version, 77).unwrap();
                prop_assert_eq!(queued_bytes(&out), expected.to_vec(), "version {}", version);
            }
        }
    }

    #[test]
    fn unsupported_fields_fall_back_to_the_generic_encoder() {
        let response_with = |partition: PartitionData| {
            let topic = message!(FetchableTopicResponse { partitions: vec![partition] });
            message!(FetchResponse { responses: vec![topic] })
        };
        let mut out = Segments::default();
        let leader = message!(LeaderIdAndEpoch { leader_id: 2, leader_epoch: 1 });
        let other_leader = message!(PartitionData { records: Some(Bytes::new()), current_leader: leader });
        assert!(!append(&response_with(other_leader), 12, 1, &mut out));
        assert!(!append(&response_with(PartitionData::default()), 12, 1, &mut out), "null records");
        assert!(out.is_empty());
    }
}
