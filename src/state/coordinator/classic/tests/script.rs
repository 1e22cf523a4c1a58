//! A small scripting language for scenario tests of one classic group. Each line is a command, and `#` starts a
//! comment.
//!
//! ```text
//! topic in 2                  creates topic `in` with 2 partitions
//! J A                         A sends JoinGroup with its member id, or without one if it has none or `new` is given
//!                             (options: v= type= instance= protocols=range:x,sticky:y session= timeout= as=ID)
//! S A A:one B:two             A sends SyncGroup with the given assignments, if any (options: v= gen= type= protocol=)
//! H A                         A sends Heartbeat (options: gen= instance=)
//! L A B                       A and B leave in one request; `instance=i1` removes a static member (option: v=)
//! commit A in                 A commits an offset for partition 0; `-` is the empty member id (options: v= gen=)
//! forget in                   sends OffsetDelete for the topic
//! offsets                     prints the number of committed offsets
//! describe / list / delete / explain
//! streams                     a streams member joins with the same group id; `streams gone` makes it leave
//! wait 1500                   advances the clock by 1500 ms
//! restart                     restarts the coordinator, discarding its soft state
//! ```
//!
//! The output shows member names in place of member ids. The response to a parked request appears after the command
//! that completes it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use expect_test::Expect;
use streamkeeper_base::types::{CollectMap, ErrorCode, GroupId};
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest, StreamsGroupHeartbeatRequest,
    SyncGroupRequest, offset_commit_request, offset_delete_request, streams_group_heartbeat_request,
};
use streamkeeper_protocol::{Response, StrBytes, message};

use crate::coordinator::harness::{Harness, InputResult, config};
use crate::coordinator::{Details, GroupLabel, Input, classic};
use crate::{ReplyTo, RequestContext};

/// Runs a script with no initial rebalance delay.
pub(super) fn check(script: &str, expected: &Expect) {
    check_with(&[("group.initial.rebalance.delay.ms", "0")], script, expected);
}

/// Runs a script with the given broker settings.
pub(super) fn check_with(settings: &[(&str, &str)], script: &str, expected: &Expect) {
    let mut runner = Script {
        harness: Harness::new(config(settings)),
        member_ids: BTreeMap::new(),
        generations: BTreeMap::new(),
        pending_requests: BTreeMap::new(),
        out: String::new(),
    };
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        runner.command(line);
        check_invariants(&runner.harness);
    }
    expected.assert_eq(&runner.out);
}

/// Checks that the group's soft state is consistent with its stored record and with the per-state group counts.
pub(super) fn check_invariants(harness: &Harness) {
    harness.check();
    let group = harness.soft.classic.get("g");
    let stored = harness.coordinator.classic_group("g").and_then(|group| group.metadata.as_ref());
    match group {
        Some(group) if group.state == classic::ClassicGroupState::Stable => {
            assert_eq!(Some(&group.to_record()), stored);
        }
        Some(_) => assert!(stored.is_some(), "a live group must have a record"),
        None => assert!(stored.is_none_or(|stored| stored.members.is_empty()), "stored members must be live"),
    }
    for state in classic::ClassicGroupState::ALL {
        let expected_count = usize::from(group.is_some_and(|group| group.state == *state));
        assert_eq!(harness.soft.classic.count_in_state(*state), expected_count, "{state:?}");
    }
}

struct Script {
    harness: Harness,
    /// Maps member names to member ids.
    member_ids: BTreeMap<String, String>,
    /// The generation that each member last received.
    generations: BTreeMap<String, i32>,
    /// The sender and API version of each request that has no response yet.
    pending_requests: BTreeMap<ReplyTo, (String, i16)>,
    out: String,
}

/// A parsed command line: `key=value` options and positional words.
struct Words<'a> {
    positional: Vec<&'a str>,
    options: BTreeMap<&'a str, &'a str>,
}

impl<'a> Words<'a> {
    fn parse(line: &'a str) -> Self {
        let line = line.split('#').next().unwrap_or_default();
        let (options, positional): (Vec<_>, Vec<_>) = line.split_whitespace().partition(|word| word.contains('='));
        Self { positional, options: options.into_iter().filter_map(|word| word.split_once('=')).collect_map() }
    }

