//! A model of a stateful Kafka Streams application, and what operators do to it.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use serde_json::json;
use streamkeeper::client::{Admin, AdminOptions, Client};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{KeyValue, TaskOffset, TopicInfo};
use streamkeeper::protocol::messages::{OffsetCommitRequest, StreamsGroupHeartbeatRequest};
use streamkeeper::protocol::{Request, message};
use streamkeeper::torture::WorkloadRng;
use streamkeeper::types::ErrorCode;

use super::Host;
use crate::support::kafka::{Member, call, connect};
use crate::support::{Process, http};

const CHANGELOG: &str = "shop-counts-changelog";
const RESET: &str = "at groups reset-application shop --input-topics orders";

/// An instance's state.dir. The state has one unique token for each processed record, as the changelog does.
#[derive(Clone, Default)]
struct Disk {
    process_id: usize,
    tokens: Vec<String>,
    /// The [`Shop::generation`] in which the state was written.
    generation: usize,
}

struct Shop {
    broker: Process,
    host: Host,
    directory: usize,
    disks: [Disk; 2],
    /// Counts the times that the changelog was replaced.
    generation: usize,
    /// The generation in the last backup.
    backup: Option<usize>,
    last_id: usize,
}

impl Shop {
    fn new() -> Self {
        let host = Host::new();
        let broker = Self::serve(&host, 0);
        let disks = [1, 2].map(|process_id| Disk { process_id, ..Disk::default() });
        Self { broker, host, directory: 0, disks, generation: 0, backup: None, last_id: 2 }
    }

    fn serve(host: &Host, directory: usize) -> Process {
        let launcher = host.launcher(&format!("data{directory}")).set("test.control.enable", "true");
        launcher.set("log.retention.ms", "-1").set("group.streams.initial.rebalance.delay.ms", "0").start()
    }

    fn next_id(&mut self) -> usize {
        self.last_id += 1;
        self.last_id
    }

    fn run(&self, script: &str) -> String {
        self.host.run_at(&self.broker, script)
    }

    fn attempt(&self, script: &str) -> bool {
        self.run(&format!("if {script} >/dev/null 2>&1; then echo done; fi")) == "done\n"
    }

    fn assert_refused(&self, script: &str, expected: &str) {
        let error = self.run(&format!("! {script} 2>&1"));
        assert!(error.contains(expected), "{script}: {error}");
    }

    fn read(&self, topic: &str) -> Vec<String> {
        self.run(&format!("at consume {topic} 2>/dev/null || true")).lines().map(str::to_owned).collect()
    }

    fn offset(&self) -> usize {
        let rows = self.run("at groups export-offsets shop 2>/dev/null || true");
        rows.trim().rsplit(',').next().and_then(|offset| offset.parse().ok()).unwrap_or(0)
    }

    async fn admin(&self) -> Admin {
        Admin::connect(&[self.broker.bootstrap()], AdminOptions::default()).await.expect("the broker listens")
    }

    /// Continues on the data directory that `script` creates as `$NEW`.
    fn move_to(&mut self, script: &str) {
        let directory = self.next_id();
        self.run(&format!("NEW=data{directory}; {script}"));
        std::mem::replace(&mut self.broker, Self::serve(&self.host, directory)).terminate();
        self.directory = directory;
    }

    fn join_request(&mut self, instance: usize, stores: &[&str]) -> StreamsGroupHeartbeatRequest {
        let mut join = Member::join_request("shop", &self.next_id().to_string(), "orders");
        let Disk { process_id, tokens, .. } = &self.disks[instance];
        join.process_id = Some(process_id.to_string().into());
        let offset = i64::try_from(tokens.len()).expect("the state is small");
        join.task_offsets = Some(vec![message!(TaskOffset { subtopology_id: "0".into(), offset: offset })]);
        let configs = vec![message!(KeyValue { key: "cleanup.policy".into(), value: "compact".into() })];
        let changelog = |store| {
            message!(TopicInfo { name: format!("shop-{store}-changelog").into(), topic_configs: configs.clone() })
        };
        join.topology.as_mut().expect("a join has a topology").subtopologies[0].state_changelog_topics =
            stores.iter().map(changelog).collect();
        join
    }

