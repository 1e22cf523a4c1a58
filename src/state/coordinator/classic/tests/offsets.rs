//! Tests offset commit, deletion and expiration in classic groups.

use std::sync::Arc;

use expect_test::expect;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, TimestampMs, TopicId};

use super::script::check;
use crate::StateMachine;
use crate::coordinator::classic::offset_rules::{is_subscribed_to, retention_start, validate_delete};
use crate::coordinator::classic::records::{GroupMetadataValue, MemberMetadata};
use crate::coordinator::harness::Harness;
use crate::coordinator::{Coordinator, OffsetCommitValue, Record};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

#[test]
fn commit_requires_the_current_generation_unless_the_group_is_empty() {
    check(
        "topic in 1
         J A v=3
         commit A in
         commit - in
         S A A:all
         commit A in
         commit A in gen=0
         commit A in gen=-1
         commit nobody in gen=1
         commit - in
         J B
         J B
         commit A in
         L A B
         commit nobody in
         commit A in gen=1",
        &expect![[r#"
            > topic in 1
            > J A v=3
            A: generation 1 range led by A A:x
            > commit A in
            A: REBALANCE_IN_PROGRESS
            > commit - in
            -: UNKNOWN_MEMBER_ID
            > S A A:all
            A: has "all"
            > commit A in
            A: NONE
            > commit A in gen=0
            A: ILLEGAL_GENERATION
            > commit A in gen=-1
            A: ILLEGAL_GENERATION
            > commit nobody in gen=1
            nobody: UNKNOWN_MEMBER_ID
            > commit - in
            -: UNKNOWN_MEMBER_ID
            > J B
            B: MEMBER_ID_REQUIRED
            > J B
            > commit A in
            A: NONE
            > L A B
            B: generation 2 range led by B B:x
            leave: NONE [NONE, NONE]
            > commit nobody in
            nobody: NONE
            > commit A in gen=1
            A: UNKNOWN_MEMBER_ID
        "#]],
    );
}

/// Builds a stable group with one member that has the given subscription, and with committed offsets for topics `in`
/// and `old`.
fn stable_group(protocol_type: &str, subscription: &[u8]) -> Harness {
    let mut harness = Harness::new(Config::default());
    harness.create_topic("in", 1);
    harness.create_topic("old", 1);
    let member = MemberMetadata {
        member_id: "m1".into(),
        group_instance_id: None,
        client_id: String::new(),
        client_host: String::new(),
        rebalance_timeout: i32::MAX,
        session_timeout: i32::MAX,
        supported_protocols: vec![("range".to_owned(), subscription.to_vec())],
        assignment: Vec::new(),
    };
    let value = GroupMetadataValue {
        protocol_type: protocol_type.to_owned(),
        generation: 1,
        protocol: Some("range".to_owned()),
        leader: Some("m1".into()),
        current_state_timestamp: harness.env.wall(),
        members: vec![member],
    };
    harness.write(&Record::GroupMetadata { group: "g".into(), value: Some(value) });
    for topic in ["in", "old"] {
        let value = OffsetCommitValue {
            offset: 1,
            leader_epoch: -1,
            metadata: String::new(),
            commit_timestamp: harness.env.wall(),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
            sent: None,
        };
        harness.write(&Record::OffsetCommit {
            group: "g".into(),
            topic: topic.into(),
            partition: 0,
            value: Some(value),
        });
    }
    harness.soft = harness.coordinator.on_loaded(&mut harness.env);
    harness
}

/// A version 1 consumer protocol subscription to topic `in`.
const SUBSCRIPTION_TO_IN: &[u8] = b"\x00\x01\x00\x00\x00\x01\x00\x02in\xff\xff\xff\xff\x00\x00\x00\x00";

fn topics_with_offsets(coordinator: &Coordinator) -> Vec<String> {
    let group = coordinator.groups.get("g");
    group.into_iter().flat_map(|group| group.offsets.iter().map(|(topic, _)| topic.name.to_string())).collect()
}

#[test]
fn stable_group_expires_only_offsets_of_unsubscribed_topics() {
    for (protocol_type, subscription, expected) in [
        ("consumer", SUBSCRIPTION_TO_IN, vec!["in"]),
        ("consumer", b"?", vec!["in", "old"]),
        ("connect", SUBSCRIPTION_TO_IN, vec!["in", "old"]),
    ] {
        let mut harness = stable_group(protocol_type, subscription);
        harness.advance_ms(8 * DAY_MS);
        assert_eq!(topics_with_offsets(&harness.coordinator), expected, "{protocol_type} {subscription:?}");
        assert!(harness.coordinator.classic_group("g").is_some());
    }
}

#[test]
fn group_and_its_offsets_expire_seven_days_after_it_becomes_empty() {
    let mut harness = stable_group("consumer", SUBSCRIPTION_TO_IN);
    Arc::make_mut(&mut harness.env.config).set("offsets.retention.minutes", "10080").unwrap().unwrap();
    harness.advance_ms(6 * DAY_MS);
    let empty_group = GroupMetadataValue {
        protocol_type: "consumer".to_owned(),
        generation: 2,
        current_state_timestamp: harness.env.wall(),
        ..GroupMetadataValue::default()
    };
    harness.write(&Record::GroupMetadata { group: "g".into(), value: Some(empty_group) });
    harness.restart();
    harness.advance_ms(7 * DAY_MS - 1);
    assert_eq!(topics_with_offsets(&harness.coordinator), ["in", "old"]);
    harness.advance_ms(1);
    assert_eq!(harness.coordinator.group_count(), 0);
}

#[test]
fn offset_deletion_requires_the_consumer_protocol_and_checks_subscriptions() {
    let consumers = stable_group("consumer", SUBSCRIPTION_TO_IN);
    let live = consumers.soft.classic.get("g");
    assert_eq!(validate_delete(live), Ok(()));
    assert!(is_subscribed_to(live, "in") && !is_subscribed_to(live, "old"));
    let stored = consumers.coordinator.classic_group("g").unwrap();
    assert_eq!(retention_start(stored, live), Some(TimestampMs(0)));

    let undecodable = stable_group("consumer", b"?");
    assert!(is_subscribed_to(undecodable.soft.classic.get("g"), "old"));
    let workers = stable_group("connect", SUBSCRIPTION_TO_IN);
    assert_eq!(validate_delete(workers.soft.classic.get("g")), Err(ErrorCode::NonEmptyGroup));
}
