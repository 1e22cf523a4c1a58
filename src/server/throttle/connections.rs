//! How fast connections may be made, by all together and by one address (KIP-612).

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::amount;
use crate::server::Shared;
use crate::types::access::{EntityName, Quota, QuotaEntity};

/// A connection that would have to wait longer is closed after this time.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Notes that so many connections were `accepted`, and tells how long the next has to wait if `rate` may come a second.
pub(in crate::server) fn pace_accepts(shared: &Shared, rate: usize, accepted: usize) -> Option<Duration> {
    let allowance = shared.buckets.allowance("accepts", amount(rate.max(1)));
    Some(shared.buckets.charge(allowance, amount(accepted), Instant::now())).filter(|wait| !wait.is_zero())
}

/// Has a new connection wait while its address is over its quota. `false` if it is to be closed.
pub(in crate::server) async fn is_let_in(shared: &Shared, ip: IpAddr) -> bool {
    let access = shared.handle.access();
    let rate = [EntityName::Named(ip.to_string().into()), EntityName::Default].into_iter().find_map(|name| {
        let entity = QuotaEntity { ip: Some(name), ..QuotaEntity::default() };
        access.quotas.get(&entity)?.get(&Quota::ConnectionCreationRate)
    });
    let Some(rate) = rate else { return true };
    let wait = shared.buckets.charge_within(shared.buckets.allowance(ip, *rate), 1.0, Instant::now(), WAIT_MAX);
    if wait.is_none() {
        shared.metrics.requests.refused();
        let why = format!("its address makes more than {rate} connections a second (connection_creation_rate)");
        shared.complaints.tell(&format!("/{ip}").into(), "", &why);
    }
    tokio::time::sleep(wait.unwrap_or(WAIT_MAX)).await;
    wait.is_some()
}
