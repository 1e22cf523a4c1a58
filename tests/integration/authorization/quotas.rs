//! Client quotas. The tests assert only lower bounds on durations, because a busy host can only be slower.

use std::time::Duration;

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper::protocol::messages::describe_client_quotas_request::ComponentData;
use streamkeeper::protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, ListGroupsRequest};
use streamkeeper::protocol::{ApiKey, Request, message};
use streamkeeper::types::ErrorCode;
use tokio::time::Instant;

use super::fixture::{Fixture, connect_as_alice};
use crate::samples;
use crate::support::kafka::{call, connect, produce, produce_request};

/// Sets a quota, or removes it if `value` is `None`, and returns the error code. In an entity such as
/// `user=alice client-id`, a type without a name means the default entity.
pub async fn set_quota(admin: &mut Client, entity: &str, key: &str, value: Option<f64>) -> i16 {
    let entity = entity.split_whitespace().map(|part| {
        let (entity_type, name) = part.split_once('=').map_or((part, None), |(kind, name)| (kind, Some(name.into())));
        message!(EntityData { entity_type: entity_type.into(), entity_name: name })
    });
    let op = message!(OpData { key: key.into(), value: value.unwrap_or(0.0), remove: value.is_none() });
    let entries = vec![message!(EntryData { entity: entity.collect(), ops: vec![op] })];
    call!(admin, AlterClientQuotas 1, message!(AlterClientQuotasRequest { entries: entries })).entries[0].error_code
}

async fn setup() -> Fixture {
    let mut fixture = Fixture::start(&["allow.everyone.if.no.acl.found=true", "quota.window.num=2"]).await;
    fixture.topic("orders").await;
    fixture
}

