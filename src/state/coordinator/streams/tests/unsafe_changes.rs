//! Tests which topology changes `when-empty` rejects as unsafe, the same check of a first topology, and the
//! override.

use streamkeeper_base::types::Lsn;

use super::Script;
use super::explain::{details, run};

const UNSAFE: &str = "STREAMS_INVALID_TOPOLOGY The changed topology may lose or mix data.";

/// Each line has the old topology, the new one, topics with their start, committed and end offsets, and the hazards.
/// `$` starts a generated name, and `@` is a subtopology that feeds the repartition topic `r`.
const CASES: &str = "
    0: source=in changelog=a | 0: source=in changelog=a,b | a 0 0 9 | none
    0: source=in changelog=a | 0: source=in changelog=$1,a | a 0 0 9 | none
    0: source=in changelog=$1 | 0: source=in changelog=$1,b | $1 0 0 9 | none
    0: source=in changelog=$1 | @ changelog=$1 1: repartition=r changelog=b | $1 0 0 9 | none
    0: source=in changelog=$1 | 0: source=in changelog=$1 1: source=t sink=$6 2: repartition=$6 changelog=$5 | $1 0 0 9 | none
    0: source=in changelog=a | 0: source=in,t changelog=a | a 0 0 9 | none
    0: source=in changelog=a | 0: source=t 1: source=in changelog=a | a 0 0 9 | none
    0: source=in changelog=a 1: source=t | 0: source=in changelog=a | a 0 0 9 t 0 5 9 | none
    0: source=in 1: source=t changelog=t | 0: source=t changelog=t 1: source=in | t 0 9 9 | none
    0: source=t | 0: source=t changelog=t | t 0 5 9 | none
    0: source=in | 0: source=in changelog=t | t 0 0 0 | none
    0: source=in changelog=a | 0: source=in changelog=b | a 9 9 9 | none
    0: source=t changelog=t | 0: source=t changelog=a | t 0 0 9 | none
    0: source=in changelog=a | 0: source=in changelog=a+segment.ms=9 | a 0 0 9 | none
    @ 1: repartition=r | 0: source=in | r 2 9 9 | none
    @ 1: repartition=r changelog=a | 0: source=in,t sink=r 1: repartition=r changelog=a,b | a 0 0 9 r 0 5 9 | none
    0: source=in changelog=a,b | 0: source=in changelog=a | b 0 0 9 | Dropped b
    0: source=in changelog=a | 0: source=in changelog=b | a 0 0 9 | Dropped a
    0: source=t changelog=t | 0: source=t changelog=a | t 5 5 9 | Dropped t
    0: source=t changelog=a | 0: source=t changelog=t | a 0 0 9 t 0 9 9 | Dropped a
    0: source=in changelog=$1 | 0: source=in changelog=$1,$3 | $1 0 0 9 | Renumbered $1
    0: source=in changelog=$1,$3 | 0: source=in changelog=$1 | $1 0 0 9 | Renumbered $1
    0: source=in changelog=$1 | @ changelog=$1 1: repartition=r changelog=$5 | $1 0 0 9 | Renumbered $1
    0: source=in changelog=a | @ 1: repartition=r changelog=a | a 0 0 9 | Rerouted a
    0: source=in changelog=a | @ repartition=r changelog=a | a 0 0 9 | Rerouted a
    0: source=in,t changelog=a | 0: source=t changelog=a | a 0 0 9 | Rerouted a
    0: source=in changelog=a | 0: source=t changelog=a | a 0 0 9 | Rerouted a
    @ 1: repartition=r changelog=a | 0: source=in sink=g 1: repartition=g changelog=a | a 0 0 9 | Rerouted a
    @ 1: repartition=r sink=g 2: repartition=g changelog=a | 0: source=t sink=r 1: repartition=r sink=g 2: repartition=g changelog=a | a 0 0 9 | Rerouted a
    0: source=in changelog=a+cleanup.policy=compact | 0: source=in changelog=a | a 0 0 9 | Reconfigured a
    0: source=in changelog=a | 0: source=in changelog=a+cleanup.policy=compact | a 0 0 0 | Reconfigured a
    0: source=in changelog=a+retention.ms=1 | 0: source=in changelog=a+retention.ms=2 | a 0 0 9 | Reconfigured a
    0: source=in | 0: source=in changelog=a | a 0 0 9 | Leftover a
    0: source=in | @ 1: repartition=r | r 0 5 9 | Leftover r
    @ 1: repartition=r | 0: source=in | r 2 5 9 | Unread { lag: 4 } r
    @ 1: repartition=r | 0: source=in | r 2 12 9 | Unread { lag: 7 } r
    0: source=in sink=$2 1: repartition=$2 | 0: source=in sink=$2,$9 1: repartition=$2 2: repartition=$9 | $2 0 5 9 | Unread { lag: 4 } $2
    @ 1: repartition=r changelog=a | @ changelog=a 1: repartition=r | r 0 5 9 | Rerouted a
    @ changelog=a 1: repartition=r | @ 1: repartition=r changelog=a | r 0 5 9 | Rerouted a
    @ 1: source=t repartition=r changelog=a | @ 1: repartition=r 2: source=t changelog=t | r 0 5 9 | Dropped a, Unread { lag: 4 } r
    @ 1: repartition=r 2: source=t changelog=a | @ 1: source=t repartition=r changelog=t | r 0 5 9 | Dropped a, Unread { lag: 4 } r";

