//! Stops and kills an application at a *read*: a fetch that returns records to it.
//!
//! The number of empty fetches depends on timing, and a search records only the first few. Reads therefore have their own
//! numbers.

use std::sync::Arc;

use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::ApiKey;
use tokio::time::{Instant, sleep};

use super::plan::PlannedFault;
use super::table::{ChaosFault, Trigger};
use super::{REACTION_TIME, new_event};
use crate::faults::Faults;
use crate::faults::applications::has_records;
use crate::faults::context::Context;
use crate::faults::revocation::HANDOVER;

/// Completes an application's fetch, and triggers its fault if it is a read.
pub(in crate::faults) async fn follow_read(faults: Arc<Faults>, context: Context, api: ApiKey, work: Work) -> Outcome {
    let mut outcome = work.outcome().await;
    if outcome.response_mut().is_some_and(|response| has_records(response))
        && let Some(planned) = count(&faults, &context, api)
    {
        if planned.fault == ChaosFault::StopAppBeforeRead {
            restart(&faults, &context, planned).await;
        } else {
            tokio::spawn(async move {
                sleep(HANDOVER).await;
                restart(&faults, &context, planned).await;
            });
        }
    }
    outcome
}

/// Counts a read, and returns its fault.
fn count(faults: &Faults, context: &Context, api: ApiKey) -> Option<PlannedFault> {
    let mut controller = faults.chaos.controller.lock();
    if !controller.is_active() || controller.spares(context, api) {
        return None;
    }
    let planned = controller.count(Trigger::Read, api);
    if planned.is_some() {
        // The test's own stop must wait for the fault.
        controller.run.as_mut()?.reaction_end = Some(Instant::now() + REACTION_TIME);
    }
    planned
}

/// Returns `None` if the process or the test has ended since the read, or if chaos was paused.
async fn restart(faults: &Faults, context: &Context, planned: PlannedFault) -> Option<()> {
    let caller = context.caller.as_ref()?;
    let (event, signaled) = {
        let mut controller = faults.chaos.controller.lock();
        let run = controller.run.as_mut().filter(|_| faults.chaos.is_active())?;
        if !run.plan.contains(&planned) {
            return None;
        }
        let (verb, signaled) = if planned.fault == ChaosFault::KillAppAfterRead {
            drop(caller.freeze()?);
            ("killed", None)
        } else {
            ("stopped", Some(caller.stop()?))
        };
        run.take(planned);
        let name = &caller.application.name;
        let order = if planned.fault == ChaosFault::StopAppBeforeRead { "before" } else { "after" };
        let detail = format!("{verb} application {name} just {order} records were sent to it, and restarted it");
        (new_event(run, planned, context, detail), signaled)
    };
    faults.chaos.record(planned, &event);
    faults.observer.record_restart_at_read(&event);
    if let Some(signaled) = signaled {
        signaled.await;
    }
    Some(())
}
