//! Tests of the engine's handling of panics.

use streamkeeper_base::types::Rng;

use super::*;
use crate::standalone::Standalone;

fn engine() -> Engine<Standalone> {
    let env = Env::new(Arc::default(), Rng::from_seed(1), TimestampMs(0));
    Engine::new(env)
}

#[test]
#[should_panic(expected = "a failed assertion")]
fn checked_build_does_not_catch_a_panic_without_a_caller() {
    let mut engine = engine();
    let fail = |_: &Coordinator, _: &mut _, _: &mut _| panic!("a failed assertion");
    catch_panic::<_, Standalone, ()>(
        &mut engine.coordinator,
        &mut engine.env,
        Scope::default(),
        None,
        &mut Step::default(),
        fail,
    );
}

#[test]
fn caught_panic_fails_its_caller_and_rebuilds_the_timers() {
    let mut engine = engine();
    let mut step = Step::<Standalone>::default();
    assert_eq!(engine.next_deadline(), None);
    recover_from_panic(&mut engine.transactions, &mut engine.env, (), Some(ReplyTo(7)), &mut step);
    assert!(matches!(step.replies[..], [OutgoingReply { to: ReplyTo(7), outcome: Err(Unavailable::Panicked), .. }]));
    assert!(engine.next_deadline().is_some());
}
