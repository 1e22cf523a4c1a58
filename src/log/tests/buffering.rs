//! Tests of write buffers and of syncing partitions between checkpoints.

use streamkeeper_storage::disk::sim::Fault;

use super::*;

fn file_len(fixture: &Fixture) -> u64 {
    fixture.disk.open(&log_path(partition(0), 0), OpenMode::Read).unwrap().len().unwrap()
}

#[test]
fn small_batches_are_written_together() {
    let mut fixture = Fixture::new();
    let bytes = batch(0, &[1], 10_000).len() as u64;
    for offset in 0..26 {
        fixture.append_to_buffer(partition(0), &batch(offset, &[1], 10_000));
    }
    assert_eq!(file_len(&fixture), 0);
    fixture.append_to_buffer(partition(0), &batch(26, &[1], 10_000));
    assert_eq!(file_len(&fixture), 27 * bytes);
}

#[test]
fn batch_without_a_timestamp_is_written_at_once() {
    let mut fixture = Fixture::new();
    let bytes = batch(0, &[-1], 10);
    fixture.append_to_buffer(partition(0), &bytes);
    assert_eq!(file_len(&fixture), bytes.len() as u64);
}

#[test]
fn error_of_a_background_write_fails_the_next_checkpoint() {
    let mut fixture = Fixture::new();
    let writes = fixture.writer.background_writes();
    fixture.append_to_buffer(partition(0), &batch(0, &[1], 300_000));
    fixture.disk.fail(Fault::Write, 1);
    writes.try_recv().unwrap().run();
    let error = fixture.writer.sync(Lsn(1)).unwrap_err();
    assert!(error.to_string().starts_with("cannot write /logs"), "{error}");
}

#[test]
fn late_background_write_leaves_no_batch_unsynced() {
    let mut fixture = Fixture::new();
    let writes = fixture.writer.background_writes();
    fixture.append_to_buffer(partition(0), &batch(0, &[1], 300_000));
    fixture.sync();
    fixture.append_to_buffer(partition(0), &batch(1, &[1], 10));
    writes.try_recv().unwrap().run();
    fixture.sync();
    let after =
        Fixture::open_all(fixture.disk.power_loss(1, 0), fixture.lsn, &[recovered(partition(0), 2, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), [0, 1]);
}

#[test]
fn checkpoint_deletes_segments_before_it_writes_buffers() {
    let mut fixture = Fixture::new();
    fixture.append(partition(1), &batch(0, &[1], 10_000));
    fixture.append_to_buffer(partition(0), &batch(0, &[1], 5_000));
    fixture.disk.set_free_bytes(0);
    fixture.writer.raise_log_start(partition(1), Offset(1));
    fixture.sync();
    assert!(file_len(&fixture) > 5_000);
}

#[test]
fn buffers_stay_within_the_tail_cache_if_the_background_thread_stalls() {
    let mut fixture = Fixture::new();
    fixture.options.tail_bytes_max = 100_000;
    fixture.reopen(&[]).unwrap();
    let _stalled = fixture.writer.background_writes();
    let bytes = batch(0, &[1], 1_000).len() as u64;
    for count in 1..500 {
        fixture.append_to_buffer(partition(0), &batch(count - 1, &[1], 1_000));
        assert!(count.unsigned_abs() * bytes - file_len(&fixture) <= 50_000);
    }
}

#[test]
fn batches_that_bypass_the_journal_count_toward_the_limit_of_the_buffers() {
    let mut fixture = Fixture::new();
    fixture.options.tail_bytes_max = 100_000;
    fixture.reopen(&[]).unwrap();
    fixture.append_to_buffer(partition(0), &batch(0, &[1], 1_000));
    assert_eq!(file_len(&fixture), 0);
    let large = batch(0, &[1], 90_000);
    fixture.writer.append_to_buffer(partition(1), Offset(0), &large, &fixture.settings, TimestampMs(0)).unwrap();
    assert!(file_len(&fixture) > 1_000);
}

#[test]
fn one_read_spans_the_file_and_the_buffer() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.sync();
    // After a restart, the tail cache lacks the first batch.
    fixture.reopen(&[recovered(partition(0), 1, 0)]).unwrap();
    for offset in 1..4 {
        fixture.append_to_buffer(partition(0), &batch(offset, &[2000 + offset], 50));
    }
    fixture.publish(partition(0));
    assert_eq!(fixture.read(partition(0), 0, 10_000), [0, 1, 2, 3]);
    let found = fixture.log(partition(0)).offset_for_timestamp(TimestampMs(2002), Offset(4)).unwrap();
    assert_eq!(found.unwrap().offset, Offset(2));
}

#[test]
fn synced_partition_survives_power_loss_while_a_checkpoint_is_pending() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    let _never_run = fixture.writer.begin_checkpoint(Lsn(1));
    fixture.append_to_buffer(partition(0), &batch(1, &[1], 10));
    fixture.writer.sync_partitions(&[partition(0)].into()).unwrap();
    let after = Fixture::open_all(fixture.disk.power_loss(1, 0), Lsn(0), &[recovered(partition(0), 2, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), [0, 1]);
}

#[test]
fn sync_is_skipped_only_if_an_earlier_one_has_covered_its_batches() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.writer.sync_partitions(&[partition(0)].into()).unwrap();
    let [second, third, fourth] = [1, 2, 3].map(|offset| {
        fixture.append_to_buffer(partition(0), &batch(offset, &[1], 10));
        fixture.writer.begin_syncs(&[partition(0)].into()).pop().unwrap()
    });
    third.run().unwrap();
    fixture.disk.fail(Fault::Sync, 1);
    second.run().expect("the third batch's sync has covered the second");
    fourth.run().expect_err("the fourth batch needs a sync of its own");
}

#[test]
fn sync_that_failed_in_a_checkpoint_also_fails_for_the_committer() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.disk.fail(Fault::Sync, 1);
    fixture.writer.sync(Lsn(1)).unwrap_err();
    fixture.write(partition(0), 1);
    let error = fixture.writer.sync_partitions(&[partition(0)].into()).unwrap_err();
    assert!(error.to_string().contains("an earlier sync in this partition failed"), "{error}");
}

#[test]
fn recovery_reads_only_the_batches_after_the_checkpoint() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.sync();
    fixture.write(partition(0), 2);
    let expected = fixture.log(partition(0)).segment_infos();
    // A scan from the start would fail at this base offset.
    fixture.disk.flip_bit(&log_path(partition(0), 0), 7, 0).unwrap();
    fixture.reopen(&[recovered(partition(0), 3, 0)]).unwrap();
    assert_eq!(fixture.log(partition(0)).segment_infos(), expected);
}
