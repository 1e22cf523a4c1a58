//! The gateway's own connections, lent to one call at a time: a broker takes the requests of a connection one by one.

use std::sync::Mutex;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::lock;
use crate::client::Admin;

/// How many calls may be under way, and so how many connections a broker gets.
pub(super) const CALLS_MAX: usize = 64;
/// How many clients [`Pool::shrink`] leaves.
const KEPT: usize = 4;

pub(super) struct Pool {
    first: Admin,
    idle: Mutex<Vec<Admin>>,
    room: Semaphore,
}

/// A client that goes back when it is dropped.
pub(super) struct Lent<'a> {
    pub(super) admin: Admin,
    pool: &'a Pool,
    _room: Option<SemaphorePermit<'a>>,
}

impl Pool {
    pub(super) fn new(first: Admin) -> Self {
        Self { first, idle: Mutex::default(), room: Semaphore::new(CALLS_MAX) }
    }

    pub(super) async fn lend(&self) -> Lent<'_> {
        let room = self.room.acquire().await.ok();
        Lent { admin: lock(&self.idle).pop().unwrap_or_else(|| self.first.twin()), pool: self, _room: room }
    }

    /// Closes what a busy moment has opened.
    pub(super) fn shrink(&self) {
        lock(&self.idle).truncate(KEPT);
    }
}

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        lock(&self.pool.idle).push(std::mem::replace(&mut self.admin, self.pool.first.twin()));
    }
}
