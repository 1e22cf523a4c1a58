//! The table of APIs: key, advertised versions, and the message structs of each.
//!
//! Everything that must know the list of APIs (decoding, encoding, ApiVersions, metrics) goes through this table, so
//! that an API is either served everywhere or nowhere. Version ranges are those of Kafka 4.4.0.

use bytes::{Bytes, BytesMut};
use kafka_wire::{KafkaMessage, RequestHeader, ResponseHeader};
use kafka_wire_core::{ApiVersion, DecodeLimits, Decoder, Encoder, KafkaDecode, KafkaEncode};

use super::exchange::exchanges;
use super::{Segments, StrBytes, fetch_frame, message, messages};

/// Why bytes are no message, or a message has no bytes. The connection is closed, as Kafka does.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The API key is not one we serve.
    #[error("api key {0} is not served")]
    UnknownApi(i16),
    /// The version is outside the served range.
    #[error("{api:?} version {version} is not served")]
    UnsupportedVersion {
        /// The API.
        api: ApiKey,
        /// The version asked for.
        version: i16,
    },
    /// The bytes are not a message of that API and version.
    #[error("not a valid message: {0}")]
    Malformed(#[from] kafka_wire_core::DecodeError),
    /// The answer cannot be written in that version: a fault of ours.
    #[error("the answer does not fit its version: {0}")]
    Unrepresentable(#[from] kafka_wire_core::EncodeError),
}

macro_rules! apis {
    ($($name:ident = $key:literal, $min:literal..=$max:literal, advertised from $advertised_min:literal, $request:ident -> $response:ident;)+) => {
        /// An API of the Kafka protocol that this server serves.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum ApiKey {
            $($name,)+
        }

        impl ApiKey {
            /// All of them, in order of key.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// The number on the wire.
            #[must_use]
            pub const fn code(self) -> i16 {
                match self { $(Self::$name => $key,)+ }
            }

            /// Its place in [`ApiKey::ALL`].
            #[must_use]
            pub const fn index(self) -> usize {
                self as usize
            }

            /// Kafka's name of the API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// The API of this number.
            #[must_use]
            pub const fn from_code(code: i16) -> Option<Self> {
                match code { $($key => Some(Self::$name),)+ _ => None }
            }

            /// The versions that are served.
            #[must_use]
            pub const fn served(self) -> (i16, i16) {
                match self { $(Self::$name => ($min, $max),)+ }
            }

            /// The versions that ApiVersions tells; for Produce a wider range than is served (KAFKA-18659).
            #[must_use]
            pub const fn advertised(self) -> (i16, i16) {
                match self { $(Self::$name => ($advertised_min, $max),)+ }
            }

            fn is_flexible(self, version: i16) -> bool {
                let version = ApiVersion::new(version);
                match self { $(Self::$name => messages::$request::is_flexible(version),)+ }
            }
        }

        /// A request of any served API, without its version.
        #[derive(Clone, Debug)]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum Request {
            $($name(Box<messages::$request>),)+
        }

        /// An answer of any served API, without its version.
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
            /// Which API this is.
            #[must_use]
            pub const fn api(&self) -> ApiKey {
                match self { $(Self::$name(_) => ApiKey::$name,)+ }
            }

            /// Reads a request body. Bytes behind it are ignored, as Kafka does.
            ///
            /// # Errors
            /// [`WireError`] if the version is not served or the bytes are no such request.
            pub fn decode(api: ApiKey, version: i16, body: Bytes) -> Result<Self, WireError> {
                let (min, max) = api.served();
                if version < min || version > max {
                    return Err(WireError::UnsupportedVersion { api, version });
                }
                let mut decoder = decoder_of_lists(body, REQUEST_LIST_LEN_MAX)?;
                let version = ApiVersion::new(version);
                Ok(match api {
                    $(ApiKey::$name => Self::$name(Box::new(messages::$request::decode(&mut decoder, version)?)),)+
                })
            }

            /// Writes a whole request frame behind its length: header and body.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field does not fit the version.
            pub fn encode(&self, version: i16, correlation_id: i32, client_id: Option<&str>) -> Result<Bytes, WireError> {
                self.encode_as(self.api().code(), version, correlation_id, client_id)
            }

            /// As [`Request::encode`], for a server where the API goes by this number.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field does not fit the version.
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
                match self { $(Self::$name(body) => frame(&header, header_version, body.as_ref(), version),)+ }
            }
        }

        impl Response {
            /// Which API this is.
            #[must_use]
            pub const fn api(&self) -> ApiKey {
                match self { $(Self::$name(_) => ApiKey::$name,)+ }
            }

            /// Writes a whole answer frame behind its length: header and body.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field does not fit the version.
            pub fn encode(&self, version: i16, correlation_id: i32) -> Result<Bytes, WireError> {
                let mut bytes = BytesMut::new();
                self.encode_to(version, correlation_id, &mut bytes)?;
                Ok(bytes.freeze())
            }

            /// Appends a whole answer frame to `out`: length, header and body. After an error `out` is as it was.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field does not fit the version.
            pub fn encode_to(&self, version: i16, correlation_id: i32, out: &mut BytesMut) -> Result<(), WireError> {
                let header = message!(ResponseHeader { correlation_id: correlation_id });
                let header_version = response_header_version(self.api(), version);
                match self { $(Self::$name(body) => append_frame(&header, header_version, body.as_ref(), version, out),)+ }
            }

            /// As [`Response::encode_to`], but large records are passed on without being copied.
            ///
            /// # Errors
            /// [`WireError::Unrepresentable`] if a field does not fit the version.
            pub fn encode_segments(&self, version: i16, correlation_id: i32, out: &mut Segments) -> Result<(), WireError> {
                match self {
                    Self::Fetch(response) if fetch_frame::append(response, version, correlation_id, out) => Ok(()),
                    response => response.encode_to(version, correlation_id, out.open()),
                }
            }

            /// Reads an answer's header and body.
            ///
            /// # Errors
            /// [`WireError::Malformed`] if the bytes are no such answer.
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

apis! {
    Produce = 0, 3..=13, advertised from 0, ProduceRequest -> ProduceResponse;
    Fetch = 1, 4..=18, advertised from 4, FetchRequest -> FetchResponse;
    ListOffsets = 2, 1..=11, advertised from 1, ListOffsetsRequest -> ListOffsetsResponse;
    Metadata = 3, 0..=13, advertised from 0, MetadataRequest -> MetadataResponse;
    OffsetCommit = 8, 2..=10, advertised from 2, OffsetCommitRequest -> OffsetCommitResponse;
    OffsetFetch = 9, 1..=10, advertised from 1, OffsetFetchRequest -> OffsetFetchResponse;
    FindCoordinator = 10, 0..=6, advertised from 0, FindCoordinatorRequest -> FindCoordinatorResponse;
    JoinGroup = 11, 0..=9, advertised from 0, JoinGroupRequest -> JoinGroupResponse;
    Heartbeat = 12, 0..=4, advertised from 0, HeartbeatRequest -> HeartbeatResponse;
    LeaveGroup = 13, 0..=5, advertised from 0, LeaveGroupRequest -> LeaveGroupResponse;
    SyncGroup = 14, 0..=5, advertised from 0, SyncGroupRequest -> SyncGroupResponse;
    DescribeGroups = 15, 0..=6, advertised from 0, DescribeGroupsRequest -> DescribeGroupsResponse;
    ListGroups = 16, 0..=5, advertised from 0, ListGroupsRequest -> ListGroupsResponse;
    SaslHandshake = 17, 0..=1, advertised from 0, SaslHandshakeRequest -> SaslHandshakeResponse;
    ApiVersions = 18, 0..=5, advertised from 0, ApiVersionsRequest -> ApiVersionsResponse;
    CreateTopics = 19, 2..=7, advertised from 2, CreateTopicsRequest -> CreateTopicsResponse;
    DeleteTopics = 20, 1..=6, advertised from 1, DeleteTopicsRequest -> DeleteTopicsResponse;
    DeleteRecords = 21, 0..=2, advertised from 0, DeleteRecordsRequest -> DeleteRecordsResponse;
    InitProducerId = 22, 0..=5, advertised from 0, InitProducerIdRequest -> InitProducerIdResponse;
    OffsetForLeaderEpoch = 23, 2..=4, advertised from 2, OffsetForLeaderEpochRequest -> OffsetForLeaderEpochResponse;
    AddPartitionsToTxn = 24, 0..=5, advertised from 0, AddPartitionsToTxnRequest -> AddPartitionsToTxnResponse;
    AddOffsetsToTxn = 25, 0..=4, advertised from 0, AddOffsetsToTxnRequest -> AddOffsetsToTxnResponse;
    EndTxn = 26, 0..=5, advertised from 0, EndTxnRequest -> EndTxnResponse;
    WriteTxnMarkers = 27, 1..=2, advertised from 1, WriteTxnMarkersRequest -> WriteTxnMarkersResponse;
    TxnOffsetCommit = 28, 0..=6, advertised from 0, TxnOffsetCommitRequest -> TxnOffsetCommitResponse;
    DescribeAcls = 29, 1..=3, advertised from 1, DescribeAclsRequest -> DescribeAclsResponse;
    CreateAcls = 30, 1..=3, advertised from 1, CreateAclsRequest -> CreateAclsResponse;
    DeleteAcls = 31, 1..=3, advertised from 1, DeleteAclsRequest -> DeleteAclsResponse;
    DescribeConfigs = 32, 1..=4, advertised from 1, DescribeConfigsRequest -> DescribeConfigsResponse;
    AlterConfigs = 33, 0..=2, advertised from 0, AlterConfigsRequest -> AlterConfigsResponse;
    DescribeLogDirs = 35, 1..=5, advertised from 1, DescribeLogDirsRequest -> DescribeLogDirsResponse;
    SaslAuthenticate = 36, 0..=2, advertised from 0, SaslAuthenticateRequest -> SaslAuthenticateResponse;
    CreatePartitions = 37, 0..=3, advertised from 0, CreatePartitionsRequest -> CreatePartitionsResponse;
    DescribeDelegationToken = 41, 1..=3, advertised from 1, DescribeDelegationTokenRequest -> DescribeDelegationTokenResponse;
    DeleteGroups = 42, 0..=3, advertised from 0, DeleteGroupsRequest -> DeleteGroupsResponse;
    ElectLeaders = 43, 0..=2, advertised from 0, ElectLeadersRequest -> ElectLeadersResponse;
    IncrementalAlterConfigs = 44, 0..=1, advertised from 0, IncrementalAlterConfigsRequest -> IncrementalAlterConfigsResponse;
    AlterPartitionReassignments = 45, 0..=1, advertised from 0, AlterPartitionReassignmentsRequest -> AlterPartitionReassignmentsResponse;
    ListPartitionReassignments = 46, 0..=0, advertised from 0, ListPartitionReassignmentsRequest -> ListPartitionReassignmentsResponse;
    OffsetDelete = 47, 0..=0, advertised from 0, OffsetDeleteRequest -> OffsetDeleteResponse;
    DescribeClientQuotas = 48, 0..=1, advertised from 0, DescribeClientQuotasRequest -> DescribeClientQuotasResponse;
    AlterClientQuotas = 49, 0..=1, advertised from 0, AlterClientQuotasRequest -> AlterClientQuotasResponse;
    DescribeUserScramCredentials = 50, 0..=0, advertised from 0, DescribeUserScramCredentialsRequest -> DescribeUserScramCredentialsResponse;
    AlterUserScramCredentials = 51, 0..=0, advertised from 0, AlterUserScramCredentialsRequest -> AlterUserScramCredentialsResponse;
    DescribeQuorum = 55, 0..=2, advertised from 0, DescribeQuorumRequest -> DescribeQuorumResponse;
    UpdateFeatures = 57, 0..=2, advertised from 0, UpdateFeaturesRequest -> UpdateFeaturesResponse;
    DescribeCluster = 60, 0..=2, advertised from 0, DescribeClusterRequest -> DescribeClusterResponse;
    DescribeProducers = 61, 0..=0, advertised from 0, DescribeProducersRequest -> DescribeProducersResponse;
    DescribeTransactions = 65, 0..=0, advertised from 0, DescribeTransactionsRequest -> DescribeTransactionsResponse;
    ListTransactions = 66, 0..=2, advertised from 0, ListTransactionsRequest -> ListTransactionsResponse;
    ConsumerGroupHeartbeat = 68, 0..=1, advertised from 0, ConsumerGroupHeartbeatRequest -> ConsumerGroupHeartbeatResponse;
    ConsumerGroupDescribe = 69, 0..=1, advertised from 0, ConsumerGroupDescribeRequest -> ConsumerGroupDescribeResponse;
    ListConfigResources = 74, 0..=1, advertised from 0, ListConfigResourcesRequest -> ListConfigResourcesResponse;
    DescribeTopicPartitions = 75, 0..=0, advertised from 0, DescribeTopicPartitionsRequest -> DescribeTopicPartitionsResponse;
    ShareGroupHeartbeat = 76, 1..=1, advertised from 1, ShareGroupHeartbeatRequest -> ShareGroupHeartbeatResponse;
    ShareGroupDescribe = 77, 1..=1, advertised from 1, ShareGroupDescribeRequest -> ShareGroupDescribeResponse;
    ShareFetch = 78, 1..=2, advertised from 1, ShareFetchRequest -> ShareFetchResponse;
    ShareAcknowledge = 79, 1..=2, advertised from 1, ShareAcknowledgeRequest -> ShareAcknowledgeResponse;
    StreamsGroupHeartbeat = 88, 0..=1, advertised from 0, StreamsGroupHeartbeatRequest -> StreamsGroupHeartbeatResponse;
    StreamsGroupDescribe = 89, 0..=1, advertised from 0, StreamsGroupDescribeRequest -> StreamsGroupDescribeResponse;
    DescribeShareGroupOffsets = 90, 0..=1, advertised from 0, DescribeShareGroupOffsetsRequest -> DescribeShareGroupOffsetsResponse;
    AlterShareGroupOffsets = 91, 0..=0, advertised from 0, AlterShareGroupOffsetsRequest -> AlterShareGroupOffsetsResponse;
    DeleteShareGroupOffsets = 92, 0..=0, advertised from 0, DeleteShareGroupOffsetsRequest -> DeleteShareGroupOffsetsResponse;
    StreamsGroupTopologyDescriptionUpdate = 93, 0..=0, advertised from 0, StreamsGroupTopologyDescriptionUpdateRequest -> StreamsGroupTopologyDescriptionUpdateResponse;
    DraftStreamsGroupHeartbeat = 20088, 0..=0, advertised from 0, DraftStreamsGroupHeartbeatRequest -> DraftStreamsGroupHeartbeatResponse;
    DraftStreamsGroupDescribe = 20089, 0..=0, advertised from 0, DraftStreamsGroupDescribeRequest -> DraftStreamsGroupDescribeResponse;
    StreamsGroupInitialize = 20090, 0..=0, advertised from 0, StreamsGroupInitializeRequest -> StreamsGroupInitializeResponse;
    DescribeGroupsGeneric = 20091, 0..=0, advertised from 0, DescribeGroupsGenericRequest -> DescribeGroupsGenericResponse;
}

/// From here on are the numbers of APIs that have none from Kafka.
const UNSTABLE_FROM: i16 = 20_000;

impl ApiKey {
    /// Whether Kafka has given it no number, so that it is served only where that is wanted.
    #[must_use]
    pub const fn is_unstable(self) -> bool {
        self.code() >= UNSTABLE_FROM
    }
}

/// Which number an API goes by at one server. Kafka's are fixed; the others can be moved, or are not there at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbering {
    unstable_from: Option<i16>,
}

