//! The invariant checker for properties that no single client can observe: group epochs never decrease, sessions do not
//! expire early, and no task or partition has two owners.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use streamkeeper_base::types::{GroupId, Lsn};
use streamkeeper_state::coordinator::test_support::Epochs;
use streamkeeper_state::coordinator::{Coordinator, Record};
use streamkeeper_storage::journal::{Entry, Item};

use super::actor::Actor;
use super::coverage::Coverage;
use super::member::{Member, WorkUnit};
use super::node::SessionEvent;
use crate::engine::Engine;
use crate::persist;

pub(super) struct InvariantChecker {
    groups: Vec<String>,
    session_timeout_ms: i64,
    /// The history of all groups' epochs, with the LSN of each change.
    epochs: Vec<(Lsn, Vec<Epochs>)>,
    /// The LSNs inside the commit batches that changed an epoch. A large batch takes several frames, so a crash can keep
    /// a part of it.
    inner_lsns: BTreeSet<Lsn>,
    /// When each member last renewed its session.
    renewed_at: BTreeMap<Rc<str>, i64>,
    /// When each member was removed by a timeout.
    expired_at: BTreeMap<Rc<str>, i64>,
    /// The last owner of each work unit.
    last_owners: BTreeMap<(String, WorkUnit), Rc<str>>,
    /// Static members that missed a rebalance, with their stale generation. A missed rebalance can be detected only
    /// while the group is a classic group. These members are remembered because the group may be upgraded to a consumer
    /// group before they rejoin.
    stale_members: BTreeSet<(Rc<str>, i32)>,
    /// The broker's LSN and the members' total change count at the last ownership check.
    last_checked: (Lsn, u64),
}

impl InvariantChecker {
    pub(super) fn new(groups: Vec<String>, session_timeout_ms: i64) -> Self {
        let initial = groups.iter().map(|_| Epochs::NONE).collect();
        Self {
            groups,
            session_timeout_ms,
            epochs: vec![(Lsn(0), initial)],
            inner_lsns: BTreeSet::new(),
            renewed_at: BTreeMap::new(),
            expired_at: BTreeMap::new(),
            last_owners: BTreeMap::new(),
            stale_members: BTreeSet::new(),
            last_checked: (Lsn(0), 0),
        }
    }

    fn epochs_of(&self, coordinator: &Coordinator) -> Vec<Epochs> {
        self.groups.iter().map(|group| coordinator.epochs(group)).collect()
    }

    /// Checks that no epoch decreased in a commit batch.
    pub(super) fn on_batch(&mut self, entries: &[Entry], engine: &Engine) {
        let last = self.epochs.last().expect("the history is never empty");
        if engine.last_lsn() == last.0 {
            return;
        }
        engine.coordinator().check_counts();
        let epochs = self.epochs_of(engine.coordinator());
        if epochs == last.1 {
            return;
        }
        // This includes groups that were converted later in the batch.
        let classic_groups: Vec<_> = entries.iter().flat_map(|entry| &entry.items).filter_map(classic_group).collect();
        let were_classic = self.groups.iter().map(|group| classic_groups.iter().any(|other| other.as_str() == group));
        let mut steps = last.1.iter().zip(&epochs).zip(were_classic);
        let is_monotonic = steps.all(|((before, after), was_classic)| after.may_follow(before, was_classic));
        assert!(is_monotonic, "epochs decreased: {:?} became {epochs:?}", last.1);
        self.epochs.push((engine.last_lsn(), epochs));
        self.inner_lsns.extend(entries.iter().rev().skip(1).map(|entry| entry.lsn));
    }

    /// Checks that the recovered epochs match those at the recovered LSN. A restart renews all sessions.
    pub(super) fn on_restart(&mut self, engine: &Engine, now: i64) {
        self.epochs.retain(|(lsn, _)| *lsn <= engine.last_lsn());
        let lost_lsns = self.inner_lsns.split_off(&engine.last_lsn());
        if lost_lsns.contains(&engine.last_lsn()) {
            // The epochs inside a batch were never observed.
            self.epochs.push((engine.last_lsn(), self.epochs_of(engine.coordinator())));
        }
        let last = self.epochs.last().map(|(_, epochs)| epochs);
        assert_eq!(
            last,
            Some(&self.epochs_of(engine.coordinator())),
            "the recovered epochs differ from those before the crash"
        );
        self.renewed_at.values_mut().for_each(|renewed| *renewed = now);
        self.expired_at.clear();
    }

