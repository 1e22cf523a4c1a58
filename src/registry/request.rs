//! The parts of a registry request: path segments, query parameters and the JSON body.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use serde::de::DeserializeOwned;
use serde_json::Value;
use streamkeeper_batch::schema::SCHEMA_BYTES_MAX;
use streamkeeper_cluster::registry::{Deleted, RegistryError, Subject, VersionSelector, without_default_context};
use streamkeeper_http::body::ReceivedBody;
use streamkeeper_http::query::parameter_map;
use streamkeeper_http::responses::percent_decode;
use streamkeeper_platform::budget::Pool;
use streamkeeper_schema::memory;

use super::errors::{self, BAD_REQUEST, INVALID_BODY, INVALID_SUBJECT, INVALID_VERSION, UNSUPPORTED_MEDIA_TYPE};
use super::limits::{BodyMemory, check_parsed_size};

/// Maximum size of a request body. Escaping a schema as a JSON string can double its size.
pub(super) const BODY_BYTES_MAX: usize = 2 * SCHEMA_BYTES_MAX + (1 << 20);
/// Maximum length of a subject or of a reference's name.
pub(super) const NAME_BYTES_MAX: usize = 1024;
pub(super) const NO_CONTEXTS: &str = "schema contexts are not supported, except for the default context";

/// A request that has been received completely.
#[derive(Clone)]
pub(super) struct Call {
    /// HEAD is treated as GET.
    pub(super) method: Method,
    /// The decoded segments of the path. A subject can contain an encoded slash.
    pub(super) segments: Vec<String>,
    /// Unknown parameters are ignored, because clients always send the parameters of newer registries.
    query: BTreeMap<String, String>,
    /// The query as it was sent, for the parameters that can be repeated.
    raw_query: String,
    body: Bytes,
}

impl Call {
    /// Parses the URL, and loads the body into memory from `pool`.
    pub(super) async fn load(head: Parts, body: ReceivedBody, pool: &Pool) -> Result<Self, RegistryError> {
        let segments = head.uri.path().trim_matches('/').split_terminator('/').map(percent_decode);
        let invalid_url = |_| RegistryError::new(BAD_REQUEST, "The URL contains invalid UTF-8");
        let segments = segments.collect::<Result<_, _>>().map_err(invalid_url)?;
        let raw_query = head.uri.query().unwrap_or_default().to_owned();
        let query = parameter_map(&raw_query).map_err(invalid_url)?;

        let memory = BodyMemory::reserve(pool, body.len()).await;
        let body = body.load().map_err(errors::unreadable_body)?;
        if !body.is_empty()
            && let Some(content_type) = head.headers.get(CONTENT_TYPE)
        {
            check_content_type(content_type)?;
        }

        let method = if head.method == Method::HEAD { Method::GET } else { head.method };
        Ok(Self { method, segments, query, raw_query, body: memory.attach(body) })
    }

    /// A POST request without a path or a query, for a body that was received on another listener.
    pub(super) fn with_body(body: Bytes) -> Self {
        Self { method: Method::POST, segments: Vec::new(), query: BTreeMap::new(), raw_query: String::new(), body }
    }

    /// Returns the body's memory to the pool. A handler must do so before it reserves memory for its response.
    pub(super) fn release_body(&mut self) {
        self.body = Bytes::new();
    }

    /// All values of a query parameter, in order.
    pub(super) fn parameters(&self, name: &str) -> Vec<String> {
        // `form_urlencoded` would replace invalid UTF-8, but `load` has rejected such a query.
        let pairs = form_urlencoded::parse(self.raw_query.as_bytes());
        pairs.filter(|(key, _)| key == name).map(|(_, value)| value.into_owned()).collect()
    }

