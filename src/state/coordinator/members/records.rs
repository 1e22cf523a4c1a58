//! The five records that consumer, share and streams groups each have under their own names.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::epochs::{FIRST_EPOCH, MemberEpochs};
use crate::coordinator::Record;

/// Reads and builds those records for one group type. [`impl_group_records`] implements it.
///
/// The default of a value applies while its record does not exist.
pub trait GroupRecords: Sized + 'static {
    /// The group's metadata.
    type Metadata: Clone + Default;
    /// A member's metadata.
    type Member: Clone + Default;
    /// A member's target assignment.
    type Assignment: Clone + Default + PartialEq;
    /// A member's current assignment.
    type Current: Clone + Default + PartialEq;

    fn group_epoch(metadata: &Self::Metadata) -> i32;

    fn member_epochs(current: &Self::Current) -> MemberEpochs;

    /// Returns `None` for any other record.
    fn change(record: &Record) -> Option<Change<'_, Self>>;

    fn target_metadata_record(group_id: &GroupId, metadata: TargetMetadata) -> Record;

    fn target_record(group_id: &GroupId, member_id: &MemberId, target: Self::Assignment) -> Record;

    fn current_record(group_id: &GroupId, member_id: &MemberId, current: Self::Current) -> Record;

    /// The tombstones that delete all of a member's records.
    fn member_tombstones(group_id: &GroupId, member_id: &MemberId) -> [Record; 3];
}

/// What one of those records writes. `None` is a tombstone.
pub enum Change<'a, G: GroupRecords> {
    Metadata(Option<&'a G::Metadata>),
    Member(&'a MemberId, Option<&'a G::Member>),
    TargetMetadata(Option<TargetMetadata>),
    Target(&'a MemberId, Option<&'a G::Assignment>),
    Current(&'a MemberId, Option<&'a G::Current>),
}

/// The epoch and the timestamp of a target assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetMetadata {
    /// The group epoch that the target assignment was computed for.
    pub(in crate::coordinator) assignment_epoch: i32,
    /// See [`super::schedule`].
    pub(in crate::coordinator) assignment_timestamp: TimestampMs,
}

impl Default for TargetMetadata {
    fn default() -> Self {
        Self { assignment_epoch: FIRST_EPOCH, assignment_timestamp: TimestampMs(0) }
    }
}

/// The records of a new target assignment: one for each member whose target differs from the `stored` one, followed by
/// the metadata.
pub(in crate::coordinator) fn target_records<'a, G: GroupRecords>(
    group_id: &GroupId,
    targets: &BTreeMap<MemberId, G::Assignment>,
    metadata: TargetMetadata,
    stored: &dyn Fn(&MemberId) -> Option<&'a G::Assignment>,
) -> Vec<Record> {
    let mut records = Vec::new();
    for (member_id, target) in targets {
        if stored(member_id) != Some(target) {
            records.push(G::target_record(group_id, member_id, target.clone()));
        }
    }
    records.push(G::target_metadata_record(group_id, metadata));
    records
}

/// Implements [`GroupRecords`] from the names of a type's records. The type dereferences to its field `base`.
macro_rules! impl_group_records {
    ($group:ty {
        metadata: $metadata:ident,
        member: $member:ident,
        target_metadata: $target_metadata:ident,
        target: $target:ident { $field:ident: $assignment:ty },
        current: $current:ident,
    }) => {
        const _: () = {
            use streamkeeper_base::types::{GroupId, MemberId};
            use $crate::coordinator::members::epochs::MemberEpochs;
            use $crate::coordinator::members::{BaseGroup, Change, GroupRecords, TargetMetadata};
            use $crate::coordinator::{Record, values};

            impl std::ops::Deref for $group {
                type Target = BaseGroup<Self>;

                fn deref(&self) -> &Self::Target {
                    &self.base
                }
            }

            impl GroupRecords for $group {
                type Metadata = values::$metadata;
                type Member = values::$member;
                type Assignment = $assignment;
                type Current = values::$current;

                fn group_epoch(metadata: &Self::Metadata) -> i32 {
                    metadata.epoch
                }

                fn member_epochs(current: &Self::Current) -> MemberEpochs {
                    MemberEpochs { current: current.member_epoch, previous: current.previous_member_epoch }
                }

                fn change(record: &Record) -> Option<Change<'_, Self>> {
                    let to_metadata = |value: &values::$target_metadata| TargetMetadata {
                        assignment_epoch: value.assignment_epoch,
                        assignment_timestamp: value.assignment_timestamp,
                    };
                    Some(match record {
                        Record::$metadata { value, .. } => Change::Metadata(value.as_ref()),
                        Record::$member { member, value, .. } => Change::Member(member, value.as_ref()),
                        Record::$target_metadata { value, .. } => {
                            Change::TargetMetadata(value.as_ref().map(to_metadata))
                        }
                        Record::$target { member, value, .. } => {
                            Change::Target(member, value.as_ref().map(|target| &target.$field))
                        }
                        Record::$current { member, value, .. } => Change::Current(member, value.as_ref()),
                        _ => return None,
                    })
                }

                fn target_metadata_record(group_id: &GroupId, metadata: TargetMetadata) -> Record {
                    let TargetMetadata { assignment_epoch, assignment_timestamp } = metadata;
                    let value = Some(values::$target_metadata { assignment_epoch, assignment_timestamp });
                    Record::$target_metadata { group: group_id.clone(), value }
                }

                fn target_record(group_id: &GroupId, member_id: &MemberId, target: Self::Assignment) -> Record {
                    let value = Some(values::$target { $field: target });
                    Record::$target { group: group_id.clone(), member: member_id.clone(), value }
                }

                fn current_record(group_id: &GroupId, member_id: &MemberId, current: Self::Current) -> Record {
                    Record::$current { group: group_id.clone(), member: member_id.clone(), value: Some(current) }
                }

                fn member_tombstones(group_id: &GroupId, member_id: &MemberId) -> [Record; 3] {
                    [
                        Record::$current { group: group_id.clone(), member: member_id.clone(), value: None },
                        Record::$target { group: group_id.clone(), member: member_id.clone(), value: None },
                        Record::$member { group: group_id.clone(), member: member_id.clone(), value: None },
                    ]
                }
            }
        };
    };
}
pub(in crate::coordinator) use impl_group_records;
