//! Invariants that must hold for arbitrary input, shared by the fuzz targets and `tests/parsers`. Each function
//! returns whether the input was accepted.

pub mod broker;
pub mod http;
pub mod sasl;
pub mod schema;
mod server;

pub use server::SEPARATOR;
use streamkeeper::config::{parse_properties, properties_text};
use streamkeeper::protocol::apis::Header;
use streamkeeper::protocol::batch::{self, BatchHeader, RecordIter, Rules, TimestampType};
use streamkeeper::protocol::{Numbering, Request, consumer};
use streamkeeper::types::TimestampMs;
use streamkeeper::{Config, NewTopic};

/// Decodes a request frame without its length prefix.
pub fn request(frame: &[u8]) -> bool {
    let Ok((header, body)) = Header::decode(&frame.to_vec().into(), Numbering::default()) else { return false };
    header.api.is_some_and(|api| Request::decode(api, header.version, body).is_ok())
}

/// Corrects a batch's length and checksum, so that mutated input reaches the record parser.
fn repaired_batch(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    if bytes.len() >= BatchHeader::LEN {
        let length = u32::try_from(bytes.len() - 12).unwrap_or(0);
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    }
    bytes
}

/// Validates a record batch and checks that the records of an accepted batch can be read.
pub fn batch(bytes: &[u8]) -> bool {
    let bytes = repaired_batch(bytes);
    let rules = Rules {
        topic: "any",
        partition: 0,
        max_message_bytes: 8192,
        max_decompressed_message_bytes: 8192,
        segment_bytes: i32::MAX,
        is_compacted: false,
        timestamp_type: TimestampType::CreateTime,
        before_max_ms: i64::MAX,
        after_max_ms: 3_600_000,
        compression_type: None,
        now: TimestampMs(1000),
        produce_version: 13,
    };
    let Ok(valid) = batch::validate(&bytes, &rules) else { return false };
    let header = BatchHeader::parse(&valid.batch).expect("an accepted batch has a valid header");
    let records = batch::records(&header, &valid.batch, batch::decompressed_bytes_max(8192))
        .expect("the records are within the limit");
    assert!(RecordIter::new(&header, &records).all(|record| record.is_ok()));
    true
}

/// Decodes a consumer protocol subscription or assignment. The broker parses these for classic groups.
pub fn subscription(bytes: &[u8]) -> bool {
    let as_assignment = consumer::assigned_partitions(bytes);
    consumer::subscription(bytes).is_some() | consumer::subscribed_topics(bytes).is_some() | as_assignment.is_some()
}

/// Parses a settings file or a topics file.
pub fn settings(bytes: &[u8]) -> bool {
    let text = properties_text(bytes);
    let config = parse_properties("file", &text).and_then(|settings| Config::from_sources(&settings, &[]));
    config.is_ok() | NewTopic::parse_file("file", &text).is_ok()
}
