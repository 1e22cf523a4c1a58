//! Converts a record to one line of JSON and back, so that stored state can be read, diffed and restored.
//!
//! The key's fields come first and have the same names in every record type. The value's fields have Kafka's names
//! where Kafka has the same record.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::envelope::{self, Envelope};
use streamkeeper_base::stored::keys::{GROUPS, KINDS, Scope};
use streamkeeper_base::stored::versions::{self, Encoded, Versioned};
use streamkeeper_base::types::access::{Acl, ScramCredentials};
use streamkeeper_base::types::{
    GroupId, Lsn, MemberId, Offset, ProducerId, TopicId, TopicName, TopicPartition, TransactionalId,
};
use streamkeeper_state::access::ClientQuotaValue;
use streamkeeper_state::coordinator::{OffsetCommitValue, values};
use streamkeeper_state::group_records;
use streamkeeper_state::metadata::{ClusterValue, ConfigValue, TopicValue};
use streamkeeper_state::partitions::{
    AbortedTransactionValue, LeaderEpochValue, LogEndOffsetValue, LogStartOffsetValue, ProducerStateValue,
};
use streamkeeper_state::registry::{SchemaIdsValue, SchemaValue, SubjectConfigValue, SubjectVersionValue};
use streamkeeper_state::share_partitions::SharePartitionValue;
use streamkeeper_state::transactions::{ProducerIdsValue, TransactionalIdValue};

use super::PersistError;

/// The JSON form of one record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<V> {
    /// The name of the record type.
    record: String,
    #[serde(flatten)]
    key_fields: KeyFields,
    /// The LSN at which the record was written.
    lsn: Lsn,
    /// The version of the value's struct.
    version: u16,
    value: V,
}

/// The union of the key fields of all record types.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KeyFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<GroupId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<MemberId>,
    /// A topic regex that members of the group subscribe to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pattern: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transactional_id: Option<TransactionalId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<TopicName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic_id: Option<TopicId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<Offset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    producer_id: Option<ProducerId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject_version: Option<i32>,
    /// The id of an ACL, a quota entity or a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<i64>,
    /// Whether a broker config is the cluster-wide default instead of specific to this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<bool>,
}

/// Takes a key, the key's encoding and its parsed dump line. Returns the bytes of the stored value.
type ReadValue = fn(&Key, &[u8], Line<Value>) -> Result<Bytes, String>;

/// Converts values of one type to and from JSON.
#[derive(Clone, Copy)]
struct Codec {
    write: fn(&Key, &Envelope<'_>) -> Result<String, PersistError>,
    read: ReadValue,
}

impl Codec {
    const fn of<T: Versioned>() -> Self {
        Self { write: write::<T>, read: read::<T> }
    }

    /// The codec for values under this key, or `None` if the key never holds a record.
    fn for_key(key: &Key) -> Option<Self> {
        Some(match key {
            Key::Group(kind, ..) => return of_group_record(kind.record_type),
            Key::OffsetCommit(..) | Key::PendingOffset(..) => Self::of::<OffsetCommitValue>(),
            Key::Cluster => Self::of::<ClusterValue>(),
            Key::Topic(_) => Self::of::<TopicValue>(),
            Key::GroupConfig(_) | Key::BrokerConfig { .. } => Self::of::<ConfigValue>(),
            Key::Acl(_) => Self::of::<Acl>(),
            Key::ScramCredentials(_) => Self::of::<ScramCredentials>(),
            Key::ClientQuota(_) => Self::of::<ClientQuotaValue>(),
            Key::ProducerIds => Self::of::<ProducerIdsValue>(),
            Key::TransactionalId(_) => Self::of::<TransactionalIdValue>(),
            Key::TransactionPartition(..) => Self::of::<()>(),
            Key::LogStartOffset(_) => Self::of::<LogStartOffsetValue>(),
            Key::LogEndOffset(_) => Self::of::<LogEndOffsetValue>(),
            Key::LeaderEpoch(..) => Self::of::<LeaderEpochValue>(),
            Key::AbortedTransaction(..) => Self::of::<AbortedTransactionValue>(),
            Key::Producer(..) => Self::of::<ProducerStateValue>(),
            Key::SharePartition(..) => Self::of::<SharePartitionValue>(),
            Key::SchemaIds => Self::of::<SchemaIdsValue>(),
            Key::Schema(_) => Self::of::<SchemaValue>(),
            Key::SubjectVersion(..) => Self::of::<SubjectVersionValue>(),
            Key::SubjectConfig(_) => Self::of::<SubjectConfigValue>(),
            Key::Checkpoint => return None,
        })
    }
}

macro_rules! define_group_codecs {
    ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
        fn of_group_record(record_type: u8) -> Option<Codec> {
            match record_type {
                $($type => Some(Codec::of::<values::$name>()),)+
                _ => None,
            }
        }
    };
}
group_records!(define_group_codecs);

