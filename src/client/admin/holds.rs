//! Sets and reads the holds on a group, and finds out whether its members obey them.

#![allow(clippy::missing_errors_doc, reason = "not a public API")]

use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::holds::{HOLDS_CONFIG, Holds, Selection};
use streamkeeper_protocol::config_ids::{APPEND, SUBTRACT};
use streamkeeper_protocol::consumer::{COOPERATIVE_ASSIGNOR, subscription};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::incremental_alter_configs_request::AlterableConfig;
use streamkeeper_protocol::messages::{DescribeGroupsRequest, OffsetFetchRequest};

use super::{Admin, AdminError, ConfigResourceType, CoordinatorRoute, GroupDetails, Partitions, TopicPartition, all};

/// The last version of `OffsetFetch` that has one group.
const SINGLE_GROUP_VERSION: i16 = 7;

#[doc(hidden)]
impl Admin {
    /// The group's stored holds, which may have expired.
    pub async fn holds(&mut self, group_id: &str) -> Result<Holds, AdminError> {
        let described = all(self.describe_configs(ConfigResourceType::Group, &[group_id.to_owned()]).await?)?;
        let entry = described.into_values().flatten().find(|entry| &*entry.name == HOLDS_CONFIG);
        Ok(entry.and_then(|entry| entry.value?.parse().ok()).unwrap_or_default())
    }

    pub async fn add_holds(&mut self, group_id: &str, holds: &Holds) -> Result<(), AdminError> {
        self.change_holds(group_id, APPEND, holds).await
    }

    /// Removes holds that [`Admin::holds`] has returned.
    pub async fn remove_holds(&mut self, group_id: &str, holds: &Holds) -> Result<(), AdminError> {
        self.change_holds(group_id, SUBTRACT, holds).await
    }

    async fn change_holds(&mut self, group_id: &str, operation: i8, holds: &Holds) -> Result<(), AdminError> {
        let value = Some(holds.to_string().into());
        let change = message!(AlterableConfig { name: HOLDS_CONFIG.into(), config_operation: operation, value: value });
        self.send_config_changes(ConfigResourceType::Group, group_id, vec![change]).await
    }

    /// The members that may be reading selected partitions. A member of a consumer or streams group is not listed once it
    /// has been told to stop. The group is then not stable until it has.
    pub async fn readers(&mut self, group: &GroupDetails, selection: &Selection) -> Result<Vec<String>, AdminError> {
        let is_selected = |(topic, partitions): (&String, &Vec<i32>)| {
            partitions.iter().any(|partition| selection.contains(topic, *partition))
        };
        let subtopologies = || group.topology.iter().flat_map(|topology| &topology.subtopologies);
        let reads_input = |tasks: &Partitions| {
            subtopologies().filter_map(|it| Some((it, tasks.get(&it.id)?))).any(|(subtopology, partitions)| {
                let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
                subtopology.source_topics.iter().chain(repartitioned).any(|topic| is_selected((topic, partitions)))
            })
        };
        let readers = group.members.iter().filter(|member| {
            member.assignment.iter().any(is_selected)
                || member.streams.as_ref().is_some_and(|streams| reads_input(&streams.tasks.active))
        });
        let mut readers: Vec<String> = readers.map(|member| member.member_id.clone()).collect();

        // A cooperative member lets go only after it has got its new assignment, and then joins again.
        if group.assignor == COOPERATIVE_ASSIGNOR {
            let id = group.group.group_id.as_str();
            let request = message!(DescribeGroupsRequest { groups: vec![id.into()] });
            let route = &mut CoordinatorRoute::to_group(id);
            let described = self.send_to_coordinator(route, (&request, i16::MAX), |response| {
                response.groups.first().map_or(0, |group| group.error_code)
            });
            for member in described.await?.groups.into_iter().flat_map(|group| group.members) {
                // A group that is rebalancing again shows no subscriptions.
                if subscription(&member.member_metadata).is_none_or(|it| it.owned.iter().any(is_selected)) {
                    readers.push(member.member_id.to_string());
                }
            }
        }
        Ok(readers)
    }

    /// A selected partition whose offset an open transaction is about to replace.
    pub async fn pending_offset(
        &mut self,
        group_id: &str,
        selection: &Selection,
    ) -> Result<Option<TopicPartition>, AdminError> {
        let request = message!(OffsetFetchRequest { group_id: group_id.into(), topics: None, require_stable: true });
        let route = &mut CoordinatorRoute::to_group(group_id);
        let response = self.send_to_coordinator(route, (&request, SINGLE_GROUP_VERSION), |it| it.error_code).await?;
        Ok(response.topics.iter().find_map(|topic| {
            let mut pending =
                topic.partitions.iter().filter(|it| it.error_code == ErrorCode::UnstableOffsetCommit.code());
            let found = pending.find(|it| selection.contains(&topic.name, it.partition_index))?;
            Some(TopicPartition::new(&*topic.name, found.partition_index))
        }))
    }
}
