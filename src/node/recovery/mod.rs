//! Rebuilds the state from a data directory: at startup (`loader`), and for the offline commands (`read_only`,
//! `rewrite`).

pub(super) mod loader;
pub(super) mod read_only;
pub(super) mod rewrite;
