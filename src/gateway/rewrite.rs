//! Rewrites broker addresses and API versions in the upstream cluster's responses.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::broker_addresses::{BrokerAddress, broker_addresses};
use streamkeeper_client::frames::{PREFIX_BYTES, invalid, starts_without_error};
use streamkeeper_protocol::messages::ApiVersionsResponse;
use streamkeeper_protocol::messages::api_versions_response::ApiVersion;
use streamkeeper_protocol::{ApiKey, Response, WireError, message};

use super::active::ActiveGateway;
use super::{handlers, listeners};

/// The APIs that the gateway advertises in all the versions it implements, whatever the upstream cluster supports.
const LOCAL_APIS: [ApiKey; 4] = [
    ApiKey::ListGroups,
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::StreamsGroupDescribe,
    ApiKey::StreamsGroupTopologyDescriptionUpdate,
];

/// The highest version of `api` that the gateway accepts.
pub(super) fn max_version(api: ApiKey) -> i16 {
    match api {
        // Later versions put broker addresses after the records, so the response could not be streamed.
        ApiKey::Fetch => 15,
        // Later versions identify topics by id, and the gateway only knows the ids of topics that appear in a topology.
        ApiKey::OffsetCommit => 9,
        ApiKey::TxnOffsetCommit => 5,
        // The gateway must decode the messages that it rewrites or handles, so it accepts only versions it implements.
        _ if applies(api, i16::MAX) || handlers::has_handler(api) => api.served().1,
        _ => i16::MAX,
    }
}

/// Whether a response of this API and version may need rewriting.
pub(super) fn applies(api: ApiKey, version: i16) -> bool {
    match api {
        ApiKey::ApiVersions | ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::DescribeCluster => true,
        ApiKey::Produce => version >= 10,
        ApiKey::ShareFetch | ApiKey::ShareAcknowledge => version >= 1,
        _ => false,
    }
}

/// The `UNSUPPORTED_VERSION` response to an `ApiVersions` request that is too new. The client retries with an older
/// version.
pub(super) fn unsupported_version(correlation_id: i32) -> Result<Bytes, WireError> {
    let response = message!(ApiVersionsResponse {
        error_code: ErrorCode::UnsupportedVersion.code(),
        api_keys: vec![supported_versions(ApiKey::ApiVersions)],
    });
    Response::from(response).encode(0, correlation_id)
}

/// Rewrites a response frame. Broker ids are unchanged, because clients send the broker id they expect (KIP-1242).
pub(super) async fn rewrite_response(
    gateway: &Arc<ActiveGateway>,
    api: ApiKey,
    version: i16,
    frame: Bytes,
) -> io::Result<Bytes> {
    let body = frame.slice(PREFIX_BYTES..);
    // Forward an `ApiVersions` error without decoding it, because its version may differ from the request's.
    if api == ApiKey::ApiVersions && !starts_without_error(&body) {
        return Ok(frame);
    }

    let (correlation_id, mut response) = Response::decode(api, version, body).map_err(invalid)?;
    let mut is_changed = false;
    if let Response::ApiVersions(versions) = &mut response {
        rewrite_api_versions(&mut versions.api_keys);
        is_changed = true;
    }
    for BrokerAddress { id, host, port } in broker_addresses(&mut response) {
        // If the port cannot be opened, advertise port 0, which makes only this broker unreachable. Advertising the
        // broker's real address would let clients bypass the gateway.
        *port = match listeners::open_for_broker(gateway, id, host, *port).await {
            Ok(local_port) => local_port.into(),
            Err(error) => {
                tracing::error!("{error}");
                0
            }
        };
        *host = gateway.options.advertised_host.as_str().into();
        is_changed = true;
    }
    if is_changed { response.encode(version, correlation_id).map_err(invalid) } else { Ok(frame) }
}

fn rewrite_api_versions(apis: &mut Vec<ApiVersion>) {
    for mut listed in std::mem::take(apis) {
        if let Some(api) = ApiKey::from_code(listed.api_key) {
            listed.max_version = listed.max_version.min(max_version(api));
            let has_version = listed.min_version <= listed.max_version;
            if !has_version || LOCAL_APIS.contains(&api) || api.is_unstable() {
                continue;
            }
        }
        apis.push(listed);
    }
    apis.extend(LOCAL_APIS.map(supported_versions));
    apis.sort_by_key(|listed| listed.api_key);
}

fn supported_versions(api: ApiKey) -> ApiVersion {
    let (min, max) = api.served();
    message!(ApiVersion { api_key: api.code(), min_version: min, max_version: max })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apis_that_streamkeeper_does_not_implement_are_forwarded_in_any_version() {
        for key in [34, 38, 39, 40, 41, 64, 80, 81, 83, 84, 85, 86, 87, 94] {
            let api = ApiKey::from_code(key).unwrap();
            assert!(!handlers::has_handler(api) && !applies(api, 0) && max_version(api) == i16::MAX, "{api:?}");
            let upstream = message!(ApiVersion { api_key: key, max_version: 9 });
            let mut listed = vec![upstream.clone()];
            rewrite_api_versions(&mut listed);
            assert!(listed.contains(&upstream), "{api:?}");
        }
    }
}
