//! **Offset commit fencing**, which keeps a task's previous owner from overwriting the new owner's offsets.
//!
//! While a streams group has members, the gateway joins the classic group with the same id in the upstream cluster, as
//! a static member (KIP-345) and as its only member. It forwards the streams members' commits under its own member id.
//! Rejoining yields a new member id, which fences every commit still in flight.
//!
//! After joining, the gateway commits a new journal transaction before it uses the membership. That transaction fails
//! if the gateway has been fenced. A new gateway fences the journal before it joins any group. So if the old gateway
//! joins a group after the new one, its transaction fails and it never uses that membership.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_client::admin::{Admin, AdminError, CoordinatorRoute, StaticMembership, StaticMembershipOptions};
use streamkeeper_node::Input;
use streamkeeper_node::metrics::GatewayMetrics;
use streamkeeper_state::coordinator;
use streamkeeper_state::coordinator::remote::{GatewayNews, GroupStatus};
use tokio::sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::coordinator::Coordinator;
use super::error::is_membership_fenced;
use super::pool::Pool;
use super::request_error::RequestError;

const SESSION_TIMEOUT_MS: i32 = 30_000;
/// How long to wait for a membership: half of a client's request timeout.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for in-flight commits before fencing them by rejoining.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The gateway's static memberships in the upstream cluster, one per streams group with members.
pub(super) struct Memberships {
    pool: Arc<Pool>,
    coordinator: Coordinator,
    metrics: GatewayMetrics,
    options: StaticMembershipOptions,
    slots: parking_lot::Mutex<BTreeMap<GroupId, Arc<Mutex<Slot>>>>,
}

/// The membership state of one group. It is locked during a join or leave, so that all callers wait for the result.
struct Slot {
    route: CoordinatorRoute,
    current: Option<Arc<HeldMembership>>,
}

/// The result of one join. The gateway stays in the group while a caller holds an `Arc<HeldMembership>`.
pub(super) struct HeldMembership {
    pub(super) member: StaticMembership,
    /// Read-locked by every in-flight commit.
    commits: RwLock<()>,
    needs_rejoin: AtomicBool,
}

/// A guard that covers a commit from before its validation until its response arrives.
pub(super) struct InFlightCommit<'a, Guard = RwLockReadGuard<'a, ()>> {
    held: &'a HeldMembership,
    /// Whether dropping the guard forces a rejoin. Set before the commit is sent, so that an error or cancellation also
    /// forces one.
    pub(super) rejoin_on_drop: bool,
    _guard: Guard,
}

impl<Guard> Drop for InFlightCommit<'_, Guard> {
    fn drop(&mut self) {
        if self.rejoin_on_drop {
            self.held.require_rejoin();
        }
    }
}

impl HeldMembership {
    pub(super) async fn begin_commit(&self) -> InFlightCommit<'_> {
        InFlightCommit { held: self, rejoin_on_drop: false, _guard: self.commits.read().await }
    }

    /// Waits for the commits in flight, and keeps new ones waiting. Returns `None` if an earlier commit may still apply.
    pub(super) async fn begin_only_commit(&self) -> Option<InFlightCommit<'_, RwLockWriteGuard<'_, ()>>> {
        let guard = tokio::time::timeout(DRAIN_TIMEOUT, self.commits.write()).await.ok()?;
        (!self.needs_rejoin()).then(|| InFlightCommit { held: self, rejoin_on_drop: false, _guard: guard })
    }

    /// Makes the next `acquire` rejoin the group. Called when the membership has been fenced, or when a commit has an
    /// unknown outcome and must be fenced.
    fn require_rejoin(&self) {
        self.needs_rejoin.store(true, Ordering::Release);
    }

    fn needs_rejoin(&self) -> bool {
        self.needs_rejoin.load(Ordering::Acquire)
    }
}

