//! The column types of the API table.

use bytes::Bytes;

/// The kind of error that an API returns while the broker is stopping, has failed or has a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Outage {
    /// Partition leader errors, such as `NOT_LEADER_OR_FOLLOWER`.
    Partition,
    /// Coordinator errors, such as `NOT_COORDINATOR`.
    Coordinator,
    /// `SHARE_SESSION_NOT_FOUND`: the client treats its acknowledgements as failed and opens a new session.
    ShareSession,
}

/// Whether a request carries group member metadata. The coordinator stores that metadata, so the request's size is
/// limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Membership {
    /// `JoinGroup` or `StreamsGroupInitialize`. Carries member metadata.
    Join,
    /// A KIP-848, KIP-932 or KIP-1071 heartbeat. Carries member metadata, and clients treat `GROUP_ID_NOT_FOUND` in the
    /// response as fatal.
    EpochHeartbeat,
    /// Carries no member metadata.
    Other,
}

/// The kind of data in a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Payload {
    /// Record batches. The response may be large or delayed, and counts towards the consumer quota.
    Records,
    /// A description of state. Its size depends on the state, so a small request can have a large response.
    Listing,
    /// Any other response. It is small or proportional to the request.
    Plain,
}

/// The coordinators to which clients send requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum CoordinatorType {
    /// The coordinator of a group.
    Group,
    /// The coordinator of a transactional id.
    Transaction,
}

/// The role of a request in an application's workload. It determines which faults chaos mode injects, and how often.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Traffic {
    Read,
    Write,
    PeriodicRead,
    PeriodicWrite,
}

impl Traffic {
    /// Whether a request can change state, so that a lost response differs from a disconnect.
    #[doc(hidden)]
    pub const fn is_write(self) -> bool {
        matches!(self, Self::Write | Self::PeriodicWrite)
    }

    /// Whether even idle clients send these requests often.
    #[doc(hidden)]
    pub const fn is_periodic(self) -> bool {
        matches!(self, Self::PeriodicRead | Self::PeriodicWrite)
    }
}

/// A field with record batches, nullable or not.
pub(super) trait RecordsField {
    fn byte_count(&self) -> usize;
}

impl RecordsField for Bytes {
    fn byte_count(&self) -> usize {
        self.len()
    }
}

impl RecordsField for Option<Bytes> {
    fn byte_count(&self) -> usize {
        self.as_ref().map_or(0, Bytes::len)
    }
}

/// The value of a column that may be empty.
macro_rules! optional {
    () => {
        None
    };
    ($value:expr) => {
        Some($value)
    };
}
pub(super) use optional;

/// Calls `visit` with a reference to each field at a path such as `body.topics.partitions.error_code`.
macro_rules! for_each_field {
    ($visit:ident, [$($borrow:tt)+] $value:ident.$field:ident) => {
        $visit($($borrow)+ $value.$field)
    };
    ($visit:ident, [$($borrow:tt)+] $value:ident.$list:ident $(.$rest:ident)+) => {
        for item in $($borrow)+ $value.$list {
            for_each_field!($visit, [$($borrow)+] item $(.$rest)+);
        }
    };
}
pub(super) use for_each_field;
