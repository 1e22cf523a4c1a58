//! Randomized simulation of two gateways that are stopped, killed, frozen and evicted from their groups. The workload
//! is members that join and leave, and a tool that alters configs. With even seeds, the application is also redeployed
//! with other topologies.
//!
//! Safety: no commit takes effect after its partition has a newer owner, no task has two owners in one epoch, no epoch
//! has two topologies, and no acknowledged config change is lost. Liveness: soon after the faults stop, one gateway is
//! active, the last release runs, and each partition has a single owner that commits offsets for it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use streamkeeper_base::types::seeds;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest, LeaveGroupRequest};
use tokio::time::{Instant, sleep};

use super::checker::Checker;
use super::member::{CoordinatorConnection, Member};
use super::process::GatewayProcess;
use super::world::{GATEWAYS, GROUP, PARTITIONS, World};

/// The default number of seeds.
const SEEDS: u64 = 20;
const FAULTS_PER_RUN: usize = 6;
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(90);
const GROUP_RESOURCE: i8 = 32;
const SETTING: (&str, &str) = ("streams.num.standby.replicas", "1");

/// Removes a static member from its group without notifying it.
pub(super) async fn evict(world: &World, group: &str, instance: &str) {
    let member = message!(MemberIdentity { group_instance_id: Some(instance.into()) });
    let request = message!(LeaveGroupRequest { group_id: group.into(), members: vec![member] });
    world.cluster.handlers.handle(request.into(), 3).await;
}

async fn inject_fault(world: &Arc<World>, gateways: &mut [Arc<GatewayProcess>; 2]) {
    let index = gateways.iter().position(|gateway| gateway.is_active()).unwrap_or(0);
    let gateway = &gateways[index];
    let kind = world.random_below(7);
    world.log(format_args!("fault {kind} for {}", GATEWAYS[index]));
    match kind {
        0 => {
            let was_alone = gateway.is_active() && !gateways[1 - index].is_active();
            gateway.kill.cancel();
            sleep(Duration::from_secs(2)).await;
            world.checker.lock().early_takeover_count += u64::from(was_alone && gateways[1 - index].is_active());
        }
        1 => gateway.stop.cancel(),
        2 => {
            gateway.freeze();
            world.pause_up_to(20_000).await;
            gateway.thaw();
        }
        // Delayed heartbeats keep the gateway from noticing that it has lost the lease.
        3 | 4 => {
            world.cluster.delays.lock().extend([(streamkeeper_protocol::ApiKey::Heartbeat, Duration::from_secs(6)); 4]);
            evict(world, "sim-gateway", "active").await;
        }
        5 => evict(world, GROUP, "streamkeeper").await,
        _ => drop(world.cluster.leader.fetch_xor(1, Ordering::Relaxed)),
    }
    world.pause_up_to(16_000).await;
    restart_exited(world, gateways);
}

fn restart_exited(world: &Arc<World>, gateways: &mut [Arc<GatewayProcess>; 2]) {
    for (gateway, host) in gateways.iter_mut().zip(GATEWAYS).filter(|(process, _)| process.kill.is_cancelled()) {
        assert_eq!(*gateway.failure.lock(), None);
        *gateway = GatewayProcess::start(world, host);
    }
}

async fn alter_configs_repeatedly(world: Arc<World>) {
    let mut connection = CoordinatorConnection::new(&world, 3);
    while world.faults_enabled.load(Ordering::Relaxed) {
        let group = format!("group-{}", world.random_below(u64::MAX));
        let configs = vec![message!(AlterableConfig { name: SETTING.0.into(), value: Some(SETTING.1.into()) })];
        let resource = message!(AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: group.as_str().into(),
            configs: configs
        });
        let response =
            connection.send(&message!(IncrementalAlterConfigsRequest { resources: vec![resource] }), 1).await;
        if response.is_some_and(|response| response.responses[0].error_code == 0) {
            world.checker.lock().configured_groups.push(group);
        }
        world.pause_up_to(10_000).await;
    }
}

async fn deploy_repeatedly(world: Arc<World>) {
    world.pause_up_to(20_000).await;
    while world.faults_enabled.load(Ordering::Relaxed) {
        let release = world.release.fetch_add(1, Ordering::Relaxed) + 1;
        world.log(format_args!("release {release} is deployed"));
        world.pause_up_to(40_000).await;
    }
}

