//! Writes the frames of messages (length prefix, header and body), and creates the decoders for them.

use bytes::{Bytes, BytesMut};
use kafka_wire::RequestHeader;
use kafka_wire_core::{ApiVersion, BufferTarget, DecodeLimits, Decoder, EncodeError, Encoder, KafkaEncode};

use super::{ApiKey, WireError};
use crate::message;

/// The size of a frame's length prefix.
const PREFIX_BYTES: usize = 4;
/// Initial buffer capacity, enough for most responses.
const INITIAL_FRAME_CAPACITY: usize = 256;

/// Maximum size of a frame to decode. `socket.request.max.bytes` is checked first and is usually far lower.
const FRAME_BYTES_MAX: usize = i32::MAX as usize;

/// Maximum length of a string in a request. Flexible versions can encode longer ones, but Kafka rejects those.
const REQUEST_STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Encodes a message's body. It is a trait object so that the framing is not compiled again for each message type.
type EncodeBody<'a> = &'a dyn Fn(&mut Encoder<BufferTarget<'_>>) -> Result<(), EncodeError>;

pub(crate) fn decoder(bytes: Bytes) -> Result<Decoder, WireError> {
    let string_bytes_max = bytes.len();
    decoder_with(bytes, string_bytes_max)
}

pub(super) fn request_decoder(body: Bytes) -> Result<Decoder, WireError> {
    decoder_with(body, REQUEST_STRING_BYTES_MAX)
}

fn decoder_with(bytes: Bytes, string_bytes_max: usize) -> Result<Decoder, WireError> {
    let mut limits = DecodeLimits::default();
    limits.max_frame_bytes = FRAME_BYTES_MAX;
    limits.max_bytes_bytes = bytes.len();
    limits.max_string_bytes = string_bytes_max;
    limits.max_tag_bytes = bytes.len();
    limits.max_total_tag_bytes = bytes.len();
    limits.max_array_elements = bytes.len();
    Ok(Decoder::new(bytes, limits)?)
}

/// Encodes a complete request frame. `is_flexible` says whether the request has tagged fields.
pub(super) fn request_frame(
    api_key: i16,
    version: i16,
    is_flexible: bool,
    correlation_id: i32,
    client_id: Option<&str>,
    encode_body: EncodeBody<'_>,
) -> Result<Bytes, WireError> {
    let header = message!(RequestHeader {
        request_api_key: api_key,
        request_api_version: version,
        correlation_id: correlation_id,
        client_id: client_id.map(Into::into),
    });
    let header_version = ApiVersion::new(if is_flexible { 2 } else { 1 });
    let mut bytes = BytesMut::new();
    append_frame(&header, header_version, &mut bytes, encode_body)?;
    Ok(bytes.freeze())
}

pub(super) fn response_header_version(api: ApiKey, version: i16) -> ApiVersion {
    // `ApiVersions` always uses header version 0, because the client does not yet know the server's versions.
    let has_tags = api != ApiKey::ApiVersions && api.is_flexible(version);
    ApiVersion::new(i16::from(has_tags))
}

pub(super) fn append_frame(
    header: &impl KafkaEncode,
    header_version: ApiVersion,
    out: &mut BytesMut,
    encode_body: EncodeBody<'_>,
) -> Result<(), WireError> {
    let start = out.len();
    out.reserve(INITIAL_FRAME_CAPACITY);
    let result = write_frame(header, header_version, out, encode_body);
    if result.is_err() {
        out.truncate(start);
    }
    Ok(result?)
}

/// Appends a frame to `out`. The length prefix is filled in last, because computing a message's size in advance costs
/// nearly as much as encoding it.
fn write_frame(
    header: &impl KafkaEncode,
    header_version: ApiVersion,
    out: &mut BytesMut,
    encode_body: EncodeBody<'_>,
) -> Result<(), EncodeError> {
    let start = out.len();
    out.extend_from_slice(&[0; PREFIX_BYTES]);
    let mut encoder = Encoder::new(out);
    header.encode(&mut encoder, header_version)?;
    encode_body(&mut encoder)?;
    let bytes = encoder.len();
    let len = i32::try_from(bytes).map_err(|_| EncodeError::FrameTooLarge { bytes })?;
    if let Some(prefix) = out.get_mut(start..).and_then(<[u8]>::first_chunk_mut::<PREFIX_BYTES>) {
        *prefix = len.to_be_bytes();
    }
    Ok(())
}
