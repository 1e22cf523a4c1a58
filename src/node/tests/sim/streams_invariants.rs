//! The invariants of streams groups whose applications are redeployed.
//!
//! - A topology changes only if the group's config allows it and the group has no live members.
//! - The change is one journal entry. It bumps the group epoch and deletes no offsets.
//! - No crash undoes a change that was acknowledged.
//! - Every member runs the group's topology, and holds only tasks of that topology.
//! - In a `Stable` group without pending moves, the replicas of each task are spread over as many values of each tag as possible.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{Lsn, MemberId};
use streamkeeper_state::coordinator::Record;
use streamkeeper_state::coordinator::streams::assignor::PendingMoves;
use streamkeeper_state::coordinator::streams::records::StreamsGroupTopologyValue;
use streamkeeper_state::coordinator::streams::test_support::{MemberView, is_topology};
use streamkeeper_state::coordinator::streams::{StreamsGroup, StreamsGroupState};
use streamkeeper_storage::journal::{Entry, Item};

use super::actor::SimContext;
use super::application::Application;
use super::coverage::Coverage;
use super::streams_moves::{Copies, check_balance};
use crate::engine::Engine;
use crate::persist;

/// Checks one streams group.
pub(super) struct StreamsChecker {
    group: String,
    /// Every topology that the group has had, oldest first.
    history: Vec<StoredTopology>,
    /// The members as of the last entry checked, without static members that have left temporarily.
    live_members: BTreeSet<MemberId>,
    epoch: i32,
    /// Whether the config allowed topology changes after the previous batch.
    was_updatable: bool,
    copies: Copies,
    /// Whether standbys are dropped after a restart, when the broker no longer knows which have caught up.
    drops_standbys_blindly: bool,
}

struct StoredTopology {
    version: usize,
    lsn: Lsn,
    stored_at: i64,
    /// The member whose join carried the topology.
    member: MemberId,
    is_acknowledged: bool,
}

/// The changes that one journal entry makes to the group.
#[derive(Default)]
struct Changes {
    topology: Option<StreamsGroupTopologyValue>,
    epoch: Option<i32>,
    /// Members whose metadata is written.
    joined: Vec<MemberId>,
    /// Members that get a member epoch.
    live: Vec<MemberId>,
    /// Members that are removed or leave temporarily.
    left: Vec<MemberId>,
    deletes_offsets: bool,
}

impl StreamsChecker {
    pub(super) fn new(group: &str) -> Self {
        Self {
            group: group.to_owned(),
            history: Vec::new(),
            live_members: BTreeSet::new(),
            epoch: 0,
            was_updatable: false,
            copies: Copies::default(),
            drops_standbys_blindly: false,
        }
    }

    /// Checks the entries of a commit batch and the resulting group. Returns whether the topology has changed.
    pub(super) fn on_batch(&mut self, entries: &[Entry], engine: &Engine, ctx: &mut SimContext) -> bool {
        let is_updatable = ctx.applications[&self.group].is_updatable(&self.group, engine.image());
        let mut has_changed = false;
        for entry in entries {
            has_changed |= self.on_entry(entry, ctx);
        }
        assert!(!has_changed || is_updatable || self.was_updatable, "{} must reject topology changes", self.group);
        self.was_updatable = is_updatable;
        self.drops_standbys_blindly &= self.copies.has_excess_standbys;
        if !has_changed && !self.drops_standbys_blindly {
            self.copies.check_kept(engine, &self.group, &ctx.applications[&self.group], ctx.now, &mut ctx.coverage);
        }
        self.check_group(engine, ctx);
        has_changed
    }

    fn on_entry(&mut self, entry: &Entry, ctx: &mut SimContext) -> bool {
        let changes = Changes::of(entry, &self.group);
        let previous_version = self.version();
        let version = changes.topology.as_ref().map(|topology| version_of(topology, &ctx.applications[&self.group]));
        let mut is_change = false;
        if let Some(version) = version
            && previous_version != Some(version)
        {
            let [member] = &changes.joined[..] else { panic!("no single join stores the topology: {entry:?}") };
            let member = member.clone();
            self.history.push(StoredTopology {
                version,
                lsn: entry.lsn,
                stored_at: ctx.now,
                member,
                is_acknowledged: false,
            });
            is_change = previous_version.is_some();
        }
        if is_change {
            self.check_change(&changes, ctx);
        }
        for member in &changes.left {
            // The member may come back under the same id within the batch.
            self.copies = Copies::default();
            self.live_members.remove(member);
        }
        self.live_members.extend(changes.live);
        self.epoch = changes.epoch.unwrap_or(self.epoch);
        is_change
    }

