//! One run of chaos mode: counts the requests, and finds the fault for each in a plan or in a seed's schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_protocol::{ApiKey, Request};
use tokio::time::Instant;

use super::catalog::{self, Action};
use super::deployment;
use super::options::Chaos;
use super::pattern::NamePattern;
use super::plan::{ChaosFault, PLANNED_MAX, PlannedFault, Replay, RevokeTime};
use super::report::{ChaosReport, ChaosState};
use super::schedule::Schedule;
use crate::faults::context::Context;
use crate::faults::fault::Fault;

#[derive(Debug)]
pub(super) struct Run {
    started: Instant,
    requests: BTreeMap<ApiKey, u64>,
    /// The number of fetches that have returned records to a member.
    deliveries: u64,
    /// The number of fetches that have returned records to an application.
    reads: BTreeMap<ApiKey, u64>,
    /// Whether all clients so far recover from refused connections.
    pub(super) may_refuse: bool,
    /// The ports of the applications that have sent a request.
    pub(super) active_applications: BTreeSet<u16>,
    /// The commit at which the latest coordinator outage began, and the end of that outage.
    pub(super) coordinator_outage: Option<(Request, Instant)>,
    schedule: Option<Schedule>,
    /// The planned faults that have not been injected.
    pub(super) plan: Vec<PlannedFault>,
    /// The clients that a replay spares.
    pub(super) spared: Vec<NamePattern>,
    /// The time by which clients have probably reacted to the latest fault.
    pub(super) reaction_end: Option<Instant>,
    /// The end of the latest outage.
    pub(super) outage_end: Option<Instant>,
    /// The time at which the broker last stopped refusing connections.
    pub(super) refusal_end: Option<Instant>,
    /// While the state is [`ChaosState::Off`], the run only counts requests.
    pub(super) report: ChaosReport,
}

impl Run {
    /// A run that only counts requests, so that a later [`Run::replay`] can refer to them.
    pub(super) fn counting() -> Self {
        Self {
            started: Instant::now(),
            requests: BTreeMap::new(),
            deliveries: 0,
            reads: BTreeMap::new(),
            may_refuse: true,
            active_applications: BTreeSet::new(),
            coordinator_outage: None,
            schedule: None,
            plan: Vec::new(),
            spared: Vec::new(),
            reaction_end: None,
            outage_end: None,
            refusal_end: None,
            report: ChaosReport::default(),
        }
    }

    pub(super) fn seeded(chaos: Chaos) -> Self {
        tracing::info!(seed = chaos.seed, intensity = chaos.intensity.name(), "chaos started");
        let schedule = Some(Schedule::new(chaos.clone()));
        let report = ChaosReport { state: ChaosState::Running, options: Some(chaos), ..ChaosReport::default() };
        Self { schedule, report, ..Self::counting() }
    }

    pub(super) fn planned(plan: Vec<PlannedFault>) -> Self {
        let report = ChaosReport { state: ChaosState::Running, ..ChaosReport::default() };
        Self { plan, report, ..Self::counting() }
    }

    /// Adds faults to the plan, and ends any seed's schedule.
    pub(super) fn replay(&mut self, Replay { faults, spared }: Replay) -> Result<(), String> {
        if self.plan.len() + faults.len() > PLANNED_MAX {
            return Err(format!("at most {PLANNED_MAX} faults can be replayed"));
        }
        for planned in &faults {
            let count = match planned.fault {
                ChaosFault::Revoke(_) => Some(&self.deliveries),
                ChaosFault::AtRead(_) => self.reads.get(&planned.api),
                _ => self.requests.get(&planned.api),
            };
            if count.is_some_and(|count| *count >= planned.request) {
                return Err(format!("the request for {planned} has already arrived; replay before the clients start"));
            }
        }
        self.plan.extend(faults);
        self.spared = spared;
        self.schedule = None;
        self.report.options = None;
        if self.report.state == ChaosState::Off {
            self.report.state = ChaosState::Running;
        }
        Ok(())
    }

    pub(super) fn is_seeded(&self) -> bool {
        self.schedule.is_some()
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    pub(super) fn current_report(&self) -> ChaosReport {
        let skipped = self.schedule.as_ref().map_or(0, |schedule| schedule.skipped);
        let planned = self.plan.iter().map(ToString::to_string).collect();
        ChaosReport { skipped, planned, ..self.report.clone() }
    }

    /// Counts a request and returns its number.
    pub(super) fn count(&mut self, api: ApiKey) -> u64 {
        let count = self.requests.entry(api).or_default();
        *count += 1;
        *count
    }

    /// Counts a fetch that returns records to a member. Returns its number, and its revocation if it has one.
    pub(super) fn count_delivery(&mut self) -> (u64, Option<RevokeTime>) {
        self.deliveries += 1;
        let index = self
            .plan
            .iter()
            .position(|planned| planned.request == self.deliveries && matches!(planned.fault, ChaosFault::Revoke(_)));
        match index.map(|index| self.plan.remove(index).fault) {
            Some(ChaosFault::Revoke(time)) => (self.deliveries, Some(time)),
            _ => (self.deliveries, None),
        }
    }

    /// Counts a fetch that returns records to an application. Returns its number, and its fault, which stays in the plan.
    pub(super) fn count_read(&mut self, api: ApiKey) -> (u64, Option<PlannedFault>) {
        let count = self.reads.entry(api).or_default();
        *count += 1;
        let mut faults = self.plan.iter().filter(|planned| matches!(planned.fault, ChaosFault::AtRead(_)));
        (*count, faults.find(|planned| planned.is_at(api, *count)).copied())
    }

    /// Returns how a request fails because of an outage that began earlier.
    pub(super) fn outage(&self, request: &Request) -> Option<Fault> {
        let now = Instant::now();
        if request.api() == ApiKey::Produce {
            return self.outage_end.filter(|end| now < *end).and_then(|_| catalog::outage(request));
        }
        let (first, _) = self.coordinator_outage.as_ref().filter(|(_, end)| now < *end)?;
        deployment::coordinator_outage(first, request)
    }

    /// Returns the fault for the request with this number, if it has one.
    pub(super) fn take_fault(&mut self, request: &Request, context: &Context, number: u64) -> Option<Action> {
        let (now, version) = (self.elapsed(), context.version);
        if let Some(schedule) = &mut self.schedule {
            let fault = schedule.fault(request, version, number, now)?;
            return catalog::action(fault, request, version);
        }

        let index = self.plan.iter().position(|planned| {
            planned.is_at(request.api(), number)
                && !matches!(planned.fault, ChaosFault::Revoke(_) | ChaosFault::AtRead(_))
        })?;
        let fault = self.plan.get(index)?.fault;
        let action = catalog::action(fault, request, version)
            .or_else(|| deployment::action(fault, request, context, self.may_refuse))?;
        self.plan.remove(index);
        match fault {
            ChaosFault::Outage(length) => self.outage_end = Some(Instant::now() + length),
            ChaosFault::CoordinatorOutage(length) => {
                self.coordinator_outage = Some((request.clone(), Instant::now() + length));
            }
            _ => {}
        }
        Some(action)
    }
}
