//! Converts the coordinator's counts to metrics. The counts are sampled after each commit batch that may have changed
//! them, so a scrape never waits for the sequencer.

use std::sync::LazyLock;

use streamkeeper_state::coordinator::{
    ClassicGroupState, ConsumerGroupState, GroupType, ShareGroupState, StreamsGroupState,
};

use super::engine::Engine;
use crate::metrics::{CLASSIC_STATES, CONSUMER_STATES, GroupCounts, PROTOCOLS, STREAMS_STATES, ShareCounts};

/// Maps each label value to the group state or type that it counts. A label value maps to `None` if no group is ever
/// in that state.
struct Labels {
    classic: [Option<ClassicGroupState>; CLASSIC_STATES.len()],
    consumers: [Option<ConsumerGroupState>; CONSUMER_STATES.len()],
    streams: [Option<StreamsGroupState>; STREAMS_STATES.len()],
    protocols: [Option<GroupType>; PROTOCOLS.len()],
}

static LABELS: LazyLock<Labels> = LazyLock::new(|| Labels {
    classic: CLASSIC_STATES.map(|label| find(ClassicGroupState::ALL, |state| state.label() == label)),
    consumers: CONSUMER_STATES
        .map(|label| find(ConsumerGroupState::ALL, |state| state.name().eq_ignore_ascii_case(label))),
    streams: STREAMS_STATES.map(|label| find(StreamsGroupState::ALL, |state| state.label() == label)),
    protocols: PROTOCOLS.map(|label| find(GroupType::ALL, |group_type| group_type.name() == label)),
});

fn find<T: Copy>(all: &[T], has_label: impl Fn(&T) -> bool) -> Option<T> {
    all.iter().copied().find(has_label)
}

/// The current counts of groups and offsets.
pub(super) fn group_counts(engine: &Engine) -> GroupCounts {
    let counts = engine.coordinator().counts();
    let meters = engine.coordinator_meters();
    GroupCounts {
        classic_by_state: gauges(LABELS.classic, |state| engine.classic_groups_in(state)),
        classic_rebalances: gauge(meters.classic_rebalances),
        streams_by_state: gauges(LABELS.streams, |state| counts.streams(state)),
        consumers_by_state: gauges(LABELS.consumers, |state| counts.consumers(state)),
        shares: share_counts(engine),
        by_protocol: gauges(LABELS.protocols, |group_type| counts.of_type(group_type)),
        committed_offsets: gauge(engine.coordinator().offset_count()),
        consumer_rebalances: gauge(meters.consumer_rebalances),
        streams_rebalances: gauge(meters.streams_rebalances),
        warmup_tasks: gauge(counts.warmups()),
        warmed_up_tasks: meters.streams_warmups,
        descriptions_stored: gauge(meters.descriptions_stored),
        descriptions_rejected: gauge(meters.descriptions_rejected),
        offset_commits: gauge(meters.offset_commits),
        offset_expirations: gauge(meters.offset_expirations),
        offset_deletions: gauge(meters.offset_deletions),
    }
}

fn share_counts(engine: &Engine) -> ShareCounts {
    let groups = engine.coordinator().counts();
    let meters = engine.share_partitions.soft.meters();
    ShareCounts {
        empty: gauge(groups.shares(ShareGroupState::Empty)),
        stable: gauge(groups.shares(ShareGroupState::Stable)),
        rebalances: gauge(engine.coordinator_meters().share_rebalances),
        sessions: gauge(engine.share_partitions.soft.session_count()),
        in_flight: meters.in_flight,
        events: [
            meters.delivered,
            meters.redelivered,
            meters.accepted,
            meters.released,
            meters.expired,
            meters.archived,
            meters.dead_lettered,
            meters.dead_letter_failed,
        ],
    }
}

fn gauges<T, const N: usize>(labels: [Option<T>; N], count: impl Fn(T) -> usize) -> [i64; N] {
    labels.map(|label| gauge(label.map_or(0, &count)))
}

fn gauge(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}
