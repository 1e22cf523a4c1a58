//! Leader election. The active gateway is the one that holds the static membership of the classic group `NAME-gateway`.
//!
//! The holder publishes its address in the lease. A standby keeps a connection to it, and takes the lease early if it is dead.
//! A wrong guess costs only a failover, because the lease is not a fence.
//! Safety depends on `journal.rs` and `memberships.rs`.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::config::Address;
use streamkeeper_broker::ServerState;
use streamkeeper_client::admin::{Admin, AdminError, CoordinatorRoute, StaticMembership, StaticMembershipOptions};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use tokio::io::AsyncReadExt;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::error::is_membership_fenced;
use super::{GatewayError, Options};

/// The lease's session timeout. Together with the 3 s initial rebalance delay of an empty group, it gives a failover
/// time of 10 s after the loss of a host.
const SESSION_TIMEOUT_MS: i32 = 7_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// How often a standby gateway checks whether the lease is free.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// How long the holder may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a standby waits before it reconnects to the holder. The pause differs, so that standbys do not race for the lease.
const RECONNECT_MS: Range<u64> = 50..200;
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The member metadata that marks the lease as free. A holder that steps down rejoins with this metadata instead of
/// leaving, because an empty group would make the next holder wait for the initial rebalance delay.
const VACANT: &[u8] = b"vacant";

/// Maximum `DescribeGroups` version to send. Version 6 reports a group that does not exist as an error.
const DESCRIBE_GROUPS_VERSION: i16 = 5;

pub(super) struct Lease {
    admin: Admin,
    group: String,
    instance: String,
    route: CoordinatorRoute,
    options: StaticMembershipOptions,
}

