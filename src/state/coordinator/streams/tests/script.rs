//! A small scripting language for streams group scenarios. Each line is a command, and `#` starts a comment. See
//! `show.rs` for the output format.
//!
//! ```text
//! topic in 2                      creates a topic; `topic in gone` deletes it, `topic in +3` grows it to 3 partitions
//! group NAME                      selects the group for later commands (default: g)
//! config KEY=VALUE                sets a group config
//! topology epoch=0 0: source=in   sets the topology for later joins; `0:` starts a subtopology
//!                                 (options: source= regex= sink= repartition= changelog= copartition=)
//! J A pA                          member A of process pA joins (options: instance= rack= endpoint= tags= timeout= …)
//! H A 2 own=0:0,1                 A heartbeats at epoch 2, owning active tasks 0 and 1 of subtopology 0
//!                                 (a bare `own` reports no tasks; eie= is the endpoint information epoch)
//! L A                             A leaves; `L A -2 instance=i1` is a static member's temporary leave
//! DJ A t1                         A joins with the draft protocol and topology id t1; `-` is an empty id
//! DH A 2                          A heartbeats with the draft protocol; `topology=t1` resends the topology id
//! initialize                      sends the topology in the draft's StreamsGroupInitialize request
//! states                          prints the group's state in the draft, the released protocol and the metrics
//! wait 1500                       advances the clock by 1500 ms
//! assign                          computes the pending offloaded assignments; `fail-assign TEXT` fails them
//! create-topics                   creates the requested internal topics; `fail-topics TEXT` fails their creation
//! describe / list / delete        sends the admin request; `list` takes state= and type=
//! commit A 2 in:0                 validates A's offset commit for in-0 at epoch 2 (options: v= txn)
//! fetch A 2                       validates A's offset fetch at epoch 2
//! restart                         restarts the coordinator, discarding its soft state
//! ```

use std::fmt::Write as _;

use expect_test::Expect;
use streamkeeper_base::config::Config;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{
    Endpoint, KeyValue, TaskIds, TaskOffset, Topology,
};
use streamkeeper_protocol::messages::{
    DeleteGroupsRequest, ListGroupsRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
};
use streamkeeper_protocol::{Response, StrBytes, message};

use super::show;
use crate::coordinator::harness::{Harness, config};
use crate::coordinator::members::offset_rules::Committer;
use crate::coordinator::streams::assignor::built_in;
pub(crate) use crate::coordinator::streams::test_support::parse_topology;
use crate::coordinator::{AssignmentTask, Assignors, Computed, Input};

/// Runs a script with the settings of the Kafka traces: `sticky`, no initial rebalance delay and no assignment interval.
pub(super) fn check(script: &str, expected: Expect) {
    Script::new().run(script, &expected);
}

/// Like `check`, but also prints the records that each command writes.
pub(super) fn check_records(script: &str, expected: Expect) {
    let mut runner = Script::new();
    runner.shows_records = true;
    runner.run(script, &expected);
}

/// The script interpreter.
pub(super) struct Script {
    pub(super) harness: Harness,
    pub(super) shows_records: bool,
    /// Whether to compare the stored records with the in-memory state after each command.
    pub(super) checks_store: bool,
    pub(super) group: String,
    pub(super) topology: Topology,
    pub(super) out: String,
}

impl Script {
    pub(super) fn new() -> Self {
        Self::with_config(config(&[
            ("group.streams.assignors", "sticky,highly_available"),
            ("group.streams.initial.rebalance.delay.ms", "0"),
            ("group.streams.assignment.interval.ms", "0"),
            ("group.streams.min.session.timeout.ms", "1000"),
            ("group.streams.min.heartbeat.interval.ms", "500"),
        ]))
    }

    pub(super) fn with_config(config: Config) -> Self {
        let topology = parse_topology(&["0:", "source=in"]);
        let harness = Harness::new(config);
        Self { harness, shows_records: false, checks_store: true, group: "g".to_owned(), topology, out: String::new() }
    }

