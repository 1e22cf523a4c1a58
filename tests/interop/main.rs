//! Real clients against the real program.
//!
//! The tests need `java` and `mvn`, `python3` with `venv`, `go`, and `node` with `npm`. Where one is missing, its tests say so
//! and pass; with `CI=true` they fail.

#[path = "../support/mod.rs"]
mod support;

mod assignors;
mod backups;
mod clients;
mod connect;
mod first_send;
mod gateway;
mod groups;
mod handover;
mod installed;
mod logins;
mod members;
mod patience;
mod queue;
mod services;
mod streams;
