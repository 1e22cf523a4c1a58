//! Tests that time and stack stay bounded.

use std::fmt::Write;

use super::{DRAFT_2020, JsonSchema, Language, parse_with, rejection, schema};
use crate::{DEPTH_MAX, INCOMPATIBILITIES_MAX};

fn on_small_stack(test: fn()) {
    std::thread::Builder::new().stack_size(2 << 20).spawn(test).unwrap().join().unwrap();
}

fn nested(open: &str, innermost: &str, close: &str, depth: usize) -> String {
    format!("{}{innermost}{}", open.repeat(depth), close.repeat(depth))
}

/// A schema with `length` definitions. Each is `link`, with `NEXT` replaced by a reference to the next one.
fn chain(link: &str, last: &str, length: usize) -> JsonSchema {
    let mut text = format!("{{{DRAFT_2020},'$ref':'#/d/0','d':[");
    for next in 1..=length {
        write!(text, "{},", link.replace("NEXT", &format!("{{'$ref':'#/d/{next}'}}"))).unwrap();
    }
    schema(&format!("{text}{last}]}}"))
}

#[test]
fn the_deepest_schema_and_record_fit_on_the_stack() {
    on_small_stack(|| {
        let text = |innermost| nested("{'type':['array','null'],'items':", innermost, "}", DEPTH_MAX - 1);
        let deep = schema(&text("{'type':'string','pattern':'((((((((((((((a)*)*)*)*)*)*)*)*)*)*)*)*)*)*'}"));
        assert_eq!(deep.normalized_text().len(), deep.text().len());
        assert_eq!(deep.incompatibilities(&deep), [""; 0]);
        assert_eq!(deep.incompatibilities(&schema(&text("{}"))).len(), 1);
        assert_eq!(rejection(&deep, &nested("[", "'a'", "]", DEPTH_MAX - 1)), "");
        assert!(parse_with(&text("{'type':1}"), &[]).unwrap_err().ends_with("must be a type name or a list of them"));
        assert!(parse_with(&text("{'not':{'not':{}}}"), &[]).unwrap_err().contains("nested more than"));
        assert!(deep.decode(nested("[", "1", "]", DEPTH_MAX).as_bytes()).is_ok());
        assert!(deep.decode(nested("[", "1", "]", 100_000).as_bytes()).unwrap_err().0.contains("nested more than"));
    });
}

#[test]
fn long_chains_of_references_do_not_overflow_the_stack() {
    on_small_stack(|| {
        assert!(rejection(&chain("NEXT", "{'type':'null'}", 5000), "1").contains("expected null"));
        for link in ["{'properties':{'a':NEXT}}", "{'items':NEXT}", "{'oneOf':[NEXT]}", "{'dependencies':{'a':NEXT}}"] {
            let long = chain(link, "{'type':'null'}", 1000);
            assert!(long.incompatibilities(&long).concat().contains("nested subschemas"), "{link}");
        }
        let record = format!("{{'a':{}}}", nested("[", "1", "]", DEPTH_MAX - 1));
        for keywords in ["'oneOf':[NEXT]", "'if':NEXT", "'dependencies':{'a':NEXT}", "'allOf':[{'const':1},NEXT]"] {
            let link = format!("{{'anyOf':[{{'const':1}},{{{keywords}}},NEXT],'unevaluatedItems':true}}");
            assert!(rejection(&chain(&link, "true", 500), &record).contains("nested subschemas"), "{keywords}");
        }
        for keywords in ["'not':{'$ref':'#'}", "'dependencies':{'a':{'$ref':'#'}}"] {
            let cycle = schema(&format!("{{{keywords}}}"));
            assert!(rejection(&cycle, "{'a':1}").contains("nested subschemas"), "{keywords}");
            assert_eq!(cycle.incompatibilities(&cycle), [""; 0]);
        }
    });
}

#[test]
fn exponentially_many_paths_are_compared_once_or_rejected() {
    let shared = |last| chain("{'properties':{'a':NEXT,'b':NEXT}}", last, 100);
    assert_eq!(shared("{'type':'integer'}").incompatibilities(&shared("{'type':'number'}")).len(), 1);
    assert!(rejection(&chain("{'allOf':[NEXT,NEXT]}", "true", 100), "1").contains("too many steps"));
}

#[test]
fn large_unions_are_compared_within_the_budget_or_rejected() {
    let union = |values: std::ops::Range<u32>| {
        let alternatives: Vec<_> = values.map(|value| format!("{{'const':{value}}}")).collect();
        schema(&format!("{{'oneOf':[{}]}}", alternatives.join(",")))
    };
    assert_eq!(union(0..3001).incompatibilities(&union(0..3000)), [""; 0]);
    assert_eq!(union(0..1).incompatibilities(&union(1..500)).len(), INCOMPATIBILITIES_MAX);
    assert!(union(0..1000).incompatibilities(&union(1000..2000)).concat().starts_with("SCHEMA_TOO_COMPLEX"));
}

#[test]
fn values_that_many_subschemas_share_count_each_time() {
    let references: Vec<_> = (1..100).map(|depth| format!("{{'$ref':'#/a{}'}}", "/const".repeat(depth))).collect();
    let shared = nested("{'const':", &format!("'{}'", "x".repeat(400_000)), "}", 100);
    let error = parse_with(&format!("{{'anyOf':[{}],'a':{shared}}}", references.join(",")), &[]).unwrap_err();
    assert_eq!(error, "the subschemas and enum values take more than 32 MiB when parsed");
}