    fn check_change(&self, changes: &Changes, ctx: &mut SimContext) {
        let group = &self.group;
        // A member that joins again has given up its tasks.
        let is_other = |member: &MemberId| !changes.joined.contains(member);
        assert!(!self.live_members.iter().any(is_other), "the topology changed under {:?}", self.live_members);
        assert!(changes.epoch > Some(self.epoch), "the topology of {group} changed without a new group epoch");
        assert!(!changes.deletes_offsets, "the topology change deleted offsets of {group}");
        ctx.coverage.hit("a topology changes");
        if changes.left.iter().any(is_other) {
            ctx.coverage.hit("a topology change removes a static member");
        }
        if ctx.oracle.committed.keys().any(|(other, _)| **other == **group) {
            ctx.coverage.hit("a topology changes after offset commits");
        }
    }

    /// Records that a request from `member`, decided at `decided_at`, was acknowledged.
    pub(super) fn on_acknowledged(&mut self, member: &str, decided_at: i64) {
        for stored in &mut self.history {
            stored.is_acknowledged |= *stored.member == *member && stored.stored_at <= decided_at;
        }
    }

    /// Checks that a crash has lost only topologies that were never acknowledged, and each of them completely.
    pub(super) fn on_restart(&mut self, engine: &Engine, ctx: &mut SimContext) {
        while let Some(lost) = self.history.pop_if(|stored| stored.lsn > engine.last_lsn()) {
            assert!(!lost.is_acknowledged, "{} has lost the topology of {}", self.group, lost.member);
            if !self.history.is_empty() {
                ctx.coverage.hit("a crash loses a topology change that was not acknowledged");
            }
        }
        if self.history.len() > 1 && !ctx.faults_stopped {
            ctx.coverage.hit("a topology change survives a crash");
        }
        let group = engine.coordinator().find_streams_group(&self.group);
        let members = group.map(StreamsGroup::member_views).unwrap_or_default();
        self.live_members = members.iter().filter(|member| member.epoch >= 0).map(|member| member.id.clone()).collect();
        self.epoch = group.map_or(0, |group| group.epochs().0);
        self.was_updatable = ctx.applications[&self.group].is_updatable(&self.group, engine.image());
        self.drops_standbys_blindly = true;
        self.check_group(engine, ctx);
    }

    /// Whether the group has the topology that was deployed last, and no move waits for a replica.
    pub(super) fn has_converged(&self, engine: &Engine, ctx: &SimContext) -> bool {
        let is_waiting = |moves: &PendingMoves| moves.warmup_count + moves.queued_count + moves.promotions.len() > 0;
        self.version() == Some(ctx.applications[&self.group].release.version)
            && !engine.coordinator.soft.pending_moves(&self.group).is_some_and(is_waiting)
    }

    fn version(&self) -> Option<usize> {
        self.history.last().map(|stored| stored.version)
    }

    fn check_group(&mut self, engine: &Engine, ctx: &mut SimContext) {
        let application = ctx.applications.get_mut(&self.group).expect("a streams group");
        application.stored_version = self.version();
        self.copies = Copies::reported(engine, &self.group, application);
        let Some(group) = engine.coordinator().find_streams_group(&self.group) else {
            assert_eq!(self.version(), None, "{} was lost", self.group);
            return;
        };
        let topology = group.stored_topology().expect("the first join has stored a topology");
        assert_eq!(Some(version_of(topology, application)), self.version(), "the topology of {}", self.group);
        let members = group.member_views();
        for member in &members {
            let version = application.member_versions[&**member.id];
            assert_eq!(Some(version), self.version(), "{} does not run the group's topology", member.id);
            check_tasks_exist(member, topology);
        }
        let has_reached_goal = engine.coordinator.soft.pending_moves(&self.group) == Some(&PendingMoves::default());
        if group.state() == StreamsGroupState::Stable && has_reached_goal && !group.has_placements() {
            check_balance(group, &mut ctx.coverage);
            for tag in group.rack_aware_tags() {
                check_spread(&members, tag, &mut ctx.coverage);
            }
        }
    }
}

