//! Runs the state machines of schemas and of ACLs, which are independent of the others.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_cluster::{access, registry};
use streamkeeper_runtime::engine::Rejection;
use streamkeeper_state::{ReplyTo, StateMachine};

use super::{Engine, Step, decide};
use crate::{ClusterReply, Reply, events, persist};

pub(super) fn step_registry(engine: &mut Engine, input: registry::Input, caller: Option<ReplyTo>, step: &mut Step) {
    let Some(decision) = decide(&mut engine.extension.registry, &mut engine.env, input, caller, step) else { return };
    let lsn = engine.last_lsn.next();
    let mut items = Vec::with_capacity(decision.records.len());
    for record in &decision.records {
        events::log_registry(&mut step.events, engine.extension.registry.hard.image(), record);
        engine.extension.registry.hard.replay(lsn, record);
        items.push(persist::item(lsn, record));
    }
    engine.finish(
        items,
        decision.required_lsn,
        decision.replies,
        |reply| Reply::Extension(ClusterReply::Registry(reply)),
        step,
    );
}

pub(super) fn step_access(engine: &mut Engine, input: access::Input, caller: Option<ReplyTo>, step: &mut Step) {
    let Some(decision) = decide(&mut engine.extension.access, &mut engine.env, input, caller, step) else { return };
    let lsn = engine.last_lsn.next();
    let items = decision.records.iter().map(|record| persist::item(lsn, record));
    let rejection = Rejection::of(caller, Some(ErrorCode::PolicyViolation));
    let Some(items) = engine.encode(items, rejection, step) else { return };

    for record in &decision.records {
        events::log_access(&mut step.events, &engine.extension.access.hard, record);
        engine.extension.access.hard.replay(lsn, record);
    }
    engine.finish(items, decision.required_lsn, decision.replies, Reply::response, step);
}
