//! The ways of running the binary that differ between Unix and Windows.

use std::process::{Child, Command};

#[cfg(unix)]
pub use unix::*;
#[cfg(windows)]
pub use windows::*;

#[cfg(unix)]
mod unix {
    use std::os::unix::process::CommandExt;

    use rustix::process::{Pid, Signal, kill_process};

    use super::{Child, Command};

    /// The environment variable that names the temporary directory.
    pub const TEMP_DIR_VARIABLE: &str = "TMPDIR";

    /// A command that invokes the binary under another name.
    pub fn command_named(name: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.arg0(name);
        command
    }

    /// Prepares a server's command for [`request_stop`].
    pub fn allow_stop(_command: &mut Command) {}

    /// Asks a server to stop gracefully.
    pub fn request_stop(child: &mut Child) {
        send_signal(child.id(), "TERM");
    }

    /// Sends a signal to a process. `signal` is a name without the `SIG` prefix, such as `TERM`.
    pub fn send_signal(pid: u32, signal: &str) {
        let signal = match signal {
            "CONT" => Signal::CONT,
            "HUP" => Signal::HUP,
            "INT" => Signal::INT,
            "KILL" => Signal::KILL,
            "STOP" => Signal::STOP,
            "TERM" => Signal::TERM,
            other => panic!("unknown signal {other}"),
        };
        let pid = pid.try_into().ok().and_then(Pid::from_raw).expect("a valid process id");
        kill_process(pid, signal).expect("the process exists");
    }
}

#[cfg(windows)]
mod windows {
    use std::fs;
    use std::path::Path;
    use std::process::Stdio;

    use parking_lot::Mutex;

    use super::{Child, Command};

    pub const TEMP_DIR_VARIABLE: &str = "TMP";

    /// A program's name is that of its file, so this runs a hard link to the binary.
    pub fn command_named(name: &str) -> Command {
        static LINKING: Mutex<()> = Mutex::new(());
        let binary = Path::new(env!("CARGO_BIN_EXE_streamkeeper"));
        let name = name.rsplit('/').next().unwrap_or(name);
        let link = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.exe"));
        let modified = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
        let _linking = LINKING.lock();
        // Only a link to an older build is replaced. A link to this build cannot be removed while another test runs it.
        if modified(&link) != modified(binary) {
            let _ = fs::remove_file(&link);
            fs::hard_link(binary, &link).expect("the binary can be linked");
        }
        Command::new(link)
    }

    /// There is no SIGTERM, so the server stops when its stdin is closed.
    pub fn allow_stop(command: &mut Command) {
        if command.get_args().next().is_some_and(|first| first == "serve")
            && command.get_args().all(|argument| argument != "--until-stdin-ends")
        {
            command.arg("--until-stdin-ends").stdin(Stdio::piped());
        }
    }

    pub fn request_stop(child: &mut Child) {
        child.stdin.take().expect("only `serve` can be asked to stop");
    }
}
