//! The version-independent message structs, named as in Kafka's schemas.
//!
//! Nested structs are in one module per message, such as [`fetch_response`]. Build messages with
//! [`crate::message!`].

pub mod describe_groups_generic;
mod described_streams_group;
pub mod draft;
mod schema;
mod unregister_controller;

pub use describe_groups_generic::{DescribeGroupsGenericRequest, DescribeGroupsGenericResponse};
pub use described_streams_group::{DescribedStreamsGroup, StreamsGroupDescribeResponse};
pub use draft::{
    DraftStreamsGroupDescribeRequest, DraftStreamsGroupDescribeResponse, DraftStreamsGroupHeartbeatRequest,
    DraftStreamsGroupHeartbeatResponse, StreamsGroupInitializeRequest, StreamsGroupInitializeResponse,
};
pub use kafka_wire::*;
pub use unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
