//! Deterministic simulation of the broker below the network layer, in virtual time on one thread. It runs the real
//! state machines, batcher, committer, journal, logs and checkpointer. A seed determines the whole run.
//!
//! The parts are:
//!
//! - **Workload** (`workload.rs`): model producers with and without transactions, offset committers, up to 20 group
//!   members and an admin client. Streams applications are redeployed with other topologies and zones
//!   (`application.rs`). Some runs have a bad neighbor (`neighbor.rs`) and small size limits.
//! - **Fault injection** (`fault_profile.rs`, `faults.rs`, `world.rs`): crashes, power losses, I/O errors, a full disk,
//!   process pauses, and delayed, lost or duplicated messages.
//! - **Connections** (`sockets.rs`, `traffic.rs`): members are killed, stall, fall silent or are cut off, and a proxy restarts. A
//!   quarter of the runs have the default intervals and session timeouts, so closed connections can remove members.
//! - **Invariant checker** (`invariants.rs`): after every step, no task has two owners and no epoch has decreased.
//!   `streams_invariants.rs` checks topology changes and the placement of replicas. `departures.rs` checks that every
//!   removal or replacement of a member has its evidence, and that the member can no longer commit.
//!   `classic_departures.rs` does so for the classic protocol.
//! - **Oracles** (`oracle.rs`, `offset_oracle.rs`): acknowledged data is never lost or changed. The logs are read
//!   continuously, and from the start after every restart.
//! - **Recovery check** (`recovery.rs`): a copy of all files is loaded periodically and compared with the live state.
//! - **Coverage** (`coverage.rs`): rare situations that must occur in at least one run.
//!
//! Once the faults stop, the run must converge in bounded time: every group is `Stable` and every task has exactly one
//! owner.

mod actor;
mod admin;
mod application;
mod classic_departures;
mod classic_member;
mod commits;
mod consumer_member;
mod coverage;
mod departures;
mod fault_profile;
mod faults;
mod forced_expiry;
mod invariants;
mod member;
mod member_txn;
mod neighbor;
pub(super) mod node;
mod offset_committer;
mod offset_oracle;
mod oracle;
mod producer;
mod recovery;
mod restored;
mod share_member;
mod slow_assertions;
mod sockets;
mod storage_model;
mod streams_invariants;
mod streams_member;
mod streams_moves;
mod subscription;
mod traffic;
mod txn_producer;
mod workload;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use actor::SimContext;
use coverage::{COVERAGE_POINTS, Coverage};
use fault_profile::{FaultProfile, random_config, with_short_sessions};
use oracle::Oracle;
use streamkeeper_base::types::{Rng, seeds};
use workload::Workload;
use world::World;

/// The default number of seeds.
const SEEDS: u64 = 300;
/// With at least this many seeds, every coverage point must be hit.
const SEEDS_FOR_FULL_COVERAGE: u64 = 1_000;
/// The virtual time at which each run starts.
const START_MS: i64 = 1_700_000_000_000;
/// Maximum time from the last fault to convergence. The sessions and transactions of dead clients have to expire first.
const CONVERGENCE_MS_MAX: i64 = 60_000;

/// The result of one run.
#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    /// A hash of the run's trace, to check determinism.
    fingerprint: u64,
    /// The time from the last fault to convergence.
    converged_after_ms: i64,
    coverage: Coverage,
}

fn run(seed: u64, verbose: bool) -> Outcome {
    let mut world = world(seed, verbose);
    // Runs with longer session timeouts last longer.
    let length_ms = world.length_ms_min + i64::try_from(world.ctx.rng.below(10_000)).unwrap();
    let end = START_MS + length_ms.max(length_ms * world.ctx.session_timeout_ms / 4_000);
    while world.ctx.now < end {
        world.step();
    }
    world.stop_faults();
    let faults_stopped_at = world.ctx.now;
    while !world.has_converged() {
        world.step();
        world.ctx.have_clients_finished |= world.have_clients_finished();
        assert!(world.ctx.now - faults_stopped_at <= CONVERGENCE_MS_MAX, "the run did not converge in time");
    }
    world.verify_logs(true);
    world.check_recovery();
    Outcome {
        fingerprint: world.fingerprint(),
        converged_after_ms: world.ctx.now - faults_stopped_at,
        coverage: world.ctx.coverage,
    }
}

fn world(seed: u64, verbose: bool) -> World {
    let mut rng = Rng::from_seed(seed);
    let mut config = random_config(&mut rng);
    let profile = FaultProfile::random(&mut rng, &config);
    // Below the allowed minimum, and shorter than some share consumers' processing time, so that locks expire.
    (config.group_share_min_record_lock_duration_ms, config.group_share_record_lock_duration_ms) = (250, 250);
    let slow_revocation_percent = rng.below(2) * rng.below(80);
    let session_timeout_ms = with_short_sessions(&config).group_streams_session_timeout_ms;
    let mut ctx = SimContext {
        now: START_MS,
        rng,
        image: Arc::default(),
        queued_count: 0,
        oracle: Oracle::default(),
        coverage: Coverage::default(),
        session_timeout_ms: i64::from(session_timeout_ms),
        rebalance_timeout_ms: 2 * session_timeout_ms / 3,
        slow_revocation_percent,
        groups_to_reset: BTreeSet::new(),
        applications: BTreeMap::new(),
        faults_stopped: false,
        have_clients_finished: false,
    };
    let workload = Workload::random(&mut ctx, &config);
    World::new(seed, ctx, profile, config, workload, verbose)
}

#[test]
fn sim_invariants_hold_under_faults() {
    let counts = COVERAGE_POINTS.map(|_| AtomicU64::new(0));
    let run_count = AtomicU64::new(0);
    seeds::for_each(SEEDS, |seed, verbose| {
        let outcome = run(seed, verbose);
        run_count.fetch_add(1, Ordering::Relaxed);
        for (count, _) in counts.iter().zip(COVERAGE_POINTS).filter(|(_, point)| outcome.coverage.has(point)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        outcome.converged_after_ms
    });
    let counts = counts.map(AtomicU64::into_inner);
    let run_count = run_count.into_inner();
    for (count, point) in counts.iter().zip(COVERAGE_POINTS) {
        println!("{count:>7} of {run_count} runs: {point}");
    }
    let expects_full_coverage = run_count >= SEEDS_FOR_FULL_COVERAGE;
    assert!(!expects_full_coverage || counts.iter().all(|count| *count > 0), "some coverage points were never hit");
}

#[test]
fn sim_same_seed_gives_same_run() {
    for seed in 0..seeds::sample_size(10) {
        assert_eq!(run(seed, false), run(seed, false));
    }
    assert_ne!(run(1, false).fingerprint, run(2, false).fingerprint);
}
