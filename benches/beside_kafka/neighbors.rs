//! Measures a healthy client's latency alone, and next to slow, paused, vanished and killed clients.
//!
//! The healthy client's requests are due on a fixed schedule. A request that a late response holds up counts from the
//! time it was due, so there is no coordinated omission.
//!
//! As a control, the same neighbors also use a second broker on this host. The healthy client then shares only the CPUs
//! and the disk with them.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use streamkeeper::torture::{Neighbor, Neighborhood, Neighbors, WorkloadRng};
use tokio::time::sleep;

use crate::load::{Connection, Frame, Latencies, milliseconds_since, sleep_until};
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Plan, Sample, Subject};
use crate::servers::{Server, cpu_seconds};
use crate::support::kafka::{connect, create_topic};
use crate::{block_on, consume, disk, latency, produce, workloads};

const NEIGHBOR_COUNT: usize = 200;
const NEIGHBORHOOD: Neighborhood =
    Neighborhood { topic: "backlog", backlog_partitions: 50, partitions: 1_000, period: Duration::from_secs(10) };
const HEALTHY_TOPIC: &str = "healthy";
/// The time between two requests of one kind.
const INTERVAL: Duration = Duration::from_millis(4);
const MEMORY_LIMIT_MIB: u32 = 128;

/// The kinds of requests of the healthy client. Each has its own connection and thread.
#[derive(Clone, Copy)]
enum Kind {
    Produce,
    Fetch,
    Commit,
    Heartbeat,
}

const KINDS: [Kind; 4] = [Kind::Produce, Kind::Fetch, Kind::Commit, Kind::Heartbeat];

/// The names of one kind's metrics: the p99 alone, with the neighbors and in the control, and two ratios.
macro_rules! latencies {
    ($kind:literal) => {
        [
            concat!($kind, " p99 alone, ms"),
            concat!($kind, " p99 with neighbors, ms"),
            concat!($kind, " p99 in the control, ms"),
            concat!($kind, " p99, relative to alone"),
            concat!($kind, " p99, relative to the control"),
        ]
    };
}

/// In the order of [`KINDS`].
const LATENCIES: [[&str; 5]; 4] =
    [latencies!("Produce"), latencies!("Fetch"), latencies!("Commit"), latencies!("Heartbeat")];
const CONNECTED: Metric = Metric::rate("Neighbors connected");
const REPLACED: Metric = Metric::cost("Neighbors replaced per second");
const READ: Metric = Metric::rate("Read by the neighbors, MB/s");
const WRITTEN: Metric = Metric::rate("Written by the neighbors, MB/s");
const BROKER_CPU: Metric = Metric::cost("Broker's CPU, % of a core");
/// Only logged. It shows whether the load generator disturbs the measurement.
const NEIGHBORS_CPU: Metric = Metric::cost("Neighbors' CPU, % of a core");

/// A broker with its backlog, and the healthy client's requests.
struct Scene {
    server: Server,
    record: Frame,
    commit: Frame,
    heartbeat: Frame,
    /// The number of acknowledged records. The consumer follows the end of the log.
    produced: AtomicUsize,
}

impl Scene {
    fn new(server: Server, warm_up: Duration) -> Self {
        let Neighborhood { topic, backlog_partitions, partitions, .. } = NEIGHBORHOOD;
        let first_request = async |workload| {
            let (request, version) = workloads::prepare(workload, &server.address).await.swap_remove(0);
            Frame::new(request, version)
        };
        let (commit, heartbeat) = block_on(async {
            create_topic(&mut connect(&server.address).await, topic, partitions).await;
            workloads::await_topic(&server.address, topic, backlog_partitions).await;
            tokio::join!(first_request("commit-member"), first_request("heartbeats"))
        });
        server.create_topic(HEALTHY_TOPIC, 1);

        let mut connection = Connection::open(&server.address);
        for partition in 0..backlog_partitions {
            let frame = produce::frame(topic, partition, produce::batch(100, 1_000));
            connection.exchange(repeat_n(&frame, 11), 1);
        }

        let record = produce::frame(HEALTHY_TOPIC, 0, produce::batch(1, 100));
        let scene = Self { server, record, commit, heartbeat, produced: AtomicUsize::new(0) };
        scene.call(Kind::Produce, &mut connection);
        // The schedule alone has too few requests for Kafka's JIT compiler.
        let started = Instant::now();
        thread::scope(|scope| {
            for kind in KINDS {
                let (scene, mut connection) = (&scene, Connection::open(&scene.server.address));
                scope.spawn(move || {
                    while started.elapsed() < warm_up {
                        scene.call(kind, &mut connection);
                    }
                });
            }
        });
        scene
    }

