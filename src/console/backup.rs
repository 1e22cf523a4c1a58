//! The routes under `/backup/v1`, through which `streamkeeper backup` copies a view of the broker's data.
//! `migrations/backups.md` specifies the files.
//!
//! A *session* keeps a view open. The client reads it in small ranges, so the client sets the pace.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use hyper::{StatusCode, Uri};
use parking_lot::Mutex;
use streamkeeper_base::types::random_seed;
use streamkeeper_client::http::{CHECKSUM_HEADER, checksum_header};
use streamkeeper_http::responses::{HttpError, HttpResponse, HttpResult, done, with_content_type};
use streamkeeper_node::BackupView;
use streamkeeper_node::backup::listing::{CHECKSUM_BYTES_MAX, Listing, READ_BYTES_MAX};
use streamkeeper_node::blocking::run_blocking;
use tokio::time::Instant;

use super::call::Call;
use super::parameters::{Parameter, ParameterValue};

/// A session without requests ends after this time, so that a killed client does not pause compaction for long.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// Maximum number of sessions. At the limit, a new session replaces the one that has been idle the longest.
const SESSIONS_MAX: usize = 4;

pub(super) const SESSION: Parameter<SessionId> = Parameter::new("session").description("The session's id.");
pub(super) const FILE: Parameter<usize> =
    Parameter::new("file").description("The file's number. File 0 is the KV store, and the segments follow.");
pub(super) const START: Parameter<u64> = Parameter::new("start")
    .description("The position of the first byte.")
    .if_missing("invalid start \"\": expected a non-negative integer");
pub(super) const END: Parameter<u64> = Parameter::new("end")
    .description("The position after the last byte.")
    .if_missing("invalid end \"\": expected a non-negative integer");
pub(super) const CORRUPT_FILES: Parameter<u32> =
    Parameter::new("corruptFiles").description("The number of corrupt files that the backup found.").default("0");

/// A random number. Clients treat it as a string, because many cannot represent all 64-bit integers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionId(u64);

impl ParameterValue for SessionId {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        u64::parse(name, text).map(Self)
    }
}

/// The backups in progress.
#[derive(Default)]
pub(super) struct Sessions {
    open: Mutex<BTreeMap<SessionId, Session>>,
    /// Lets only one view be created at a time, because creating a view exports the whole KV store.
    beginning: tokio::sync::Mutex<()>,
}

struct Session {
    /// Locked during a read.
    view: Arc<tokio::sync::Mutex<BackupView>>,
    expires: Instant,
}

pub(super) async fn begin(call: &Call<'_>) -> HttpResult {
    let sessions = &call.context.backups;
    let running = call.running();
    let _beginning = sessions.beginning.lock().await;
    let handle = running.map_err(|_| HttpError::unavailable("the server is not ready; try again"))?.handle;
    let view = handle.begin_backup().await?;
    tracing::info!(lsn = %view.state.lsn, segments = view.segments.len(), "backup started");

    let id = SessionId(random_seed());
    let uri = call.head.uri.clone();
    let (response, view) = blocking(move || {
        let listing = serde_json::to_vec(&Listing::of(id.0, &view)).expect("a listing has no maps");
        (with_checksum(&uri, "application/json", listing), view)
    })
    .await?;
    sessions.insert(id, view);
    let expiry = Arc::clone(sessions).expire(id);
    tokio::spawn(call.context.stop.clone().run_until_cancelled_owned(expiry));
    Ok(response)
}

pub(super) async fn file(call: &Call<'_>) -> HttpResult {
    let file = call.get(&FILE)?;
    let range = requested_range(call, READ_BYTES_MAX)?;
    let id = call.get(&SESSION)?;
    let view = call.context.backups.renew(id)?.lock_owned().await;
    let uri = call.head.uri.clone();
    blocking(move || Ok(with_checksum(&uri, "application/octet-stream", read(&view, file, range)?))).await?
}

pub(super) async fn checksum(call: &Call<'_>) -> HttpResult {
    let file = call.get(&FILE)?;
    let range = requested_range(call, CHECKSUM_BYTES_MAX)?;
    let id = call.get(&SESSION)?;
    let view = call.context.backups.renew(id)?.lock_owned().await;
    let crc = blocking(move || crc_of(&view, file, range)).await??;
    Ok(with_checksum(&call.head.uri, "application/json", crc.to_string().into()))
}

pub(super) fn renew(call: &Call<'_>) -> HttpResult {
    call.context.backups.renew(call.get(&SESSION)?)?;
    Ok(done())
}