impl Default for Numbering {
    /// All APIs, each by its own number.
    fn default() -> Self {
        Self::new(Some(UNSTABLE_FROM))
    }
}

impl Numbering {
    /// The numbers of a server whose APIs without a number of Kafka's begin here; `None` if it does not serve them.
    #[must_use]
    pub const fn new(unstable_from: Option<i16>) -> Self {
        Self { unstable_from }
    }

    /// The number of an API, if it is served.
    #[must_use]
    pub fn code(self, api: ApiKey) -> Option<i16> {
        self.number(api.code())
    }

    /// The number that an API goes by which has this one here.
    #[must_use]
    pub fn number(self, key: i16) -> Option<i16> {
        if key < UNSTABLE_FROM { Some(key) } else { self.unstable_from?.checked_add(key - UNSTABLE_FROM) }
    }

    /// The API of a number, if it is served.
    #[must_use]
    pub fn api(self, code: i16) -> Option<ApiKey> {
        if let Some(api) = ApiKey::from_code(code).filter(|api| !api.is_unstable()) {
            return Some(api);
        }
        let place = code.checked_sub(self.unstable_from?)?;
        ApiKey::from_code(place.checked_add(UNSTABLE_FROM)?).filter(|api| api.is_unstable())
    }
}

/// A request's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The API key as sent, served or not.
    pub api_key: i16,
    /// The API, if it is served.
    pub api: Option<ApiKey>,
    /// The version as sent, served or not.
    pub version: i16,
    /// What the answer must carry.
    pub correlation_id: i32,
    /// The client's name of itself. Shares the frame's memory.
    pub client_id: Option<StrBytes>,
}

