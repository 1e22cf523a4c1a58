//! Conformance tests that run against every `KvStore` implementation.

use std::collections::BTreeMap;

use bytes::Bytes;
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::keys::Kind;
use streamkeeper_base::types::{ClusterId, CollectMap, GroupId, Lsn, Rng, TopicName};

use super::{Change, DataDir, KvStore, MemStore, ScratchStore, SledStore, StoreError};

type Content = BTreeMap<Bytes, Bytes>;

/// Backing storage that can be reopened, to simulate a process restart.
trait Storage {
    fn open(&mut self) -> Box<dyn KvStore>;
}

struct InMemory(MemStore);

impl Storage for InMemory {
    fn open(&mut self) -> Box<dyn KvStore> {
        Box::new(self.0.restart())
    }
}

struct OnDisk {
    data: DataDir,
    _dir: tempfile::TempDir,
}

impl OnDisk {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { data: DataDir::open(dir.path(), || ClusterId::from("test")).unwrap(), _dir: dir }
    }
}

impl Storage for OnDisk {
    fn open(&mut self) -> Box<dyn KvStore> {
        Box::new(SledStore::open(&self.data).unwrap())
    }
}

struct Scratch(OnDisk);

impl Storage for Scratch {
    fn open(&mut self) -> Box<dyn KvStore> {
        Box::new(ScratchStore::open(&self.0.data).unwrap())
    }
}

fn for_each_storage(scenario: impl Fn(&mut dyn Storage)) {
    scenario(&mut InMemory(MemStore::default()));
    scenario(&mut OnDisk::new());
    scenario(&mut Scratch(OnDisk::new()));
}

/// Loads the store, and asserts that the keys arrive in order.
fn load(store: &mut dyn KvStore) -> (Lsn, Content) {
    let mut content = Content::new();
    let lsn = store.load(&mut |key, value| {
        assert!(content.last_key_value().is_none_or(|(last, _)| last[..] < *key), "keys are sorted and unique");
        content.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        Ok(())
    });
    let lsn = lsn.unwrap();
    assert_eq!(store.checkpoint_lsn().unwrap(), lsn);
    (lsn, content)
}

fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Change {
    Change::Put { key: Bytes::copy_from_slice(key.as_ref()), value: Bytes::copy_from_slice(value.as_ref()) }
}

fn delete(key: impl AsRef<[u8]>) -> Change {
    Change::Delete { key: Bytes::copy_from_slice(key.as_ref()) }
}

fn delete_prefix(prefix: impl AsRef<[u8]>) -> Change {
    Change::DeletePrefix { prefix: Bytes::copy_from_slice(prefix.as_ref()) }
}

fn content<const N: usize>(entries: [(&'static str, &'static str); N]) -> Content {
    entries.into_iter().map(|(key, value)| (Bytes::from(key), Bytes::from(value))).collect_map()
}

#[test]
fn new_store_is_empty_at_lsn_0() {
    for_each_storage(|storage| assert_eq!(load(&mut *storage.open()), (Lsn(0), Content::new())));
}

#[test]
fn checkpoint_survives_a_restart() {
    for_each_storage(|storage| {
        let mut store = storage.open();
        store.checkpoint(Lsn(7), &[put("b", "1"), put("a", "2"), put("c", "3")]).unwrap();
        store.checkpoint(Lsn(9), &[put("b", "4"), delete("c"), delete("never there")]).unwrap();
        let expected = (Lsn(9), content([("a", "2"), ("b", "4")]));
        assert_eq!(load(&mut *store), expected);
        drop(store);
        assert_eq!(load(&mut *storage.open()), expected);
        storage.open().checkpoint(Lsn(10), &[]).unwrap();
        assert_eq!(load(&mut *storage.open()), (Lsn(10), expected.1));
    });
}

#[test]
fn delete_prefix_removes_stored_keys_and_earlier_puts_but_not_later_puts() {
    for_each_storage(|storage| {
        let mut store = storage.open();
        store.checkpoint(Lsn(1), &[put("g1", "a"), put("g1/x", "b"), put("g2", "c"), put("f", "d")]).unwrap();
        let changes = [put("g1/y", "e"), delete_prefix("g1"), put("g1/z", "f")];
        store.checkpoint(Lsn(2), &changes).unwrap();
        let expected = content([("f", "d"), ("g1/z", "f"), ("g2", "c")]);
        assert_eq!(load(&mut *store), (Lsn(2), expected));
        drop(store);
        let mut store = storage.open();
        store.checkpoint(Lsn(3), &[delete_prefix("")]).unwrap();
        assert_eq!(load(&mut *store), (Lsn(3), Content::new()), "the empty prefix matches every key");
    });
}

#[test]
fn puts_to_the_reserved_checkpoint_key_are_ignored() {
    for_each_storage(|storage| {
        let mut store = storage.open();
        store.checkpoint(Lsn(5), &[put(Key::Checkpoint.encode(), "x"), put("a", "b")]).unwrap();
        assert_eq!(load(&mut *store), (Lsn(5), content([("a", "b")])));
    });
}

#[test]
fn visitor_error_stops_a_load() {
    for_each_storage(|storage| {
        let mut store = storage.open();
        store.checkpoint(Lsn(1), &[put("a", ""), put("b", "")]).unwrap();
        let mut visit_count = 0;
        let outcome = store.load(&mut |_, _| {
            visit_count += 1;
            Err(StoreError::Visitor("unknown record".into()))
        });
        assert_eq!((outcome.unwrap_err().to_string(), visit_count), ("unknown record".to_owned(), 1));
    });
}

