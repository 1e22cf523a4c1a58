//! The workload: the set of model clients in a run, chosen by the seed.

use super::actor::{Actor, SimContext};
use super::admin::Admin;
use super::classic_member::ClassicMember;
use super::consumer_member::ConsumerMember;
use super::member::{Member, MemberProtocol};
use super::offset_committer::OffsetCommitter;
use super::producer::Producer;
use super::share_member;
use super::streams_member::StreamsMember;
use super::txn_producer::TxnProducer;
use crate::protocol::messages::streams_group_heartbeat_request::Topology;
use crate::state::coordinator::streams::tests::script::parse_topology;

/// Maximum number of members across all groups.
const MEMBERS_MAX: u64 = 20;

/// The protocol that a group's members use.
enum GroupKind {
    Streams(Topology),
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
}

impl Workload {
    pub(super) fn random(ctx: &mut SimContext) -> Self {
        let groups: &[&str] = match ctx.rng.below(8) {
            0..=2 => &[],
            3..=6 => &["app"],
            _ => &["app", "app2"],
        };
        let kinds: Vec<GroupKind> = groups.iter().map(|group| GroupKind::random(group, ctx)).collect();
        // Prefer small groups, which are as hard to get right as large ones and faster to simulate.
        let max = 1 + ctx.rng.below(MEMBERS_MAX);
        let count = (1 + ctx.rng.below(max)).max(groups.len() as u64);
        let slots = groups.iter().zip(&kinds).cycle().zip(0..count);
        let members = slots.map(|((group, kind), number)| {
            let model = kind.member(group, number, ctx);
            Member::new(format!("{group}-m{number}"), model, ctx)
        });
        let members = members.collect();
        let streams = groups.iter().zip(&kinds).filter(|(_, kind)| matches!(kind, GroupKind::Streams(_)));
        let streams = streams.map(|(group, _)| (*group).to_owned()).collect();
        let mut others: Vec<Box<dyn Actor>> = vec![Box::new(Admin::new(streams, !groups.is_empty(), ctx))];
        for name in 1..=1 + ctx.rng.below(5) {
            others.push(match ctx.rng.below(3) {
                0 => Box::new(Producer::new(name, ctx)),
                1 => Box::new(OffsetCommitter::new(name, ctx)),
                _ => Box::new(TxnProducer::new(name, ctx)),
            });
        }
        if ctx.is_one_in(3) {
            others.extend(share_member::group(ctx));
        }
        Self { groups: groups.iter().map(ToString::to_string).collect(), members, others }
    }
}

impl GroupKind {
    fn random(group: &str, ctx: &mut SimContext) -> Self {
        match ctx.rng.below(6) {
            0..=2 => Self::Streams(random_topology(group, ctx)),
            3 => Self::Consumers,
            4 => Self::Classic,
            _ => Self::Mixed,
        }
    }

    /// Creates member `number` of a group of this kind.
    fn member(&self, group: &str, number: u64, ctx: &mut SimContext) -> Box<dyn MemberProtocol> {
        let is_classic = match self {
            Self::Streams(topology) => return Box::new(StreamsMember::new(group, number, topology.clone(), ctx)),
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

/// Picks a stateless topology, a stateful one, or two subtopologies connected by a repartition topic.
fn random_topology(group: &str, ctx: &mut SimContext) -> Topology {
    let sink = format!("sink={group}-rep");
    let repartition = format!("repartition={group}-rep");
    let changelog0 = format!("changelog={group}-c0");
    let changelog1 = format!("changelog={group}-c1");
    match ctx.rng.below(3) {
        0 => parse_topology(&["0:", "source=in"]),
        1 => parse_topology(&["0:", "source=in", &changelog0]),
        _ => parse_topology(&["0:", "source=in", &sink, &changelog0, "1:", &repartition, "source=in2", &changelog1]),
    }
}