    /// Sends one request and checks the response. Returns the time from the send to the response, in ms.
    fn call(&self, kind: Kind, connection: &mut Connection) -> f64 {
        let frame = match kind {
            Kind::Produce => &self.record,
            Kind::Fetch => &consume::frame(HEALTHY_TOPIC, 0, self.produced.load(Ordering::Relaxed) - 1, 1 << 20),
            Kind::Commit => &self.commit,
            Kind::Heartbeat => &self.heartbeat,
        };
        let sent = Instant::now();
        loop {
            connection.send(frame);
            let response = connection.receive();
            let latency = milliseconds_since(sent);
            match kind {
                // A broker may end a fetch without its record. The consumer is then still waiting.
                Kind::Fetch if latency::count_records(response) == 0 => {
                    assert!(sent.elapsed().as_secs() < 120, "the record did not arrive");
                    continue;
                }
                Kind::Fetch => {}
                Kind::Commit | Kind::Heartbeat => frame.check(response),
                Kind::Produce => {
                    frame.check(response);
                    self.produced.fetch_add(1, Ordering::Relaxed);
                }
            }
            return latency;
        }
    }

    /// Returns the p99 of the requests that are due from `start` on, for `duration`.
    fn p99(&self, kind: Kind, connection: &mut Connection, start: Instant, duration: Duration) -> f64 {
        let end = start + duration;
        let schedule = (0..).map(|number| start + INTERVAL * number).take_while(|due| *due < end);
        let latencies = schedule.map(|due| {
            // Zero unless the previous response was late. Oversleeping is not the broker's fault, and does not count.
            let delay = milliseconds_since(due);
            if Instant::now() > end {
                return delay;
            }
            sleep_until(due);
            delay + self.call(kind, connection)
        });
        Latencies::new(latencies.collect()).per_mille(990)
    }

    /// Runs the healthy client for `duration`, and `meanwhile` on this thread. Returns the p99 of each kind.
    fn run_healthy<T>(
        &self,
        connections: &mut [Connection; 4],
        duration: Duration,
        meanwhile: impl FnOnce() -> T,
    ) -> (Vec<f64>, T) {
        let start = Instant::now() + INTERVAL;
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for ((kind, connection), number) in KINDS.into_iter().zip(connections).zip(0..) {
                // The kinds take turns, so that they do not wait for each other.
                threads.push(scope.spawn(move || self.p99(kind, connection, start + INTERVAL / 4 * number, duration)));
            }
            let result = meanwhile();
            (threads.into_iter().map(|thread| thread.join().expect("every request succeeds")).collect(), result)
        })
    }

    /// `control` is the second broker.
    fn round(&self, control: &Server, duration: Duration) -> Sample {
        let mut connections = KINDS.map(|_| Connection::open(&self.server.address));
        disk::sync();
        let (alone, ()) = self.run_healthy(&mut connections, duration, || ());
        let (crowded, mut sample) = self.run_with_neighbors(&mut connections, &self.server, duration);
        disk::sync();
        let (in_control, _) = self.run_with_neighbors(&mut connections, control, duration);

        for (((names, alone), crowded), in_control) in LATENCIES.into_iter().zip(alone).zip(crowded).zip(in_control) {
            let values = [alone, crowded, in_control, crowded / alone, crowded / in_control];
            sample.extend(names.map(Metric::cost).into_iter().zip(values));
        }
        sample
    }

    /// Runs the healthy client while the neighbors use `server`. Returns the p99 of each kind, and the neighbors' load.
    fn run_with_neighbors(
        &self,
        connections: &mut [Connection; 4],
        server: &Server,
        duration: Duration,
    ) -> (Vec<f64>, Sample) {
        // All neighbors run on this thread, and only while it is in `block_on`.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let others = server.connections();
        let neighbors = runtime.block_on(async {
            let address = server.address.parse().expect("an IP address and a port");
            let mut rng = WorkloadRng::new(1);
            let neighbors = Neighbors::start(address, NEIGHBORHOOD, Neighbor::ALL, NEIGHBOR_COUNT, &mut rng).await;
            // The arrival of all neighbors at once is not the steady state.
            sleep(duration * 2 / 5).await;
            neighbors.expect("the broker listens")
        });
        let connected_before = server.connections();
        let result = self.run_healthy(connections, duration, || {
            let before = totals(server, &neighbors);
            runtime.block_on(async { sleep(duration).await });
            let growth = totals(server, &neighbors).into_iter().zip(before);
            let mut sample: Sample = growth
                .map(|((metric, after), (_, before))| (metric, (after - before) / duration.as_secs_f64()))
                .collect();
            sample.push((CONNECTED, connected_before.min(server.connections()) - others));
            // Without the neighbors, a blocked request completes and the round can end.
            drop((neighbors, runtime));
            sample
        });
        // Let the broker clean up after the neighbors before the next measurement.
        thread::sleep(duration / 10);
        result
    }
}

