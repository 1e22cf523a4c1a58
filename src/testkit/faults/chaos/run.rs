//! One run of chaos mode: counts the requests, and finds the fault for each in a plan or in a seed's schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_protocol::{ApiKey, Request};
use tokio::time::Instant;

use super::catalog::{self, Action, Sender};
use super::final_error::FailingRecords;
use super::options::Chaos;
use super::pattern::NamePattern;
use super::plan::{PLANNED_MAX, PlannedFault, Replay};
use super::report::{ChaosReport, ChaosState};
use super::schedule::Schedule;
use super::subject::{Position, Subject, SubjectCounts};
use super::table::{ChaosFault, Trigger};
use crate::faults::fault::Fault;

#[derive(Debug)]
pub(super) struct Run {
    started: Instant,
    counts: BTreeMap<(Trigger, ApiKey), u64>,
    subject_counts: SubjectCounts,
    /// If a replay names a subject, its numbers count only that subject's requests.
    subject: Option<Subject>,
    /// The position of the request at which a planned fault is due.
    pub(super) position: Option<Position>,
    /// Whether all clients so far recover from refused connections.
    pub(super) may_refuse: bool,
    /// The ports of the applications that have sent a request.
    pub(super) active_applications: BTreeSet<u16>,
    /// The clients' ports of the connections that were checked for bypassing their application's address.
    pub(super) checked_connections: BTreeSet<u16>,
    /// The commit at which the latest coordinator outage began, and the end of that outage.
    pub(super) coordinator_outage: Option<(Request, Instant)>,
    pub(super) failing: Option<FailingRecords>,
    schedule: Option<Schedule>,
    /// The planned faults that have not been injected.
    pub(super) plan: Vec<PlannedFault>,
    /// The clients that a replay spares.
    pub(super) spared: Vec<NamePattern>,
    /// The time by which clients have probably reacted to the latest fault.
    pub(super) reaction_end: Option<Instant>,
    /// The end of the latest outage, or the time at which a retry of [`Self::failing`] last failed.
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
            counts: BTreeMap::new(),
            subject_counts: SubjectCounts::default(),
            subject: None,
            position: None,
            may_refuse: true,
            active_applications: BTreeSet::new(),
            checked_connections: BTreeSet::new(),
            coordinator_outage: None,
            failing: None,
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
    pub(super) fn replay(&mut self, Replay { faults, spared, subject }: Replay) -> Result<(), String> {
        if self.plan.len() + faults.len() > PLANNED_MAX {
            return Err(format!("at most {PLANNED_MAX} faults can be replayed"));
        }
        if !self.plan.is_empty() && subject != self.subject {
            return Err("the replayed faults of a test must name the same topic or group".to_owned());
        }
        for planned in &faults {
            let count = match (planned.fault.row().trigger, &subject) {
                (Trigger::Request, Some(subject)) => self.subject_counts.get(planned.api, subject),
                (trigger, None) => self.counts.get(&(trigger, planned.api)).copied(),
                (_, Some(_)) => return Err(format!("{planned} cannot be limited to a topic or group")),
            };
            if count.is_some_and(|count| count >= planned.request) {
                return Err(format!("the request for {planned} has already arrived; replay before the clients start"));
            }
        }
        self.plan.extend(faults);
        self.spared = spared;
        self.subject = subject;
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

    /// Counts a trigger. Returns its number, and its fault, which stays in the plan.
    pub(super) fn count(&mut self, trigger: Trigger, api: ApiKey) -> (u64, Option<PlannedFault>) {
        let count = self.counts.entry((trigger, api)).or_default();
        *count += 1;
        let mut faults = self.plan.iter().filter(|planned| planned.fault.row().trigger == trigger);
        (*count, faults.find(|planned| planned.is_at(api, *count)).copied())
    }

    /// Like [`Self::count`], for [`Trigger::Request`].
    pub(super) fn count_request(&mut self, api: ApiKey, subjects: BTreeSet<Subject>) -> (u64, Option<PlannedFault>) {
        let (number, mut planned) = self.count(Trigger::Request, api);
        let mut positions: Vec<Position> =
            subjects.into_iter().filter_map(|subject| self.subject_counts.count(api, subject)).collect();
        if let Some(subject) = &self.subject {
            positions.retain(|position| position.subject == *subject);
            let is_due = |planned: &&PlannedFault| positions.iter().any(|at| planned.is_at(api, at.request));
            planned = self.plan.iter().find(is_due).copied();
        }
        if planned.is_some() {
            self.position = positions.pop();
        }
        (number, planned)
    }

    /// Removes a fault from the plan.
    pub(super) fn take(&mut self, planned: PlannedFault) {
        self.plan.retain(|other| *other != planned);
    }

    /// Ends the outages, which belong to a test.
    pub(super) fn end_outages(&mut self) {
        self.outage_end = None;
        self.coordinator_outage = None;
        self.failing = None;
    }

    /// Returns how a request fails because of an outage that began earlier.
    pub(super) fn outage(&self, request: &Request) -> Option<Fault> {
        let now = Instant::now();
        if request.api() == ApiKey::Produce {
            return self.outage_end.filter(|end| now < *end).and_then(|_| catalog::outage(request));
        }
        let (first, _) = self.coordinator_outage.as_ref().filter(|(_, end)| now < *end)?;
        catalog::coordinator_outage(first, request)
    }

    /// Returns the fault that a seed gives the request with this number.
    pub(super) fn draw(&mut self, request: &Request, sender: &Sender<'_>, number: u64) -> Option<PlannedFault> {
        let now = self.elapsed();
        let fault = self.schedule.as_mut()?.fault(request, sender, number, now)?;
        Some(PlannedFault { api: request.api(), request: number, fault })
    }

    /// Begins a fault. Returns `None` if it does not apply to the request.
    pub(super) fn begin(&mut self, planned: PlannedFault, request: &Request, sender: &Sender<'_>) -> Option<Action> {
        let action = catalog::action(planned.fault, request, sender)?;
        self.take(planned);
        match planned.fault {
            ChaosFault::Outage(length) => self.outage_end = Some(Instant::now() + length),
            ChaosFault::CoordinatorOutage(length) => {
                self.coordinator_outage = Some((request.clone(), Instant::now() + length));
            }
            _ => {}
        }
        Some(action)
    }
}
