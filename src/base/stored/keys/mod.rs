//! Key encoding for the KV store. Each record has its own key, so the store is the equivalent of a compacted log.
//!
//! A key starts with a one-byte *space*. A one-byte *rank* orders the record types within a group, a partition or a
//! space. All keys of one group or topic are adjacent, with parents before children, so loading in key order replays
//! them in a valid order. The table below declares every kind of key, and `table.rs` explains its columns.
//!
//! Spaces, ranks and record types are part of the on-disk format and are never renumbered. Retired and planned ones are
//! listed in `RESERVED`.

mod fields;
mod group;
mod table;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

pub use self::fields::KeyFields;
use self::fields::{Escaped, Field, Rest, i32_from_bytes, i32_to_bytes, take_array};
use crate::types::{GroupId, Offset, ProducerId, TopicId, TopicName, TopicPartition, TransactionalId};

table::keys! {
    META = 0x01 () {
        /// Holds the LSN of the last checkpoint. The store writes it and never passes it to a `load` callback.
        0x01, 128, "Checkpoint", Checkpoint => ("");
    }

    CLUSTER_METADATA = 0x02 () {
        0x01, 129, "Cluster", Cluster => ("");
        0x02, 130, "Topic", Topic(; topic_id: TopicId) => ("({topic_id})");
        0x03, 131, "GroupConfig", GroupConfig(; group: Rest<GroupId>) => ("(group {group:?})");
        /// `default` selects the cluster-wide default config rather than this broker's config.
        0x04, 132, "BrokerConfig", BrokerConfig { default: bool }
            => ("({})", if *default { "default" } else { "this node" });
        /// Keyed by an opaque id.
        0x05, 137, "AccessControlEntry", Acl(; id: i64) => ("({id})");
        0x06, 138, "UserScramCredential", ScramCredentials(; user: Rest<Arc<str>>) => ("(user {user:?})");
        /// Keyed by an opaque id.
        0x07, 139, "ClientQuota", ClientQuota(; id: i64) => ("({id})");
    }

    TRANSACTIONS = 0x03 () {
        0x01, 133, "ProducerIds", ProducerIds => ("");
        0x02, 140, "TransactionalId", TransactionalId(; transactional_id: Rest<TransactionalId>)
            => ("({transactional_id:?})");
        /// A partition that belongs to the producer's open transaction.
        0x03, 144, "TransactionPartition", TransactionPartition(; producer_id: ProducerId, partition: TopicPartition)
            => ("(producer {producer_id}, {})", shown(partition));
    }

    PARTITIONS = 0x04 (partition: TopicPartition) {
        0x01, 134, "HeadStart", LogStartOffset(partition: TopicPartition;) => ("({})", shown(partition));
        0x02, 135, "HeadEnd", LogEndOffset(partition: TopicPartition;) => ("({})", shown(partition));
        0x04, 146, "LeaderEpoch", LeaderEpoch(partition: TopicPartition; epoch: i32)
            => ("({}, epoch {epoch})", shown(partition));
        /// Keyed by the offset of the abort marker.
        0x10, 142, "AbortedTransaction", AbortedTransaction(partition: TopicPartition; offset: Offset)
            => ("({}, up to {offset})", shown(partition));
        0x20, 136, "Producer", Producer(partition: TopicPartition; producer_id: ProducerId)
            => ("({}, producer {producer_id})", shown(partition));
    }

    GROUPS = 0x05 (group: Escaped<GroupId>) {
        0x80, 1, "OffsetCommit", OffsetCommit(group: Escaped<GroupId>; topic: Escaped<TopicName>, index: i32)
            => ("(group {group:?}, {topic:?}-{index})");
        /// An offset committed in a transaction that is still open.
        0x81, 143, "PendingOffset",
            PendingOffset(group: Escaped<GroupId>; topic: Escaped<TopicName>, index: i32, producer_id: ProducerId)
            => ("(group {group:?}, {topic:?}-{index}, producer {producer_id})");
    } + Group(group) {
        0x10, 2, "GroupMetadata", Group;
        0x11, 3, "ConsumerGroupMetadata", Group;
        0x21, 16, "ConsumerGroupRegularExpression", Regex;
        0x31, 5, "ConsumerGroupMemberMetadata", Member;
        0x41, 6, "ConsumerGroupTargetAssignmentMetadata", Group;
        0x51, 7, "ConsumerGroupTargetAssignmentMember", Member;
        0x61, 8, "ConsumerGroupCurrentMemberAssignment", Member;
        0x12, 11, "ShareGroupMetadata", Group;
        0x32, 10, "ShareGroupMemberMetadata", Member;
        0x42, 12, "ShareGroupTargetAssignmentMetadata", Group;
        0x52, 13, "ShareGroupTargetAssignmentMember", Member;
        0x62, 14, "ShareGroupCurrentMemberAssignment", Member;
        0x72, 15, "ShareGroupStatePartitionMetadata", Group;
        0x13, 17, "StreamsGroupMetadata", Group;
        0x23, 23, "StreamsGroupTopology", Group;
        0x33, 19, "StreamsGroupMemberMetadata", Member;
        0x43, 20, "StreamsGroupTargetAssignmentMetadata", Group;
        0x53, 21, "StreamsGroupTargetAssignmentMember", Member;
        0x63, 22, "StreamsGroupCurrentMemberAssignment", Member;
        0x73, 145, "StreamsGroupTopologyDescription", Group;
        0x74, 147, "StreamsGroupLineage", Group;
    }

    /// Share partitions have their own space, because checkpoints assume that no deleted prefix starts with another. In
    /// the groups' space, `Key::share_prefix` would start with `Key::group_prefix`.
    SHARE_PARTITIONS = 0x06 (group: Escaped<GroupId>, partition: TopicPartition) {
        0x01, 150, "SharePartition", SharePartition(group: Escaped<GroupId>, partition: TopicPartition;)
            => ("(group {group:?}, {})", shown(partition));
    }

    REGISTRY = 0x07 () {
        0x01, 151, "SchemaIds", SchemaIds => ("");
        0x02, 152, "Schema", Schema(; id: i32) => ("({id})");
        0x03, 153, "SubjectVersion", SubjectVersion(; subject: Escaped<Arc<str>>, version: i32)
            => ("(subject {subject:?}, version {version})");
        /// The subject is empty for the global settings.
        0x04, 154, "SubjectConfig", SubjectConfig(; subject: Rest<Arc<str>>) => ("(subject {subject:?})");
    }
}