async fn check_altered_configs(world: &Arc<World>) {
    let resource = |group: &String| {
        let keys = Some(vec![SETTING.0.into()]);
        message!(DescribeConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: group.as_str().into(),
            configuration_keys: keys
        })
    };
    let request = message!(DescribeConfigsRequest {
        resources: world.checker.lock().configured_groups.iter().map(resource).collect()
    });
    let results =
        CoordinatorConnection::new(world, 5).send(&request, 4).await.expect("the active gateway responds").results;
    let values: Vec<_> = results.iter().map(|group| group.configs[0].value.as_deref()).collect();
    assert_eq!(values, vec![Some(SETTING.1); request.resources.len()], "acknowledged config changes");
}

async fn simulate(seed: u64, verbose: bool) -> (Checker, Duration) {
    let world = World::new(seed, verbose).await;
    let mut gateways = GATEWAYS.map(|host| GatewayProcess::start(&world, host));
    sleep(Duration::from_secs(4)).await;
    world.faults_enabled.store(true, Ordering::Relaxed);
    for name in ["anna", "bert", "cleo"] {
        let world = Arc::clone(&world);
        tokio::spawn(async move {
            for incarnation in 0..u32::MAX {
                Member::new(&world, &format!("{name}-{incarnation}")).run().await;
            }
        });
    }
    tokio::spawn(alter_configs_repeatedly(Arc::clone(&world)));
    if seed.is_multiple_of(2) {
        tokio::spawn(deploy_repeatedly(Arc::clone(&world)));
    }
    world.pause_up_to(10_000).await;
    for _ in 0..FAULTS_PER_RUN {
        inject_fault(&world, &mut gateways).await;
    }

    world.faults_enabled.store(false, Ordering::Relaxed);
    world.cluster.delays.lock().clear();
    let faults_stopped = Instant::now();
    // Wait for all delayed requests to arrive.
    sleep(Duration::from_secs(12)).await;
    loop {
        restart_exited(&world, &mut gateways);
        world.checker.lock().committed.clear();
        sleep(Duration::from_secs(3)).await;
        let checker = world.checker.lock();
        assert_eq!(checker.violations, [""; 0]);
        let mut owned: Vec<i32> = checker.owned.values().flatten().copied().collect();
        owned.sort_unstable();
        let is_balanced = owned.into_iter().eq(0..PARTITIONS) && checker.owned.values().all(|own| own.len() == 2);
        let are_all_committed = checker.committed.iter().copied().eq(0..PARTITIONS);
        let is_one_active = gateways[0].is_active() != gateways[1].is_active();
        let is_deployed = checker.releases.values().next_back() == Some(&world.release.load(Ordering::Relaxed));
        if is_balanced && are_all_committed && is_one_active && is_deployed {
            break;
        }
        assert!(
            faults_stopped.elapsed() < CONVERGENCE_TIMEOUT,
            "did not converge: {:?}, committed {:?}",
            checker.owned,
            checker.committed
        );
    }
    check_altered_configs(&world).await;
    (std::mem::take(&mut *world.checker.lock()), faults_stopped.elapsed())
}

fn run(seed: u64, verbose: bool) -> (Checker, Duration) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(simulate(seed, verbose))
}

#[test]
fn offsets_and_groups_stay_consistent_under_gateway_and_upstream_cluster_faults() {
    seeds::for_each(SEEDS, |seed, verbose| run(seed, verbose).1.as_millis().try_into().unwrap());
}

#[test]
fn runs_include_early_takeovers_and_aborted_transactions() {
    assert!((0..SEEDS).any(|seed| run(seed, false).0.early_takeover_count > 0));
    assert!((0..SEEDS).any(|seed| !run(seed, false).0.fenced.is_empty()));
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 0..seeds::sample_size(2) {
        assert_eq!(run(seed, false), run(seed, false));
    }
}

/// With this seed, the gateway steps down while a heartbeat is waiting for an in-flight commit to finish.
#[test]
fn cancelled_commit_is_not_treated_as_drained() {
    assert_eq!(run(427, false).0.violations, [""; 0]);
}