    pub(super) fn run(mut self, script: &str, expected: &Expect) {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            self.command(line);
        }
        expected.assert_eq(&self.out);
    }

    /// Runs one command and returns what it printed.
    pub(super) fn command(&mut self, line: &str) -> &str {
        let start = self.out.len();
        let line = line.split('#').next().unwrap_or_default().trim();
        if line.is_empty() {
            return "";
        }
        let mut words = line.split_whitespace();
        let verb = words.next().unwrap();
        let words: Vec<&str> = words.collect();
        let is_quiet = matches!(verb, "topic" | "config" | "topology" | "group");
        if !is_quiet {
            writeln!(self.out, "{line}").unwrap();
        }
        match verb {
            "group" => words[0].clone_into(&mut self.group),
            "topic" => self.topic(words[0], words[1]),
            "config" => {
                let (key, value) = words[0].split_once('=').unwrap();
                let group = self.group.clone();
                self.harness.set_group_config(&group, key, value);
            }
            "topology" => self.topology = parse_topology(&words),
            "J" => self.heartbeat(words[0], 0, &words[1..]),
            "H" => self.heartbeat(words[0], words[1].parse().unwrap(), &words[2..]),
            "L" => {
                let epoch = words.get(1).and_then(|epoch| epoch.parse().ok()).unwrap_or(-1);
                self.heartbeat(words[0], epoch, words.get(1..).unwrap_or_default());
            }
            "DJ" => self.draft_heartbeat(words[0], 0, Some(words[1]), &words[2..]),
            "DH" => {
                let topology_id = words.iter().find_map(|word| word.strip_prefix("topology="));
                let words: Vec<&str> = words.iter().filter(|word| !word.starts_with("topology=")).copied().collect();
                self.draft_heartbeat(words[0], words[1].parse().unwrap(), topology_id, &words[2..]);
            }
            "initialize" => self.initialize(),
            "states" => self.print_states(),
            "wait" => self.wait(words[0].parse().unwrap()),
            "create-topics" => self.harness.create_internal_topics(),
            "assign" => self.assign(|task| {
                // `sticky` stands in for a custom assignor.
                let name = built_in(&task.assignor).map_or("sticky", |assignor| assignor.name());
                task.input.clone().compute(name, &Assignors::default())
            }),
            "fail-assign" => self.assign(|_| Err(words.join(" "))),
            "fail-topics" => self.fail_topics(&words.join(" ")),
            "describe" => self.describe(),
            "list" => self.list(&words),
            "delete" => self.delete(&words),
            "commit" => self.validate_commit(&words),
            "fetch" => self.validate_fetch(&words),
            "restart" => self.harness.restart(),
            other => panic!("no such command: {other}"),
        }
        if self.checks_store {
            self.harness.check();
        }
        &self.out[start..]
    }

    pub(super) fn print(&mut self, line: &str) {
        writeln!(self.out, "  {line}").unwrap();
    }

    fn topic(&mut self, name: &str, argument: &str) {
        if argument == "gone" {
            self.harness.delete_topic(name);
        } else if let Some(count) = argument.strip_prefix('+') {
            self.harness.grow_topic(name, count.parse().unwrap());
        } else {
            self.harness.create_topic(name, argument.parse().unwrap());
        }
    }

    /// Builds the API version and request for a join, heartbeat or leave command.
    pub(super) fn request(&self, member: &str, epoch: i32, words: &[&str]) -> (i16, StreamsGroupHeartbeatRequest) {
        let mut request = message!(StreamsGroupHeartbeatRequest {
            group_id: self.group.as_str().into(),
            member_id: member.into(),
            member_epoch: epoch,
            endpoint_information_epoch: 0,
            rebalance_timeout_ms: -1,
        });
        if epoch == 0 {
            request.endpoint_information_epoch = -1;
            request.rebalance_timeout_ms = 10_000;
            request.topology = Some(self.topology.clone());
            report_owned_tasks(&mut request);
        }
        let mut version = 1;
        for word in words {
            match word.split_once('=') {
                None if *word == "own" => report_owned_tasks(&mut request),
                None if *word == "shutdown" => request.shutdown_application = true,
                None if word.parse::<i32>().is_ok() => {}
                None => request.process_id = Some((*word).into()),
                Some(("v", value)) => version = value.parse().unwrap(),
                Some((key, value)) => set_field(&mut request, key, value),
            }
        }
        (version, request)
    }

    fn heartbeat(&mut self, member: &str, epoch: i32, words: &[&str]) {
        let (version, request) = self.request(member, epoch, words);
        let (response, input_result) = self.harness.call(version, request, Input::StreamsGroupHeartbeat);
        let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
        self.print(&show::heartbeat(&response, epoch));
        self.print_records(&input_result.records);
        if self.shows_records {
            for effect in show::effects(&self.harness.effects) {
                self.print(&effect);
            }
        }
    }

    pub(super) fn print_records(&mut self, records: &[crate::coordinator::Record]) {
        if self.shows_records {
            for record in records {
                let line = show::record(record);
                self.print(&format!("+ {line}"));
            }
        }
    }

    fn wait(&mut self, ms: i64) {
        for (key, input_result) in self.harness.advance_ms(ms) {
            if !input_result.records.is_empty() {
                self.print(&show::timer(&key));
                self.print_records(&input_result.records);
            }
        }
    }

    fn assign(&mut self, compute: impl Fn(&AssignmentTask) -> Result<Computed, String>) {
        for input_result in self.harness.compute_assignments(compute) {
            let outcome = if input_result.records.is_empty() { "not applied" } else { "applied" };
            self.print(outcome);
            self.print_records(&input_result.records);
        }
    }

    fn fail_topics(&mut self, text: &str) {
        for effect in std::mem::take(&mut self.harness.effects) {
            let crate::coordinator::Effect::CreateInternalTopics { group, topics } = effect else { continue };
            let outcome = topics.into_iter().map(|topic| (topic.name, Some(text.to_owned()))).collect();
            self.harness.input(Input::InternalTopicsCreated { group, outcome });
        }
    }

    fn describe(&mut self) {
        let request = message!(StreamsGroupDescribeRequest { group_ids: vec![self.group.as_str().into()] });
        let (response, _) = self.harness.call(1, request, Input::describe);
        let Response::StreamsGroupDescribe(response) = response else { panic!("{response:?}") };
        for line in show::described(&response.groups[0]) {
            self.print(&line);
        }
    }

    fn list(&mut self, words: &[&str]) {
        let values = |key: &str| -> Vec<StrBytes> {
            words.iter().filter_map(|word| word.strip_prefix(key)).map(StrBytes::from).collect()
        };
        let request = message!(ListGroupsRequest { states_filter: values("state="), types_filter: values("type=") });
        let (response, _) = self.harness.call(5, request, Input::ListGroups);
        let Response::ListGroups(response) = response else { panic!("{response:?}") };
        for group in &response.groups {
            self.print(&format!(
                "{} {} {} {}",
                group.group_id, group.protocol_type, group.group_state, group.group_type
            ));
        }
    }

    fn delete(&mut self, words: &[&str]) {
        let names = if words.is_empty() { vec![self.group.as_str()] } else { words.to_vec() };
        let request = message!(DeleteGroupsRequest { groups_names: names.into_iter().map(StrBytes::from).collect() });
        let (response, input_result) = self.harness.call(3, request, Input::DeleteGroups);
        let Response::DeleteGroups(response) = response else { panic!("{response:?}") };
        for result in &response.results {
            self.print(&format!("{} {}", result.group_id, show::error_name(result.error_code)));
            assert_eq!(result.error_message, None);
        }
        self.print_records(&input_result.records);
    }

    pub(super) fn streams_group(&self) -> &crate::coordinator::streams::StreamsGroup {
        self.harness.coordinator.streams_group(&self.group).expect("a streams group")
    }

    fn validate_commit(&mut self, words: &[&str]) {
        let version = words.iter().find_map(|word| word.strip_prefix("v=")).map_or(9, |v| v.parse().unwrap());
        let member = if words[0] == "-" { "" } else { words[0] };
        let partitions = words[2..].iter().filter_map(|word| word.split_once(':'));
        let partitions = partitions.map(|(topic, partition)| (topic, partition.parse().unwrap()));
        let is_transactional = words.contains(&"txn");
        let epoch = words[1].parse().unwrap();
        let committer = Committer { member_id: member, instance_id: None, epoch, version, is_transactional };
        let result = self.streams_group().validate_offset_commit(&committer, partitions);
        self.print(result.map_or_else(|error| error.code.name(), |()| "NONE"));
    }

    fn validate_fetch(&mut self, words: &[&str]) {
        let member = match words[0] {
            "null" => None,
            "-" => Some(""),
            member => Some(member),
        };
        let result = self.streams_group().validate_offset_fetch(member, words[1].parse().unwrap());
        self.print(result.map_or_else(|error| error.code.name(), |()| "NONE"));
    }
}

