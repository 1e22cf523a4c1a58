//! `ApiVersions`: lists the supported APIs, versions and features. Every client sends this request first.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::work::Work;
use streamkeeper_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use streamkeeper_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use streamkeeper_protocol::{ApiKey, Numbering, Response, message};

use crate::context::Context;

/// First version that lists features whose minimum level is 0. Older clients cannot parse such features (KAFKA-17011).
const LEVEL_ZERO_SINCE: i16 = 4;
/// First version whose request has the client's software name and version (KIP-511).
const SOFTWARE_SINCE: i16 = 3;
/// First version whose request can name the cluster and node that the client expects (KIP-1242).
const CLUSTER_SINCE: i16 = 5;

/// The finalized features epoch. It must increase with each release that changes a finalized feature level, so that
/// long-running clients notice the change.
const FEATURES_EPOCH: i64 = 2;

/// A feature, with the levels that Kafka 4.4.0 supports and the level finalized here. As in Kafka, level 0 means
/// disabled and is not listed as finalized.
pub(super) struct Feature {
    pub(super) name: &'static str,
    pub(super) min: i16,
    pub(super) max: i16,
    pub(super) finalized: i16,
}

/// Clients change their behaviour based on the finalized levels, so a level is finalized only if it is fully
/// implemented. For example, `transaction.version` 2 makes a producer run transactions without `AddPartitionsToTxn`.
pub(super) const FEATURES: &[Feature] = &[
    Feature { name: "group.version", min: 0, max: 1, finalized: 1 },
    Feature { name: "kraft.version", min: 0, max: 1, finalized: 0 },
    Feature { name: "metadata.version", min: 7, max: 33, finalized: 33 },
    Feature { name: "share.version", min: 0, max: 2, finalized: 2 },
    Feature { name: "streams.version", min: 0, max: 1, finalized: 1 },
    Feature { name: "transaction.version", min: 0, max: 2, finalized: 2 },
    Feature { name: "eligible.leader.replicas.version", min: 0, max: 1, finalized: 0 },
];

/// Handles a request with a supported version.
pub(crate) fn handle(context: &Context, request: &ApiVersionsRequest) -> Work<ApiVersionsResponse> {
    match check(context, request) {
        Ok(()) => Work::respond(supported_apis(context.version, context.shared.numbering())),
        Err(error) => Work::respond(message!(ApiVersionsResponse { error_code: error.code() })),
    }
}

/// The version 0 response to a request with an unsupported version. It lists only the range of `ApiVersions` itself, so
/// that the client can retry.
pub(crate) fn unsupported() -> Work {
    Work::respond(message!(ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![advertised(ApiKey::ApiVersions, ApiKey::ApiVersions.code())],
    }))
}

/// The version in which to encode a response. It is the request's version, except that [`unsupported`] is always
/// version 0.
pub(crate) fn response_version(response: &Response, request_version: i16) -> i16 {
    match response {
        Response::ApiVersions(response) if response.error_code == ErrorCode::UnsupportedVersion.code() => 0,
        _ => request_version,
    }
}

fn check(context: &Context, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let is_software_valid = is_valid_software_field(&request.client_software_name)
        && is_valid_software_field(&request.client_software_version);
    if context.version >= SOFTWARE_SINCE && !is_software_valid {
        return Err(ErrorCode::InvalidRequest);
    }
    if context.version < CLUSTER_SINCE {
        return Ok(());
    }
    let image = context.handle().image();
    match (request.cluster_id.as_deref(), request.node_id) {
        (None, -1) => Ok(()),
        // The cluster id and node id must be both set or both unset.
        (None, _) | (Some(_), ..=-1) => Err(ErrorCode::InvalidRequest),
        (Some(cluster_id), node_id) if *cluster_id == *image.cluster_id && node_id == image.node_id => Ok(()),
        (Some(_), _) => Err(ErrorCode::RebootstrapRequired),
    }
}

/// Allows letters, digits, `-` and `.`. The text must start and end with a letter or digit.
fn is_valid_software_field(text: &str) -> bool {
    let is_alphanumeric = |char: char| char.is_ascii_alphanumeric();
    let has_valid_ends = text.starts_with(is_alphanumeric) && text.ends_with(is_alphanumeric);
    has_valid_ends && text.chars().all(|char| is_alphanumeric(char) || char == '-' || char == '.')
}

fn supported_apis(version: i16, numbering: Numbering) -> ApiVersionsResponse {
    let is_shown = |feature: &&Feature| version >= LEVEL_ZERO_SINCE || feature.min > 0;
    let supported = FEATURES.iter().filter(is_shown).map(|feature| {
        message!(SupportedFeatureKey { name: feature.name.into(), min_version: feature.min, max_version: feature.max })
    });
    let finalized = FEATURES.iter().filter(|feature| feature.finalized > 0).map(|feature| {
        message!(FinalizedFeatureKey {
            name: feature.name.into(),
            max_version_level: feature.finalized,
            min_version_level: feature.finalized,
        })
    });
    let keys = ApiKey::ALL.iter().filter_map(|api| numbering.code(*api).map(|code| advertised(*api, code)));
    let mut response = message!(ApiVersionsResponse { api_keys: keys.collect() });
    if version >= SOFTWARE_SINCE {
        response.supported_features = supported.collect();
        response.finalized_features = finalized.collect();
        response.finalized_features_epoch = FEATURES_EPOCH;
    }
    response
}

fn advertised(api: ApiKey, code: i16) -> ApiVersion {
    let (min, max) = api.advertised();
    message!(ApiVersion { api_key: code, min_version: min, max_version: max })
}

#[cfg(test)]
mod tests;