/// The totals whose growth per second is reported. The neighbors must run on this thread.
fn totals(server: &Server, neighbors: &Neighbors) -> Sample {
    let traffic = neighbors.traffic();
    let count = |counter: &AtomicUsize| counter.load(Ordering::Relaxed) as f64;
    vec![
        (REPLACED, count(&traffic.connections)),
        (READ, count(&traffic.read_bytes) / 1e6),
        (WRITTEN, count(&traffic.written_bytes) / 1e6),
        (BROKER_CPU, server.cpu_seconds() * 100.0),
        (NEIGHBORS_CPU, cpu_seconds("thread-self") * 100.0),
    ]
}

pub fn healthy_latency(bench: &mut Bench) {
    // This workload has its own brokers, because the partitions and the abandoned sessions would slow down later ones.
    bench.stop_servers();
    compare(bench, "default settings", Subject::DEFAULT_BROKERS, None);
    let description = format!("a memory limit of {MEMORY_LIMIT_MIB} MiB");
    compare(bench, &description, &[Subject::Other, Subject::Streamkeeper], Some(MEMORY_LIMIT_MIB));
}

fn compare(bench: &mut Bench, description: &str, subjects: &'static [Subject], memory_limit_mib: Option<u32>) {
    let seconds = bench.options.seconds;
    let plan = Plan { duration: seconds * 5 / 2, ..bench.plan(subjects, 1) };
    let mut scenes = BTreeMap::new();
    let results = bench.alternate(plan, |bench, subject, duration| {
        let start = || Server::start_with_default_retention(&bench.options, subject, memory_limit_mib);
        let warm_up = if subject.is_kafka() { seconds * 6 } else { seconds / 2 };
        let [scene, control] = scenes.entry(subject).or_insert_with(|| [(); 2].map(|()| Scene::new(start(), warm_up)));
        scene.round(&control.server, duration)
    });

    let mut rows = Vec::new();
    for names in LATENCIES {
        rows.extend(names.map(Metric::cost).into_iter().zip([
            Aim::None,
            Aim::None,
            Aim::None,
            Aim::None,
            Aim::Absolute(1.5),
        ]));
    }
    rows.extend([CONNECTED, REPLACED, READ, WRITTEN, BROKER_CPU].map(|metric| (metric, Aim::None)));
    let rounds = format!("{} rounds of {} s", plan.rounds, plan.duration.as_secs());
    bench.report(&format!("`neighbors`: {NEIGHBOR_COUNT} bad clients, {description}, {rounds}"), &results, &rows);
}