impl Lease {
    pub(super) fn new(admin: Admin, name: &str, instance: u64) -> Self {
        let (group, instance) = (format!("{name}-gateway"), format!("{instance:016x}"));
        let options = StaticMembershipOptions {
            instance_id: "active".into(),
            protocol_type: "streamkeeper-gateway".into(),
            protocol: name.into(),
            metadata: Bytes::new(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
        };
        Self { admin, route: CoordinatorRoute::to_group(&group), group, instance, options }
    }

    /// Acquires the lease once it is free or its holder is dead, calling `on_standby` until then. If two gateways race, the
    /// later join wins.
    pub(super) async fn acquire(
        &mut self,
        gateway: &Options,
        on_standby: &(dyn Fn() + Sync),
    ) -> Result<StaticMembership, GatewayError> {
        let bootstrap = Address { host: gateway.advertised_host.clone(), port: gateway.listen.port };
        self.options.metadata = format!("{} {bootstrap}", self.instance).into();
        let acquiring = async {
            let mut dead = None;
            while let Some(holder) = self.holder().await?.filter(|holder| dead.as_ref() != Some(holder)) {
                on_standby();
                tokio::select! {
                    biased;
                    changed = self.await_change(&holder) => changed?,
                    () = await_death(gateway, &holder) => dead = Some(holder),
                }
            }
            self.admin.join_static(&mut self.route, &self.options).await
        };
        acquiring.await.map_err(GatewayError::cannot("become the active gateway"))
    }

    async fn await_change(&mut self, holder: &Bytes) -> Result<(), AdminError> {
        loop {
            sleep(POLL_INTERVAL).await;
            if self.holder().await?.as_ref() != Some(holder) {
                return Ok(());
            }
        }
    }

    /// Renews the lease until another gateway has acquired it or the upstream cluster stops responding.
    pub(super) async fn keep_alive(
        &mut self,
        membership: &mut StaticMembership,
        mut state: watch::Receiver<ServerState>,
    ) -> GatewayError {
        loop {
            let _ = timeout(HEARTBEAT_INTERVAL, state.changed()).await;
            // An ephemeral port is known only now.
            let metadata = state.borrow().running().map(|running| format!("{} {}", self.instance, running.bootstrap));
            match self.renew(membership, metadata.map(Bytes::from)).await {
                Ok(()) => {}
                // The retries timed out, but a broker responded with an error code. So brokers are reachable, and only
                // the lease group's coordinator is unavailable. Stay active: no other gateway can acquire the lease
                // either, and the reachable brokers can still serve clients.
                Err(error @ AdminError::TimedOut { .. }) if error.code().is_some() => tracing::warn!("{error}"),
                Err(error) => return GatewayError::cannot("stay the active gateway")(error),
            }
        }
    }

    /// Sends a heartbeat. Rejoins to publish new metadata, or if the lease is free. It can become free when the coordinator
    /// stalls, or when the previous holder hands it over late.
    async fn renew(&mut self, membership: &mut StaticMembership, metadata: Option<Bytes>) -> Result<(), AdminError> {
        match (self.admin.heartbeat_static(&mut self.route, membership).await, metadata) {
            (Ok(()), Some(metadata)) if metadata != self.options.metadata => self.options.metadata = metadata,
            (Err(error), _) if error.code().is_some_and(is_membership_fenced) && self.holder().await?.is_none() => {}
            (result, _) => return result,
        }
        *membership = self.admin.join_static(&mut self.route, &self.options).await?;
        Ok(())
    }

    /// Marks the lease as free, so that the next gateway can take over immediately. If this fails, the next gateway
    /// takes over when the session expires.
    pub(super) async fn hand_over(&mut self, membership: &StaticMembership) {
        let handing = async {
            // The heartbeat fails if another gateway has taken the lease.
            self.admin.heartbeat_static(&mut self.route, membership).await?;
            self.vacate().await
        };
        let _ = timeout(HAND_OVER_TIMEOUT, handing).await;
    }

    /// Marks the lease as free if this instance holds it. The watchdog uses this instead of [`Lease::hand_over`],
    /// because the watchdog does not know the member id.
    pub(super) async fn release(&mut self) -> Result<(), AdminError> {
        if !self.holder().await?.is_some_and(|holder| holder.starts_with(self.instance.as_bytes())) {
            return Ok(());
        }
        self.vacate().await
    }

    async fn vacate(&mut self) -> Result<(), AdminError> {
        let vacant = StaticMembershipOptions { metadata: Bytes::from_static(VACANT), ..self.options.clone() };
        self.admin.join_static(&mut self.route, &vacant).await?;
        Ok(())
    }

    /// Returns the holder's member metadata, or `None` if the lease is free. The lease also counts as free if
    /// clients other than gateways use its group. The caller then tries to join and reports the resulting error.
    async fn holder(&mut self) -> Result<Option<Bytes>, AdminError> {
        let request = message!(DescribeGroupsRequest { groups: vec![self.group.as_str().into()] });
        let code_of = |response: &DescribeGroupsResponse| response.groups.first().map_or(-1, |group| group.error_code);
        let described =
            self.admin.send_to_coordinator(&mut self.route, (&request, DESCRIBE_GROUPS_VERSION), code_of).await?;
        let gateway_groups = described.groups.iter().filter(|group| group.protocol_type == self.options.protocol_type);
        let mut metadata = gateway_groups.flat_map(|group| &group.members).map(|member| &member.member_metadata);
        Ok(metadata.find(|metadata| **metadata != VACANT).cloned())
    }
}

/// Returns when the holder has closed a connection, and accepts no other. Without the first connection, a firewall could make
/// two gateways take turns.
async fn await_death(gateway: &Options, holder: &[u8]) {
    let holder = String::from_utf8_lossy(holder);
    let Some((_, address)) = holder.split_once(' ') else { return std::future::pending().await };
    let pause = Duration::from_millis(RECONNECT_MS.start + gateway.instance % (RECONNECT_MS.end - RECONNECT_MS.start));
    let mut was_connected = false;
    loop {
        match timeout(CONNECT_TIMEOUT, gateway.host.connect_to_peer(address.to_owned())).await {
            Ok(Ok(mut connection)) => {
                was_connected = true;
                // The holder sends nothing, so this waits for the close.
                let _ = connection.read_u8().await;
            }
            _ if was_connected => return,
            _ => {}
        }
        sleep(pause).await;
    }
}
