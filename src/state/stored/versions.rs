//! The versions of each stored value, oldest struct first. See `migrations/README.md` for how to add a version.

use streamkeeper_base::versions;

use crate::coordinator::values;
use crate::{access, coordinator, metadata, partitions, registry, share_partitions, transactions};

versions! {
    access::ClientQuotaValue;
    metadata::ClusterValue;
    metadata::ConfigValue;
    metadata::TopicValue;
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
    transactions::ProducerIdsValue;
    transactions::TransactionalIdValue;
    coordinator::OffsetCommitValue;
    values::GroupMetadata;
    values::ConsumerGroupMetadata;
    values::ConsumerGroupMemberMetadata;
    values::ConsumerGroupTargetAssignmentMetadata;
    values::ConsumerGroupTargetAssignmentMember;
    values::ConsumerGroupCurrentMemberAssignment;
    values::ConsumerGroupRegularExpression;
    values::ShareGroupMemberMetadata;
    values::ShareGroupMetadata;
    values::ShareGroupTargetAssignmentMetadata;
    values::ShareGroupTargetAssignmentMember;
    values::ShareGroupCurrentMemberAssignment;
    values::ShareGroupStatePartitionMetadata;
    values::StreamsGroupMetadata;
    values::StreamsGroupMemberMetadata;
    values::StreamsGroupTargetAssignmentMetadata;
    values::StreamsGroupTargetAssignmentMember;
    values::StreamsGroupCurrentMemberAssignment;
    values::StreamsGroupTopology;
    values::StreamsGroupTopologyDescription;
}
