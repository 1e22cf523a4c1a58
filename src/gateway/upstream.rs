//! Startup checks of the options, the upstream cluster and the journal. They run before the gateway fences another one.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::types::CollectMap;
use streamkeeper_client::{Admin, AdminError, AdminOptions};
use streamkeeper_protocol::messages::ApiVersionsRequest;
use streamkeeper_protocol::{ApiKey, message};

use super::{GatewayError, Options, journal, ports};

/// The timeout of one operation, including retries. The upstream cluster takes 10 to 20 s to fail over from a dead
/// broker.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of one request. It must exceed the initial rebalance delay of a join, 3 s by default.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum API versions that the gateway requires.
const REQUIRED_APIS: &[(ApiKey, i16)] = &[
    (ApiKey::InitProducerId, 3),
    (ApiKey::AddPartitionsToTxn, 0),
    (ApiKey::EndTxn, 0),
    (ApiKey::JoinGroup, 5),
    (ApiKey::SyncGroup, 3),
    (ApiKey::Heartbeat, 3),
    (ApiKey::LeaveGroup, 3),
    (ApiKey::OffsetCommit, 7),
    (ApiKey::TxnOffsetCommit, 3),
    (ApiKey::DescribeGroups, 3),
    (ApiKey::ListGroups, 4),
    (ApiKey::Metadata, 7),
    (ApiKey::CreateTopics, 4),
];

/// An upstream cluster that has passed the startup checks.
pub(super) struct Upstream {
    pub(super) admin: Admin,
    pub(super) versions: Versions,
}

/// The highest version of each API that the upstream cluster supports.
#[derive(Clone)]
pub(super) struct Versions(BTreeMap<i16, i16>);

impl Versions {
    /// Returns `version`, capped at the upstream cluster's highest version. Returns -1 if the API is unsupported.
    pub(super) fn at_most(&self, api: ApiKey, version: i16) -> i16 {
        self.0.get(&api.code()).map_or(-1, |newest| version.min(*newest))
    }
}

/// The options of the gateway's own client, whose `client.id` ends in `suffix`.
pub(super) fn admin_options(suffix: &str) -> AdminOptions {
    AdminOptions {
        client_id: format!("streamkeeper-gateway-{suffix}"),
        timeout: OPERATION_TIMEOUT,
        request_timeout: REQUEST_TIMEOUT,
        retry_backoff: Duration::from_millis(2),
        retry_backoff_max: Duration::from_millis(500),
        ..AdminOptions::default()
    }
}

fn unreachable(error: AdminError) -> GatewayError {
    GatewayError::cannot("reach the upstream cluster (--upstream)")(error)
}

impl Upstream {
    pub(super) async fn check(options: &Options) -> Result<Self, GatewayError> {
        ports::check_listen_host(options).await?;
        let admin_options = admin_options(&options.advertised_host);
        let on_retry = |error: &AdminError| tracing::warn!("{error}; trying again for {OPERATION_TIMEOUT:?}");
        let connecting =
            Admin::connect_reporting(&options.upstream, admin_options, options.own_security.clone(), on_retry);
        let mut admin = connecting.await.map_err(unreachable)?;

        let versions = check_versions(&mut admin).await?;
        // Check that every broker's local port is in range.
        for id in admin.nodes().keys() {
            ports::port_of(options, *id)?;
        }
        journal::prepare(&mut admin, options).await?;
        Ok(Self { admin: admin.fork(), versions })
    }
}

/// Returns the upstream cluster's API versions. Fails unless they include [`REQUIRED_APIS`].
async fn check_versions(admin: &mut Admin) -> Result<Versions, GatewayError> {
    let request = message!(ApiVersionsRequest {
        client_software_name: "streamkeeper".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
    });
    let supported_apis = admin.send_to_any(&request).await.map_err(unreachable)?.api_keys;
    let versions = Versions(supported_apis.iter().map(|api| (api.api_key, api.max_version)).collect_map());

    let mut missing = Vec::new();
    for &(api, version) in REQUIRED_APIS {
        if versions.at_most(api, version) < version {
            missing.push(format!("{} version {version}", api.name()));
        }
    }
    if missing.is_empty() { Ok(versions) } else { Err(GatewayError::Unsupported(missing.join(", "))) }
}
