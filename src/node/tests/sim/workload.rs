//! The workload: the set of model clients in a run, chosen by the seed.

use streamkeeper_base::config::Config;
use streamkeeper_state::Limits;

use super::actor::{Actor, SimContext};
use super::admin::Admin;
use super::application::{Application, BROKER_UPDATES, Deployer};
use super::classic_member::ClassicMember;
use super::consumer_member::ConsumerMember;
use super::fault_profile::has_default_sessions;
use super::member::{Member, MemberProtocol};
use super::neighbor::Neighbor;
use super::offset_committer::OffsetCommitter;
use super::producer::Producer;
use super::share_member;
use super::streams_member::StreamsMember;
use super::txn_producer::TxnProducer;

/// Maximum number of members across all groups.
const MEMBERS_MAX: u64 = 20;

/// The protocol that a group's members use.
enum GroupKind {
    Streams,
    Consumers,
    Classic,
    /// A mix of classic and KIP-848 consumers, as during a migration.
    Mixed,
}

pub(super) struct Workload {
    /// The groups with members.
    pub(super) groups: Vec<String>,
    pub(super) members: Vec<Member>,
    pub(super) others: Vec<Box<dyn Actor>>,
    /// The shortest time for which faults are injected. Deployments need more time than the rest.
    pub(super) length_ms_min: i64,
    pub(super) limits: Limits,
}

impl Workload {
    pub(super) fn random(ctx: &mut SimContext, config: &Config) -> Self {
        // A run in which members can be removed early has groups with witnesses, and little else.
        let is_about_members = has_default_sessions(config);
        let groups: &[&str] = match ctx.rng.below(8) {
            0..=2 if is_about_members => &["app"],
            0..=2 => &[],
            3..=6 => &["app"],
            _ => &["app", "app2"],
        };
        let kinds: Vec<GroupKind> = groups.iter().map(|group| GroupKind::random(group, ctx, config)).collect();
        // Prefer small groups, which are as hard to get right as large ones and faster to simulate.
        let max = 1 + ctx.rng.below(MEMBERS_MAX);
        let count = (1 + ctx.rng.below(max)).max(groups.len() as u64 * if is_about_members { 3 } else { 1 });
        let slots = groups.iter().zip(&kinds).cycle().zip(0..count);
        let members = slots.map(|((group, kind), number)| {
            let model = kind.member(group, number, ctx);
            Member::new(format!("{group}-m{number}"), model, ctx)
        });
        let members = members.collect();
        let streams: Vec<String> = ctx.applications.keys().cloned().collect();
        let mut others: Vec<Box<dyn Actor>> = vec![Box::new(Admin::new(streams.clone(), groups, ctx))];
        let has_deployments = !streams.is_empty() && ctx.is_one_in(if is_about_members { 4 } else { 2 });
        if has_deployments {
            for group in &streams {
                others.push(Box::new(Deployer::new(group, ctx)));
            }
        }
        for name in 1..=1 + ctx.rng.below(if is_about_members { 1 } else { 5 }) {
            others.push(match ctx.rng.below(3) {
                0 => Box::new(Producer::new(name, ctx)),
                1 => Box::new(OffsetCommitter::new(name, ctx)),
                _ => Box::new(TxnProducer::new(name, ctx)),
            });
        }
        if ctx.is_one_in(3) {
            others.extend(share_member::group(ctx));
        }
        let mut limits = Limits::default();
        if ctx.is_one_in(if is_about_members { 16 } else { 4 }) {
            let neighbor = Neighbor::new(ctx);
            limits = neighbor.limits();
            others.push(Box::new(neighbor));
        }
        let length_ms_min = if has_deployments { 12_000 } else { 3_000 };
        Self { groups: groups.iter().map(ToString::to_string).collect(), members, others, length_ms_min, limits }
    }
}

impl GroupKind {
    /// Picks a kind. For a streams group, also adds its application to `ctx`.
    fn random(group: &str, ctx: &mut SimContext, config: &Config) -> Self {
        match ctx.rng.below(6) {
            0..=2 => {
                let is_updatable = config.explicit_text(BROKER_UPDATES) == Some("when-empty");
                ctx.applications.insert(group.to_owned(), Application::random(group, is_updatable, &mut ctx.rng));
                Self::Streams
            }
            3 => Self::Consumers,
            4 => Self::Classic,
            _ => Self::Mixed,
        }
    }

    /// Creates member `number` of a group of this kind.
    fn member(&self, group: &str, number: u64, ctx: &mut SimContext) -> Box<dyn MemberProtocol> {
        let is_classic = match self {
            Self::Streams => return Box::new(StreamsMember::new(group, number, ctx)),
            Self::Consumers => false,
            Self::Classic => true,
            Self::Mixed => ctx.is_one_in(2),
        };
        if is_classic {
            Box::new(ClassicMember::new(group, number, ctx))
        } else {
            Box::new(ConsumerMember::new(group, number, ctx))
        }
    }
}
