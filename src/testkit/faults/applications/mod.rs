//! The applications that tests run as processes, so that chaos can stop, kill and restart them.
//!
//! The broker never learns an application's command. `streamkeeper supervise` owns the process, and polls for an
//! [`Order`]. Each application has its own listener, because nothing else tells its clients from those of the test.

mod application;
mod caller;
mod process;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use streamkeeper_broker::ListenSocket;
use streamkeeper_broker::listen::{BACKLOG_MAX, listen};
use streamkeeper_platform::system::has_descendant_at_port;
use tokio::net::TcpStream;
use tokio::time::Instant;

pub(crate) use application::Application;
pub use application::{Ending, LINE_BYTES_MAX, LINES_MAX, Order, STOP_GRACE};
pub(super) use caller::has_records;
pub(crate) use caller::{Caller, PendingKill};

/// Each running application takes one of the HTTP connections.
const APPLICATIONS_MAX: usize = 16;
pub(crate) const HOST: &str = "127.0.0.1";

#[derive(Debug, Default)]
pub(crate) struct Applications {
    entries: Mutex<Entries>,
    /// Woken when there is a new listener.
    acceptor: AtomicWaker,
}

#[derive(Debug, Default)]
struct Entries {
    last_id: u64,
    open: BTreeMap<u64, (Arc<Application>, Arc<ListenSocket>)>,
    /// Kept for the test's report.
    closed: BTreeMap<u64, Arc<Application>>,
}

impl Applications {
    /// Opens the listener of a new application. Returns the application's id and the listener's address.
    pub(crate) async fn open(
        &self,
        name: &str,
        supervisor_pid: Option<u32>,
        restarts_on_failure: bool,
    ) -> Result<(u64, String), String> {
        let cannot_listen = |error| format!("cannot listen on {HOST} for the application: {error}");
        let socket = listen(HOST, 0).await.map_err(cannot_listen)?;
        let port = socket.local_addr().map_err(cannot_listen)?.port();
        let application = Application::new(name, port, supervisor_pid, restarts_on_failure);

        let mut entries = self.entries.lock();
        if entries.open.len() == APPLICATIONS_MAX {
            return Err(format!(
                "the limit of {APPLICATIONS_MAX} applications is reached; start a stopped one again instead"
            ));
        }
        entries.last_id += 1;
        let id = entries.last_id;
        entries.open.insert(id, (Arc::new(application), Arc::new(ListenSocket::new(socket, BACKLOG_MAX))));
        self.acceptor.wake();
        Ok((id, format!("{HOST}:{port}")))
    }

    pub(crate) fn get(&self, id: u64) -> Option<Arc<Application>> {
        self.entries.lock().open.get(&id).map(|(application, _)| Arc::clone(application))
    }

    /// Closes an application's listener.
    pub(crate) fn close(&self, id: u64) {
        let mut entries = self.entries.lock();
        let Some((application, _)) = entries.open.remove(&id) else { return };
        entries.closed.insert(id, application);
        if entries.closed.len() > APPLICATIONS_MAX {
            entries.closed.pop_first();
        }
    }

    pub(crate) fn forget_closed(&self) {
        self.entries.lock().closed.clear();
    }

    pub(super) fn all_open(&self) -> Vec<Arc<Application>> {
        self.entries.lock().open.values().map(|(application, _)| Arc::clone(application)).collect()
    }

    /// Whether the client at this port can be one of a running application. Blocks while it asks the system.
    pub(super) fn may_own(&self, client_port: u16) -> bool {
        let running = self.all_open().into_iter().filter(|application| !application.has_exited());
        let mut supervisors = running.map(|application| application.supervisor_pid);
        supervisors.any(|pid| pid.and_then(|pid| has_descendant_at_port(pid, client_port)).unwrap_or(true))
    }

    /// When the last restart ended. If one is in progress, this is in the future.
    pub(super) fn restart_end(&self) -> Option<Instant> {
        self.all_open().iter().map(|application| application.restart_end()).max()
    }

    /// Describes an application that has failed, unless the test has asked for its exit code.
    pub(crate) fn failure(&self) -> Option<String> {
        self.all_open().iter().find_map(|application| application.check().err())
    }

    /// The last lines of each application's output.
    pub(crate) fn output(&self, lines_max: usize) -> String {
        let closed: Vec<_> = self.entries.lock().closed.values().cloned().collect();
        closed.iter().chain(&self.all_open()).map(|application| application.output(lines_max)).collect()
    }

    pub(crate) fn sockets(&self) -> Vec<Arc<ListenSocket>> {
        self.entries.lock().open.values().map(|(_, socket)| Arc::clone(socket)).collect()
    }

    pub(crate) fn poll_accept(&self, context: &mut Context<'_>) -> Poll<std::io::Result<(TcpStream, Caller)>> {
        self.acceptor.register(context.waker());
        for (application, socket) in self.entries.lock().open.values() {
            if let Poll::Ready(accepted) = socket.poll_accept(context) {
                return Poll::Ready(accepted.map(|(stream, _)| (stream, Caller::of(application))));
            }
        }
        Poll::Pending
    }
}
