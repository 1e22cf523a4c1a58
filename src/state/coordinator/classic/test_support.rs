//! Classic group accessors for tests in other modules.

use crate::coordinator::classic::{ClassicGroup, LiveGroup};

impl LiveGroup {
    /// The current generation.
    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }
}

impl ClassicGroup {
    /// The stored generation.
    pub(crate) fn generation(&self) -> i32 {
        self.metadata.as_ref().map_or(0, |metadata| metadata.generation)
    }
}
