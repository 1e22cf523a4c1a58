//! Applies a group record of any type (Kafka's `GroupMetadataManager.replay`).
//!
//! Records with different keys can be replayed in any order. A group exists while any of its records does. Offsets that
//! are replayed first create a simple group as a placeholder. The group then takes the type of its latest record that
//! is not a tombstone. A tombstone for an unknown key has no effect.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, Lsn};

use super::{Group, GroupKind, Record};

/// Applies a record to its group. Records without a group type, such as offsets, are ignored.
pub(super) fn apply(groups: &mut BTreeMap<GroupId, Group>, lsn: Lsn, record: &Record) {
    let Some(group_type) = record.group_type() else { return };
    let group_id = record.group();
    if !groups.contains_key(group_id) {
        if record.is_tombstone() {
            return;
        }
        groups.insert(group_id.clone(), Group::default());
    }
    let group = groups.get_mut(group_id).expect("the group exists or has just been added");

    if matches!(group.kind, GroupKind::Simple) || group.kind.group_type() != group_type {
        if record.is_tombstone() {
            return;
        }
        group.kind = GroupKind::new(group_type);
    }

    let has_no_records = match &mut group.kind {
        GroupKind::Simple => false,
        GroupKind::Classic(group) => {
            group.apply(record);
            group.is_deleted()
        }
        GroupKind::Consumer(group) => {
            group.apply(record);
            group.has_no_records()
        }
        GroupKind::Share(group) => {
            group.apply(record);
            // Only a `GroupDeleted` record removes a share group.
            false
        }
        GroupKind::Streams(group) => {
            group.apply(record);
            group.has_no_records()
        }
    };

    group.lsn = group.lsn.max(lsn);
    group.members_lsn = group.members_lsn.max(lsn);
    if has_no_records {
        group.kind = GroupKind::Simple;
    }
    if group.holds_no_state() {
        groups.remove(group_id);
    }
}
