//! The active gateway's background tasks: static memberships, topic refresh, group expiration and the periodic fencing
//! check.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::iter;
use streamkeeper_base::types::{Authorizer, GroupId};
use streamkeeper_node::{ClusterInput, Input, remote};
use streamkeeper_protocol::messages::DeleteGroupsRequest;
use streamkeeper_state::RequestContext;
use streamkeeper_state::coordinator::Input as Groups;
use tokio::time::sleep;

use super::active::ActiveGateway;
use super::coordinator::Coordinator;
use super::pool;

const TOPICS_INTERVAL: Duration = Duration::from_secs(3);
const MEMBERSHIPS_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of concurrent joins. After a takeover, the gateway has to join every group that has members. The
/// limit can exceed the pool size: a join spends most of its time waiting for a journal transaction, and needs no
/// pooled client during that wait.
const CONCURRENT_JOINS_MAX: usize = 4 * pool::CALLS_MAX;
/// How often an empty transaction is written. It lets an idle gateway detect that it is fenced, and keeps its producer
/// id from expiring.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of groups whose offsets are fetched together when checking for expired groups.
const EXPIRY_BATCH_GROUPS_MAX: usize = 100;
/// The version of the requests with which expired groups are deleted.
const DELETE_GROUPS_VERSION: i16 = 2;

pub(super) fn start(gateway: &Arc<ActiveGateway>) {
    gateway.spawn(reconcile_memberships(Arc::clone(gateway)));
    gateway.spawn(heartbeat_memberships(Arc::clone(gateway)));
    gateway.spawn(refresh_topics(Arc::clone(gateway)));
    gateway.spawn(expire_groups(Arc::clone(gateway)));
    gateway.spawn(confirm_ownership(gateway.coordinator.clone()));
}

async fn confirm_ownership(coordinator: Coordinator) {
    loop {
        sleep(CONFIRM_INTERVAL).await;
        let confirmed = coordinator.confirm_ownership().await;
        if confirmed.is_err() {
            return;
        }
    }
}

async fn reconcile_memberships(gateway: Arc<ActiveGateway>) {
    while let Ok(inventory) = gateway.coordinator.inventory().await {
        let groups: BTreeSet<GroupId> = inventory.live.into_iter().chain(gateway.memberships.groups()).collect();
        let memberships = &gateway.memberships;
        iter(groups)
            .for_each_concurrent(CONCURRENT_JOINS_MAX, |group| async move { memberships.reconcile(&group).await })
            .await;
        gateway.pool.shrink();
        sleep(MEMBERSHIPS_INTERVAL).await;
    }
}

/// Keeps the static memberships alive. Uses a dedicated connection per broker and no retries, so that one failing
/// broker cannot delay the heartbeats to the other brokers until their memberships expire.
async fn heartbeat_memberships(gateway: Arc<ActiveGateway>) {
    let template = gateway.pool.get().await.admin.fork_without_retries();
    let mut admins = BTreeMap::new();
    loop {
        sleep(MEMBERSHIPS_INTERVAL).await;
        let mut per_broker = Vec::new();
        for (broker, groups) in gateway.memberships.by_broker() {
            let memberships = &gateway.memberships;
            let mut admin = admins.remove(&broker).unwrap_or_else(|| template.fork());
            per_broker.push(async move {
                memberships.send_heartbeats(&mut admin, groups).await;
                (broker, admin)
            });
        }
        admins.extend(join_all(per_broker).await);
    }
}

async fn refresh_topics(gateway: Arc<ActiveGateway>) {
    loop {
        sleep(TOPICS_INTERVAL).await;
        let Ok(inventory) = gateway.coordinator.inventory().await else { return };
        // On failure, the cached metadata stays in use.
        let _ = gateway.refresh_topics(&inventory.topics).await;
        let mut topics = gateway.topics.lock().await;
        let evicted = topics.evict(&inventory.topics);
        gateway.coordinator.notify(Input::Extension(ClusterInput::Remote(remote::Input::Topics(evicted)))).await;
    }
}

/// Deletes empty groups that have no offsets in the upstream cluster, as a broker does, and those that have moved to it.
async fn expire_groups(gateway: Arc<ActiveGateway>) {
    let interval = Duration::from_millis(gateway.options.config.offsets_retention_check_interval_ms.unsigned_abs());
    loop {
        sleep(interval).await;
        let Ok(inventory) = gateway.coordinator.inventory().await else { return };
        for groups in inventory.empty.chunks(EXPIRY_BATCH_GROUPS_MAX) {
            let groups: Vec<&str> = groups.iter().map(GroupId::as_str).collect();
            // Fork the client, because a pooled one would cache every group's coordinator.
            let mut admin = gateway.pool.get().await.admin.fork();
            let Ok(offsets_by_group) = admin.committed_offsets(&groups, None).await else { break };
            let native = gateway.native_groups(&groups).await.unwrap_or_default();
            let mut request = DeleteGroupsRequest::default();
            for (group, offsets) in offsets_by_group {
                if native.contains_key(&group) || offsets.is_ok_and(|offsets| offsets.is_empty()) {
                    request.groups_names.push(group.into());
                }
            }
            let context = |to| RequestContext {
                to,
                version: DELETE_GROUPS_VERSION,
                client_id: Arc::default(),
                client_host: Arc::default(),
                authorizer: Authorizer::default(),
                connection: None,
                principal: None,
                may_reset_offsets: false,
                request,
            };
            // If a group has gained members since the inventory was taken, the coordinator rejects its deletion.
            let _ = gateway.coordinator.request(|to| Input::Coordinator(Groups::DeleteGroups(context(to)))).await;
        }
    }
}