/// Formats a stored record as a line, without the newline.
pub(crate) fn to_line(key_bytes: &[u8], value: &[u8]) -> Result<String, PersistError> {
    let key = Key::decode(key_bytes)?;
    let envelope = envelope::decode(key_bytes, value)?;
    let codec = Codec::for_key(&key).ok_or_else(|| super::unexpected(&key))?;
    (codec.write)(&key, &envelope)
}

fn write<T: Versioned>(key: &Key, envelope: &Envelope<'_>) -> Result<String, PersistError> {
    let value: T = envelope.value()?;
    let record = key.kind().name.to_owned();
    let line = Line { record, key_fields: KeyFields::of(key), lsn: envelope.lsn, version: T::VERSION, value };
    serde_json::to_string(&line).map_err(|_| super::unexpected(key))
}

/// Parses a line into an encoded key and value.
///
/// # Errors
/// A message that describes the problem, for a user who has edited the dump.
pub(crate) fn from_line(line: &str) -> Result<(Bytes, Bytes), String> {
    let mut line: Line<Value> = serde_json::from_str(line).map_err(|error| error.to_string())?;
    let key_fields = std::mem::take(&mut line.key_fields);
    let Some(key) = key_fields.key(&line.record) else {
        return Err(format!("unknown record type or missing key fields: {}", line.record));
    };

    let key_bytes = key.encode();
    let codec = Codec::for_key(&key).ok_or_else(|| "this record type cannot be restored".to_owned())?;
    let value = (codec.read)(&key, &key_bytes, line)?;
    Ok((key_bytes, value))
}

fn read<T: Versioned>(key: &Key, key_bytes: &[u8], line: Line<Value>) -> Result<Bytes, String> {
    let lsn = line.lsn;
    let value: T = versions::read(ParsedLine { key, line })?;
    Ok(envelope::encode(key_bytes, key.record_type(), T::VERSION, lsn, &value))
}

struct ParsedLine<'a> {
    key: &'a Key,
    line: Line<Value>,
}

impl Encoded for ParsedLine<'_> {
    type Error = String;

    fn version(&self) -> u16 {
        self.line.version
    }

    fn decode<T: DeserializeOwned>(self) -> Result<T, String> {
        let Self { key, line } = self;
        serde_json::from_value(line.value).map_err(|error| format!("{key}: {error}"))
    }

    fn unknown_version(self) -> String {
        format!("{} has unknown version {}", self.line.record, self.line.version)
    }
}

