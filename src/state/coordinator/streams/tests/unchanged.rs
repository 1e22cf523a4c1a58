//! Tests the fast path for heartbeats that change nothing. Whenever it is taken, it compares itself with the full path.

use streamkeeper_base::types::{Authorizer, Rng};

use super::Script;
use crate::coordinator::harness::config;
use crate::coordinator::streams::heartbeat::unchanged::try_decide;
use crate::{ReplyTo, RequestContext};

/// The words of a heartbeat that repeats what the member was last sent.
fn plain_heartbeat(script: &Script, member: &str) -> Option<(i32, String)> {
    let epoch = script.harness.coordinator.streams_group("g")?.current.get(member)?.member_epoch;
    let endpoint_epoch = script.harness.soft.streams.get("g").map_or(0, |soft| soft.endpoint_epoch);
    Some((epoch, format!("eie={endpoint_epoch}")))
}

fn takes_fast_path(script: &mut Script, member: &str, epoch: i32, words: &str) -> bool {
    let (version, request) = script.request(member, epoch, &words.split_whitespace().collect::<Vec<_>>());
    let harness = &mut script.harness;
    let context = RequestContext {
        to: ReplyTo(0),
        version,
        client_id: harness.client_id.as_str().into(),
        client_host: "/127.0.0.1".into(),
        authorizer: Authorizer::default(),
        connection: None,
        principal: None,
        may_reset_offsets: false,
        request,
    };
    try_decide(&harness.coordinator, &mut harness.soft, &harness.env, &context).is_some()
}

#[test]
fn stable_member_takes_the_fast_path_until_the_metadata_changes() {
    let mut script = Script::new();
    for line in ["topic in 2", "J A pA", "H A 2"] {
        script.command(line);
    }
    assert!(takes_fast_path(&mut script, "A", 2, ""));
    script.command("commit A 2 in:0");
    assert!(takes_fast_path(&mut script, "A", 2, ""));
    script.command("topic in +3");
    assert!(!takes_fast_path(&mut script, "A", 2, ""));
}

#[test]
fn fast_path_agrees_with_the_full_path_in_random_histories() {
    const EVENTS: [&str; 16] = [
        "J A pA offsets=",
        "J B pB endpoint=b:1",
        "J C pC instance=c tags=zone:1",
        "L A",
        "L B",
        "L C -2 instance=c",
        "topic in 2",
        "topic in gone",
        "create-topics",
        "fail-topics full",
        "config streams.num.standby.replicas=1",
        "config streams.heartbeat.interval.ms=6000",
        "config streams.rack.aware.assignment.tags=zone",
        "config streams.assignor.name=highly_available",
        "wait 20000",
        "restart",
    ];
    const VARIATIONS: [&str; 9] =
        ["v=0", "own", "eie=7", "instance=c", "process=other", "endpoint=x:2", "timeout=5", "offsets=", "shutdown"];
    let mut fast_count = 0;
    for seed in 0..150 {
        let mut rng = Rng::from_seed(seed);
        let mut below = |count: usize| usize::try_from(rng.below(count as u64)).unwrap();
        let mut script = Script::with_config(config(&[
            ("group.streams.initial.rebalance.delay.ms", "0"),
            ("group.streams.assignment.interval.ms", "0"),
            ("group.streams.topology.description.plugin.class", "embedded"),
        ]));
        script.checks_store = false;
        for line in ["topic in 2", "topology 0: source=in changelog=log", "J A pA offsets=", "create-topics"] {
            script.command(line);
        }
        for _ in 0..150 {
            let member = ["A", "B", "C"][below(3)];
            let mut heartbeat = plain_heartbeat(&script, member);
            if heartbeat.is_some() && below(8) == 0 {
                heartbeat = None;
            }
            match heartbeat {
                Some((epoch, mut words)) if epoch > 0 => {
                    if below(8) == 0 {
                        words = format!("{words} {}", VARIATIONS[below(VARIATIONS.len())]);
                    }
                    fast_count += usize::from(takes_fast_path(&mut script, member, epoch, &words));
                    script.command(&format!("H {member} {epoch} {words}"));
                }
                _ if below(3) == 0 => {
                    let event = EVENTS[below(EVENTS.len())];
                    let has_topic = script.harness.env.image.topic("in").is_some();
                    if event != if has_topic { "topic in 2" } else { "topic in gone" } {
                        script.command(event);
                    }
                }
                _ => {}
            }
        }
    }
    assert!(fast_count > 500, "only {fast_count} heartbeats took the fast path");
}
