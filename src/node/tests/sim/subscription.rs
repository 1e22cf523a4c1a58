//! Minimal codecs for `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`, which classic consumers exchange
//! through the coordinator.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The consumer protocol version.
const VERSION: i16 = 3;
/// Encodes a null length or a missing generation.
const NONE: i32 = -1;

fn put_string(bytes: &mut BytesMut, text: &str) {
    bytes.put_i16(i16::try_from(text.len()).unwrap());
    bytes.put_slice(text.as_bytes());
}

fn get_string(bytes: &mut Bytes) -> String {
    let length = usize::try_from(bytes.get_i16()).unwrap();
    String::from_utf8(bytes.split_to(length).to_vec()).unwrap()
}

/// Encodes a subscription to `topics` with no owned partitions.
pub(super) fn encode_subscription(topics: &[&str]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(VERSION);
    bytes.put_i32(i32::try_from(topics.len()).unwrap());
    for topic in topics {
        put_string(&mut bytes, topic);
    }
    // No user data, owned partitions, generation or rack.
    bytes.put_i32(NONE);
    bytes.put_i32(0);
    bytes.put_i32(NONE);
    bytes.put_i16(-1);
    bytes.freeze()
}

/// Decodes the topics of a subscription.
pub(super) fn subscribed_topics(subscription: &Bytes) -> Vec<String> {
    let mut bytes = subscription.clone();
    bytes.advance(size_of::<i16>());
    (0..bytes.get_i32()).map(|_| get_string(&mut bytes)).collect()
}

/// Encodes an assignment.
pub(super) fn encode_assignment(partitions: &BTreeMap<&str, Vec<i32>>) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(VERSION);
    bytes.put_i32(i32::try_from(partitions.len()).unwrap());
    for (topic, partitions) in partitions {
        put_string(&mut bytes, topic);
        bytes.put_i32(i32::try_from(partitions.len()).unwrap());
        for partition in partitions {
            bytes.put_i32(*partition);
        }
    }
    bytes.put_i32(NONE);
    bytes.freeze()
}

/// Decodes an assignment. Empty bytes mean no partitions.
pub(super) fn decode_assignment(assignment: &Bytes) -> BTreeSet<(String, i32)> {
    let mut bytes = assignment.clone();
    if bytes.is_empty() {
        return BTreeSet::new();
    }
    bytes.advance(size_of::<i16>());
    let mut partitions = BTreeSet::new();
    for _ in 0..bytes.get_i32() {
        let topic = get_string(&mut bytes);
        partitions.extend((0..bytes.get_i32()).map(|_| (topic.clone(), bytes.get_i32())));
    }
    partitions
}
