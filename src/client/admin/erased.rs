//! Requests and responses without their types, so that the code that sends them is compiled once for all APIs.

use std::any::Any;

use bytes::Bytes;
use streamkeeper_protocol::{Exchange, WireError};

/// A request whose type can be erased. All of Kafka's requests qualify.
pub trait AdminRequest: Exchange<Response: Send> + Send + Sync + 'static {}

impl<R: Exchange<Response: Send> + Send + Sync + 'static> AdminRequest for R {}

/// See [`Exchange::encode_as`].
type Encode = dyn Fn(i16, i16, i32, Option<&str>) -> Result<Bytes, WireError> + Send + Sync;
/// See [`Exchange::decode_response`].
type Decode = fn(i16, Bytes) -> Result<(i32, AnyResponse), WireError>;
/// Builds a request in the given version.
pub(super) type BuildRequest<'a> = &'a (dyn Fn(i16) -> AnyRequest + Sync);

/// An API and the versions that a call may use.
#[derive(Clone, Copy)]
pub(super) struct Api {
    pub(super) name: &'static str,
    pub(super) key: i16,
    pub(super) versions: (i16, i16),
    pub(super) decode: Decode,
}

impl Api {
    pub(super) fn of<R: AdminRequest>(max_version: i16) -> Self {
        let (min, max) = R::VERSIONS;
        let decode: Decode = |version, frame| {
            let (correlation_id, response) = R::decode_response(version, frame)?;
            Ok((correlation_id, AnyResponse(Box::new(response))))
        };
        Self { name: R::NAME, key: R::KEY, versions: (min, max.min(max_version)), decode }
    }

    /// Whether this is an administrative change. Producers keep track of their own records.
    pub(super) fn is_change(self) -> bool {
        let verbs = ["Alter", "Create", "Delete", "Commit", "Leave", "Write"];
        verbs.iter().any(|verb| self.name.contains(verb))
    }
}

pub(super) struct AnyRequest {
    pub(super) encode: Box<Encode>,
}

impl AnyRequest {
    pub(super) fn new(request: impl AdminRequest) -> Self {
        Self { encode: Box::new(move |key, version, id, client_id| request.encode_as(key, version, id, client_id)) }
    }
}

pub(super) struct AnyResponse(Box<dyn Any + Send>);

impl AnyResponse {
    pub(super) fn downcast<R: AdminRequest>(self) -> R::Response {
        *self.0.downcast::<R::Response>().expect("the API of the request has decoded the response")
    }
}
