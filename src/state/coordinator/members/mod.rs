//! Epoch-based membership, which consumer (KIP-848), share (KIP-932) and streams (KIP-1071) groups have in common.
//!
//! Each of those types contains a [`BaseGroup`], and supplies its own rules through [`EpochGroup`]. No code here
//! depends on a particular type. A member is fenced in these places:
//!
//! - [`lookup`] rejects a heartbeat with an invalid member epoch or instance id.
//! - [`leave::fence_member`] removes a member that leaves, or whose session or rebalance timeout expires ([`timers`]).

pub(super) mod classic_requests;
pub(super) mod config;
mod counts;
pub mod departures;
pub(super) mod epochs;
pub mod explain;
pub mod findings;
mod group;
pub mod history;
mod holders;
pub(super) mod invariants;
pub(super) mod leave;
pub(super) mod lookup;
pub(crate) mod membership;
pub(super) mod offload;
pub(super) mod offset_rules;
pub(super) mod pace;
pub mod partitions;
pub(super) mod presence;
mod records;
pub(super) mod replay;
pub(super) mod schedule;
mod shared_map;
pub(super) mod static_members;
pub(super) mod timers;
pub(super) mod topics;
pub(super) mod validation;

pub(super) use counts::Counts;
pub(super) use group::{BaseGroup, EpochGroup, MemberInfo, Removal, StaticMembership};
pub(super) use holders::{Claims, Holders};
pub(super) use records::{Change, GroupRecords, TargetMetadata, impl_group_records, target_records};
