//! The API table: the key, supported versions and message structs of each API. Kafka's counterpart is `ApiKeys`.
//!
//! All code that needs the list of APIs (decoding, encoding, `ApiVersions`, metrics) uses this table, so it always
//! agrees on which APIs are supported. Version ranges are those of Kafka 4.4.0.
//!
//! No column has a default, and every row needs a spec in `specs/`, which describes the API's item lists. Dispatch and
//! authorization match exhaustively. A new API therefore does not compile until every case is handled.

mod columns;
mod error;
pub(super) mod exchange;
mod frame;
mod header;
mod specs;

use bytes::{Bytes, BytesMut};
use kafka_wire::{KafkaMessage, ResponseHeader, RetainedFootprint, RetainedSize};
use kafka_wire_core::{ApiVersion, KafkaDecode, KafkaEncode};

pub use self::columns::{CoordinatorType, Membership, Outage, Payload, Traffic};
use self::columns::{RecordsField, for_each_field, optional};
pub use self::error::WireError;
use self::exchange::Exchange;
pub(super) use self::frame::decoder;
use self::frame::{append_frame, request_frame, response_header_version};
pub use self::header::produce_acks;
pub use self::header::{Header, Numbering};
pub(crate) use self::specs::Keep;
pub(super) use self::specs::Specified;
pub use self::specs::{Injection, Item, ItemKey};
use streamkeeper_base::types::ErrorCode;

use super::shape::{self, Footprint, Layout, Shaped};
use super::{Segments, StrBytes, fetch_frame, message, messages};