    /// A query parameter, unless it is absent or empty.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn deleted(&self) -> Deleted {
        if self.flag("deletedOnly") {
            Deleted::Only
        } else if self.flag("deleted") {
            Deleted::Included
        } else {
            Deleted::Excluded
        }
    }

    /// Whether the schema in the body may refer to soft-deleted versions. That requires `deleted=true`. Paths that end
    /// in `versions`, such as the registration path, ignore the flag.
    pub(super) fn includes_deleted_references(&self) -> bool {
        self.flag("deleted") && self.segments.last().is_some_and(|segment| segment != "versions")
    }

    /// A subject or a prefix in a query parameter. Empty if the parameter is absent.
    pub(super) fn subject_parameter(&self, name: &str) -> Result<&str, RegistryError> {
        without_context(self.parameter(name).unwrap_or_default())
    }

    /// Applies `offset` and `limit` to a list. A limit below 1 means no limit.
    pub(super) fn page<T, I: Iterator<Item = T>>(
        &self,
        items: I,
    ) -> Result<impl Iterator<Item = T> + use<T, I>, RegistryError> {
        let offset = self.count_parameter("offset")?.unwrap_or(0);
        let limit = match self.count_parameter("limit")? {
            None | Some(0) => usize::MAX,
            Some(limit) => limit,
        };
        Ok(items.skip(offset).take(limit))
    }

    /// A numeric query parameter, unless it is absent or negative.
    fn count_parameter(&self, name: &str) -> Result<Option<usize>, RegistryError> {
        let Some(text) = self.parameter(name) else { return Ok(None) };
        let Ok(number) = text.parse::<i64>() else {
            return Err(RegistryError::new(BAD_REQUEST, format!("Invalid {name} '{text}': expected an integer")));
        };
        Ok(usize::try_from(number).ok())
    }

    pub(super) fn body<T: DeserializeOwned>(&self) -> Result<T, RegistryError> {
        let body = self.body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.body);
        if body.trim_ascii().is_empty() {
            return Err(RegistryError::new(INVALID_BODY, "The request body is empty; send a JSON object"));
        }
        check_parsed_size(memory::of_json_values(body))
            .map_err(|error| RegistryError::too_large(format!("The request is too large: {error}")))?;
        serde_json::from_slice(body).map_err(|error| {
            let code = if error.is_data() { INVALID_BODY } else { BAD_REQUEST };
            RegistryError::new(code, format!("Invalid request body: {error}"))
        })
    }
}

fn check_content_type(header: &HeaderValue) -> Result<(), RegistryError> {
    let content_type = String::from_utf8_lossy(header.as_bytes());
    let lowercase = content_type.to_ascii_lowercase();
    if lowercase.contains("json") || lowercase.contains("octet-stream") {
        return Ok(());
    }
    let message = format!("HTTP 415 Unsupported Media Type {content_type}; send Content-Type: {}", super::CONTENT_TYPE);
    Err(RegistryError::new(UNSUPPORTED_MEDIA_TYPE, message))
}

fn invalid_subject(subject: &str, reason: &str) -> RegistryError {
    let start: String = subject.chars().take(100).collect();
    RegistryError::new(INVALID_SUBJECT, format!("The specified subject '{start}' is not a valid subject: {reason}"))
}

fn without_context(subject: &str) -> Result<&str, RegistryError> {
    let name = without_default_context(subject);
    if name.starts_with(":.") { Err(invalid_subject(subject, NO_CONTEXTS)) } else { Ok(name) }
}

/// Parses the subject of a config or a mode. The default context alone stands for the global setting.
pub(super) fn parse_scope(subject: &str) -> Result<Subject, RegistryError> {
    let name = without_context(subject)?;
    if name.len() > NAME_BYTES_MAX {
        return Err(invalid_subject(subject, &format!("it is longer than {NAME_BYTES_MAX} bytes")));
    }
    if name.chars().any(char::is_control) || ["__GLOBAL", "__EMPTY"].contains(&name) {
        return Err(invalid_subject(subject, "it is reserved or contains a control character"));
    }
    Ok(name.into())
}

pub(super) fn parse_subject(subject: &str) -> Result<Subject, RegistryError> {
    let name = parse_scope(subject)?;
    if name.is_empty() {
        return Err(invalid_subject(subject, "it is empty"));
    }
    Ok(name)
}

pub(super) fn parse_version(text: &str) -> Result<VersionSelector, RegistryError> {
    match text.parse() {
        Ok(number @ 1..) => Ok(VersionSelector::Number(number)),
        Ok(-1) => Ok(VersionSelector::Latest),
        _ if text.eq_ignore_ascii_case("latest") => Ok(VersionSelector::Latest),
        _ => Err(RegistryError::new(
            INVALID_VERSION,
            format!(
                "The specified version '{text}' is not a valid version id. Allowed values are between [1, 2^31-1] and \
                 the string \"latest\""
            ),
        )),
    }
}

/// Fails if any of `fields` has a value, because they request features that this registry lacks. Empty fields are
/// accepted, because clients send those without using the feature.
pub(super) fn reject_unsupported<'a>(
    mut fields: impl Iterator<Item = (&'a String, &'a Value)>,
) -> Result<(), RegistryError> {
    let Some((name, _)) = fields.find(|(_, value)| !is_empty(value)) else { return Ok(()) };
    let message = format!(
        "The field '{name}' is not supported. Check its spelling; this registry has no schema tags or encryption keys"
    );
    Err(RegistryError::new(INVALID_BODY, message))
}

pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
        Value::Bool(true) | Value::Number(_) => false,
    }
}
