//! Tests of a gateway process. The upstream cluster is a Streamkeeper broker with streams groups disabled.

mod operations;
mod proxy;
#[cfg(target_os = "linux")]
mod watchdog;

use streamkeeper::client::admin::{Admin, AdminOptions, all};

use crate::support::gateway::{active, cluster, command};

#[tokio::test]
async fn the_journal_does_not_inherit_unsafe_defaults_from_the_cluster() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster =
        cluster(dir.path()).set("unclean.leader.election.enable", "true").set("message.max.bytes", "1000").start();
    let _gateway = active(&mut command("g", cluster.bootstrap(), 0));
    let mut admin = Admin::connect(&[cluster.bootstrap()], AdminOptions::default()).await.expect("the client connects");
    let configs = admin.topic_configs(&["g-journal"]).await.and_then(all).expect("the journal exists");
    let unclean = configs.values().flatten().find(|config| config.name == "unclean.leader.election.enable");
    assert_eq!(unclean.and_then(|config| config.value.as_deref()), Some("false"));
}

#[cfg(unix)]
#[test]
fn journal_is_created_even_if_a_policy_rejects_the_unclean_election_setting() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).argument("--test-control").start();
    let fault = serde_json::json!({"api": "CreateTopics", "error": "POLICY_VIOLATION"});
    assert_eq!(crate::support::http::post(cluster.http(), "/test/v1/faults", &fault).0, 200);
    assert_eq!(active(&mut command("g", cluster.bootstrap(), 0)).terminate(), Some(0));
}
