//! Deterministic simulation of complete gateways: virtual time, one thread, in-memory sockets and a model of the
//! upstream cluster.

mod checker;
mod cluster;
mod member;
mod native;
mod process;
mod resets;
mod scenarios;
mod sim;
mod world;
