//! Admission control for the inputs of partitions, share delivery, ACLs and schemas. The runtime has the rules.

use streamkeeper_cluster::{partitions, registry};

use super::{ClusterInput, offsets_topic};

/// The batch that a client's input appends, if any.
pub(super) fn append_of(input: &ClusterInput) -> Option<&partitions::Append> {
    match input {
        ClusterInput::Partitions(partitions::Input::Append(append)) | ClusterInput::TransactionalAppend(_, append) => {
            Some(append)
        }
        _ => None,
    }
}

pub(super) fn grows_data(input: &ClusterInput) -> bool {
    match input {
        ClusterInput::TransactionalAppend(..) => true,
        // Changes to ACLs and quotas are admitted because they can block or throttle a client that fills the disk.
        // Share partition inputs are admitted because draining a share group's queue helps to free space.
        ClusterInput::Access(_)
        | ClusterInput::SharePartitions(_)
        | ClusterInput::RemoveOrphanedShares { .. }
        | ClusterInput::DescribeShareGroupOffsets(_)
        | ClusterInput::Trim { .. }
        | ClusterInput::Remote(_) => false,
        ClusterInput::Registry(input) => {
            matches!(input, registry::Input::Change { change: registry::Change::Register(_), .. })
        }
        ClusterInput::CompleteDeadLetters { append, .. } => append.is_some(),
        ClusterInput::OffsetsTopic { input, .. } => !matches!(input, offsets_topic::Input::Subscribe),
        ClusterInput::Partitions(input) => match input {
            partitions::Input::Append(_) => true,
            partitions::Input::WriteMarker { .. }
            | partitions::Input::DescribeProducers { .. }
            | partitions::Input::AdvanceLogStartOffset { .. }
            | partitions::Input::RemoveAborted { .. }
            | partitions::Input::ExpireAborted
            | partitions::Input::ExpireProducers
            | partitions::Input::RemoveProducers
            | partitions::Input::MarkRollback(_) => false,
        },
    }
}
