//! Key encoding for the KV store. Each record has its own key, so the store is the equivalent of a compacted log.
//!
//! A key starts with a one-byte *space*, and the constants below give the layout of each space. A one-byte *rank*
//! orders the record types within a group, a partition or a space. All keys of one group or topic are adjacent, with
//! parents before children, so loading in key order replays them in a valid order. Byte order matches the order of the
//! key's fields: ids are escaped so that none is a prefix of another, and integers are big-endian with the sign bit
//! flipped.
//!
//! Spaces, ranks and record types are part of the on-disk format and are never renumbered. Retired and planned ones are
//! listed in `RESERVED`.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::types::{GroupId, Offset, ProducerId, TopicId, TopicName, TopicPartition, TransactionalId};

/// `space | rank`
pub(crate) const META: u8 = 0x01;
/// `space | rank | suffix`
pub(crate) const CLUSTER_METADATA: u8 = 0x02;
/// `space | rank | suffix`
pub(crate) const TRANSACTIONS: u8 = 0x03;
/// `space | topic id | partition | rank | suffix`
pub(crate) const PARTITIONS: u8 = 0x04;
/// `space | group id, escaped | rank | suffix`
pub const GROUPS: u8 = 0x05;
/// `space | group id, escaped | topic id | partition | rank`
///
/// Share partitions have their own space, because checkpoints assume that no deleted prefix starts with another. In
/// the groups' space, `Key::share_prefix` would start with `Key::group_prefix`.
pub(crate) const SHARE_PARTITIONS: u8 = 0x06;
/// `space | rank | suffix`
const REGISTRY: u8 = 0x07;
/// Reserved for the store's checkpoint entry and overflow entries. No record key starts with this byte.
pub const STORE: u8 = 0xff;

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

const fn group_record(rank: u8, record_type: u8, name: &'static str) -> Kind {
    kind(GROUPS, rank, record_type, name)
}

const fn member_record(rank: u8, record_type: u8, name: &'static str) -> Kind {
    Kind { scope: Scope::Member, ..group_record(rank, record_type, name) }
}

const fn regex_record(rank: u8, record_type: u8, name: &'static str) -> Kind {
    Kind { scope: Scope::Regex, ..group_record(rank, record_type, name) }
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

    fn unknown(self) -> KeyError {
        KeyError::UnknownKind { space: self.space, rank: self.rank }
    }
}

const CHECKPOINT: Kind = kind(META, 0x01, 128, "Checkpoint");
const CLUSTER: Kind = kind(CLUSTER_METADATA, 0x01, 129, "Cluster");
const TOPIC: Kind = kind(CLUSTER_METADATA, 0x02, 130, "Topic");
const GROUP_CONFIG: Kind = kind(CLUSTER_METADATA, 0x03, 131, "GroupConfig");
const BROKER_CONFIG: Kind = kind(CLUSTER_METADATA, 0x04, 132, "BrokerConfig");
const ACL: Kind = kind(CLUSTER_METADATA, 0x05, 137, "AccessControlEntry");
const SCRAM_CREDENTIALS: Kind = kind(CLUSTER_METADATA, 0x06, 138, "UserScramCredential");
const CLIENT_QUOTA: Kind = kind(CLUSTER_METADATA, 0x07, 139, "ClientQuota");
const PRODUCER_IDS: Kind = kind(TRANSACTIONS, 0x01, 133, "ProducerIds");
const TRANSACTIONAL_ID: Kind = kind(TRANSACTIONS, 0x02, 140, "TransactionalId");
const TRANSACTION_PARTITION: Kind = kind(TRANSACTIONS, 0x03, 144, "TransactionPartition");
const LOG_START_OFFSET: Kind = kind(PARTITIONS, 0x01, 134, "HeadStart");
const LOG_END_OFFSET: Kind = kind(PARTITIONS, 0x02, 135, "HeadEnd");
const LEADER_EPOCH: Kind = kind(PARTITIONS, 0x04, 146, "LeaderEpoch");
const ABORTED_TRANSACTION: Kind = kind(PARTITIONS, 0x10, 142, "AbortedTransaction");
const PRODUCER: Kind = kind(PARTITIONS, 0x20, 136, "Producer");
const OFFSET_COMMIT: Kind = kind(GROUPS, 0x80, 1, "OffsetCommit");
const PENDING_OFFSET: Kind = kind(GROUPS, 0x81, 143, "PendingOffset");
const SHARE_PARTITION: Kind = kind(SHARE_PARTITIONS, 0x01, 150, "SharePartition");
const SCHEMA_IDS: Kind = kind(REGISTRY, 0x01, 151, "SchemaIds");
const SCHEMA: Kind = kind(REGISTRY, 0x02, 152, "Schema");
const SUBJECT_VERSION: Kind = kind(REGISTRY, 0x03, 153, "SubjectVersion");
const SUBJECT_CONFIG: Kind = kind(REGISTRY, 0x04, 154, "SubjectConfig");

