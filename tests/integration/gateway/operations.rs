//! Lag, the history, the diagnoses and the holds of a group behind a gateway.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper::protocol::{Request, message};
use streamkeeper::types::ErrorCode;
use tempfile::TempDir;

use crate::support::gateway::{active, cluster, command, eventually};
use crate::support::kafka::{Member, TxnProducer, call, connect, create_topic, produce, try_commit_offsets};
use crate::support::{Launcher, Process, http};

const BINARY: &str = env!("CARGO_BIN_EXE_streamkeeper");

/// The group `shop`, which reads the two partitions of `orders`. Each has 10 records.
struct Shop {
    gateway: Process,
    cluster: Process,
    members: Vec<Instance>,
    dir: TempDir,
}

struct Instance {
    name: &'static str,
    member: Member,
    epoch: i32,
    partitions: Vec<i32>,
}

impl Shop {
    async fn start() -> Self {
        Self::start_with(|cluster| cluster, &[]).await
    }

    /// `preparations` are commands that run against the cluster before the gateway starts.
    async fn start_with(configure: fn(Launcher) -> Launcher, preparations: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let cluster = configure(cluster(dir.path())).start();
        let mut client = connect(cluster.bootstrap()).await;
        create_topic(&mut client, "orders", 2).await;
        for partition in 0..2 {
            produce(&mut client, "orders", partition, 10).await;
        }
        for line in preparations {
            run(&format!("{line} -b {}", cluster.bootstrap())).expect("the command succeeds");
        }
        let log = File::create(dir.path().join("log")).expect("a new file");
        let gateway = active(command("g", cluster.bootstrap(), 0).stderr(log));
        let mut shop = Self { gateway, cluster, members: Vec::new(), dir };
        shop.join("anna").await;
        shop
    }

    async fn join(&mut self, name: &'static str) {
        let member = Member::new(self.gateway.bootstrap(), 1, Member::join_request("shop", name, "orders")).await;
        self.members.push(Instance { name, member, epoch: 0, partitions: Vec::new() });
        self.settle().await;
    }

    /// Sends enough heartbeats for a revocation and an assignment, and returns each member's partitions.
    async fn settle(&mut self) -> Vec<Vec<i32>> {
        for _ in 0..4 {
            for instance in &mut self.members {
                let response = instance.member.heartbeat().await;
                assert_eq!(response.error_code, 0, "{:?}", response.error_message);
                instance.epoch = response.member_epoch;
                if let Some(tasks) = response.active_tasks {
                    instance.partitions = tasks.into_iter().flat_map(|it| it.partitions).collect();
                }
            }
        }
        self.members.iter().map(|instance| instance.partitions.clone()).collect()
    }

    /// Runs a command against the gateway, while the members send heartbeats.
    async fn run(&mut self, line: &str) -> Result<String, String> {
        let is_http = line.starts_with("explain") || line.starts_with("history");
        let (option, address) =
            if is_http { ("--http", self.gateway.http()) } else { ("-b", self.gateway.bootstrap()) };
        let line = format!("{line} {option} {address}");
        let running = tokio::task::spawn_blocking(move || run(&line));
        while !running.is_finished() {
            self.settle().await;
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        running.await.expect("the command runs")
    }

    /// Commits as the first member, and returns the error codes.
    async fn commit(&self, offsets: &[i64]) -> Vec<i16> {
        let member = self.members.first().expect("a member");
        let partitions = (0..).zip(offsets).map(|(index, offset)| {
            message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: *offset })
        });
        let request = message!(OffsetCommitRequest {
            group_id: "shop".into(),
            member_id: member.name.into(),
            generation_id_or_member_epoch: member.epoch,
            topics: vec![message!(OffsetCommitRequestTopic {
                name: "orders".into(),
                partitions: partitions.collect()
            })],
        });
        let response = call!(connect(self.gateway.bootstrap()).await, OffsetCommit 9, request);
        response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code).collect()
    }

    /// The offsets in the cluster.
    async fn stored(&self) -> Vec<i64> {
        fetch_offsets(&self.cluster).await
    }

    async fn fail_over(mut self) -> Self {
        assert_eq!(self.gateway.terminate(), Some(0));
        self.gateway = active(&mut command("g", self.cluster.bootstrap(), 0));
        for instance in &mut self.members {
            instance.member.reconnect(self.gateway.bootstrap()).await;
        }
        self
    }

    fn get(&self, path: &str) -> String {
        http::get(self.gateway.http(), path).expect("a response").1
    }

    fn count_in_log(&self, text: &str) -> usize {
        fs::read_to_string(self.dir.path().join("log")).expect("the log is text").matches(text).count()
    }
}

