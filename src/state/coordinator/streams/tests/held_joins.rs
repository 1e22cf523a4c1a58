//! Tests joins whose response is held until a short initial rebalance delay ends.

use std::collections::BTreeMap;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Lsn, MemberId};
use streamkeeper_protocol::Response;

use super::{Script, show};
use crate::coordinator::harness::{InputResult, config};
use crate::coordinator::{Coordinator, Input};
use crate::{ReplyTo, StateMachine};

const NOTHING: [&str; 0] = [];
/// The response to a join during the delay, as Kafka sends it.
const DELAYED: &str =
    r#"1; A{} S{} W{}; st[5 "Assignment delayed due to the configured initial rebalance delay."]; eie -1"#;

/// A coordinator with the topic `in`. Each method returns the responses that it caused, as `member: response`.
struct Broker {
    script: Script,
    /// The member id and epoch of each request without a response.
    waiting: BTreeMap<ReplyTo, (String, i32)>,
    /// The members that were asked for the topology description.
    asked_to_describe: Vec<String>,
    /// The LSN on which the last response depends.
    required_lsn: Lsn,
}

impl Broker {
    fn dev() -> Self {
        Self::new(Config::dev())
    }

    fn new(config: Config) -> Self {
        let mut script = Script::with_config(config);
        script.command("topic in 2");
        Self { script, waiting: BTreeMap::new(), asked_to_describe: Vec::new(), required_lsn: Lsn(0) }
    }

    fn join(&mut self, member: &str, options: &str) -> Vec<String> {
        self.heartbeat(member, 0, options)
    }

    fn heartbeat(&mut self, member: &str, epoch: i32, options: &str) -> Vec<String> {
        let words: Vec<&str> = options.split_whitespace().collect();
        let (version, request) = self.script.request(member, epoch, &words);
        let input = if epoch == 0 { Input::StreamsGroupJoin } else { Input::StreamsGroupHeartbeat };
        let (to, result) = self.script.harness.send(version, request, input);
        self.waiting.insert(to, (member.to_owned(), epoch));
        self.responses(result)
    }

    fn wait(&mut self, ms: i64) -> Vec<String> {
        let results = self.script.harness.advance_ms(ms);
        results.into_iter().flat_map(|(_, result)| self.responses(result)).collect()
    }

    fn responses(&mut self, result: InputResult) -> Vec<String> {
        self.script.harness.check();
        let mut lines = Vec::new();
        for (to, response) in result.replies {
            let (member, epoch) = self.waiting.remove(&to).expect("a request gets one response");
            let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
            if response.topology_description_required {
                self.asked_to_describe.push(member.clone());
            }
            self.required_lsn = result.required_lsn;
            lines.push(format!("{member}: {}", show::heartbeat(&response, epoch)));
        }
        lines
    }

    fn members(&self) -> Vec<&str> {
        self.script.streams_group().members.keys().map(MemberId::as_str).collect()
    }
}

#[test]
fn static_and_dynamic_members_that_start_together_get_their_tasks_in_the_first_response() {
    let mut broker = Broker::dev();
    assert_eq!(broker.join("A", "pA instance=a"), NOTHING);
    assert_eq!(broker.wait(60), NOTHING);
    assert_eq!(broker.join("B", "pB v=0"), NOTHING);
    assert_eq!(broker.wait(39), NOTHING);
    assert_eq!(broker.wait(1), ["A: 3; A{0:[0]} S{} W{}; eie 0 []", "B: 3; A{0:[1]} S{} W{}; eie 0 []"]);
    assert_eq!(broker.asked_to_describe, ["A"]);
    assert_eq!(broker.join("C", "pC"), ["C: 4; A{} S{} W{}; eie 0 []"], "the delay is over");
}

#[test]
fn join_is_held_only_if_the_delay_of_its_group_is_short() {
    for (broker_ms, group_ms, is_held) in [("500", 500, true), ("501", 100, true), ("100", 501, false)] {
        let mut broker = Broker::new(config(&[("group.streams.initial.rebalance.delay.ms", broker_ms)]));
        broker.script.command(&format!("config streams.initial.rebalance.delay.ms={group_ms}"));
        assert_eq!(broker.join("A", "pA").is_empty(), is_held, "{broker_ms} {group_ms}");
    }
}

#[test]
fn first_assignment_uses_the_topics_created_during_the_hold() {
    let mut broker = Broker::new(config(&[("group.streams.initial.rebalance.delay.ms", "500")]));
    broker.script.command("topology 0: source=in changelog=store");
    assert_eq!(broker.join("A", "pA instance=a endpoint=h:1"), NOTHING);
    broker.script.command("create-topics");
    assert_eq!(broker.wait(500), ["A: 3; A{0:[0,1]} S{} W{}; eie 1 [h:1 in[0,1] |]"]);
}