macro_rules! apis {
    ($(
        $name:ident = $key:literal, $min:literal..=$max:literal, advertised from $advertised_min:literal,
        $request:ident -> $response:ident, $outage:ident, $membership:ident, $payload:ident $(($($records:ident).+))?,
        coordinator [$($coordinator:ident)?], chaos [$($traffic:ident)?], throttle [$($throttle:ident)?],
        top [$($top:ident)?], items [$($($item:ident).+)*], message [$($($message:ident).+)?];
    )+) => {
        /// A Kafka protocol API that this server supports.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum ApiKey {
            $($name,)+
        }

        impl ApiKey {
            /// All APIs, ordered by key.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// The API key on the wire.
            #[must_use]
            pub const fn code(self) -> i16 {
                match self { $(Self::$name => $key,)+ }
            }

            /// The index of this API in [`ApiKey::ALL`].
            #[must_use]
            pub const fn index(self) -> usize {
                self as usize
            }

            /// Kafka's name for the API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// Looks up an API by its key.
            #[must_use]
            pub const fn from_code(code: i16) -> Option<Self> {
                match code { $($key => Some(Self::$name),)+ _ => None }
            }

            /// The minimum and maximum supported version.
            #[must_use]
            pub const fn served(self) -> (i16, i16) {
                match self { $(Self::$name => ($min, $max),)+ }
            }

            /// The range advertised in `ApiVersions`. For `Produce` it includes unsupported versions (KAFKA-18659).
            #[must_use]
            pub const fn advertised(self) -> (i16, i16) {
                match self { $(Self::$name => ($advertised_min, $max),)+ }
            }

            pub const fn outage(self) -> Outage {
                match self { $(Self::$name => Outage::$outage,)+ }
            }

            pub const fn membership(self) -> Membership {
                match self { $(Self::$name => Membership::$membership,)+ }
            }

            pub const fn payload(self) -> Payload {
                match self { $(Self::$name => Payload::$payload,)+ }
            }

            /// The coordinator to which clients send this API's requests, if any.
            pub const fn coordinator(self) -> Option<CoordinatorType> {
                match self { $(Self::$name => optional!($(CoordinatorType::$coordinator)?),)+ }
            }

            /// The kind of traffic that this API is in a workload, or `None` if chaos mode leaves it alone.
            pub const fn traffic(self) -> Option<Traffic> {
                match self { $(Self::$name => optional!($(Traffic::$traffic)?),)+ }
            }

            /// The fields by which a fault can select this API's items.
            pub const fn item_keys(self) -> &'static [ItemKey] {
                match self { $(Self::$name => <messages::$request as Specified>::SPEC.selection.keys(),)+ }
            }

            fn is_flexible(self, version: i16) -> bool {
                let version = ApiVersion::new(version);
                match self { $(Self::$name => messages::$request::is_flexible(version),)+ }
            }

            pub(super) fn request_layout(self, version: i16) -> Layout {
                let shape = match self { $(Self::$name => &<messages::$request as Shaped>::SHAPE,)+ };
                Layout { name: self.name(), shape, version, is_flexible: self.is_flexible(version) }
            }

            const fn request_struct_bytes(self) -> usize {
                match self { $(Self::$name => size_of::<messages::$request>(),)+ }
            }
        }

        /// A request of any supported API, independent of its version.
        #[derive(Clone, Debug)]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum Request {
            $($name(Box<messages::$request>),)+
        }

        /// A response of any supported API, independent of its version.
        #[derive(Clone, Debug)]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum Response {
            $($name(Box<messages::$response>),)+
        }

        /// A request of an API that has a `chaos` column. Chaos mode matches on it exhaustively.
        #[derive(Clone, Copy, Debug)]
        #[allow(dead_code, reason = "for some APIs, the faults do not depend on the request's content")]
        #[doc(hidden)]
        pub enum WorkloadRequest<'a> {
            $($(
                #[doc = stringify!($traffic)]
                $name(&'a messages::$request),
            )?)+
        }

        $(
            impl Exchange for messages::$request {
                type Response = messages::$response;
                const NAME: &'static str = stringify!($name);
                const KEY: i16 = $key;
                const VERSIONS: (i16, i16) = ($min, $max);

                fn has_tags(version: i16) -> bool {
                    Self::is_flexible(ApiVersion::new(version))
                }
            }

            impl From<messages::$request> for Request {
                fn from(request: messages::$request) -> Self {
                    Self::$name(Box::new(request))
                }
            }

            impl From<messages::$response> for Response {
                fn from(response: messages::$response) -> Self {
                    Self::$name(Box::new(response))
                }
            }
        )+

        impl Request {
            /// The API of this request.
            #[must_use]
            pub const fn api(&self) -> ApiKey {
                match self { $(Self::$name(_) => ApiKey::$name,)+ }
            }

            /// Decodes a request body. As in Kafka, trailing bytes are ignored.
            ///
            /// # Errors
            /// [`WireError`] if the version is unsupported, the request is malformed, or it exceeds the decode budget.
            /// The budget allows 1,000,000 list elements and tagged fields across all nesting levels, and 128 MiB when
            /// decoded. It also limits string length times nested element count (`WireError::NamesTooLong`).
            /// As in Kafka, a string of more than 32,767 bytes is malformed.
            pub fn decode(api: ApiKey, version: i16, body: Bytes) -> Result<Self, WireError> {
                api.check_supported(version)?;
                if body.len() > shape::ALWAYS_WITHIN_BUDGET_BYTES {
                    shape::measure(api.request_layout(version), &body)?;
                }
                let mut decoder = frame::request_decoder(body)?;
                let version = ApiVersion::new(version);
                Ok(match api {
                    $(ApiKey::$name => Self::$name(Box::new(messages::$request::decode(&mut decoder, version)?)),)+
                })
            }

            /// Encodes a complete request frame: length prefix, header and body.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode(&self, version: i16, correlation_id: i32, client_id: Option<&str>) -> Result<Bytes, WireError> {
                self.encode_as(self.api().code(), version, correlation_id, client_id)
            }

            /// Like [`Request::encode`], for a server that uses `api_key` as the key of this API.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode_as(
                &self,
                api_key: i16,
                version: i16,
                correlation_id: i32,
                client_id: Option<&str>,
            ) -> Result<Bytes, WireError> {
                let flexible = self.api().is_flexible(version);
                request_frame(api_key, version, flexible, correlation_id, client_id, &|encoder| match self {
                    $(Self::$name(body) => body.encode(encoder, ApiVersion::new(version)),)+
                })
            }
        }

        // These methods call the API's spec.
        impl Request {
            pub(super) fn error_response(&self, version: i16, error: ErrorCode) -> Response {
                match self {
                    $(Self::$name(body) => (messages::$request::SPEC.error_response)(body, version, error).into(),)+
                }
            }

            pub(super) fn injection(&self, version: i16, error: ErrorCode) -> Option<Injection> {
                match self { $(Self::$name(body) => (messages::$request::SPEC.injection)(body, version, error),)+ }
            }

            /// The minimum memory that the response needs: one entry per item, even if every entry is an error.
            ///
            /// An item can take four bytes in a decoded request and hundreds in the response. If the entries alone are
            /// too large, the only way to reject the request is to close the connection.
            pub fn response_entry_bytes(&self) -> usize {
                match self { $(Self::$name(body) => (messages::$request::SPEC.entry_bytes)(body),)+ }
            }

            /// Keeps the first of each set of duplicate items, preserving request order.
            ///
            /// Fails with `INVALID_TOPIC_EXCEPTION` if overlong topic names would cause too much work. The whole request
            /// must then be rejected.
            pub fn normalize(&mut self) -> Result<(), ErrorCode> {
                match self { $(Self::$name(body) => (messages::$request::SPEC.normalize)(body),)+ }
            }

            /// Calls `keep` for each item and removes the items that it rejects. A request that cannot be split is a
            /// single item, and stays unchanged.
            pub fn retain_items(&mut self, version: i16, keep: &mut Keep<'_>) {
                match self { $(Self::$name(body) => messages::$request::SPEC.selection.retain(body, version, keep),)+ }
            }
        }

        impl Response {
            /// Merges the responses to the two parts of a request that [`Request::retain_items`] has split. If both
            /// responses have an entry for an item, the entry of `failed` wins.
            pub fn merge_entries(&mut self, failed: Self) {
                match self {
                    $(Self::$name(body) => {
                        let Self::$name(failed) = failed else { return };
                        messages::$request::SPEC.selection.merge(body, *failed);
                    })+
                }
            }
        }

        #[allow(unused_variables, reason = "a column may be empty")]
        impl Request {
            /// The request and its kind of traffic, or `None` if chaos mode leaves its API alone.
            pub fn as_workload(&self) -> Option<(WorkloadRequest<'_>, Traffic)> {
                match self {
                    $(Self::$name(body) => optional!($((WorkloadRequest::$name(body), Traffic::$traffic))?),)+
                }
            }
        }

        #[allow(unused_variables, reason = "a column may be empty")]
        impl Response {
            /// Sets the throttle time, if the API has that field.
            pub fn set_throttle_time(&mut self, throttle_time_ms: i32) {
                match self { $(Self::$name(body) => { $(body.$throttle = throttle_time_ms;)? })+ }
            }

            /// The size of the records, or `None` if the API returns no records.
            pub fn record_bytes(&self) -> Option<usize> {
                match self {
                    $(Self::$name(body) => optional!($({
                        let mut bytes = 0;
                        let mut count = |records: &dyn RecordsField| bytes += records.byte_count();
                        for_each_field!(count, [&] body $(.$records)+);
                        bytes
                    })?),)+
                }
            }

            /// The top-level error code, or 0 if the API has none.
            pub(super) fn top_level_error(&self) -> i16 {
                // An arm expands to `0 | body.error_code`, or to `0` if the `top` column is empty.
                match self { $(Self::$name(body) => 0 $(| body.$top)?,)+ }
            }

            /// The top-level error code, if the API has one.
            pub fn top_level_error_mut(&mut self) -> Option<&mut i16> {
                match self { $(Self::$name(body) => optional!($(&mut body.$top)?),)+ }
            }

            /// Visits every error code below the top level, including 0.
            pub(super) fn for_each_item_error(&self, visit: &mut dyn FnMut(&i16)) {
                match self { $(Self::$name(body) => { $(for_each_field!(visit, [&] body $(.$item)+);)* })+ }
            }

            /// Visits the error message fields that are set when the whole request is rejected.
            pub(super) fn for_each_error_message(&mut self, visit: &mut dyn FnMut(&mut Option<StrBytes>)) {
                match self { $(Self::$name(body) => { $(for_each_field!(visit, [&mut] body $(.$message)+);)? })+ }
            }
        }

        impl Response {
            /// The API of this response.
            #[must_use]
            pub const fn api(&self) -> ApiKey {
                match self { $(Self::$name(_) => ApiKey::$name,)+ }
            }

            /// The size and number of the response's allocations.
            pub fn heap(&self) -> RetainedFootprint {
                match self { $(Self::$name(body) => body.retained_size(),)+ }
            }

            /// Encodes a complete response frame: length prefix, header and body.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode(&self, version: i16, correlation_id: i32) -> Result<Bytes, WireError> {
                let mut bytes = BytesMut::new();
                self.encode_to(version, correlation_id, &mut bytes)?;
                Ok(bytes.freeze())
            }

            /// Appends a complete response frame to `out`: length prefix, header and body. On error, `out` is
            /// unchanged.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode_to(&self, version: i16, correlation_id: i32, out: &mut BytesMut) -> Result<(), WireError> {
                let header = message!(ResponseHeader { correlation_id: correlation_id });
                let header_version = response_header_version(self.api(), version);
                append_frame(&header, header_version, out, &|encoder| match self {
                    $(Self::$name(body) => body.encode(encoder, ApiVersion::new(version)),)+
                })
            }

            /// Like [`Response::encode_to`], but does not copy large record buffers.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode_segments(&self, version: i16, correlation_id: i32, out: &mut Segments) -> Result<(), WireError> {
                if let Self::Fetch(response) = self {
                    let is_appended = fetch_frame::append(response, version, correlation_id, out);
                    if is_appended {
                        return Ok(());
                    }
                }
                self.encode_to(version, correlation_id, out.open())
            }

            /// Decodes a response's header and body. Returns the correlation id and the response.
            ///
            /// # Errors
            /// [`WireError::Malformed`] if the bytes are not a valid response for this API and version.
            pub fn decode(api: ApiKey, version: i16, frame: Bytes) -> Result<(i32, Self), WireError> {
                let mut decoder = decoder(frame)?;
                let header = ResponseHeader::decode(&mut decoder, response_header_version(api, version))?;
                let version = ApiVersion::new(version);
                let response = match api {
                    $(ApiKey::$name => Self::$name(Box::new(messages::$response::decode(&mut decoder, version)?)),)+
                };
                Ok((header.correlation_id, response))
            }
        }
    };
}

