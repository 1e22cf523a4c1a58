//! Files and directories on Windows.
//!
//! The standard library opens files so that other handles may write, rename and delete them. These differences remain:
//!
//! - Virus scanners and indexers briefly open files without sharing them, so calls are retried.
//! - A directory cannot be renamed while a file in it is open.
//! - A deleted file keeps its name until its last handle is closed. Until then the name cannot be opened or reused, and
//!   the directory cannot be removed. NTFS since Windows 10 version 1903 is the exception.
//!
//! A call that fails because a file stays in use returns `ErrorKind::ResourceBusy`.

use std::fs::{self, DirEntry, File, Metadata, OpenOptions};
use std::io::{self, BufReader, ErrorKind};
use std::os::windows::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::os::windows::io::AsHandle;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub const HAS_MANDATORY_LOCKS: bool = true;

/// `ERROR_IO_DEVICE`.
pub const DEVICE_FAILED: i32 = 1117;
/// `ERROR_DISK_FULL`.
pub const DISK_FULL: i32 = 112;
/// `ERROR_WRITE_PROTECT`.
#[cfg(any(test, feature = "test-support"))]
pub const READ_ONLY: i32 = 19;
/// `ERROR_TOO_MANY_OPEN_FILES`.
pub const TOO_MANY_FILES: i32 = 4;

const ERROR_INVALID_FUNCTION: i32 = 1;
const ERROR_ACCESS_DENIED: i32 = 5;
const ERROR_SHARING_VIOLATION: i32 = 32;
const ERROR_NOT_SUPPORTED: i32 = 50;
const ERROR_INVALID_PARAMETER: i32 = 87;
const ERROR_USER_MAPPED_FILE: i32 = 1224;

const FILE_ADD_FILE: u32 = 0x2;
const FILE_ADD_SUBDIRECTORY: u32 = 0x4;
const DELETE: u32 = 0x1_0000;
const FILE_SHARE_READ_WRITE: u32 = 0x3;
const FILE_FLAG_OPEN_REPARSE_POINT: u32 = 0x0020_0000;
/// Needed to open a directory.
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;

/// The errors that mean that another program has the file open.
const IN_USE: &[i32] = &[ERROR_SHARING_VIOLATION, ERROR_USER_MAPPED_FILE];
/// Renaming and deleting sometimes report a file in use as a missing permission.
const IN_USE_OR_DENIED: &[i32] = &[ERROR_SHARING_VIOLATION, ERROR_USER_MAPPED_FILE, ERROR_ACCESS_DENIED];
/// The pauses between attempts double from 1 ms, so they add up to two seconds.
const RETRIES: u32 = 11;
const COPY_BUFFER_BYTES: usize = 1 << 20;

fn has_code(error: &io::Error, codes: &[i32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code))
}

fn busy(error: io::Error) -> io::Error {
    io::Error::new(ErrorKind::ResourceBusy, error)
}

/// Repeats a call while it fails with one of `codes`.
#[allow(clippy::disallowed_methods, reason = "Windows cannot wait for another program to close a file")]
fn retry<T>(codes: &[i32], mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for attempt in 0..RETRIES {
        match call() {
            Err(error) if has_code(&error, codes) => std::thread::sleep(Duration::from_millis(1 << attempt)),
            result => return result,
        }
    }
    call().map_err(|error| if has_code(&error, IN_USE) { busy(error) } else { error })
}

pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    has_code(error, &[TOO_MANY_FILES])
}

pub fn open(options: &OpenOptions, path: &Path) -> io::Result<File> {
    retry(IN_USE, || options.open(path))
}

pub fn read_exact_at(file: &File, mut buffer: &mut [u8], mut position: u64) -> io::Result<()> {
    while !buffer.is_empty() {
        let count = file.seek_read(buffer, position)?;
        if count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        buffer = buffer.get_mut(count..).ok_or(ErrorKind::UnexpectedEof)?;
        position += count as u64;
    }
    Ok(())
}

pub fn write_all_at(file: &File, mut bytes: &[u8], mut position: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        let count = file.seek_write(bytes, position)?;
        if count == 0 {
            return Err(ErrorKind::WriteZero.into());
        }
        bytes = bytes.get(count..).ok_or(ErrorKind::WriteZero)?;
        position += count as u64;
    }
    Ok(())
}

