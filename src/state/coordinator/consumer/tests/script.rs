//! A scripting language for scenario tests. Each line is one command, and `#` starts a comment.
//!
//! ```text
//! topic in 2                   creates a topic; `topic in gone` deletes it, `topic in +3` expands it to 3
//! config KEY=VALUE             sets a group config
//! J A names=in                 A joins; options: regex= instance= rack= assignor= timeout= v=
//! H A 2 own=in:0,1;other:0     A heartbeats at epoch 2 and owns these partitions; `own=` for none
//! L A                          A leaves; `L A -2 instance=i1` leaves temporarily
//! wait 1500                    advances the clock by 1500 ms and prints the fenced members
//! describe                     prints the group and each member's current and target assignment
//! commit A 2 in:0              validates A's commit of partition 0 at epoch 2; options: v= txn
//! fetch A 2                    validates A's offset fetch at epoch 2
//! assign                       completes the offloaded assignments
//! restart                      restarts the coordinator, which loses its soft state
//! ```
//!
//! A heartbeat prints the member epoch and the assignment, or `-` if the response has no assignment.

use std::fmt::Write as _;

use expect_test::Expect;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, TopicId};
use streamkeeper_protocol::messages::consumer_group_describe_response::{Assignment, Member};
use streamkeeper_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use streamkeeper_protocol::{Response, message, topic_id, wire_uuid};

use crate::coordinator::consumer::ConsumerGroup;
use crate::coordinator::harness::{Harness, config};
use crate::coordinator::members::offset_rules::Committer;
use crate::coordinator::{Assignors, GroupKind, Input, Record};

const GROUP: &str = "g";

/// Runs a script with the assignment interval set to 0, and compares its output with `expected`.
pub(super) fn check(script: &str, expected: &Expect) {
    check_with(&[], script, expected);
}

/// Like `check`, with additional broker settings.
pub(super) fn check_with(settings: &[(&str, &str)], script: &str, expected: &Expect) {
    let mut config = config(&[("group.consumer.assignment.interval.ms", "0")]);
    for (name, value) in settings {
        config.set(name, value).unwrap().unwrap();
    }
    let mut runner = Script::new(config);
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let response = runner.command(line);
        runner.harness.check();
        let _ = writeln!(runner.out, "{line}{}{response}", if response.is_empty() { "" } else { " => " });
    }
    expected.assert_eq(&runner.out);
}

/// Runs a script and returns the final state for inspection.
pub(super) fn run(script: &str) -> Script {
    let mut runner = Script::new(config(&[("group.consumer.assignment.interval.ms", "0")]));
    for line in script.lines().map(str::trim) {
        runner.command(line);
    }
    runner
}

pub(super) struct Script {
    pub(super) harness: Harness,
    out: String,
}

impl Script {
    pub(super) fn new(config: Config) -> Self {
        Self { harness: Harness::new(config), out: String::new() }
    }

