//! The keys, values and versions of this crate's records. `streamkeeper_state::stored` has the coordinator's.

use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::versions::Encoded;
use streamkeeper_base::types::access::{Acl, ScramCredentials};
use streamkeeper_base::versions;
use streamkeeper_state::stored::{self, Form, Size, Stored};
use streamkeeper_state::{StoredSize, coordinator, metadata, records, transactions};

use crate::{access, partitions, registry, share_partitions};

records! {
    @also { Coordinator(coordinator), Metadata(metadata), Transactions(transactions) }

    /// ACLs, credentials and quotas.
    Access(access) {
        Acl = Key::Acl(id), Acl;
        ScramCredentials = Key::ScramCredentials(user), ScramCredentials;
        ClientQuota = Key::ClientQuota(id), access::ClientQuotaValue;
    }

    /// Partition state.
    Partitions(partitions) {
        LogStartOffset = Key::LogStartOffset(partition), partitions::LogStartOffsetValue;
        LogEndOffset = Key::LogEndOffset(partition), partitions::LogEndOffsetValue;
        LeaderEpoch = Key::LeaderEpoch(partition, epoch), partitions::LeaderEpochValue;
        Aborted = Key::AbortedTransaction(partition, last_offset), partitions::AbortedTransactionValue;
        Producer = Key::Producer(partition, producer_id), partitions::ProducerStateValue;
    } + other(_form) {
        Self::Append { .. } => unreachable!("a record batch has no key, and is journaled unchanged"),
    }

    /// Schemas and subjects.
    Registry(registry) {
        SchemaIds = Key::SchemaIds, registry::SchemaIdsValue;
        Schema = Key::Schema(id), registry::SchemaValue;
        SubjectVersion = Key::SubjectVersion(subject, version), registry::SubjectVersionValue;
        SubjectConfig = Key::SubjectConfig(subject), registry::SubjectConfigValue;
    }

    /// The delivery state of share groups.
    SharePartitions(share_partitions) {
        SharePartition = Key::SharePartition(group, partition), share_partitions::SharePartitionValue;
    } + other(form) {
        Self::TopicRemoved { group, topic } => form.prefix_deletion(Key::share_prefix(group, *topic)),
    }

    @read(encoded) {
        key => stored::Record::read(key, encoded)?.map(|record| match record {
            stored::Record::Coordinator(record) => Self::Coordinator(record),
            stored::Record::Metadata(record) => Self::Metadata(record),
            stored::Record::Transactions(record) => Self::Transactions(record),
        }),
    }
}

versions! {
    access::ClientQuotaValue;
    registry::SchemaIdsValue;
    registry::SchemaValueV1 => registry::SchemaValue;
    registry::SubjectConfigValueV1 => registry::SubjectConfigValue;
    registry::SubjectVersionValue;
    share_partitions::SharePartitionValue;
    partitions::AbortedTransactionValue;
    partitions::LogEndOffsetValue;
    partitions::LogStartOffsetValue;
    partitions::LeaderEpochValue;
    partitions::ProducerStateValue;
}

impl StoredSize for share_partitions::Record {
    fn key_and_value_bytes(&self) -> (usize, usize) {
        self.convert(Size)
    }
}
