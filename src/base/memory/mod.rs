//! How the memory of the process is divided, and estimates of what state takes. `streamkeeper_platform::budget` has the pools.

mod json;
mod shares;
mod state;

pub use json::count_json_values;
pub use shares::Share;
pub use state::{StateKind, StateShare, overflow_bytes};

pub use crate::host::process_limit;
