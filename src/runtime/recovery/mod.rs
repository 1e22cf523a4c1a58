//! Rebuilds the state from a data directory: at startup (`loader`), and for the offline commands (`read_only`,
//! `rewrite`).

pub(super) mod loader;
mod opened;
pub(super) mod read_only;
mod replay;
pub(super) mod rewrite;
