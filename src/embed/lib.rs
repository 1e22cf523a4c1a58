//! Runs Streamkeeper inside your own process.
//!
//! - [`Server`] is a complete broker with network listeners.
//! - [`Fixture`] is a broker for one test, with helpers for topics, records and groups.
//!
//! The `streamkeeper` binary and the integration tests are built on this API.

// Some items are used only with the registry. The default build finds code that nothing uses.
#![cfg_attr(not(feature = "registry"), allow(unused))]

mod commands;
mod control;
mod crashes;
mod environment;
mod ephemeral;
mod fixture;
mod host;
mod initial;
mod location;
mod server;
mod snapshots;
mod topics;
mod users;

pub use environment::{container_listeners, environment_settings};
pub use fixture::{Application, Connection, Fixture, NewApplication, NewSchema};
pub use server::{Server, ServerBuilder};

pub use streamkeeper_console::{GroupGoal, GroupMember, GroupWait, WaitError};
pub use streamkeeper_http::ControlError;
pub use streamkeeper_testkit::control::fixtures::{FixtureError, GroupOffset, Record};
pub use streamkeeper_testkit::faults::chaos::{
    Chaos, ChaosControl, ChaosEvent, ChaosIntensity, ChaosKind, ChaosReport, ChaosState,
};
pub use streamkeeper_testkit::faults::{Fault, FaultError, Faults};