/// A topology can be large, and a group id can be as long as a protocol string.
#[test]
fn large_values_and_long_keys_round_trip_in_key_order() {
    for_each_storage(|storage| {
        let group = GroupId::from("\0".repeat(32_767));
        let long_keys = [
            Key::Group(Kind::of_type(17), group.clone(), "".into()),
            Key::Group(Kind::of_type(19), group.clone(), "m".repeat(32_767).into()),
            Key::OffsetCommit(group.clone(), TopicName::from("t".repeat(249)), 1),
        ];
        let small = Key::Group(Kind::of_type(17), GroupId::from("small"), "".into()).encode();
        let topology = Key::Group(Kind::of_type(23), GroupId::from("small"), "".into()).encode();
        let mut store = storage.open();
        let mut changes: Vec<_> = long_keys.iter().map(|key| put(key.encode(), "long key")).collect();
        changes.push(put(&small, "small"));
        changes.push(put(&topology, vec![1; 3_000_000]));
        store.checkpoint(Lsn(1), &changes).unwrap();
        let (_, actual) = load(&mut *reopen(store, storage));
        assert_eq!(actual.len(), 5);
        assert_eq!(actual[&topology], vec![1; 3_000_000]);
        assert!(long_keys.iter().all(|key| actual[&key.encode()] == "long key"));

        // A large value can shrink, grow again, and be deleted.
        for (lsn, value) in [(2, vec![2; 10]), (3, vec![3; 100_000]), (4, vec![4; 50_000]), (5, vec![])] {
            let mut store = storage.open();
            store.checkpoint(Lsn(lsn), &[put(&topology, &value)]).unwrap();
            let (_, actual) = load(&mut *reopen(store, storage));
            assert_eq!((&actual[&topology], actual.len()), (&Bytes::from(value), 5));
        }
        let mut store = storage.open();
        store.checkpoint(Lsn(6), &[put(&topology, vec![6; 70_000]), delete_prefix(Key::group_prefix(&group))]).unwrap();
        store.checkpoint(Lsn(7), &[delete(&topology)]).unwrap();
        let (_, actual) = load(&mut *reopen(store, storage));
        assert_eq!(actual.into_keys().collect::<Vec<_>>(), [small]);
    });
}

fn reopen(store: Box<dyn KvStore>, storage: &mut dyn Storage) -> Box<dyn KvStore> {
    drop(store);
    storage.open()
}

/// Generates a key that may be a prefix of another key, empty, long, or in the store's reserved key space.
fn random_key(rng: &mut Rng) -> Bytes {
    let alphabet = [b'a', b'b', 0x00, 0xff];
    let len = if rng.below(10) == 0 { 200 + rng.below(300) } else { rng.below(4) };
    let any = |rng: &mut Rng| alphabet[usize::try_from(rng.below(4)).unwrap()];
    let first = any(rng);
    let rest = any(rng);
    (0..len)
        .map(|at| {
            if at < 3 {
                any(rng)
            } else if at < 240 {
                first
            } else {
                rest
            }
        })
        .collect::<Vec<_>>()
        .into()
}

fn random_change(rng: &mut Rng) -> Change {
    let key = random_key(rng);
    let size = match rng.below(20) {
        0 => 60_000 + rng.below(60_000),
        1 => 3_600 + rng.below(600),
        _ => rng.below(100),
    };
    match rng.below(12) {
        0 => Change::DeletePrefix { prefix: key },
        1..=3 => Change::Delete { key },
        _ => Change::Put { key, value: vec![rng.next_u64().to_le_bytes()[0]; usize::try_from(size).unwrap()].into() },
    }
}

fn apply(content: &mut Content, changes: &[Change]) {
    for change in changes {
        match change {
            Change::Put { key, value } => drop(content.insert(key.clone(), value.clone())),
            Change::Delete { key } => drop(content.remove(key)),
            Change::DeletePrefix { prefix } => content.retain(|key, _| !key.starts_with(prefix)),
        }
    }
}

#[test]
fn random_checkpoints_match_a_btree_map_model() {
    for_each_storage(|storage| {
        for seed in 0..3 {
            let mut rng = Rng::from_seed(seed);
            let mut store = storage.open();
            store.checkpoint(Lsn(1), &[delete_prefix("")]).unwrap();
            let mut expected = Content::new();
            for lsn in 2..40 {
                let changes: Vec<_> = (0..rng.below(30)).map(|_| random_change(&mut rng)).collect();
                store.checkpoint(Lsn(lsn), &changes).unwrap();
                apply(&mut expected, &changes);
                if rng.below(4) == 0 {
                    store = reopen(store, storage);
                }
                let actual = load(&mut *store);
                assert!(actual == (Lsn(lsn), expected.clone()), "seed {seed}, checkpoint {lsn}");
            }
        }
    });
}

#[test]
fn failed_checkpoint_poisons_the_store_until_restart() {
    use super::mem::Failure;
    for (failure, expected) in [(Failure::NotApplied, 1), (Failure::Applied, 2)] {
        let mut store = MemStore::default();
        store.fail(2, failure);
        store.checkpoint(Lsn(1), &[put("a", "1")]).unwrap();
        assert!(matches!(store.checkpoint(Lsn(2), &[put("a", "2")]), Err(StoreError::Poisoned { .. })));
        assert!(matches!(store.checkpoint(Lsn(3), &[]), Err(StoreError::Poisoned { .. })));
        assert!(matches!(store.load(&mut |_, _| Ok(())), Err(StoreError::Poisoned { .. })));
        assert!(matches!(store.checkpoint_lsn(), Err(StoreError::Poisoned { .. })));
        let (lsn, actual) = load(&mut store.restart());
        assert_eq!((lsn, &actual[&b"a"[..]]), (Lsn(expected), &Bytes::from(expected.to_string())));
    }
}
