//! Tests of the simulated disk's durability model and fault injection.

use super::*;

fn write(disk: &SimDisk, path: &str, mode: OpenMode, bytes: &[u8]) -> Arc<dyn DiskFile> {
    let file = disk.open(Path::new(path), mode).unwrap();
    file.write_all_at(bytes, 0).unwrap();
    file
}

fn read(disk: &SimDisk, path: &str) -> Option<Vec<u8>> {
    disk.contents().get(path).cloned()
}

fn dir_with_file() -> (SimDisk, Arc<dyn DiskFile>) {
    let disk = SimDisk::new();
    disk.create_dir_all(Path::new("/data/journal")).unwrap();
    let file = write(&disk, "/data/journal/1", OpenMode::CreateNew, &[7; 10_000]);
    (disk, file)
}

fn sync_dirs(disk: &SimDisk) {
    for dir in ["/", "/data", "/data/journal"] {
        disk.sync_dir(Path::new(dir)).unwrap();
    }
}

#[test]
fn file_survives_power_loss_only_if_its_data_and_directory_are_synced() {
    let (disk, file) = dir_with_file();
    file.sync_data().unwrap();
    assert_eq!(read(&disk.power_loss(1, 0), "/data/journal/1"), None);
    sync_dirs(&disk);
    assert_eq!(read(&disk.power_loss(1, 0), "/data/journal/1"), Some(vec![7; 10_000]));
    file.write_all_at(&[8; 10_000], 10_000).unwrap();
    assert_eq!(read(&disk.power_loss(1, 0), "/data/journal/1"), Some(vec![7; 10_000]));
    assert_eq!(read(&disk.process_kill(), "/data/journal/1").map(|bytes| bytes.len()), Some(20_000));
    assert_eq!(read(&disk.process_kill().power_loss(1, 0), "/data/journal/1"), Some(vec![7; 10_000]));
}

#[test]
fn any_subset_of_unsynced_pages_can_survive_power_loss() {
    let (disk, file) = dir_with_file();
    file.sync_data().unwrap();
    sync_dirs(&disk);
    file.write_all_at(&[8; 8192], 0).unwrap();
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..64 {
        let bytes = read(&disk.power_loss(seed, 50), "/data/journal/1").unwrap();
        assert_eq!(bytes.len(), 10_000);
        assert!(bytes[8192..].iter().all(|byte| *byte == 7), "seed {seed}");
        seen.insert((bytes[0], bytes[4096]));
        assert_eq!(bytes, read(&disk.power_loss(seed, 50), "/data/journal/1").unwrap(), "same seed, same loss");
    }
    assert_eq!(seen.len(), 4);
}

#[test]
fn rename_is_atomic_and_durable_only_after_a_directory_sync() {
    let (disk, file) = dir_with_file();
    file.sync_data().unwrap();
    sync_dirs(&disk);
    disk.rename(Path::new("/data/journal/1"), Path::new("/data/journal/2")).unwrap();
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..32 {
        let recovered_disk = disk.power_loss(seed, 50);
        seen.insert((
            read(&recovered_disk, "/data/journal/1").is_some(),
            read(&recovered_disk, "/data/journal/2").is_some(),
        ));
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), [(false, true), (true, false)]);
    disk.sync_dir(Path::new("/data/journal")).unwrap();
    assert!(read(&disk.power_loss(0, 0), "/data/journal/2").is_some());
}

#[test]
fn later_sync_does_not_write_the_pages_of_a_failed_sync() {
    let (disk, file) = dir_with_file();
    sync_dirs(&disk);
    disk.fail(Fault::Sync, 1);
    assert!(file.sync_data().is_err());
    file.sync_data().unwrap();
    assert_eq!(read(&disk.power_loss(1, 0), "/data/journal/1"), Some(vec![0; 10_000]));
    file.write_all_at(&[7; 10_000], 0).unwrap();
    file.sync_data().unwrap();
    assert_eq!(read(&disk.power_loss(1, 0), "/data/journal/1"), Some(vec![7; 10_000]));
}

