//! This process, its parent and its children.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::{ExitStatusExt, parent_id};
use std::process::{ExitCode, ExitStatus};

use rustix::process::{
    Pid, Resource, Signal, WaitId, WaitIdOptions, getrlimit, kill_process, kill_process_group, test_kill_process_group,
    waitid,
};
use tokio::io::AsyncRead;
use tokio::net::unix::pipe;
use tokio::process::{Child, ChildStdout, Command};

/// The limit on open files that applies whatever `ulimit -n` is. On macOS, the hard limit reads as unlimited, but the
/// kernel enforces a separate limit of at least `OPEN_MAX`.
pub(super) const OPEN_FILES_MAX: u64 = if cfg!(target_os = "macos") { 10_240 } else { u64::MAX };

/// Runs a program's main function with 8 MiB of stack. On Unix, the main thread has that much by default.
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    main()
}

/// The number of files and sockets that this process may have open.
#[cfg_attr(target_os = "linux", allow(clippy::unnecessary_min_or_max, reason = "only macOS has a maximum"))]
pub fn open_file_limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).min(OPEN_FILES_MAX)
}

/// Standard input, which must be a pipe. Shut the runtime down without waiting, because a read may be in progress.
pub fn stdin_pipe() -> io::Result<impl AsyncRead + Unpin> {
    pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)
}

/// Converts a child's output to a file with blocking reads.
pub fn into_blocking(stdout: ChildStdout) -> io::Result<std::fs::File> {
    Ok(stdout.into_owned_fd()?.into())
}

/// Makes this process the leader of a new process group, unless it leads a session.
pub fn leave_process_group() {
    let _ = rustix::process::setpgid(None, None);
}

/// The signal that ended a process.
pub fn exit_signal(status: ExitStatus) -> Option<i32> {
    status.signal()
}

fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(id.try_into().ok()?)
}

/// The process that started this one.
pub struct Parent(u32);

impl Parent {
    pub fn find() -> Self {
        Self(parent_id())
    }

    pub fn id(&self) -> u32 {
        self.0
    }

    pub fn has_exited(&self) -> bool {
        parent_id() != self.0
    }

    /// Kills the parent, unless it has exited and its id may have been reused. PID 1 of a container cannot be killed
    /// from inside, so it is only resumed.
    pub fn kill(&self) -> io::Result<()> {
        if self.has_exited() {
            return Ok(());
        }
        let Some(parent) = pid(self.0) else { return Ok(()) };
        let signal = if self.0 == 1 { Signal::CONT } else { Signal::KILL };
        Ok(kill_process(parent, signal)?)
    }
}

/// A child process and its descendants. Ctrl-C in the terminal does not reach them.
pub struct ProcessGroup(Pid);

impl ProcessGroup {
    pub fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        let child = command.process_group(0).spawn()?;
        let group = child.id().and_then(pid).ok_or(io::ErrorKind::NotFound)?;
        Ok((child, Self(group)))
    }

    pub fn id(&self) -> i32 {
        self.0.as_raw_pid()
    }

    pub fn kill(&self) {
        // This fails only if every process in the group has exited.
        let _ = kill_process_group(self.0, Signal::KILL);
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        let _ = kill_process_group(self.0, Signal::TERM);
    }

    /// Sends SIGTERM, for a child that cannot be asked to stop in any other way.
    pub fn terminate_or_kill(&self) {
        self.terminate();
    }

    /// Like [`Self::terminate_or_kill`], for the child alone. The child must not have been waited for.
    pub fn terminate_child_or_kill(&self) {
        let _ = kill_process(self.0, Signal::TERM);
    }

    pub fn is_running(&self) -> bool {
        test_kill_process_group(self.0).is_ok()
    }

    /// Blocks until the child has exited. The child must not have been waited for.
    pub fn wait_for_child(&self) {
        let _ = waitid(WaitId::Pid(self.0), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
    }
}
