//! `/metrics`: error counters, and the spelling of group states.

use std::fs;

use streamkeeper::types::ErrorCode;

use super::logs::fetch;
use super::offline::produce_record;
use crate::support::kafka::{connect, create_topic};
use crate::support::{Launcher, http};

#[tokio::test]
async fn partition_error_is_counted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
    for _ in 0..3 {
        produce_record(server.bootstrap(), "orders").await;
    }
    assert_eq!(fetch(&server, 1_000_000).await.error_code, 0);
    server.terminate();

    let dirs = fs::read_dir(dir.path().join("logs")).expect("the directory is readable").flatten();
    let segments = dirs.map(|log_dir| log_dir.path().join("00000000000000000000.log")).filter(|path| path.exists());
    for segment in segments {
        let mut bytes = fs::read(&segment).expect("the file is readable");
        // Flip a bit after the header of the first batch, where only the checksum can detect it.
        *bytes.get_mut(62).expect("the segment has records") ^= 1;
        fs::write(&segment, bytes).expect("the file is writable");
    }
    let server = Launcher::on(dir.path()).quiet().start();
    assert_eq!(
        fetch(&server, 1_000_000).await.error_code,
        ErrorCode::CorruptMessage.code(),
        "CORRUPT_MESSAGE, which no client retries silently"
    );
    let (_, metrics) = http::get(server.http(), "/metrics").expect("metrics are served");
    // Alerting rules depend on this series.
    assert!(
        metrics.contains("streamkeeper_request_errors_total{api=\"Fetch\",error=\"CORRUPT_MESSAGE\"} 1\n"),
        "{metrics}"
    );
}

#[test]
fn states_parameter_selects_kafkas_spelling_of_group_states() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    let states = |query: &str| {
        let (status, metrics) = http::get(server.http(), &format!("/metrics{query}")).expect("metrics are served");
        let has = |state: &str| metrics.contains(&format!("streams_group_count{{state=\"{state}\"}} 0\n"));
        (status, has("not_ready"), has("NotReady"))
    };
    assert_eq!(states(""), (200, true, false));
    assert_eq!(states("?states=kafka"), (200, false, true));
    assert_eq!(states("?states=both"), (200, true, true));
    assert_eq!(states("?states=all").0, 400);
}
