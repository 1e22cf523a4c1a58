//! Scenario and property tests for classic groups.

mod offsets;
mod properties;
mod recovery;
mod scenarios;
mod script;
mod sizes;
mod static_members;