impl KeyFields {
    fn of(key: &Key) -> Self {
        let empty = Self::default();
        let partition_fields = |partition: &TopicPartition| Self {
            topic_id: Some(partition.topic_id),
            partition: Some(partition.partition),
            ..Self::default()
        };
        let group_fields = |id: &GroupId| Self { group: Some(id.clone()), ..Self::default() };
        match key {
            Key::Checkpoint | Key::Cluster | Key::ProducerIds | Key::SchemaIds => empty,
            Key::Schema(id) => Self { id: Some(i64::from(*id)), ..empty },
            Key::SubjectVersion(subject, version) => {
                Self { subject: Some(subject.to_string()), subject_version: Some(*version), ..empty }
            }
            Key::SubjectConfig(subject) => Self { subject: Some(subject.to_string()), ..empty },
            Key::Topic(topic_id) => Self { topic_id: Some(*topic_id), ..empty },
            Key::BrokerConfig { default } => Self { default: Some(*default), ..empty },
            Key::Acl(id) | Key::ClientQuota(id) => Self { id: Some(*id), ..empty },
            Key::ScramCredentials(user) => Self { user: Some(user.to_string()), ..empty },
            Key::TransactionalId(id) => Self { transactional_id: Some(id.clone()), ..empty },
            Key::LogStartOffset(partition) | Key::LogEndOffset(partition) => partition_fields(partition),
            Key::LeaderEpoch(partition, epoch) => Self { epoch: Some(*epoch), ..partition_fields(partition) },
            Key::AbortedTransaction(partition, offset) => Self { offset: Some(*offset), ..partition_fields(partition) },
            Key::TransactionPartition(producer_id, partition) | Key::Producer(partition, producer_id) => {
                Self { producer_id: Some(*producer_id), ..partition_fields(partition) }
            }
            Key::SharePartition(id, partition) => Self { group: Some(id.clone()), ..partition_fields(partition) },
            Key::GroupConfig(id) => group_fields(id),
            Key::Group(kind, id, part) => match kind.scope {
                Scope::Group => group_fields(id),
                Scope::Member => Self { member: Some(MemberId::from(&**part)), ..group_fields(id) },
                Scope::Regex => Self { pattern: Some(part.to_string()), ..group_fields(id) },
            },
            Key::OffsetCommit(id, topic, partition) => {
                Self { topic: Some(topic.clone()), partition: Some(*partition), ..group_fields(id) }
            }
            Key::PendingOffset(id, topic, partition, producer_id) => Self {
                topic: Some(topic.clone()),
                partition: Some(*partition),
                producer_id: Some(*producer_id),
                ..group_fields(id)
            },
        }
    }

    /// Builds the key for the named record type. Returns `None` if the type is unknown or a required field is missing.
    fn key(self, record: &str) -> Option<Key> {
        let id_and_index = self.topic_id.zip(self.partition);
        let topic_partition = id_and_index.map(|(topic_id, partition)| TopicPartition { topic_id, partition });
        Some(match record {
            "Cluster" => Key::Cluster,
            "Topic" => Key::Topic(self.topic_id?),
            "GroupConfig" => Key::GroupConfig(self.group?),
            "BrokerConfig" => Key::BrokerConfig { default: self.default? },
            "AccessControlEntry" => Key::Acl(self.id?),
            "UserScramCredential" => Key::ScramCredentials(self.user?.into()),
            "ClientQuota" => Key::ClientQuota(self.id?),
            "SchemaIds" => Key::SchemaIds,
            "Schema" => Key::Schema(self.id?.try_into().ok()?),
            "SubjectVersion" => Key::SubjectVersion(self.subject?.into(), self.subject_version?),
            "SubjectConfig" => Key::SubjectConfig(self.subject?.into()),
            "ProducerIds" => Key::ProducerIds,
            "TransactionalId" => Key::TransactionalId(self.transactional_id?),
            "TransactionPartition" => Key::TransactionPartition(self.producer_id?, topic_partition?),
            "HeadStart" => Key::LogStartOffset(topic_partition?),
            "HeadEnd" => Key::LogEndOffset(topic_partition?),
            "LeaderEpoch" => Key::LeaderEpoch(topic_partition?, self.epoch?),
            "AbortedTransaction" => Key::AbortedTransaction(topic_partition?, self.offset?),
            "Producer" => Key::Producer(topic_partition?, self.producer_id?),
            "SharePartition" => Key::SharePartition(self.group?, topic_partition?),
            "OffsetCommit" => Key::OffsetCommit(self.group?, self.topic?, self.partition?),
            "PendingOffset" => Key::PendingOffset(self.group?, self.topic?, self.partition?, self.producer_id?),
            _ => {
                let kind = *KINDS.iter().find(|kind| kind.name == record && kind.space == GROUPS)?;
                let part = match kind.scope {
                    Scope::Group => String::new(),
                    Scope::Member => self.member?.to_string(),
                    Scope::Regex => self.pattern?,
                };
                Key::Group(kind, self.group?, part.into())
            }
        })
    }
}
