//! The client of a broker's backup routes.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use streamkeeper_backup::{BackupError, Source, rejected};
use streamkeeper_node::backup::listing::{Listing, ROUTE};

use crate::http::{Connection, Credentials, Endpoint, RequestFailed};

/// The timeout of the first request, which waits for a checkpoint.
const BEGIN_TIMEOUT: Duration = Duration::from_mins(10);
const TIMEOUT: Duration = Duration::from_mins(1);
/// How long a failed backup tries to end its session, which otherwise expires.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);
const RENEW_INTERVAL: Duration = Duration::from_secs(5);
/// A backup that makes no progress for this long stops renewing its session, so that the broker resumes compaction.
const STALL_TIMEOUT: Duration = Duration::from_mins(30);
/// The pauses before a failed read from another host is retried. Together they are shorter than a session's idle
/// timeout.
const RETRY_PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(15)];
/// Maximum size of a listing, enough for two million segments.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// How to reach the broker.
pub(super) struct Broker {
    pub(super) endpoint: Endpoint,
    pub(super) credentials: Credentials,
    /// `None` if the broker is on another host.
    pub(super) data_dir: Option<PathBuf>,
}

/// A backup in progress. Dropping it cancels the backup.
pub(super) struct BackupSession {
    pub(super) listing: Listing,
    pub(super) reader: Reader,
    is_complete: bool,
    /// Dropping this stops the thread that renews the session.
    _renewing: mpsc::SyncSender<()>,
}

/// Reads the files of a session.
pub(super) struct Reader {
    connection: Connection,
    path: String,
    is_remote: bool,
}

impl BackupSession {
    /// Begins a session. The caller sets `has_progressed` to report progress, and the renewing thread clears it.
    pub(super) fn begin(broker: Broker, has_progressed: &Arc<AtomicBool>) -> Result<Self, BackupError> {
        let Broker { endpoint, credentials, data_dir } = broker;
        let is_remote = data_dir.is_none();
        let open =
            |credentials| Connection::new(&endpoint, credentials, RESPONSE_BYTES_MAX).map_err(|error| rejected(&error));
        let mut renewer = open(credentials.clone())?;
        let mut connection = open(credentials)?;
        let response = connection
            .request_checked(&Method::POST, ROUTE, BEGIN_TIMEOUT)
            .map_err(|error| failure(&error, is_remote))?;
        let listing: Listing = parse(&body_of(response)?)?;
        let path = format!("{ROUTE}/{}", listing.session);

        // A separate thread renews the session, because a write to the destination may block for a long time, for
        // example while `ssh` asks for a password.
        let renew_path = format!("{path}/renew");
        let (renewing, stopped) = mpsc::sync_channel(0);
        let has_progressed = Arc::clone(has_progressed);
        let renew = move || keep_renewing(&mut renewer, &renew_path, &stopped, &has_progressed);
        std::thread::Builder::new().name("renew".to_owned()).spawn(renew).map_err(|error| rejected(&error))?;
        let reader = Reader { connection, path, is_remote };
        Ok(Self { listing, reader, is_complete: false, _renewing: renewing })
    }

    /// Reports to the broker that the backup has succeeded.
    pub(super) fn complete(mut self, corrupt_files: usize) -> Result<(), BackupError> {
        self.is_complete = true;
        let path = format!("{}/complete?corruptFiles={corrupt_files}", self.reader.path);
        self.reader.with_retries(|connection| connection.request(&Method::POST, &path, TIMEOUT))?;
        Ok(())
    }
}

/// Renews a session until the sender of `stopped` is dropped or the backup has stalled.
fn keep_renewing(connection: &mut Connection, path: &str, stopped: &mpsc::Receiver<()>, has_progressed: &AtomicBool) {
    let mut stalled_for = Duration::ZERO;
    while stalled_for < STALL_TIMEOUT {
        let received = stopped.recv_timeout(RENEW_INTERVAL);
        if received != Err(RecvTimeoutError::Timeout) {
            return;
        }
        let is_progressing = has_progressed.swap(false, Ordering::Relaxed);
        stalled_for = if is_progressing { Duration::ZERO } else { stalled_for + RENEW_INTERVAL };
        // If the session has ended, the next read reports it.
        let _ = connection.request(&Method::POST, path, RENEW_INTERVAL);
    }
}

impl Drop for BackupSession {
    fn drop(&mut self) {
        if !self.is_complete {
            let _ = self.reader.connection.request(&Method::DELETE, &self.reader.path, CANCEL_TIMEOUT);
        }
    }
}

impl Reader {
    fn get(&mut self, route: &str) -> Result<Bytes, BackupError> {
        let path = format!("{}/{route}", self.path);
        self.with_retries(|connection| connection.request_checked(&Method::GET, &path, TIMEOUT))
    }

    #[allow(clippy::disallowed_methods, reason = "a back-off has no condition to wait for")]
    fn with_retries(
        &mut self,
        send: impl Fn(&mut Connection) -> Result<(StatusCode, Bytes), RequestFailed>,
    ) -> Result<Bytes, BackupError> {
        for pause in if self.is_remote { &RETRY_PAUSES[..] } else { &[] } {
            match send(&mut self.connection) {
                Ok(response) => return body_of(response),
                Err(_) => std::thread::sleep(*pause),
            }
        }
        let last_attempt = send(&mut self.connection);
        body_of(last_attempt.map_err(|error| failure(&error, self.is_remote))?)
    }
}

impl Source for Reader {
    fn read(&mut self, file: usize, Range { start, end }: Range<u64>) -> Result<Bytes, BackupError> {
        self.get(&format!("files/{file}?start={start}&end={end}"))
    }

    fn checksum(&mut self, file: usize, Range { start, end }: Range<u64>) -> Result<u32, BackupError> {
        parse(&self.get(&format!("checksums/{file}?start={start}&end={end}"))?)
    }
}

fn failure(error: &RequestFailed, is_remote: bool) -> BackupError {
    if error.is_denied && !is_remote {
        return rejected(&"the broker has rejected the local secret, which changes at a restart; run the backup again");
    }
    rejected(error)
}

/// Returns the body of a successful response, or the broker's error.
fn body_of((status, body): (StatusCode, Bytes)) -> Result<Bytes, BackupError> {
    #[derive(serde::Deserialize)]
    struct Failure {
        error: String,
    }
    if status == StatusCode::OK {
        return Ok(body);
    }
    let reason = match serde_json::from_slice(&body) {
        Ok(Failure { error }) => format!("the backup failed: {error}"),
        Err(_) => {
            format!("the server responded with {status}; check that it is a Streamkeeper broker")
        }
    };
    Err(rejected(&reason))
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, BackupError> {
    serde_json::from_slice(body).map_err(|error| rejected(&format!("the server's response is invalid: {error}")))
}
