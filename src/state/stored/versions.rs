//! The versions of each stored value, oldest struct first. See `migrations/README.md` for how to add a version.

use streamkeeper_base::versions;

use crate::coordinator::values;
use crate::{coordinator, metadata, transactions};

versions! {
    metadata::ClusterValue;
    metadata::ConfigValue;
    metadata::TopicValue;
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
    values::StreamsGroupLineage;
}