/// Every kind of key that is stored.
pub const KINDS: &[Kind] = &[
    CHECKPOINT,
    CLUSTER,
    TOPIC,
    GROUP_CONFIG,
    BROKER_CONFIG,
    ACL,
    SCRAM_CREDENTIALS,
    CLIENT_QUOTA,
    PRODUCER_IDS,
    TRANSACTIONAL_ID,
    TRANSACTION_PARTITION,
    LOG_START_OFFSET,
    LOG_END_OFFSET,
    LEADER_EPOCH,
    ABORTED_TRANSACTION,
    PRODUCER,
    group_record(0x10, 2, "GroupMetadata"),
    group_record(0x11, 3, "ConsumerGroupMetadata"),
    regex_record(0x21, 16, "ConsumerGroupRegularExpression"),
    member_record(0x31, 5, "ConsumerGroupMemberMetadata"),
    group_record(0x41, 6, "ConsumerGroupTargetAssignmentMetadata"),
    member_record(0x51, 7, "ConsumerGroupTargetAssignmentMember"),
    member_record(0x61, 8, "ConsumerGroupCurrentMemberAssignment"),
    group_record(0x12, 11, "ShareGroupMetadata"),
    member_record(0x32, 10, "ShareGroupMemberMetadata"),
    group_record(0x42, 12, "ShareGroupTargetAssignmentMetadata"),
    member_record(0x52, 13, "ShareGroupTargetAssignmentMember"),
    member_record(0x62, 14, "ShareGroupCurrentMemberAssignment"),
    group_record(0x72, 15, "ShareGroupStatePartitionMetadata"),
    group_record(0x13, 17, "StreamsGroupMetadata"),
    group_record(0x23, 23, "StreamsGroupTopology"),
    member_record(0x33, 19, "StreamsGroupMemberMetadata"),
    group_record(0x43, 20, "StreamsGroupTargetAssignmentMetadata"),
    member_record(0x53, 21, "StreamsGroupTargetAssignmentMember"),
    member_record(0x63, 22, "StreamsGroupCurrentMemberAssignment"),
    group_record(0x73, 145, "StreamsGroupTopologyDescription"),
    OFFSET_COMMIT,
    PENDING_OFFSET,
    SHARE_PARTITION,
    SCHEMA_IDS,
    SCHEMA,
    SUBJECT_VERSION,
    SUBJECT_CONFIG,
];

/// Ranks and record types that must not be reused. Kafka's types 0 (an older offset key), 4, 9 and 18 have no
/// equivalent here.
#[cfg(test)]
pub(crate) const RESERVED: &[Kind] = &[kind(PARTITIONS, 0x03, 141, "Segments")];

