//! A producer that outlives the broker can finish its transaction, unless the data directory may have lost writes.
//! No new producer gets its id.

use std::fs;
use std::path::Path;
use std::process::Command;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::InitProducerIdRequest;
use streamkeeper::types::ErrorCode;

use crate::support::Launcher;
use crate::support::kafka::{TxnProducer, call, connect, create_topic};

/// Opens a transaction, kills the broker and calls `change` on its data directory. Returns the commit's error code.
async fn commit_after(durability: &str, change: impl FnOnce(&Path)) -> i16 {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let launcher = Launcher::on(&data).quiet().set("durability", durability);
    let server = launcher.start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
    let mut producer = TxnProducer::new(server.bootstrap(), "billing").await;
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    server.kill();
    change(&data);
    let server = launcher.start();
    producer.client = connect(server.bootstrap()).await;
    producer.end(true).await
}

fn run(command: &str, paths: &[&Path]) -> Vec<u8> {
    let output = Command::new(env!("CARGO_BIN_EXE_streamkeeper")).arg(command).args(paths).output();
    let output = output.expect("the binary runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

#[tokio::test]
async fn a_kill_does_not_fence_producers() {
    assert_eq!(commit_after("synced", |_| ()).await, 0);
}

#[tokio::test]
async fn a_kill_with_relaxed_durability_does_not_fence_producers() {
    assert_eq!(commit_after("relaxed", |data| drop(run("verify", &[data]))).await, 0);
}

#[tokio::test]
async fn an_empty_loss_marker_fences_producers() {
    let create_marker = |data: &Path| fs::write(data.join("LOSS_MARKER"), "").expect("a file can be written");
    assert_eq!(commit_after("synced", create_marker).await, ErrorCode::ProducerFenced.code());
}

#[tokio::test]
async fn an_outdated_dump_reuses_no_producer_id() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [data, dump, restored] = ["data", "dump", "restored"].map(|name| dir.path().join(name));
    let first_producer_id = async |data: &Path| {
        let server = Launcher::on(data).quiet().start();
        let request = message!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 60_000 });
        let mut client = connect(server.bootstrap()).await;
        let id = call!(client, InitProducerId 4, request).producer_id;
        server.kill();
        id
    };
    first_producer_id(&data).await;
    fs::write(&dump, run("dump", &[&data])).expect("a file can be written");
    let used_after_the_dump = first_producer_id(&data).await;
    run("restore", &[&dump, &restored]);
    assert!(first_producer_id(&restored).await > used_after_the_dump);
}