#[test]
fn full_disk_and_process_death_cause_partial_writes() {
    let (disk, file) = dir_with_file();
    disk.set_capacity(12_000);
    let error = file.write_all_at(&[8; 4000], 10_000).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    assert_eq!(file.len().unwrap(), 12_000);
    disk.set_capacity(u64::MAX);
    disk.die_at_change(1);
    assert!(file.write_all_at(&[9; 4000], 20_000).is_err());
    assert!(file.write_all_at(&[9; 4000], 30_000).is_err());
    assert!(file.sync_data().is_err());
    assert_eq!(read(&disk.process_kill(), "/data/journal/1").map(|bytes| bytes.len()), Some(22_000));
    let restarted_disk = disk.process_kill();
    let file = restarted_disk.open(Path::new("/data/journal/1"), OpenMode::ReadWrite).unwrap();
    file.write_all_at(&[9; 10], 0).unwrap();
}

#[test]
fn read_faults_are_one_shot_or_persistent() {
    let (disk, file) = dir_with_file();
    let mut buffer = [0; 10];
    disk.fail(Fault::ShortRead, 2);
    file.read_exact_at(&mut buffer, 0).unwrap();
    buffer.fill(0);
    assert_eq!(file.read_exact_at(&mut buffer, 0).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    assert_eq!(buffer, [7, 7, 7, 7, 7, 0, 0, 0, 0, 0]);
    disk.fail(Fault::Read, 1);
    assert!(file.read_exact_at(&mut buffer, 0).is_err());
    file.read_exact_at(&mut buffer, 0).unwrap();

    let path = Path::new("/data/journal/1");
    disk.set_readable(path, false).unwrap();
    for _ in 0..2 {
        assert!(file.read_exact_at(&mut buffer, 0).is_err());
    }
    disk.set_readable(path, true).unwrap();
    file.read_exact_at(&mut buffer, 0).unwrap();
}

#[test]
fn short_writes_bit_flips_and_directory_removal() {
    let (disk, file) = dir_with_file();
    disk.fail(Fault::ShortWrite, 2);
    file.write_all_at(&[1; 10], 0).unwrap();
    assert!(file.write_all_at(&[2; 10], 0).is_err());
    assert_eq!(read(&disk, "/data/journal/1").unwrap()[..11], [2, 2, 2, 2, 2, 1, 1, 1, 1, 1, 7]);
    disk.flip_bit(Path::new("/data/journal/1"), 0, 0).unwrap();
    assert_eq!(read(&disk, "/data/journal/1").unwrap()[0], 3);
    sync_dirs(&disk);
    disk.remove_dir_all(Path::new("/data/journal")).unwrap();
    assert!(!disk.exists(Path::new("/data/journal")).unwrap());
    assert!(read(&disk.power_loss(0, 0), "/data/journal/1").is_some());
    disk.sync_dir(Path::new("/data")).unwrap();
    assert!(read(&disk.power_loss(0, 0), "/data/journal/1").is_none());
    assert_eq!(disk.list(Path::new("/data")).unwrap(), []);
}

#[test]
fn only_windows_restricts_open_files_and_names_and_only_linux_distinguishes_case() {
    for os in [Os::Linux, Os::Mac, Os::Windows] {
        let disk = SimDisk::of(os);
        let path = Path::new;
        disk.create_dir_all(path("/dir/inner")).unwrap();
        drop(write(&disk, "/other", OpenMode::CreateNew, b"other"));
        drop(write(&disk, "/dir/inner/file", OpenMode::CreateNew, b"file"));
        assert_eq!(disk.exists(path("/DIR/Inner/FILE")).unwrap(), os != Os::Linux);
        let reader = disk.open(path("/dir/inner/file"), OpenMode::Read).unwrap();
        let results = [
            reader.sync_data(),
            disk.create_dir_all(path("/10:30")),
            disk.create_dir_all(path("/nul.log")),
            disk.rename(path("/other"), path("/dir/inner/file")),
            disk.rename(path("/dir"), path("/moved")).and_then(|()| disk.rename(path("/moved"), path("/dir"))),
            disk.remove_dir_all(path("/dir")),
        ];
        assert!(results.iter().all(|result| result.is_err() == (os == Os::Windows)), "{os:?}: {results:?}");
    }
}