/// Returns a group in which member A runs `old`. Later joins offer `new`.
fn running(old: &str, new: &str) -> Script {
    let mut script = Script::new();
    run(&mut script, "topic in 1\ntopic t 1\nconfig streams.topology.updates=when-empty");
    run(&mut script, &format!("topology {old}\nJ A pA\ncreate-topics\ntopology {new}"));
    script
}

/// Member B joins while the partitions have these offsets. A committed offset may be `none`. Returns the response.
fn join(script: &mut Script, offsets: &str) -> String {
    for words in offsets.split(' ').collect::<Vec<_>>().chunks(4) {
        let [start, end] = [1, 3].map(|index| words[index].parse().unwrap());
        let committed = (words[2] != "none").then(|| words[2].parse().unwrap());
        script.harness.topic_offsets.add_partition(&words[0].into(), start..end, committed);
    }
    script.command("J B pB").to_owned()
}

fn is_accepted(script: &Script) -> bool {
    script.streams_group().members.contains_key("B")
}

#[test]
fn change_is_accepted_only_if_all_data_keeps_its_place() {
    for case in CASES.trim().replace('$', "g-STORE-000000000").replace('@', "0: source=in sink=r").lines() {
        let [old, new, offsets, expected] = case.split(" | ").collect::<Vec<_>>()[..] else { panic!("{case}") };
        let mut script = running(old, new);
        script.command("L A");
        let is_unsafe = expected != "none";
        assert_eq!(join(&mut script, offsets).contains(UNSAFE), is_unsafe, "{case}");
        assert_eq!(is_accepted(&script), !is_unsafe, "{case}");
        let group = details(&script);
        let hazards = group.topology_changes[0].diff.hazards.first.iter();
        let found: Vec<_> = hazards.map(|hazard| format!("{:?} {}", hazard.kind, hazard.topic)).collect();
        assert_eq!(found.join(", "), if is_unsafe { expected } else { "" }, "{case}");
    }
}

#[test]
fn hazards_of_a_large_topology_are_bounded() {
    let stores: Vec<String> = (0..500).map(|index| format!("s{index}")).collect();
    let old = format!("0: source=in sink=r 1: repartition=r changelog={}", stores.join(","));
    let mut script = running(&old, "0: source=in");
    assert!(join(&mut script, "r 0 5 9").contains(UNSAFE));
    let group = details(&script);
    let hazards = &group.topology_changes[0].diff.hazards;
    assert_eq!((hazards.first.len(), hazards.omitted_count), (200, 301));
}