/// Reserved for the store's checkpoint entry and overflow entries. No record key starts with this byte.
pub const STORE: u8 = 0xff;

/// Ranks and record types that must not be reused. Kafka's types 0 (an older offset key), 4, 9 and 18 have no
/// equivalent here.
#[cfg(test)]
pub(crate) const RESERVED: &[Kind] = &[kind(PARTITIONS, 0x03, 141, "Segments")];

/// The group records have lower ranks than this kind.
#[cfg(test)]
const OFFSET_COMMIT: Kind = Kind::of_type(1);

/// A kind of key: its position in the key order and the record type of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// The first byte of the key.
    pub space: u8,
    /// The sort position within the group, the partition or the space.
    pub(crate) rank: u8,
    /// The record type in the value's envelope. Types up to 127 are Kafka's, from `__consumer_offsets`; higher ones are
    /// ours.
    pub record_type: u8,
    /// The record's name, which is Kafka's where Kafka has the same record.
    pub name: &'static str,
    /// For a group record, whether there is one per group, per member or per regex.
    pub scope: Scope,
}

/// The entity that a group record describes. The key of a member or regex record ends with the member id or the regex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The group itself. Also used for records that do not belong to a group.
    Group,
    /// A member, identified by its member id.
    Member,
    /// A regex that members subscribe to.
    Regex,
}

const fn kind(space: u8, rank: u8, record_type: u8, name: &'static str) -> Kind {
    Kind { space, rank, record_type, name, scope: Scope::Group }
}