/// `FlushFileBuffers` needs write access.
pub fn sync_file(path: &Path) -> io::Result<()> {
    open(File::options().write(true), path)?.sync_all()
}

/// Flushing a directory makes its entries durable ([MS-FSA], "Server Requests Flushing Cached Data"). That needs the
/// permission to add either files or subdirectories. A user may have only the second, as in the root of a drive.
///
/// [MS-FSA]: https://learn.microsoft.com/en-us/openspecs/windows_protocols/ms-fsa/
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    let handle = match open_dir(dir, FILE_ADD_FILE) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => open_dir(dir, FILE_ADD_SUBDIRECTORY),
        opened => opened,
    };
    match handle?.sync_all() {
        // Some network and virtual file systems cannot flush a directory.
        Err(error) if has_code(&error, &[ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_INVALID_PARAMETER]) => {
            Ok(())
        }
        synced => synced,
    }
}

/// Windows has only one kind of sync.
pub fn sync_as_supported(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub fn sync_dir_as_supported(dir: &Path) -> io::Result<()> {
    sync_dir(dir)
}

fn open_dir(dir: &Path, access: u32) -> io::Result<File> {
    open(File::options().access_mode(access).custom_flags(FILE_FLAG_BACKUP_SEMANTICS), dir)
}

pub(super) fn check_can_add_entries(dir: &Path) -> io::Result<()> {
    open_dir(dir, FILE_ADD_FILE | FILE_ADD_SUBDIRECTORY).map(drop)
}

/// Renaming a directory is not retried, because the open file is usually one of this process's own.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::rename(from, to).map_err(|error| if has_code(&error, IN_USE_OR_DENIED) { busy(error) } else { error })
    } else {
        retry(IN_USE_OR_DENIED, || fs::rename(from, to))
    }
}

/// Renames the file first if it is open, so that its name is free at once on every file system. A crash can leave the
/// file under its temporary name. The recovery of a partition log removes such files.
pub fn remove_file(path: &Path) -> io::Result<()> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let exclusive = File::options().access_mode(DELETE).share_mode(0).open(path);
    let is_open_elsewhere = exclusive.is_err_and(|error| has_code(&error, IN_USE));
    if !is_open_elsewhere {
        return retry(IN_USE_OR_DENIED, || fs::remove_file(path));
    }
    let aside = path.with_file_name(format!("deleted.{}.unfinished", COUNT.fetch_add(1, Ordering::Relaxed)));
    rename(path, &aside)?;
    retry(IN_USE_OR_DENIED, || fs::remove_file(&aside))
}

/// Can fail if this process has files in `dir` open. Those files are still deleted, and only the directory remains.
pub fn remove_dir_all(dir: &Path) -> io::Result<()> {
    let entries: Vec<_> = fs::read_dir(dir)?.flatten().collect();
    for entry in entries.iter().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())) {
        // Skip a file that cannot be opened, such as a deleted one that is still in use. If any other error remains,
        // `fs::remove_dir_all` reports it below.
        if File::options().access_mode(0).open(entry.path()).is_ok() {
            let _ = remove_file(&entry.path());
        }
    }
    match retry(IN_USE, || fs::remove_dir_all(dir)) {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Err(busy(error)),
        removed => removed,
    }
}

/// Unlike `CopyFile`, this lets others write and delete the source meanwhile, and does not copy a read-only attribute.
pub fn copy(from: &Path, to: &Path) -> io::Result<u64> {
    let mut source = BufReader::with_capacity(COPY_BUFFER_BYTES, open(File::options().read(true), from)?);
    let mut target = open(File::options().write(true).create(true).truncate(true), to)?;
    io::copy(&mut source, &mut target)
}

