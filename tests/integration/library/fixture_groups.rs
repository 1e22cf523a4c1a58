//! Tests of `consume --group` through the fixture. The first two serve as templates, and `STREAMKEEPER_REPEAT=100`
//! repeats them.

use std::process::Stdio;
use std::time::Duration;

use streamkeeper::protocol::ApiKey;
use streamkeeper::types::ErrorCode;
use streamkeeper::{Fault, Fixture, FixtureError, GroupWait, NewTopic, Record, Server};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::support::send_signal;

const TIMEOUT: Duration = Duration::from_mins(1);

/// A consumer of the group `billing` that starts at the end of each partition and prints the values.
struct Application {
    process: Child,
    values: Lines<BufReader<ChildStdout>>,
}

impl Application {
    fn start(kafka: &Fixture, topic: &str, client_id: &str) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["consume", topic, "--group=billing", "--from=latest", "--follow"]);
        command.arg("--command-property").arg(format!("client.id={client_id}"));
        command.args(["--bootstrap-server", kafka.bootstrap()]).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().expect("the binary starts");
        Self { values: BufReader::new(process.stdout.take().expect("a pipe")).lines(), process }
    }

    async fn next_value(&mut self) -> String {
        let line = tokio::time::timeout(TIMEOUT, self.values.next_line()).await.expect("a record arrives");
        line.expect("the pipe is readable").expect("the consumer is running")
    }

    async fn stop(mut self) {
        send_signal(self.process.id().expect("the consumer is running"), "TERM");
        self.process.wait().await.expect("the consumer exits");
    }
}

fn runs() -> usize {
    std::env::var("STREAMKEEPER_REPEAT").map_or(1, |count| count.parse().expect("a number"))
}

async fn partition_counts(kafka: &Fixture) -> Result<Vec<usize>, FixtureError> {
    Ok(kafka.members("billing").await?.iter().map(|member| member.partitions.len()).collect())
}

#[tokio::test]
async fn latest_consumer_receives_only_new_records() -> Result<(), FixtureError> {
    for _ in 0..runs() {
        let kafka = Fixture::start(&[]).await?;
        let test = async {
            let orders = kafka.unique_topic("orders:4").await?;
            kafka.produce(&orders, [Record::new("old")]).await?;
            let mut application = Application::start(&kafka, &orders, "first");
            kafka.wait_for_group("billing", GroupWait::consuming(), TIMEOUT).await?;
            kafka.produce(&orders, [Record::new("new")]).await?;
            assert_eq!(application.next_value().await, "new");
            Ok::<_, FixtureError>(())
        };
        kafka.run(test).await?;
    }
    Ok(())
}

#[tokio::test]
async fn second_member_takes_half_of_the_partitions() -> Result<(), FixtureError> {
    for _ in 0..runs() {
        let kafka = Fixture::start(&[]).await?;
        let test = async {
            let orders = kafka.unique_topic("orders:4").await?;
            let mut first = Application::start(&kafka, &orders, "first");
            kafka.wait_for_group("billing", GroupWait::consuming().members(1), TIMEOUT).await?;
            let mut second = Application::start(&kafka, &orders, "second");
            kafka.wait_for_group("billing", GroupWait::consuming().members(2), TIMEOUT).await?;
            assert_eq!(partition_counts(&kafka).await?, [2, 2]);
            kafka.produce(&orders, (0..4).map(|number| Record::new(number.to_string()).partition(number))).await?;
            let mut values = Vec::new();
            for _ in 0..2 {
                values.extend([first.next_value().await, second.next_value().await]);
            }
            values.sort();
            assert_eq!(values, ["0", "1", "2", "3"]);
            second.stop().await;
            kafka.wait_for_group("billing", GroupWait::stable().members(1), TIMEOUT).await?;
            assert_eq!(partition_counts(&kafka).await?, [4]);
            Ok::<_, FixtureError>(())
        };
        kafka.run(test).await?;
    }
    Ok(())
}

#[tokio::test]
async fn consumer_sends_heartbeats_while_its_output_is_blocked() -> Result<(), FixtureError> {
    let kafka = Fixture::start(&["orders:2"]).await?;
    let mut blocked = Application::start(&kafka, "orders", "blocked");
    kafka.wait_for_group("billing", GroupWait::consuming(), TIMEOUT).await?;
    // The record is larger than a pipe, and only its first line is read.
    kafka.produce("orders", [Record::new(format!("first\n{}", "x".repeat(500_000)))]).await?;
    assert_eq!(blocked.next_value().await, "first");
    let _second = Application::start(&kafka, "orders", "second");
    kafka.wait_for_group("billing", GroupWait::stable().members(2), TIMEOUT).await?;
    assert_eq!(partition_counts(&kafka).await?, [1, 1]);
    Ok(())
}

#[tokio::test]
async fn consumer_fails_if_its_last_commit_is_rejected() -> Result<(), FixtureError> {
    let kafka = Fixture::embedded(Server::builder().topic(NewTopic::new("orders"))).await?;
    kafka.produce("orders", [Record::new("one")]).await?;
    kafka.server()?.faults().add(Fault::of(ApiKey::OffsetCommit).times(100).error(ErrorCode::UnknownMemberId));
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["consume", "orders", "--group=billing", "--bootstrap-server", kafka.bootstrap()]);
    let output = command.output().await.expect("the binary starts");
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"one\n"[..]));
    assert!(String::from_utf8_lossy(&output.stderr).contains("some printed records may be read again"));
    Ok(())
}