    fn text(&self, key: &str, default: &'a str) -> &'a str {
        self.options.get(key).copied().unwrap_or(default)
    }

    fn number<N: std::str::FromStr>(&self, key: &str, default: N) -> N {
        self.options.get(key).map_or(default, |value| value.parse().unwrap_or_else(|_| panic!("{key}={value}")))
    }
}

impl Script {
    fn command(&mut self, line: &str) {
        let words = Words::parse(line);
        let Some((command, rest)) = words.positional.split_first() else { return };
        writeln!(self.out, "> {line}").unwrap();
        let argument = rest.first().copied().unwrap_or_default();
        match *command {
            "topic" => self.harness.create_topic(argument, rest[1].parse().unwrap()),
            "J" => self.join(argument, &words),
            "S" => self.sync(argument, &words),
            "H" => {
                let request = message!(HeartbeatRequest {
                    group_id: "g".into(),
                    generation_id: words.number("gen", self.generation(argument)),
                    member_id: self.member_id(argument),
                    group_instance_id: words.options.get("instance").map(|id| (*id).into()),
                });
                self.send(argument, 4, request, Input::Heartbeat);
            }
            "L" => self.leave(rest, &words),
            "commit" => self.commit(argument, rest[1], &words),
            "forget" => {
                let partition = message!(offset_delete_request::OffsetDeleteRequestPartition { partition_index: 0 });
                let topic = message!(offset_delete_request::OffsetDeleteRequestTopic {
                    name: argument.into(),
                    partitions: vec![partition],
                });
                let request = message!(OffsetDeleteRequest { group_id: "g".into(), topics: vec![topic] });
                self.send("forget", 0, request, Input::OffsetDelete);
            }
            "describe" => {
                let request = message!(DescribeGroupsRequest { groups: vec!["g".into()] });
                self.send("group", words.number("v", 6), request, Input::describe);
            }
            "list" => self.send("group", 5, ListGroupsRequest::default(), Input::ListGroups),
            "delete" => {
                let request = message!(DeleteGroupsRequest { groups_names: vec!["g".into()] });
                self.send("group", 2, request, Input::DeleteGroups);
            }
            "explain" => self.explain(),
            "offsets" => {
                let count = self.harness.coordinator.groups.get("g").map_or(0, |group| group.offsets.len());
                writeln!(self.out, "{count}").unwrap();
            }
            "streams" => self.streams(if argument == "gone" { -1 } else { 0 }),
            "wait" => {
                for (_, result) in self.harness.advance_ms(argument.parse().unwrap()) {
                    self.print_replies(result);
                }
            }
            "restart" => {
                self.pending_requests.clear();
                self.harness.restart();
            }
            other => panic!("no such command: {other}"),
        }
        if *command != "wait" {
            // Fire the timers that are already due.
            for (_, result) in self.harness.advance_ms(0) {
                self.print_replies(result);
            }
        }
    }

    fn explain(&mut self) {
        let Harness { coordinator, soft, env, .. } = &self.harness;
        let group = coordinator.explain(soft, env, &GroupId::from("g"), &[]).0.unwrap();
        let (GroupLabel::Classic(state), Details::Classic(classic)) = (group.stats.label, &group.details) else {
            panic!("{group:?}")
        };
        let (joined, members) = (classic.joined_count, group.members.len());
        let mut waits: Vec<String> = group.waits.iter().map(|wait| format!("{wait:?}")).collect();
        for member in &group.members {
            waits.extend(member.waits.iter().map(|wait| format!("{:?}: {wait:?}", member.id)));
        }
        let text = format!("{state:?}, {joined} of {members} joined, waits for [{}]", waits.join(", "));
        writeln!(self.out, "{}", self.replace_ids_with_names(text)).unwrap();
    }

    /// Returns the id of the named member, or the name itself if that member has never received an id.
    fn member_id(&self, member_name: &str) -> StrBytes {
        self.member_ids.get(member_name).map_or(member_name, String::as_str).into()
    }

    fn generation(&self, member_name: &str) -> i32 {
        self.generations.get(member_name).copied().unwrap_or(-1)
    }

