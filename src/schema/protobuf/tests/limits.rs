//! Tests of the limits on depth and size. They run on a test thread's stack of 2 MiB.

use prost_reflect::prost::encoding::bytes;
use streamkeeper_batch::schema::DEPENDENCIES_MAX;

use super::super::decode::MESSAGE_DEPTH_MAX;
use super::super::literal::OPTION_DEPTH_MAX;
use super::*;

fn nest(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    bytes::encode(number, &content.to_vec(), &mut encoded);
    encoded
}

fn repeat(count: usize, item: impl Fn(usize) -> String) -> String {
    (1..=count).map(item).collect()
}

type Wrap = fn(&[u8]) -> Vec<u8>;

const RECURSIVE_OPTION: &str = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; }
    extend google.protobuf.MessageOptions { optional R o = 1000; }";

#[test]
fn nesting_of_a_schema_is_limited() {
    let text = |messages, path, values| {
        let option = format!("option (o){} = {{ {} }};", ".r".repeat(path), nest("r {", "", "}", values - 1));
        RECURSIVE_OPTION.to_owned() + &nest("message M {", &option, "}", messages)
    };
    let deepest = parse(&text(31, 0, OPTION_DEPTH_MAX));
    assert_stable(&deepest);
    assert_eq!(parse(&serialized(&deepest)).text(), deepest.text());
    for path in [OPTION_DEPTH_MAX - 1, 10_000] {
        let schema = parse_with(&text(31, path, OPTION_DEPTH_MAX), &[]);
        assert_eq!(schema.inspect(assert_stable).is_ok(), path < OPTION_DEPTH_MAX);
    }
    assert!(error(&text(10_000, 0, 1)).contains("nest"));
    assert!(error(&text(1, 0, 10_000)).contains("nested more than 32 levels"));
}

#[test]
fn nesting_of_a_descriptor_is_limited() {
    let base = BASE64_STANDARD.decode(serialized(&parse(RECURSIVE_OPTION))).unwrap();
    let name = field(1, b"M");
    for (messages, values) in [(98, 0), (1000, 0), (0, 98), (0, 1000), (30, 98)] {
        let value = (0..values).fold(Vec::new(), |inner, _| field(1, &inner));
        let innermost = [name.clone(), field(7, &field(1000, &value))].concat();
        let message = (0..messages).fold(innermost, |inner, _| [name.clone(), field(3, &inner)].concat());
        let error = error(&BASE64_STANDARD.encode([base.clone(), field(4, &message)].concat()));
        assert!(error.contains("nest") || error.contains("recursion"), "{error}");
    }
}

#[test]
fn long_tokens_do_not_overflow_the_stack() {
    let long = "é".repeat(20_000);
    let schema = parse(&format!("option java_package = '{long}'; option a = {{ # {long}\n b: 1 }};"));
    assert!(schema.normalized_text().contains(&long));
}

#[test]
fn longest_chain_of_imports_loads() {
    let files: Vec<_> = (0..DEPENDENCIES_MAX).map(|n| (n.to_string(), format!("import '{}';", n + 1))).collect();
    let mut files: Vec<_> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    files.last_mut().unwrap().1 = "message Last {}";
    assert_eq!(parse_with("import '0';", &files).unwrap().linked.parent_pool().files().len(), DEPENDENCIES_MAX + 1);
}

#[test]
fn input_that_would_multiply_is_rejected() {
    let cases = [
        (format!("package {}a;", "a . ".repeat(1000)), "longer than 512 bytes"),
        (nest(&format!("message {} {{", "M".repeat(200)), "", "}", 3), "longer than 512 bytes"),
        (format!("message M {{ extensions {} 99 [a = 1]; }}", repeat(20, |n| format!("{n},"))), "share their options"),
        (format!("message M {{ {} }}", repeat(1001, |n| format!("reserved {n};"))), "more than 1000"),
        (format!("extend M {{ {} }}", repeat(8000, |n| format!("optional M f{n} = {n};"))), "too many declarations"),
        (format!("option a = {{ {} }};", nest("a {", &"a:1 ".repeat(70_000), "}", 30)), "when printed"),
    ];
    for (text, expected) in cases {
        let error = error(&text);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn nesting_of_a_record_is_limited() {
    let schema = parse(&proto3(
        "import 'google/protobuf/any.proto'; message M { M m = 1; map<bool, M> map = 2; google.protobuf.Any any = 3; }",
    ));
    let wrappers: [(usize, Wrap); 3] = [
        (1, |inner| field(1, inner)),
        (1, |inner| field(2, &field(2, inner))),
        (2, |inner| field(3, &[field(1, b"/M"), field(2, inner)].concat())),
    ];
    for (levels, wrap) in wrappers {
        let decode = |depth| schema.decode(&[vec![0], (0..depth).fold(Vec::new(), |inner, _| wrap(&inner))].concat());
        let deepest = (MESSAGE_DEPTH_MAX - 1) / levels;
        decode(deepest).unwrap();
        assert!(decode(deepest + 1).unwrap_err().0.contains("nested more than 100 levels"));
    }
    assert!(schema.decode(&[vec![0], vec![0x7b; 100_000]].concat()).is_err());
    for (open, close) in [(r#"{"m":"#, "}"), (r#"{"any":{"m":"#, r#","@type":"type.googleapis.com/M"}}"#)] {
        let encode = |depth| schema.encode(&nest(open, "{}", close, depth), None);
        encode(126 / open.matches('{').count()).unwrap();
        assert!(encode(10_000).unwrap_err().0.contains("recursion limit"));
    }
}