/// Makes all three task lists non-null, as in a request that reports its owned tasks. Null lists become empty.
fn report_owned_tasks(request: &mut StreamsGroupHeartbeatRequest) {
    for tasks in [&mut request.active_tasks, &mut request.standby_tasks, &mut request.warmup_tasks] {
        tasks.get_or_insert_default();
    }
}

fn set_field(request: &mut StreamsGroupHeartbeatRequest, key: &str, value: &str) {
    match key {
        "own" => {
            report_owned_tasks(request);
            request.active_tasks = Some(parse_tasks(value));
        }
        "standby" => {
            report_owned_tasks(request);
            request.standby_tasks = Some(parse_tasks(value));
        }
        "warmup" => {
            report_owned_tasks(request);
            request.warmup_tasks = Some(parse_tasks(value));
        }
        "instance" => request.instance_id = Some(value.into()),
        "rack" => request.rack_id = Some(value.into()),
        "process" => request.process_id = Some(value.into()),
        "timeout" => request.rebalance_timeout_ms = value.parse().unwrap(),
        "eie" => request.endpoint_information_epoch = value.parse().unwrap(),
        "endpoint" => {
            let (host, port) = value.split_once(':').unwrap();
            request.user_endpoint = Some(message!(Endpoint { host: host.into(), port: port.parse().unwrap() }));
        }
        "tags" => {
            let tag = |tag: &str| {
                let (key, value) = tag.split_once(':').unwrap();
                message!(KeyValue { key: key.into(), value: value.into() })
            };
            request.client_tags = Some(value.split(',').map(tag).collect());
        }
        "offsets" => request.task_offsets = Some(parse_offsets(value)),
        "ends" => request.task_end_offsets = Some(parse_offsets(value)),
        other => panic!("no such field: {other}"),
    }
}

/// Parses task ids such as `0:0,1;1:2`: for each subtopology, its id and partitions.
fn parse_tasks(text: &str) -> Vec<TaskIds> {
    let parse = |text: &str| {
        let (id, partitions) = text.split_once(':').unwrap();
        let partitions = partitions.split(',').map(|partition| partition.parse().unwrap()).collect();
        message!(TaskIds { subtopology_id: id.into(), partitions: partitions })
    };
    text.split(';').map(parse).collect()
}

/// Parses task offsets such as `0:0:100;0:1:7`. Each is `subtopology:partition:offset`.
fn parse_offsets(text: &str) -> Vec<TaskOffset> {
    let parse = |text: &str| {
        let parts: Vec<&str> = text.split(':').collect();
        message!(TaskOffset {
            subtopology_id: parts[0].into(),
            partition: parts[1].parse().unwrap(),
            offset: parts[2].parse().unwrap(),
        })
    };
    if text.is_empty() { Vec::new() } else { text.split(';').map(parse).collect() }
}