impl Header {
    /// Reads a request's header and returns the body behind it.
    ///
    /// The header of an API or version that is not served is read without tagged fields; its body stays unread.
    ///
    /// # Errors
    /// [`WireError::Malformed`] if the bytes are no header.
    pub fn decode(frame: &Bytes, numbering: Numbering) -> Result<(Self, Bytes), WireError> {
        let (api_key, version) = (leading_i16(frame, 0), leading_i16(frame, 2));
        let api = numbering.api(api_key);
        let flexible =
            api.is_some_and(|api| version >= api.served().0 && version <= api.served().1 && api.is_flexible(version));
        let mut decoder = decoder(frame.clone())?;
        decoder.take_bytes(CORRELATION_ID_AT)?;
        let correlation_id = decoder.read_i32()?;
        // Any negative length is that of no name.
        let client_id = match usize::try_from(decoder.read_i16()?) {
            Ok(len) => Some(client_id(&decoder.take_bytes(len)?)),
            Err(_) => None,
        };
        if flexible {
            decoder.read_tagged_fields()?;
        }
        let body = frame.slice(frame.len() - decoder.remaining()..);
        Ok((Self { api_key, api, version, correlation_id, client_id }, body))
    }
}

/// The `acks` of a Produce request of any version up to ours; `None` if this beginning of its frame does not have them.
pub(crate) fn produce_acks(beginning: &Bytes) -> Option<i16> {
    const TRANSACTIONAL_ID_SINCE: i16 = 3;
    let (Header { version, .. }, body) = Header::decode(beginning, Numbering::default()).ok()?;
    let mut decoder = decoder(body).ok()?;
    if ApiKey::Produce.is_flexible(version) {
        decoder.read_compact_nullable_string().ok()?;
    } else if version >= TRANSACTIONAL_ID_SINCE {
        decoder.read_nullable_string().ok()?;
    }
    decoder.read_i16().ok()
}

