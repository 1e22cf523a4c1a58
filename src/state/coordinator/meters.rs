//! Counters of coordinator activity since startup, defined like the meters of Kafka's `GroupCoordinatorMetrics`.

use streamkeeper_protocol::any_of;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use super::{Input, Record, TimerKey};

/// Running totals, which reset on restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meters {
    /// Consumer group epoch bumps caused by a heartbeat. Leaves are not counted.
    pub consumer_rebalances: u64,
    /// Share group epoch bumps caused by a heartbeat. Leaves are not counted.
    pub share_rebalances: u64,
    /// Classic group generations that received their assignment.
    pub classic_rebalances: u64,
    /// Streams group epoch bumps caused by a heartbeat or by `StreamsGroupInitialize`. Leaves are not counted.
    pub streams_rebalances: u64,
    /// Warm-up tasks of streams groups that caught up.
    pub streams_warmups: u64,
    /// Topology descriptions that were stored.
    pub descriptions_stored: u64,
    /// Topology descriptions that were permanently rejected.
    pub descriptions_rejected: u64,
    /// Offsets committed by `OffsetCommit` requests. Transactional commits are not counted.
    pub offset_commits: u64,
    /// Offsets removed because their retention period expired.
    pub offset_expirations: u64,
    /// Offsets removed by `OffsetDelete` requests.
    pub offset_deletions: u64,
}

/// The counter that an input may increment.
#[derive(Clone, Copy, Debug)]
pub(super) enum Meter {
    ClassicRebalances,
    ConsumerRebalances,
    ShareRebalances,
    StreamsRebalances,
    OffsetCommits,
    OffsetExpirations,
    OffsetDeletions,
}

impl Meter {
    /// The counter for this input, if any.
    #[allow(clippy::unnested_or_patterns, reason = "`any_of!` expands to an or-pattern")]
    pub(super) fn of(input: &Input) -> Option<Self> {
        match input {
            Input::ConsumerGroupHeartbeat(context) => {
                Self::ConsumerRebalances.unless_leaving(context.request.member_epoch)
            }
            Input::ShareGroupHeartbeat(context) => Self::ShareRebalances.unless_leaving(context.request.member_epoch),
            Input::SyncGroup(_) => Some(Self::ClassicRebalances),
            Input::StreamsGroupHeartbeat(context) => {
                Self::StreamsRebalances.unless_leaving(context.request.member_epoch)
            }
            Input::DraftStreamsGroupHeartbeat(context) => {
                Self::StreamsRebalances.unless_leaving(context.request.member_epoch)
            }
            Input::StreamsGroupJoin(_)
            | Input::AssignmentComputed { .. }
            | Input::Expired(TimerKey::StreamsHeldJoin(..))
            | Input::StreamsGroupInitialize(_) => Some(Self::StreamsRebalances),
            Input::OffsetCommit(_) | Input::TxnOffsetCommit(..) => Some(Self::OffsetCommits),
            Input::Expired(TimerKey::OffsetRetention) => Some(Self::OffsetExpirations),
            Input::OffsetDelete(_) => Some(Self::OffsetDeletions),
            Input::Expired(
                any_of! { TimerKey: Session Rebalance StreamsInitialRebalance ClassicJoin ClassicSync ClassicHold Grace },
            )
            | any_of! { Input:
                JoinGroup Heartbeat LeaveGroup AlterShareGroupOffsets DeleteShareGroupOffsets
                StreamsGroupTopologyDescriptionUpdate OffsetFetch Describe ListGroups DeleteGroups
                InternalTopicsCreated ResetSessions RegexScan TopicsDeleted JoinAbandoned Connection
            } => None,
        }
    }

    const fn unless_leaving(self, member_epoch: i32) -> Option<Self> {
        if member_epoch >= JOIN_EPOCH { Some(self) } else { None }
    }

    /// Whether `record` increments this meter, given that the record's input selected the meter.
    const fn counts(self, record: &Record) -> bool {
        match self {
            // `SyncGroup` writes a record only when the leader submits the assignment.
            Self::ClassicRebalances => matches!(record, Record::GroupMetadata { .. }),
            // A heartbeat writes these records only to bump the group epoch.
            Self::ConsumerRebalances => matches!(record, Record::ConsumerGroupMetadata { .. }),
            Self::ShareRebalances => matches!(record, Record::ShareGroupMetadata { .. }),
            Self::StreamsRebalances => matches!(record, Record::StreamsGroupMetadata { .. }),
            Self::OffsetCommits => {
                matches!(record, Record::OffsetCommit { .. } | Record::PendingOffset { value: Some(_), .. })
            }
            Self::OffsetExpirations | Self::OffsetDeletions => matches!(record, Record::OffsetCommit { .. }),
        }
    }
}

impl Meters {
    /// Increments `meter` by the number of records in a decision that count toward it.
    pub(super) fn count(&mut self, meter: Meter, records: &[Record]) {
        let total = match meter {
            Meter::ConsumerRebalances => &mut self.consumer_rebalances,
            Meter::ClassicRebalances => &mut self.classic_rebalances,
            Meter::ShareRebalances => &mut self.share_rebalances,
            Meter::StreamsRebalances => &mut self.streams_rebalances,
            Meter::OffsetCommits => &mut self.offset_commits,
            Meter::OffsetExpirations => &mut self.offset_expirations,
            Meter::OffsetDeletions => &mut self.offset_deletions,
        };
        *total += records.iter().filter(|record| meter.counts(record)).count() as u64;
    }
}
