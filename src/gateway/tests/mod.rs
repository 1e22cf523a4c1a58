//! Whole gateways in virtual time, on one thread: their sockets are pipes, and their cluster is a model.

mod cluster;
mod ledger;
mod machine;
mod member;
mod sim;
mod stories;
mod world;
