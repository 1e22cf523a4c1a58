//! Controls the fault-injection shim, `machine.c`, which is compiled at run time and loaded into the broker with
//! `LD_PRELOAD`. The shim simulates power loss, a full disk and fsync failures.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{TortureError, WorkloadRng, power_loss};

const SOURCE: &str = include_str!("machine.c");

/// The possible percentages of unsynced writes that survive a power loss.
const SURVIVAL_PERCENTS: [u64; 4] = [0, 20, 50, 90];

/// The byte offsets of the fields in the shim's control file, `orders`.
const LIMIT_OFFSET: u64 = 0;
const FAIL_SYNC_OFFSET: u64 = 8;

/// The compiled shim.
pub(super) struct ShimLibrary(File);

impl ShimLibrary {
    /// A path to the library without spaces or colons, which are separators in `LD_PRELOAD`. It is valid while this
    /// process runs.
    fn path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd()).into()
    }
}

/// The shim's state for one data directory.
pub(super) struct Shim {
    library: PathBuf,
    /// The shim's working directory.
    dir: PathBuf,
    data: PathBuf,
    /// The control file, which the shim reads continuously.
    control_file: File,
}

/// Compiles the shim into `dir`.
pub(super) fn compile(dir: &Path) -> Result<ShimLibrary, TortureError> {
    let source = dir.join("machine.c");
    let library = dir.join("machine.so");
    fs::write(&source, SOURCE).map_err(TortureError::io("write", &source))?;
    let mut command = Command::new("cc");
    // No `-Werror` here, because a user's compiler may have additional warnings. Only CI treats warnings as errors.
    command.args(["-O1", "-Wall", "-Wextra", "-shared", "-fPIC"]);
    command.arg("-o").arg(&library).arg(&source).args(["-ldl", "-lpthread"]);
    // Use a separate process group, so that Ctrl-C does not kill the compiler and get reported as a compile error.
    let compiled = command.stdin(Stdio::null()).process_group(0).output().map_err(TortureError::NoCompiler)?;
    if compiled.status.success() {
        return File::open(&library).map(ShimLibrary).map_err(TortureError::io("open", &library));
    }
    Err(TortureError::NotCompiled(String::from_utf8_lossy(&compiled.stderr).trim().to_owned()))
}

impl Shim {
    /// Sets up the shim for the data directory `data`, which must exist and be empty. `dir` is the shim's working
    /// directory.
    pub(super) fn new(library: &ShimLibrary, dir: &Path, data: &Path) -> Result<Self, TortureError> {
        let synced = dir.join("synced");
        let control_path = dir.join("orders");
        fs::create_dir_all(&synced).map_err(TortureError::io("create", &synced))?;
        let control_file = File::create(&control_path).map_err(TortureError::io("create", &control_path))?;
        let shim = Self { library: library.path(), dir: dir.to_owned(), data: data.to_owned(), control_file };
        shim.set_limit(u64::MAX)?;
        shim.clear_sync_failure()?;
        Ok(shim)
    }

    fn synced(&self) -> PathBuf {
        self.dir.join("synced")
    }

    /// The environment variables that load and configure the shim.
    pub(super) fn environment(&self) -> [(&'static str, &Path); 3] {
        [("LD_PRELOAD", &self.library), ("STREAMKEEPER_MACHINE", &self.dir), ("STREAMKEEPER_MACHINE_DATA", &self.data)]
    }

    /// Whether a broker has loaded the shim. A statically linked broker never loads it.
    pub(super) fn is_loaded(&self) -> bool {
        self.dir.join("loaded").exists()
    }

    /// Simulates a power loss. The broker must already have been killed.
    pub(super) fn lose_power(&self, rng: &mut WorkloadRng) -> Result<(), TortureError> {
        let survival_percent = rng.pick(SURVIVAL_PERCENTS);
        power_loss::lose_power(&self.data, &self.synced(), survival_percent, rng)
            .map_err(TortureError::io("rebuild", &self.data))
    }

    /// Sets the maximum total size of the files in the data directory.
    pub(super) fn set_limit(&self, bytes: u64) -> Result<(), TortureError> {
        self.write_control(LIMIT_OFFSET, bytes)
    }

    /// Makes the next fsync of a file fail.
    pub(super) fn fail_next_sync(&self) -> Result<(), TortureError> {
        self.write_control(FAIL_SYNC_OFFSET, 1)
    }

    /// Cancels a pending fsync failure, so that it does not affect the next broker process.
    pub(super) fn clear_sync_failure(&self) -> Result<(), TortureError> {
        self.write_control(FAIL_SYNC_OFFSET, 0)
    }

    fn write_control(&self, offset: u64, value: u64) -> Result<(), TortureError> {
        let written = self.control_file.write_all_at(&value.to_ne_bytes(), offset);
        written.map_err(TortureError::io("write", &self.dir.join("orders")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNC_EACH_HANDLE: &str = r#"
        #include <fcntl.h>
        #include <stdio.h>
        #include <unistd.h>
        int main(void) {
            int first = open("file", O_RDWR | O_CREAT, 0600), duplicate = dup(first), earlier = open("file", O_RDWR);
            int unrelated = open("unrelated", O_RDWR | O_CREAT, 0600);
            printf("first %d, ", fsync(first));
            printf("duplicate %d, ", fsync(duplicate));
            printf("later %d, ", fsync(open("file", O_RDWR)));
            printf("unrelated %d, ", fsync(unrelated));
            printf("earlier %d, ", fsync(earlier));
            printf("again %d", fsync(earlier));
        }
    "#;

    /// The expected results are those of ext4.
    #[test]
    fn failed_fsync_is_reported_once_to_each_handle_that_was_open() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::create_dir(&data).unwrap();
        fs::write(dir.path().join("main.c"), SYNC_EACH_HANDLE).unwrap();
        assert!(Command::new("cc").arg("main.c").current_dir(&dir).status().unwrap().success());
        let library = compile(dir.path()).unwrap();
        let shim = Shim::new(&library, &dir.path().join("machine"), &data).unwrap();

        shim.fail_next_sync().unwrap();
        let output = Command::new(dir.path().join("a.out")).envs(shim.environment()).current_dir(data).output();
        let results = String::from_utf8(output.unwrap().stdout).unwrap();
        assert_eq!(results, "first -1, duplicate 0, later 0, unrelated 0, earlier -1, again 0");
    }
}
