//! The limits on the memory and the work of the registry's requests. `docs/limits.md` lists them.
//!
//! Large bodies are reserved in the budget's `registry` pool. A request releases its own body before it reserves its
//! response, so it never waits while it holds memory of the pool. Parsed schemas take fixed shares of the memory limit.

use std::cell::Cell;

use bytes::Bytes;
use streamkeeper_base::memory::{Share, process_limit};
use streamkeeper_batch::schema::SchemaError;
use streamkeeper_http::responses::{HttpResponse, with_content_type};
use streamkeeper_platform::budget::{Pool, Reservation};

use super::CONTENT_TYPE;

/// A body up to this size counts as part of its connection, so ordinary requests never wait for memory.
const UNRESERVED_BYTES: usize = 64 << 10;
/// The work of one request. The unit is one byte of a parsed schema's estimated memory.
const WORK_MAX: u64 = 8 << 30;
/// The work of one step of a compatibility check.
const STEP_WORK: u64 = 32;

/// Maximum number of requests that parse schemas or build long lists at the same time.
pub(super) fn workers() -> usize {
    let is_below_one_gib = process_limit().is_some_and(|limit| limit < 1 << 30);
    if is_below_one_gib { 1 } else { 2 }
}

/// Maximum memory for one parsed schema or request body.
fn parsed_bytes_max() -> usize {
    Share::PARSING.bytes()
}

/// Maximum memory for the cache of parsed schemas.
pub(super) fn cache_bytes_max() -> usize {
    Share::PARSED_SCHEMAS.bytes()
}

/// Maximum memory for the state of one compatibility check.
pub(super) fn comparison_bytes_max() -> usize {
    Share::SCHEMA_WORK.bytes()
}

/// Maximum size of a list in a response.
pub(super) fn listed_bytes_max() -> usize {
    Share::SCHEMA_WORK.bytes().min(64 << 20)
}

/// Fails if `bytes`, the estimated memory for parsing a schema, a body or a record, is more than one request may use.
pub fn check_parsed_size(bytes: usize) -> Result<(), SchemaError> {
    if bytes <= parsed_bytes_max() {
        return Ok(());
    }
    Err(SchemaError(format!(
        "parsing it may take {} MiB, but one request may use only an eighth of the broker's memory limit, which is {} \
         MiB; raise the memory limit",
        bytes.div_ceil(1 << 20),
        process_limit().unwrap_or(usize::MAX) >> 20
    )))
}

/// The work that a request has done on schemas.
#[derive(Default)]
pub struct Work(Cell<u64>);

impl Work {
    pub(super) fn add_parsing(&self, estimated_bytes: usize) {
        self.0.set(self.0.get() + estimated_bytes as u64);
    }

    pub(super) fn add_steps(&self, steps: usize) {
        self.0.set(self.0.get() + steps as u64 * STEP_WORK);
    }

    pub fn done(&self) -> u64 {
        self.0.get()
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.done() > WORK_MAX
    }
}

/// The memory for a body that has yet to be received or built.
pub(super) struct BodyMemory(Reservation);

struct ReservedBody {
    bytes: Vec<u8>,
    _memory: Reservation,
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BodyMemory {
    /// Waits until the pool has space for a body of about this size.
    pub(super) async fn reserve(pool: &Pool, bytes: usize) -> Self {
        Self(if bytes > UNRESERVED_BYTES { pool.reserve(bytes).await } else { pool.charge(0) })
    }

    /// Keeps the memory of a body reserved until its last clone is dropped.
    pub(super) fn attach(self, mut bytes: Vec<u8>) -> Bytes {
        let Self(mut memory) = self;
        if bytes.len() <= UNRESERVED_BYTES {
            return bytes.into();
        }
        bytes.shrink_to_fit();
        memory.resize(bytes.len());
        Bytes::from_owner(ReservedBody { bytes, _memory: memory })
    }

    pub(super) fn respond(self, body: Vec<u8>) -> HttpResponse {
        with_content_type(CONTENT_TYPE, self.attach(body))
    }
}