    fn join(&mut self, member_name: &str, words: &Words<'_>) {
        let is_new = words.positional.contains(&"new") || !self.member_ids.contains_key(member_name);
        let member_id = if is_new { "".into() } else { self.member_id(member_name) };
        let protocol = |text: &str| {
            let (name, metadata) = text.split_once(':').unwrap_or((text, "x"));
            message!(JoinGroupRequestProtocol { name: name.into(), metadata: metadata.as_bytes().to_vec().into() })
        };
        let protocols = words.text("protocols", "range:x").split(',').filter(|text| !text.is_empty());
        let request = message!(JoinGroupRequest {
            group_id: "g".into(),
            session_timeout_ms: words.number("session", 10_000),
            rebalance_timeout_ms: words.number("timeout", 30_000),
            member_id: words.options.get("as").map_or(member_id, |id| (*id).into()),
            group_instance_id: words.options.get("instance").map(|id| (*id).into()),
            protocol_type: words.text("type", "test").into(),
            protocols: protocols.map(protocol).collect(),
        });
        self.send(member_name, words.number("v", 9), request, Input::JoinGroup);
    }

    fn sync(&mut self, member_name: &str, words: &Words<'_>) {
        let assignment_pairs = words.positional.iter().filter_map(|word| word.split_once(':'));
        let assignments = assignment_pairs.map(|(member, bytes)| {
            message!(SyncGroupRequestAssignment {
                member_id: self.member_id(member),
                assignment: bytes.as_bytes().to_vec().into(),
            })
        });
        let version = words.number("v", 5);
        let request = message!(SyncGroupRequest {
            group_id: "g".into(),
            generation_id: words.number("gen", self.generation(member_name)),
            member_id: self.member_id(member_name),
            protocol_type: (version >= 5).then(|| words.text("type", "test").into()),
            protocol_name: (version >= 5).then(|| words.text("protocol", "range").into()),
            assignments: assignments.collect(),
        });
        self.send(member_name, version, request, Input::SyncGroup);
    }

    fn leave(&mut self, leaving: &[&str], words: &Words<'_>) {
        let version = words.number("v", 5);
        let identity = |member_name: &&str| message!(MemberIdentity { member_id: self.member_id(member_name) });
        let mut members: Vec<_> = leaving.iter().map(identity).collect();
        let instance = words.options.get("instance");
        members.extend(instance.map(|id| message!(MemberIdentity { group_instance_id: Some((*id).into()) })));
        let mut request = message!(LeaveGroupRequest { group_id: "g".into() });
        if version < 3 {
            request.member_id = members.remove(0).member_id;
        } else {
            request.members = members;
        }
        self.send("leave", version, request, Input::LeaveGroup);
    }

    fn commit(&mut self, member_name: &str, topic: &str, words: &Words<'_>) {
        let partition =
            message!(offset_commit_request::OffsetCommitRequestPartition { partition_index: 0, committed_offset: 1 });
        let topic = message!(offset_commit_request::OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![partition]
        });
        let request = message!(OffsetCommitRequest {
            group_id: "g".into(),
            generation_id_or_member_epoch: words.number("gen", self.generation(member_name)),
            member_id: if member_name == "-" { "".into() } else { self.member_id(member_name) },
            topics: vec![topic],
        });
        self.send(member_name, words.number("v", 9), request, Input::OffsetCommit);
    }

