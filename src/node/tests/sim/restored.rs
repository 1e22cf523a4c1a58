//! Tests the first startup of a directory that was restored from a dump.

use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::Lsn;
use streamkeeper_cluster::registry::{Record, SchemaIdsValue};
use streamkeeper_storage::disk::{Disk, OpenMode};
use streamkeeper_storage::journal::Item;
use streamkeeper_storage::store::{Change, KvStore};

use super::node::{Loaded, Storage};
use crate::persist;

/// A KV store whose last schema id is 7, and a blank journal.
fn restored_storage() -> Storage {
    let mut storage = Storage::empty(0);
    let record = Record::SchemaIds { value: SchemaIdsValue { last_id: 7 } };
    let Item::Put { key, value } = persist::item(Lsn(1), &record) else { panic!("not a put") };
    storage.store.checkpoint(Lsn(1), &[Change::Put { key, value }]).unwrap();

    let journal = Path::new("/data/journal");
    storage.disk.create_dir_all(journal).unwrap();
    storage.disk.open(&journal.join("00000000000000000001.journal"), OpenMode::CreateNew).unwrap();
    storage.disk.sync_dir(journal).unwrap();
    storage.disk.sync_dir(Path::new("/data")).unwrap();
    storage
}

#[test]
fn schema_ids_are_skipped_wherever_the_first_startup_is_interrupted() {
    let config = Arc::new(Config::default());
    let start = |storage: &Storage| storage.load(&config, 1_700_000_000_000, 1).and_then(Loaded::begin_leader_epoch);
    for change in 1..200 {
        let storage = restored_storage();
        storage.disk.die_at_change(change);
        let has_started = start(&storage).is_ok();
        for power_loss in (0..8).map(Some).chain([None]) {
            let last_id = start(&storage.copy(power_loss)).unwrap().engine().extension.registry.hard.image().last_id;
            assert!(last_id >= 100_007, "change {change}, power loss {power_loss:?}: {last_id}");
        }
        if has_started {
            return;
        }
    }
    panic!("the startup never completed");
}
