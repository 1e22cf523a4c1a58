//! A consumer group's soft state. It is lost on restart and rebuilt by later heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::{Lsn, TimestampMs};

use crate::coordinator::members::history::History;
use crate::coordinator::members::offload::Offload;

/// A consumer group's soft state.
#[derive(Debug, Default)]
pub(crate) struct SoftGroup {
    /// The topics version that the group's metadata hash was last checked against.
    pub(super) topics_version: Option<u64>,
    /// The same for the drains, and whether they had changed then.
    pub(super) drains_hash: i64,
    pub(super) has_new_drains: bool,
    /// What each subscription regex was last resolved against.
    pub(super) regex_versions: BTreeMap<Arc<str>, RegexVersions>,
    pub(super) offload: Offload,
    /// Recent decisions about the group.
    pub(in crate::coordinator) history: History,
}

impl SoftGroup {
    /// Returns the reason why the assignment for `epoch` must wait for an offloaded one, if it must.
    pub(super) fn offload_delay(&self, epoch: i32, now: TimestampMs) -> Option<String> {
        // Another assignor comes with another epoch.
        self.offload.delay_reason(&self.offload.assignor, epoch, now)
    }
}

/// The versions of the metadata that a regex was resolved against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RegexVersions {
    pub(super) topics_version: u64,
    /// The newest ACL version seen in a heartbeat from any subscriber of the regex.
    pub(super) acls_lsn: Option<Lsn>,
}