/// A decoded key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "variants are named after their records")]
pub enum Key {
    /// Holds the LSN of the last checkpoint. The store writes it and never passes it to a `load` callback.
    Checkpoint,
    Cluster,
    Topic(TopicId),
    GroupConfig(GroupId),
    BrokerConfig {
        /// Whether this is the cluster-wide default config rather than this broker's config.
        default: bool,
    },
    /// Keyed by an opaque id.
    Acl(i64),
    /// Keyed by user name.
    ScramCredentials(Arc<str>),
    /// Keyed by an opaque id.
    ClientQuota(i64),
    ProducerIds,
    TransactionalId(TransactionalId),
    /// A partition that belongs to the producer's open transaction.
    TransactionPartition(ProducerId, TopicPartition),
    /// A partition's log start offset.
    LogStartOffset(TopicPartition),
    /// A partition's log end offset.
    LogEndOffset(TopicPartition),
    /// Keyed by partition and epoch.
    LeaderEpoch(TopicPartition, i32),
    /// Keyed by partition and the offset of the abort marker.
    AbortedTransaction(TopicPartition, Offset),
    Producer(TopicPartition, ProducerId),
    /// A group record. The string is the member id or regex, and is empty for a record of the group itself.
    Group(Kind, GroupId, Arc<str>),
    OffsetCommit(GroupId, TopicName, i32),
    /// An offset committed in a transaction that is still open.
    PendingOffset(GroupId, TopicName, i32, ProducerId),
    SharePartition(GroupId, TopicPartition),
    SchemaIds,
    /// Keyed by schema id.
    Schema(i32),
    SubjectVersion(Arc<str>, i32),
    /// Keyed by subject, which is empty for the global settings.
    SubjectConfig(Arc<str>),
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
    pub fn kind(&self) -> Kind {
        match self {
            Self::Checkpoint => CHECKPOINT,
            Self::Cluster => CLUSTER,
            Self::Topic(_) => TOPIC,
            Self::GroupConfig(_) => GROUP_CONFIG,
            Self::BrokerConfig { .. } => BROKER_CONFIG,
            Self::Acl(_) => ACL,
            Self::ScramCredentials(_) => SCRAM_CREDENTIALS,
            Self::ClientQuota(_) => CLIENT_QUOTA,
            Self::ProducerIds => PRODUCER_IDS,
            Self::TransactionalId(_) => TRANSACTIONAL_ID,
            Self::TransactionPartition(..) => TRANSACTION_PARTITION,
            Self::LogStartOffset(_) => LOG_START_OFFSET,
            Self::LogEndOffset(_) => LOG_END_OFFSET,
            Self::LeaderEpoch(..) => LEADER_EPOCH,
            Self::AbortedTransaction(..) => ABORTED_TRANSACTION,
            Self::Producer(..) => PRODUCER,
            Self::Group(kind, ..) => *kind,
            Self::OffsetCommit(..) => OFFSET_COMMIT,
            Self::PendingOffset(..) => PENDING_OFFSET,
            Self::SharePartition(..) => SHARE_PARTITION,
            Self::SchemaIds => SCHEMA_IDS,
            Self::Schema(_) => SCHEMA,
            Self::SubjectVersion(..) => SUBJECT_VERSION,
            Self::SubjectConfig(_) => SUBJECT_CONFIG,
        }
    }

