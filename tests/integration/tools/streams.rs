//! Tests of streams groups with `kafka-streams-groups` and with the tools for other group types.

use super::Broker;
use crate::support::kafka::{Member, connect, create_topic};

#[tokio::test]
async fn active_group_can_be_described_but_not_reset() {
    let broker = Broker::start().await;
    let mut member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    let not_inactive_error = "out|\nout| Error: Assignments can only be reset if the group 'app' is inactive, but the current state is Stable.";
    let subscribed_error = "Error: org.apache.kafka.common.errors.GroupSubscribedToTopicException: Deleting offsets of a topic \
                         is forbidden while the consumer group is actively subscribed to it.";
    broker.check(&[
        (
            "kafka-groups --list",
            "out| GROUP                TYPE                 PROTOCOL\n\
             out| app                  Streams              streams\n\
             exit code 0",
        ),
        (
            "kafka-streams-groups --list --state stable",
            "out| GROUP           STATE\nout| app             Stable\nexit code 0",
        ),
        (
            "kafka-streams-groups --describe --group app",
            "out| GROUP           TOPIC           PARTITION  OFFSET-LAG\n\
             out| app             tour-in         0          9\n\
             out| app             tour-in         1          0\n\
             exit code 0",
        ),
        (
            "kafka-streams-groups --describe --group app --state",
            "out| GROUP           COORDINATOR (ID)          ASSIGNOR         STATE                     #MEMBERS\n\
             out| app             SERVER (1)       highly_available Stable                    1\n\
             exit code 0",
        ),
        (
            "kafka-streams-groups --describe --group app --members",
            "out| GROUP           MEMBER          PROCESS         CLIENT-ID       ASSIGNMENTS\n\
             out| app             m1              process-of-m1   streamkeeper    ACTIVE: 0:[0,1];\n\
             exit code 0",
        ),
        (
            "kafka-streams-groups --reset-offsets --group app --all-input-topics --to-earliest --execute",
            &format!(
                "{not_inactive_error}\nout|\n\
                 out| GROUP                          TOPIC                          PARTITION  NEW-OFFSET\nexit code 1"
            ),
        ),
        (
            "kafka-streams-groups --delete-offsets --group app --input-topic tour-in:0",
            &format!(
                "out|\nout| Error: Encountered some partition-level error, see the follow-up details.\nout|\n\
                 out| TOPIC           PARTITION  STATUS\nout| tour-in         0          {subscribed_error}\nexit code 1"
            ),
        ),
        (
            "kafka-streams-groups --delete --group app",
            "out|\nout| Error: Deletion of some streams groups failed:\n\
             out| * Group 'app' could not be deleted due to: org.apache.kafka.common.errors.GroupNotEmptyException: Streams \
             group 'app' is not EMPTY.\nexit code 1",
        ),
        // An export is read-only, so it works on an active group.
        (
            "kafka-streams-groups --export-offsets --group app --input-topic tour-in --to-latest",
            "out| tour-in,0,9\nout| tour-in,1,0\nout|\nexit code 0",
        ),
    ]);
    member.leave().await;
    let deleted = broker.call("kafka-streams-groups --delete --group app");
    assert_eq!(deleted, "out| Deletion of requested streams groups ('app') was successful.\nexit code 0");
}

#[tokio::test]
async fn all_input_topics_selects_partitions_with_committed_offsets() {
    let broker = Broker::start().await;
    Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await.leave().await;
    let export = "kafka-streams-groups --export-offsets --group app --all-input-topics";
    broker.check(&[
        (&format!("{export} --to-latest"), "out|\nexit code 0"),
        (
            "kafka-streams-groups --reset-offsets --group app --input-topic tour-in:0 --to-offset 7 --execute",
            "out|\nout| GROUP                          TOPIC                          PARTITION  NEW-OFFSET\n\
             out| app                            tour-in                        0          7\nexit code 0",
        ),
        (&format!("{export} --shift-by -3"), "out| tour-in,0,4\nout|\nexit code 0"),
    ]);
}

