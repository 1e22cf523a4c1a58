//! Runs three instances of an exactly-once Streams application against two gateways and three brokers, while gateways
//! and brokers are killed, frozen or restarted one at a time.
//!
//! Each fault is injected once, or repeatedly for `STREAMKEEPER_CHAOS_SECONDS`. A fault lasts until the application has
//! committed all input that was available one second after the fault began.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::time::Duration;

use streamkeeper::client::admin::{Admin, Isolation, OffsetSpec, TopicPartition, all};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, short_timeouts};
use super::eventually;
use crate::streams::JavaProcess;
use crate::support::Process;
use crate::support::gateway::{command, coordinator, metric};
use crate::toolchains::java;

const GROUP: &str = "chaos";
/// The application's config. It replaces a failed stream thread because Kafka 3.9 sometimes responds to a late `EndTxn`
/// with `UNKNOWN_SERVER_ERROR`, which the gateway forwards unchanged.
const APPLICATION_CONFIG: &str = "
instances=3
num.stream.threads=1
commit.interval.ms=1000
metadata.recovery.rebootstrap.trigger.ms=10000
request.timeout.ms=15000
replace.thread.after=Unhandled error in EndTxnResponse
";

/// Waits until the application has committed the input available one second from now, and prints how long that took.
async fn wait_for_catch_up(cluster: &Cluster, event: &str) {
    let started = Instant::now();
    sleep(Duration::from_secs(1)).await;
    let mut admin =
        eventually("a broker responds", async || Admin::connect(&[cluster.bootstrap()], short_timeouts()).await.ok())
            .await;
    let input: BTreeMap<_, _> =
        (0..4).map(|index| (TopicPartition::new("in-chaos", index), OffsetSpec::Latest)).collect();
    let end_offsets = eventually("the partition leaders respond", async || {
        admin.list_offsets(&input, Isolation::ReadCommitted).await.and_then(all).ok()
    })
    .await;
    eventually(event, async || {
        let committed = admin.committed_offsets(&[GROUP], None).await.ok()?.remove(GROUP)?.ok()?;
        for (partition, end) in &end_offsets {
            if committed.get(partition)?.offset < end.offset {
                return None;
            }
        }
        Some(())
    })
    .await;
    eprintln!("chaos: {event}: caught up after {:.0?}", started.elapsed());
}

#[tokio::test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
async fn each_word_is_counted_exactly_once_while_gateways_and_brokers_fail() {
    let seconds = std::env::var("STREAMKEEPER_CHAOS_SECONDS").map_or(0, |text| text.parse().expect("a number"));
    let mut java = java("4.4.0", "streamkeeper.WordCount");
    let mut cluster = Cluster::kafka("3.9.1", 3);
    cluster.wait_until_healthy().await;
    let upstream = cluster.bootstrap();
    let ports = [cluster.first_port + 10, cluster.first_port + 14];
    let start = |index: usize| Process::spawn(&mut command("chaos", &upstream, ports[index]));
    let mut gateways = vec![start(0), start(1)];
    let settings = cluster.dir().join("application.properties");
    let bootstrap = format!("bootstrap.servers=127.0.0.1:{},127.0.0.1:{}", ports[0], ports[1]);
    fs::write(&settings, bootstrap + APPLICATION_CONFIG).expect("the config is written");
    java.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", cluster.dir().display()));
    let mut application =
        JavaProcess::start(java.args([&upstream, GROUP, "exactly_once_v2", "0"]).arg(settings).stdin(Stdio::piped()));
    application.wait_for("STARTED");
    wait_for_catch_up(&cluster, "startup").await;

    let started = Instant::now();
    for (round, signal) in ["KILL", "STOP", "TERM"].into_iter().cycle().enumerate() {
        if round >= 3 && started.elapsed().as_secs() >= seconds {
            break;
        }
        let is_active = |gateway| metric(gateway, "streamkeeper_gateway_active") > 0.0;
        let index = eventually("a gateway is active", async || gateways.iter().position(is_active)).await;
        gateways[index].signal(signal);
        wait_for_catch_up(&cluster, &format!("SIG{signal} for the gateway")).await;
        // A stopped gateway is killed by its watchdog.
        let exit_code = if signal == "TERM" { Some(0) } else { None };
        assert_eq!(gateways.remove(index).wait(), exit_code);
        gateways.insert(index, start(index));

        let brokers: Vec<&str> = upstream.split(',').collect();
        let address = coordinator(brokers[0], if round % 2 == 0 { GROUP } else { "chaos-gateway" }).await;
        let id = brokers.iter().position(|broker| *broker == address).expect("the coordinator is a known broker");
        cluster.signal(id, signal);
        wait_for_catch_up(&cluster, &format!("SIG{signal} for a broker")).await;
        if signal == "STOP" {
            cluster.signal(id, "CONT");
        } else {
            cluster.restart(id);
        }
        cluster.wait_until_healthy().await;
    }
    application.close_stdin();
    let counts = application.wait_for("COUNTS");
    assert_eq!(application.exit_code(), Some(0), "the counts are wrong: {counts}");
}
