//! The subscriptions and assignments that consumers in classic groups exchange through the coordinator. Kafka's
//! counterpart is `ConsumerProtocol`.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_wire::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, KafkaMessage};
use kafka_wire_core::ApiVersion;

use super::apis::decoder;
use super::shape::{self, Layout, Shaped, shapes};

/// The latest known version. Later versions only append fields, so they are decoded as this one.
const VERSION_MAX: i16 = 3;

/// The standard assignor whose members keep their partitions during a rebalance.
#[doc(hidden)]
pub const COOPERATIVE_ASSIGNOR: &str = "cooperative-sticky";

/// Whether this is an assignor of a common client, whose members follow the listed partitions. Those of another one may
/// read their partitions from the assignment's user data, as Kafka Streams does.
#[doc(hidden)]
#[must_use]
pub fn is_standard_assignor(name: &str) -> bool {
    ["range", "roundrobin", "sticky", COOPERATIVE_ASSIGNOR, "RoundRobinAssigner", "rack-affinity"].contains(&name)
}

shapes! { consumer_protocol_subscription:
    ConsumerProtocolSubscription {
        topics, user_data, owned_partitions.since(1), generation_id.since(2), rack_id.since(3),
    }
    TopicPartition { topic, partitions }
}

shapes! { consumer_protocol_assignment:
    ConsumerProtocolAssignment { assigned_partitions, user_data }
    TopicPartition { topic, partitions }
}

/// Decodes a version number and the message after it, within the same decode budget as a request.
fn decode<M: KafkaMessage + Shaped>(bytes: &[u8], version_max: i16) -> Option<M> {
    let (version, body) = bytes.split_first_chunk()?;
    let version = i16::from_be_bytes(*version).min(version_max);
    if version < 0 {
        return None;
    }
    shape::measure(Layout { name: M::NAME, shape: &M::SHAPE, version, is_flexible: false }, body).ok()?;
    let mut decoder = decoder(Bytes::copy_from_slice(body)).ok()?;
    M::decode(&mut decoder, ApiVersion::new(version)).ok()
}

/// Decodes a member's assignment into partitions by topic. Returns `None` if it is malformed.
#[must_use]
pub fn assigned_partitions(assignment: &[u8]) -> Option<BTreeMap<String, Vec<i32>>> {
    let assignment: ConsumerProtocolAssignment = decode(assignment, VERSION_MAX)?;
    let mut partitions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for topic in assignment.assigned_partitions {
        partitions.entry(topic.topic.to_string()).or_default().extend(topic.partitions);
    }
    for indexes in partitions.values_mut() {
        indexes.sort_unstable();
    }
    Some(partitions)
}

/// Whether an assignment lists any topic.
#[must_use]
pub fn assigns_topics(assignment: &[u8]) -> bool {
    // The number of topics follows the version.
    assignment.get(2..6).is_some_and(|count| count != [0; 4])
}

/// Decodes the process id from the subscription of a Kafka Streams thread.
#[must_use]
pub fn streams_process_id(subscription: &[u8]) -> Option<[u8; 16]> {
    let subscription: ConsumerProtocolSubscription = decode(subscription, 0)?;
    // Since Kafka Streams 2.0, the id follows two version numbers.
    subscription.user_data?.get(8..)?.first_chunk().copied()
}

/// Decodes the topics of a member's subscription. Returns `None` if it is malformed.
#[must_use]
pub fn subscribed_topics(subscription: &[u8]) -> Option<Vec<String>> {
    // Decode any version as version 0, which has the topics. Later versions only append fields.
    let subscription: ConsumerProtocolSubscription = decode(subscription, 0)?;
    Some(subscription.topics.iter().map(ToString::to_string).collect())
}

/// The subscription that a member sends in `JoinGroup`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The subscribed topics.
    pub topics: Vec<String>,
    /// The partitions that the member owns, by topic.
    pub owned: BTreeMap<String, Vec<i32>>,
    /// The generation in which those partitions were assigned, or -1 if unknown.
    pub generation: i32,
    /// The member's rack.
    pub rack_id: Option<String>,
}

/// Decodes a member's subscription. Returns `None` if it is malformed.
#[must_use]
pub fn subscription(bytes: &[u8]) -> Option<Subscription> {
    let decoded: ConsumerProtocolSubscription = decode(bytes, VERSION_MAX)?;
    let mut owned: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for topic in &decoded.owned_partitions {
        owned.entry(topic.topic.to_string()).or_default().extend(&topic.partitions);
    }
    Some(Subscription {
        topics: decoded.topics.iter().map(ToString::to_string).collect(),
        owned,
        generation: decoded.generation_id,
        rack_id: decoded.rack_id.as_deref().map(str::to_owned),
    })
}

/// Whether an assignment has user data, which only the client-side assignor can interpret.
#[must_use]
pub fn has_user_data(assignment: &Bytes) -> bool {
    let Some(assignment) = decode::<ConsumerProtocolAssignment>(assignment, VERSION_MAX) else { return false };
    assignment.user_data.is_some_and(|data| !data.is_empty())
}

/// Encodes an assignment with the same version as the member's `subscription`. All versions have the same layout.
#[must_use]
pub fn assignment_for(subscription: &[u8], partitions: &BTreeMap<&str, Vec<i32>>) -> Vec<u8> {
    let version = subscription.first_chunk().map_or(0, |bytes| i16::from_be_bytes(*bytes)).clamp(0, VERSION_MAX);
    let mut bytes = version.to_be_bytes().to_vec();
    write_partitions(&mut bytes, partitions);
    // No user data.
    bytes.extend((-1_i32).to_be_bytes());
    bytes
}