// Each entry has the form `Name = key, supported versions, advertised from version, Request -> Response`, followed by
// these columns (see `columns.rs` for the types):
// - `Outage`: the kind of error returned while the broker is unavailable. `Partition` means partition leader errors,
//   `Coordinator` coordinator errors, and `ShareSession` `SHARE_SESSION_NOT_FOUND`.
// - `Membership`: whether the request carries group member metadata. `Join` and `EpochHeartbeat` requests do, and
//   `Other` requests do not.
// - `Payload`: whether the response holds record batches (`Records`), a description of state (`Listing`) or neither
//   (`Plain`). `Records` is followed by the path of the records, which count towards the consumer quota.
// - `coordinator`: the `CoordinatorType` that serves the API, if any. Coordinator faults affect these APIs.
// - `chaos`: the API's `Traffic`, if chaos mode injects faults into it. Chaos mode spares the APIs that tests use to
//   set up and inspect the broker, such as `CreateTopics`.
// - `throttle`: the response's throttle time field, if it has one.
// - `top`: the response's top-level error code field, if it has one.
// - `items`: the path of every other error code field.
// - `message`: the path of the error message field to set when the request is rejected, if clients show it.
apis! {
    Produce = 0, 3..=13, advertised from 0, ProduceRequest -> ProduceResponse,
        Partition, Other, Plain, coordinator [], chaos [Write], throttle [throttle_time_ms],
        top [], items [responses.partition_responses.error_code], message [];
    Fetch = 1, 4..=18, advertised from 4, FetchRequest -> FetchResponse,
        Partition, Other, Records(responses.partitions.records), coordinator [], chaos [PeriodicRead],
        throttle [throttle_time_ms],
        top [error_code], items [responses.partitions.error_code], message [];
    ListOffsets = 2, 1..=11, advertised from 1, ListOffsetsRequest -> ListOffsetsResponse,
        Partition, Other, Plain, coordinator [], chaos [Read], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    Metadata = 3, 0..=13, advertised from 0, MetadataRequest -> MetadataResponse,
        Coordinator, Other, Listing, coordinator [], chaos [Read], throttle [throttle_time_ms],
        top [error_code], items [topics.error_code topics.partitions.error_code], message [];
    OffsetCommit = 8, 2..=10, advertised from 2, OffsetCommitRequest -> OffsetCommitResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [Write], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    OffsetFetch = 9, 1..=10, advertised from 1, OffsetFetchRequest -> OffsetFetchResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [Read], throttle [throttle_time_ms],
        top [error_code], items [topics.partitions.error_code groups.topics.partitions.error_code groups.error_code],
        message [];
    FindCoordinator = 10, 0..=6, advertised from 0, FindCoordinatorRequest -> FindCoordinatorResponse,
        Coordinator, Other, Plain, coordinator [], chaos [Read], throttle [throttle_time_ms],
        top [error_code], items [coordinators.error_code], message [];
    JoinGroup = 11, 0..=9, advertised from 0, JoinGroupRequest -> JoinGroupResponse,
        Coordinator, Join, Plain, coordinator [Group], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    Heartbeat = 12, 0..=4, advertised from 0, HeartbeatRequest -> HeartbeatResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [Read], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    LeaveGroup = 13, 0..=5, advertised from 0, LeaveGroupRequest -> LeaveGroupResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [members.error_code], message [];
    SyncGroup = 14, 0..=5, advertised from 0, SyncGroupRequest -> SyncGroupResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    DescribeGroups = 15, 0..=6, advertised from 0, DescribeGroupsRequest -> DescribeGroupsResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
    ListGroups = 16, 0..=5, advertised from 0, ListGroupsRequest -> ListGroupsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    SaslHandshake = 17, 0..=1, advertised from 0, SaslHandshakeRequest -> SaslHandshakeResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [error_code], items [], message [];
    ApiVersions = 18, 0..=5, advertised from 0, ApiVersionsRequest -> ApiVersionsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    CreateTopics = 19, 2..=7, advertised from 2, CreateTopicsRequest -> CreateTopicsResponse,
        Partition, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [topics.error_code topics.topic_config_error_code], message [topics.error_message];
    DeleteTopics = 20, 1..=6, advertised from 1, DeleteTopicsRequest -> DeleteTopicsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [responses.error_code], message [responses.error_message];
    DeleteRecords = 21, 0..=2, advertised from 0, DeleteRecordsRequest -> DeleteRecordsResponse,
        Partition, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    InitProducerId = 22, 0..=5, advertised from 0, InitProducerIdRequest -> InitProducerIdResponse,
        Coordinator, Other, Plain, coordinator [Transaction], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    OffsetForLeaderEpoch = 23, 2..=4, advertised from 2, OffsetForLeaderEpochRequest -> OffsetForLeaderEpochResponse,
        Partition, Other, Plain, coordinator [], chaos [Read], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    AddPartitionsToTxn = 24, 0..=5, advertised from 0, AddPartitionsToTxnRequest -> AddPartitionsToTxnResponse,
        Coordinator, Other, Plain, coordinator [Transaction], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [results_by_transaction.topic_results.results_by_partition.partition_error_code
        results_by_topic_v3_and_below.results_by_partition.partition_error_code], message [];
    AddOffsetsToTxn = 25, 0..=4, advertised from 0, AddOffsetsToTxnRequest -> AddOffsetsToTxnResponse,
        Coordinator, Other, Plain, coordinator [Transaction], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    EndTxn = 26, 0..=5, advertised from 0, EndTxnRequest -> EndTxnResponse,
        Coordinator, Other, Plain, coordinator [Transaction], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    WriteTxnMarkers = 27, 1..=2, advertised from 1, WriteTxnMarkersRequest -> WriteTxnMarkersResponse,
        Partition, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [markers.topics.partitions.error_code], message [];
    TxnOffsetCommit = 28, 0..=6, advertised from 0, TxnOffsetCommitRequest -> TxnOffsetCommitResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [Write], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    DescribeAcls = 29, 1..=3, advertised from 1, DescribeAclsRequest -> DescribeAclsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    CreateAcls = 30, 1..=3, advertised from 1, CreateAclsRequest -> CreateAclsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [results.error_code], message [results.error_message];
    DeleteAcls = 31, 1..=3, advertised from 1, DeleteAclsRequest -> DeleteAclsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [filter_results.error_code filter_results.matching_acls.error_code],
        message [filter_results.error_message];
    DescribeConfigs = 32, 1..=4, advertised from 1, DescribeConfigsRequest -> DescribeConfigsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [results.error_code], message [results.error_message];
    AlterConfigs = 33, 0..=2, advertised from 0, AlterConfigsRequest -> AlterConfigsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [responses.error_code], message [responses.error_message];
    AlterReplicaLogDirs = 34, 1..=2, advertised from 1, AlterReplicaLogDirsRequest -> AlterReplicaLogDirsResponse,
        Partition, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [results.partitions.error_code], message [];
    DescribeLogDirs = 35, 1..=5, advertised from 1, DescribeLogDirsRequest -> DescribeLogDirsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [results.error_code], message [];
    SaslAuthenticate = 36, 0..=2, advertised from 0, SaslAuthenticateRequest -> SaslAuthenticateResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [error_code], items [], message [];
    CreatePartitions = 37, 0..=3, advertised from 0, CreatePartitionsRequest -> CreatePartitionsResponse,
        Partition, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [results.error_code], message [results.error_message];
    CreateDelegationToken = 38, 1..=3, advertised from 1, CreateDelegationTokenRequest -> CreateDelegationTokenResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    RenewDelegationToken = 39, 1..=2, advertised from 1, RenewDelegationTokenRequest -> RenewDelegationTokenResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    ExpireDelegationToken = 40, 1..=2, advertised from 1, ExpireDelegationTokenRequest -> ExpireDelegationTokenResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    DescribeDelegationToken = 41, 1..=3, advertised from 1,
        DescribeDelegationTokenRequest -> DescribeDelegationTokenResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    DeleteGroups = 42, 0..=3, advertised from 0, DeleteGroupsRequest -> DeleteGroupsResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [results.error_code], message [];
    ElectLeaders = 43, 0..=2, advertised from 0, ElectLeadersRequest -> ElectLeadersResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [replica_election_results.partition_result.error_code], message [];
    IncrementalAlterConfigs = 44, 0..=1, advertised from 0,
        IncrementalAlterConfigsRequest -> IncrementalAlterConfigsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [responses.error_code], message [responses.error_message];
    AlterPartitionReassignments = 45, 0..=1, advertised from 0,
        AlterPartitionReassignmentsRequest -> AlterPartitionReassignmentsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [responses.partitions.error_code], message [error_message];
    ListPartitionReassignments = 46, 0..=0, advertised from 0,
        ListPartitionReassignmentsRequest -> ListPartitionReassignmentsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    OffsetDelete = 47, 0..=0, advertised from 0, OffsetDeleteRequest -> OffsetDeleteResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [topics.partitions.error_code], message [];
    DescribeClientQuotas = 48, 0..=1, advertised from 0, DescribeClientQuotasRequest -> DescribeClientQuotasResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    AlterClientQuotas = 49, 0..=1, advertised from 0, AlterClientQuotasRequest -> AlterClientQuotasResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [entries.error_code], message [entries.error_message];
    DescribeUserScramCredentials = 50, 0..=0, advertised from 0,
        DescribeUserScramCredentialsRequest -> DescribeUserScramCredentialsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [results.error_code], message [error_message];
    AlterUserScramCredentials = 51, 0..=0, advertised from 0,
        AlterUserScramCredentialsRequest -> AlterUserScramCredentialsResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [results.error_code], message [results.error_message];
    DescribeQuorum = 55, 0..=2, advertised from 0, DescribeQuorumRequest -> DescribeQuorumResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [error_code], items [topics.partitions.error_code], message [];
    UpdateFeatures = 57, 0..=2, advertised from 0, UpdateFeaturesRequest -> UpdateFeaturesResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [results.error_code], message [error_message];
    DescribeCluster = 60, 0..=2, advertised from 0, DescribeClusterRequest -> DescribeClusterResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    DescribeProducers = 61, 0..=0, advertised from 0, DescribeProducersRequest -> DescribeProducersResponse,
        Partition, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [topics.partitions.error_code], message [];
    UnregisterBroker = 64, 0..=0, advertised from 0, UnregisterBrokerRequest -> UnregisterBrokerResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    DescribeTransactions = 65, 0..=0, advertised from 0, DescribeTransactionsRequest -> DescribeTransactionsResponse,
        Coordinator, Other, Listing, coordinator [Transaction], chaos [], throttle [throttle_time_ms],
        top [], items [transaction_states.error_code], message [];
    ListTransactions = 66, 0..=2, advertised from 0, ListTransactionsRequest -> ListTransactionsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    ConsumerGroupHeartbeat = 68, 0..=1, advertised from 0,
        ConsumerGroupHeartbeatRequest -> ConsumerGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, coordinator [Group], chaos [PeriodicWrite], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    ConsumerGroupDescribe = 69, 0..=1, advertised from 0, ConsumerGroupDescribeRequest -> ConsumerGroupDescribeResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
    ListConfigResources = 74, 0..=1, advertised from 0, ListConfigResourcesRequest -> ListConfigResourcesResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    DescribeTopicPartitions = 75, 0..=0, advertised from 0,
        DescribeTopicPartitionsRequest -> DescribeTopicPartitionsResponse,
        Coordinator, Other, Listing, coordinator [], chaos [], throttle [throttle_time_ms],
        top [], items [topics.error_code topics.partitions.error_code], message [];
    ShareGroupHeartbeat = 76, 1..=1, advertised from 1, ShareGroupHeartbeatRequest -> ShareGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, coordinator [Group], chaos [PeriodicWrite], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    ShareGroupDescribe = 77, 1..=1, advertised from 1, ShareGroupDescribeRequest -> ShareGroupDescribeResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
    ShareFetch = 78, 1..=2, advertised from 1, ShareFetchRequest -> ShareFetchResponse,
        ShareSession, Other, Records(responses.partitions.records), coordinator [], chaos [PeriodicWrite],
        throttle [throttle_time_ms],
        top [error_code], items [responses.partitions.error_code responses.partitions.acknowledge_error_code],
        message [];
    ShareAcknowledge = 79, 1..=2, advertised from 1, ShareAcknowledgeRequest -> ShareAcknowledgeResponse,
        ShareSession, Other, Plain, coordinator [], chaos [Write], throttle [throttle_time_ms],
        top [error_code], items [responses.partitions.error_code], message [];
    AddRaftVoter = 80, 0..=1, advertised from 0, AddRaftVoterRequest -> AddRaftVoterResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    RemoveRaftVoter = 81, 0..=0, advertised from 0, RemoveRaftVoterRequest -> RemoveRaftVoterResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    InitializeShareGroupState = 83, 0..=0, advertised from 0,
        InitializeShareGroupStateRequest -> InitializeShareGroupStateResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [results.partitions.error_code], message [results.partitions.error_message];
    ReadShareGroupState = 84, 0..=0, advertised from 0, ReadShareGroupStateRequest -> ReadShareGroupStateResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [results.partitions.error_code], message [results.partitions.error_message];
    WriteShareGroupState = 85, 0..=1, advertised from 0, WriteShareGroupStateRequest -> WriteShareGroupStateResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [results.partitions.error_code], message [results.partitions.error_message];
    DeleteShareGroupState = 86, 0..=0, advertised from 0, DeleteShareGroupStateRequest -> DeleteShareGroupStateResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [results.partitions.error_code], message [results.partitions.error_message];
    ReadShareGroupStateSummary = 87, 0..=1, advertised from 0,
        ReadShareGroupStateSummaryRequest -> ReadShareGroupStateSummaryResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [],
        top [], items [results.partitions.error_code], message [results.partitions.error_message];
    StreamsGroupHeartbeat = 88, 0..=1, advertised from 0, StreamsGroupHeartbeatRequest -> StreamsGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, coordinator [Group], chaos [PeriodicWrite], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    StreamsGroupDescribe = 89, 0..=1, advertised from 0, StreamsGroupDescribeRequest -> StreamsGroupDescribeResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
    DescribeShareGroupOffsets = 90, 0..=1, advertised from 0,
        DescribeShareGroupOffsetsRequest -> DescribeShareGroupOffsetsResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.topics.partitions.error_code groups.error_code], message [];
    AlterShareGroupOffsets = 91, 0..=0, advertised from 0,
        AlterShareGroupOffsetsRequest -> AlterShareGroupOffsetsResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [responses.partitions.error_code], message [error_message];
    DeleteShareGroupOffsets = 92, 0..=0, advertised from 0,
        DeleteShareGroupOffsetsRequest -> DeleteShareGroupOffsetsResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [responses.error_code], message [];
    StreamsGroupTopologyDescriptionUpdate = 93, 0..=0, advertised from 0,
        StreamsGroupTopologyDescriptionUpdateRequest -> StreamsGroupTopologyDescriptionUpdateResponse,
        Coordinator, Other, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [];
    UnregisterController = 94, 0..=0, advertised from 0, UnregisterControllerRequest -> UnregisterControllerResponse,
        Coordinator, Other, Plain, coordinator [], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    DraftStreamsGroupHeartbeat = 20088, 0..=0, advertised from 0,
        DraftStreamsGroupHeartbeatRequest -> DraftStreamsGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    DraftStreamsGroupDescribe = 20089, 0..=0, advertised from 0,
        DraftStreamsGroupDescribeRequest -> DraftStreamsGroupDescribeResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
    StreamsGroupInitialize = 20090, 0..=0, advertised from 0,
        StreamsGroupInitializeRequest -> StreamsGroupInitializeResponse,
        Coordinator, Join, Plain, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [error_code], items [], message [error_message];
    DescribeGroupsGeneric = 20091, 0..=0, advertised from 0,
        DescribeGroupsGenericRequest -> DescribeGroupsGenericResponse,
        Coordinator, Other, Listing, coordinator [Group], chaos [], throttle [throttle_time_ms],
        top [], items [groups.error_code], message [];
}

