//! Classic group accessors for tests in other modules.

use crate::coordinator::classic::{ClassicGroup, LiveGroup};

impl LiveGroup {
    pub(crate) fn has_member(&self, member_id: &str) -> bool {
        self.members().contains_key(member_id)
    }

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
