//! Differential test against Java's Avro library: on random pairs of schemas, the registry accepts the same schemas,
//! prints them alike and gives the same compatibility verdicts.

use std::collections::BTreeMap;

use crate::toolchains::java;

/// The outcomes that the random pairs must cover.
const OUTCOMES: &[&str] = &[
    "invalid",
    "compatible",
    "FIXED_SIZE_MISMATCH",
    "MISSING_ENUM_SYMBOLS",
    "MISSING_UNION_BRANCH",
    "NAME_MISMATCH",
    "READER_FIELD_MISSING_DEFAULT_VALUE",
    "TYPE_MISMATCH",
];

#[test]
fn printed_schemas_and_verdicts_equal_those_of_javas_avro() {
    let setting = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let seed = setting("STREAMKEEPER_SEED", "1");
    let pairs = setting("STREAMKEEPER_SCHEMA_PAIRS", "500");
    eprintln!("STREAMKEEPER_SEED={seed}");
    let mut program = java("4.4.0", "streamkeeper.AvroPairs");
    let registry = super::start();
    let output = program.args([&registry.url(), &seed, &pairs]).output().expect("java starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}\n{stderr}", output.status);
    let counts: BTreeMap<String, u64> = serde_json::from_slice(&output.stdout).expect("the program prints its counts");
    eprintln!("{counts:#?}");
    assert_eq!(counts.get("differences"), None, "{stderr}");
    assert_eq!(counts.get("pairs").map(u64::to_string), Some(pairs));
    for outcome in OUTCOMES {
        assert!(counts.contains_key(*outcome), "no pair had the outcome {outcome}; use more pairs");
    }
}
