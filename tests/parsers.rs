//! Mutated input for what reads bytes from outside: no panic, no hang, and no more memory than the server sets aside.
//! `fuzz/README.md` says how to run it for longer.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

#[path = "../src/protocol/mutations.rs"]
mod mutations;
#[path = "../fuzz/readers.rs"]
mod readers;
#[path = "../src/protocol/samples.rs"]
mod samples;

use std::collections::BTreeMap;
use std::path::Path;

use streamkeeper::config::BROKER_KEYS;
use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper::protocol::{StrBytes, apis, consumer, message, messages};

/// The frame, and what a connection sets aside to decode it.
const BYTES_PER_FRAME_BYTE: u64 = 1 + 32;
/// The least that some lists in one another take.
const FIXED_BYTES: u64 = 4096;

/// Gives a reader so many mutations of valid input in all. It has to take some and to refuse some.
fn feed(target: &str, valid: &[Vec<u8>], count: usize, read: fn(&[u8]) -> bool) {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<usize>().expect("a number"));
    let (each, seed) =
        (number("STREAMKEEPER_MUTATIONS").unwrap_or(count).div_ceil(valid.len()), number("SEED").unwrap_or(1));
    let mut taken = 0;
    for (index, valid) in valid.iter().enumerate() {
        assert!(read(valid), "{} is valid", valid.escape_ascii());
        if let Ok(corpus) = std::env::var("STREAMKEEPER_CORPUS") {
            let dir = Path::new(&corpus).join(target);
            std::fs::create_dir_all(&dir)
                .and_then(|()| std::fs::write(dir.join(index.to_string()), valid))
                .expect("a file");
        }
        for bytes in mutations::of(valid, (seed as u64) << 32 | index as u64).take(each) {
            let outcome = std::panic::catch_unwind(|| read(&bytes));
            taken += usize::from(outcome.unwrap_or_else(|_| panic!("SEED={seed}: {}", bytes.escape_ascii())));
        }
    }
    let count = each * valid.len();
    println!("{target}: {taken} of {count} mutations were taken");
    assert!(taken > 0 && taken < count);
}

#[test]
fn requests_of_every_api_and_version() {
    let frames =
        samples::all_versions().map(|(api, version)| samples::request(api, version).encode(version, 1, Some("c")));
    let frames: Vec<_> = frames.map(|frame| frame.unwrap()[4..].to_vec()).collect();
    feed("request", &frames, 300_000, |frame| {
        let mut is_taken = false;
        let allocated = allocation_counter::measure(|| is_taken = readers::request(frame)).bytes_max;
        assert!(allocated <= FIXED_BYTES + BYTES_PER_FRAME_BYTE * frame.len() as u64, "{allocated} bytes");
        is_taken
    });
}

#[test]
fn batches_of_every_codec() {
    let codecs = [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    let batches = codecs.map(|codec| {
        let mut batch = BatchBuilder::new().compression(codec);
        for value in [None, Some(&[7; 40][..])] {
            batch
                .push(&NewRecord { key: Some(b"key"), value, headers: &[(b"h", value)], ..NewRecord::default() })
                .unwrap();
        }
        batch.build().unwrap().to_vec()
    });
    feed("batch", &batches, 20_000, readers::batch);
}

#[test]
fn subscriptions_and_assignments() {
    // Version 3: a topic, no user data, an owned partition, a generation and a rack.
    let subscription = b"\0\x03\0\0\0\x01\0\x01t\xff\xff\xff\xff\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x02\0\0\0\x05\0\x01r";
    let assignment = consumer::assignment_for(subscription, &BTreeMap::from([("t", vec![0, 1])]));
    feed("subscription", &[subscription.to_vec(), assignment], 20_000, readers::subscription);
}

#[test]
fn files_of_settings_and_of_topics() {
    let files = [
        "create.topics=a:6;b:3:cleanup.policy=compact\r\n",
        "listeners = PLAINTEXT://[::1]:9092\nadvertised.listeners=PLAINTEXT://host:1",
        "a:6:retention.ms=1 # one\nb\n",
    ];
    feed("settings", &files.map(Vec::from), 600, readers::settings);
}

#[test]
fn a_value_of_any_setting_is_taken_or_refused_by_its_name() {
    for (seed, key) in (0..).zip(BROKER_KEYS) {
        for value in mutations::of(key.default.unwrap_or("1").as_bytes(), seed).take(100) {
            let refused = key.check(&String::from_utf8_lossy(&value)).err();
            assert!(refused.as_ref().is_none_or(|error| error.message.contains(key.name)), "{refused:?}");
        }
    }
}

#[test]
fn a_list_of_millions_of_empty_names_is_refused_before_it_takes_memory() {
    // DescribeGroups 5, with 2^21 - 1 groups.
    let mut frame = vec![0, 15, 0, 5, 0, 0, 0, 1, 0, 0, 0, 0x80, 0x80, 0x80, 1];
    frame.extend([vec![1; (1 << 21) - 1], vec![0, 0]].concat());
    let allocated = allocation_counter::measure(|| assert!(!readers::request(&frame))).bytes_max;
    assert!(allocated <= FIXED_BYTES + frame.len() as u64, "{allocated} bytes");
}
