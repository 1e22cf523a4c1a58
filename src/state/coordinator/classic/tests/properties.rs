//! A randomized test in which members join, leave, crash and return while the broker restarts. It checks that all
//! members of a generation agree on its leader and protocol, that no parked request is lost, and that every member gets
//! its assignment once the faults stop.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, Rng, seeds};
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper_protocol::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use streamkeeper_protocol::{Response, message};

use super::script::check_invariants;
use crate::coordinator::Input;
use crate::coordinator::classic::LiveGroup;
use crate::coordinator::harness::{Harness, InputResult, config};
use crate::{ReplyTo, RequestContext};

const CLIENTS: usize = 5;
/// Each client's protocols, in order of preference. All offer `range`, so no join is rejected, but the selected
/// protocol changes with the membership.
const PROTOCOLS: [&[&str]; CLIENTS] = [
    &["sticky", "range"],
    &["range", "sticky"],
    &["roundrobin", "sticky", "range"],
    &["sticky", "roundrobin", "range"],
    &["roundrobin", "range"],
];
const SESSION_TIMEOUT_MS: i32 = 10_000;
const REBALANCE_TIMEOUT_MS: i32 = 15_000;

/// The request that a client sends next.
#[derive(Clone, Debug, PartialEq)]
enum NextRequest {
    Join,
    Sync { assignees: Vec<String> },
    Heartbeat,
}

/// A simulated client that reacts to responses as a real one does.
#[derive(Clone, Debug)]
struct Client {
    instance_id: Option<String>,
    member_id: String,
    generation: i32,
    protocol: String,
    assignment: Option<String>,
    next: NextRequest,
    in_flight: Option<ReplyTo>,
    is_running: bool,
}

struct Simulation {
    harness: Harness,
    rng: Rng,
    clients: Vec<Client>,
    /// The leader and protocol of each generation, taken from its first `JoinGroup` response.
    generations: BTreeMap<i32, (String, String)>,
    verbose: bool,
}

#[test]
fn members_agree_on_each_generation_and_converge_after_faults() {
    seeds::for_each(300, |seed, verbose| {
        let mut simulation = Simulation::new(seed, verbose);
        for _ in 0..200 {
            simulation.step();
            simulation.check_consistency();
        }
        simulation.converge()
    });
}

impl Simulation {
    fn new(seed: u64, verbose: bool) -> Self {
        let mut rng = Rng::from_seed(seed);
        let delay = ["0", "3000"][usize::from(rng.below(2) == 0)];
        let harness = Harness::new(config(&[("group.initial.rebalance.delay.ms", delay)]));
        let client = |index: usize| Client {
            instance_id: (index < 2).then(|| format!("i{index}")),
            member_id: String::new(),
            generation: -1,
            protocol: String::new(),
            assignment: None,
            next: NextRequest::Join,
            in_flight: None,
            is_running: index == 0,
        };
        let clients = (0..CLIENTS).map(client).collect();
        Self { harness, rng, clients, generations: BTreeMap::new(), verbose }
    }

    fn step(&mut self) {
        let index = usize::try_from(self.rng.below(CLIENTS as u64)).unwrap();
        match self.rng.below(100) {
            0..65 => self.send_next_request(index),
            65..85 => {
                let ms = [1, 100, 3_000, 9_000][usize::try_from(self.rng.below(4)).unwrap()];
                self.advance(ms);
            }
            85..90 => self.start_or_kill(index),
            90..94 => self.leave(index),
            94..97 => {
                // The client's request times out, so it will retry.
                self.clients[index].in_flight = None;
            }
            _ => {
                self.harness.restart();
                // Generations that never became stable were not stored, so their numbers are reused.
                let stored = self.harness.coordinator.classic_group("g").and_then(|group| group.metadata.as_ref());
                let generation = stored.map_or(0, |stored| stored.generation);
                self.generations.retain(|number, _| *number <= generation);
                self.clients.iter_mut().for_each(|client| client.in_flight = None);
            }
        }
    }

