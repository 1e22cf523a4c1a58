//! Stands in for `shim.rs` on the systems without `LD_PRELOAD` and `/proc`. No shim can be created there.

use std::path::Path;

use super::{TortureError, WorkloadRng};

pub(super) enum ShimLibrary {}

pub(super) enum Shim {}

pub(super) fn compile(_dir: &Path) -> Result<ShimLibrary, TortureError> {
    Err(TortureError::NotLinux)
}

impl Shim {
    pub(super) fn new(library: &ShimLibrary, _dir: &Path, _data: &Path) -> Result<Self, TortureError> {
        match *library {}
    }

    pub(super) fn environment(&self) -> [(&'static str, &Path); 0] {
        match *self {}
    }

    pub(super) fn is_loaded(&self) -> bool {
        match *self {}
    }

    pub(super) fn lose_power(&self, _rng: &mut WorkloadRng) -> Result<(), TortureError> {
        match *self {}
    }

    pub(super) fn set_limit(&self, _bytes: u64) -> Result<(), TortureError> {
        match *self {}
    }

    pub(super) fn fail_next_sync(&self) -> Result<(), TortureError> {
        match *self {}
    }

    pub(super) fn clear_sync_failure(&self) -> Result<(), TortureError> {
        match *self {}
    }
}
