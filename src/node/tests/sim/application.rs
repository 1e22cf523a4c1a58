//! A Streams application and its deployments. Each deployment replaces all processes with those of a new release, which
//! may have another topology and run in other zones.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use streamkeeper_base::types::{MetadataImage, Rng};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{KeyValue, Topology};
use streamkeeper_state::coordinator::streams::test_support::parse_topology;

use super::actor::{Actor, NEVER, SimContext, SimRequest};
use super::member::WorkUnit;
use crate::Reply;

/// The topologies that an application may have. `@` stands for the group id.
const TOPOLOGIES: [&str; 6] = [
    "0: source=in",
    "0: source=in changelog=@-c0",
    "0: source=in sink=@-rep changelog=@-c0 1: repartition=@-rep source=in2 changelog=@-c1",
    // One more source topic and one more store.
    "0: source=in,in2 changelog=@-c0,@-c2",
    // The store moves to another subtopology.
    "0: source=in2 1: source=in changelog=@-c0",
    // The store needs another number of partitions.
    "0: source=in2 changelog=@-c0",
];
/// The zones, each with its region. One assignment can spread replicas over the most values of both tags.
const ZONES: [[&str; 2]; 3] = [["a", "east"], ["b", "east"], ["c", "west"]];
const TAG_KEYS: [&str; 2] = ["zone", "region"];
/// The group config that allows topology changes, and its broker-wide default.
pub(super) const GROUP_UPDATES: &str = "streams.topology.updates";
pub(super) const BROKER_UPDATES: &str = "group.streams.topology.updates";

/// What a deployment installs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Release {
    /// The number of earlier releases.
    pub(super) number: u64,
    /// An index into `TOPOLOGIES`.
    pub(super) version: usize,
    /// Determines the zone of each process.
    placement_seed: u64,
}

impl Release {
    fn random(number: u64, rng: &mut Rng) -> Self {
        let version = usize::try_from(rng.below(TOPOLOGIES.len() as u64)).unwrap();
        Self { number, version, placement_seed: rng.next_u64() }
    }

    /// The client tags of a process. A few processes have none.
    pub(super) fn client_tags(self, process: u64) -> Vec<KeyValue> {
        let mut rng = Rng::from_seed(self.placement_seed ^ process);
        if rng.below(20) == 0 {
            return Vec::new();
        }
        let values = ZONES[usize::try_from(rng.below(ZONES.len() as u64)).unwrap()];
        let tags = TAG_KEYS.into_iter().zip(values);
        tags.map(|(key, value)| message!(KeyValue { key: key.into(), value: value.into() })).collect()
    }
}

pub(super) struct Application {
    /// All possible topologies, by version.
    pub(super) topologies: Vec<Topology>,
    pub(super) members_per_process: u64,
    /// Whether the members have transactional producers.
    pub(super) is_exactly_once: bool,
    /// The release that a new process runs.
    pub(super) release: Release,
    /// No process starts before this time.
    pub(super) stopped_until: i64,
    /// The version that the coordinator has stored, which an operator can look up to roll back.
    pub(super) stored_version: Option<usize>,
    /// The topology version of every member id that was ever used.
    pub(super) member_versions: BTreeMap<Rc<str>, usize>,
    /// For each process and each task that it has state for, the time at which that state has caught up.
    pub(super) local_state: BTreeMap<String, BTreeMap<WorkUnit, i64>>,
    /// The replicas, by member id, that the coordinator has been told are caught up.
    pub(super) reported_copies: BTreeSet<(String, WorkUnit)>,
    /// The member ids of clients that cannot report task offsets.
    pub(super) silent_members: BTreeSet<Rc<str>>,
    /// Whether the broker's config allows topology changes.
    is_updatable_by_default: bool,
}

impl Application {
    pub(super) fn random(group: &str, is_updatable_by_default: bool, rng: &mut Rng) -> Self {
        let parse = |text: &&str| parse_topology(&text.replace('@', group).split(' ').collect::<Vec<_>>());
        Self {
            topologies: TOPOLOGIES.iter().map(parse).collect(),
            members_per_process: 1 + rng.below(3),
            is_exactly_once: rng.below(2) == 0,
            release: Release::random(0, rng),
            stopped_until: 0,
            stored_version: None,
            member_versions: BTreeMap::new(),
            local_state: BTreeMap::new(),
            reported_copies: BTreeSet::new(),
            silent_members: BTreeSet::new(),
            is_updatable_by_default,
        }
    }

    pub(super) fn is_caught_up(&self, process_id: &str, task: &WorkUnit, now: i64) -> bool {
        self.local_state
            .get(process_id)
            .and_then(|tasks| tasks.get(task))
            .is_some_and(|caught_up_at| *caught_up_at <= now)
    }

    /// Whether the group's config allows topology changes.
    pub(super) fn is_updatable(&self, group: &str, image: &MetadataImage) -> bool {
        match image.group_config(group, GROUP_UPDATES) {
            Some(value) => value == "when-empty",
            None => self.is_updatable_by_default,
        }
    }

    /// Deploys the topology that the coordinator has stored.
    pub(super) fn roll_back(&mut self) {
        if let Some(version) = self.stored_version
            && version != self.release.version
        {
            self.release = Release { number: self.release.number + 1, version, ..self.release };
        }
    }
}

/// Deploys random releases of one application until the faults stop.
pub(super) struct Deployer {
    group: String,
    next_at: i64,
}

impl Deployer {
    pub(super) fn new(group: &str, ctx: &mut SimContext) -> Self {
        Self { group: group.to_owned(), next_at: ctx.now + ctx.random_between(2_000, 10_000) }
    }
}

impl Actor for Deployer {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        // Without downtime, new processes start while old ones are still members.
        let downtime_ms = if ctx.is_one_in(3) { 0 } else { ctx.random_between(0, ctx.session_timeout_ms / 2) };
        let application = ctx.applications.get_mut(&self.group).expect("a streams group");
        application.release = Release::random(application.release.number + 1, &mut ctx.rng);
        application.stopped_until = ctx.now + downtime_ms;
        self.next_at = ctx.now + downtime_ms + ctx.random_between(2_000, 3 * ctx.session_timeout_ms);
        None
    }

    fn on_reply(&mut self, reply: Option<Reply>, _ctx: &mut SimContext) {
        panic!("no request was sent: {reply:?}");
    }

    fn on_faults_stopped(&mut self, _ctx: &mut SimContext) {
        self.next_at = NEVER;
    }

    fn is_finished(&self) -> bool {
        true
    }
}
