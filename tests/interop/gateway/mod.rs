//! Tests the gateway in front of Apache Kafka, and in front of a Streamkeeper broker with streams groups disabled.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod authorization;
mod chaos;
mod cluster;
mod groups;
mod proxying;
mod startup;
mod upstream_contract;

use std::time::Duration;

use crate::streams::JavaProcess;
use crate::support::gateway::{active, command};
use crate::toolchains::java;
use crate::topology_changes::{INITIAL_DELAY, change_topology, deploy_generated_changes};
use cluster::Cluster;

/// Polls until `poll` returns a value, and panics after five minutes. Changes take a moment to propagate through a
/// cluster.
async fn eventually<T>(condition: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let polling = async {
        loop {
            match poll().await {
                Some(value) => return value,
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::time::timeout(Duration::from_mins(5), polling).await.expect(condition)
}

fn run_protocol_checks(cluster: &mut Cluster) {
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        cluster.wait_until_healthy().await;
        let upstream = cluster.bootstrap();
        // This runs first because gateway startup waits until the cluster has created its internal topics.
        groups::group_is_created_survives_failover_and_is_deleted(&upstream).await;
        upstream_contract::cluster_behaves_as_the_gateway_expects(&upstream).await;
        proxying::requests_keep_their_order_and_addresses_are_rewritten(&upstream).await;
        authorization::upstream_acls_are_enforced(cluster).await;
    });
}

fn run_against_kafka(version: &'static str) {
    let mut cluster = Cluster::kafka(version, 1);
    run_protocol_checks(&mut cluster);
    let gateway = active(&mut command("word-count", &cluster.bootstrap(), 0));
    let mut java = java("4.4.0", "streamkeeper.WordCount");
    java.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", cluster.dir().display()));
    let mut application = JavaProcess::start(java.args([gateway.bootstrap(), "word-count", "exactly_once_v2", "500"]));
    let counts = application.wait_for("COUNTS");
    assert_eq!(application.exit_code(), Some(0), "the counts are wrong: {counts}");
    deploy_generated_changes(&gateway);
}

fn run_all_clients_against_kafka(version: &'static str, protocols: &[&str]) {
    let mut cluster = Cluster::kafka(version, 1);
    tokio::runtime::Runtime::new().expect("a runtime").block_on(cluster.wait_until_healthy());
    let gateway = active(&mut command("families", &cluster.bootstrap(), 0));
    crate::clients::run_all_clients(gateway.bootstrap());
    crate::groups::run_all_clients(gateway.bootstrap(), protocols);
}

#[test]
fn in_front_of_streamkeeper() {
    run_protocol_checks(&mut Cluster::streamkeeper());
}

#[test]
fn in_front_of_kafka_3_9() {
    run_against_kafka("3.9.1");
}

#[test]
fn in_front_of_kafka_4_4() {
    run_against_kafka("4.4.0");
}

#[test]
#[ignore = "takes a minute; `.ci/run release` runs it"]
fn in_front_of_kafka_4_1() {
    run_against_kafka("4.1.1");
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn every_client_in_front_of_kafka_3_9() {
    run_all_clients_against_kafka("3.9.1", &["classic"]);
}

#[test]
#[ignore = "takes minutes; `.ci/run release` runs it"]
fn every_client_in_front_of_kafka_4_1() {
    run_all_clients_against_kafka("4.1.1", &["classic", "consumer"]);
}

#[test]
#[ignore = "takes a minute; `.ci/run release` runs it"]
fn topology_changes_in_front_of_kafka_3_9() {
    let mut cluster = Cluster::kafka("3.9.1", 1);
    tokio::runtime::Runtime::new().expect("a runtime").block_on(cluster.wait_until_healthy());
    let mut start = command("topology", &cluster.bootstrap(), cluster.first_port + 10);
    start.args(["--override", INITIAL_DELAY]);
    change_topology(active(&mut start), &mut start);
}