    /// Records a session renewal or expiration, and checks that the session did not expire early.
    pub(super) fn on_session_event(&mut self, event: SessionEvent, coverage: &mut Coverage) {
        let (member, expired_now) = match event {
            SessionEvent::Renewed(member, at) => {
                let last = self.renewed_at.entry(Rc::clone(&member)).or_default();
                *last = at.max(*last);
                (member, None)
            }
            SessionEvent::Expired(member, at) => {
                coverage.hit("a member times out");
                self.expired_at.insert(Rc::clone(&member), at);
                (member, Some(at))
            }
        };
        let expiration = expired_now.or_else(|| self.expired_at.get(&member).copied());
        if let Some(renewed) = self.renewed_at.get(&member)
            && let Some(expired) = expiration
        {
            // A renewal in the same batch as the removal is valid: the member was then removed by another timeout, such
            // as the rebalance timeout.
            let is_valid = *renewed >= expired || renewed + self.session_timeout_ms <= expired;
            assert!(is_valid, "{member} was fenced at {expired} despite a heartbeat at {renewed}");
        }
    }

    /// Checks that no task or partition has two owners in a group. Members that were removed and do not know it yet are
    /// ignored: they cannot be stopped, and their commits are rejected.
    pub(super) fn check_owners(&mut self, engine: &Engine, members: &[Member], coverage: &mut Coverage) {
        let current = (engine.last_lsn(), members.iter().map(|member| member.protocol.change_count()).sum());
        if current == std::mem::replace(&mut self.last_checked, current) {
            return;
        }
        let groups = engine.coordinator();
        let soft = &engine.coordinator.soft;
        let mut owners: BTreeMap<(&str, &WorkUnit), &Rc<str>> = BTreeMap::new();
        for protocol in members.iter().map(|member| &member.protocol).filter(|client| !client.owned().is_empty()) {
            let group = protocol.group();
            let Some(member_id) = protocol.member_id().filter(|id| groups.has_member(soft, group, id)) else {
                continue;
            };
            // Skip a static member if the group has rebalanced without it, because its partitions may have new owners.
            if let Some(generation) = protocol.generation_if_static() {
                if soft.is_past_generation(group, generation) {
                    self.stale_members.insert((Rc::clone(member_id), generation));
                }
                if self.stale_members.contains(&(Rc::clone(member_id), generation)) {
                    continue;
                }
            }
            for unit in protocol.owned() {
                let other = owners.insert((group, unit), member_id);
                assert_eq!(other, None, "{member_id} owns {unit:?} too");
                let key = (group.to_owned(), unit.clone());
                let before = self.last_owners.get(&key);
                if before.is_some_and(|before| before != member_id) {
                    coverage.hit("a member takes over a task");
                }
                if before != Some(member_id) {
                    self.last_owners.insert(key, Rc::clone(member_id));
                }
            }
        }
    }

    /// Whether every group is `Stable` and each of its tasks or partitions has exactly one owner.
    pub(super) fn has_converged(&self, engine: &Engine, members: &[Member]) -> bool {
        members.iter().all(Actor::is_finished)
            && self.groups.iter().all(|group| {
                let Some(tasks) = engine.coordinator().tasks_if_stable(&engine.coordinator.soft, group, engine.image())
                else {
                    return false;
                };
                let protocols =
                    || members.iter().map(|member| &member.protocol).filter(|protocol| protocol.group() == group);
                let subscribed = protocols().flat_map(|protocol| protocol.subscribed_units(engine.image()));
                let expected: BTreeSet<WorkUnit> = tasks.into_iter().chain(subscribed).collect();
                let mut owned: Vec<WorkUnit> = protocols().flat_map(|protocol| protocol.owned()).cloned().collect();
                owned.sort_unstable();
                expected.iter().eq(&owned)
            })
    }
}

/// Returns the group if the item writes a classic group's record.
fn classic_group(item: &Item) -> Option<GroupId> {
    let Item::Put { key, .. } = item else { return None };
    match persist::read(key, None).ok()?.1 {
        persist::Record::Coordinator(Record::GroupMetadata { group, .. }) => Some(group),
        _ => None,
    }
}
