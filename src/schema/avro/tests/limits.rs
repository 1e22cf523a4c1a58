//! Hostile input is rejected within bounded stack, time and memory.

use super::*;
use crate::{DEPTH_MAX, INCOMPATIBILITIES_MAX};

/// Runs a test on the stack size of the runtime's threads, whatever `RUST_MIN_STACK` says.
fn on_small_stack(test: fn()) {
    std::thread::Builder::new().stack_size(2 << 20).spawn(test).unwrap().join().unwrap();
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

/// A record that has two fields of the same type at each of `levels` levels, and so expands exponentially.
fn doubling(levels: usize) -> String {
    (1..=levels).fold(record("R0", ""), |inner, level| {
        let second = format!("{{'name':'b','type':'R{}','default':{{}}}}", level - 1);
        record(&format!("R{level}"), &format!("{{'name':'a','type':{inner},'default':{{}}}},{second}"))
    })
}

#[test]
fn all_operations_work_at_the_maximum_depth() {
    on_small_stack(|| {
        let nested = |depth| "{'type':'array','items':".repeat(depth) + "'int'" + &"}".repeat(depth);
        let deepest = schema(&nested(DEPTH_MAX));
        assert_eq!(deepest.normalized_text(), json(&nested(DEPTH_MAX)));
        assert_eq!(deepest.incompatibilities(&deepest), [""; 0]);
        let value = "[".repeat(DEPTH_MAX) + "1" + &"]".repeat(DEPTH_MAX);
        assert_eq!(deepest.decode(&deepest.encode(&value, None).unwrap()), Ok(value));
        assert_fails(parse_with(&nested(DEPTH_MAX + 1), &[]), "nested more than");
    });
}

#[test]
fn recursive_records_are_limited_in_depth() {
    on_small_stack(|| {
        let list = schema(&with_field("['null','R']"));
        let payload = |depth| [vec![2; depth - 1], vec![0]].concat();
        assert_eq!(list.encode(&list.decode(&payload(DEPTH_MAX)).unwrap(), None), Ok(payload(DEPTH_MAX)));
        assert_fails(list.decode(&payload(DEPTH_MAX + 1)), "nested more than");
        let endless = schema(&with_field("['R'],'default':{}"));
        assert_fails(endless.validate(), "invalid default");
        assert_fails(endless.encode("{}", None), "nested more than");
        assert_fails(schema(&with_field("'R'")).decode(b""), "nested more than");
    });
}

#[test]
fn chains_of_references_count_as_nesting() {
    on_small_stack(|| {
        let link = |index: usize| record(&format!("R{index}"), &format!("{{'name':'f','type':'R{}'}}", index + 1));
        let forward = format!("[{},{}]", joined(2000, link), record("R2000", ""));
        assert_fails(parse_with(&forward, &[]), "when each type is written out");
        let chain: Vec<_> = [record("R999", "")].into_iter().chain((0..999).rev().map(link)).collect();
        let chain: Vec<_> = chain.iter().map(String::as_str).collect();
        assert_fails(parse_with("'R0'", &chain), "when each type is written out");
        assert!(parse_with("'R940'", &chain).is_ok());
    });
}

#[test]
fn cycles_of_different_lengths_end_the_check() {
    on_small_stack(|| {
        let cycle = |length: usize| {
            let wrap = |inner, index| record(&format!("n{index}.R"), &format!("{{'name':'f','type':{inner}}}"));
            schema(&(0..length).rev().fold("'n0.R'".to_owned(), wrap))
        };
        assert_eq!(cycle(7).incompatibilities(&cycle(8)), [""; 0]);
        assert!(cycle(59).incompatibilities(&cycle(60))[0].starts_with("TOO_COMPLEX"));
    });
}

#[test]
fn the_work_of_a_check_is_bounded() {
    let union = |last| {
        let fields = format!("{{'name':'{}{last}','type':'int'}}", "f".repeat(4000));
        schema(&format!("[{}]", joined(300, |index| record(&format!("n{index}.R"), &fields))))
    };
    assert!(union('a').incompatibilities(&union('b'))[0].starts_with("TOO_COMPLEX"));
}

#[test]
fn exponentially_large_values_are_rejected() {
    let doubling = schema(&doubling(60));
    assert_eq!(doubling.incompatibilities(&doubling), [""; 0]);
    assert_fails(doubling.validate(), "too many values");
    assert_fails(doubling.encode("{}", None), "too large or complex");
}

#[test]
fn the_search_for_union_branches_is_bounded() {
    let inner = record("B", "{'name':'f','type':['A','B']}");
    let twins = schema(&record("A", &format!("{{'name':'f','type':['A',{inner}]}}")));
    assert_fails(twins.encode(&json(&("{'f':".repeat(60) + "1" + &"}".repeat(60))), None), "too large or complex");
}

#[test]
fn values_of_zero_bytes_are_limited_by_the_size_of_their_json() {
    let nulls = schema("{'type':'array','items':'null'}");
    assert_fails(nulls.decode(b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00"), "bytes as JSON");
    let long_names = doubling(60).replace("'name':'b'", &format!("'name':'{}'", "b".repeat(4000)));
    assert_fails(schema(&long_names).decode(b""), "bytes as JSON");
}

#[test]
fn a_long_namespace_cannot_multiply() {
    let aliases = joined(200, |index| format!("'A{index}'"));
    let text = format!("{{'type':'fixed','name':'{}.F','size':1,'aliases':[{aliases}]}}", "n".repeat(100_000));
    assert_fails(parse_with(&text, &[]), "the full names of the types take more than");
}

#[test]
fn the_number_of_messages_is_limited() {
    let wide = schema(&record("R", &joined(500, |index| format!("{{'name':'f{index}','type':'int'}}"))));
    assert_eq!(wide.incompatibilities(&schema(&record("R", ""))).len(), INCOMPATIBILITIES_MAX);
}
