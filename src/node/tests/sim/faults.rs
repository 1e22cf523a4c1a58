//! Fault injection for the broker process, its storage and the client processes.

use streamkeeper_runtime::Failure;
use streamkeeper_storage::disk::sim::Fault;
use streamkeeper_storage::store::mem;

use super::fault_profile::FaultKind;
use super::world::{Connection, Event, World};
use crate::Durability;

/// A substring of each fatal broker error, and the coverage point that it hits.
const FAILURES: [(&str, &str); 6] = [
    ("KV store: ", "a KV store error interrupts a checkpoint"),
    ("no storage space", "a full disk stops the broker"),
    ("injected: SyncDir", "a sync of a directory fails"),
    ("injected: Sync", "a sync of a file fails"),
    ("injected: ShortWrite", "a write fails partway"),
    ("injected: Write", "a write fails"),
];

impl World {
    /// Handles a fatal broker error, which must result from an injected fault.
    pub(super) fn on_broker_failure(&mut self, failure: &Failure) {
        assert!(self.may_fail, "the broker failed without an injected fault: {failure}");
        let failure = failure.to_string();
        if let Some((_, point)) = FAILURES.iter().find(|(pattern, _)| failure.contains(pattern)) {
            self.ctx.coverage.hit(point);
        }
        self.log(("the broker fails", failure));
        self.crash_broker();
    }

    /// Terminates the broker, leaves its storage as a crash or power loss would, and schedules a restart.
    pub(super) fn crash_broker(&mut self) {
        if let Some(mut node) = self.node.take() {
            node.record_crash_coverage(&mut self.ctx.coverage);
        }
        let disk = &self.storage.disk;
        self.storage.disk = if std::mem::take(&mut self.is_power_loss_pending) {
            let percent = [0, 20, 50, 90][usize::try_from(self.rng.below(4)).unwrap()];
            self.log(("power is lost", percent));
            self.ctx.coverage.hit("power is lost");
            self.storage.disk.power_loss(self.rng.next_u64(), percent)
        } else {
            disk.process_kill()
        };
        self.may_fail = false;
        // Most clients notice the disconnect before their request times out.
        for actor in 0..self.connections.len() {
            if let Some(number) = self.connections[actor].in_flight
                && self.chance_percent(80)
            {
                let ms = self.random_between(0, 200);
                self.schedule(ms, Event::TimedOut((actor, number)));
            }
        }
        let ms = self.random_between(0, 2_000);
        self.schedule(ms, Event::BrokerStart);
    }

    pub(super) fn start_broker(&mut self) {
        if self.node.is_some() {
            return;
        }
        let is_interrupted = self.chance_percent(self.profile.startup_crash_percent);
        if is_interrupted {
            self.storage.disk.die_at_change(1 + self.rng.below(30));
            self.is_power_loss_pending =
                Durability::configured(&self.config) == Durability::Synced && self.chance_percent(50);
        }
        let jump = self.random_between(-self.profile.clock_jump_ms_max, self.profile.clock_jump_ms_max);
        let loaded = self.storage.load(&self.config, self.ctx.now + jump, self.rng.next_u64());
        let loaded = loaded.and_then(|loaded| {
            self.checker.on_restart(loaded.engine(), self.ctx.now);
            self.departures.on_restart(&self.config, self.ctx.now);
            for checker in &mut self.streams_checkers {
                checker.on_restart(loaded.engine(), &mut self.ctx);
            }
            loaded.with_limits(self.limits).begin_leader_epoch()
        });
        match loaded {
            Ok(loaded) => {
                self.log(("the broker starts", loaded.engine().last_lsn()));
                self.node = Some(loaded.start(self.ctx.now));
                // If the injected crash did not happen during startup, it is still pending.
                self.may_fail = is_interrupted || self.may_be_full();
                self.verify_logs(true);
            }
            Err(error) => {
                assert!(is_interrupted || self.may_be_full(), "the broker failed to start: {error}");
                self.ctx.coverage.hit("a start is interrupted");
                self.log(("the start is interrupted", error.to_string()));
                self.crash_broker();
            }
        }
    }

