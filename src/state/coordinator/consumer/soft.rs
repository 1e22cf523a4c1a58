//! A consumer group's soft state. It is lost on restart and rebuilt by later heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::coordinator::members::history::History;
use crate::types::Lsn;

/// A consumer group's soft state.
#[derive(Debug, Default)]
pub(crate) struct SoftGroup {
    /// The topics version that the group's metadata hash was last checked against.
    pub(super) topics_version: Option<u64>,
    /// What each subscription regex was last resolved against.
    pub(super) regex_versions: BTreeMap<Arc<str>, RegexVersions>,
    /// Recent decisions about the group.
    pub(in crate::state::coordinator) history: History,
}

/// The versions of the metadata that a regex was resolved against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RegexVersions {
    pub(super) topics_version: u64,
    /// The newest ACL version seen in a heartbeat from any subscriber of the regex.
    pub(super) acls_lsn: Option<Lsn>,
}
