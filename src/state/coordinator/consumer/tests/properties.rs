//! Randomized property test in which members join, leave, time out and lose responses, topics change, and the broker
//! restarts. In some runs, assignments are offloaded and arrive late.
//!
//! It checks that no partition has two owners, epochs never decrease, the stored records reproduce the in-memory state,
//! and every subscribed partition has an owner once the group converges.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, Rng, TopicId, seeds};
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper_protocol::{message, topic_id, wire_uuid};

use super::script::Script;
use crate::coordinator::consumer::{ConsumerGroupState, Partitions};
use crate::coordinator::harness::config;

const MEMBERS: u64 = 5;
const STEPS: usize = 150;
const TOPICS: [&str; 4] = ["a1", "a2", "b1", "b2"];

/// A model of Kafka's consumer. It reads only its assigned partitions and reports them in its heartbeats.
#[derive(Clone, Debug, Default)]
struct Client {
    id: String,
    instance: Option<String>,
    epoch: i32,
    /// The partitions that the client is reading.
    owned: Partitions,
    /// An assignment that the client has received but not yet applied.
    pending: Option<Partitions>,
    names: Option<Vec<&'static str>>,
    pattern: Option<&'static str>,
    is_member: bool,
}

struct World {
    script: Script,
    rng: Rng,
    clients: Vec<Client>,
    group_epoch: i32,
}