impl Memberships {
    pub(super) fn new(name: &str, pool: Arc<Pool>, coordinator: Coordinator, metrics: GatewayMetrics) -> Self {
        let options = StaticMembershipOptions {
            instance_id: "streamkeeper".into(),
            // Tools and lag monitors only show the offsets of groups with this protocol type.
            protocol_type: "consumer".into(),
            // A gateway with another name cannot join, because its protocol differs. The prefix avoids a collision with
            // an assignor's name.
            protocol: format!("streamkeeper-{name}").into(),
            // Deliberately not a valid subscription. With one, the gateway could join a KIP-848 consumer group, and
            // KIP-848 consumers could join the gateway's group.
            metadata: Bytes::new(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
        };
        Self { pool, coordinator, metrics, options, slots: parking_lot::Mutex::default() }
    }

    /// Returns the membership for a group with members, joining if necessary. Every failure maps to a retriable error.
    pub(super) async fn acquire(&self, group: &str) -> Result<Arc<HeldMembership>, RequestError> {
        self.acquire_for_join(group).await.map_err(|_| ErrorCode::CoordinatorLoadInProgress.into())
    }

    /// Returns the static membership, joining the classic group if necessary. Used for a member that is joining the
    /// streams group. If the upstream cluster rejects the gateway's join, the error tells that member why.
    pub(super) async fn acquire_for_join(&self, group: &str) -> Result<Arc<HeldMembership>, RequestError> {
        let acquiring = tokio::time::timeout(ACQUIRE_TIMEOUT, self.get_or_join(group));
        acquiring.await.unwrap_or_else(|_| Err(ErrorCode::CoordinatorLoadInProgress.into()))
    }

    async fn get_or_join(&self, group: &str) -> Result<Arc<HeldMembership>, RequestError> {
        let new_slot = || Arc::new(Mutex::new(Slot { route: CoordinatorRoute::to_group(group), current: None }));
        let slot = Arc::clone(self.slots.lock().entry(group.into()).or_insert_with(new_slot));
        let mut locked = slot.lock().await;
        if let Some(held) = &locked.current
            && !held.needs_rejoin()
        {
            return Ok(Arc::clone(held));
        }

        let joined = self.pool.get().await.admin.join_static(&mut locked.route, &self.options).await;
        if joined.as_ref().is_err_and(is_taken) {
            // Otherwise each partition would have two owners.
            self.coordinator.tell(group, GatewayNews::Taken).await;
        }
        let member = joined.map_err(|error| join_error(group, &error))?;
        self.coordinator.confirm_ownership().await?;

        let held =
            Arc::new(HeldMembership { member, commits: RwLock::default(), needs_rejoin: AtomicBool::new(false) });
        self.metrics.memberships_acquired.inc();
        if let Some(previous) = locked.current.replace(Arc::clone(&held)) {
            assert!(previous.needs_rejoin(), "a usable membership is never replaced");
        } else {
            self.metrics.memberships.inc();
        }
        Ok(held)
    }

    /// Returns once every commit forwarded by this or an earlier gateway has either been written or been fenced.
    ///
    /// Must complete before a heartbeat response assigns active tasks.
    pub(super) async fn drain_or_fence_commits(&self, group: &str) -> Result<(), RequestError> {
        let held = self.acquire(group).await?;
        // The write lock is granted once no commit is in flight, and is released at once.
        let is_drained = tokio::time::timeout(DRAIN_TIMEOUT, held.commits.write()).await.is_ok();
        if !is_drained {
            held.require_rejoin();
        }
        // This rejoins if the drain timed out or a commit's outcome is unknown. Rejoining fences those commits.
        let current = self.acquire(group).await?;
        assert!(is_drained || !Arc::ptr_eq(&held, &current), "commits that were not drained have been fenced");
        Ok(())
    }

    /// Leaves the classic group if the streams group has no members, so that tools can alter the group's offsets.
    /// Returns `true` if the streams group is empty and no request is using its static membership.
    pub(super) async fn leave_if_empty(&self, group: &str) -> bool {
        if !self.has_no_members(group).await {
            return false;
        }
        let Some(shared) = self.slot(group) else { return true };
        let mut slot = shared.lock().await;
        // Check the reference count first, and then the group status again. A joining member holds a reference until it
        // has been added to the streams group, so one of the two checks sees that member.
        let is_in_use = slot.current.as_ref().is_some_and(|held| Arc::strong_count(held) > 1);
        if is_in_use || !self.has_no_members(group).await {
            return false;
        }

        if let Some(held) = slot.current.take() {
            assert_eq!(Arc::strong_count(&held), 1, "the gateway leaves only while no request uses the membership");
            self.metrics.memberships.dec();
            if let Err(error) = self.pool.get().await.admin.leave_static(&mut slot.route, &held.member).await {
                tracing::info!(group_id = group, %error, "cannot leave the classic group; the static membership will expire with its session");
            }
        }

        let mut slots = self.slots.lock();
        // The map and `shared` each hold one reference.
        let has_waiters = Arc::strong_count(&shared) > 2;
        if !has_waiters {
            let removed = slots.remove(group).expect("a slot stays in the map while it is in use");
            assert!(Arc::ptr_eq(&removed, &shared), "a group has one slot");
        }
        true
    }

    /// Whether the streams group is known to be empty or not to exist.
    async fn has_no_members(&self, group: &str) -> bool {
        self.coordinator.group_status(group).await.is_ok_and(|status| status != GroupStatus::Live)
    }

    /// Joins or leaves the classic group, depending on whether the streams group has members.
    pub(super) async fn reconcile(&self, group: &str) {
        let is_empty = self.leave_if_empty(group).await;
        if !is_empty {
            // A failure has been logged, and the next pass retries.
            let _ = self.acquire(group).await;
        }
    }

    /// The groups that need a heartbeat, by coordinator broker.
    pub(super) fn by_broker(&self) -> BTreeMap<Option<i32>, Vec<GroupId>> {
        let mut by_broker: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (group, slot) in &*self.slots.lock() {
            if let Ok(locked) = slot.try_lock()
                && locked.current.is_some()
            {
                by_broker.entry(locked.route.broker()).or_default().push(group.clone());
            }
        }
        by_broker
    }

    /// Sends the heartbeats of the groups that one broker coordinates. If the broker stops responding, the remaining
    /// heartbeats are skipped, and the next pass rediscovers those groups' coordinators.
    pub(super) async fn send_heartbeats(&self, admin: &mut Admin, groups: Vec<GroupId>) {
        let mut is_unreachable = false;
        for group in groups {
            let Some((member, mut route)) = self.member_and_route(&group) else { continue };
            let mut error_code = None;
            if !is_unreachable && let Err(error) = admin.heartbeat_static(&mut route, &member).await {
                error_code = error.code();
                // An error without a code means that the broker did not respond.
                is_unreachable = error_code.is_none();
            }

            let is_fenced = error_code.is_some_and(is_membership_fenced);
            self.try_with_slot(&group, |slot| {
                slot.route = if is_unreachable { CoordinatorRoute::to_group(&group) } else { route };
                if is_fenced
                    && let Some(held) = &slot.current
                    && held.member.member_id == member.member_id
                {
                    held.require_rejoin();
                }
            });
            if is_unreachable || error_code.is_some_and(is_coordinator_unavailable) {
                self.coordinator.notify(Input::Coordinator(coordinator::Input::ResetSessions(group))).await;
            }
        }
    }

    /// What a heartbeat needs, or `None` if the group has no membership or a join or leave is in progress.
    fn member_and_route(&self, group: &str) -> Option<(StaticMembership, CoordinatorRoute)> {
        let shared = self.slot(group)?;
        let slot = shared.try_lock().ok()?;
        let held = slot.current.as_ref()?;
        Some((held.member.clone(), slot.route.clone()))
    }

    /// The groups that have a membership or recently tried to acquire one.
    pub(super) fn groups(&self) -> Vec<GroupId> {
        self.slots.lock().keys().cloned().collect()
    }

    /// Whether the gateway holds the group's static membership, or is joining or leaving.
    pub(super) fn holds(&self, group: &str) -> bool {
        let Some(shared) = self.slot(group) else { return false };
        let Ok(slot) = shared.try_lock() else { return true };
        slot.current.is_some()
    }

    /// Applies `change` to the group's slot. Does nothing if there is no slot, or if a join or leave has it locked.
    fn try_with_slot(&self, group: &str, change: impl FnOnce(&mut Slot)) {
        let Some(shared) = self.slot(group) else { return };
        if let Ok(mut slot) = shared.try_lock() {
            change(&mut slot);
        }
    }

    fn slot(&self, group: &str) -> Option<Arc<Mutex<Slot>>> {
        self.slots.lock().get(group).cloned()
    }
}

fn is_coordinator_unavailable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator
    )
}

/// Whether a join has failed because the group has other members. Kafka 4.0 and 4.1 return `UNKNOWN_SERVER_ERROR` for a
/// KIP-848 consumer group.
fn is_taken(error: &AdminError) -> bool {
    matches!(
        error,
        AdminError::Refused { code: ErrorCode::InconsistentGroupProtocol | ErrorCode::UnknownServerError, .. }
    )
}

/// Maps a failed join to the error for the streams group member.
fn join_error(group: &str, error: &AdminError) -> RequestError {
    tracing::warn!(group_id = group, %error, "cannot join the classic group in the upstream cluster as its static member");
    match *error {
        _ if is_taken(error) => RequestError::not_a_streams_group(group),
        AdminError::Refused { code, .. } if !is_membership_fenced(code) => RequestError::with_message(
            code,
            format!("The upstream cluster does not allow the gateway's own principal to join the group: {error}."),
        ),
        _ => ErrorCode::CoordinatorLoadInProgress.into(),
    }
}
