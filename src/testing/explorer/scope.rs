//! The faults that an exploration tries, and their order.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use streamkeeper_base::types::Rng;
use streamkeeper_testkit::faults::chaos::ChaosKind;
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::table::ChaosFault;

#[derive(Clone, Debug)]
pub struct Scope {
    /// The kinds that the user has named. Empty for all.
    pub kinds: Vec<ChaosKind>,
    pub outage: Option<Duration>,
    pub shard: Shard,
    /// This takes the place of `kinds` and `outage`.
    pub replay: Option<Replay>,
}

/// Limits a search to the fault of a finding. It is tried at every request of its API in one test, because a change to the
/// test can give the request another number.
#[derive(Clone, Debug)]
pub struct Replay {
    pub fault: PlannedFault,
    pub test: String,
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

    pub(super) fn outage_length(&self) -> Duration {
        match self.replay {
            Some(Replay { fault: PlannedFault { fault: ChaosFault::Outage(length), .. }, .. }) => length,
            _ => self.outage.unwrap_or_default(),
        }
    }

    pub(super) fn has_test(&self, test: &str) -> bool {
        self.replay.as_ref().is_none_or(|replay| replay.test == test)
    }

    /// The faults to try in all shards. The likeliest come first, and each is tried once before any is repeated at a later
    /// request.
    pub(super) fn order<'a>(&self, recorded: impl Iterator<Item = &'a PlannedFault>) -> Vec<PlannedFault> {
        let mut faults: Vec<PlannedFault> = recorded.filter_map(|planned| self.admit(*planned)).collect();
        faults.sort_by_cached_key(|planned| {
            (planned.fault.likelihood(planned.api), planned.request, planned.fault.position(), planned.to_string())
        });
        // A test with several brokers has recorded some faults more than once.
        faults.dedup();
        if let Some(Replay { fault, .. }) = self.replay {
            faults.retain(|planned| *planned != fault);
            faults.insert(0, fault);
        }
        faults
    }

    /// Returns a recorded fault as it is to be tried, or `None` if it is out of scope.
    fn admit(&self, planned: PlannedFault) -> Option<PlannedFault> {
        if let Some(Replay { fault: PlannedFault { api, fault, .. }, .. }) = self.replay {
            return (planned.api == api && planned.fault.is_like(fault)).then_some(PlannedFault { fault, ..planned });
        }
        match planned.fault {
            ChaosFault::Outage(_) => Some(PlannedFault { fault: ChaosFault::Outage(self.outage?), ..planned }),
            fault if self.includes(fault.kind()) => Some(planned),
            _ => None,
        }
    }
}

impl Shard {
    pub const ALL: Self = Self { number: 1, count: 1 };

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_tried_once_with_the_likely_ones_first() {
        let recorded = [
            "Fetch#1:delay=1s",
            "Produce#2:lost_response",
            "Metadata#1:disconnect",
            "Produce#3:disconnect",
            "OffsetCommit#1:fence",
            "Produce#1:outage=0s",
            "Produce#1:lost_response",
            "Fetch#1:delay=1s",
        ];
        let singles = |kinds: &[ChaosKind], outage| {
            let scope = Scope { kinds: kinds.to_vec(), outage, shard: Shard::ALL, replay: None };
            let singles = scope.order(recorded.map(|text| text.parse().unwrap()).iter());
            singles.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let all = [
            "Produce#1:lost_response",
            "OffsetCommit#1:fence",
            "Produce#2:lost_response",
            "Produce#3:disconnect",
            "Metadata#1:disconnect",
            "Fetch#1:delay=1000ms",
        ];
        assert_eq!(singles(ChaosKind::ALL, None), all);
        let selected = ["Produce#1:outage=3000ms", "Fetch#1:delay=1000ms"];
        assert_eq!(singles(&[ChaosKind::Delay], Some(Duration::from_secs(3))), selected);
    }

    #[test]
    fn a_replay_tries_its_own_request_and_then_the_others_of_its_api() {
        let recorded = [
            "Produce#1:delay=1s",
            "Fetch#1:delay=1s",
            "Produce#2:delay=1s",
            "Produce#2:error=NOT_ENOUGH_REPLICAS",
            "Produce#3:error=NOT_LEADER_OR_FOLLOWER",
        ];
        let tried = |fault: &str| {
            let replay = Some(Replay { fault: fault.parse().unwrap(), test: String::new() });
            let scope = Scope { kinds: Vec::new(), outage: None, shard: Shard::ALL, replay };
            let faults = scope.order(recorded.map(|text| text.parse().unwrap()).iter());
            faults.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(tried("Produce#2:delay=50ms"), ["Produce#2:delay=50ms", "Produce#1:delay=50ms"]);
        let errors = ["Produce#1:error=NOT_ENOUGH_REPLICAS", "Produce#2:error=NOT_ENOUGH_REPLICAS"];
        assert_eq!(tried(errors[0]), errors);
    }
}
