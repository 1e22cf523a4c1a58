//! Tests of the library API: embedded servers, the embedded coordinator and the admin client.

mod admin;
mod admin_with_mocks;
#[cfg(unix)]
mod applications;
mod assignors;
mod chaos;
mod control;
mod coordinator;
mod disconnects;
mod downtime;
mod draft;
mod embedding;
mod explain;
mod external_kafka;
mod failure_report;
mod faults;
mod fixture;
#[cfg(unix)]
mod fixture_groups;
mod fixture_schemas;
mod held_heartbeats;
mod held_joins;
mod openapi;
mod records;
mod replay;
mod server;
mod topology_descriptions;
