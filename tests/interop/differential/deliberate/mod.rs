//! The deliberate differences from Kafka that a history can reach. `docs/compatibility.md` describes them.

mod case;
mod members;
mod migration;
mod ties;

use streamkeeper::client::ClientError;

use self::Detection::{Diverges, KafkaStalls, Masked};
pub use self::case::Case;
use super::observation::Observation;
use super::session::TIMEOUT;

/// How a history recognizes a difference.
enum Detection {
    /// The brokers stay in step. The function removes the difference from Streamkeeper's observation.
    Masked(fn(&Case<'_>, &mut Observation)),
    /// The states of the brokers diverge, so the history ends.
    Diverges(fn(&Case<'_>) -> bool),
    /// Kafka does not respond, so the history ends.
    KafkaStalls(fn(&Case<'_>) -> bool),
}

/// Each difference, with a label for the test's output.
const DIFFERENCES: &[(&str, Detection)] = &[
    // Consumer, share and streams groups
    ("A static member can join again", Diverges(members::static_member_rejoins)),
    // Consumer and classic groups
    ("A member's previous epoch stays valid", Diverges(members::previous_epoch_is_accepted)),
    ("A member that changes its subscription back", Diverges(members::partitions_are_regained)),
    ("The broker resends a member's assignment", Masked(members::mask_resent_partitions)),
    ("When an existing consumer joins again", Diverges(members::consumer_changes_instance)),
    ("A classic member that was fenced", Diverges(migration::fenced_owner_is_rejected)),
    ("If a consumer group needs a new assignment", Masked(migration::mask_request_to_rejoin)),
    ("When a classic group is upgraded", Diverges(migration::unsettled_group_is_upgraded)),
    ("A classic group can be upgraded while", Diverges(migration::kafka_fails_to_upgrade)),
    ("A rejected upgrade leaves", KafkaStalls(migration::join_phase_follows_rejected_upgrade)),
    ("A SyncGroup request that crosses", Diverges(migration::sync_crosses_migration)),
    ("When a consumer group is downgraded", Diverges(migration::generation_stays_valid)),
    ("DescribeGroups shows no assignments", Masked(members::mask_outdated_assignments)),
    ("A downgrade starts a rebalance", Diverges(migration::downgrade_rebalances)),
    ("If the votes for a protocol or a server assignor are tied", Diverges(ties::votes_are_tied)),
    ("A classic group that has lost its leader", Diverges(ties::leaders_differ)),
    ("The `uniform` assignor uses id order", Diverges(ties::uniform_targets_differ)),
    // Streams groups
    ("The `sticky` assignor uses id order", Diverges(ties::sticky_targets_differ)),
    ("A member whose heartbeat response was lost", Masked(members::mask_resent_tasks)),
    ("A member is described with the tasks", Masked(members::mask_revoked_tasks)),
    ("When an existing member takes over", Diverges(members::streams_member_changes_instance)),
    ("A member always reconciles toward its own target", Diverges(members::kafka_uses_stale_target)),
    ("A shutdown request lasts", Diverges(members::shutdown_status_differs)),
    // Share groups
    ("The `simple` assignor", Masked(ties::mask_share_assignments)),
];

#[derive(Clone, Copy, PartialEq)]
pub enum Verdict {
    Continue,
    End,
    Unexpected,
}

/// Compares the observations of a step. Also returns the deliberate differences between them.
pub fn judge(case: &Case<'_>) -> (Verdict, Vec<&'static str>) {
    let mut found = Vec::new();
    if case.ours.failure.is_some() {
        return (Verdict::Unexpected, found);
    }
    if let Some(failure) = &case.kafka.failure {
        if *failure != ClientError::TimedOut(TIMEOUT).to_string() {
            return (Verdict::Unexpected, found);
        }
        let stall =
            DIFFERENCES.iter().find(|(_, detection)| matches!(detection, KafkaStalls(applies) if applies(case)));
        return stall.map_or((Verdict::Unexpected, found), |(statement, _)| (Verdict::End, vec![statement]));
    }
    let mut ours = case.ours.clone();
    for (statement, detection) in DIFFERENCES {
        if let Masked(mask) = detection
            && ours != *case.kafka
        {
            let unmasked = ours.clone();
            mask(case, &mut ours);
            if ours != unmasked {
                found.push(*statement);
            }
        }
    }
    if ours == *case.kafka {
        return (Verdict::Continue, found);
    }
    let masked = Case { ours: &ours, ..*case };
    for (statement, detection) in DIFFERENCES {
        if let Diverges(applies) = detection
            && applies(&masked)
        {
            found.push(statement);
            return (Verdict::End, found);
        }
    }
    (Verdict::Unexpected, found)
}
