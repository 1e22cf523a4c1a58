//! Request headers, and the mapping from their API keys to APIs.

use bytes::Bytes;
use kafka_wire_core::{Decoder, TagOutcome};

use super::frame::decoder;
use super::{ApiKey, UNSTABLE_FROM, WireError};
use crate::StrBytes;

/// The position of the version in a request header, after the API key.
const VERSION_AT: usize = 2;
/// The position of the correlation id in a request header, after the API key and version.
const CORRELATION_ID_AT: usize = 4;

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
        if key < UNSTABLE_FROM {
            return Some(key);
        }
        let first_key = self.unstable_from?;
        first_key.checked_add(key - UNSTABLE_FROM)
    }

    /// The API with this key on this server, if any.
    #[must_use]
    pub fn api(self, code: i16) -> Option<ApiKey> {
        if let Some(api) = ApiKey::from_code(code)
            && !api.is_unstable()
        {
            return Some(api);
        }
        let first_key = self.unstable_from?;
        let index = code.checked_sub(first_key)?;
        let default_key = index.checked_add(UNSTABLE_FROM)?;
        ApiKey::from_code(default_key).filter(|api| api.is_unstable())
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
        let api_key = leading_i16(frame, 0);
        let version = leading_i16(frame, VERSION_AT);
        let api = numbering.api(api_key);
        let is_flexible = api.is_some_and(|api| api.supports(version) && api.is_flexible(version));

        let mut decoder = decoder(frame.clone())?;
        // Skip the API key and the version, which were read above.
        decoder.take_bytes(CORRELATION_ID_AT)?;
        let correlation_id = decoder.read_i32()?;
        // Any negative length means null.
        let client_id = match usize::try_from(decoder.read_i16()?) {
            Ok(len) => Some(client_id(&decoder.take_bytes(len)?)),
            Err(_) => None,
        };
        if is_flexible {
            skip_tagged_fields(&mut decoder)?;
        }
        let body = frame.slice(frame.len() - decoder.remaining()..);
        Ok((Self { api_key, api, version, correlation_id, client_id }, body))
    }
}

/// Reads `acks` from the start of a `Produce` frame, even if its version is too old to be supported. Returns `None` if
/// `prefix` is too short or malformed.
#[doc(hidden)]
pub fn produce_acks(prefix: &Bytes) -> Option<i16> {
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

/// Skips tagged fields without storing them.
fn skip_tagged_fields(decoder: &mut Decoder) -> Result<(), kafka_wire_core::DecodeError> {
    decoder.read_tagged_fields_with(|_, field| field.take_bytes(field.remaining()).map(|_| TagOutcome::Decoded))?;
    Ok(())
}