#[tokio::test]
async fn stopped_application_still_shows_its_lag() {
    let broker = Broker::start().await;
    Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await.leave().await;
    let reset = "kafka-streams-groups --reset-offsets --group app --input-topic tour-in:0 --to-offset 7 --execute";
    assert!(broker.call(reset).ends_with("exit code 0"));
    let described = broker.call("kafka-streams-groups --describe --group app");
    assert!(described.contains("tour-in"), "{described}");
    broker.check(&[
        (
            "kafka-streams-groups -describe -group app",
            "out| GROUP           TOPIC           PARTITION  OFFSET-LAG\n\
             out| app             tour-in         0          2\n\
             out| app             tour-in         1          0\n\
             err| Streams group 'app' has no active members.\nexit code 0",
        ),
        (
            "kafka-streams-groups --describe --group app --members",
            "err| Streams group 'app' has no active members.\nexit code 0",
        ),
    ]);
}

#[tokio::test]
async fn wrong_group_type_is_reported_before_any_output_or_change() {
    let broker = Broker::start().await;
    let _member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    for (tool, action) in [
        ("consumer", "--reset-offsets --dry-run --to-earliest --topic tour-in"),
        ("consumer", "--reset-offsets --execute --to-earliest --topic tour-in"),
        ("consumer", "--delete-offsets --topic tour-in"),
        ("share", "--reset-offsets --dry-run --shift-by 1 --topic tour-in"),
        ("share", "--describe"),
    ] {
        let error = "org.apache.kafka.common.errors.GroupIdNotFoundException: Group app is not a";
        assert_eq!(
            broker.call(&format!("kafka-{tool}-groups {action} --group app")),
            format!(
                "out|\nout| Error: Executing {tool} group command failed due to {error} {tool} group. It is a streams \
                 group.\nexit code 1"
            ),
            "{tool} {action}"
        );
    }
    // CSV is usually redirected to a file, so errors must go to stderr.
    let export = broker.call("kafka-consumer-groups --export-offsets --group app --all-topics --to-current");
    assert!(export.starts_with("err|\nerr| Error: Executing consumer group command failed due to "), "{export}");
}

#[tokio::test]
async fn unknown_groups_topics_and_topologies_are_reported() {
    let broker = Broker::start().await;
    create_topic(&mut connect(broker.server.bootstrap()).await, "other", 1).await;
    Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await.leave().await;
    let reset = "kafka-streams-groups --reset-offsets --to-earliest --group";
    let failed = "out|\nout| Error: Executing streams group command failed due to";
    let not_found_error = "org.apache.kafka.common.errors.GroupIdNotFoundException: Group none not found.";
    let header = "GROUP                          TOPIC                          PARTITION  NEW-OFFSET";
    broker.check(&[
        (
            &format!("{reset} app --input-topic other --dry-run"),
            &format!(
                "out|\nout| Error: One or more topics are not part of the group 'app'.\nout|\nout| {header}\nexit code 1"
            ),
        ),
        (
            &format!("{reset} app --all-input-topics --execute --delete-internal-topic other"),
            &format!("{failed} 'other' is not an internal topic of the group 'app'\nexit code 1"),
        ),
        (&format!("{reset} none --all-input-topics --dry-run"), &format!("{failed} {not_found_error}\nexit code 1")),
        (
            "kafka-streams-groups --delete-offsets --group none --all-input-topics",
            &format!("{failed} {not_found_error}\nexit code 1"),
        ),
        (
            "kafka-streams-groups --describe --group app --topology",
            "out|\nout| Error: No topology description is stored for streams group 'app'.\nexit code 1",
        ),
        (
            "kafka-streams-groups --delete --group none",
            "out|\nout| Error: Deletion of some streams groups failed:\n\
             out| * Group 'none' could not be deleted due to: java.lang.IllegalArgumentException: Group 'none' does not exist \
             or is not a streams group.\nexit code 1",
        ),
    ]);
}