/// A client's name of itself. Some send it in an encoding of their own: what is no UTF-8 is replaced, as in Kafka.
fn client_id(bytes: &Bytes) -> StrBytes {
    StrBytes::try_from(bytes.clone()).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned().into())
}

/// The number at `at`; 0 in a frame that is too short, which the real decoding then refuses.
fn leading_i16(frame: &[u8], at: usize) -> i16 {
    frame.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| i16::from_be_bytes(*bytes))
}

/// API key and version are before it.
const CORRELATION_ID_AT: usize = 4;
/// A frame's length comes first.
const PREFIX_BYTES: usize = 4;
/// Most answers fit into this.
const FRAME_BYTES_USUAL: usize = 256;

/// Frames beyond this are never decoded; `socket.request.max.bytes` is checked before and is usually far lower.
const FRAME_BYTES_MAX: usize = i32::MAX as usize;

/// An element may be one byte on the wire, dozens in memory and hundreds in its answer. This is 20 times `max.partitions`.
const REQUEST_LIST_LEN_MAX: usize = 2_000_000;

pub(super) fn decoder(bytes: Bytes) -> Result<Decoder, WireError> {
    decoder_of_lists(bytes, usize::MAX)
}

fn decoder_of_lists(bytes: Bytes, list_len_max: usize) -> Result<Decoder, WireError> {
    let mut limits = DecodeLimits::default();
    limits.max_frame_bytes = FRAME_BYTES_MAX;
    limits.max_bytes_bytes = bytes.len();
    limits.max_string_bytes = bytes.len();
    limits.max_tag_bytes = bytes.len();
    limits.max_total_tag_bytes = bytes.len();
    limits.max_array_elements = bytes.len().min(list_len_max);
    Ok(Decoder::new(bytes, limits)?)
}

fn response_header_version(api: ApiKey, version: i16) -> ApiVersion {
    // ApiVersions must be readable by a client that does not yet know what the server speaks.
    ApiVersion::new(i16::from(api != ApiKey::ApiVersions && api.is_flexible(version)))
}

fn frame<H: KafkaEncode, B: KafkaEncode>(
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
    out.reserve(FRAME_BYTES_USUAL);
    let written = write_frame(header, header_version, body, ApiVersion::new(version), out);
    if written.is_err() {
        out.truncate(start);
    }
    Ok(written?)
}

/// The length is filled in behind: measuring a message first costs nearly as much as writing it.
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
