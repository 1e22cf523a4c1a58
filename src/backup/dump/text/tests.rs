//! Tests of dump lines, and of version upgrades with a value that has three versions.

use streamkeeper_base::stored::envelope::{self, EnvelopeError};
use streamkeeper_base::stored::versions;

use super::*;
use streamkeeper_runtime::persist::Journaled;

#[derive(Serialize, Deserialize)]
struct LimitV1 {
    seconds: i32,
}

#[derive(Serialize, Deserialize)]
struct LimitV2 {
    millis: i64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Limit {
    millis: i64,
    owner: Option<String>,
}

impl From<LimitV1> for LimitV2 {
    fn from(old: LimitV1) -> Self {
        Self { millis: i64::from(old.seconds) * 1000 }
    }
}

impl From<LimitV2> for Limit {
    fn from(old: LimitV2) -> Self {
        Self { millis: old.millis, owner: None }
    }
}

streamkeeper_base::versions! { LimitV1 => LimitV2 => Limit; }

const KEY: Key = Key::Cluster;

/// The bytes that a release with `T` as its current struct writes.
fn stored<T: Versioned>(value: &T) -> Bytes {
    let Item::Put { value, .. } = Journaled(Lsn(7)).change(&KEY, Some(value)) else {
        panic!("an item with a value must be a put")
    };
    value
}

fn load<T: Versioned>(bytes: &[u8]) -> Result<T, PersistError> {
    Ok(envelope::decode(&KEY.encode(), bytes)?.value()?)
}

fn restore(version: u16, value: &str) -> Result<Bytes, String> {
    let line = format!(r#"{{"record":"Cluster","lsn":7,"version":{version},"value":{value}}}"#);
    let limit: Limit = versions::read(ParsedLine { key: &KEY, line: serde_json::from_str(&line).unwrap() })?;
    Ok(stored(&limit))
}

#[test]
fn every_earlier_version_loads_as_the_current_struct() {
    let owned = Limit { millis: 5, owner: Some("ann".into()) };
    assert_eq!(load::<Limit>(&stored(&LimitV1 { seconds: 3 })).unwrap(), Limit { millis: 3000, owner: None });
    assert_eq!(load::<Limit>(&stored(&LimitV2 { millis: 4 })).unwrap(), Limit { millis: 4, owner: None });
    assert_eq!(load::<Limit>(&stored(&owned)).unwrap(), owned);
}

#[test]
fn an_earlier_release_rejects_a_later_version() {
    let error = load::<LimitV2>(&stored(&Limit { millis: 5, owner: None })).err().unwrap();
    assert!(matches!(error, PersistError::Envelope(EnvelopeError::Newer { field: "version", got: 3, .. })), "{error}");
}

#[test]
fn a_dump_shows_an_earlier_version_as_the_current_one() {
    let line = Dumped(Lsn(7)).change(&KEY, Some(&load::<Limit>(&stored(&LimitV1 { seconds: 3 })).unwrap()));
    assert_eq!(line.unwrap(), r#"{"record":"Cluster","lsn":7,"version":3,"value":{"millis":3000,"owner":null}}"#);
}

#[test]
fn a_dump_of_an_earlier_release_is_restored_in_the_current_version() {
    assert_eq!(restore(1, r#"{"seconds":3}"#), Ok(stored(&Limit { millis: 3000, owner: None })));
    assert_eq!(restore(2, r#"{"millis":4}"#), Ok(stored(&Limit { millis: 4, owner: None })));
    assert_eq!(restore(1, r#"{"millis":4}"#), Err("Cluster: missing field `seconds`".to_owned()));
    for version in [0, 4] {
        assert_eq!(restore(version, "{}"), Err(format!("Cluster has unknown version {version}")));
    }
}

/// Pins the names and the order of the key fields, which must never change.
#[test]
fn a_line_of_each_record_type_round_trips() {
    for line in include_str!("lines.jsonl").lines() {
        let (key, value) = from_line(line).unwrap();
        assert_eq!(to_line(&key, &value).unwrap(), line);
    }
}

#[test]
fn the_checkpoint_cannot_be_restored() {
    let error = from_line(r#"{"record":"Checkpoint","lsn":7,"version":1,"value":0}"#).unwrap_err();
    assert_eq!(error, "unknown record type or missing key fields: Checkpoint");
}

#[test]
fn a_tombstone_is_rejected_where_a_value_is_required() {
    let error = read(&Key::ProducerIds.encode(), None).unwrap_err();
    assert_eq!(error.to_string(), "unexpected entry for key ProducerIds; restore the data directory from a backup");
}