impl Kind {
    /// Looks up the kind for a record type. In a const context, an unknown record type is a compile error.
    pub const fn of_type(record_type: u8) -> Self {
        let mut kinds = KINDS;
        while let [kind, rest @ ..] = kinds {
            if kind.record_type == record_type {
                return *kind;
            }
            kinds = rest;
        }
        panic!("unknown record type")
    }
}

/// An error decoding a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The space and rank match no known kind of key.
    #[error("unknown record kind (space {space}, rank {rank}); a newer version of Streamkeeper may have written it")]
    UnknownKind { space: u8, rank: u8 },
    /// The key is truncated, has trailing bytes or contains an invalid field.
    #[error("the key is malformed")]
    Malformed,
}

impl Key {
    /// The record type of this key's value.
    pub fn record_type(&self) -> u8 {
        self.kind().record_type
    }

    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64);
        self.encode_to(&mut out);
        out.freeze()
    }

    /// Decodes a key. Accepts only the exact bytes that [`Key::encode`] produces.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, KeyError> {
        let key = Self::take(&mut bytes)?;
        if bytes.is_empty() { Ok(key) } else { Err(KeyError::Malformed) }
    }

    /// Decodes the key `other` without allocating, by sharing this key's strings. `bytes` is this key's encoding.
    /// Returns `None` unless both keys are offset commits that differ only in the partition.
    pub fn sibling(&self, bytes: &[u8], other: &[u8]) -> Option<Self> {
        let Self::OffsetCommit(group, topic, _) = self else { return None };
        let (prefix, _) = bytes.split_last_chunk::<4>()?;
        let partition = i32_from_bytes(other.strip_prefix(prefix)?.try_into().ok()?);
        Some(Self::OffsetCommit(group.clone(), topic.clone(), partition))
    }

    /// The prefix that matches exactly a group's records and committed offsets. Group configs are in another space.
    pub fn group_prefix(group: &GroupId) -> Bytes {
        let mut out = BytesMut::from(&[GROUPS][..]);
        Escaped::put(group, &mut out);
        out.freeze()
    }

    /// The last four bytes of the key of a partition's committed offset.
    pub fn offset_suffix(partition: i32) -> [u8; 4] {
        i32_to_bytes(partition)
    }

    /// The prefix that matches exactly a topic's partition state, including producer state. The topic record is in
    /// another space.
    pub fn topic_prefix(topic: TopicId) -> Bytes {
        let mut out = BytesMut::from(&[PARTITIONS][..]);
        TopicId::put(&topic, &mut out);
        out.freeze()
    }

    /// The prefix that matches exactly a group's share partitions of one topic.
    pub fn share_prefix(group: &GroupId, topic: TopicId) -> Bytes {
        let mut out = BytesMut::from(&[SHARE_PARTITIONS][..]);
        Escaped::put(group, &mut out);
        TopicId::put(&topic, &mut out);
        out.freeze()
    }

    /// The prefix that matches exactly the partitions in a producer's open transaction.
    pub fn transaction_prefix(producer_id: ProducerId) -> Bytes {
        let Kind { space, rank, .. } = Self::TransactionPartition(producer_id, TopicPartition::default()).kind();
        let mut out = BytesMut::from(&[space, rank][..]);
        ProducerId::put(&producer_id, &mut out);
        out.freeze()
    }

    /// Formats key bytes for error messages, falling back to hex if they do not decode.
    pub fn describe(bytes: &[u8]) -> String {
        const SHOWN_BYTES: usize = 64;
        if let Ok(key) = Self::decode(bytes) {
            return key.to_string();
        }
        let start = bytes.get(..SHOWN_BYTES).unwrap_or(bytes);
        let more = if start.len() < bytes.len() { "…" } else { "" };
        format!("0x{}{more}", hex::encode(start))
    }
}

/// A partition as messages show it.
fn shown(partition: &TopicPartition) -> String {
    format!("{}-{}", partition.topic_id, partition.partition)
}
