//! The upstream cluster's own streams groups. Such a group belongs to the cluster until it is empty and a member joins through
//! the gateway. The gateway's static membership then converts it to a classic group, which keeps its offsets.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_client::admin::{AdminError, DescribeGroupsOptions, GroupDetails, GroupType};
use streamkeeper_protocol::ApiKey;

use super::active::ActiveGateway;

impl ActiveGateway {
    /// Returns those of `ids` that are streams groups of the upstream cluster, as far as the gateway's user may see them.
    pub(super) async fn native_groups(&self, ids: &[&str]) -> Result<BTreeMap<String, GroupDetails>, ErrorCode> {
        if ids.is_empty() || self.versions.at_most(ApiKey::StreamsGroupDescribe, 0) < 0 {
            return Ok(BTreeMap::new());
        }
        // Fork the client, because a pooled one would cache every group's coordinator.
        let mut admin = self.pool.get().await.admin.fork();
        let described = Box::pin(admin.describe_existing_groups(ids, &DescribeGroupsOptions::default())).await;
        let described = described.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        if described.values().any(|group| matches!(group, Err(AdminError::TimedOut { .. }))) {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let visible = described.into_iter().filter_map(|(id, group)| Some((id, group.ok()?)));
        Ok(visible.filter(|(_, details)| details.group.group_type == GroupType::Streams).collect_map())
    }
}
