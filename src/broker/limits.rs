//! Connection limits, in total and per address (`max.connections`, `max.connections.per.ip` and its overrides).
//!
//! Kafka's counterpart is `ConnectionQuotas`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::config::{Config, IP_OVERRIDES, parse_ip_overrides};
use streamkeeper_base::memory::Share;
use streamkeeper_node::Handle;
use streamkeeper_storage::disk::DescriptorBudget;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The maximum time that new connections are delayed while the host names in the overrides are resolved.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The memory of an idle connection, which is outside the budget.
const CONNECTION_BYTES: usize = 9_830;

pub(super) const PER_IP_LIMIT: &str = "max.connections.per.ip";

/// The limits of `max.connections.per.ip.overrides`, by address.
#[derive(Debug, Default)]
pub(super) struct IpOverrides {
    text: String,
    limits: BTreeMap<IpAddr, usize>,
}

impl IpOverrides {
    /// The limit for `ip`, given the setting's value `text`. As in Kafka, host names are resolved only when the value
    /// changes.
    pub(super) async fn limit(&mut self, text: &str, ip: IpAddr) -> Option<usize> {
        if self.text != text {
            *self = Self { text: text.to_owned(), limits: resolve(text).await };
        }
        self.limits.get(&ip).copied()
    }
}

async fn resolve(text: &str) -> BTreeMap<IpAddr, usize> {
    let deadline = Instant::now() + RESOLVE_TIMEOUT;
    let mut limits = BTreeMap::new();
    // The value may be invalid, because earlier releases stored this setting without validating it.
    let overrides = parse_ip_overrides(text).unwrap_or_else(|error| {
        tracing::warn!("{error}");
        Vec::new()
    });
    for (host, limit) in overrides {
        let resolved = timeout_at(deadline, tokio::net::lookup_host((host, 0))).await;
        // A timeout is reported like any other failed lookup.
        match resolved.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(addresses) => limits.extend(addresses.map(|address| (address.ip().to_canonical(), limit))),
            Err(error) => {
                tracing::warn!("{IP_OVERRIDES}: {host} cannot be resolved and gets the default limit: {error}");
            }
        }
    }
    limits
}

/// The maximum number of connections that the open file limit allows.
pub(crate) fn connections_max(config: &Config) -> usize {
    DescriptorBudget::of_process().kafka_connections(config.schema_registry_listen.is_some())
}

/// A limit's dynamic value if one is set, otherwise its static value.
pub(super) fn effective_limit(handle: &Handle, key: &str, static_value: i32) -> usize {
    let image = handle.image();
    let dynamic_value = image.broker_configs.get(key).and_then(|text| text.trim().parse().ok());
    usize::try_from(dynamic_value.unwrap_or(static_value)).unwrap_or(0)
}

/// Whether only the hosts in `max.connections.per.ip.overrides` may connect.
pub fn has_allowlist(handle: &Handle) -> bool {
    effective_limit(handle, PER_IP_LIMIT, handle.config().max_connections_per_ip) == 0
}

/// The value of `max.connections`. Its default is lowered to fit the memory limit.
pub fn configured_max(handle: &Handle) -> usize {
    let configured = effective_limit(handle, "max.connections", handle.config().max_connections);
    let is_default = configured == i32::MAX as usize;
    if is_default { configured.min(Share::CONNECTIONS.items(CONNECTION_BYTES)) } else { configured }
}

/// The warning that the limit of `max` connections is reached. It names the setting or resource limit to raise.
/// `configured` is the [`configured_max`].
pub fn limit_reached(max: usize, configured: usize) -> String {
    let remedy = if max >= configured {
        "raise max.connections"
    } else {
        "raise the open file limit (ulimit -n, LimitNOFILE) and restart"
    };
    format!("the limit of {max} connections is reached, so new clients must wait; {remedy}")
}

/// Counts the open connections.
#[derive(Debug, Default)]
pub(super) struct ConnectionCounts {
    open: Mutex<Open>,
    freed: Notify,
}

#[derive(Debug, Default)]
struct Open {
    total: usize,
    by_ip: BTreeMap<IpAddr, usize>,
}

/// Counts one connection as open until dropped.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    counts: Arc<ConnectionCounts>,
    ip: IpAddr,
}

impl ConnectionCounts {
    /// Whether `max` or more connections are open.
    pub(super) fn is_at(&self, max: usize) -> bool {
        self.open.lock().total >= max
    }

    /// Waits while `max` or more connections are open. As in Kafka, new clients wait in the listen backlog meanwhile.
    pub(super) async fn wait_below(&self, max: usize) {
        loop {
            let freed = self.freed.notified();
            if !self.is_at(max) {
                return;
            }
            freed.await;
        }
    }

    /// Counts a new connection, unless its address already has `per_ip_max` or more.
    pub(super) fn try_acquire(self: &Arc<Self>, ip: IpAddr, per_ip_max: usize) -> Option<ConnectionPermit> {
        let mut open = self.open.lock();
        let ip_count = open.by_ip.get(&ip).copied().unwrap_or(0);
        if ip_count >= per_ip_max {
            return None;
        }
        open.by_ip.insert(ip, ip_count + 1);
        open.total += 1;
        Some(ConnectionPermit { counts: Arc::clone(self), ip })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.counts.open.lock();
        open.total -= 1;
        let ip_count = open.by_ip.get_mut(&self.ip).expect("a permit's address is counted");
        *ip_count -= 1;
        if *ip_count == 0 {
            open.by_ip.remove(&self.ip);
        }
        drop(open);
        self.counts.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn dropping_a_permit_admits_the_next_connection() {
        let counts = Arc::new(ConnectionCounts::default());
        let home = IpAddr::from([127, 0, 0, 1]);
        let other = IpAddr::from([127, 0, 0, 2]);
        let first = counts.try_acquire(home, 1).unwrap();
        assert!(counts.try_acquire(home, 1).is_none(), "the per-address limit is reached");
        let second = counts.try_acquire(other, 1).unwrap();

        let waiting = counts.wait_below(2);
        tokio::pin!(waiting);
        assert!((&mut waiting).now_or_never().is_none(), "the total limit is reached");
        drop(first);
        waiting.await;
        assert!(counts.try_acquire(home, 1).is_some());
        drop(second);
        assert!(counts.open.lock().by_ip.is_empty());
    }
}
