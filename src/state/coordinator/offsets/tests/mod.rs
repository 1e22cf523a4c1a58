//! Scenario tests for committed offsets, one file per subject.

mod commit;
mod consumers;
mod delete;
mod expiry;
mod fetch;
mod replay;
mod streams;
mod topics;
mod transactions;