    /// Starts an instance, which processes a new record and all unread ones. Returns the error of a rejected join.
    async fn start(&mut self, instance: usize, stores: &[&str]) -> Result<Member, String> {
        self.run("echo order | at produce orders");
        let join = self.join_request(instance, stores);
        let member_id = join.member_id.clone();
        let mut member = Member::new(self.broker.bootstrap(), 1, join).await;
        let epoch = loop {
            let response = member.heartbeat().await;
            if response.error_code != 0 {
                return Err(response.error_message.unwrap_or_default().to_string());
            }
            if response.active_tasks.is_some_and(|tasks| !tasks.is_empty()) {
                break response.member_epoch;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };

        // Like Kafka Streams, it keeps its state and restores only what follows its checkpoint.
        let mut tokens = self.disks[instance].tokens.clone();
        tokens.extend(self.read(CHANGELOG).into_iter().skip(tokens.len()));
        let end = self.read("orders").len();
        let new: Vec<String> = (self.offset()..end).map(|_| self.next_id().to_string()).collect();
        for store in stores {
            self.run(&format!(
                "for it in {}; do echo $it:$it; done | at produce shop-{store}-changelog -K :",
                new.join(" ")
            ));
        }
        tokens.extend(new);
        assert_eq!((tokens.len(), &tokens), (end, &self.read(CHANGELOG)), "the state is exact");
        self.disks[instance] = Disk { tokens, generation: self.generation, ..self.disks[instance].clone() };
        commit(&mut connect(self.broker.bootstrap()).await, &member_id, epoch, end).await;
        Ok(member)
    }

    /// Runs an instance to the end of the input, and follows the remedy of each rejection. None may be needless.
    async fn process(&mut self, instance: usize) {
        loop {
            let (changelog, offset, disk) = (self.read(CHANGELOG), self.offset(), self.disks[instance].clone());
            match self.start(instance, &["counts"]).await {
                Ok(member) => return member.leave().await,
                Err(error) if error.contains("local state") => {
                    assert!(disk.generation != self.generation || !changelog.starts_with(&disk.tokens), "{error}");
                    self.disks[instance].tokens.clear();
                }
                Err(error) => {
                    assert!(changelog.len() != offset && error.contains("reset-application"), "{error}");
                    self.run(RESET);
                    self.generation += 1;
                }
            }
        }
    }

    /// A broker that has never seen an instance can find only state that is ahead of the changelog.
    fn clear_older_disks(&mut self, generation: usize) {
        for disk in self.disks.iter_mut().filter(|disk| disk.generation != generation) {
            disk.tokens.clear();
        }
    }

    async fn disturb(&mut self, rng: &mut WorkloadRng) {
        let instance = usize::from(rng.below(2) == 0);
        let has_state = !self.read(CHANGELOG).is_empty();
        let step = rng.below(12);
        println!("step {step} with instance {instance}");
        match step {
            0 => self.disks[instance] = Disk { process_id: self.next_id(), ..Disk::default() },
            1 => {
                let days = json!({ "advance_ms": 8 * 86_400_000 });
                assert_eq!(http::post(self.broker.http(), "/test/v1/clock", &days).0, 200);
            }
            2 => self.generation += usize::from(self.attempt(RESET)),
            3 => {
                self.attempt("at groups reset-offsets shop --to-earliest --execute");
                self.attempt("at groups streams --delete-offsets --group shop --all-input-topics");
                self.generation += usize::from(self.attempt(&format!("at topics delete {CHANGELOG}")));
            }
            4 => {
                self.admin().await.delete_topics(&[CHANGELOG]).await.expect("the broker responds");
                self.generation += 1;
            }
            5 => {
                self.clear_older_disks(self.generation);
                self.attempt("at groups delete shop");
            }
            6 if has_state && self.offset() > 0 => {
                self.run(&format!("rm -rf copies; sk backup copies --data-dir data{}", self.directory));
                self.backup = Some(self.generation);
            }
            7 if self.backup.is_some() => {
                let before = self.read(CHANGELOG);
                if self.attempt("at restore copies --group shop") && self.read(CHANGELOG) != before {
                    self.generation += 1;
                }
            }
            8 if self.backup.is_some() => {
                self.move_to("sk restore copies $NEW");
                self.generation += 1;
                self.clear_older_disks(self.generation - usize::from(self.backup == Some(self.generation - 1)));
            }
            9 => {
                self.move_to("at import $NEW");
                self.clear_older_disks(self.generation);
            }
            10 => {
                self.move_to("true");
                self.generation += 1;
                self.backup = None;
            }
            _ => {}
        }
    }
}

async fn commit(client: &mut Client, member_id: &str, epoch: i32, offset: usize) {
    let committed_offset = i64::try_from(offset).expect("the offset is small");
    let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: committed_offset })];
    let request = message!(OffsetCommitRequest {
        group_id: "shop".into(),
        member_id: member_id.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: partitions })],
    });
    assert_eq!(call!(client, OffsetCommit 9, request).topics[0].partitions[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn state_is_exact_or_the_join_is_rejected() {
    let seed_count = std::env::var("STREAMKEEPER_LINEAGE_SEEDS").map_or(3, |count| count.parse().unwrap());
    for seed in 0..seed_count {
        println!("seed {seed}");
        let (mut shop, mut rng) = (Shop::new(), WorkloadRng::new(seed));
        for _ in 0..8 {
            shop.process(usize::from(rng.below(2) == 0)).await;
            for _ in 0..=rng.below(3) {
                shop.disturb(&mut rng).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_state_is_found_after_the_changelog_has_outgrown_it() {
    let mut shop = Shop::new();
    shop.process(0).await;
    shop.run("sk backup copies --data-dir data0");
    shop.process(1).await;
    shop.move_to("sk restore copies $NEW");
    for _ in 0..3 {
        shop.process(0).await;
    }
    assert!(shop.start(1, &["counts"]).await.err().unwrap().contains("Delete the directory shop"));

    shop.run(RESET);
    shop.disks[1].tokens.clear();
    shop.process(1).await;
    assert!(shop.start(0, &["counts"]).await.err().unwrap().contains("local state of task 0_0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_that_run_across_a_move_of_the_data_directory_can_restart() {
    let mut shop = Shop::new();
    let mut first = shop.start(0, &["counts"]).await.unwrap();
    let join = shop.join_request(1, &["counts"]);
    let second = Member::new(shop.broker.bootstrap(), 1, join).await.heartbeat().await;
    first.heartbeat().await;
    let first = first.heartbeat().await;
    shop.broker.terminate();
    shop.host.run("cp -r data0 data1");
    shop.broker = Shop::serve(&shop.host, 1);

    let mut client = connect(shop.broker.bootstrap()).await;
    for member in [&first, &first, &first, &second] {
        let (member_id, epoch) = (member.member_id.clone(), member.member_epoch);
        let idle = message!(StreamsGroupHeartbeatRequest {
            group_id: "shop".into(),
            member_id: member_id,
            member_epoch: epoch
        });
        assert_eq!(call!(client, StreamsGroupHeartbeat 1, idle).error_code, 0);
    }
    shop.run(&format!("echo a:a | at produce {CHANGELOG} -K :"));
    shop.disks[1].tokens = shop.read(CHANGELOG);
    let join = shop.join_request(1, &["counts"]);
    assert_eq!(Member::new(shop.broker.bootstrap(), 1, join).await.heartbeat().await.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_offsets_of_an_application_are_protected() {
    let mut shop = Shop::new();
    let member = shop.start(0, &["counts"]).await.unwrap();
    let mut admin = shop.admin().await;
    let refused = Some(ErrorCode::PolicyViolation);
    assert_eq!(admin.delete_topics(&[CHANGELOG]).await.unwrap()[CHANGELOG].as_ref().unwrap_err().code(), refused);
    shop.assert_refused("at topics delete orders", "application shop reads topic orders");
    shop.assert_refused("at groups reset-offsets shop --to-current --execute", "pass --force");
    member.leave().await;

    let grown = admin.create_partitions(&[("orders", 2)].into()).await.unwrap();
    assert_eq!(grown["orders"].as_ref().unwrap_err().code(), refused);
    shop.assert_refused("at topics alter orders --partitions 2", "application shop could not run");
    shop.assert_refused(&format!("at topics delete {CHANGELOG}"), "pass --force");
    let expire = format!("at topics alter {CHANGELOG} --config cleanup.policy=delete");
    shop.assert_refused(&expire, "application shop");
    shop.assert_refused("at groups reset-offsets shop --to-earliest --execute", "groups reset-application");
    shop.assert_refused("at groups copy-offsets --from shop --to shop-2", "would lack");
    shop.run("echo orders,0,0 >rewind.csv; at groups export-offsets shop >same.csv");
    shop.assert_refused("at groups import-offsets rewind.csv --group shop", "pass --force");
    shop.run("at groups import-offsets same.csv --group shop");
    shop.process(0).await;

    let offsets = json!({ "partitions": [{ "topic": CHANGELOG, "partition": 0, "offset": -1 }] });
    shop.run(&format!("{expire} --force; echo '{offsets}' >all.json"));
    shop.assert_refused("at topics delete-records all.json", "application shop");
    shop.run("at topics delete-records all.json --force");
    assert!(shop.start(0, &["counts"]).await.err().unwrap().contains("were deleted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_state_is_shown_until_it_is_repaired() {
    const METRIC: &str = r#"streamkeeper_group_lost_state_topics{group="shop",protocol="streams"} 1"#;
    let mut shop = Shop::new();
    let mut member = shop.start(0, &["counts"]).await.unwrap();
    shop.run(&format!("sk backup copies --data-dir data0; at topics delete {CHANGELOG} --force"));
    let status = member.heartbeat().await.status.unwrap();
    assert!(status[0].status_detail.contains("restore --group"), "{status:?}");
    member.leave().await;
    assert!(!shop.run("at topics").contains(CHANGELOG));

    let address = shop.broker.http().to_owned();
    let explanation = http::get_until(&address, "/groups/shop/explain", "state_lost").await;
    http::get_until(&address, "/metrics", METRIC).await;
    http::get_until(&address, "/api/groups", r#""is_troubled":true"#).await;
    let code = explanation.split([' ', '"']).find(|word| word.starts_with("streams.topology.override=")).unwrap();
    assert!(shop.start(1, &["counts"]).await.err().unwrap().contains(code));

    shop.run("at restore copies --group shop");
    assert!(!http::get(&address, "/groups/shop/explain").unwrap().1.contains("State is lost"));
    shop.start(1, &["counts"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn trial_gives_the_code_of_a_change_after_a_rollback() {
    let mut shop = Shop::new();
    shop.run("at configs set group shop streams.topology.updates=when-empty");
    for stores in [&["counts"][..], &["counts", "sums"]] {
        shop.start(0, stores).await.unwrap().leave().await;
    }
    let old_version = shop.start(0, &["counts"]).await.unwrap();

    let mut trial = shop.join_request(0, &["counts", "sums"]);
    trial.unknown_tagged_fields = streamkeeper_protocol::tags::trial();
    let response = Member::new(shop.broker.bootstrap(), 1, trial).await.heartbeat().await;
    let error = response.error_message.unwrap();
    assert!(response.status.unwrap()[0].status_detail.starts_with("Changelog shop-sums-changelog is added"));
    assert!(!http::get(shop.broker.http(), "/groups/shop/explain").unwrap().1.contains("topology_rejected"));

    old_version.leave().await;
    shop.process(0).await;
    let code = error.split(' ').find(|word| word.starts_with("streams.topology.override=")).unwrap();
    shop.run(&format!("at configs set group shop {code}"));
    shop.start(0, &["counts", "sums"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn check_topology_judges_the_first_join_of_a_program() {
    let mut shop = Shop::new();
    let _old_version = shop.start(0, &["counts"]).await.unwrap();
    for (stores, code, text) in [(["counts"], 0, "unchanged"), (["sums"], 3, "streams.topology.override=")] {
        let program = "sh -c 'echo {bootstrap} >&2; exec sleep 600'";
        let script = format!("sk check-topology shop -b {} -- {program}", shop.broker.bootstrap());
        let mut check = shop.host.shell(&script).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let address = BufReader::new(check.stderr.take().unwrap()).lines().next().unwrap().unwrap();
        let mut admin = Admin::connect(&[&address], AdminOptions::default()).await.unwrap();
        assert!(admin.list_topics().await.unwrap().contains_key("orders"));
        let join = Request::from(shop.join_request(0, &stores)).encode(1, 1, None).unwrap();
        let mut client = connect(&address).await;
        client.send_raw(&join).await.unwrap();

        let output = check.wait_with_output().unwrap();
        let report = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.code() == Some(code) && report.contains(text), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_group_keeps_its_topology() {
    let mut shop = Shop::new();
    shop.process(0).await;
    shop.move_to("at import $NEW");
    assert_eq!(shop.start(1, &["sums"]).await.err().unwrap(), "Topology updates are not supported yet.");
    shop.start(0, &["counts"]).await.unwrap().leave().await;

    shop.run(RESET);
    shop.move_to("at import $NEW");
    shop.start(1, &["counts"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_is_ready_once_no_move_is_pending() {
    let mut shop = Shop::new();
    shop.run("at topics alter orders --partitions 2; at configs set group shop streams.acceptable.recovery.lag=0");
    shop.run(&format!(
        "at topics create {CHANGELOG}:2; for p in 0 1; do echo k | at produce {CHANGELOG} --partition $p; done"
    ));
    let join = shop.join_request(0, &["counts"]);
    let mut first = Member::new(shop.broker.bootstrap(), 1, join).await;
    first.heartbeat().await;
    let address = shop.broker.http().to_owned();
    let ready = |instance: &str| http::get(&address, &format!("/groups/shop/ready?instance={instance}")).unwrap();
    assert_eq!(
        [ready("1"), ready("2")],
        [(200, "ready\n".into()), (503, "not ready: the instance has not joined\n".into())]
    );

    let join = shop.join_request(1, &["counts"]);
    let mut second = Member::new(shop.broker.bootstrap(), 1, join).await;
    for _ in 0..3 {
        second.heartbeat().await;
        first.heartbeat().await;
    }
    assert_eq!(ready("2"), (503, "not ready: shop has 1 pending task move\n".into()));
    let (status, body) = http::get(&address, "/groups/shop/wait?for=stable&timeout_ms=0").unwrap();
    assert!(status == 408 && body.contains("1 pending task move"), "{body}");
}