    /// The record type of this key's value.
    pub fn record_type(&self) -> u8 {
        self.kind().record_type
    }

    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(64);
        self.encode_to(&mut out);
        out.freeze()
    }

    /// Appends the encoded key to `out`.
    pub fn encode_to(&self, out: &mut BytesMut) {
        let Kind { space, rank, .. } = self.kind();
        out.extend_from_slice(&[space]);
        match self {
            Self::LogStartOffset(partition)
            | Self::LogEndOffset(partition)
            | Self::LeaderEpoch(partition, _)
            | Self::AbortedTransaction(partition, _)
            | Self::Producer(partition, _) => put_partition(out, *partition),
            Self::Group(_, group, _) | Self::OffsetCommit(group, ..) | Self::PendingOffset(group, ..) => {
                put_escaped(out, group);
            }
            Self::SharePartition(group, partition) => {
                put_escaped(out, group);
                put_partition(out, *partition);
            }
            _ => {}
        }

        out.extend_from_slice(&[rank]);
        match self {
            Self::Topic(topic_id) => out.extend_from_slice(&topic_id.to_bytes()),
            Self::GroupConfig(group) => out.extend_from_slice(group.as_bytes()),
            Self::BrokerConfig { default } => out.extend_from_slice(&[u8::from(*default)]),
            Self::Acl(id) | Self::ClientQuota(id) => out.extend_from_slice(&ordered_i64(*id)),
            Self::ScramCredentials(user) => out.extend_from_slice(user.as_bytes()),
            Self::TransactionalId(id) => out.extend_from_slice(id.as_bytes()),
            Self::TransactionPartition(producer_id, partition) => {
                out.extend_from_slice(&ordered_i64(producer_id.0));
                put_partition(out, *partition);
            }
            Self::LeaderEpoch(_, epoch) => out.extend_from_slice(&ordered_i32(*epoch)),
            Self::AbortedTransaction(_, offset) => out.extend_from_slice(&ordered_i64(offset.0)),
            Self::Producer(_, producer_id) => out.extend_from_slice(&ordered_i64(producer_id.0)),
            Self::Schema(id) => out.extend_from_slice(&ordered_i32(*id)),
            Self::SubjectVersion(subject, version) => {
                put_escaped(out, subject);
                out.extend_from_slice(&ordered_i32(*version));
            }
            Self::Group(_, _, suffix) | Self::SubjectConfig(suffix) => out.extend_from_slice(suffix.as_bytes()),
            Self::OffsetCommit(_, topic, partition) => {
                put_escaped(out, topic);
                out.extend_from_slice(&ordered_i32(*partition));
            }
            Self::PendingOffset(_, topic, partition, producer_id) => {
                put_escaped(out, topic);
                out.extend_from_slice(&ordered_i32(*partition));
                out.extend_from_slice(&ordered_i64(producer_id.0));
            }
            _ => {}
        }
    }

    /// Decodes a key. Accepts only the exact bytes that [`Key::encode`] produces.
    pub fn decode(bytes: &[u8]) -> Result<Self, KeyError> {
        let mut reader = Reader(bytes);
        let space = reader.byte()?;
        let key = match space {
            GROUPS => {
                let group = GroupId::from(&*reader.escaped()?);
                let kind = reader.kind(space)?;
                reader.group_key(group, kind)?
            }
            SHARE_PARTITIONS => {
                let group = GroupId::from(&*reader.escaped()?);
                let partition = reader.partition()?;
                // This space has only one kind, so the rank is only validated.
                reader.kind(space)?;
                Self::SharePartition(group, partition)
            }
            PARTITIONS => {
                let partition = reader.partition()?;
                let kind = reader.kind(space)?;
                reader.partition_key(partition, kind)?
            }
            _ => {
                let kind = reader.kind(space)?;
                reader.other_key(kind)?
            }
        };
        if reader.0.is_empty() { Ok(key) } else { Err(KeyError::Malformed) }
    }

    /// Decodes the key `other` without allocating, by sharing this key's strings. `bytes` is this key's encoding.
    /// Returns `None` unless both keys are offset commits that differ only in the partition.
    pub fn sibling(&self, bytes: &[u8], other: &[u8]) -> Option<Self> {
        let Self::OffsetCommit(group, topic, _) = self else { return None };
        let (prefix, _) = bytes.split_last_chunk::<4>()?;
        let mut reader = Reader(other.strip_prefix(prefix)?);
        let partition = reader.ordered_i32().ok()?;
        if !reader.0.is_empty() {
            return None;
        }
        Some(Self::OffsetCommit(group.clone(), topic.clone(), partition))
    }

    /// The prefix that matches exactly a group's records and committed offsets. Group configs are in another space.
    pub fn group_prefix(group: &GroupId) -> Bytes {
        let mut out = BytesMut::from(&[GROUPS][..]);
        put_escaped(&mut out, group);
        out.freeze()
    }

    /// The last four bytes of the key of a partition's committed offset.
    pub fn offset_suffix(partition: i32) -> [u8; 4] {
        ordered_i32(partition)
    }

    /// The prefix that matches exactly a topic's partition state, including producer state. The topic record is in
    /// another space.
    pub fn topic_prefix(topic: TopicId) -> Bytes {
        let mut out = BytesMut::from(&[PARTITIONS][..]);
        out.extend_from_slice(&topic.to_bytes());
        out.freeze()
    }

    /// The prefix that matches exactly a group's share partitions of one topic.
    pub fn share_prefix(group: &GroupId, topic: TopicId) -> Bytes {
        let mut out = BytesMut::from(&[SHARE_PARTITIONS][..]);
        put_escaped(&mut out, group);
        out.extend_from_slice(&topic.to_bytes());
        out.freeze()
    }

    /// The prefix that matches exactly the partitions in a producer's open transaction.
    pub fn transaction_prefix(producer_id: ProducerId) -> Bytes {
        let Kind { space, rank, .. } = TRANSACTION_PARTITION;
        let mut out = BytesMut::from(&[space, rank][..]);
        out.extend_from_slice(&ordered_i64(producer_id.0));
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

impl fmt::Display for Key {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.kind().name)?;
        match self {
            Self::Checkpoint | Self::Cluster | Self::ProducerIds | Self::SchemaIds => Ok(()),
            Self::Schema(id) => write!(out, "({id})"),
            Self::SubjectVersion(subject, version) => write!(out, "(subject {subject:?}, version {version})"),
            Self::SubjectConfig(subject) => write!(out, "(subject {subject:?})"),
            Self::Topic(topic_id) => write!(out, "({topic_id})"),
            Self::BrokerConfig { default } => write!(out, "({})", if *default { "default" } else { "this node" }),
            Self::Acl(id) | Self::ClientQuota(id) => write!(out, "({id})"),
            Self::ScramCredentials(user) => write!(out, "(user {user:?})"),
            Self::TransactionalId(id) => write!(out, "({id:?})"),
            Self::TransactionPartition(producer_id, partition) => {
                write!(out, "(producer {producer_id}, {}-{})", partition.topic_id, partition.partition)
            }
            Self::LogStartOffset(partition) | Self::LogEndOffset(partition) => {
                write!(out, "({}-{})", partition.topic_id, partition.partition)
            }
            Self::LeaderEpoch(partition, epoch) => {
                write!(out, "({}-{}, epoch {epoch})", partition.topic_id, partition.partition)
            }
            Self::AbortedTransaction(partition, offset) => {
                write!(out, "({}-{}, up to {offset})", partition.topic_id, partition.partition)
            }
            Self::Producer(partition, producer_id) => {
                write!(out, "({}-{}, producer {producer_id})", partition.topic_id, partition.partition)
            }
            Self::SharePartition(group, partition) => {
                write!(out, "(group {group:?}, {}-{})", partition.topic_id, partition.partition)
            }
            Self::GroupConfig(group) => write!(out, "(group {group:?})"),
            Self::Group(kind, group, suffix) => match kind.scope {
                Scope::Group => write!(out, "(group {group:?})"),
                Scope::Member => write!(out, "(group {group:?}, member {suffix:?})"),
                Scope::Regex => write!(out, "(group {group:?}, pattern {suffix:?})"),
            },
            Self::OffsetCommit(group, topic, partition) => write!(out, "(group {group:?}, {topic:?}-{partition})"),
            Self::PendingOffset(group, topic, partition, producer_id) => {
                write!(out, "(group {group:?}, {topic:?}-{partition}, producer {producer_id})")
            }
        }
    }
}