/// Produces `records` records as `alice` on a new connection, and returns the throttle time.
async fn throttle_ms(fixture: &Fixture, client_id: &str, records: usize) -> i32 {
    let mut alice = connect_as_alice(&fixture.listeners[1]).await;
    alice.set_client_id(Some(client_id));
    call!(alice, Produce 9, produce_request("orders", 0, records)).throttle_time_ms
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_that_ignores_throttling_is_held_to_its_rate() {
    let mut fixture = setup().await;
    let request = Request::from(produce_request("orders", 0, 100));
    let bytes = u32::try_from(request.encode(9, 0, None).unwrap().len()).unwrap();
    set_quota(&mut fixture.admin, "user=alice", "producer_byte_rate", Some(f64::from(bytes * 10))).await;
    let start = Instant::now();
    for _ in 0..22 {
        fixture.alice.submit(request.clone(), 9).await.unwrap();
    }
    for _ in 0..22 {
        fixture.alice.receive().await.unwrap();
    }
    assert!(start.elapsed() >= Duration::from_secs(1), "a burst of 10, then 10 per second: {:?}", start.elapsed());
    assert_eq!(produce(&mut fixture.admin, "orders", 0, 1).await, (0, 2200), "no record is lost");
}

#[tokio::test(flavor = "multi_thread")]
async fn most_specific_quota_applies_and_is_shared_by_matching_clients() {
    let mut fixture = setup().await;
    let least_specific_first = [
        "client-id",
        "client-id=app",
        "user",
        "user client-id",
        "user client-id=app",
        "user=alice",
        "user=alice client-id",
        "user=alice client-id=app",
    ];
    for (entity, is_tight) in least_specific_first.into_iter().zip([true, false].into_iter().cycle()) {
        set_quota(&mut fixture.admin, entity, "producer_byte_rate", Some(if is_tight { 1.0 } else { 1e9 })).await;
        assert_eq!(throttle_ms(&fixture, "app", 10).await > 0, is_tight, "{entity}");
    }
    for entity in least_specific_first {
        set_quota(&mut fixture.admin, entity, "producer_byte_rate", None).await;
    }
    assert_eq!(throttle_ms(&fixture, "app", 10).await, 0);
    for (entity, is_shared) in [("user=alice", true), ("user=alice client-id", false)] {
        set_quota(&mut fixture.admin, entity, "producer_byte_rate", Some(1000.0)).await;
        assert!(throttle_ms(&fixture, "one", 10_000).await > 100_000);
        assert_eq!(throttle_ms(&fixture, "other", 1).await > 0, is_shared, "{entity}");
        assert_eq!(call!(fixture.admin, Produce 9, produce_request("orders", 0, 1000)).throttle_time_ms, 0);
    }
    assert!(fixture.metric("streamkeeper_throttled_seconds_total") > Some(200.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_over_the_quota_returns_one_batch_and_a_throttle_time() {
    let mut fixture = setup().await;
    for _ in 0..3 {
        produce(&mut fixture.admin, "orders", 0, 10).await;
    }
    set_quota(&mut fixture.admin, "user=alice", "consumer_byte_rate", Some(1.0)).await;
    let response = call!(fixture.alice, Fetch 12, samples::request(ApiKey::Fetch, 12));
    let bytes = response.responses[0].partitions[0].records.as_ref().unwrap().len();
    assert!((200..300).contains(&bytes), "{bytes}");
    assert!((150_000..300_000).contains(&response.throttle_time_ms), "{}", response.throttle_time_ms);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_quota_applies_to_any_api() {
    let mut fixture = setup().await;
    set_quota(&mut fixture.admin, "user=alice", "request_percentage", Some(1e-6)).await;
    let throttle_ms = call!(fixture.alice, ListGroups 5, ListGroupsRequest::default()).throttle_time_ms;
    assert!((1..=1_000).contains(&throttle_ms), "{throttle_ms}");
    assert_eq!(call!(fixture.admin, ListGroups 5, ListGroupsRequest::default()).throttle_time_ms, 0);
}

/// Opens `count` connections concurrently and returns how many are served.
async fn count_served(fixture: &Fixture, count: usize) -> usize {
    let request = async |_| connect(&fixture.listeners[0]).await.send(ListGroupsRequest::default(), 5).await;
    futures_util::future::join_all((0..count).map(request)).await.iter().flatten().count()
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_connection_rate_limit_delays_and_per_ip_limit_rejects() {
    let mut fixture = Fixture::start(&["quota.window.num=2", "max.connection.creation.rate=20"]).await;
    let start = Instant::now();
    assert_eq!(count_served(&fixture, 42).await, 42);
    assert!(start.elapsed() >= Duration::from_secs(1));
    set_quota(&mut fixture.admin, "ip=::ffff:127.0.0.1", "connection_creation_rate", Some(1.0)).await;
    let start = Instant::now();
    let served = count_served(&fixture, 20).await;
    assert!((2..=2 + start.elapsed().as_secs()).contains(&(served as u64)), "{served}");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_quotas_are_rejected_and_filters_match_valid_ones() {
    let mut fixture = setup().await;
    let byte_rate = "consumer_byte_rate";
    for (entity, key, value) in [
        ("", byte_rate, 1.0),
        ("planet", byte_rate, 1.0),
        ("user ip", byte_rate, 1.0),
        ("ip", byte_rate, 1.0),
        ("ip=nowhere", "connection_creation_rate", 1.0),
        ("user", "connection_creation_rate", 1.0),
        ("user", "controller_mutation_rate", 1.0),
        ("user=", byte_rate, 1.0),
        ("user", byte_rate, 0.0),
        ("user", byte_rate, 1.5),
        ("user", "request_percentage", f64::NAN),
    ] {
        assert_eq!(
            set_quota(&mut fixture.admin, entity, key, Some(value)).await,
            ErrorCode::InvalidRequest.code(),
            "{entity} {key} {value}"
        );
    }
    for entity in ["user=a", "user", "user=a client-id=c", "client-id=c"] {
        assert_eq!(set_quota(&mut fixture.admin, entity, byte_rate, Some(1.0)).await, 0);
    }
    let component = |kind: &str, match_type, name: Option<&str>| {
        message!(ComponentData { entity_type: kind.into(), match_type: match_type, match_: name.map(Into::into) })
    };
    let user = || component("user", 0, Some("a"));
    for (components, strict, expected) in [
        (vec![], false, Ok(4)),
        (vec![user()], false, Ok(2)),
        (vec![user()], true, Ok(1)),
        (vec![component("user", 1, None)], false, Ok(1)),
        (vec![component("user", 2, None)], true, Ok(2)),
        (vec![component("planet", 2, None)], false, Err(ErrorCode::UnsupportedVersion.code())),
        (vec![component("", 2, None)], false, Err(ErrorCode::InvalidRequest.code())),
        (vec![component("user", 0, None)], false, Err(ErrorCode::InvalidRequest.code())),
        (vec![component("user", 1, Some("a"))], false, Err(ErrorCode::InvalidRequest.code())),
        (vec![component("user", 9, None)], false, Err(ErrorCode::InvalidRequest.code())),
        (vec![user(), user()], false, Err(ErrorCode::InvalidRequest.code())),
        (vec![user(), component("ip", 1, None)], false, Err(ErrorCode::InvalidRequest.code())),
    ] {
        let request = message!(DescribeClientQuotasRequest { components: components, strict: strict });
        let response = call!(fixture.admin, DescribeClientQuotas 1, request.clone());
        assert_eq!(response.entries.map(|entries| entries.len()).ok_or(response.error_code), expected, "{request:?}");
    }
}
