//! The behaviour that every platform must provide.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncReadExt;

use super::*;

fn create(path: &Path) -> File {
    fs::open(File::options().read(true).write(true).create_new(true), path).unwrap()
}

#[test]
fn positioned_reads_and_writes_ignore_the_cursor() {
    let dir = tempfile::tempdir().unwrap();
    let file = create(&dir.path().join("file"));
    fs::write_all_at(&file, b"end", 4).unwrap();
    fs::write_all_at(&file, b"ab", 0).unwrap();
    let mut bytes = [1; 7];
    fs::read_exact_at(&file, &mut bytes, 0).unwrap();
    assert_eq!(&bytes, b"ab\0\0end");
    for position in [1, 7, 100] {
        assert_eq!(fs::read_exact_at(&file, &mut bytes, position).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    }
    let entry = std::fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap();
    assert_eq!(fs::entry_metadata(&entry).unwrap().len(), 7);
    fs::sync_file(&entry.path()).unwrap();
    fs::sync_dir(dir.path()).unwrap();
}

#[test]
fn an_open_file_can_be_renamed_and_removed_and_its_name_is_free_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let first = dir.path().join("first");
    let second = dir.path().join("second");
    let file = create(&first);
    fs::write_all_at(&file, b"old", 0).unwrap();
    fs::rename(&first, &second).unwrap();
    fs::remove_file(&second).unwrap();
    assert_eq!(File::open(&second).unwrap_err().kind(), ErrorKind::NotFound);
    drop(create(&second));
    let mut bytes = [0; 3];
    fs::read_exact_at(&file, &mut bytes, 0).unwrap();
    assert_eq!(&bytes, b"old");
    drop(file);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn a_directory_with_an_open_file_is_emptied_at_once_and_removed_after_the_file_is_closed() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("dir");
    std::fs::create_dir(&dir).unwrap();
    let file = create(&dir.join("file"));
    let removed = fs::remove_dir_all(&dir);
    assert_eq!(File::open(dir.join("file")).unwrap_err().kind(), ErrorKind::NotFound);
    drop(file);
    if let Err(error) = removed {
        assert_eq!((Os::CURRENT, error.kind()), (Os::Windows, ErrorKind::ResourceBusy));
        fs::remove_dir_all(&dir).unwrap();
    }
    assert!(!dir.exists());
}

#[test]
fn a_locked_file_can_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    let file = create(&path);
    file.lock().unwrap();
    assert_eq!(fs::read_locked(&path).unwrap(), b"");
    fs::write_all_at(&file, b"text", 0).unwrap();
    assert_eq!(fs::read_locked(&path).unwrap(), b"text");
}

/// The shell's child waits for input, and holds the output pipe open until it is killed.
#[tokio::test]
async fn killing_a_process_group_ends_the_descendants() {
    let [shell, option, script] = match Os::CURRENT {
        Os::Windows => ["cmd", "/c", "cmd /k echo started"],
        Os::Linux | Os::Mac => ["sh", "-c", "(echo started; read line); true"],
    };
    let mut command = tokio::process::Command::new(shell);
    command.args([option, script]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let (mut child, group) = process::ProcessGroup::spawn(&mut command).unwrap();
    let mut output = child.stdout.take().unwrap();
    output.read_u8().await.unwrap();

    group.kill();
    let mut rest = Vec::new();
    let read = tokio::time::timeout(Duration::from_mins(1), output.read_to_end(&mut rest)).await;
    read.expect("no process has the pipe open").unwrap();
    assert!(!child.wait().await.unwrap().success());
}

#[test]
fn a_claimed_directory_cannot_be_taken_over() {
    let dir = tempfile::tempdir().unwrap();
    let claim = fs::DirClaim::new(dir.path()).unwrap();
    assert!(fs::DirClaim::take_over(dir.path()).is_none());
    drop(claim);
    assert!(fs::DirClaim::take_over(dir.path()).is_some());
}

#[test]
fn error_codes_have_the_expected_kinds() {
    let error = std::io::Error::from_raw_os_error;
    assert_eq!(error(fs::DISK_FULL).kind(), ErrorKind::StorageFull);
    assert_eq!(error(fs::READ_ONLY).kind(), ErrorKind::ReadOnlyFilesystem);
    assert!(fs::is_out_of_descriptors(&error(fs::TOO_MANY_FILES)));
}

#[test]
fn the_system_describes_itself() {
    let (total, usable) = fs::space(&std::env::temp_dir()).unwrap();
    assert!(total > 0 && usable <= total);
    assert!(!streamkeeper_base::host::host_name().is_empty());
    assert!(!process::Parent::find().has_exited());
    let usage = system::usage();
    assert!(usage.cpu_time.is_some() && usage.resident_bytes > Some(100_000), "{usage:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn corrupt_file_system_metadata_makes_a_file_unreadable() {
    use rustix::io::Errno;
    let codes = [Errno::UCLEAN, Errno::BADMSG, Errno::NOLCK];
    assert_eq!(codes.map(|code| fs::is_unreadable(&code.into())), [true, true, false]);
}
