//! A disk that fills up under the machine.

use super::story::{TOPIC, append, asked, commit, committed, create_topic, partition_of};
use super::*;
use crate::disk::Disk;
use crate::machine::ReplyTo;
use crate::protocol::Response;
use crate::protocol::message;
use crate::protocol::messages::create_topics_request::CreatableTopic;
use crate::protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, DeleteTopicsResponse};
use crate::types::{ErrorCode, Offset};
use crate::{catalog, heads};

async fn ask(handle: &Handle, make: impl FnOnce(ReplyTo) -> Input) -> Result<Reply, Unavailable> {
    handle.reserve().await.unwrap().ask(make).await
}

/// One record, as large as they get here.
async fn append_one(handle: &Handle) -> Result<Reply, Unavailable> {
    let partition = partition_of(handle, 0);
    ask(handle, |to| append(to, 81, partition, 1)).await
}

fn create(to: ReplyTo, name: &str) -> Input {
    let topic = message!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
    Input::Catalog(catalog::Input::CreateTopics(asked(to, 7, message!(CreateTopicsRequest { topics: vec![topic] }))))
}

async fn delete_topic(handle: &Handle) -> DeleteTopicsResponse {
    let request = message!(DeleteTopicsRequest { topic_names: vec![TOPIC.into()] });
    match ask(handle, |to| Input::Catalog(catalog::Input::DeleteTopics(asked(to, 5, request)))).await {
        Ok(Reply::Response(Response::DeleteTopics(answer))) => *answer,
        other => panic!("{other:?}"),
    }
}

/// Appends until that is refused. Returns why.
async fn fill(handle: &Handle) -> Unavailable {
    for _ in 0..10_000 {
        if let Err(refused) = append_one(handle).await {
            return refused;
        }
    }
    panic!("the disk never fills up")
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_nearly_full_disk_only_what_makes_the_data_grow_is_refused() {
    let lab = Lab::new(1, Durability::Synced).with(Clock::system(), &[("disk.free.min.bytes", "4000000")]);
    let disk = lab.disk();
    disk.set_capacity(16_000_000);
    let runtime = lab.start_without_photos(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    ask(handle, |to| commit(to, 1, &[0])).await.unwrap();

    fill(handle).await;
    // More than a checkpoint can give back: that would end the shortage at any moment.
    disk.set_room(3_000_000);
    let refused = fill(handle).await;
    assert!(matches!(refused, Unavailable::NoRoom(_)), "{refused}");
    assert_eq!(refused.error_code(true), ErrorCode::KafkaStorageError);
    assert_eq!(refused.error_code(false), ErrorCode::CoordinatorLoadInProgress);
    assert!(disk.volume(&lab.options().data_dir).unwrap().usable_bytes > 500_000, "there is room to go on");
    assert!(handle.shortage().is_some());
    for input in [|to| commit(to, 2, &[0]), |to| create(to, "more")] {
        assert!(matches!(ask(handle, input).await, Err(Unavailable::NoRoom(_))));
    }

    assert_eq!(committed(handle).await.unwrap(), [(0, 1)].into(), "reads go on");
    let partition = partition_of(handle, 0);
    let raise = |to| Input::Heads(heads::Input::RaiseLogStart { to, partition, offset: Offset(3) });
    assert!(matches!(ask(handle, raise).await, Ok(Reply::Heads(heads::Reply::LogStart { .. }))));
    assert_eq!(delete_topic(handle).await.responses[0].error_code, 0);

    let mut shortage = runtime.handle().shared.shortage.clone();
    let has_room = shortage.wait_for(Option::is_none);
    tokio::time::timeout(Duration::from_mins(1), has_room).await.expect("the topic's room comes back").unwrap();
    create_topic(handle).await;
    append_one(handle).await.unwrap();
    ask(handle, |to| commit(to, 2, &[0])).await.unwrap();
    runtime.stop().await.unwrap();
}

/// All of the room may be the journal's, which a checkpoint gives back.
#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_fills_the_disk_makes_room_by_itself() {
    fill_the_disk_with_journal("86400000", "0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_that_is_kept_for_a_dump_makes_room_too() {
    fill_the_disk_with_journal("1", "86400000").await;
}

async fn fill_the_disk_with_journal(checkpoint_interval_ms: &str, dump_interval_ms: &str) {
    let settings = [
        ("disk.free.min.bytes", "3000000"),
        ("journal.max.bytes", "20000000"),
        ("checkpoint.interval.ms", checkpoint_interval_ms),
        ("dump.interval.ms", dump_interval_ms),
    ];
    let lab = Lab::new(1, Durability::Synced).with(Clock::system(), &settings);
    let disk = lab.disk();
    disk.set_capacity(16_000_000);
    let runtime = lab.start_without_photos(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    let mut commits = 0;
    // The shortage may be over before the next commit, so it is its coming that counts.
    let mut shortage = handle.shared.shortage.clone();
    assert!(shortage.borrow_and_update().is_none());
    // Each takes a block of the journal, and all the same place in the state store.
    while !shortage.has_changed().unwrap() {
        commits += 1;
        assert!(commits < 50_000, "the disk never fills up");
        let _ = ask(handle, |to| commit(to, commits, &[0])).await;
    }
    let has_room = shortage.wait_for(Option::is_none);
    tokio::time::timeout(Duration::from_mins(1), has_room).await.expect("the journal's room comes back").unwrap();
    ask(handle, |to| commit(to, 1, &[0])).await.unwrap();
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_others_fill_gets_the_room_of_the_journal_while_nobody_asks_for_anything() {
    let settings = [
        ("disk.free.min.bytes", "1000000"),
        ("journal.max.bytes", "2400000"),
        ("checkpoint.interval.ms", "1"),
        ("dump.interval.ms", "86400000"),
    ];
    let lab = Lab::new(1, Durability::Synced).with(Clock::system(), &settings);
    let disk = lab.disk();
    disk.set_capacity(100_000_000);
    let runtime = lab.start_without_photos(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    for number in 1..=1_000 {
        ask(handle, |to| commit(to, number, &[0])).await.unwrap();
    }
    let is_checkpointing = || !lab.options().metrics.text().unwrap().contains("\nstreamkeeper_checkpoint_running 0\n");
    while is_checkpointing() {
        tokio::task::yield_now().await;
    }

    disk.set_room(500_000);
    let room_comes_back = async {
        while disk.volume(&lab.options().data_dir).unwrap().usable_bytes < 1_125_000 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), room_comes_back).await.expect("the journal gives its room back");
    runtime.stop().await.unwrap();
}

/// Without a floor the first write that finds no room ends the process, and nothing acknowledged is lost.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_floor_a_full_disk_is_a_failed_write() {
    let lab = Lab::new(1, Durability::Synced).with(Clock::system(), &[("disk.free.min.bytes", "0")]);
    let disk = lab.disk();
    disk.set_capacity(3_000_000);
    let runtime = lab.start_without_photos(&disk).unwrap();
    let handle = runtime.handle().clone();
    create_topic(&handle).await;
    ask(&handle, |to| commit(to, 1, &[0])).await.unwrap();
    let refused = fill(&handle).await;
    assert_eq!(refused, Unavailable::Failed);
    let failure = runtime.stop().await.unwrap_err().to_string();
    assert!(failure.contains("cannot write") && failure.contains("no storage space"), "{failure}");

    let disk = disk.process_kill();
    disk.set_capacity(u64::MAX);
    let runtime = lab.start_without_photos(&disk).unwrap();
    assert_eq!(committed(runtime.handle()).await.unwrap(), [(0, 1)].into());
    runtime.stop().await.unwrap();
}
