//! Applies records to a [`BaseGroup`].
//!
//! Records with different keys can be replayed in any order. A member's contribution to an index is therefore removed
//! before each change to the member (*unlink*), and added back afterwards (*link*).

use std::collections::BTreeMap;
use std::ops::Deref;

use streamkeeper_base::types::MemberId;

use super::{BaseGroup, Change, EpochGroup};
use crate::coordinator::Record;

impl<G: EpochGroup> BaseGroup<G> {
    /// Applies a record, unless it is one of the type's own.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match G::change(record) {
            Some(Change::Metadata(value)) => self.metadata = value.cloned().into(),
            Some(Change::TargetMetadata(value)) => self.target = value.into(),
            Some(Change::Target(member_id, value)) => put(&mut self.member_targets, member_id, value),
            Some(Change::Member(member_id, value)) => {
                self.unlink(member_id);
                put(&mut self.members, member_id, value);
                self.link(member_id);
            }
            Some(Change::Current(member_id, value)) => {
                self.unlink(member_id);
                put(&mut self.current, member_id, value);
                self.link(member_id);
            }
            None => {}
        }
    }

    /// Whether all records have been deleted, apart from the type's own.
    pub(in crate::coordinator) fn has_no_records(&self) -> bool {
        self.metadata.stored().is_none()
            && self.target.stored().is_none()
            && self.members.is_empty()
            && self.member_targets.is_empty()
            && self.current.is_empty()
    }

    fn link(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        if let Some(instance_id) = G::info(metadata).instance_id {
            self.instances.insert(instance_id.clone(), member_id.clone());
        }
        self.stable_counts.transfer(None, self.stable_epoch(member_id));
    }

    fn unlink(&mut self, member_id: &MemberId) {
        let Some(metadata) = self.members.get(member_id) else { return };
        // Another member may have taken over the instance id.
        if let Some(instance_id) = G::info(metadata).instance_id
            && self.instances.get(instance_id) == Some(member_id)
        {
            self.instances.remove(instance_id);
        }
        self.stable_counts.transfer(self.stable_epoch(member_id), None);
    }

    /// The member epoch, if the member is stable.
    fn stable_epoch(&self, member_id: &MemberId) -> Option<i32> {
        let current = self.current_of(member_id);
        G::is_stable(&current).then(|| G::member_epochs(&current).current)
    }
}

/// Inserts the value, or removes the key if the value is `None` (a tombstone).
pub(in crate::coordinator) fn put<K: Ord + Clone, V: Clone>(values: &mut BTreeMap<K, V>, key: &K, value: Option<&V>) {
    if let Some(value) = value {
        values.insert(key.clone(), value.clone());
    } else {
        values.remove(key);
    }
}

/// The value of a record, or the default while the record does not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::coordinator) struct OrDefault<T> {
    value: T,
    is_stored: bool,
}

impl<T> OrDefault<T> {
    /// The value, if the record exists.
    pub(in crate::coordinator) fn stored(&self) -> Option<&T> {
        self.is_stored.then_some(&self.value)
    }
}

impl<T: Default> From<Option<T>> for OrDefault<T> {
    fn from(stored: Option<T>) -> Self {
        Self { is_stored: stored.is_some(), value: stored.unwrap_or_default() }
    }
}

impl<T> Deref for OrDefault<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
