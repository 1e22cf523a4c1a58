//! An operator who pauses a running consumer group, sets its offsets and resumes it. The group has one member.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::holds::HOLDS_CONFIG;
use streamkeeper_client::Client;
use streamkeeper_client::admin::ConfigResourceType;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::acknowledged::Acknowledged;
use super::consumer::Consumers;
use super::members::{GroupProtocol, Member};
use super::offsets::{Committer, Offsets};
use super::{ORDERS, ORDERS_PARTITIONS, Worker, WorkerError, check_error, single};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const GROUP: &str = "operated";
const MEMBER: &str = "member-1";
const LOCATION: &str = "the holds of group operated";

pub(super) struct Operator {
    is_paused: Acknowledged<bool>,
    offsets: Offsets,
    protocol: Consumers,
    member: Member,
    /// Whether the member has had partitions since it joined. Its first assignment may be delayed.
    was_assigned: bool,
    /// Whether the last commit belongs to the current pause and membership.
    has_reset: bool,
    rng: WorkloadRng,
}

impl Operator {
    pub(super) fn new(mut rng: WorkloadRng) -> Self {
        Self {
            is_paused: Acknowledged::default(),
            offsets: Offsets::new(GROUP, ORDERS, 0..ORDERS_PARTITIONS, rng.split()),
            protocol: Consumers::default(),
            member: Member::default(),
            was_assigned: false,
            has_reset: false,
            rng,
        }
    }

    /// Pauses or resumes the group. That repeats a request that is in doubt.
    async fn toggle(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let is_paused = !self.is_paused.acked();
        let value = Some(if is_paused { "pause" } else { "" }.into());
        let resource = message!(AlterConfigsResource {
            resource_type: ConfigResourceType::Group as i8,
            resource_name: GROUP.into(),
            configs: vec![message!(AlterableConfig { name: HOLDS_CONFIG.into(), value: value })],
        });
        self.has_reset = false;
        self.is_paused.begin_write(is_paused);
        let response = broker.call(&message!(IncrementalAlterConfigsRequest { resources: vec![resource] }), 1).await?;
        check_error(LOCATION, single(LOCATION, response.responses)?.error_code)?;
        self.is_paused.acknowledge();
        Ok(())
    }

    /// Sends a heartbeat. Returns whether it has changed nothing.
    async fn heartbeat(&mut self, broker: &mut Client) -> Result<bool, WorkerError> {
        let request = self.protocol.heartbeat(GROUP, MEMBER, &self.member);
        let was_in_doubt = std::mem::replace(&mut self.member.is_in_doubt, true);
        let result = self.protocol.read_heartbeat(broker.call(&request, Consumers::HEARTBEAT_VERSION).await?);
        if was_in_doubt && result.error_code == ErrorCode::FencedMemberEpoch.code() {
            self.rejoin();
            return Ok(false);
        }
        check_error(LOCATION, result.error_code)?;
        let partitions = result.partitions.unwrap_or_else(|| self.member.partitions.clone());
        let is_unchanged = (result.epoch, &partitions) == (self.member.epoch, &self.member.partitions);
        self.was_assigned |= !partitions.is_empty();
        self.member = Member { epoch: result.epoch, partitions, ..Member::default() };
        Ok(is_unchanged)
    }

    fn rejoin(&mut self) {
        (self.member, self.was_assigned, self.has_reset) = (Member::default(), false, false);
    }
}

async fn shows_pause(broker: &mut Client) -> Result<bool, WorkerError> {
    let resource_type = ConfigResourceType::Group as i8;
    let keys = Some(vec![HOLDS_CONFIG.into()]);
    let resource = message!(DescribeConfigsResource {
        resource_type: resource_type,
        resource_name: GROUP.into(),
        configuration_keys: keys,
    });
    let response = broker.call(&message!(DescribeConfigsRequest { resources: vec![resource] }), 4).await?;
    let result = single(LOCATION, response.results)?;
    check_error(LOCATION, result.error_code)?;
    Ok(result.configs.iter().any(|config| config.value.as_deref().is_some_and(|value| value.starts_with("pause"))))
}

fn violation(detail: String) -> WorkerError {
    Violation::new(ViolationKind::Lost, LOCATION, detail).into()
}

impl Worker for Operator {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let is_paused = *self.is_paused.acked();
        if is_paused != *self.is_paused.if_applied() || self.rng.one_in(8) {
            return self.toggle(broker).await;
        }
        if !self.heartbeat(broker).await? {
            return Ok(());
        }
        let Member { epoch, partitions, .. } = &self.member;
        if self.was_assigned && partitions.is_empty() != is_paused {
            return Err(violation(format!("the member has the partitions {partitions:?}, and paused is {is_paused}")));
        }
        if self.has_reset {
            broker.call(&self.offsets.late_commit(Committer::Member(MEMBER, *epoch)), 9).await?;
            self.offsets.check(broker).await?;
        }
        if is_paused {
            self.has_reset = true;
            self.offsets.commit(broker, Committer::Admin).await?;
        }
        Ok(())
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check(broker).await?;
        let is_paused = shows_pause(broker).await?;
        self.is_paused.verify(is_paused, PartialEq::eq).map_err(|_| violation(format!("paused is {is_paused}")))?;
        self.heartbeat(broker).await.map(drop)
    }

    fn mark(&mut self) {
        self.offsets.mark();
        self.is_paused.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check_backup(broker).await?;
        Ok(self.is_paused.verify_since_mark(LOCATION, &shows_pause(broker).await?, PartialEq::eq)?)
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.roll_back(broker).await?;
        self.rejoin();
        Ok(self.is_paused.roll_back(LOCATION, shows_pause(broker).await?, PartialEq::eq)?)
    }
}
