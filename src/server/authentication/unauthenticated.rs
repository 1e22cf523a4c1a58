//! Limits the number of unauthenticated connections.
//!
//! At the limit, the oldest connection of the address with the most connections is evicted. Rejecting the newest
//! connection instead would let an attacker lock everyone out by opening connections and leaving them idle.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::backoff::network;

#[derive(Default)]
pub(super) struct UnauthenticatedConnections(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// Ids count down, so the oldest connection has the highest id.
    last_id: i64,
    count: usize,
    by_network: BTreeMap<IpAddr, ConnectionsById>,
    /// Each network's connection count and oldest connection id. Eviction picks the network of the last entry.
    ranks: BTreeSet<(usize, i64, IpAddr)>,
}

type ConnectionsById = BTreeMap<i64, CancellationToken>;

/// Counts one connection as unauthenticated until dropped.
pub(super) struct UnauthenticatedSlot<'a> {
    connections: &'a UnauthenticatedConnections,
    network: IpAddr,
    id: i64,
    eviction: CancellationToken,
}

impl UnauthenticatedConnections {
    /// Adds a connection, first evicting another if there are already `max` or more.
    pub(super) fn add(&self, ip: IpAddr, max: usize) -> UnauthenticatedSlot<'_> {
        let mut table = self.0.lock();
        if table.count >= max {
            table.evict();
        }

        table.last_id -= 1;
        let network = network(ip);
        let id = table.last_id;
        let eviction = CancellationToken::new();
        table.update(network, |connections| connections.insert(id, eviction.clone()));
        UnauthenticatedSlot { connections: self, network, id, eviction }
    }
}

impl Table {
    /// Evicts the oldest connection of the network with the most connections.
    fn evict(&mut self) {
        let Some(&(_, oldest, network)) = self.ranks.last() else { return };
        let removed = self.update(network, |connections| connections.remove(&oldest));
        removed.expect("a rank names an open connection").cancel();
    }

    /// Applies `change` to a network's connections, and keeps `ranks` and `count` consistent with them.
    fn update<T>(&mut self, network: IpAddr, change: impl FnOnce(&mut ConnectionsById) -> T) -> T {
        let rank = |connections: &ConnectionsById| {
            connections.last_key_value().map(|(oldest, _)| (connections.len(), *oldest, network))
        };
        let mut connections = self.by_network.remove(&network).unwrap_or_default();
        if let Some(old_rank) = rank(&connections) {
            self.ranks.remove(&old_rank);
            self.count -= connections.len();
        }
        let result = change(&mut connections);
        if let Some(new_rank) = rank(&connections) {
            self.ranks.insert(new_rank);
            self.count += connections.len();
            self.by_network.insert(network, connections);
        }
        assert_eq!(self.ranks.len(), self.by_network.len(), "each network has one rank");
        result
    }
}

impl UnauthenticatedSlot<'_> {
    pub(super) async fn evicted(&self) {
        self.eviction.cancelled().await;
    }
}

impl Drop for UnauthenticatedSlot<'_> {
    fn drop(&mut self) {
        self.connections.0.lock().update(self.network, |connections| connections.remove(&self.id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flooding_address_evicts_its_own_oldest_connections() {
        let connections = UnauthenticatedConnections::default();
        let slots = [1, 2, 2, 2, 2, 3, 4].map(|host| connections.add(IpAddr::from([127, 0, 0, host]), 4));
        let are_evicted = slots.each_ref().map(|slot| slot.eviction.is_cancelled());
        assert_eq!(are_evicted, [false, true, true, true, false, false, false]);
        drop(slots);
        let table = connections.0.lock();
        assert_eq!((table.count, table.by_network.len(), table.ranks.len()), (0, 0, 0));
    }
}