/// A lock does not apply to a mapped view.
#[cfg(any(test, feature = "test-support"))]
pub fn read_locked(path: &Path) -> io::Result<Vec<u8>> {
    use winsafe::{HFILE, SysResult, co};

    /// The file has shrunk since its length was read.
    const ERROR_NOT_ENOUGH_MEMORY: i32 = 8;

    fn read_mapped(path: &str) -> SysResult<Vec<u8>> {
        let share = Some(co::FILE_SHARE::READ | co::FILE_SHARE::WRITE | co::FILE_SHARE::DELETE);
        let existing = co::DISPOSITION::OPEN_EXISTING;
        let normal = co::FILE_ATTRIBUTE::NORMAL;
        let (file, _) = HFILE::CreateFile(path, co::GENERIC::READ, share, None, existing, normal, None, None, None)?;
        let len = file.GetFileSizeEx()?;
        if len == 0 {
            return Ok(Vec::new());
        }
        let mapping = file.CreateFileMapping(None, co::PAGE::READONLY, None, Some(len), None)?;
        let view = mapping.MapViewOfFile(co::FILE_MAP::READ, 0, None)?;
        Ok(view.as_slice(usize::try_from(len).expect("the file fits in memory")).to_vec())
    }

    retry(&[ERROR_NOT_ENOUGH_MEMORY], || read_mapped(&path.to_string_lossy()).map_err(super::os_error))
}

/// Returns a path without the `\\?\` prefix where possible, because many programs do not understand it.
pub fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    let verbatim = fs::canonicalize(path)?;
    let plain = verbatim.to_str().and_then(|text| text.strip_prefix(r"\\?\")).map(PathBuf::from);
    Ok(plain.filter(|plain| plain.is_absolute()).unwrap_or(verbatim))
}

/// NTFS updates the length in a directory entry only when the file is closed, so it can be out of date after a crash.
pub fn entry_metadata(entry: &DirEntry) -> io::Result<Metadata> {
    match fs::symlink_metadata(entry.path()) {
        // The file is deleted but still open.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => entry.metadata(),
        metadata => metadata,
    }
}

pub fn change_stamp(metadata: &Metadata) -> [u64; 4] {
    [metadata.creation_time(), metadata.len(), metadata.last_write_time(), metadata.file_attributes().into()]
}

pub fn space(dir: &Path) -> io::Result<(u64, u64)> {
    // The path of a network share must end with a separator.
    let dir = std::path::absolute(dir)?.join("");
    let mut usable = 0;
    let mut total = 0;
    winsafe::GetDiskFreeSpaceEx(Some(&dir.to_string_lossy()), Some(&mut usable), Some(&mut total), None)
        .map_err(super::os_error)?;
    Ok((total, usable))
}

pub fn stdout_file() -> io::Result<File> {
    io::stdout().as_handle().try_clone_to_owned().map(File::from)
}

pub fn stderr_file() -> io::Result<File> {
    io::stderr().as_handle().try_clone_to_owned().map(File::from)
}

/// In a URL, a slash precedes the drive letter.
pub fn path_from_url(path: &str) -> PathBuf {
    path.strip_prefix('/').filter(|rest| rest.get(1..2) == Some(":")).unwrap_or(path).into()
}

/// A directory cannot be locked. The claim is a handle that keeps others from opening it for deletion.
#[derive(Debug)]
pub struct DirClaim {
    _handle: Option<File>,
}

impl DirClaim {
    pub fn new(dir: &Path) -> io::Result<Self> {
        let mut options = File::options();
        options.read(true).share_mode(FILE_SHARE_READ_WRITE).custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
        Ok(Self { _handle: Some(open(&options, dir)?) })
    }

    /// The result holds no handle, because a handle would keep the caller from deleting the directory.
    pub fn take_over(path: &Path) -> Option<Self> {
        let flags = FILE_FLAG_BACKUP_SEMANTICS | FILE_FLAG_OPEN_REPARSE_POINT;
        // Opening for deletion fails if the directory is claimed.
        let handle = File::options().access_mode(DELETE).custom_flags(flags).open(path).ok()?;
        drop(handle);
        fs::symlink_metadata(path).ok()?.is_dir().then_some(Self { _handle: None })
    }
}

/// Whether a file's sectors or metadata are corrupt.
pub fn is_unreadable(error: &io::Error) -> bool {
    const ERROR_CRC: i32 = 23;
    const ERROR_FILE_CORRUPT: i32 = 1392;
    matches!(error.raw_os_error(), Some(DEVICE_FAILED | ERROR_CRC | ERROR_FILE_CORRUPT))
}
