//! What a fault knows about the request that it may hit.

use std::sync::Arc;

use streamkeeper_broker::hook;
use streamkeeper_node::Handle;

use super::applications::Caller;

#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) handle: Handle,
    /// The broker's own context, which builds some responses.
    pub(crate) handlers: Arc<hook::Context>,
    pub(crate) version: i16,
    pub(crate) frame_bytes: usize,
    pub(crate) client_id: Arc<str>,
    pub(crate) client_host: Arc<str>,
    /// The port of the client's end of the connection.
    pub(crate) client_port: u16,
    /// Identifies the client across its connections.
    pub(crate) client_hash: u64,
    /// The port advertised to the client.
    pub(crate) port: u16,
    /// Lives as long as the connection and its requests.
    pub(crate) connection: Arc<()>,
    /// Set on the listener of an application that a test runs.
    pub(crate) caller: Option<Caller>,
    pub(crate) software: Software,
}

/// The client library, as it has named itself on its connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Software {
    #[default]
    Unnamed,
    /// The Java client or librdkafka, which outlast refused connections.
    Patient,
    Other,
}

impl Software {
    pub(crate) fn of(name: &str) -> Self {
        if ["apache-kafka-java", "rdkafka", "confluent-kafka"].iter().any(|patient| name.contains(patient)) {
            Self::Patient
        } else if name.is_empty() {
            Self::Unnamed
        } else {
            Self::Other
        }
    }
}
