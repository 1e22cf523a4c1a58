//! The group coordinator workloads: offset commits, heartbeats, offset fetches, joins and leaves.

use std::collections::BTreeMap;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::ConsumerGroupHeartbeatRequest;

use crate::load::{self, CONNECTIONS, CPU, Frame, P999, REQUEST_RATE};
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Subject, value_in};
use crate::servers::{Durability, Server};
use crate::{block_on, disk, workloads};

const COMMIT_ROWS: &[(Metric, Aim)] = &[(REQUEST_RATE, Aim::None), (P999, Aim::None), (CPU, Aim::None)];
const TWICE_KAFKA: &[(Metric, Aim)] = &[(REQUEST_RATE, Aim::TimesKafka(2.0)), (CPU, Aim::None)];
const JOINS: Metric = Metric::rate("Joins/s");
const LEAVES: Metric = Metric::rate("Leaves/s");
const MANY_CONNECTIONS: usize = 64;
const TEST_BROKERS: &[Subject] = &[Subject::Kafka, Subject::Kfake, Subject::Other, Subject::Streamkeeper];

/// How the requests of a workload are sent, and to whom.
#[derive(Clone, Copy)]
struct Setup {
    subjects: &'static [Subject],
    durability: Durability,
    connections: usize,
}

const DEFAULT: Setup =
    Setup { subjects: Subject::DEFAULT_BROKERS, durability: Durability::Default, connections: CONNECTIONS };

impl Setup {
    /// Only Streamkeeper has a choice of durability.
    fn server(self, bench: &mut Bench, subject: Subject) -> &mut Server {
        bench.server_with(subject, if subject < Subject::Other { Durability::Default } else { self.durability })
    }
}

pub fn member_commits(bench: &mut Bench) {
    let setup = Setup { subjects: Subject::ALL, ..DEFAULT };
    compare(bench, "commit-member", "`commit-member`: 20 offsets, from streams group members", setup, COMMIT_ROWS);
}

pub fn admin_commits(bench: &mut Bench) {
    compare(bench, "commit-admin", "`commit-admin`: 20 offsets, from an admin client", DEFAULT, COMMIT_ROWS);
}

pub fn concurrent_commits(bench: &mut Bench) {
    let setup = Setup { connections: MANY_CONNECTIONS, ..DEFAULT };
    compare(bench, "commit-member.64", "`commit-64`: as `commit-member`, on 64 connections", setup, TWICE_KAFKA);
}

pub fn heartbeats(bench: &mut Bench) {
    compare(bench, "heartbeats", "`heartbeats`: from streams group members", DEFAULT, TWICE_KAFKA);
}

pub fn offset_fetches(bench: &mut Bench) {
    compare(bench, "fetch-offsets", "`fetch-offsets`: 20 offsets", DEFAULT, TWICE_KAFKA);
}

pub fn joins_and_leaves(bench: &mut Bench) {
    let label = "`members`: 10,240 members of one consumer group, on 64 connections";
    compare_members(bench, label, DEFAULT, 10_240, Aim::TimesKafka(2.0));
}

/// Compares `--ephemeral` with the brokers that tests would use otherwise.
pub fn ephemeral(bench: &mut Bench) {
    let setup = Setup { subjects: TEST_BROKERS, durability: Durability::Ephemeral, ..DEFAULT };
    let half_of_the_cpu = [(REQUEST_RATE, Aim::TimesKfake(1.0)), (CPU, Aim::TimesKfake(0.5))];
    compare(bench, "commit-admin.test", "`ephemeral`: commits of 20 offsets", setup, &half_of_the_cpu);
    compare(bench, "fetch-offsets.test", "`ephemeral`: fetches of 20 offsets", setup, &half_of_the_cpu);
    let rows = [(REQUEST_RATE, Aim::TimesKfake(1.0)), (CPU, Aim::None)];
    compare(bench, "produce-small", "`ephemeral`: produce requests of one small record", setup, &rows);
    compare_members(bench, "`ephemeral`: 1,024 members of one consumer group", setup, 1_024, Aim::TimesKfake(1.0));
}

fn compare(bench: &mut Bench, topic: &str, label: &str, setup: Setup, rows: &[(Metric, Aim)]) {
    let mut prepared = BTreeMap::<Subject, Vec<Frame>>::new();
    let results = bench.alternate(bench.plan(setup.subjects, 6), |bench, subject, duration| {
        if subject == Subject::Disk {
            return disk::small_fsync(duration / 2);
        }
        let server = setup.server(bench, subject);
        let frames = prepared.entry(subject).or_insert_with(|| {
            let requests = block_on(workloads::prepare(topic, &server.address));
            requests.into_iter().map(|(request, version)| Frame::new(request, version)).collect()
        });
        load::run_on(setup.connections, server, frames, 1, Some(duration)).sample(0)
    });
    bench.report(label, &results, rows);
}

/// In each round, the members join a new group with a partition for every ten of them, and leave it.
fn compare_members(bench: &mut Bench, label: &str, setup: Setup, count: i32, aim: Aim) {
    let mut rounds = BTreeMap::<Subject, u32>::new();
    let topic = format!("members-{count}");
    let results = bench.alternate(bench.plan(setup.subjects, 1), |bench, subject, _| {
        let server = setup.server(bench, subject);
        let round = rounds.entry(subject).and_modify(|round| *round += 1).or_default();
        if *round == 0 {
            server.create_topic(&topic, count / 10);
        }
        let rate = |member_epoch| {
            let is_join = member_epoch == 0;
            let frames = (0..count).map(|member| {
                let request = message!(ConsumerGroupHeartbeatRequest {
                    group_id: format!("{topic}-{round}").into(),
                    member_id: format!("member-{member}").into(),
                    member_epoch: member_epoch,
                    rebalance_timeout_ms: 300_000,
                    subscribed_topic_names: is_join.then(|| vec![topic.as_str().into()]),
                    topic_partitions: is_join.then(Vec::new),
                });
                Frame::new(request, 1)
            });
            let totals = load::run_on(MANY_CONNECTIONS, server, &frames.collect::<Vec<_>>(), 1, None);
            value_in(&totals.sample(0), REQUEST_RATE).expect("the sample has a rate")
        };
        vec![(JOINS, rate(0)), (LEAVES, rate(-1))]
    });
    bench.report(label, &results, &[(JOINS, aim), (LEAVES, aim)]);
}