pub(super) async fn complete(call: &Call<'_>) -> HttpResult {
    let corrupt_files = call.get(&CORRUPT_FILES)?;
    let id = call.get(&SESSION)?;
    let mut view = call.context.backups.renew(id)?.lock_owned().await;
    call.context.backups.remove(id);
    tracing::info!(lsn = %view.state.lsn, "backup completed");
    blocking(move || view.record_success(corrupt_files)).await?;
    Ok(done())
}

pub(super) fn cancel(call: &Call<'_>) -> HttpResult {
    call.context.backups.remove(call.get(&SESSION)?);
    Ok(done())
}

impl Sessions {
    fn insert(&self, id: SessionId, view: BackupView) {
        let mut open = self.open.lock();
        if open.len() >= SESSIONS_MAX
            && let Some((&idlest, _)) = open.iter().min_by_key(|(_, session)| session.expires)
        {
            open.remove(&idlest);
        }
        open.insert(id, Session { view: Arc::new(view.into()), expires: Instant::now() + IDLE_TIMEOUT });
    }

    fn remove(&self, id: SessionId) {
        self.open.lock().remove(&id);
    }

    /// Extends a session and returns its view.
    fn renew(&self, id: SessionId) -> Result<Arc<tokio::sync::Mutex<BackupView>>, HttpError> {
        let mut open = self.open.lock();
        let session = open.get_mut(&id).ok_or_else(|| {
            let message = format!(
                "the backup was cancelled by a restart, by {} s without requests, or because more than {SESSIONS_MAX} \
                 backups were running; try again",
                IDLE_TIMEOUT.as_secs()
            );
            HttpError::new(StatusCode::GONE, message)
        })?;
        session.expires = Instant::now() + IDLE_TIMEOUT;
        Ok(Arc::clone(&session.view))
    }

    /// Removes the session when it times out. Returns once the session no longer exists.
    async fn expire(self: Arc<Self>, id: SessionId) {
        loop {
            let Some(expires) = self.open.lock().get(&id).map(|session| session.expires) else { return };
            if expires <= Instant::now() {
                self.remove(id);
                tracing::warn!("backup cancelled, because its client has stopped sending requests");
                return;
            }
            tokio::time::sleep_until(expires).await;
        }
    }
}

/// Builds a response that the client can check, because the checksum of TCP misses some corruption.
fn with_checksum(uri: &Uri, content_type: &'static str, body: Vec<u8>) -> HttpResponse {
    let checksum = checksum_header(uri, &body);
    let mut response = with_content_type(content_type, body.into());
    response.headers_mut().insert(CHECKSUM_HEADER, checksum);
    response
}

fn requested_range(call: &Call<'_>, bytes_max: u64) -> Result<Range<u64>, HttpError> {
    let range = call.get(&START)?..call.get(&END)?;
    match range.end.checked_sub(range.start) {
        Some(bytes) if bytes <= bytes_max => Ok(range),
        _ => Err(HttpError::bad_request(format!("invalid range {range:?}: it must have at most {bytes_max} bytes"))),
    }
}

/// Reads from file number `file`. File 0 is the exported KV store, and the segments follow.
fn read(view: &BackupView, file: usize, range: Range<u64>) -> Result<Vec<u8>, HttpError> {
    let no_such_range = || HttpError::bad_request(format!("the backup has no range {range:?} in file {file}"));
    let len = usize::try_from(range.end - range.start).expect("a read has at most READ_BYTES_MAX bytes");
    let mut buffer = vec![0; len];
    if file == 0 {
        if range.end > view.state.bytes {
            return Err(no_such_range());
        }
        view.read_state(&mut buffer, range.start)?;
    } else {
        let &(segment, segment_bytes) = view.segments.get(file - 1).ok_or_else(no_such_range)?;
        if range.end > segment_bytes {
            return Err(no_such_range());
        }
        view.read_segment(segment, &mut buffer, range.start)?;
    }
    Ok(buffer)
}

fn crc_of(view: &BackupView, file: usize, range: Range<u64>) -> Result<u32, HttpError> {
    let mut crc = 0;
    for piece in streamkeeper_node::backup::listing::pieces(range, READ_BYTES_MAX) {
        crc = crc32c::crc32c_append(crc, &read(view, file, piece)?);
    }
    Ok(crc)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, HttpError> {
    let result = run_blocking(work).await;
    result.map_err(|error| HttpError::internal(error.to_string()))
}