/// Returns a broker without a group, on which the changelog `a` exists.
fn without_group() -> Script {
    let mut script = Script::new();
    run(&mut script, "topic in 1\ntopic t 1\ntopic a 1\ntopology 0: source=in,t changelog=a,t");
    script
}

#[test]
fn first_topology_is_rejected_if_it_would_add_its_input_to_leftover_state() {
    for (offsets, is_safe) in [
        ("in 0 none 9 a 0 none 9", false),
        ("in 0 5 9 a 0 none 9", true),
        ("in 9 none 9 a 0 none 9", true),
        ("in 0 none 9 a 0 none 0 t 0 none 9", true),
    ] {
        let mut script = without_group();
        let response = join(&mut script, offsets);
        assert_eq!(
            response.contains("no committed offsets, but its internal topic a has records"),
            !is_safe,
            "{offsets}"
        );
        assert_eq!(script.harness.coordinator.streams_group("g").is_some(), is_safe, "{offsets}");
    }
}

#[test]
fn first_topology_is_accepted_with_leftover_repartition_records() {
    let mut script = Script::new();
    run(&mut script, "topic in 1\ntopic r 1\ntopic a 1\ntopology 0: source=in sink=r 1: repartition=r changelog=a");
    join(&mut script, "in 0 none 9 r 0 none 9 a 0 none 0");
    assert!(script.harness.coordinator.streams_group("g").is_some());
}

#[test]
fn override_accepts_a_first_topology_on_one_state() {
    let mut script = without_group();
    let rejection = join(&mut script, "in 0 none 9 a 0 none 9");
    let setting = rejection.split(' ').find(|word| word.contains("override=")).unwrap();
    script.command(&format!("config {setting}"));
    assert!(join(&mut script, "in 0 none 9 a 0 none 10").contains("STREAMS_INVALID_TOPOLOGY"));
    join(&mut script, "in 0 none 20 a 0 none 9");
    assert!(is_accepted(&script));
}

/// Tries every way to regroup two repartition topics and a store.
#[test]
fn unread_records_never_meet_or_leave_an_existing_store() {
    // Each layout says whether `r` is in the store's subtopology.
    let layouts = [
        ("1: repartition=r 2: repartition=g changelog=a", false),
        ("1: repartition=g changelog=a 2: repartition=r", false),
        ("changelog=a 1: repartition=g,r", false),
        ("changelog=a 1: repartition=g 2: repartition=r", false),
        ("1: repartition=g,r changelog=a", true),
        ("1: repartition=g 2: repartition=r changelog=a", true),
        ("1: repartition=r changelog=a 2: repartition=g", true),
    ];
    let topology = |layout| format!("0: source=in sink=g,r {layout}");
    for (old, fed_store) in layouts {
        for (new, _) in layouts.iter().filter(|(_, feeds_store)| *feeds_store != fed_store) {
            for (offsets, is_drained) in [("r 0 5 9", false), ("r 0 9 9", true)] {
                let mut script = running(&topology(old), &topology(new));
                script.command("L A");
                join(&mut script, offsets);
                assert_eq!(is_accepted(&script), is_drained, "{old} | {new} | {offsets}");
            }
        }
    }
}