    fn streams(&mut self, epoch: i32) {
        let mut request = message!(StreamsGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "s1".into(),
            member_epoch: epoch,
            rebalance_timeout_ms: 30_000,
        });
        if epoch == 0 {
            let subtopology = message!(streams_group_heartbeat_request::Subtopology {
                subtopology_id: "0".into(),
                source_topics: vec!["in".into()],
            });
            request.topology =
                Some(message!(streams_group_heartbeat_request::Topology { subtopologies: vec![subtopology] }));
            request.active_tasks = Some(Vec::new());
            request.standby_tasks = Some(Vec::new());
            request.warmup_tasks = Some(Vec::new());
        }
        self.send("streams", 1, request, Input::StreamsGroupHeartbeat);
    }

    fn send<R>(&mut self, member_name: &str, version: i16, request: R, input: impl FnOnce(RequestContext<R>) -> Input) {
        let (to, result) = self.harness.send(version, request, input);
        self.pending_requests.insert(to, (member_name.to_owned(), version));
        self.print_replies(result);
    }

    /// Records the member ids that `JoinGroup` responses return, then prints every reply.
    fn print_replies(&mut self, result: InputResult) {
        for (to, response) in &result.replies {
            let has_member_id = |code| code == ErrorCode::None.code() || code == ErrorCode::MemberIdRequired.code();
            if let Response::JoinGroup(joined) = response
                && has_member_id(joined.error_code)
            {
                self.member_ids.insert(self.pending_requests[to].0.clone(), joined.member_id.to_string());
            }
        }
        for (to, response) in result.replies {
            let (member_name, version) =
                self.pending_requests.remove(&to).expect("each request gets exactly one response");
            response.encode(version, 0).expect("the response must encode in the request's version");
            let text = self.format_response(&member_name, &response);
            let text = self.replace_ids_with_names(text);
            writeln!(self.out, "{member_name}: {text}").unwrap();
        }
    }

    fn replace_ids_with_names(&self, mut text: String) -> String {
        for (name, id) in &self.member_ids {
            text = text.replace(id.as_str(), name);
        }
        text
    }

    fn format_response(&mut self, member_name: &str, response: &Response) -> String {
        match response {
            Response::JoinGroup(joined) => self.format_join(member_name, joined),
            Response::SyncGroup(synced) if synced.error_code == 0 => {
                format!("has \"{}\"", String::from_utf8_lossy(&synced.assignment))
            }
            Response::SyncGroup(synced) => error_name(synced.error_code),
            Response::Heartbeat(heartbeat) => error_name(heartbeat.error_code),
            Response::LeaveGroup(leave_response) => {
                let members =
                    leave_response.members.iter().map(|member| error_name(member.error_code)).collect::<Vec<_>>();
                format!("{} [{}]", error_name(leave_response.error_code), members.join(", "))
            }
            Response::OffsetCommit(committed) => error_name(committed.topics[0].partitions[0].error_code),
            Response::OffsetDelete(deleted) if deleted.error_code != 0 => error_name(deleted.error_code),
            Response::OffsetDelete(deleted) => error_name(deleted.topics[0].partitions[0].error_code),
            Response::StreamsGroupHeartbeat(heartbeat) => error_name(heartbeat.error_code),
            Response::DeleteGroups(deleted) => error_name(deleted.results[0].error_code),
            Response::ListGroups(listed) => {
                let group_texts = listed
                    .groups
                    .iter()
                    .map(|group| format!("{} {:?} {}", group.group_type, &*group.protocol_type, group.group_state));
                group_texts.collect::<Vec<_>>().join(", ")
            }
            Response::DescribeGroups(described) => {
                let group = &described.groups[0];
                let mut text = format!("{} {:?} {:?}", group.group_state, &*group.protocol_type, &*group.protocol_data);
                for member in &group.members {
                    let metadata = &member.member_metadata;
                    let assignment = &member.member_assignment;
                    let metadata_text = String::from_utf8_lossy(metadata);
                    let assignment_text = String::from_utf8_lossy(assignment);
                    write!(text, ", {} {metadata_text:?} {assignment_text:?}", member.member_id).unwrap();
                }
                text
            }
            other => panic!("{other:?}"),
        }
    }

    /// Formats a `JoinGroup` response and records the member's new generation.
    fn format_join(&mut self, member_name: &str, joined: &JoinGroupResponse) -> String {
        if joined.error_code != 0 {
            return error_name(joined.error_code);
        }
        self.generations.insert(member_name.to_owned(), joined.generation_id);
        let members = joined
            .members
            .iter()
            .map(|member| format!(" {}:{}", member.member_id, String::from_utf8_lossy(&member.metadata)));
        let skip = if joined.skip_assignment { ", nothing to assign" } else { "" };
        format!(
            "generation {} {} led by {}{}{skip}",
            joined.generation_id,
            joined.protocol_name.as_deref().unwrap_or("-"),
            joined.leader,
            members.collect::<String>()
        )
    }
}

fn error_name(code: i16) -> String {
    ErrorCode::from_code(code).expect("a known code").name().to_owned()
}