    fn start_or_kill(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.is_running = !client.is_running;
        // A killed process loses its state.
        client.member_id.clear();
        client.assignment = None;
        client.next = NextRequest::Join;
        client.in_flight = None;
    }

    fn leave(&mut self, index: usize) {
        let client = self.clients[index].clone();
        if !client.is_running || client.member_id.is_empty() {
            return;
        }
        let member = message!(MemberIdentity {
            member_id: client.member_id.as_str().into(),
            group_instance_id: client.instance_id.as_deref().map(Into::into),
        });
        self.send(
            None,
            5,
            message!(LeaveGroupRequest { group_id: "g".into(), members: vec![member] }),
            Input::LeaveGroup,
        );
        self.start_or_kill(index);
    }

    fn send_next_request(&mut self, index: usize) {
        let client = self.clients[index].clone();
        if !client.is_running || client.in_flight.is_some() {
            return;
        }
        match client.next {
            NextRequest::Join => {
                let protocol = |name: &str| {
                    message!(JoinGroupRequestProtocol { name: name.into(), metadata: b"meta".to_vec().into() })
                };
                let request = message!(JoinGroupRequest {
                    group_id: "g".into(),
                    session_timeout_ms: SESSION_TIMEOUT_MS,
                    rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
                    member_id: client.member_id.as_str().into(),
                    group_instance_id: client.instance_id.as_deref().map(Into::into),
                    protocol_type: "consumer".into(),
                    protocols: PROTOCOLS[index].iter().copied().map(protocol).collect(),
                });
                self.send(Some(index), 9, request, Input::JoinGroup);
            }
            NextRequest::Sync { assignees } => {
                let assignment = |member: String| {
                    let bytes = format!("{} {member}", client.generation);
                    message!(SyncGroupRequestAssignment {
                        member_id: member.into(),
                        assignment: bytes.into_bytes().into()
                    })
                };
                let request = message!(SyncGroupRequest {
                    group_id: "g".into(),
                    generation_id: client.generation,
                    member_id: client.member_id.as_str().into(),
                    group_instance_id: client.instance_id.as_deref().map(Into::into),
                    protocol_type: Some("consumer".into()),
                    protocol_name: Some(client.protocol.as_str().into()),
                    assignments: assignees.into_iter().map(assignment).collect(),
                });
                self.send(Some(index), 5, request, Input::SyncGroup);
            }
            NextRequest::Heartbeat => {
                let request = message!(HeartbeatRequest {
                    group_id: "g".into(),
                    generation_id: client.generation,
                    member_id: client.member_id.as_str().into(),
                    group_instance_id: client.instance_id.as_deref().map(Into::into),
                });
                self.send(Some(index), 4, request, Input::Heartbeat);
            }
        }
    }

    fn send<R>(
        &mut self,
        index: Option<usize>,
        version: i16,
        request: R,
        input: impl FnOnce(RequestContext<R>) -> Input,
    ) {
        let (to, result) = self.harness.send(version, request, input);
        if let Some(index) = index {
            self.clients[index].in_flight = Some(to);
        }
        self.deliver_replies(result);
        self.advance(0);
    }

    fn advance(&mut self, ms: i64) {
        for (_, result) in self.harness.advance_ms(ms) {
            self.deliver_replies(result);
        }
    }

    fn deliver_replies(&mut self, result: InputResult) {
        for (to, response) in result.replies {
            if self.verbose {
                println!("{to:?} {response:?}");
            }
            let Some(index) = self.clients.iter().position(|client| client.in_flight == Some(to)) else { continue };
            self.clients[index].in_flight = None;
            self.handle_response(index, response);
        }
    }