/// Removes partitions from an assignment. Returns `None` if it is malformed.
#[doc(hidden)]
pub fn without_partitions(assignment: &[u8], is_removed: &dyn Fn(&str, i32) -> bool) -> Option<Vec<u8>> {
    let decoded: ConsumerProtocolAssignment = decode(assignment, VERSION_MAX)?;
    let mut kept: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for topic in &decoded.assigned_partitions {
        for number in topic.partitions.iter().filter(|number| !is_removed(&topic.topic, **number)) {
            kept.entry(&topic.topic).or_default().push(*number);
        }
    }
    let mut bytes = assignment_for(assignment, &kept);
    if let Some(user_data) = &decoded.user_data {
        bytes.truncate(bytes.len() - size_of::<i32>());
        write_count(&mut bytes, user_data.len());
        bytes.extend_from_slice(user_data);
    }
    Some(bytes)
}

fn write_partitions(bytes: &mut Vec<u8>, partitions: &BTreeMap<&str, Vec<i32>>) {
    write_count(bytes, partitions.len());
    for (topic, indexes) in partitions {
        write_string(bytes, topic);
        write_count(bytes, indexes.len());
        bytes.extend(indexes.iter().flat_map(|index| index.to_be_bytes()));
    }
}

fn write_count(bytes: &mut Vec<u8>, count: usize) {
    bytes.extend(i32::try_from(count).unwrap_or(i32::MAX).to_be_bytes());
}

/// Writes a topic name. Topic names are short, so the length always fits an `i16`.
fn write_string(bytes: &mut Vec<u8>, text: &str) {
    bytes.extend(i16::try_from(text.len()).unwrap_or(i16::MAX).to_be_bytes());
    bytes.extend(text.as_bytes());
}

/// Encodes a version 0 assignment.
#[cfg(any(test, feature = "test-support"))]
#[doc(hidden)]
pub fn assignment_bytes(partitions: &BTreeMap<&str, Vec<i32>>) -> Vec<u8> {
    assignment_for(&[], partitions)
}

/// Encodes a version 2 subscription, the first version with a generation.
#[cfg(any(test, feature = "test-support"))]
#[doc(hidden)]
pub fn subscription_bytes(topics: &[&str], owned: &BTreeMap<&str, Vec<i32>>, generation: i32) -> Vec<u8> {
    let mut bytes = vec![0, 2];
    write_count(&mut bytes, topics.len());
    for topic in topics {
        write_string(&mut bytes, topic);
    }
    bytes.extend((-1_i32).to_be_bytes());
    write_partitions(&mut bytes, owned);
    bytes.extend(generation.to_be_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_and_assignment_round_trip() {
        let owned = BTreeMap::from([("in", vec![0, 2]), ("other", vec![])]);
        let decoded = subscription(&subscription_bytes(&["in", "other"], &owned, 7)).unwrap();
        assert_eq!((decoded.topics, decoded.generation), (vec!["in".to_owned(), "other".to_owned()], 7));
        assert_eq!(decoded.owned, BTreeMap::from([("in".to_owned(), vec![0, 2]), ("other".to_owned(), vec![])]));
        let assignment = Bytes::from(assignment_bytes(&owned));
        assert_eq!(assigned_partitions(&assignment).unwrap(), decoded.owned);
        assert!(!has_user_data(&assignment));
        for (metadata, version) in [(&[0, 3, 9][..], 3), (&[0, 1], 1), (&[0, 9], 3), (&[255, 255], 0), (&[7], 0)] {
            assert_eq!(assignment_for(metadata, &owned)[..2], [0, version], "{metadata:?}");
        }
        let with_data = b"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01x";
        assert!(has_user_data(&Bytes::from_static(with_data)));
        assert!(subscription(b"").is_none() && subscription(b"\x00\x01\x7f\xff\xff\xff").is_none());
    }

    #[test]
    fn topics_are_decoded_in_known_and_unknown_versions() {
        // One topic and no user data. The fields that newer versions append are ignored.
        let body = b"\x00\x00\x00\x01\x00\x02in\xff\xff\xff\xff";
        for version in [0_u8, 3, 9] {
            let bytes = [&[0, version], &body[..], b"more"].concat();
            assert_eq!(subscribed_topics(&bytes), Some(vec!["in".to_owned()]));
        }
        for malformed in [&b""[..], b"\x00", b"\xff\xff\x00", b"\x00\x00\x7f\xff\xff\xff", b"same"] {
            assert_eq!(subscribed_topics(malformed), None, "{malformed:?}");
        }
    }

    #[test]
    fn partitions_are_decoded_in_known_and_unknown_versions() {
        let body = b"\x00\x00\x00\x01\x00\x02in\x00\x00\x00\x02\x00\x00\x00\x01\x00\x00\x00\x00\xff\xff\xff\xff";
        for version in [0_u8, 3, 9] {
            let bytes = Bytes::from([&[0, version], &body[..]].concat());
            assert_eq!(assigned_partitions(&bytes), Some(BTreeMap::from([("in".to_owned(), vec![0, 1])])));
        }
        for malformed in [&b""[..], b"\x00", b"\xff\xff\x00", b"\x00\x00\x7f\xff\xff\xff"] {
            assert_eq!(assigned_partitions(&Bytes::from_static(malformed)), None, "{malformed:?}");
        }
    }
}
