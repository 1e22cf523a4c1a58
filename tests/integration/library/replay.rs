//! Replaying chosen faults of chaos mode, at requests that are counted from the start of a test.

use std::time::Duration;

use streamkeeper::protocol::ApiKey;
use streamkeeper::types::ErrorCode;
use streamkeeper::{Chaos, ChaosState, Fault, Fixture, FixtureError, NewTopic, Server, ServerBuilder};

use crate::support::kafka::{connect, produce};

const REJECTED: i16 = ErrorCode::NotEnoughReplicas.code();
const THIRD_REJECTED: &str = "Produce#3:error=NOT_ENOUGH_REPLICAS";

async fn start(builder: ServerBuilder) -> Fixture {
    Fixture::embedded(builder.topic(NewTopic::new("orders"))).await.expect("the broker starts")
}

/// Sends Produce requests, and returns their error codes.
async fn errors(kafka: &Fixture, count: usize) -> Vec<i16> {
    let mut client = connect(kafka.bootstrap()).await;
    let mut errors = Vec::new();
    for _ in 0..count {
        let (error, _offset) = produce(&mut client, "orders", 0, 1).await;
        errors.push(error);
    }
    errors
}

#[tokio::test]
async fn requests_are_counted_from_the_start_of_the_test_and_across_a_reset() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    errors(&kafka, 2).await;
    let test = async {
        errors(&kafka, 1).await;
        assert_eq!(kafka.server()?.chaos().report().state, ChaosState::Off);
        let too_late = kafka.replay_chaos("Produce#1:disconnect").await.expect_err("the first request has arrived");
        assert!(too_late.to_string().contains("has already arrived"), "{too_late}");
        kafka.replay_chaos(THIRD_REJECTED).await?;
        kafka.server()?.reset().await?;
        assert_eq!(errors(&kafka, 3).await, [0, REJECTED, 0]);
        let faults: Vec<String> =
            kafka.server()?.chaos().report().events.into_iter().map(|event| event.fault).collect();
        assert_eq!(faults, [THIRD_REJECTED]);
        Ok(())
    };
    kafka.run(test).await
}

#[tokio::test]
async fn requests_during_a_pause_are_not_counted() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    kafka.replay_chaos(THIRD_REJECTED).await?;
    kafka.server()?.chaos().pause().await;
    assert_eq!(errors(&kafka, 3).await, [0, 0, 0]);
    assert!(kafka.server()?.chaos().resume());
    assert_eq!(errors(&kafka, 3).await, [0, 0, REJECTED]);
    Ok(())
}

#[tokio::test]
async fn a_replay_replaces_a_seed_and_ends_with_its_test() -> Result<(), FixtureError> {
    let kafka = start(Server::builder().chaos(Chaos::new(7))).await;
    let test = async {
        kafka.replay_chaos("Produce#200:disconnect").await?;
        kafka.server()?.reset().await?;
        kafka.server()?.chaos().start(Chaos::new(7));
        assert_eq!(errors(&kafka, 100).await, [0; 100]);
        assert_eq!(kafka.server()?.chaos().report().planned, ["Produce#200:disconnect"]);
        Ok::<_, FixtureError>(())
    };
    let error = kafka.run(test).await.expect_err("the test has made too few requests");
    assert!(error.to_string().contains("the replayed fault Produce#200:disconnect never hit"), "{error}");
    assert!(kafka.server()?.chaos().report().planned.is_empty());
    assert_eq!(kafka.server()?.chaos().report().state, ChaosState::Running);
    Ok(())
}

#[tokio::test]
async fn a_test_fails_only_for_its_own_faults_that_never_hit() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    let server = kafka.server()?;
    let add = |topic: &str| {
        let fault = Fault::of(ApiKey::Produce).topic(topic).error(ErrorCode::NotEnoughReplicas).times(5);
        server.faults().add(fault).expect("a valid fault")
    };
    add("before-the-tests");
    let hit_once = async {
        add("orders");
        assert_eq!(errors(&kafka, 1).await, [REJECTED]);
        server.faults().remove(add("removed"));
        Ok::<_, FixtureError>(())
    };
    kafka.run(hit_once).await?;

    let cleared = async {
        add("cleared");
        kafka.replay_chaos(THIRD_REJECTED).await?;
        server.faults().clear();
        Ok::<_, FixtureError>(())
    };
    kafka.run(cleared).await?;

    let misspelled = async {
        add("order");
        errors(&kafka, 1).await;
        Ok::<_, FixtureError>(server.reset().await?)
    };
    let error = kafka.run(misspelled).await.expect_err("a reset is no excuse").to_string();
    assert!(error.starts_with("fault 5 never hit: the last Produce request"), "{error}");

    let failing = async {
        add("after-the-failure");
        kafka.records("missing").await
    };
    assert!(kafka.run(failing).await.expect_err("the test's own error").to_string().contains("does not exist"));
    kafka.run(async { Ok(()) }).await
}

