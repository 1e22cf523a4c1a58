//! The API table: the key, supported versions and message structs of each API. Kafka's counterpart is `ApiKeys`.
//!
//! All code that needs the list of APIs (decoding, encoding, `ApiVersions`, metrics) uses this table, so it always
//! agrees on which APIs are supported. Version ranges are those of Kafka 4.4.0.
//!
//! No column has a default, and other per-API code (dispatch, authorization, error responses) matches exhaustively. A
//! new API therefore does not compile until every case is handled.

mod columns;

use bytes::{Bytes, BytesMut};
use kafka_wire::{KafkaMessage, RequestHeader, ResponseHeader, RetainedFootprint, RetainedSize};
use kafka_wire_core::{ApiVersion, DecodeLimits, Decoder, Encoder, KafkaDecode, KafkaEncode, TagOutcome};

use self::columns::for_each_field;
pub(crate) use self::columns::{Membership, Outage, Payload};
use super::exchange::exchanges;
use super::shape::{self, Footprint, Layout, Shaped};
use super::{Segments, StrBytes, fetch_frame, message, messages};

/// An error decoding or encoding a message. As in Kafka, it closes the connection.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The API key is not supported.
    #[error("api key {0} is not supported")]
    UnknownApi(i16),
    /// The version is outside the supported range.
    #[error("{api:?} version {version} is not supported")]
    UnsupportedVersion {
        /// The API.
        api: ApiKey,
        /// The requested version.
        version: i16,
    },
    /// The bytes are not a valid message for this API and version.
    #[error("not a valid message: {0}")]
    Malformed(#[from] kafka_wire_core::DecodeError),
    /// The message has too many list elements and tagged fields, counted across all nesting levels.
    #[error("{message} has more than {max} list elements and tagged fields; split it into smaller requests")]
    TooManyElements {
        /// The name of the API or the embedded message.
        message: &'static str,
        /// The limit.
        max: usize,
    },
    /// The decoded message would exceed the per-message memory limit.
    #[error("{message} would take more than {max} bytes of memory when decoded; split it into smaller requests")]
    TooLargeDecoded {
        /// The name of the API or the embedded message.
        message: &'static str,
        /// The limit.
        max: usize,
    },
    /// The message combines very long strings with a large number of list elements.
    #[error(
        "{message} has names that are too long for its number of list elements; shorten them, or split the request"
    )]
    NamesTooLong {
        /// The name of the API or the embedded message.
        message: &'static str,
    },
    /// The message cannot be encoded in the requested version. For a response, this is a bug in the broker.
    #[error("the message cannot be encoded in this version: {0}")]
    Unrepresentable(#[from] kafka_wire_core::EncodeError),
}

