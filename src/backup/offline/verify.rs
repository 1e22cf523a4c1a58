//! `streamkeeper verify`: reads an entire data directory and reports any corruption.

use std::error::Error;
use std::io::{self, Write};
use std::iter::successors;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::printable::printable;
use streamkeeper_base::types::{Lsn, TimestampMs};
use streamkeeper_node::OpenError;
use streamkeeper_platform::fs::is_unreadable;
use streamkeeper_platform::progress;
use streamkeeper_storage::disk::Finding;
use streamkeeper_storage::store::{DataDir, SledStore, StoreError, retention_hold};

use super::OfflineError;
use super::read_only::{ReadOnlyDataDir, check_journal, check_logs_alone, check_store};

/// Prints each finding and then a summary line. Returns the number of corruptions found.
pub fn verify(path: &Path, out: &mut dyn Write) -> Result<usize, OfflineError> {
    let mut findings = Findings { corruption_count: 0, out, write_result: Ok(()) };
    let dir = match DataDir::open_existing(path) {
        Ok(dir) => Arc::new(dir),
        Err(error @ StoreError::CorruptFormat { .. }) => {
            findings.report_error(&error.into());
            return findings.finish(path, "nothing else was checked, because the format is unknown");
        }
        Err(error) => return Err(error.into()),
    };
    if dir.has_been_emptied()? {
        // A broker that has never stored anything also leaves an empty journal directory.
        if dir.journal_dir().exists() {
            findings.print_line(&format!("{} has no data; if it had any, restore a backup", path.display()));
            findings.write_result?;
            return Ok(0);
        }
        let description = "the journal, the KV store and the logs have been removed since the last backup";
        findings.report(&Finding::corruption(path, None, description, "put them back, or restore a backup"));
        return findings.finish(path, "a broker would start without data");
    }
    let timer = progress::timer("verifying");
    match check_store(&dir, &mut |finding| findings.report(&finding)) {
        Ok(checkpoint) => {
            let count_before = findings.corruption_count;
            let checked = check_journal(&dir, checkpoint, &mut |finding| findings.report(&finding));
            // Report the error only if the check has not already reported corruption.
            if let Err(error) = checked
                && findings.corruption_count == count_before
            {
                if is_environment_error(&error, &dir.store_dir()) {
                    return Err(error.into());
                }
                findings.report_error(&error);
            }
        }
        Err(error) if is_environment_error(&error, &dir.store_dir()) => return Err(error.into()),
        Err(error) => findings.report_error(&error),
    }
    if findings.corruption_count > 0 {
        drop(timer);
        check_logs_alone(&dir, &mut |finding| findings.report(&finding))?;
        return findings.finish(
            path,
            "run verify again after the repair, because the log end offsets cannot be checked until then",
        );
    }
    let data = ReadOnlyDataDir::from_locked(dir)?;
    // Every restore writes a KV store. Version 0.3.0 left the journal of a restored dump blank, so only the retention
    // hold shows that the directory is not new.
    let is_restored = retention_hold::read(path, TimestampMs(0)).skips.iter().any(|(skip, _)| skip.is_restore());
    if data.lsn() == Lsn(0) && is_restored && !SledStore::exists_in(path) {
        let description = "the KV store has been removed since the directory was restored";
        let advice = "put `state` back, or restore the dump or backup again into a new directory";
        findings.report(&Finding::corruption(path, None, description, advice));
        return findings.finish(path, "a broker would start without data");
    }
    drop(timer);
    data.check_logs(&mut |finding| findings.report(&finding))?;
    if data.lsn() == Lsn(0) {
        return findings.finish(path, "it holds no changes, so a broker would start without data");
    }
    findings.finish(path, &format!("checked all data up to LSN {}", data.lsn()))
}

/// Whether the error comes from the environment, such as disk space, permissions or a limit, and so says nothing about
/// the data. That is any I/O error except invalid or unreadable data.
pub(super) fn is_environment_error(error: &OpenError, store_dir: &Path) -> bool {
    use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
    let is_in_temporary_copy = error.store_path().is_some_and(|path| !path.starts_with(store_dir));
    let mut causes = successors(Some::<&(dyn Error + 'static)>(error), |error| (*error).source());
    causes.find_map(|cause| cause.downcast_ref::<io::Error>()).is_some_and(|error| {
        let is_invalid = matches!(error.kind(), InvalidData | InvalidInput | UnexpectedEof);
        !is_invalid && (is_in_temporary_copy || !is_unreadable(error))
    })
}

/// Prints findings and counts those that are corruption.
struct Findings<'a> {
    corruption_count: usize,
    out: &'a mut dyn Write,
    write_result: std::io::Result<()>,
}

impl Findings<'_> {
    fn report(&mut self, finding: &Finding) {
        self.corruption_count += usize::from(finding.is_corruption);
        self.print_line(&finding.to_string());
    }

    /// Reports an error that would also prevent the broker from starting.
    fn report_error(&mut self, error: &OpenError) {
        self.corruption_count += 1;
        self.print_line(&format!("corruption: {error}"));
    }

    fn print_line(&mut self, line: &str) {
        if self.write_result.is_ok() {
            self.write_result = writeln!(self.out, "{}", printable(line));
        }
    }

    fn finish(mut self, path: &Path, detail: &str) -> Result<usize, OfflineError> {
        let state = match self.corruption_count {
            0 => "intact".to_owned(),
            1 => "corrupt in 1 place".to_owned(),
            count => format!("corrupt in {count} places"),
        };
        self.print_line(&format!("{} is {state}; {detail}", path.display()));
        self.write_result?;
        Ok(self.corruption_count)
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_platform::fs::{DEVICE_FAILED, DISK_FULL, READ_ONLY, TOO_MANY_FILES};

    use super::*;

    #[test]
    fn only_invalid_or_unreadable_data_is_corruption() {
        let is_environment_at = |path: &str, error| {
            is_environment_error(&StoreError::io("read", Path::new(path))(error).into(), Path::new("state"))
        };
        assert!(is_environment_at("tmp/db", io::Error::from_raw_os_error(DEVICE_FAILED)));
        assert!(is_environment_at("tmp/db", io::Error::other("could not acquire lock")));
        let is_environment = |error| is_environment_at("state/db", error);
        for code in [DISK_FULL, READ_ONLY, TOO_MANY_FILES] {
            assert!(is_environment(io::Error::from_raw_os_error(code)), "{code}");
        }
        for kind in [io::ErrorKind::NotADirectory, io::ErrorKind::OutOfMemory, io::ErrorKind::ResourceBusy] {
            assert!(is_environment(kind.into()), "{kind}");
        }
        assert!(!is_environment(io::Error::from_raw_os_error(DEVICE_FAILED)));
        assert!(!is_environment(io::ErrorKind::UnexpectedEof.into()));
    }
}
