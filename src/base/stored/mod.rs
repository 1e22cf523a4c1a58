//! The encoding of the keys and values in the journal and the KV store, without any I/O. `migrations/README.md`
//! specifies the format.

pub mod envelope;
pub mod keys;
pub mod versions;

pub use keys::Key;
