//! Tests of per-partition leader epoch tracking.

use super::*;

fn restart(fixture: &mut Fixture) {
    Arc::make_mut(&mut fixture.env.image).leader_epoch += 1;
}

fn roll_back(fixture: &mut Fixture) {
    restart(fixture);
    for record in fixture.states.mark_rollback(&fixture.env, &[P0]).records {
        fixture.states.replay(Lsn(1), &record);
    }
}

fn epoch_starts(fixture: &Fixture) -> Vec<(i32, i64)> {
    fixture.states.leader_epochs().map(|(_, epoch, start)| (epoch, start.0)).collect()
}

#[test]
fn only_a_rollback_stores_an_epoch() {
    let mut fixture = Fixture::new();
    restart(&mut fixture);
    fixture.append(P0, plain(3));
    assert_eq!(epoch_starts(&fixture), []);
    roll_back(&mut fixture);
    roll_back(&mut fixture);
    assert_eq!(epoch_starts(&fixture), [(3, 3)], "epoch 2 has no records");
    fixture.append(P0, plain(4));
    roll_back(&mut fixture);
    assert_eq!(epoch_starts(&fixture), [(3, 3), (4, 7)]);
    fixture.states.remove_topic(WORDS);
    assert_eq!(epoch_starts(&fixture), []);
}

#[test]
fn epochs_count_as_memory_until_the_log_start_offset_passes_them() {
    let mut fixture = Fixture::new();
    for _ in 0..5 {
        roll_back(&mut fixture);
        fixture.append(P0, plain(1));
    }
    let used_bytes = |fixture: &Fixture| fixture.states.memory(&fixture.env).used_bytes;
    assert_eq!(used_bytes(&fixture), PARTITION_BYTES + 5 * EPOCH_BYTES);
    fixture.advance_start(P0, 3);
    assert_eq!(epoch_starts(&fixture), [(4, 3), (5, 4)]);
    assert_eq!(used_bytes(&fixture), PARTITION_BYTES + 2 * EPOCH_BYTES);
}
