//! Building blocks shared by consumer (KIP-848), share (KIP-932) and streams (KIP-1071) groups, such as member epochs
//! and fencing, static members, partition sets and timers.
//!
//! These are data structures and functions on plain values, and none depends on a group type. Logic that would need a
//! flag to serve several types stays in each type's module.

pub(super) mod classic_requests;
pub(super) mod config;
mod counts;
pub(super) mod epochs;
pub mod explain;
pub mod findings;
pub mod history;
mod holders;
pub(super) mod invariants;
pub(crate) mod membership;
pub(super) mod offload;
pub(super) mod offset_rules;
pub(super) mod pace;
pub mod partitions;
pub(super) mod presence;
pub(super) mod replay;
pub(super) mod schedule;
mod shared_map;
pub(super) mod static_members;
pub(super) mod timers;
pub(super) mod topics;
pub(super) mod validation;

pub(super) use counts::Counts;
pub(super) use holders::Holders;
