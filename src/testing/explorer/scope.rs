//! The faults that an exploration tries, and their order.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use streamkeeper_base::types::Rng;
use streamkeeper_broker::faults::chaos::ChaosKind;
use streamkeeper_broker::faults::chaos::exploration::RunPlan;
use streamkeeper_broker::faults::chaos::plan::{ChaosFault, PlannedFault};
use streamkeeper_protocol::ApiKey;

#[derive(Clone, Debug)]
pub struct Scope {
    /// The kinds that the user has named. Empty for all.
    pub kinds: Vec<ChaosKind>,
    pub outage: Option<Duration>,
    pub seeds: u64,
    pub shard: Shard,
}

/// One of several disjoint parts of a search.
#[derive(Clone, Copy, Debug)]
pub struct Shard {
    /// From 1 to `count`.
    pub(super) number: u16,
    pub(super) count: u16,
}

impl Scope {
    pub(super) fn includes(&self, kind: ChaosKind) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&kind)
    }

    pub(super) fn seeded_kinds(&self) -> Vec<ChaosKind> {
        ChaosKind::ALL.iter().copied().filter(|kind| self.includes(*kind)).collect()
    }

    /// What the plans of all runs have in common.
    pub(super) fn blank_plan(&self) -> RunPlan {
        RunPlan { fails_any_producer: self.kinds.contains(&ChaosKind::FinalError), ..RunPlan::default() }
    }

    /// The single faults to try in all shards, in their order.
    pub(super) fn singles(&self, recorded: &[PlannedFault]) -> Vec<PlannedFault> {
        let mut singles: Vec<PlannedFault> = recorded.iter().filter_map(|planned| self.admit(*planned)).collect();
        singles.sort_by_cached_key(|planned| (rank(planned), planned.request, planned.to_string()));
        // A test with several brokers has recorded some faults more than once.
        singles.dedup();
        singles
    }

    /// Returns a recorded fault as it is to be tried, or `None` if it is out of scope.
    fn admit(&self, planned: PlannedFault) -> Option<PlannedFault> {
        match planned.fault {
            ChaosFault::Outage(_) => Some(PlannedFault { fault: ChaosFault::Outage(self.outage?), ..planned }),
            fault if self.includes(fault.kind()) => Some(planned),
            _ => None,
        }
    }
}

impl Shard {
    /// This depends on the fault alone, because each shard makes its own recording, and those can differ.
    pub(super) fn contains(self, planned: &PlannedFault) -> bool {
        let checksum = crc32c::crc32c(planned.to_string().as_bytes());
        Rng::from_seed(checksum.into()).next_u64() % u64::from(self.count) + 1 == u64::from(self.number)
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('/').map(|(number, count)| (number.parse(), count.parse())) {
            Some((Ok(number @ 1..), Ok(count))) if number <= count => Ok(Self { number, count }),
            _ => Err("expected K/N with K from 1 to N and N up to 65535, such as 2/4"),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.number, self.count)
    }
}

/// Orders the faults, so that those which most often lose or duplicate records come first.
fn rank(planned: &PlannedFault) -> u8 {
    use ChaosFault::{
        Abort, AtRead, CoordinatorOutage, Crash, Delay, Disconnect, Error, ErrorAfterWrite, Fence, FinalError, KillApp,
        KillAppAfterWrite, LostResponse, Outage, Refuse, Revoke, StopApp,
    };

    let is_commit = matches!(
        planned.api,
        ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit | ApiKey::EndTxn | ApiKey::ShareAcknowledge
    );
    let is_produce = planned.api == ApiKey::Produce;
    match planned.fault {
        Outage(_) | Abort | FinalError | Revoke(_) => 0,
        StopApp | KillApp | KillAppAfterWrite if is_produce || is_commit => 0,
        LostResponse if is_produce => 0,
        Fence if is_commit => 0,
        // A restart at a read follows those at writes, whose replays depend less on timing.
        Fence | CoordinatorOutage(_) | AtRead(_) => 1,
        Error(_) | ErrorAfterWrite(_) | LostResponse if is_produce || is_commit => 1,
        Disconnect | Crash(_) if is_produce || is_commit => 2,
        Error(_) | ErrorAfterWrite(_) | LostResponse | StopApp | KillApp | KillAppAfterWrite | Refuse(_) => 3,
        Disconnect | Crash(_) => 4,
        Delay(_) => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_tried_once_with_the_likely_ones_first() {
        let recorded = [
            "Fetch#1:delay=1s",
            "Produce#2:lost_response",
            "Metadata#1:disconnect",
            "Produce#1:outage=0s",
            "Produce#1:lost_response",
            "Fetch#1:delay=1s",
        ];
        let singles = |kinds: &[ChaosKind], outage| {
            let scope = Scope { kinds: kinds.to_vec(), outage, seeds: 0, shard: Shard { number: 1, count: 1 } };
            let singles = scope.singles(&recorded.map(|text| text.parse().unwrap()));
            singles.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let all =
            ["Produce#1:lost_response", "Produce#2:lost_response", "Metadata#1:disconnect", "Fetch#1:delay=1000ms"];
        assert_eq!(singles(ChaosKind::ALL, None), all);
        let selected = ["Produce#1:outage=3000ms", "Fetch#1:delay=1000ms"];
        assert_eq!(singles(&[ChaosKind::Delay], Some(Duration::from_secs(3))), selected);
    }
}