#[test]
fn override_from_a_running_group_matches_one_change_once() {
    let (old, new) = ("0: source=in changelog=a", "0: source=in changelog=b");
    let mut script = running(old, new);
    let rejection = join(&mut script, "a 0 0 5 in 0 5 9");
    assert!(rejection.contains(UNSAFE), "{rejection}");
    let setting = rejection.split(' ').find(|word| word.contains("override=")).unwrap();
    run(&mut script, &format!("L A\nconfig {setting}\nrestart\ntopology 0: source=in changelog=c"));
    assert!(join(&mut script, "a 0 0 9 in 0 9 9").contains(UNSAFE));
    script.command(&format!("topology {new}"));
    join(&mut script, "a 0 0 9 in 0 9 9");
    assert!(is_accepted(&script));

    // The new version has committed nothing, so going back is safe.
    run(&mut script, &format!("L B\ntopology {old}"));
    join(&mut script, "a 0 0 9 in 0 9 9");
    assert!(!script.streams_group().is_empty());
    run(&mut script, &format!("L B\ntopology {new}"));
    assert!(join(&mut script, "a 0 0 12 in 0 12 12").contains(UNSAFE));
}

#[test]
fn override_matches_its_change_in_any_order() {
    let mut script = running("0: source=in changelog=a", "0: source=in changelog=b,c");
    script.command("L A");
    let rejection = join(&mut script, "a 0 0 9");
    let setting = rejection.split(' ').find(|word| word.contains("override=")).unwrap();
    run(&mut script, &format!("config {setting}\ntopology 0: source=in changelog=c,b"));
    join(&mut script, "a 0 0 9");
    assert!(!script.streams_group().is_empty());
}

#[test]
fn topics_of_both_topologies_are_inspected() {
    let script = running("0: source=in changelog=a", "0: source=in,t changelog=b");
    let (_, request) = script.request("B", 0, &[]);
    let inspected = script.harness.coordinator.topics_to_inspect(&script.harness.env, &request);
    assert_eq!(inspected, Some(["a", "b", "in", "t"].map(Into::into).into()));
}

#[test]
fn override_for_leftover_records_lapses_when_they_change() {
    for (offsets, is_valid) in [("a 0 0 9 in 0 7 9", true), ("a 0 0 10 in 0 5 9", false)] {
        let mut script = running("0: source=in", "0: source=in changelog=a");
        script.command("L A");
        let rejection = join(&mut script, "a 0 0 9 in 0 5 9");
        let setting = rejection.split(' ').find(|word| word.contains("override=")).unwrap();
        run(&mut script, &format!("config {setting}"));
        join(&mut script, offsets);
        assert_eq!(is_accepted(&script), is_valid, "{offsets}");
    }
}

#[test]
fn lag_is_judged_by_current_offsets_once_the_members_have_left() {
    let mut script = running("0: source=in sink=r 1: repartition=r", "0: source=in");
    assert!(join(&mut script, "r 0 5 9").contains("Waiting for the group's members"));
    script.command("L A");
    assert!(join(&mut script, "r 0 5 9").contains("a lag of 4"));
    script.harness.topic_offsets.group_lsn = Some(Lsn(1));
    assert!(join(&mut script, "r 0 5 5").contains("COORDINATOR_LOAD_IN_PROGRESS The group changed"));
    join(&mut script, "r 0 9 9");
    assert!(is_accepted(&script));
}

#[test]
fn changed_topology_has_the_size_limit_of_a_first_one() {
    let large = format!("0: source=in changelog=a+retention.ms={}", "0".repeat(20_000));
    let mut script = running("0: source=in", &large);
    script.command("L A");
    script.harness.env.limits.decision_bytes = 20_000;
    assert!(script.command("J B pB").contains("exceeds 20000 bytes"));
    assert!(details(&script).topology_changes.is_empty());
    script.harness.env.limits.decision_bytes = 40_000;
    script.command("J B pB");
    assert!(is_accepted(&script));
}

#[test]
fn older_epoch_is_a_change_like_any_other() {
    let mut script = running("epoch=1 0: source=t 1: source=in", "epoch=0 0: source=in");
    assert!(script.command("J B pB").contains("Waiting for the group's members"));
    script.command("L A");
    assert_eq!(script.command("J B pB"), "J B pB\n  4; A{0:[0]} S{} W{}; eie 0 []\n");
}
