//! Rebuilding sled from the second copy, and the second copy from sled.

use std::collections::BTreeMap;
use std::fs;

use bytes::Bytes;
use streamkeeper_base::types::{ClusterId, Lsn, Rng};

use super::*;
use crate::store::{Change, StoreBuilder};

type Content = BTreeMap<Bytes, Bytes>;

fn data_dir(cluster: &str) -> (tempfile::TempDir, DataDir) {
    let dir = tempfile::tempdir().unwrap();
    let data = DataDir::open(dir.path(), || ClusterId::from(cluster)).unwrap();
    (dir, data)
}

fn start(data: &DataDir) -> SledStore {
    let mut store = SledStore::open(data).unwrap();
    store.confirm().unwrap();
    store
}

fn load(store: &mut SledStore) -> (Lsn, Content) {
    let mut content = Content::new();
    let lsn = store.load(&mut |key, value| {
        content.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        Ok(())
    });
    (lsn.unwrap(), content)
}

fn put(key: &'static str, value: &'static str) -> [Change; 1] {
    [Change::Put { key: key.into(), value: value.into() }]
}

/// Deletes sled's files, and returns what the second copy has.
fn load_second_copy(data: &DataDir) -> (Lsn, Content) {
    fs::remove_dir_all(data.store_dir()).unwrap();
    load(&mut start(data))
}

#[test]
fn second_copy_follows_random_checkpoints_and_stays_small() {
    let (_dir, data) = data_dir("test");
    let mut rng = Rng::from_seed(1);
    let mut store = start(&data);
    let mut sizes = Vec::new();
    for lsn in 1..=30 {
        let mut change = || {
            let key = Bytes::from(format!("key-{}", rng.below(300)));
            let words = [1, 20, 2_000][usize::try_from(rng.below(3)).unwrap()];
            match rng.below(20) {
                0 => Change::DeletePrefix { prefix: key },
                1..5 => Change::Delete { key },
                _ => Change::Put { key, value: (0..words).flat_map(|_| rng.next_u64().to_be_bytes()).collect() },
            }
        };
        let changes: Vec<_> = (0..100).map(|_| change()).collect();
        store.checkpoint(Lsn(lsn), &changes).unwrap();
        sizes.push(SecondCopy::of(&data).path().metadata().unwrap().len());

        let mut rebuilt = SledStore::or_rebuilt(&data, |_| Err(missing()), |_| WorkingCopy::empty_temporary()).unwrap();
        assert!(load(&mut rebuilt) == load(&mut store), "checkpoint {lsn}");
    }
    assert!(sizes.iter().all(|bytes| *bytes < 4 << 20), "{sizes:?}");
    assert!(!sizes.is_sorted(), "the file was rewritten");
}

fn missing() -> StoreError {
    StoreError::MissingStore { path: "state".into() }
}

#[test]
fn file_that_is_lost_after_an_interrupted_checkpoint_is_rebuilt() {
    let (_dir, data) = data_dir("test");
    start(&data).checkpoint(Lsn(5), &put("a", "1")).unwrap();
    fs::write(data.store_dir().join("unsynced"), "").unwrap();
    fs::remove_file(data.store_dir().join("1/db")).unwrap();
    assert_eq!(load(&mut start(&data)), (Lsn(5), Content::from([("a".into(), "1".into())])));
}

#[test]
fn format_is_stable() {
    let (_dir, data) = data_dir("test");
    start(&data).checkpoint(Lsn(5), &put("a", "1")).unwrap();
    let bytes = fs::read(SecondCopy::of(&data).path()).unwrap();
    expect_test::expect!["0000000000000000000000000000000000000000018f8ea8420000002e000000000000000500000001583748730100010006610001000161310001001effe580000101000000000000000005000000087348375801000000c821694ee4452425"].assert_eq(&format!("{:x}", Bytes::from(bytes)));
}

#[test]
fn damaged_files_are_replaced_only_once_confirmed_and_are_kept() {
    let (_dir, data) = data_dir("test");
    start(&data).checkpoint(Lsn(1), &put("a", "1")).unwrap();
    let expected = load(&mut start(&data));
    let db = data.store_dir().join("1/db");
    fs::write(&db, "garbage").unwrap();

    for open in [SledStore::open, SledStore::open_read_only] {
        let mut store = open(&data).unwrap();
        assert_eq!(load(&mut store), expected);
        assert!(store.finding().unwrap().to_string().ends_with("the next startup rebuilds it"));
    }
    assert_eq!(fs::read(db).unwrap(), b"garbage");

    assert!(start(&data).health().was_rebuilt);
    assert_eq!(fs::read(data.store_dir().join("1.damaged/db")).unwrap(), b"garbage");
    let mut store = start(&data);
    assert_eq!((store.health(), store.finding(), load(&mut store)), (StoreHealth::default(), None, expected));
}

#[test]
fn second_copy_of_another_cluster_or_page_layout_is_replaced() {
    for cluster in ["other", "test"] {
        let (_other_dir, other) = data_dir(cluster);
        let lsn = if cluster == "other" { Lsn(9) } else { Lsn(1) };
        start(&other).checkpoint(lsn, &put("b", "2")).unwrap();
        let (_dir, data) = data_dir("test");
        start(&data).checkpoint(Lsn(1), &put("a", "1")).unwrap();
        fs::copy(SecondCopy::of(&other).path(), SecondCopy::of(&data).path()).unwrap();

        assert!(!start(&data).health().was_rebuilt);
        assert_eq!(load_second_copy(&data), (Lsn(1), Content::from([("a".into(), "1".into())])));
    }
}

#[test]
fn second_copy_that_cannot_be_written_is_reported_and_retried() {
    let (_dir, data) = data_dir("test");
    let mut store = start(&data);
    fs::remove_dir_all(data.second_copy_dir()).unwrap();
    fs::write(data.second_copy_dir(), "in the way").unwrap();
    store.checkpoint(Lsn(1), &put("a", "1")).unwrap();
    assert!(store.health().lacks_second_copy);

    fs::remove_file(data.second_copy_dir()).unwrap();
    store.checkpoint(Lsn(2), &put("b", "2")).unwrap();
    assert!(!store.health().lacks_second_copy);
    let expected = load(&mut store);
    drop(store);
    assert_eq!(load_second_copy(&data), expected);
}

#[test]
fn built_store_has_a_second_copy() {
    let (_dir, data) = data_dir("test");
    let mut builder = StoreBuilder::begin(&data).unwrap();
    builder.put("a".into(), "1".into()).unwrap();
    drop(builder.finish(Lsn(7)).unwrap());
    assert_eq!(load_second_copy(&data), (Lsn(7), Content::from([("a".into(), "1".into())])));
}