#[test]
fn member_without_tasks_gets_empty_task_lists_and_the_current_status() {
    let mut broker = Broker::dev();
    assert_eq!(broker.join("A", "pA"), NOTHING);
    broker.script.command("topic in gone");
    assert_eq!(broker.wait(100), [r#"A: 3; A{} S{} W{}; st[1 "Source topics in are missing."]; eie 0 []"#]);
}

#[test]
fn retry_replaces_the_held_join() {
    for options in ["pA", "pA instance=a"] {
        let mut broker = Broker::dev();
        assert_eq!(broker.join("A", options), NOTHING);
        assert_eq!(broker.join("A", options), [format!("A: {DELAYED}")]);
        assert_eq!(broker.wait(100), ["A: 2; A{0:[0,1]} S{} W{}; eie 0 []"]);
    }
}

#[test]
fn instance_id_stays_protected_during_and_after_the_hold() {
    let mut broker = Broker::dev();
    assert_eq!(broker.join("A", "pA instance=a"), NOTHING);
    assert!(broker.join("B", "pB instance=a")[0].starts_with("B: UNRELEASED_INSTANCE_ID"));
    assert!(broker.heartbeat("A", 7, "")[0].starts_with("A: FENCED_MEMBER_EPOCH"));
    assert_eq!(broker.wait(100), ["A: 2; A{0:[0,1]} S{} W{}; eie 0 []"]);
    assert!(broker.join("B", "pB instance=a")[0].starts_with("B: UNRELEASED_INSTANCE_ID"));
}

#[test]
fn member_that_leaves_during_the_hold_stays_away() {
    let mut broker = Broker::dev();
    broker.join("A", "pA");
    broker.join("B", "pB");
    assert_eq!(broker.heartbeat("A", -1, ""), [format!("A: {DELAYED}"), "A: -1; -".to_owned()]);
    assert_eq!(broker.wait(100), ["B: 4; A{0:[0,1]} S{} W{}; eie 0 []"]);
    assert_eq!(broker.members(), ["B"]);
}

#[test]
fn static_member_that_leaves_temporarily_is_replaced_during_the_hold() {
    for successor in ["A", "B"] {
        let mut broker = Broker::dev();
        broker.join("A", "pA instance=a");
        assert_eq!(broker.heartbeat("A", -2, "instance=a"), [format!("A: {DELAYED}"), "A: -2; -".to_owned()]);
        assert_eq!(broker.join(successor, "pA instance=a"), NOTHING);
        assert_eq!(broker.wait(100), [format!("{successor}: 2; A{{0:[0,1]}} S{{}} W{{}}; eie 0 []")]);
        assert_eq!(broker.members(), [successor]);
    }
}

#[test]
fn held_join_gets_a_durable_response_after_its_session_expired_and_its_group_was_deleted() {
    let mut broker = Broker::dev();
    broker.join("A", "pA instance=a");
    let harness = &mut broker.script.harness;
    let (join_lsn, _) = *harness.log.last().unwrap();
    let expiration = harness.soft.expire_session(&"g".into(), &"A".into()).unwrap();
    assert!(harness.input(expiration).replies.is_empty());
    assert_eq!(broker.wait(0), NOTHING);
    assert!(broker.script.command("delete").contains("g NONE"));
    assert_eq!(broker.wait(100), [format!("A: {DELAYED}")]);
    assert!(broker.required_lsn >= join_lsn);
    assert_eq!(broker.script.harness.coordinator.group_count(), 0);
}

#[test]
fn shutdown_request_reaches_a_held_member() {
    let mut broker = Broker::dev();
    broker.join("A", "pA");
    broker.join("B", "pB");
    broker.heartbeat("B", -1, "shutdown");
    assert!(broker.wait(100)[0].contains("member B encountered a fatal error"));
}

#[test]
fn static_member_can_retry_after_a_restart_has_dropped_its_held_join() {
    let mut broker = Broker::dev();
    broker.join("A", "pA instance=a");
    broker.script.command("restart");
    assert_eq!(broker.join("A", "pA instance=a"), ["A: 2; A{0:[0,1]} S{} W{}; eie 0 []"]);
    assert!(broker.join("B", "pB instance=a")[0].starts_with("B: UNRELEASED_INSTANCE_ID"));
}

#[test]
fn reset_after_a_panic_fails_the_held_joins_of_its_group() {
    let mut broker = Broker::dev();
    broker.join("A", "pA");
    broker.script.command("group other");
    broker.join("B", "pB");
    let harness = &mut broker.script.harness;
    let failed = Coordinator::reset(
        &harness.coordinator,
        &mut harness.soft,
        &mut harness.env,
        crate::coordinator::Scope { group: Some("g".into()), meter: None },
    );
    assert_eq!(failed, [ReplyTo(1)]);
    assert_eq!(broker.wait(100), ["B: 2; A{0:[0,1]} S{} W{}; eie 0 []"]);
}

#[test]
fn number_of_held_joins_is_limited() {
    let mut broker = Broker::dev();
    broker.script.harness.env.limits.soft_bytes = 21_000;
    for number in 0..=10 {
        broker.script.group = format!("g{number}");
        let (version, request) = broker.script.request("A", 0, &[]);
        let (_, result) = broker.script.harness.send(version, request, Input::StreamsGroupJoin);
        assert_eq!(result.replies.len(), usize::from(number == 10));
    }
}