fn run(line: &str) -> Result<String, String> {
    let output = Command::new(BINARY).args(line.split(' ')).output().expect("the binary starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// The connection has the client id of the members.
async fn fetch_offsets(server: &Process) -> Vec<i64> {
    let request = message!(OffsetFetchRequest { group_id: "shop".into(), topics: None });
    let response = call!(connect(server.bootstrap()).await, OffsetFetch 7, request);
    response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.committed_offset).collect()
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

#[tokio::test]
async fn lag_is_sampled_from_the_cluster_and_a_wait_reads_it_anew() {
    let mut shop = Shop::start().await;
    assert_eq!(shop.commit(&[10, 3]).await, [0, 0]);
    let lag = "{consumergroup=\"shop\",partition=\"1\",topic=\"orders\"} 7\n";
    let metrics = http::get_until(shop.gateway.http(), "/metrics", lag).await;
    assert_has(&metrics, "lag_seconds{group=\"shop\"");
    assert!(!metrics.contains("kafka_topic_partition_current_offset{"), "the cluster exports its own topics");
    assert_has(&shop.get("/api/groups"), r#""lag":7,"worst":{"group":"shop","topic":"orders","partition":1,"lag":7}"#);
    assert_has(&shop.get("/groups/shop/ready?instance=process-of-anna"), "ready\n");

    let wait = "/groups/shop/wait?for=caught-up&timeout_ms=0";
    assert_has(&shop.get(wait), "The owner has not committed these records.");
    assert!(!shop.run("explain shop").await.unwrap().contains("Lag:"), "new records are no problem");
    shop.commit(&[10, 10]).await;
    assert_has(&shop.get(wait), r#""reached":true"#);
    assert_has(&shop.get(&format!("{wait}&topic=other")), "shop does not read other");

    let mut producer = TxnProducer::new(shop.cluster.bootstrap(), "writer").await;
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    assert_has(&shop.get(wait), "A transaction is still open");
}

#[tokio::test]
async fn pause_and_its_history_survive_a_failover() {
    let mut shop = Shop::start().await;
    shop.commit(&[10, 3]).await;
    shop.run("groups pause shop --topic orders:1 --reason audit").await.unwrap();
    assert_eq!(shop.settle().await, [[0]]);
    let topic = format!("consume g-gateway-history --from earliest -n 2 --partition 0 -b {}", shop.cluster.bootstrap());
    assert_has(&run(&topic).unwrap(), "audit");

    let mut shop = shop.fail_over().await;
    assert_eq!(shop.settle().await, [[0]]);
    http::get_until(shop.gateway.http(), "/history?group=shop", "audit").await;
    let history = shop.run("history --group shop").await.unwrap();
    assert_eq!(history.matches("server started as the active gateway").count(), 2, "{history}");
    assert_has(&history, "member_id=anna");
    let explanation = shop.run("explain shop").await.unwrap();
    for part in ["Paused: orders:1 (audit)", "The partition is paused.", "Recent changes:"] {
        assert_has(&explanation, part);
    }
    shop.run("groups resume shop").await.unwrap();
    assert_eq!(shop.settle().await, [[0, 1]]);
    let skip = shop.run("groups skip shop --topic orders:1 --offset 3").await;
    assert_has(&skip.unwrap_err(), "A gateway cannot skip a record.");
}

#[tokio::test]
async fn late_commits_do_not_undo_a_reset_even_after_a_failover() {
    let mut shop = Shop::start().await;
    shop.commit(&[2, 2]).await;
    let mut tool = connect(shop.gateway.bootstrap()).await;
    assert_eq!(try_commit_offsets(&mut tool, "shop", "orders", &[9]).await, ErrorCode::UnknownMemberId.code());
    shop.run("groups reset-offsets shop --topic orders:0 --to-offset 8 --execute").await.unwrap();
    assert_eq!(shop.settle().await, [[0, 1]]);
    assert_has(&shop.run("history --group shop").await.unwrap(), "partition 0 from 2 to 8");

    assert_eq!((shop.commit(&[9, 3]).await, shop.stored().await), (vec![0, 0], vec![8, 3]), "it has not been fetched");
    let mut producer = TxnProducer::new(shop.gateway.bootstrap(), "late").await;
    assert_eq!(producer.commit_offset("shop", "orders", 2).await, ErrorCode::IllegalGeneration.code());

    let shop = shop.fail_over().await;
    assert_eq!((shop.commit(&[2, 4]).await, shop.stored().await), (vec![0, 0], vec![8, 4]), "it is below the reset");
    assert_eq!((shop.commit(&[9, 4]).await, shop.stored().await), (vec![0, 0], vec![9, 4]));

    // Once a sample has seen the owner's commit, the next gateway no longer restores the fence.
    shop.get("/groups/shop/wait?for=caught-up&timeout_ms=0");
    let shop = shop.fail_over().await;
    assert_eq!((shop.commit(&[1, 4]).await, shop.stored().await), (vec![0, 0], vec![1, 4]));
}

#[tokio::test]
async fn reset_waits_for_the_owner_and_for_open_transactions() {
    let mut shop = Shop::start().await;
    let mut producer = TxnProducer::new(shop.gateway.bootstrap(), "slow").await;
    let mut tool = connect(shop.gateway.bootstrap()).await;
    let busy = ErrorCode::RebalanceInProgress.code();
    run(&format!("configs set group shop holds=pause -b {}", shop.gateway.bootstrap())).unwrap();
    assert_eq!(try_commit_offsets(&mut tool, "shop", "orders", &[1]).await, busy, "the owner has not let go");
    assert_eq!(producer.commit_offset("shop", "orders", 5).await, 0);
    assert_eq!(shop.settle().await, [[0; 0]]);
    assert_eq!(try_commit_offsets(&mut tool, "shop", "orders", &[1]).await, busy, "the transaction is open");
    assert_eq!(producer.end(true).await, 0);
    assert_eq!((try_commit_offsets(&mut tool, "shop", "orders", &[1]).await, shop.stored().await), (0, vec![1]));

    shop.run("groups resume shop").await.unwrap();
    shop.settle().await;
    assert_eq!(fetch_offsets(&shop.gateway).await, [1]);
    assert_eq!((shop.commit(&[2]).await, shop.stored().await), (vec![0], vec![2]), "the owner has fetched it");

    shop.members.remove(0).member.leave().await;
    shop.run("groups reset-offsets shop --topic orders:0 --to-offset 7 --execute").await.unwrap();
    assert_has(&shop.run("history --group shop").await.unwrap(), "partition 0 from 2 to 7");
    shop.run("groups delete shop").await.unwrap();
    assert_has(&shop.fail_over().await.get("/groups/shop/explain"), "this gateway has no streams group shop");
}

#[tokio::test]
async fn drain_and_move_place_tasks_and_a_move_ends_with_its_instance() {
    let mut shop = Shop::start().await;
    shop.join("ben").await;
    shop.run("groups drain shop anna").await.unwrap();
    assert_eq!(shop.settle().await, [vec![], vec![0, 1]]);
    shop.run("groups undrain shop").await.unwrap();
    let partition = shop.settle().await[0][0];
    shop.run(&format!("groups move shop 0_{partition} --to ben")).await.unwrap();
    assert!(shop.settle().await[1].contains(&partition));

    let describe = format!("configs describe group shop -b {}", shop.gateway.bootstrap());
    assert_has(&run(&describe).unwrap(), "move 0_");
    shop.members.remove(1).member.leave().await;
    eventually("the move has ended", || (!run(&describe).unwrap().contains("move 0_")).then_some(())).await;
}

#[tokio::test]
async fn crash_loop_is_diagnosed_from_the_offsets_in_the_cluster() {
    let mut shop = Shop::start().await;
    shop.commit(&[10, 4]).await;
    for successor in ["ben", "cleo", "dan"] {
        assert!(!shop.run("explain shop").await.unwrap().contains("dying"), "before {successor}");
        shop.members.remove(0).member.leave().await;
        shop.join(successor).await;
    }
    let explanation = shop.run("explain shop").await.unwrap();
    assert_has(&explanation, "Members keep dying while they own orders-1, at or after offset 4.");
    assert_has(&explanation, "past that record with `groups reset-offsets`");
    shop.commit(&[10, 5]).await;
    assert!(!shop.run("explain shop").await.unwrap().contains("dying"));
}

#[cfg(unix)]
#[tokio::test]
async fn check_topology_judges_a_join_without_changing_the_group() {
    let mut shop = Shop::start().await;
    create_topic(&mut connect(shop.cluster.bootstrap()).await, "refunds", 2).await;
    for (topic, code, text) in [("orders", 0, "The topology is unchanged"), ("refunds", 3, "would reject")] {
        let mut check = Command::new(BINARY);
        check.args(["check-topology", "shop", "-b", shop.gateway.bootstrap(), "--", "sh", "-c"]);
        check.arg("echo {bootstrap} >&2; exec sleep 600").stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut check = check.spawn().expect("the binary starts");
        let address = BufReader::new(check.stderr.take().unwrap()).lines().next().unwrap().unwrap();
        let join = Request::from(Member::join_request("shop", "trial", topic)).encode(1, 1, None).unwrap();
        let mut client = connect(&address).await;
        client.send_raw(&join).await.unwrap();
        let output = check.wait_with_output().unwrap();
        assert_has(&String::from_utf8_lossy(&output.stdout), text);
        assert_eq!(output.status.code(), Some(code));
    }
    assert_eq!(shop.settle().await, [[0, 1]]);
}

#[tokio::test]
async fn missing_permissions_cost_only_the_stored_history_and_deny_the_operator() {
    let with_acls = |cluster: Launcher| {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        cluster.set("authorizer.class.name", authorizer).set("allow.everyone.if.no.acl.found", "true")
    };
    let acl = |rule: &str| format!("acls --add --force {rule}");
    let no_history = acl("--deny-principal User:* --operation All --topic g-gateway-history");
    let mut shop = Shop::start_with(with_acls, &[&no_history]).await;
    shop.commit(&[2, 2]).await;
    shop.run("groups pause shop").await.unwrap();
    assert_has(&shop.run("history --group shop").await.unwrap(), "pause");

    for rule in ["--operation Describe --topic orders", "--operation Read --operation DescribeConfigs --group shop"] {
        run(&acl(&format!("--allow-principal User:* {rule} -b {}", shop.cluster.bootstrap()))).unwrap();
    }
    let mut tool = connect(shop.gateway.bootstrap()).await;
    assert_eq!(try_commit_offsets(&mut tool, "shop", "orders", &[9]).await, ErrorCode::TopicAuthorizationFailed.code());
    assert_eq!(shop.stored().await, [2, 2]);
    assert_has(&shop.run("groups resume shop").await.unwrap_err(), "not authorized");
    assert!(!shop.run("history --group shop").await.unwrap().contains("offsets reset"));
    http::get_until(shop.gateway.http(), "/api/groups", r#""lag":16"#).await;
    assert_eq!(shop.count_in_log("the history will not survive a failover"), 1);
}

#[tokio::test]
async fn history_is_not_written_to_the_topic_of_an_application() {
    let mut shop = Shop::start().await;
    assert_eq!(shop.gateway.terminate(), Some(0));
    let mut client = connect(shop.cluster.bootstrap()).await;
    let (_, offset) = produce(&mut client, "g-gateway-history", 0, 1).await;
    let log = File::create(shop.dir.path().join("log")).expect("a new file");
    shop.gateway = active(command("g", shop.cluster.bootstrap(), 0).stderr(log));
    eventually("it warns", || (shop.count_in_log("records from another application") == 1).then_some(())).await;
    assert_eq!(produce(&mut client, "g-gateway-history", 0, 1).await, (0, offset + 1));
}