    fn handle_response(&mut self, index: usize, response: Response) {
        let client = &mut self.clients[index];
        let code = match &response {
            Response::JoinGroup(join_response) => join_response.error_code,
            Response::SyncGroup(sync_response) => sync_response.error_code,
            Response::Heartbeat(heartbeat) => heartbeat.error_code,
            other => panic!("{other:?}"),
        };
        match (ErrorCode::from_code(code).unwrap(), response) {
            (ErrorCode::None, Response::JoinGroup(join_response)) => {
                client.protocol = join_response.protocol_name.unwrap().to_string();
                assert!(PROTOCOLS[index].contains(&client.protocol.as_str()), "{client:?} did not offer its protocol");
                let actual = (join_response.leader.to_string(), client.protocol.clone());
                client.member_id = join_response.member_id.to_string();
                client.generation = join_response.generation_id;
                let has_to_assign = *join_response.leader == *join_response.member_id && !join_response.skip_assignment;
                assert!(
                    join_response.skip_assignment || has_to_assign != join_response.members.is_empty(),
                    "only the leader receives the member list"
                );
                let assignees = join_response.members.iter().map(|member| member.member_id.to_string());
                let assignees = if has_to_assign { assignees.collect() } else { Vec::new() };
                client.next = NextRequest::Sync { assignees };
                // A static leader gets a new member id when it rejoins, so the leader id can change within a
                // generation. Static member ids start with their instance id, `i0` or `i1`.
                let expected = self.generations.entry(join_response.generation_id).or_insert_with(|| actual.clone());
                assert!(
                    expected.0 == actual.0 || actual.0.starts_with('i') || expected.0.starts_with('i'),
                    "{expected:?} and {actual:?}"
                );
                assert_eq!(actual.1, expected.1, "the protocol of generation {}", client.generation);
            }
            (ErrorCode::None, Response::SyncGroup(sync_response)) => {
                client.assignment = Some(String::from_utf8(sync_response.assignment.to_vec()).unwrap());
                client.next = NextRequest::Heartbeat;
                let generation = client.assignment.as_ref().unwrap().split(' ').next().unwrap();
                assert!(generation.is_empty() || generation == client.generation.to_string(), "stale assignment");
            }
            (ErrorCode::None, _) => {}
            (ErrorCode::MemberIdRequired, Response::JoinGroup(join_response)) => {
                client.member_id = join_response.member_id.to_string();
            }
            // A real client would exit when fenced and then be restarted. The simulated one rejoins directly.
            (ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId, _) => {
                client.member_id.clear();
                client.next = NextRequest::Join;
            }
            (ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration, _) => client.next = NextRequest::Join,
            (code, response) => panic!("{code:?}: {response:?}"),
        }
    }

    /// Checks the coordinator's invariants, and that every request still in flight is parked in the group.
    fn check_consistency(&self) {
        check_invariants(&self.harness);
        let parked: Vec<ReplyTo> =
            self.harness.soft.classic.get("g").into_iter().flat_map(LiveGroup::waiting_callers).collect();
        for client in self.clients.iter().filter(|client| client.in_flight.is_some()) {
            assert!(parked.contains(&client.in_flight.unwrap()), "the request of {client:?} is not parked");
        }
    }

    /// Runs without faults until all running clients are in the same generation and have their assignments. Returns the
    /// elapsed time in milliseconds.
    fn converge(&mut self) -> i64 {
        let start = self.harness.env.now.0;
        self.clients[0].is_running = true;
        // Allow more than five minutes, the time it takes to expire a new member whose client has died.
        for _ in 0..500 {
            for index in 0..CLIENTS {
                self.send_next_request(index);
            }
            self.advance(1_000);
            self.check_consistency();
            if self.has_converged() {
                return self.harness.env.now.0 - start;
            }
        }
        panic!("did not converge: {:#?}\n{:#?}", self.clients, self.harness.soft.classic.get("g"));
    }

    fn has_converged(&self) -> bool {
        let Some(group) = self.harness.soft.classic.get("g") else { return false };
        let running: Vec<_> = self.clients.iter().filter(|client| client.is_running).collect();
        let has_assignment = |client: &&Client| {
            // A static member's assignment may name its previous member id, so match on the instance id prefix.
            let id_prefix = client.instance_id.as_ref().unwrap_or(&client.member_id);
            let expected = format!("{} {id_prefix}", group.generation);
            let assignment = client.assignment.as_deref().unwrap_or_default();
            client.next == NextRequest::Heartbeat
                && client.generation == group.generation
                && assignment.starts_with(&expected)
        };
        group.members().len() == running.len() && running.iter().all(has_assignment)
    }
}