/// Writes a zero byte as `00 ff` and terminates the text with `00 00`. The terminator sorts before any continuation, so
/// an id sorts before the longer ids that start with it.
fn put_escaped(out: &mut BytesMut, text: &str) {
    for piece in text.as_bytes().split_inclusive(|byte| *byte == 0) {
        out.extend_from_slice(piece);
        if piece.last() == Some(&0) {
            out.extend_from_slice(&[0xff]);
        }
    }
    out.extend_from_slice(&[0, 0]);
}

fn put_partition(out: &mut BytesMut, partition: TopicPartition) {
    out.extend_from_slice(&partition.topic_id.to_bytes());
    out.extend_from_slice(&ordered_i32(partition.partition));
}

/// Encodes an integer so that byte order matches numeric order.
fn ordered_i32(number: i32) -> [u8; 4] {
    (number ^ i32::MIN).to_be_bytes()
}

fn ordered_i64(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// The bytes of a key that have not been decoded yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], KeyError> {
        let (taken, rest) = self.0.split_first_chunk::<N>().ok_or(KeyError::Malformed)?;
        self.0 = rest;
        Ok(*taken)
    }

    fn byte(&mut self) -> Result<u8, KeyError> {
        self.array().map(|[byte]| byte)
    }

    fn kind(&mut self, space: u8) -> Result<Kind, KeyError> {
        let rank = self.byte()?;
        let kind = KINDS.iter().find(|kind| kind.space == space && kind.rank == rank);
        kind.copied().ok_or(KeyError::UnknownKind { space, rank })
    }

    fn ordered_i32(&mut self) -> Result<i32, KeyError> {
        self.array().map(|bytes| i32::from_be_bytes(bytes) ^ i32::MIN)
    }

    fn ordered_i64(&mut self) -> Result<i64, KeyError> {
        self.array().map(|bytes| i64::from_be_bytes(bytes) ^ i64::MIN)
    }

    fn partition(&mut self) -> Result<TopicPartition, KeyError> {
        let topic_id = TopicId::from_bytes(self.array()?);
        Ok(TopicPartition { topic_id, partition: self.ordered_i32()? })
    }

    fn escaped(&mut self) -> Result<Cow<'a, str>, KeyError> {
        let mut text = Cow::Borrowed("");
        loop {
            let first_zero = self.0.iter().position(|byte| *byte == 0).ok_or(KeyError::Malformed)?;
            let (piece, rest) = self.0.split_at(first_zero);
            text += std::str::from_utf8(piece).map_err(|_| KeyError::Malformed)?;
            self.0 = rest;
            match self.array()? {
                [0, 0] => return Ok(text),
                [0, 0xff] => text += "\0",
                _ => return Err(KeyError::Malformed),
            }
        }
    }

    /// Reads all remaining bytes as UTF-8.
    fn rest(&mut self) -> Result<&str, KeyError> {
        let rest = std::mem::take(&mut self.0);
        std::str::from_utf8(rest).map_err(|_| KeyError::Malformed)
    }

    fn other_key(&mut self, kind: Kind) -> Result<Key, KeyError> {
        Ok(match kind {
            CHECKPOINT => Key::Checkpoint,
            CLUSTER => Key::Cluster,
            TOPIC => Key::Topic(TopicId::from_bytes(self.array()?)),
            GROUP_CONFIG => Key::GroupConfig(GroupId::from(self.rest()?)),
            BROKER_CONFIG => match self.byte()? {
                0 => Key::BrokerConfig { default: false },
                1 => Key::BrokerConfig { default: true },
                _ => return Err(KeyError::Malformed),
            },
            ACL => Key::Acl(self.ordered_i64()?),
            SCRAM_CREDENTIALS => Key::ScramCredentials(Arc::from(self.rest()?)),
            CLIENT_QUOTA => Key::ClientQuota(self.ordered_i64()?),
            PRODUCER_IDS => Key::ProducerIds,
            TRANSACTIONAL_ID => Key::TransactionalId(TransactionalId::from(self.rest()?)),
            TRANSACTION_PARTITION => Key::TransactionPartition(ProducerId(self.ordered_i64()?), self.partition()?),
            SCHEMA_IDS => Key::SchemaIds,
            SCHEMA => Key::Schema(self.ordered_i32()?),
            SUBJECT_VERSION => Key::SubjectVersion(Arc::from(&*self.escaped()?), self.ordered_i32()?),
            SUBJECT_CONFIG => Key::SubjectConfig(Arc::from(self.rest()?)),
            _ => return Err(kind.unknown()),
        })
    }

    fn partition_key(&mut self, partition: TopicPartition, kind: Kind) -> Result<Key, KeyError> {
        Ok(match kind {
            LOG_START_OFFSET => Key::LogStartOffset(partition),
            LOG_END_OFFSET => Key::LogEndOffset(partition),
            LEADER_EPOCH => Key::LeaderEpoch(partition, self.ordered_i32()?),
            ABORTED_TRANSACTION => Key::AbortedTransaction(partition, Offset(self.ordered_i64()?)),
            PRODUCER => Key::Producer(partition, ProducerId(self.ordered_i64()?)),
            _ => return Err(kind.unknown()),
        })
    }

    fn group_key(&mut self, group: GroupId, kind: Kind) -> Result<Key, KeyError> {
        Ok(match kind {
            OFFSET_COMMIT => Key::OffsetCommit(group, TopicName::from(&*self.escaped()?), self.ordered_i32()?),
            PENDING_OFFSET => {
                let topic = TopicName::from(&*self.escaped()?);
                let partition = self.ordered_i32()?;
                Key::PendingOffset(group, topic, partition, ProducerId(self.ordered_i64()?))
            }
            // The caller rejects any trailing bytes.
            _ if kind.scope == Scope::Group => Key::Group(kind, group, Arc::from("")),
            _ => Key::Group(kind, group, Arc::from(self.rest()?)),
        })
    }
}