impl Changes {
    fn of(entry: &Entry, group_id: &str) -> Self {
        let mut changes = Self::default();
        for item in &entry.items {
            let decoded = match item {
                Item::Put { key, value } => persist::read(key, Some(value)),
                Item::Delete { key } => persist::read(key, None),
                Item::DeletePrefix { .. } => {
                    changes.deletes_offsets = true;
                    continue;
                }
                Item::MultiPut(_) | Item::Append { .. } | Item::Reference(_) => continue,
            };
            if let Ok((_, persist::Record::Coordinator(record))) = decoded {
                changes.add(record, group_id);
            }
        }
        changes
    }

    fn add(&mut self, record: Record, group_id: &str) {
        match record {
            Record::StreamsGroupTopology { group, value } if *group == *group_id => self.topology = value,
            Record::StreamsGroupMetadata { group, value } if *group == *group_id => {
                self.epoch = value.map(|metadata| metadata.epoch);
            }
            Record::StreamsGroupMemberMetadata { group, member, value: Some(_) } if *group == *group_id => {
                self.joined.push(member);
            }
            Record::StreamsGroupCurrentMemberAssignment { group, member, value } if *group == *group_id => {
                let is_live = value.is_some_and(|current| current.member_epoch >= 0);
                let members = if is_live { &mut self.live } else { &mut self.left };
                members.push(member);
            }
            Record::OffsetCommit { value: None, .. } | Record::PendingOffset { value: None, .. } => {
                self.deletes_offsets = true;
            }
            _ => {}
        }
    }
}

fn version_of(stored: &StreamsGroupTopologyValue, application: &Application) -> usize {
    let version = application.topologies.iter().position(|sent| is_topology(stored, sent));
    version.unwrap_or_else(|| panic!("no member has sent {stored:?}"))
}

/// Checks that the member's tasks belong to the topology, and that only stateful tasks have replicas.
fn check_tasks_exist(member: &MemberView<'_>, topology: &StreamsGroupTopologyValue) {
    let find = |id: &str| topology.subtopologies.iter().find(|subtopology| *subtopology.subtopology_id == *id);
    for tasks in [&member.assigned, &member.revoking, &member.target] {
        for (id, _) in tasks.active.iter() {
            assert!(find(id).is_some(), "{} holds a task of the unknown subtopology {id}", member.id);
        }
        for (id, _) in tasks.standby.iter().chain(tasks.warmup.iter()) {
            let is_stateful = find(id).is_some_and(|subtopology| !subtopology.state_changelog_topics.is_empty());
            assert!(is_stateful, "{} holds a replica of subtopology {id}, which has no stores", member.id);
        }
    }
}

/// Checks that each task's replicas have as many different values of `tag` as the group can offer.
fn check_spread(members: &[MemberView<'_>], tag: &str, coverage: &mut Coverage) {
    let mut process_values: BTreeMap<&str, Option<&String>> = BTreeMap::new();
    for member in members {
        let value = member.metadata.client_tags.get(tag);
        let other_value = process_values.insert(&member.metadata.process_id, value);
        if other_value.is_some_and(|other_value| other_value != value) {
            // The process is moving to another zone.
            return;
        }
    }
    for owner in members {
        for (id, partition) in owner.assigned.active.iter() {
            let owner_value = owner.metadata.client_tags.get(tag);
            let mut values = BTreeSet::from_iter(owner_value);
            let mut values_max = values.len();
            for member in members {
                if member.assigned.standby.contains(id, partition) {
                    values.extend(member.metadata.client_tags.get(tag));
                    values_max += 1;
                }
            }
            let available: BTreeSet<&String> = process_values.values().flatten().copied().collect();
            let possible = values_max.min(available.len());
            // A single value is no better than none.
            assert!(
                values.len().max(1) >= possible,
                "task {id}_{partition} is only in {values:?} of {process_values:?}"
            );
            if possible > 1 && process_values.len() > available.len().max(values_max) {
                coverage.hit("replicas are spread over zones that have several processes");
            }
        }
    }
}
