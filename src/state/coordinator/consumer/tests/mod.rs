//! Tests consumer groups from the client's side, with a scenario for each rule and randomized property tests.

mod explain;
mod heartbeats;
mod offload;
mod offsets;
mod properties;
mod reconciliation;
mod script;
mod static_members;
mod subscription_regex;
mod timing;