impl World {
    fn new(seed: u64) -> Self {
        let interval = ["0", "1000"][usize::try_from(seed % 2).unwrap()];
        let mut script = Script::new(config(&[("group.consumer.assignment.interval.ms", interval)]));
        if seed.is_multiple_of(3) {
            script.harness.env.limits.inline_subscriptions = 3;
        }
        script.harness.create_topic("a1", 3);
        script.harness.create_topic("b1", 2);
        let clients = (0..MEMBERS).map(|number| Client {
            id: format!("m{number}"),
            instance: (number == 0).then(|| "i0".to_owned()),
            ..Client::default()
        });
        Self { script, rng: Rng::from_seed(seed), clients: clients.collect(), group_epoch: 0 }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.rng.below(choices.len() as u64)).unwrap()]
    }

    fn step(&mut self) {
        let index = usize::try_from(self.rng.below(MEMBERS)).unwrap();
        match self.rng.below(40) {
            0 => self.leave(index),
            1 => self.change_topics(),
            2 => {
                self.script.harness.effects.clear();
                self.script.harness.restart();
            }
            3 => self.subscribe(index),
            4 => {
                let ms = self.pick(&[100, 20_000, 46_000]);
                self.script.harness.advance_ms(ms);
            }
            5..9 => drop(self.script.command("assign")),
            _ if !self.clients[index].is_member => self.join(index),
            _ => self.heartbeat(index),
        }
        self.check();
    }

    fn change_topics(&mut self) {
        let name = self.pick(&TOPICS);
        let harness = &mut self.script.harness;
        match harness.env.image.topic(name).map(|topic| topic.partition_count) {
            None => harness.create_topic(name, 2),
            Some(count) if count < 5 => harness.grow_topic(name, count + 1),
            Some(_) => harness.delete_topic(name),
        }
    }

    fn subscribe(&mut self, index: usize) {
        let names = self.pick(&[&["a1"][..], &["a1", "b1"], &["b1", "b2"], &[]]);
        let pattern = self.pick(&["", "a.", ".*1"]);
        self.clients[index].names = Some(names.to_vec());
        self.clients[index].pattern = Some(pattern);
    }

    fn join(&mut self, index: usize) {
        let client = &mut self.clients[index];
        (client.epoch, client.pending) = (0, None);
        client.owned = Partitions::default();
        client.names.get_or_insert_with(|| vec!["a1", "b1"]);
        self.heartbeat(index);
    }

    fn heartbeat(&mut self, index: usize) {
        // Sometimes the client has not applied its assignment yet and omits its owned partitions.
        let applies_assignment = self.rng.below(4) > 0;
        let client = &mut self.clients[index];
        if applies_assignment && let Some(pending) = client.pending.take() {
            client.owned = pending;
        }
        let owned = client.owned.by_key().map(|(topic, partitions)| {
            message!(TopicPartitions { topic_id: wire_uuid(*topic), partitions: partitions.iter().copied().collect() })
        });
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: client.id.as_str().into(),
            member_epoch: client.epoch,
            instance_id: client.instance.as_deref().map(Into::into),
            rebalance_timeout_ms: if client.epoch == 0 { 30_000 } else { -1 },
            subscribed_topic_names: client
                .names
                .as_ref()
                .map(|names| names.iter().map(|name| (*name).into()).collect()),
            subscribed_topic_regex: client.pattern.map(Into::into),
            topic_partitions: (applies_assignment || client.epoch == 0).then(|| owned.collect()),
        });
        let response = self.script.send_heartbeat(1, request);
        if self.rng.below(10) == 0 {
            // The response is lost, so the client will repeat the request.
            return;
        }
        let client = &mut self.clients[index];
        match ErrorCode::from_code(response.error_code).unwrap() {
            ErrorCode::None => {
                assert!(response.member_epoch >= client.epoch, "member epochs never decrease");
                client.epoch = response.member_epoch;
                client.is_member = true;
                if let Some(assignment) = response.assignment {
                    let mut pending = Partitions::default();
                    for topic in assignment.topic_partitions {
                        pending.insert_all(&topic_id(topic.topic_id), topic.partitions);
                    }
                    client.pending = Some(pending);
                }
            }
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                client.is_member = false;
                client.owned = Partitions::default();
                client.pending = None;
            }
            // The join response was lost, so the static member joined twice. The member leaves and will rejoin.
            ErrorCode::UnreleasedInstanceId => self.leave(index),
            other => panic!("{other:?} {:?}", response.error_message),
        }
    }

    fn leave(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let epoch = if client.instance.is_some() { -2 } else { -1 };
        client.owned = Partitions::default();
        (client.pending, client.is_member) = (None, false);
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: client.id.as_str().into(),
            instance_id: client.instance.as_deref().map(Into::into),
            member_epoch: epoch,
        });
        self.script.send_heartbeat(1, request);
    }

    fn check(&mut self) {
        self.script.harness.check();
        if self.script.harness.coordinator.groups.is_empty() {
            return;
        }
        let group = self.script.group();
        let mut readers: BTreeMap<(TopicId, i32), &str> = BTreeMap::new();
        for client in &self.clients {
            // A fenced member that has not noticed yet is a zombie: it keeps reading but cannot commit.
            if !group.members.contains_key(&*client.id) {
                continue;
            }
            for (topic, partition) in client.owned.iter() {
                let other = readers.insert((*topic, partition), &client.id);
                assert_eq!(other, None, "{topic} {partition} is also read by {}", client.id);
            }
        }
        let mut targeted = BTreeSet::new();
        let mut targets = group.member_targets.values().flat_map(crate::coordinator::consumer::Partitions::iter);
        assert!(targets.all(|partition| targeted.insert(partition)), "no partition is in two targets");
        assert!(group.epoch() >= self.group_epoch, "the group epoch never decreases");
        self.group_epoch = group.epoch();
    }

    /// Sends heartbeats from all clients until the group is stable.
    fn converge(&mut self) {
        for round in 0..60 {
            self.script.harness.advance_ms(1_000);
            self.script.command("assign");
            for index in 0..self.clients.len() {
                if self.clients[index].is_member {
                    self.heartbeat(index);
                } else {
                    self.join(index);
                }
                self.check();
            }
            let is_idle = self.clients.iter().all(|client| client.pending.is_none() && client.is_member);
            if round > 10 && is_idle && self.script.group().state() == ConsumerGroupState::Stable {
                return self.check_all_partitions_owned();
            }
        }
        panic!("the group does not converge: {:#?}\n{:#?}", self.clients, self.script.group());
    }

    fn check_all_partitions_owned(&self) {
        let group = self.script.group();
        let image = &self.script.harness.env.image;
        let subscribed = image.topics.values().filter(|topic| group.is_subscribed_to(&topic.name));
        let expected: BTreeSet<(TopicId, i32)> =
            subscribed.flat_map(|topic| (0..topic.partition_count).map(|partition| (topic.id, partition))).collect();
        let owned =
            self.clients.iter().flat_map(|client| client.owned.iter().map(|(topic, partition)| (*topic, partition)));
        assert_eq!(owned.collect::<BTreeSet<_>>(), expected);
    }
}

#[test]
fn no_partition_has_two_owners_and_groups_converge() {
    seeds::for_each(300, |seed, print_trace| {
        let mut world = World::new(seed);
        for _ in 0..STEPS {
            world.step();
            if print_trace {
                println!("{:#?}", world.clients);
            }
        }
        world.converge();
        0
    });
}