macro_rules! apis {
    ($(
        $name:ident = $key:literal, $min:literal..=$max:literal, advertised from $advertised_min:literal,
        $request:ident -> $response:ident, $outage:ident, $membership:ident, $payload:ident,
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

            pub(crate) const fn outage(self) -> Outage {
                match self { $(Self::$name => Outage::$outage,)+ }
            }

            pub(crate) const fn membership(self) -> Membership {
                match self { $(Self::$name => Membership::$membership,)+ }
            }

            pub(crate) const fn payload(self) -> Payload {
                match self { $(Self::$name => Payload::$payload,)+ }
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

        $(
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

        exchanges! { $($name = $key, $min..=$max, $request -> $response;)+ }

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
            pub fn decode(api: ApiKey, version: i16, body: Bytes) -> Result<Self, WireError> {
                api.check_supported(version)?;
                if body.len() > shape::ALWAYS_WITHIN_BUDGET_BYTES {
                    shape::measure(api.request_layout(version), &body)?;
                }
                let mut decoder = decoder(body)?;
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
                let header = message!(RequestHeader {
                    request_api_key: api_key,
                    request_api_version: version,
                    correlation_id: correlation_id,
                    client_id: client_id.map(Into::into),
                });
                let header_version = ApiVersion::new(if flexible { 2 } else { 1 });
                match self { $(Self::$name(body) => encode_frame(&header, header_version, body.as_ref(), version),)+ }
            }
        }

        #[allow(unused_variables, reason = "a column may be empty")]
        impl Response {
            /// The top-level error code, or 0 if the API has none.
            pub(super) fn top_level_error(&self) -> i16 {
                match self { $(Self::$name(body) => 0 $(| body.$top)?,)+ }
            }

            /// The top-level error code, if the API has one.
            pub(crate) fn top_level_error_mut(&mut self) -> Option<&mut i16> {
                match self { $(Self::$name(body) => [$(&mut body.$top)?].into_iter().next(),)+ }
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
            pub(crate) fn heap(&self) -> RetainedFootprint {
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
                match self { $(Self::$name(body) => append_frame(&header, header_version, body.as_ref(), version, out),)+ }
            }

            /// Like [`Response::encode_to`], but does not copy large record buffers.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field cannot be encoded in this version.
            pub fn encode_segments(&self, version: i16, correlation_id: i32, out: &mut Segments) -> Result<(), WireError> {
                match self {
                    Self::Fetch(response) if fetch_frame::append(response, version, correlation_id, out) => Ok(()),
                    response => response.encode_to(version, correlation_id, out.open()),
                }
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
//   (`Plain`).
// - `top`: the response's top-level error code field, if it has one.
// - `items`: the path of every other error code field.
// - `message`: the path of the error message field to set when the request is rejected, if clients show it.
apis! {
    Produce = 0, 3..=13, advertised from 0, ProduceRequest -> ProduceResponse,
        Partition, Other, Plain, top [], items [responses.partition_responses.error_code], message [];
    Fetch = 1, 4..=18, advertised from 4, FetchRequest -> FetchResponse,
        Partition, Other, Records, top [error_code], items [responses.partitions.error_code], message [];
    ListOffsets = 2, 1..=11, advertised from 1, ListOffsetsRequest -> ListOffsetsResponse,
        Partition, Other, Plain, top [], items [topics.partitions.error_code], message [];
    Metadata = 3, 0..=13, advertised from 0, MetadataRequest -> MetadataResponse,
        Coordinator, Other, Listing, top [error_code], items [topics.error_code topics.partitions.error_code], message [];
    OffsetCommit = 8, 2..=10, advertised from 2, OffsetCommitRequest -> OffsetCommitResponse,
        Coordinator, Other, Plain, top [], items [topics.partitions.error_code], message [];
    OffsetFetch = 9, 1..=10, advertised from 1, OffsetFetchRequest -> OffsetFetchResponse,
        Coordinator, Other, Listing, top [error_code], items [topics.partitions.error_code
        groups.topics.partitions.error_code groups.error_code], message [];
    FindCoordinator = 10, 0..=6, advertised from 0, FindCoordinatorRequest -> FindCoordinatorResponse,
        Coordinator, Other, Plain, top [error_code], items [coordinators.error_code], message [];
    JoinGroup = 11, 0..=9, advertised from 0, JoinGroupRequest -> JoinGroupResponse,
        Coordinator, Join, Plain, top [error_code], items [], message [];
    Heartbeat = 12, 0..=4, advertised from 0, HeartbeatRequest -> HeartbeatResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    LeaveGroup = 13, 0..=5, advertised from 0, LeaveGroupRequest -> LeaveGroupResponse,
        Coordinator, Other, Plain, top [error_code], items [members.error_code], message [];
    SyncGroup = 14, 0..=5, advertised from 0, SyncGroupRequest -> SyncGroupResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    DescribeGroups = 15, 0..=6, advertised from 0, DescribeGroupsRequest -> DescribeGroupsResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
    ListGroups = 16, 0..=5, advertised from 0, ListGroupsRequest -> ListGroupsResponse,
        Coordinator, Other, Listing, top [error_code], items [], message [];
    SaslHandshake = 17, 0..=1, advertised from 0, SaslHandshakeRequest -> SaslHandshakeResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    ApiVersions = 18, 0..=5, advertised from 0, ApiVersionsRequest -> ApiVersionsResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    CreateTopics = 19, 2..=7, advertised from 2, CreateTopicsRequest -> CreateTopicsResponse,
        Partition, Other, Plain, top [], items [topics.error_code topics.topic_config_error_code],
        message [topics.error_message];
    DeleteTopics = 20, 1..=6, advertised from 1, DeleteTopicsRequest -> DeleteTopicsResponse,
        Coordinator, Other, Plain, top [], items [responses.error_code], message [];
    DeleteRecords = 21, 0..=2, advertised from 0, DeleteRecordsRequest -> DeleteRecordsResponse,
        Partition, Other, Plain, top [], items [topics.partitions.error_code], message [];
    InitProducerId = 22, 0..=5, advertised from 0, InitProducerIdRequest -> InitProducerIdResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    OffsetForLeaderEpoch = 23, 2..=4, advertised from 2, OffsetForLeaderEpochRequest -> OffsetForLeaderEpochResponse,
        Partition, Other, Plain, top [], items [topics.partitions.error_code], message [];
    AddPartitionsToTxn = 24, 0..=5, advertised from 0, AddPartitionsToTxnRequest -> AddPartitionsToTxnResponse,
        Coordinator, Other, Plain, top [error_code],
        items [results_by_transaction.topic_results.results_by_partition.partition_error_code
        results_by_topic_v3_and_below.results_by_partition.partition_error_code], message [];
    AddOffsetsToTxn = 25, 0..=4, advertised from 0, AddOffsetsToTxnRequest -> AddOffsetsToTxnResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    EndTxn = 26, 0..=5, advertised from 0, EndTxnRequest -> EndTxnResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    WriteTxnMarkers = 27, 1..=2, advertised from 1, WriteTxnMarkersRequest -> WriteTxnMarkersResponse,
        Partition, Other, Plain, top [], items [markers.topics.partitions.error_code], message [];
    TxnOffsetCommit = 28, 0..=6, advertised from 0, TxnOffsetCommitRequest -> TxnOffsetCommitResponse,
        Coordinator, Other, Plain, top [], items [topics.partitions.error_code], message [];
    DescribeAcls = 29, 1..=3, advertised from 1, DescribeAclsRequest -> DescribeAclsResponse,
        Coordinator, Other, Listing, top [error_code], items [], message [error_message];
    CreateAcls = 30, 1..=3, advertised from 1, CreateAclsRequest -> CreateAclsResponse,
        Coordinator, Other, Plain, top [], items [results.error_code], message [results.error_message];
    DeleteAcls = 31, 1..=3, advertised from 1, DeleteAclsRequest -> DeleteAclsResponse,
        Coordinator, Other, Listing, top [], items [filter_results.error_code filter_results.matching_acls.error_code],
        message [filter_results.error_message];
    DescribeConfigs = 32, 1..=4, advertised from 1, DescribeConfigsRequest -> DescribeConfigsResponse,
        Coordinator, Other, Listing, top [], items [results.error_code], message [results.error_message];
    AlterConfigs = 33, 0..=2, advertised from 0, AlterConfigsRequest -> AlterConfigsResponse,
        Coordinator, Other, Plain, top [], items [responses.error_code], message [responses.error_message];
    AlterReplicaLogDirs = 34, 1..=2, advertised from 1, AlterReplicaLogDirsRequest -> AlterReplicaLogDirsResponse,
        Partition, Other, Plain, top [], items [results.partitions.error_code], message [];
    DescribeLogDirs = 35, 1..=5, advertised from 1, DescribeLogDirsRequest -> DescribeLogDirsResponse,
        Coordinator, Other, Listing, top [error_code], items [results.error_code], message [];
    SaslAuthenticate = 36, 0..=2, advertised from 0, SaslAuthenticateRequest -> SaslAuthenticateResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    CreatePartitions = 37, 0..=3, advertised from 0, CreatePartitionsRequest -> CreatePartitionsResponse,
        Partition, Other, Plain, top [], items [results.error_code], message [results.error_message];
    CreateDelegationToken = 38, 1..=3, advertised from 1, CreateDelegationTokenRequest -> CreateDelegationTokenResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    RenewDelegationToken = 39, 1..=2, advertised from 1, RenewDelegationTokenRequest -> RenewDelegationTokenResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    ExpireDelegationToken = 40, 1..=2, advertised from 1, ExpireDelegationTokenRequest -> ExpireDelegationTokenResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    DescribeDelegationToken = 41, 1..=3, advertised from 1, DescribeDelegationTokenRequest -> DescribeDelegationTokenResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    DeleteGroups = 42, 0..=3, advertised from 0, DeleteGroupsRequest -> DeleteGroupsResponse,
        Coordinator, Other, Plain, top [], items [results.error_code], message [];
    ElectLeaders = 43, 0..=2, advertised from 0, ElectLeadersRequest -> ElectLeadersResponse,
        Coordinator, Other, Listing, top [error_code], items [replica_election_results.partition_result.error_code],
        message [];
    IncrementalAlterConfigs = 44, 0..=1, advertised from 0, IncrementalAlterConfigsRequest -> IncrementalAlterConfigsResponse,
        Coordinator, Other, Plain, top [], items [responses.error_code], message [responses.error_message];
    AlterPartitionReassignments = 45, 0..=1, advertised from 0, AlterPartitionReassignmentsRequest -> AlterPartitionReassignmentsResponse,
        Coordinator, Other, Plain, top [error_code], items [responses.partitions.error_code], message [error_message];
    ListPartitionReassignments = 46, 0..=0, advertised from 0, ListPartitionReassignmentsRequest -> ListPartitionReassignmentsResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [error_message];
    OffsetDelete = 47, 0..=0, advertised from 0, OffsetDeleteRequest -> OffsetDeleteResponse,
        Coordinator, Other, Plain, top [error_code], items [topics.partitions.error_code], message [];
    DescribeClientQuotas = 48, 0..=1, advertised from 0, DescribeClientQuotasRequest -> DescribeClientQuotasResponse,
        Coordinator, Other, Listing, top [error_code], items [], message [error_message];
    AlterClientQuotas = 49, 0..=1, advertised from 0, AlterClientQuotasRequest -> AlterClientQuotasResponse,
        Coordinator, Other, Plain, top [], items [entries.error_code], message [entries.error_message];
    DescribeUserScramCredentials = 50, 0..=0, advertised from 0, DescribeUserScramCredentialsRequest -> DescribeUserScramCredentialsResponse,
        Coordinator, Other, Listing, top [error_code], items [results.error_code], message [error_message];
    AlterUserScramCredentials = 51, 0..=0, advertised from 0, AlterUserScramCredentialsRequest -> AlterUserScramCredentialsResponse,
        Coordinator, Other, Plain, top [], items [results.error_code], message [results.error_message];
    DescribeQuorum = 55, 0..=2, advertised from 0, DescribeQuorumRequest -> DescribeQuorumResponse,
        Coordinator, Other, Plain, top [error_code], items [topics.partitions.error_code], message [];
    UpdateFeatures = 57, 0..=2, advertised from 0, UpdateFeaturesRequest -> UpdateFeaturesResponse,
        Coordinator, Other, Plain, top [error_code], items [results.error_code], message [error_message];
    DescribeCluster = 60, 0..=2, advertised from 0, DescribeClusterRequest -> DescribeClusterResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    DescribeProducers = 61, 0..=0, advertised from 0, DescribeProducersRequest -> DescribeProducersResponse,
        Partition, Other, Listing, top [], items [topics.partitions.error_code], message [];
    UnregisterBroker = 64, 0..=0, advertised from 0, UnregisterBrokerRequest -> UnregisterBrokerResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [error_message];
    DescribeTransactions = 65, 0..=0, advertised from 0, DescribeTransactionsRequest -> DescribeTransactionsResponse,
        Coordinator, Other, Listing, top [], items [transaction_states.error_code], message [];
    ListTransactions = 66, 0..=2, advertised from 0, ListTransactionsRequest -> ListTransactionsResponse,
        Coordinator, Other, Listing, top [error_code], items [], message [];
    ConsumerGroupHeartbeat = 68, 0..=1, advertised from 0, ConsumerGroupHeartbeatRequest -> ConsumerGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, top [error_code], items [], message [error_message];
    ConsumerGroupDescribe = 69, 0..=1, advertised from 0, ConsumerGroupDescribeRequest -> ConsumerGroupDescribeResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
    ListConfigResources = 74, 0..=1, advertised from 0, ListConfigResourcesRequest -> ListConfigResourcesResponse,
        Coordinator, Other, Listing, top [error_code], items [], message [];
    DescribeTopicPartitions = 75, 0..=0, advertised from 0, DescribeTopicPartitionsRequest -> DescribeTopicPartitionsResponse,
        Coordinator, Other, Listing, top [], items [topics.error_code topics.partitions.error_code], message [];
    ShareGroupHeartbeat = 76, 1..=1, advertised from 1, ShareGroupHeartbeatRequest -> ShareGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, top [error_code], items [], message [error_message];
    ShareGroupDescribe = 77, 1..=1, advertised from 1, ShareGroupDescribeRequest -> ShareGroupDescribeResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
    ShareFetch = 78, 1..=2, advertised from 1, ShareFetchRequest -> ShareFetchResponse,
        ShareSession, Other, Records, top [error_code], items [responses.partitions.error_code
        responses.partitions.acknowledge_error_code], message [];
    ShareAcknowledge = 79, 1..=2, advertised from 1, ShareAcknowledgeRequest -> ShareAcknowledgeResponse,
        ShareSession, Other, Plain, top [error_code], items [responses.partitions.error_code], message [];
    AddRaftVoter = 80, 0..=1, advertised from 0, AddRaftVoterRequest -> AddRaftVoterResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [error_message];
    RemoveRaftVoter = 81, 0..=0, advertised from 0, RemoveRaftVoterRequest -> RemoveRaftVoterResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [error_message];
    InitializeShareGroupState = 83, 0..=0, advertised from 0, InitializeShareGroupStateRequest -> InitializeShareGroupStateResponse,
        Coordinator, Other, Plain, top [], items [results.partitions.error_code],
        message [results.partitions.error_message];
    ReadShareGroupState = 84, 0..=0, advertised from 0, ReadShareGroupStateRequest -> ReadShareGroupStateResponse,
        Coordinator, Other, Plain, top [], items [results.partitions.error_code],
        message [results.partitions.error_message];
    WriteShareGroupState = 85, 0..=1, advertised from 0, WriteShareGroupStateRequest -> WriteShareGroupStateResponse,
        Coordinator, Other, Plain, top [], items [results.partitions.error_code],
        message [results.partitions.error_message];
    DeleteShareGroupState = 86, 0..=0, advertised from 0, DeleteShareGroupStateRequest -> DeleteShareGroupStateResponse,
        Coordinator, Other, Plain, top [], items [results.partitions.error_code],
        message [results.partitions.error_message];
    ReadShareGroupStateSummary = 87, 0..=1, advertised from 0, ReadShareGroupStateSummaryRequest -> ReadShareGroupStateSummaryResponse,
        Coordinator, Other, Plain, top [], items [results.partitions.error_code],
        message [results.partitions.error_message];
    StreamsGroupHeartbeat = 88, 0..=1, advertised from 0, StreamsGroupHeartbeatRequest -> StreamsGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, top [error_code], items [], message [error_message];
    StreamsGroupDescribe = 89, 0..=1, advertised from 0, StreamsGroupDescribeRequest -> StreamsGroupDescribeResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
    DescribeShareGroupOffsets = 90, 0..=1, advertised from 0, DescribeShareGroupOffsetsRequest -> DescribeShareGroupOffsetsResponse,
        Coordinator, Other, Listing, top [], items [groups.topics.partitions.error_code groups.error_code], message [];
    AlterShareGroupOffsets = 91, 0..=0, advertised from 0, AlterShareGroupOffsetsRequest -> AlterShareGroupOffsetsResponse,
        Coordinator, Other, Plain, top [error_code], items [responses.partitions.error_code], message [error_message];
    DeleteShareGroupOffsets = 92, 0..=0, advertised from 0, DeleteShareGroupOffsetsRequest -> DeleteShareGroupOffsetsResponse,
        Coordinator, Other, Plain, top [error_code], items [responses.error_code], message [];
    StreamsGroupTopologyDescriptionUpdate = 93, 0..=0, advertised from 0, StreamsGroupTopologyDescriptionUpdateRequest -> StreamsGroupTopologyDescriptionUpdateResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [];
    UnregisterController = 94, 0..=0, advertised from 0, UnregisterControllerRequest -> UnregisterControllerResponse,
        Coordinator, Other, Plain, top [error_code], items [], message [error_message];
    DraftStreamsGroupHeartbeat = 20088, 0..=0, advertised from 0, DraftStreamsGroupHeartbeatRequest -> DraftStreamsGroupHeartbeatResponse,
        Coordinator, EpochHeartbeat, Plain, top [error_code], items [], message [error_message];
    DraftStreamsGroupDescribe = 20089, 0..=0, advertised from 0, DraftStreamsGroupDescribeRequest -> DraftStreamsGroupDescribeResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
    StreamsGroupInitialize = 20090, 0..=0, advertised from 0, StreamsGroupInitializeRequest -> StreamsGroupInitializeResponse,
        Coordinator, Join, Plain, top [error_code], items [], message [error_message];
    DescribeGroupsGeneric = 20091, 0..=0, advertised from 0, DescribeGroupsGenericRequest -> DescribeGroupsGenericResponse,
        Coordinator, Other, Listing, top [], items [groups.error_code], message [];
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

    fn check_supported(self, version: i16) -> Result<(), WireError> {
        let (min, max) = self.served();
        if (min..=max).contains(&version) { Ok(()) } else { Err(WireError::UnsupportedVersion { api: self, version }) }
    }
}

impl Request {
    /// Computes the memory that [`Request::decode`] would need, without allocating.
    ///
    /// Fails if the version is unsupported, or if the request is truncated or exceeds the decode budget.
    pub(crate) fn footprint(api: ApiKey, version: i16, body: &[u8]) -> Result<Footprint, WireError> {
        /// Slicing a frame for the first time allocates its reference count.
        const SHARED_FRAME_BYTES: usize = 64;
        api.check_supported(version)?;
        let mut footprint = shape::measure(api.request_layout(version), body)?;
        footprint.heap_bytes += SHARED_FRAME_BYTES + api.request_struct_bytes();
        Ok(footprint)
    }
}

/// The mapping between APIs and the API keys that one server uses on the wire.
///
/// Keys assigned by Kafka never change. The APIs without such a key (see `ApiKey::is_unstable`) can be disabled, or
/// moved to another key range with `unstable.api.keys.from`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbering {
    unstable_from: Option<i16>,
}

impl Default for Numbering {
    /// Enables all APIs with their default keys.
    fn default() -> Self {
        Self::new(Some(UNSTABLE_FROM))
    }
}

impl Numbering {
    /// Creates a numbering in which the unstable APIs' keys are offset from `unstable_from` instead of 20000. For
    /// example, 31000 maps the default key 20088 to 31088. `None` disables the unstable APIs.
    #[must_use]
    pub const fn new(unstable_from: Option<i16>) -> Self {
        Self { unstable_from }
    }

    /// The key of an API on this server, or `None` if the API is disabled.
    #[must_use]
    pub fn code(self, api: ApiKey) -> Option<i16> {
        self.number(api.code())
    }

    /// Translates an API's default key to its key on this server. Returns `None` if the API is disabled.
    #[must_use]
    pub fn number(self, key: i16) -> Option<i16> {
        if key < UNSTABLE_FROM { Some(key) } else { self.unstable_from?.checked_add(key - UNSTABLE_FROM) }
    }

    /// The API with this key on this server, if any.
    #[must_use]
    pub fn api(self, code: i16) -> Option<ApiKey> {
        if let Some(api) = ApiKey::from_code(code).filter(|api| !api.is_unstable()) {
            return Some(api);
        }
        let index = code.checked_sub(self.unstable_from?)?;
        ApiKey::from_code(index.checked_add(UNSTABLE_FROM)?).filter(|api| api.is_unstable())
    }
}

/// A request header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The API key as sent, which may be unsupported.
    pub api_key: i16,
    /// The API, or `None` if the key is unknown or the API is disabled.
    pub api: Option<ApiKey>,
    /// The version as sent, which may be unsupported.
    pub version: i16,
    /// The id that the response must echo.
    pub correlation_id: i32,
    /// The client id. Shares the frame's memory.
    pub client_id: Option<StrBytes>,
}

impl Header {
    /// Decodes a request header and returns it with the undecoded body.
    ///
    /// If the API or version is unsupported, the header is read without tagged fields.
    ///
    /// # Errors
    /// [`WireError::Malformed`] if the bytes are not a valid header.
    pub fn decode(frame: &Bytes, numbering: Numbering) -> Result<(Self, Bytes), WireError> {
        let (api_key, version) = (leading_i16(frame, 0), leading_i16(frame, 2));
        let api = numbering.api(api_key);
        let flexible =
            api.is_some_and(|api| version >= api.served().0 && version <= api.served().1 && api.is_flexible(version));
        let mut decoder = decoder(frame.clone())?;
        decoder.take_bytes(CORRELATION_ID_AT)?;
        let correlation_id = decoder.read_i32()?;
        // Any negative length means null.
        let client_id = match usize::try_from(decoder.read_i16()?) {
            Ok(len) => Some(client_id(&decoder.take_bytes(len)?)),
            Err(_) => None,
        };
        if flexible {
            skip_tagged_fields(&mut decoder)?;
        }
        let body = frame.slice(frame.len() - decoder.remaining()..);
        Ok((Self { api_key, api, version, correlation_id, client_id }, body))
    }
}

/// Reads `acks` from the start of a `Produce` frame, even if its version is too old to be supported. Returns `None` if
/// `prefix` is too short or malformed.
pub(crate) fn produce_acks(prefix: &Bytes) -> Option<i16> {
    const TRANSACTIONAL_ID_SINCE: i16 = 3;
    let (Header { version, .. }, body) = Header::decode(prefix, Numbering::default()).ok()?;
    let mut decoder = decoder(body).ok()?;
    if ApiKey::Produce.is_flexible(version) {
        decoder.read_compact_nullable_string().ok()?;
    } else if version >= TRANSACTIONAL_ID_SINCE {
        decoder.read_nullable_string().ok()?;
    }
    decoder.read_i16().ok()
}

/// Decodes a client id. Some clients use other encodings, so invalid UTF-8 is replaced, as in Kafka.
fn client_id(bytes: &Bytes) -> StrBytes {
    StrBytes::try_from(bytes.clone()).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned().into())
}

/// Reads the `i16` at offset `at`. Returns 0 if the frame is too short, in which case decoding fails later.
fn leading_i16(frame: &[u8], at: usize) -> i16 {
    frame.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| i16::from_be_bytes(*bytes))
}

/// The position of the correlation id in a request header, after the API key and version.
const CORRELATION_ID_AT: usize = 4;
/// The size of a frame's length prefix.
const PREFIX_BYTES: usize = 4;
/// Initial buffer capacity, enough for most responses.
const INITIAL_FRAME_CAPACITY: usize = 256;

/// Maximum size of a frame to decode. `socket.request.max.bytes` is checked first and is usually far lower.
const FRAME_BYTES_MAX: usize = i32::MAX as usize;

/// Skips tagged fields without storing them.
fn skip_tagged_fields(decoder: &mut Decoder) -> Result<(), kafka_wire_core::DecodeError> {
    decoder
        .read_tagged_fields_with(|_, field| field.take_bytes(field.remaining()).map(|_| TagOutcome::Decoded))
        .map(drop)
}

pub(super) fn decoder(bytes: Bytes) -> Result<Decoder, WireError> {
    let mut limits = DecodeLimits::default();
    limits.max_frame_bytes = FRAME_BYTES_MAX;
    limits.max_bytes_bytes = bytes.len();
    limits.max_string_bytes = bytes.len();
    limits.max_tag_bytes = bytes.len();
    limits.max_total_tag_bytes = bytes.len();
    limits.max_array_elements = bytes.len();
    Ok(Decoder::new(bytes, limits)?)
}

fn response_header_version(api: ApiKey, version: i16) -> ApiVersion {
    // `ApiVersions` always uses header version 0, because the client does not yet know the server's versions.
    ApiVersion::new(i16::from(api != ApiKey::ApiVersions && api.is_flexible(version)))
}

fn encode_frame<H: KafkaEncode, B: KafkaEncode>(
    header: &H,
    header_version: ApiVersion,
    body: &B,
    version: i16,
) -> Result<Bytes, WireError> {
    let mut bytes = BytesMut::new();
    append_frame(header, header_version, body, version, &mut bytes)?;
    Ok(bytes.freeze())
}

pub(super) fn append_frame<H: KafkaEncode, B: KafkaEncode + ?Sized>(
    header: &H,
    header_version: ApiVersion,
    body: &B,
    version: i16,
    out: &mut BytesMut,
) -> Result<(), WireError> {
    let start = out.len();
    out.reserve(INITIAL_FRAME_CAPACITY);
    let result = write_frame(header, header_version, body, ApiVersion::new(version), out);
    if result.is_err() {
        out.truncate(start);
    }
    Ok(result?)
}

/// Appends a frame to `out`. The length prefix is filled in last, because computing a message's size in advance costs
/// nearly as much as encoding it.
fn write_frame<H: KafkaEncode, B: KafkaEncode + ?Sized>(
    header: &H,
    header_version: ApiVersion,
    body: &B,
    version: ApiVersion,
    out: &mut BytesMut,
) -> Result<(), kafka_wire_core::EncodeError> {
    let start = out.len();
    out.extend_from_slice(&[0; PREFIX_BYTES]);
    let mut encoder = Encoder::new(out);
    header.encode(&mut encoder, header_version)?;
    body.encode(&mut encoder, version)?;
    let bytes = encoder.len();
    let len = i32::try_from(bytes).map_err(|_| kafka_wire_core::EncodeError::FrameTooLarge { bytes })?;
    if let Some(prefix) = out.get_mut(start..).and_then(<[u8]>::first_chunk_mut::<PREFIX_BYTES>) {
        *prefix = len.to_be_bytes();
    }
    Ok(())
}
