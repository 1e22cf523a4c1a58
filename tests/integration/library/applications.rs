//! Applications that a fixture runs as processes, and the faults of a broker's restart.

use std::io::ErrorKind;
use std::time::Duration;

use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::{ApiVersionsRequest, MetadataRequest};
use streamkeeper::protocol::{ApiKey, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Fault, Fixture, GroupWait, NewApplication, NewTopic, Server};
use tokio::net::TcpStream;

use crate::support::kafka::{Member, TxnProducer, call, connect, produce, produce_request, try_commit_offsets};

const BINARY: &str = env!("CARGO_BIN_EXE_streamkeeper");
const PATIENCE: Duration = Duration::from_mins(1);
const SEND: &str = r#"echo book | "$0" produce orders -b "$1""#;

async fn start() -> Fixture {
    let builder = Server::builder().config(Config::dev()).topic(NewTopic::new("orders"));
    Fixture::embedded(builder).await.expect("the broker starts")
}

fn script(kafka: &Fixture, text: &str) -> NewApplication {
    NewApplication::new(["sh", "-c", text, BINARY, kafka.bootstrap()]).binary(BINARY)
}

/// Waits for a line of output with this prefix, and returns the rest of it.
async fn printed(kafka: &Fixture, prefix: &str) -> String {
    let search = async {
        loop {
            let report = kafka.explain().await.expect("the broker responds");
            if let Some(rest) = report.lines().find_map(|line| line.strip_prefix("  | ")?.strip_prefix(prefix)) {
                return rest.to_owned();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, search).await.expect("the application prints the line")
}

#[tokio::test]
async fn each_fault_restarts_the_application_with_or_without_its_write() {
    let cases = [("kill_app", 137, 1), ("kill_app_after_write", 137, 2), ("stop_app", 143, 2), ("final_error", 1, 1)];
    for (fault, first_code, record_count) in cases {
        let kafka = start().await;
        kafka.replay_chaos(&format!("Produce#1:{fault}")).await.unwrap();
        let application = kafka.run_application(script(&kafka, SEND)).await.unwrap();
        assert_eq!(application.wait_for_exit(PATIENCE).await.unwrap(), 0, "{fault}");
        assert_eq!(printed(&kafka, "[streamkeeper: exited with code ").await, format!("{first_code}]"), "{fault}");
        assert_eq!(kafka.records("orders").await.unwrap().len(), record_count, "{fault}");
    }
}

#[tokio::test]
async fn a_read_counts_only_if_it_returns_records_to_the_application() {
    for (fault, code) in [("stop_app_before_read", 143), ("stop_app_after_read", 143), ("kill_app_after_read", 137)] {
        let kafka = start().await;
        let fault = format!("Fetch#2:{fault}");
        kafka.replay_chaos(&fault).await.unwrap();
        let idle = r#""$0" consume orders -b "$1" --follow --timeout-ms 700; echo idle"#;
        let text = format!(r#"{idle}; "$0" consume orders -b "$1" --follow; sleep 600"#);
        let _application = kafka.run_application(script(&kafka, &text)).await.unwrap();
        printed(&kafka, "idle").await;
        let run = async |text| {
            let mut shell = tokio::process::Command::new("sh");
            assert!(shell.args(["-c", text, BINARY, kafka.bootstrap()]).output().await.unwrap().status.success());
        };
        run(SEND).await;
        printed(&kafka, "book").await;
        run(r#""$0" consume orders -b "$1" && sleep 0.3"#).await;
        assert_eq!(kafka.server().unwrap().chaos().report().planned, [&*fault]);

        run(SEND).await;
        assert_eq!(printed(&kafka, "[streamkeeper: exited with code ").await, format!("{code}]"), "{fault}");
        printed(&kafka, "[streamkeeper: started again").await;
        assert!(kafka.explain().await.unwrap().contains(&fault));
    }
}

#[tokio::test]
async fn a_stop_lets_the_application_react_to_a_fault() {
    let kafka = start().await;
    let began = tokio::time::Instant::now();
    kafka.replay_chaos("Produce#1:lost_response").await.unwrap();
    let application = kafka.run_application(script(&kafka, &format!("{SEND}; sleep 600"))).await.unwrap();
    kafka.wait_for_records("orders", 1, PATIENCE).await.unwrap();
    application.stop().await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn a_request_of_the_test_kills_nothing() {
    let kafka = start().await;
    kafka.replay_chaos("Produce#1:kill_app").await.unwrap();
    kafka.run_application(script(&kafka, "sleep 600")).await.unwrap();
    assert_eq!(produce(&mut connect(kafka.bootstrap()).await, "orders", 0, 1).await, (0, 0));
    assert_eq!(kafka.server().unwrap().chaos().report().planned, ["Produce#1:kill_app"]);
}

#[tokio::test]
async fn only_the_members_and_transactions_of_a_killed_application_expire() {
    let kafka = start().await;
    let application = kafka.run_application(script(&kafka, "echo at $1; sleep 600")).await.unwrap();
    let address = printed(&kafka, "at ").await;
    drop(Member::join(&address, "billing", "killed", "orders").await);
    let _other = Member::join(kafka.bootstrap(), "billing", "other", "orders").await;
    assert_eq!(TxnProducer::new(&address, "killed").await.write("orders", 0, 5).await, 0);
    drop(TxnProducer::new(&address, "taken over").await);
    let mut successor = TxnProducer::new(kafka.bootstrap(), "taken over").await;
    assert_eq!(successor.write("orders", 0, 1).await, 0);

    application.kill().await.unwrap();
    assert_eq!(successor.end(true).await, 0);
    assert_eq!(kafka.records("orders").await.unwrap().len(), 1);
    let members = kafka.members("billing").await.unwrap();
    assert_eq!(members.iter().map(|member| &*member.id).collect::<Vec<_>>(), ["other"]);
}

#[tokio::test]
async fn a_failure_ends_waits_until_the_test_has_its_exit_code() {
    let kafka = start().await;
    let application = kafka.run_application(script(&kafka, r"printf 'no \033[2J config' >&2; exit 3")).await.unwrap();
    let error = kafka.wait_for_group("billing", GroupWait::consuming(), 5 * PATIENCE).await.unwrap_err();
    assert_eq!(error.to_string(), r#"application "sh" exited with code 3, and group billing does not exist"#);
    let faults = kafka.server().unwrap().faults();
    let id = faults.add(Fault::of(ApiKey::Produce).disconnect()).unwrap();
    let error = faults.wait(id, 1, PATIENCE).await.unwrap_err().to_string();
    assert!(error.starts_with(r#"application "sh" exited with code 3, and fault"#), "{error}");
    assert_eq!(printed(&kafka, "no ").await, r"\u{1b}[2J config");
    assert!(application.stop().await.is_err());
    assert_eq!(application.wait_for_exit(PATIENCE).await.unwrap(), 3);
    assert_eq!(application.stop().await.unwrap(), 3);
}

#[tokio::test]
async fn a_stop_waits_for_the_children_of_a_wrapper() {
    let kafka = start().await;
    let child = format!("(trap 'sleep 0.3; {SEND}; exit' TERM; echo ready; while :; do sleep 0.1; done) & wait");
    let application = kafka.run_application(script(&kafka, &child)).await.unwrap();
    printed(&kafka, "ready").await;
    assert_eq!(application.stop().await.unwrap(), 143);
    assert_eq!(kafka.records("orders").await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_stop_leaves_the_signal_to_a_launcher_that_forwards_it() {
    let kafka = start().await;
    let child = "(trap 'echo got TERM' TERM; trap 'exit 7' USR1; echo ready; while :; do sleep 0.05; done) &";
    let launcher = format!("trap 'sleep 0.3; kill -USR1 $!; wait $!; exit $?' TERM; {child} wait");
    let application = kafka.run_application(script(&kafka, &launcher)).await.unwrap();
    printed(&kafka, "ready").await;
    assert_eq!(application.stop().await.unwrap(), 7);
    assert!(!kafka.explain().await.unwrap().contains("got TERM"));
}

#[tokio::test]
async fn a_withheld_send_is_lost_with_the_kill_after_the_next_commit() {
    let kafka = start().await;
    kafka.replay_chaos("Produce#1:kill_app_after_commit").await.unwrap();
    let _application = kafka.run_application(script(&kafka, "echo at $1; sleep 600")).await.unwrap();
    let address = printed(&kafka, "at ").await;
    drop(Member::join(&address, "billing", "member", "orders").await);
    let mut producer = connect(&address).await;
    let send = producer.send(produce_request("orders", 0, 1), 9);
    assert!(tokio::time::timeout(Duration::from_millis(500), send).await.is_err());
    assert!(!kafka.explain().await.unwrap().contains("[streamkeeper: killing]"));

    let mut consumer = connect(&address).await;
    tokio::select! {
        _ = printed(&kafka, "[streamkeeper: killing") => {}
        // The kill may precede the response.
        () = async {
            try_commit_offsets(&mut consumer, "audit", "orders", &[1]).await;
            tokio::time::sleep(Duration::from_secs(3)).await;
        } => panic!("the commit did not trigger the kill"),
    }
    assert_eq!(kafka.offsets("audit").await.unwrap()[0].committed, Some(1));
    assert!(kafka.records("orders").await.unwrap().is_empty());
}

#[tokio::test]
async fn a_topic_is_unknown_to_the_request_that_creates_it() {
    let kafka = start().await;
    kafka.replay_chaos("Metadata#1:unknown_topic").await.unwrap();
    let mut client = connect(kafka.bootstrap()).await;
    let mut errors = Vec::new();
    for (name, allow_auto_topic_creation) in [("orders", true), ("bills", true), ("bills", false)] {
        let topics = Some(vec![message!(MetadataRequestTopic { name: Some(name.into()) })]);
        let request =
            message!(MetadataRequest { topics: topics, allow_auto_topic_creation: allow_auto_topic_creation });
        errors.push(call!(client, Metadata 12, request).topics[0].error_code);
    }
    assert_eq!(errors, [0, ErrorCode::UnknownTopicOrPartition.code(), 0]);
}

#[tokio::test]
async fn a_connection_that_survives_a_kill_is_a_failure() {
    let kafka = start().await;
    let application = kafka.run_application(script(&kafka, "echo at $1; sleep 600")).await.unwrap();
    let mut survivor = connect(&printed(&kafka, "at ").await).await;
    produce(&mut survivor, "orders", 0, 1).await;
    assert!(application.kill().await.unwrap_err().to_string().contains("still had connections"));
}

#[tokio::test]
async fn a_coordinator_outage_stores_a_commit_and_fails_only_its_retries() {
    let kafka = start().await;
    kafka.replay_chaos("OffsetCommit#1:coordinator_outage=600s").await.unwrap();
    let mut client = connect(kafka.bootstrap()).await;
    for _ in 0..4 {
        let error = try_commit_offsets(&mut client, "billing", "orders", &[1]).await;
        assert_eq!(error, ErrorCode::CoordinatorLoadInProgress.code());
    }
    assert_eq!(kafka.offsets("billing").await.unwrap()[0].committed, Some(1));
    assert_eq!(try_commit_offsets(&mut client, "billing", "orders", &[2]).await, 0);
    let wait = kafka.wait_for_records("orders", 0, PATIENCE);
    assert!(tokio::time::timeout(Duration::from_millis(500), wait).await.is_err(), "a wait outlasts the outage");
}

#[tokio::test]
async fn connections_are_refused_only_to_clients_that_tolerate_it() {
    let kafka = start().await;
    kafka.replay_chaos("Produce#1:refuse=3s Produce#2:refuse=3s").await.unwrap();
    let mut client = connect(kafka.bootstrap()).await;
    let hello =
        message!(ApiVersionsRequest { client_software_name: "librdkafka".into(), client_software_version: "2".into() });
    assert_eq!(call!(client, ApiVersions 3, hello).error_code, 0);
    let began = tokio::time::Instant::now();
    assert!(client.send(produce_request("orders", 0, 1), 9).await.is_err());
    let refusal = async {
        while !TcpStream::connect(kafka.bootstrap())
            .await
            .is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    // On other systems, a connection to a port that is only bound may wait instead.
    if cfg!(target_os = "linux") {
        tokio::time::timeout(PATIENCE, refusal).await.unwrap();
    }
    let wait = async {
        assert!(kafka.wait_for_records("orders", 2, Duration::from_millis(1)).await.is_err());
        assert!(began.elapsed() >= Duration::from_secs(3), "a wait outlasts the downtime");
    };
    let (records, ()) = tokio::join!(kafka.records("orders"), wait);
    records.unwrap();
    assert_eq!(produce(&mut connect(kafka.bootstrap()).await, "orders", 0, 1).await.0, 0);
}