    pub(super) fn command(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["topic", name, "gone"] => self.harness.delete_topic(name),
            ["topic", name, count] => match count.strip_prefix('+') {
                Some(count) => self.harness.grow_topic(name, count.parse().unwrap()),
                None => self.harness.create_topic(name, count.parse().unwrap()),
            },
            ["config", setting] => {
                let (key, value) = setting.split_once('=').unwrap();
                self.harness.set_group_config(GROUP, key, value);
            }
            ["J", member, ref fields @ ..] => {
                let mut request = message!(ConsumerGroupHeartbeatRequest {
                    rebalance_timeout_ms: 30_000,
                    topic_partitions: Some(Vec::new()),
                });
                request.member_id = if member == "-" { "".into() } else { member.into() };
                return self.heartbeat(request, fields);
            }
            ["H", member, epoch, ref fields @ ..] => {
                let epoch = epoch.parse().unwrap();
                let request = message!(ConsumerGroupHeartbeatRequest { member_id: member.into(), member_epoch: epoch });
                return self.heartbeat(request, fields);
            }
            ["L", member, ref fields @ ..] => {
                let epoch = if fields.contains(&"-2") { -2 } else { -1 };
                let request = message!(ConsumerGroupHeartbeatRequest { member_id: member.into(), member_epoch: epoch });
                return self.heartbeat(request, fields);
            }
            ["wait", ms] => return self.wait(ms.parse().unwrap()),
            ["describe"] => return self.describe(),
            ["commit", member, epoch, ref fields @ ..] => return self.commit(member, epoch.parse().unwrap(), fields),
            ["fetch", member, epoch] => {
                let member = (member != "-").then_some(member);
                return result_error_name(self.group().validate_offset_fetch(member, epoch.parse().unwrap()));
            }
            ["assign"] => {
                self.harness
                    .compute_assignments(|task| task.input.clone().compute(&task.assignor, &Assignors::default()));
            }
            ["restart"] => self.harness.restart(),
            _ => panic!("unknown command: {line}"),
        }
        String::new()
    }

    pub(super) fn group(&self) -> &ConsumerGroup {
        match self.harness.coordinator.groups.get(GROUP).map(|group| &group.kind) {
            Some(GroupKind::Consumer(group)) => group,
            other => panic!("no consumer group: {other:?}"),
        }
    }

    /// Sends a heartbeat and returns its response.
    pub(super) fn send_heartbeat(
        &mut self,
        version: i16,
        request: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        match self.harness.call(version, request, Input::ConsumerGroupHeartbeat).0 {
            Response::ConsumerGroupHeartbeat(response) => *response,
            other => panic!("{other:?}"),
        }
    }

    fn heartbeat(&mut self, mut request: ConsumerGroupHeartbeatRequest, fields: &[&str]) -> String {
        request.group_id = GROUP.into();
        let mut version = 1;
        for (key, value) in fields.iter().filter_map(|field| field.split_once('=')) {
            match key {
                "v" => version = value.parse().unwrap(),
                "names" => {
                    let names = value.split(',').filter(|name| !name.is_empty());
                    request.subscribed_topic_names = Some(names.map(Into::into).collect());
                }
                "regex" => request.subscribed_topic_regex = Some(value.into()),
                "instance" => request.instance_id = Some(value.into()),
                "rack" => request.rack_id = Some(value.into()),
                "assignor" => request.server_assignor = Some(value.into()),
                "timeout" => request.rebalance_timeout_ms = value.parse().unwrap(),
                "group" => request.group_id = value.into(),
                "own" if value == "null" => request.topic_partitions = None,
                "own" => request.topic_partitions = Some(self.parse_partitions(value)),
                _ => panic!("unknown field: {key}"),
            }
        }
        let response = self.send_heartbeat(version, request);
        if response.error_code != 0 {
            let message = response.error_message.as_deref().unwrap_or_default();
            return format!("{} {message}", error_name(response.error_code)).trim_end().to_owned();
        }
        let assignment = response.assignment.map_or_else(
            || "-".to_owned(),
            |assignment| {
                let topics = assignment.topic_partitions;
                self.format_partitions(topics.into_iter().map(|topic| (topic_id(topic.topic_id), topic.partitions)))
            },
        );
        format!("{} {assignment}", response.member_epoch)
    }

    /// Parses partitions written as `in:0,1;other:0`.
    fn parse_partitions(&self, text: &str) -> Vec<TopicPartitions> {
        let parse_topic = |text: &str| {
            let (topic, partitions) = text.split_once(':').unwrap();
            let id = self.harness.env.image.topic(topic).unwrap().id;
            let partitions = partitions.split(',').map(|partition| partition.parse().unwrap()).collect();
            message!(TopicPartitions { topic_id: wire_uuid(id), partitions: partitions })
        };
        text.split(';').filter(|text| !text.is_empty()).map(parse_topic).collect()
    }

    fn format_partitions(&self, topics: impl Iterator<Item = (TopicId, Vec<i32>)>) -> String {
        let image = &self.harness.env.image;
        let topics = topics.map(|(id, partitions)| {
            let partitions: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("{}:{}", image.topic_name(id).map_or("?", |name| name), partitions.join(","))
        });
        format!("[{}]", topics.collect::<Vec<_>>().join(";"))
    }

    fn wait(&mut self, ms: i64) -> String {
        let results = self.harness.advance_ms(ms);
        let records = results.iter().flat_map(|(_, result)| &result.records);
        let fenced = records.filter_map(|record| match record {
            Record::ConsumerGroupMemberMetadata { member, value: None, .. } => Some(format!("{member} is fenced")),
            _ => None,
        });
        fenced.collect::<Vec<_>>().join(", ")
    }

    /// Formats the group as `STATE GROUP_EPOCH/ASSIGNMENT_EPOCH ASSIGNOR` and each member as
    /// `ID EPOCH CURRENT of TARGET`.
    fn describe(&mut self) -> String {
        let request = message!(ConsumerGroupDescribeRequest { group_ids: vec![GROUP.into()] });
        let Response::ConsumerGroupDescribe(response) = self.harness.call(1, request, Input::describe).0 else {
            panic!("expected a ConsumerGroupDescribe response")
        };
        let group = &response.groups[0];
        if group.error_code != 0 {
            return error_name(group.error_code).to_owned();
        }
        let format_assignment = |assignment: &Assignment| {
            let topics = assignment.topic_partitions.iter();
            self.format_partitions(topics.map(|topic| (topic_id(topic.topic_id), topic.partitions.clone())))
        };
        let format_member = |member: &Member| {
            let current = format_assignment(&member.assignment);
            let target = format_assignment(&member.target_assignment);
            format!("\n  {} {} {current} of {target}", member.member_id, member.member_epoch)
        };
        let state = &group.group_state;
        let epoch = group.group_epoch;
        let assignment_epoch = group.assignment_epoch;
        let members: String = group.members.iter().map(format_member).collect();
        format!("{state} {epoch}/{assignment_epoch} {}{members}", group.assignor_name)
    }

    fn commit(&self, member: &str, epoch: i32, fields: &[&str]) -> String {
        let version = fields.iter().find_map(|word| word.strip_prefix("v=")).map_or(9, |v| v.parse().unwrap());
        let member = if member == "-" { "" } else { member };
        let partitions = fields
            .iter()
            .filter_map(|word| word.split_once(':'))
            .map(|(topic, partition)| (self.harness.env.image.topic(topic).unwrap().id, partition.parse().unwrap()));
        let is_transactional = fields.contains(&"txn");
        let committer = Committer { member_id: member, instance_id: None, epoch, version, is_transactional };
        result_error_name(self.group().validate_offset_commit(&committer, partitions))
    }
}

fn result_error_name(result: Result<(), crate::coordinator::GroupError>) -> String {
    result.map_or_else(|error| error.code.name(), |()| "NONE").to_owned()
}

fn error_name(code: i16) -> &'static str {
    ErrorCode::from_code(code).map_or("?", ErrorCode::name)
}
