//! This process, its parent and its children on Windows.

use std::io;
use std::process::{ExitCode, ExitStatus};

use parking_lot::{Mutex, MutexGuard};
use tokio::io::AsyncRead;
use tokio::process::{Child, ChildStdout, Command};
use winsafe::guard::CloseHandleGuard;
use winsafe::{HPROCESS, HPROCESSLIST, PROCESSENTRY32, co};

use super::os_error;

const MAIN_STACK_BYTES: usize = 8 << 20;
const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;
/// The exit code that a Unix shell reports for SIGKILL.
const KILLED_CODE: u32 = 137;

/// The main thread has only 1 MiB, so this uses another thread.
pub fn run_main(main: fn() -> ExitCode) -> ExitCode {
    match std::thread::Builder::new().name("main".to_owned()).stack_size(MAIN_STACK_BYTES).spawn(main) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => main(),
    }
}

/// The number of handles that Windows allows a process.
pub fn open_file_limit() -> u64 {
    1 << 24
}

#[allow(clippy::unnecessary_wraps, reason = "this can fail on Unix")]
pub fn stdin_pipe() -> io::Result<impl AsyncRead + Unpin> {
    Ok(tokio::io::stdin())
}

pub fn into_blocking(stdout: ChildStdout) -> io::Result<std::fs::File> {
    Ok(stdout.into_owned_handle()?.into())
}

/// Does nothing, because a running process cannot change its group.
pub fn leave_process_group() {}

pub fn exit_signal(_status: ExitStatus) -> Option<i32> {
    None
}

/// Filters and maps the entries of the system's process list. The result is empty if the list cannot be read.
fn select_processes(select: impl Fn(&PROCESSENTRY32) -> Option<u32>) -> Vec<u32> {
    let Ok(mut list) = HPROCESSLIST::CreateToolhelp32Snapshot(co::TH32CS::SNAPPROCESS, None) else { return Vec::new() };
    list.iter_processes().map_while(Result::ok).filter_map(select).collect()
}

/// Reads a field of this process's entry in the system's process list.
pub(super) fn own_entry(field: fn(&PROCESSENTRY32) -> u32) -> Option<u32> {
    select_processes(|entry| (entry.th32ProcessID == std::process::id()).then(|| field(entry))).pop()
}

/// The ids of the processes that name `id` as their parent. Some may be the children of an earlier process with that id.
fn child_ids(id: u32) -> Vec<u32> {
    select_processes(|entry| (entry.th32ParentProcessID == id).then_some(entry.th32ProcessID))
}

fn creation_time(process: &HPROCESS) -> Option<u64> {
    process.GetProcessTimes().ok().map(|(created, ..)| u64::from(created))
}

/// An open process. Its id is not reused while the handle exists.
struct Handle(Mutex<CloseHandleGuard<HPROCESS>>);

impl Handle {
    fn open(id: u32, access: co::PROCESS) -> Result<Self, co::ERROR> {
        HPROCESS::OpenProcess(access | co::PROCESS::SYNCHRONIZE, false, id).map(Mutex::new).map(Self)
    }

    fn open_to_kill(id: u32) -> Result<Self, co::ERROR> {
        Self::open(id, co::PROCESS::TERMINATE | co::PROCESS::QUERY_LIMITED_INFORMATION)
    }

    /// Kills this process, which has the id `id`, and then its descendants.
    fn kill_tree(&self, id: u32) {
        // This fails only if the process has exited.
        let _ = self.get().TerminateProcess(KILLED_CODE);
        let Some(created) = creation_time(&self.get()) else { return };
        for child_id in child_ids(id) {
            let Ok(child) = Self::open_to_kill(child_id) else { continue };
            let is_own_child = creation_time(&child.get()) >= Some(created);
            if is_own_child {
                child.kill_tree(child_id);
            }
        }
    }

    fn get(&self) -> MutexGuard<'_, CloseHandleGuard<HPROCESS>> {
        self.0.lock()
    }

    fn has_exited(&self) -> bool {
        self.get().WaitForSingleObject(Some(0)) == Ok(co::WAIT::OBJECT_0)
    }
}

/// As on Unix, a parent that had exited before [`Parent::find`] counts as running.
pub struct Parent {
    id: u32,
    handle: Option<Handle>,
}

impl Parent {
    pub fn find() -> Self {
        let id = own_entry(|entry| entry.th32ParentProcessID).unwrap_or(0);
        // A process that is younger than this one has reused the parent's id.
        let is_older = |handle: &Handle| creation_time(&handle.get()) <= creation_time(&HPROCESS::GetCurrentProcess());
        Self { id, handle: Handle::open(id, co::PROCESS::QUERY_LIMITED_INFORMATION).ok().filter(is_older) }
    }

    pub fn id(&self) -> u32 {
        self.id
    }

    pub fn has_exited(&self) -> bool {
        self.handle.as_ref().is_some_and(Handle::has_exited)
    }

    pub fn kill(&self) -> io::Result<()> {
        if self.handle.as_ref().is_none_or(Handle::has_exited) {
            return Ok(());
        }
        let parent = Handle::open(self.id, co::PROCESS::TERMINATE).map_err(os_error)?;
        parent.get().TerminateProcess(KILLED_CODE).map_err(os_error)
    }
}

/// Descendants are found through their parents, so the children of a descendant that has exited are missed.
pub struct ProcessGroup {
    id: u32,
    child: Handle,
}

impl ProcessGroup {
    pub fn spawn(command: &mut Command) -> io::Result<(Child, Self)> {
        let child = command.creation_flags(CREATE_NEW_PROCESS_GROUP).spawn()?;
        let id = child.id().ok_or(io::ErrorKind::NotFound)?;
        Ok((child, Self { id, child: Handle::open_to_kill(id).map_err(os_error)? }))
    }

    pub fn id(&self) -> i32 {
        self.id.cast_signed()
    }

    pub fn kill(&self) {
        self.child.kill_tree(self.id);
    }

    /// Does nothing, because there is no SIGTERM. Close the child's stdin instead.
    #[allow(clippy::unused_self, reason = "Unix uses it")]
    pub fn terminate(&self) {}

    /// Kills the processes, because there is no SIGTERM.
    pub fn terminate_or_kill(&self) {
        self.kill();
    }

    /// Kills the descendants too, because they cannot be found after the child's exit.
    pub fn terminate_child_or_kill(&self) {
        self.kill();
    }

    pub fn is_running(&self) -> bool {
        !self.child.has_exited()
    }

    pub fn wait_for_child(&self) {
        let _ = self.child.get().WaitForSingleObject(None);
    }
}
