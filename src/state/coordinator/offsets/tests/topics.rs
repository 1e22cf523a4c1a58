//! Tests for removing a deleted topic's offsets in bounded steps.

use streamkeeper_base::types::{TopicId, TopicName};

use crate::coordinator::offsets::testing::{Fixture, topic_id_of};
use crate::coordinator::{Input, OffsetCommitValue, Record};

fn topic(id: TopicId, name: &str) -> (TopicId, TopicName) {
    (id, TopicName::from(name))
}

#[test]
fn deleting_topic_removes_its_offsets_from_every_group() {
    let mut fixture = Fixture::new(&[("in", 2), ("keep", 1)]);
    fixture.commit_ok("g1", &[("in", 0, 1), ("in", 1, 1), ("keep", 0, 2)]);
    fixture.commit_ok("g2", &[("in", 0, 1)]);
    fixture.commit_ok("g3", &[("keep", 0, 3)]);
    let id = fixture.drop_topic("in");
    assert_eq!(fixture.sweep_topics(vec![topic(id, "in")]), [3]);
    assert_eq!(fixture.fetch_all("g1"), "keep 0 = 2 @ -1 \"\"\n");
    assert!(!fixture.has_group("g2"), "a simple group is removed with its last offset");
    assert_eq!(fixture.coordinator().offset_count(), 2);
    fixture.harness.check();
}

#[test]
fn recreated_topic_keeps_its_new_offsets() {
    let mut fixture = Fixture::new(&[("in", 2)]);
    fixture.commit_ok("g", &[("in", 0, 1), ("in", 1, 1)]);
    let old = fixture.id_of("in");
    fixture.recreate_topic("in", 2);
    fixture.commit_ok("g", &[("in", 1, 100)]);
    assert_eq!(fixture.coordinator().offset_count(), 2);
    assert_eq!(fixture.sweep_topics(vec![topic(old, "in")]), [1]);
    assert_eq!(fixture.fetch_all("g"), "in 1 = 100 @ -1 \"\"\n");
    assert_eq!(fixture.coordinator().offset_count(), 1);
    fixture.harness.check();
}

#[test]
fn offset_without_topic_id_is_removed_by_topic_name() {
    let mut fixture = Fixture::new(&[("in", 1)]);
    fixture.commit_ok("g", &[("in", 0, 1)]);
    let stored = fixture.stored("g", "in", 0).unwrap();
    fixture.harness.write(&Record::OffsetCommit {
        group: "g".into(),
        topic: "in".into(),
        partition: 0,
        value: Some(OffsetCommitValue { topic_id: TopicId::ZERO, ..stored }),
    });
    let id = fixture.drop_topic("in");
    fixture.sweep_topics(vec![topic(id, "in")]);
    assert!(!fixture.has_group("g"));
}

#[test]
fn large_deletion_runs_in_bounded_steps_and_removes_everything() {
    let mut fixture = Fixture::new(&[("in", 3_000), ("keep", 1)]);
    let offsets: Vec<(&str, i32, i64)> = (0..3_000).map(|partition| ("in", partition, 1)).collect();
    fixture.commit_ok("g1", &offsets);
    for group in 0..500 {
        fixture.commit_ok(&format!("h{group}"), &[("in", 0, 1), ("keep", 0, 1)]);
    }
    let id = fixture.drop_topic("in");
    let steps = fixture.sweep_topics(vec![topic(id, "in")]);
    assert_eq!(steps.iter().sum::<usize>(), 3_500);
    assert!(steps.iter().all(|records| *records <= 1_000), "{steps:?}");
    assert!(steps.len() < 10, "{steps:?}");
    assert_eq!(fixture.coordinator().offset_count(), 500);
    fixture.harness.check();
}

#[test]
fn long_names_make_smaller_steps() {
    let mut fixture = Fixture::new(&[("in", 300)]);
    let offsets: Vec<(&str, i32, i64)> = (0..300).map(|partition| ("in", partition, 1)).collect();
    fixture.commit_ok(&"g".repeat(20_000), &offsets);
    let id = fixture.drop_topic("in");
    let steps = fixture.sweep_topics(vec![topic(id, "in")]);
    assert!(steps.iter().all(|records| *records <= 53), "{steps:?}");
    assert!(steps.len() < 25, "steps must not be too small: {steps:?}");
    assert_eq!(fixture.coordinator().offset_count(), 0);
}

#[test]
fn many_topics_at_once_are_swept_completely() {
    let names: Vec<String> = (0..1_200).map(|index| format!("t{index:04}")).collect();
    let mut fixture = Fixture::new(&[]);
    let mut deleted = Vec::new();
    for (index, name) in names.iter().enumerate() {
        fixture.harness.create_topic(name, 1);
        deleted.push(topic(fixture.id_of(name), name));
        fixture.commit_ok(if index % 2 == 0 { "a" } else { "z" }, &[(name, 0, 1)]);
    }
    for (_, name) in &deleted {
        fixture.drop_topic(name);
    }
    let steps = fixture.sweep_topics(deleted);
    assert_eq!(steps.iter().sum::<usize>(), 1_200);
    assert!(!fixture.has_group("a") && !fixture.has_group("z"));
}

#[test]
fn a_restart_resumes_an_interrupted_sweep() {
    let mut fixture = Fixture::new(&[("gone", 1), ("again", 1), ("keep", 1)]);
    fixture.commit_ok("g", &[("gone", 0, 1), ("again", 0, 1), ("keep", 0, 1)]);
    fixture.drop_topic("gone");
    fixture.recreate_topic("again", 1);
    let interrupted = |f: &Fixture| f.coordinator().interrupted_topic_deletions(&f.harness.env.image);
    let Some(Input::TopicsDeleted { topics, after: None }) = interrupted(&fixture) else { panic!("nothing to resume") };
    assert_eq!(fixture.sweep_topics(topics), [2]);
    assert_eq!(fixture.coordinator().offset_count(), 1);
    assert!(interrupted(&fixture).is_none());
}

#[test]
fn a_sweep_visits_only_groups_with_offsets_of_the_topic() {
    let mut fixture = Fixture::new(&[("in", 1), ("keep", 1)]);
    for group in 0..10_500 {
        fixture.preload(&format!("g{group:05}"), "keep", 0);
    }
    fixture.preload("z", "in", 0);
    let id = fixture.drop_topic("in");
    assert_eq!(fixture.sweep_topics(vec![topic(id, "in")]), [1], "a full scan would need two steps");
    assert!(!fixture.has_group("z"));
    assert_eq!(
        fixture.sweep_topics(vec![topic(topic_id_of(9), "other")]),
        [0],
        "a topic without offsets needs no tombstones"
    );
}
