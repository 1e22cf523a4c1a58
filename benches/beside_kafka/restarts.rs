//! Measures startup time, memory and disk usage, of an empty broker and of one with a million committed offsets.

use futures_util::future::join_all;

use crate::block_on;
use crate::load::CONNECTIONS;
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Subject};
use crate::servers::{Durability, Server};
use crate::support::kafka::{commit_offsets, connect};

const MEMORY: Metric = Metric::cost("Memory after a restart, MiB");
const MEMORY_PER_OFFSET: Metric = Metric::cost("Memory per offset above idle, bytes");
const DISK_USAGE: Metric = Metric::cost("Disk usage, MB");
const AFTER_KILL: Metric = Metric::cost("Ready after `kill -9`, ms");
const AFTER_STOP: Metric = Metric::cost("Ready after a graceful stop, ms");
const GROUPS: usize = 10_000;
const OFFSETS_PER_GROUP: u16 = 100;

pub fn empty(bench: &mut Bench) {
    let plan = bench.plan(Subject::DEFAULT_BROKERS, 0).shortened();
    let results = bench.alternate(plan, |bench, subject, _| {
        let server = bench.server(subject);
        vec![(AFTER_STOP, server.restart("TERM")), (MEMORY, server.memory_mebibytes())]
    });
    let workload = format!("`restart`: no records, {} rounds", plan.rounds);
    bench.report(&workload, &results, &[(AFTER_STOP, Aim::None), (MEMORY, Aim::None)]);
}

/// Every round fills a new broker, because a second restart would have no journal to replay. That takes Kafka most of
/// a minute, so Kafka runs only once.
pub fn million_offsets(bench: &mut Bench) {
    let mut has_kafka_run = false;
    let results = bench.alternate(bench.plan(Subject::DEFAULT_BROKERS, 0), |bench, subject, _| {
        if subject.is_kafka() {
            if has_kafka_run {
                return Vec::new();
            }
            has_kafka_run = true;
        }

        let mut server = Server::start(&bench.options, subject, Durability::Default);
        let idle_memory = server.memory_mebibytes();
        server.create_topic("million", OFFSETS_PER_GROUP.into());
        block_on(join_all((0..CONNECTIONS).map(|first| commit_for_groups(&server.address, first))));

        let disk_usage = server.disk_megabytes();
        let after_kill = server.restart("KILL");
        let memory = server.memory_mebibytes();
        let bytes_above_idle = (memory - idle_memory) * 1024.0 * 1024.0;
        let per_offset = bytes_above_idle / GROUPS as f64 / f64::from(OFFSETS_PER_GROUP);
        let after_stop = server.restart("TERM");
        vec![
            (AFTER_KILL, after_kill),
            (AFTER_STOP, after_stop),
            (MEMORY, memory),
            (MEMORY_PER_OFFSET, per_offset),
            (DISK_USAGE, disk_usage),
        ]
    });
    let rows = [
        (AFTER_KILL, Aim::TimesKafka(0.03)),
        (AFTER_STOP, Aim::TimesKafka(0.05)),
        (MEMORY, Aim::None),
        (MEMORY_PER_OFFSET, Aim::Absolute(100.0)),
        (DISK_USAGE, Aim::TimesKafka(1.0)),
    ];
    bench.report("`million`: 1,000,000 committed offsets, one round for Kafka", &results, &rows);
}

/// Commits the offsets of one connection's share of the groups.
async fn commit_for_groups(address: &str, first: usize) {
    let mut client = connect(address).await;
    for group in (first..GROUPS).step_by(CONNECTIONS) {
        let offset = |partition| i64::try_from(group * usize::from(partition) * 7919 % 1_000_003).expect("it fits");
        let offsets: Vec<i64> = (1..=OFFSETS_PER_GROUP).map(offset).collect();
        commit_offsets(&mut client, &format!("group-{group}"), "million", &offsets).await;
    }
}
