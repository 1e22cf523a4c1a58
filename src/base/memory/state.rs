//! The bound on the memory for stored state (`memory.state.bytes`).
//!
//! Stored state cannot be evicted, so a request that would add to it is rejected instead. Each kind of state has its own
//! share. Within a share, one owner (such as a group) must leave room for the others.

/// An owner may take this many times the free part of its share. One owner alone therefore stops at three quarters.
const OWNER_FACTOR: usize = 3;
/// A larger addition is treated like a new owner, so that the end of a share is left for small changes.
const SMALL_ADDITION_BYTES_MAX: usize = 64 * 1024;

/// The most that the names in a key, and those names with the value, may take in an entry that the KV store packs into a
/// page. The rest of the page's limits is for the fixed fields.
const PACKED_NAMES_BYTES_MAX: usize = 232;
const PACKED_BYTES_MAX: usize = 4_000;
/// The KV store's memory for a larger entry is this much, plus a multiple of its size.
const OVERFLOW_ENTRY_BYTES: usize = 8 * 1024;
const OVERFLOW_FACTOR: usize = 4;

/// The memory that the KV store takes for an entry that is too large for a page, or 0 for any other entry. Its key has
/// `name` and `other_key_bytes` of further names.
///
/// sled keeps such entries in memory. It also keeps old copies of its nodes until the end of a checkpoint, which may
/// rewrite or delete all entries.
pub fn overflow_bytes(name: &str, other_key_bytes: usize, value_bytes: usize) -> usize {
    // A NUL takes two bytes in a key. Short names are not searched for one.
    let may_overflow = 2 * name.len() + other_key_bytes > PACKED_NAMES_BYTES_MAX;
    let names_bytes = name.len() + other_key_bytes + if may_overflow { name.matches('\0').count() } else { 0 };
    let bytes = names_bytes + value_bytes;
    let is_packed = names_bytes <= PACKED_NAMES_BYTES_MAX && bytes <= PACKED_BYTES_MAX;
    if is_packed { 0 } else { OVERFLOW_ENTRY_BYTES + OVERFLOW_FACTOR * bytes }
}

/// The kinds of stored state that clients can add to. Schemas have their own limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    /// Groups, members and offsets.
    Groups,
    /// Partitions with records, their producers and their aborted transactions.
    Partitions,
    /// Topics with their partition counts, and the configs of topics and groups.
    Topics,
    /// Transactional ids, and the partitions of open transactions.
    Transactions,
    /// ACLs, users and quotas.
    Access,
}

impl StateKind {
    pub const ALL: [Self; 5] = [Self::Groups, Self::Partitions, Self::Topics, Self::Transactions, Self::Access];

    /// The `kind` label of the metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Partitions => "partitions",
            Self::Topics => "topics",
            Self::Transactions => "transactions",
            Self::Access => "access",
        }
    }

    const fn percent(self) -> usize {
        match self {
            Self::Groups => 40,
            Self::Partitions => 35,
            Self::Topics | Self::Transactions => 10,
            Self::Access => 5,
        }
    }

    const fn contents(self) -> &'static str {
        match self {
            Self::Groups => "groups and offsets",
            Self::Partitions => "partitions and their producers",
            Self::Topics => "topics and configs",
            Self::Transactions => "transactional ids",
            Self::Access => "ACLs, users and quotas",
        }
    }

    const fn remedy(self) -> &'static str {
        match self {
            Self::Groups => "Delete unused groups",
            Self::Partitions => "Delete unused topics, lower producer.id.expiration.ms and wait for its next check",
            Self::Topics => "Delete unused topics and group configs",
            Self::Transactions => "Reuse transactional ids, lower transactional.id.expiration.ms",
            Self::Access => "Delete unused entries",
        }
    }

    /// The message for clients and the log when this kind of state may not grow.
    pub fn shortage(self) -> String {
        format!(
            "The broker is short of memory for {}. {}, or raise memory.state.bytes.",
            self.contents(),
            self.remedy()
        )
    }
}

/// One kind's share of the memory for state, and its estimated use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateShare {
    pub kind: StateKind,
    pub used_bytes: usize,
    pub limit_bytes: usize,
}

impl StateShare {
    /// The share of `kind` if all kinds together may take `state_bytes`.
    pub const fn new(kind: StateKind, used_bytes: usize, state_bytes: usize) -> Self {
        Self { kind, used_bytes, limit_bytes: state_bytes / 100 * kind.percent() }
    }

    /// Whether an owner that takes `owner_bytes` may grow by `added_bytes`. Not growing is always allowed.
    pub fn may_grow(self, owner_bytes: usize, added_bytes: usize) -> bool {
        let is_small = added_bytes <= SMALL_ADDITION_BYTES_MAX;
        let owner_bytes = if is_small { owner_bytes } else { owner_bytes.max(self.used_bytes / 2) };
        let free_bytes = self.limit_bytes.saturating_sub(self.used_bytes.saturating_add(added_bytes));
        added_bytes == 0 || owner_bytes.saturating_add(added_bytes) <= free_bytes.saturating_mul(OWNER_FACTOR)
    }

    /// Whether a new owner may be added. New owners stop at six sevenths, which leaves the existing ones room to grow.
    pub fn may_add_owner(self, bytes: usize) -> bool {
        self.may_grow(self.used_bytes / 2, bytes)
    }

    /// Whether new owners are refused, if one takes a hundredth of the share.
    pub fn is_full(self) -> bool {
        !self.may_add_owner(self.limit_bytes / 100)
    }

    /// Whether any owner may grow by `added_bytes`. The caller then need not find the owner's size.
    pub fn is_ample(self, added_bytes: usize) -> bool {
        self.may_grow(self.used_bytes, added_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes that a share of 4,000 holds once `may_add` rejects a further byte.
    fn filled(may_add: impl Fn(StateShare) -> bool) -> StateShare {
        let shares = (0..).map(|used_bytes| StateShare::new(StateKind::Groups, used_bytes, 10_000));
        shares.take(5_000).find(|share| !may_add(*share)).unwrap()
    }

    #[test]
    fn the_shares_add_up_to_the_setting() {
        assert_eq!(
            StateKind::ALL.map(|kind| StateShare::new(kind, 0, 10_000).limit_bytes).iter().sum::<usize>(),
            10_000
        );
    }

    #[test]
    fn one_large_owner_leaves_room_for_new_owners() {
        let share = filled(|share| share.may_grow(share.used_bytes, 1));
        assert_eq!(share.used_bytes, 3_000);
        assert!(share.may_add_owner(300));
    }

    #[test]
    fn many_new_owners_leave_room_for_existing_ones() {
        let share = filled(|share| share.may_add_owner(1));
        assert_eq!(share.used_bytes, 3_428);
        assert!(share.may_grow(100, 300));
    }

    #[test]
    fn the_end_of_a_share_is_left_for_small_additions() {
        let share = StateShare::new(StateKind::Groups, 36_000_000, 100_000_000);
        assert_eq!([60_000, 70_000].map(|bytes| share.may_grow(1_000, bytes)), [true, false]);
    }

    #[test]
    fn state_above_a_lowered_limit_may_stay() {
        let share = StateShare::new(StateKind::Groups, 9_000, 10_000);
        assert_eq!([share.may_grow(9_000, 0), share.may_grow(0, 1)], [true, false]);
    }
}