    pub(super) fn inject_fault(&mut self) {
        let Some(interval_ms_max) = self.profile.fault_interval_ms_max else { return };
        let is_relaxed = Durability::configured(&self.config) == Durability::Relaxed;
        let kind = self.profile.next_fault(&mut self.rng, is_relaxed);
        self.log(format!("{kind:?}"));
        match kind {
            FaultKind::ClientRestart => self.restart_client(),
            FaultKind::ClientPause => self.freeze_client(),
            kind if self.node.is_some() => self.inject_broker_fault(kind),
            _ => {}
        }
        let ms = self.random_between(0, interval_ms_max);
        self.schedule(ms, Event::Fault);
    }

    /// Sometimes kills the broker or cuts its power, now or during its next file operations. Random faults would rarely
    /// hit a step as short as a topology change.
    pub(super) fn maybe_crash_soon(&mut self) {
        if self.ctx.faults_stopped || self.chance_percent(50) {
            return;
        }
        let loses_power = Durability::configured(&self.config) == Durability::Synced && self.chance_percent(50);
        let kind = if loses_power { FaultKind::PowerLoss } else { FaultKind::Kill };
        self.log(format!("{kind:?}"));
        self.inject_broker_fault(kind);
    }

    fn restart_client(&mut self) {
        let index = usize::try_from(self.rng.below(self.connections.len() as u64)).unwrap();
        let (client, ctx) = self.actor(index);
        if client.restart(ctx) {
            ctx.coverage.hit("a client restarts");
            self.connections[index] = Connection::default();
            self.notice_exit(index);
        }
    }

    fn freeze_client(&mut self) {
        let index = usize::try_from(self.rng.below(self.connections.len() as u64)).unwrap();
        let ms = self.random_between(100, 3 * self.ctx.session_timeout_ms / 2);
        self.connections[index].frozen_until = self.ctx.now + ms;
        self.ctx.coverage.hit("a client pauses");
    }

    fn inject_broker_fault(&mut self, kind: FaultKind) {
        let disk = self.storage.disk.clone();
        self.may_fail |= match kind {
            FaultKind::BrokerPause | FaultKind::ClientRestart | FaultKind::ClientPause => false,
            FaultKind::FullDisk => self.reserved_bytes() == 0,
            _ => true,
        };
        match kind {
            FaultKind::Kill | FaultKind::PowerLoss => {
                self.is_power_loss_pending = kind == FaultKind::PowerLoss;
                if self.chance_percent(30) {
                    self.crash_broker();
                } else {
                    disk.die_at_change(1 + self.rng.below(12));
                }
            }
            FaultKind::IoError => {
                let faults = [Fault::Write, Fault::ShortWrite, Fault::Sync, Fault::SyncDir, Fault::Namespace];
                let fault = faults[usize::try_from(self.rng.below(5)).unwrap()];
                disk.fail(fault, 1 + self.rng.below(6));
            }
            FaultKind::FullDisk => {
                // Another process fills the disk, leaving between half and roughly all of the reserved space.
                let reserved_bytes = self.reserved_bytes();
                disk.set_free_bytes(reserved_bytes / 2 + self.rng.below(reserved_bytes / 2 + 20_000));
                let ms = self.random_between(0, 5_000);
                self.schedule(ms, Event::DiskFreed);
            }
            FaultKind::StoreError => {
                let failure = if self.chance_percent(50) { mem::Failure::Applied } else { mem::Failure::NotApplied };
                self.storage.store.fail(1, failure);
            }
            FaultKind::BrokerPause => {
                let ms = self.random_between(100, 15_000);
                if let Some(node) = &mut self.node {
                    node.freeze(ms);
                }
            }
            FaultKind::ClientRestart | FaultKind::ClientPause => {}
        }
    }

    /// The value of `disk.free.min.bytes`.
    fn reserved_bytes(&self) -> u64 {
        self.config.disk_free_min_bytes.map_or(0, i64::unsigned_abs)
    }

    /// Whether a write may fail because the disk is full.
    fn may_be_full(&self) -> bool {
        self.reserved_bytes() == 0 && self.storage.disk.is_limited()
    }
}