/// The start of the default key range for unstable APIs, which have no key assigned by Kafka. All of Kafka's keys are
/// lower.
const UNSTABLE_FROM: i16 = 20_000;

impl ApiKey {
    /// Whether this API comes from a KIP proposal and has no key assigned by Kafka. This project chooses the keys of
    /// such APIs, and they are enabled only with `unstable.api.versions.enable=true`.
    ///
    /// This is unrelated to Kafka's `latestVersionUnstable`, which marks one version of a released API.
    #[must_use]
    pub const fn is_unstable(self) -> bool {
        self.code() >= UNSTABLE_FROM
    }

    fn supports(self, version: i16) -> bool {
        let (min, max) = self.served();
        (min..=max).contains(&version)
    }

    fn check_supported(self, version: i16) -> Result<(), WireError> {
        if self.supports(version) { Ok(()) } else { Err(WireError::UnsupportedVersion { api: self, version }) }
    }
}

impl Request {
    /// Computes the memory that [`Request::decode`] would need, without allocating.
    ///
    /// Fails if the version is unsupported, or if the request is truncated or exceeds the decode budget.
    #[doc(hidden)]
    pub fn footprint(api: ApiKey, version: i16, body: &[u8]) -> Result<Footprint, WireError> {
        /// Slicing a frame for the first time allocates its reference count.
        const SHARED_FRAME_BYTES: usize = 64;
        api.check_supported(version)?;
        let mut footprint = shape::measure(api.request_layout(version), body)?;
        footprint.heap_bytes += SHARED_FRAME_BYTES + api.request_struct_bytes();
        Ok(footprint)
    }
}