#[tokio::test]
async fn a_replay_for_a_topic_counts_only_its_requests() -> Result<(), FixtureError> {
    let kafka = start(Server::builder().topic(NewTopic::new("audit"))).await;
    let test = async {
        let mut auditor = connect(kafka.bootstrap()).await;
        errors(&kafka, 1).await;
        produce(&mut auditor, "audit", 0, 1).await;
        let too_late = kafka.replay_chaos("Produce#1:disconnect topic=orders").await.expect_err("it has arrived");
        assert!(too_late.to_string().contains("has already arrived"), "{too_late}");
        kafka.replay_chaos(&format!("{THIRD_REJECTED} topic=orders")).await?;
        for _ in 0..3 {
            assert_eq!(produce(&mut auditor, "audit", 0, 1).await.0, 0);
        }
        assert_eq!(errors(&kafka, 3).await, [0, REJECTED, 0]);
        Ok(())
    };
    kafka.run(test).await
}

#[tokio::test]
async fn a_fault_that_never_hits_says_what_became_of_its_request() {
    let kafka = start(Server::builder()).await;
    let faults = kafka.server().expect("the broker is embedded").faults();
    let (twice, outage) = (["orders", "orders"], "Produce#1:outage=600s Produce#2:disconnect");
    for (topics, replayed, request_count, miss) in [
        (&twice[..], None, 1, "fault 2 never hit: fault 1 hit its request first"),
        (&["orders", "order"], None, 1, "fault 4 never hit: the last Produce request was for topic \"orders\""),
        (&["orders"], Some("Produce#1:disconnect"), 1, "those that an injected fault hits are not counted"),
        (&[], Some(outage), 2, "Produce#2:disconnect never hit: an earlier fault was still failing"),
        (&[], Some("Produce#1:error=NOT_COORDINATOR"), 1, "never hit: it does not apply"),
    ] {
        let test = async {
            for topic in topics {
                faults.add(Fault::of(ApiKey::Produce).topic(*topic).error(ErrorCode::NotEnoughReplicas));
            }
            if let Some(replayed) = replayed {
                kafka.replay_chaos(replayed).await?;
            }
            errors(&kafka, request_count).await;
            Ok::<_, FixtureError>(())
        };
        let error = kafka.run(test).await.expect_err(miss).to_string();
        assert!(error.contains(miss), "{error}");
        faults.clear();
    }
}

#[tokio::test]
async fn an_outage_fails_every_later_produce_request() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    kafka.replay_chaos("Produce#2:outage=600s").await?;
    assert_eq!(errors(&kafka, 4).await, [0, REJECTED, REJECTED, REJECTED]);
    assert_eq!(kafka.server()?.chaos().report().events.len(), 1);
    assert_eq!(kafka.records("orders").await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_fault_that_a_cluster_cannot_produce_is_not_injected() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    kafka.replay_chaos("Produce#1:error=NOT_COORDINATOR").await?;
    assert_eq!(errors(&kafka, 1).await, [0]);
    assert!(kafka.explain().await?.contains("Produce#1:error=NOT_COORDINATOR"));
    Ok(())
}

#[tokio::test]
async fn a_wait_outlasts_an_outage() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    kafka.replay_chaos("Produce#1:outage=600s").await?;
    assert_eq!(errors(&kafka, 1).await, [REJECTED]);
    let wait = kafka.wait_for_records("orders", 1, Duration::from_millis(1));
    let result = tokio::time::timeout(Duration::from_millis(300), wait).await;
    assert!(result.is_err(), "the wait has ended: {result:?}");
    Ok(())
}

#[tokio::test]
async fn the_requests_of_a_spared_client_are_not_counted() -> Result<(), FixtureError> {
    let kafka = start(Server::builder()).await;
    kafka.replay_chaos(&format!("{THIRD_REJECTED} spare=stream*")).await?;
    assert_eq!(errors(&kafka, 3).await, [0, 0, 0]);
    kafka.replay_chaos("Fetch#1:disconnect spare=another").await?;
    assert_eq!(errors(&kafka, 3).await, [0, 0, REJECTED]);
    Ok(())
}
