//! Ends the skip of a record once its group has committed a later offset, or the record is gone. Ends the move of a task
//! once its process has left.

use std::time::Duration;

use streamkeeper_base::types::holds::{Action, HOLDS_CONFIG, Hold, Holds};
use streamkeeper_base::types::{GroupId, TopicPartition};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::IncrementalAlterConfigsRequest;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_runtime::Unavailable;
use streamkeeper_state::RequestContext;
use streamkeeper_state::metadata::{self, SUBTRACT, config_resource};

use crate::{Call, Handle, Input};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(handle: &Handle) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let image = handle.image();
        for (group_id, holds) in image.holds.iter() {
            if holds.actions().any(|action| matches!(action, Action::Skip(_) | Action::Move(_))) {
                // The next check tries again.
                let _ = end_passed(handle, group_id, holds.0.clone()).await;
            }
        }
    }
}

async fn end_passed(handle: &Handle, group_id: &GroupId, mut holds: Vec<Hold>) -> Result<(), Unavailable> {
    let image = handle.image();
    let group = handle.call(|to| Call::explain(to, group_id.clone())).await?;
    holds.retain(|Hold { action, until, .. }| {
        let skip = match action {
            Action::Pause(_) | Action::Drain(_) => return false,
            Action::Move(task) => {
                let mut members = group.iter().filter_map(|group| group.streams()).flat_map(|group| &group.members);
                return !members.any(|member| member.metadata.process_id.as_str() == task.process_id);
            }
            Action::Skip(skip) => skip,
        };
        let partition = TopicPartition { topic_id: skip.topic_id, partition: skip.partition };
        let mut positions = group.iter().flat_map(|group| group.stats.positions());
        let position = positions.find(|(topic, it)| topic.id == skip.topic_id && it.partition == skip.partition);
        group.is_none()
            || position.is_some_and(|(_, position)| position.offset > Some(skip.offset))
            || until.is_some_and(|until| until <= handle.wall())
            || !image.has_partition(partition)
            || handle.logs().get_or_empty(partition).bounds().log_start.0 > skip.offset
    });
    if holds.is_empty() {
        return Ok(());
    }

    let value = Some(Holds(holds).to_string().into());
    let change = message!(AlterableConfig { name: HOLDS_CONFIG.into(), config_operation: SUBTRACT, value: value });
    let resource = message!(AlterConfigsResource {
        resource_type: config_resource::GROUP,
        resource_name: group_id.as_str().into(),
        configs: vec![change],
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
    let input = |to| metadata::Input::IncrementalAlterConfigs(RequestContext::internal(to, 1, request));
    handle.call(|to| Call::request(Input::Metadata(input(to)))).await.map(drop)
}
