//! A queue that is fair both to its waiters and to their clients.
//!
//! Waiters are served in the order in which they would finish if all were served at once. A light one therefore overtakes
//! heavy ones but cannot starve them, and equal weights give arrival order.
//!
//! That order alone would give a client with 200 connections 200 shares. So up to half of the served weight goes out of
//! order, to the waiter that found the fewest others of its [`Flow`] in the queue. The other half keeps the order, because
//! unrelated applications often have the same default client id.

use std::collections::{BTreeMap, BTreeSet};

/// The range of weights. Even a tiny request takes some time, and a huge one must not wait for too many others.
pub const WEIGHT_MIN: usize = 64 * 1024;
const WEIGHT_MAX: usize = 2 * 1024 * 1024;

/// The requests of one client for one API. The default is for all work that names no client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    /// A hash of the client's identity.
    pub client: u64,
    pub api_key: i16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// The virtual time at which the waiter would finish.
    finish: u64,
    arrival: u64,
}

#[derive(Debug)]
struct Entry<T> {
    waiter: T,
    flow: Flow,
    weight: usize,
    /// The number of its flow's waiters when it arrived.
    backlog: usize,
}

#[derive(Debug)]
pub(super) struct FairQueue<T> {
    entries: BTreeMap<Place, Entry<T>>,
    by_backlog: BTreeSet<(usize, Place)>,
    /// The number of waiters of each flow that has any.
    backlogs: BTreeMap<Flow, usize>,
    /// The weight that may be served out of order.
    credit: usize,
    now: u64,
    arrivals: u64,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        let (entries, by_backlog, backlogs) = Default::default();
        Self { entries, by_backlog, backlogs, credit: 0, now: 0, arrivals: 0 }
    }
}

impl<T> FairQueue<T> {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The virtual time: the weight that a waiter would have been served if it had always been waiting.
    pub(super) const fn now(&self) -> u64 {
        self.now
    }

    pub(super) const fn arrivals(&self) -> u64 {
        self.arrivals
    }

    /// Adds a waiter as if it had arrived at the virtual time `since`.
    pub(super) fn push(&mut self, waiter: T, flow: Flow, weight: usize, since: u64) -> Place {
        let weight = weight.clamp(WEIGHT_MIN, WEIGHT_MAX);
        let place = Place { finish: since + weight as u64, arrival: self.arrivals };
        self.arrivals += 1;
        // A waiter that leaves and returns then stays ahead of those that arrived in between.
        self.now += 1;
        let backlog = self.backlogs.entry(flow).or_default();
        self.by_backlog.insert((*backlog, place));
        self.entries.insert(place, Entry { waiter, flow, weight, backlog: *backlog });
        *backlog += 1;
        place
    }

    /// The waiter that [`FairQueue::pop`] would return.
    pub(super) fn peek(&self) -> Option<&T> {
        self.next().map(|(_, entry)| &entry.waiter)
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let (&place, &Entry { weight, .. }) = self.next()?;
        if self.entries.keys().next() == Some(&place) {
            self.credit = WEIGHT_MAX.min(self.credit + weight);
            self.now += place.finish.saturating_sub(self.now).div_ceil(self.len() as u64);
        } else {
            self.credit -= weight;
        }
        self.remove(place)
    }

    pub(super) fn remove(&mut self, place: Place) -> Option<T> {
        let Entry { waiter, flow, backlog, .. } = self.entries.remove(&place)?;
        self.by_backlog.remove(&(backlog, place));
        if let Some(count @ 2..) = self.backlogs.remove(&flow) {
            self.backlogs.insert(flow, count - 1);
        }
        Some(waiter)
    }

    fn next(&self) -> Option<(&Place, &Entry<T>)> {
        let (first_place, first) = self.entries.first_key_value()?;
        let (_, place) = self.by_backlog.first()?;
        let entry = self.entries.get(place)?;
        let may_overtake = entry.flow != first.flow && entry.weight <= self.credit;
        Some(if may_overtake { (place, entry) } else { (first_place, first) })
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::Rng;

    use super::*;

    fn push(queue: &mut FairQueue<u64>, client: u64, weight: usize) -> Place {
        queue.push(client, Flow { client, api_key: 0 }, weight * WEIGHT_MIN, queue.now())
    }

    /// Each of `busy` is a connection's client, and returns as soon as it has been served. Counts those turns until
    /// `count` waiters of client 0 have been served.
    fn turns_before(count: usize, weight: usize, busy: &[u64], busy_weight: usize) -> usize {
        let mut queue = FairQueue::default();
        for client in busy {
            push(&mut queue, *client, busy_weight);
        }
        let serve = |queue: &mut FairQueue<u64>| {
            let client = queue.pop().filter(|client| *client != 0)?;
            Some(push(queue, client, busy_weight))
        };
        for _ in busy {
            serve(&mut queue);
        }
        for _ in 0..count {
            push(&mut queue, 0, weight);
        }
        (0..count).map(|_| std::iter::from_fn(|| serve(&mut queue)).take(100_000).count()).sum()
    }

    #[test]
    fn client_does_not_wait_for_each_connection_of_others() {
        assert_eq!(turns_before(3, 2, &[1; 200], 1), 0);
        assert_eq!(turns_before(3, 2, &[1, 2, 3, 4].repeat(50), 1), 0);
    }

    #[test]
    fn connections_with_one_client_id_wait_about_twice_as_long() {
        assert!((200..=500).contains(&turns_before(100, 1, &(1..=200).collect::<Vec<_>>(), 1)));
        assert!(turns_before(100, 1, &[1, 2], 32) <= 6, "heavy waiters overtake by weight, not by count");
    }

    #[test]
    fn each_waiter_leaves_once_and_one_flow_keeps_its_order() {
        for seed in 0..40 {
            let mut rng = Rng::from_seed(seed);
            let client_count = 1 + seed % 4;
            let mut queue = FairQueue::default();
            let mut places = BTreeMap::new();
            for id in 0..500 {
                match rng.next_u64() % 4 {
                    0 => {
                        let Some(served) = queue.pop() else { continue };
                        assert!(client_count > 1 || places.keys().next() == Some(&served), "seed {seed}");
                        assert_eq!(queue.remove(places.remove(&served).unwrap()), None, "seed {seed}");
                    }
                    1 => {
                        let Some((cancelled, place)) = places.pop_last() else { continue };
                        assert_eq!(queue.remove(place), Some(cancelled), "seed {seed}");
                    }
                    _ => {
                        let flow = Flow { client: rng.next_u64() % client_count, api_key: 0 };
                        places.insert(id, queue.push(id, flow, 0, queue.now()));
                    }
                }
            }
            assert_eq!(std::iter::from_fn(|| queue.pop()).count(), places.len(), "seed {seed}");
            assert!(queue.backlogs.is_empty() && queue.by_backlog.is_empty(), "seed {seed}");
        }
    }
}
