//! Scenario tests for the classic group protocol. See `script.rs` for the commands.

use expect_test::expect;

use super::script::{check, check_with};

#[test]
fn member_gets_an_id_then_joins_syncs_and_leaves() {
    check(
        "J A
         J A
         H A
         S A A:all
         H A
         describe
         L nobody A
         describe",
        &expect![[r#"
            > J A
            A: MEMBER_ID_REQUIRED
            > J A
            A: generation 1 range led by A A:x
            > H A
            A: NONE
            > S A A:all
            A: has "all"
            > H A
            A: NONE
            > describe
            group: Stable "test" "range", A "x" "all"
            > L nobody A
            leave: NONE [UNKNOWN_MEMBER_ID, NONE]
            > describe
            group: Empty "test" ""
        "#]],
    );
}

#[test]
fn second_member_triggers_a_rebalance_and_both_get_the_leaders_assignment() {
    check(
        "topic in 1
         J A v=3
         S A A:all
         J B
         describe
         J B
         H A
         describe
         J A
         S B
         H B
         commit B in
         describe
         S A A:one
         H A",
        &expect![[r#"
            > topic in 1
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B
            B: MEMBER_ID_REQUIRED
            > describe
            group: Stable "test" "range", A "x" "all"
            > J B
            > H A
            A: REBALANCE_IN_PROGRESS
            > describe
            group: PreparingRebalance "test" "", B "" "", A "" ""
            > J A
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > S B
            > H B
            B: NONE
            > commit B in
            B: REBALANCE_IN_PROGRESS
            > describe
            group: CompletingRebalance "test" "", B "" "", A "" ""
            > S A A:one
            B: has ""
            A: has "one"
            > H A
            A: NONE
        "#]],
    );
}

#[test]
fn unchanged_rejoin_triggers_a_rebalance_only_for_the_leader() {
    check(
        "J A v=3
         S A A:all
         J B v=3
         J A
         S A A:one B:two
         S B
         J B
         S B
         J B protocols=range:y
         J A
         S A A:1 B:2
         S B
         J A
         H B",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B v=3
            > J A
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > S A A:one B:two
            A: has "one"
            > S B
            B: has "two"
            > J B
            B: generation 2 range led by A
            > S B
            B: has "two"
            > J B protocols=range:y
            > J A
            B: generation 3 range led by A
            A: generation 3 range led by A B:y A:x
            > S A A:1 B:2
            A: has "1"
            > S B
            B: has "2"
            > J A
            > H B
            B: REBALANCE_IN_PROGRESS
        "#]],
    );
}

#[test]
fn retried_join_gets_the_same_response() {
    check(
        "J A v=3
         J A
         J A protocols=range:y
         S A A:all",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > J A
            A: generation 1 range led by A A:x
            > J A protocols=range:y
            A: generation 2 range led by A A:y
            > S A A:all
            A: has "all"
        "#]],
    );
}

#[test]
fn member_that_misses_the_join_timeout_is_removed() {
    check(
        "J A v=3
         S A A:all
         J B v=3
         wait 9000
         H A
         wait 9000
         H A
         wait 9000
         H A
         wait 2999
         wait 1
         H A",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B v=3
            > wait 9000
            > H A
            A: REBALANCE_IN_PROGRESS
            > wait 9000
            > H A
            A: REBALANCE_IN_PROGRESS
            > wait 9000
            > H A
            A: REBALANCE_IN_PROGRESS
            > wait 2999
            > wait 1
            B: generation 2 range led by B B:x
            > H A
            A: UNKNOWN_MEMBER_ID
        "#]],
    );
}

#[test]
fn member_that_misses_the_sync_timeout_is_removed() {
    check(
        "J A v=3 timeout=5000
         J B v=3 timeout=4000
         J A timeout=5000
         S B
         wait 4000
         wait 1000
         describe",
        &expect![[r#"
            > J A v=3 timeout=5000
            A: generation 1 range led by A A:x
            > J B v=3 timeout=4000
            > J A timeout=5000
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > S B
            > wait 4000
            > wait 1000
            B: REBALANCE_IN_PROGRESS
            > describe
            group: PreparingRebalance "test" "", B "" ""
        "#]],
    );
}

#[test]
fn session_timeout_removes_a_member_unless_it_is_awaiting_join() {
    check(
        "topic in 1
         J A v=3 session=6000 timeout=60000
         S A A:all
         J B v=3 session=6000 timeout=60000
         wait 5999
         H A
         wait 5999
         wait 1
         S B B:all
         wait 5999
         commit B in
         wait 6000
         describe",
        &expect![[r#"
            > topic in 1
            > J A v=3 session=6000 timeout=60000
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B v=3 session=6000 timeout=60000
            > wait 5999
            > H A
            A: REBALANCE_IN_PROGRESS
            > wait 5999
            > wait 1
            B: generation 2 range led by B B:x
            > S B B:all
            B: has "all"
            > wait 5999
            > commit B in
            B: NONE
            > wait 6000
            > describe
            group: Empty "test" ""
        "#]],
    );
}

#[test]
fn pending_member_delays_the_join_phase_until_its_session_expires() {
    check(
        "J A v=3
         S A A:all
         J B session=8000
         J C v=3
         J A
         wait 7999
         wait 1
         J B",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B session=8000
            B: MEMBER_ID_REQUIRED
            > J C v=3
            > J A
            > wait 7999
            > wait 1
            C: generation 2 range led by A
            A: generation 2 range led by A C:x A:x
            > J B
            B: UNKNOWN_MEMBER_ID
        "#]],
    );
    // A pending member creates the group but does not prevent its deletion.
    check(
        "J A
         describe
         list
         delete
         J A
         describe",
        &expect![[r#"
            > J A
            A: MEMBER_ID_REQUIRED
            > describe
            group: Empty "" ""
            > list
            group: classic "" Empty
            > delete
            group: NONE
            > J A
            A: UNKNOWN_MEMBER_ID
            > describe
            group: Dead "" ""
        "#]],
    );
}

#[test]
fn new_members_extend_the_initial_delay_up_to_the_rebalance_timeout() {
    let delayed = [("group.initial.rebalance.delay.ms", "3000")];
    check_with(
        &delayed,
        "J A v=3 timeout=7000
         wait 2000
         J B v=3 timeout=6000
         wait 1000
         explain
         wait 2999
         wait 1
         S A A:one
         L B
         J A",
        &expect![[r#"
            > J A v=3 timeout=7000
            > wait 2000
            > J B v=3 timeout=6000
            > wait 1000
            > explain
            PreparingRebalance, 2 of 2 joined, waits for [InitialDelay { until: TimestampMs(1000006000) }]
            > wait 2999
            > wait 1
            B: generation 1 range led by A
            A: generation 1 range led by A B:x A:x
            > S A A:one
            A: has "one"
            > L B
            leave: NONE [NONE]
            > J A
            A: generation 2 range led by A A:x
        "#]],
    );
    check_with(
        &delayed,
        "J A v=3 timeout=7000
         wait 2999
         J B v=3 timeout=7000
         wait 2999
         J C v=3 timeout=7000
         wait 1001
         wait 1",
        &expect![[r"
            > J A v=3 timeout=7000
            > wait 2999
            > J B v=3 timeout=7000
            > wait 2999
            > J C v=3 timeout=7000
            > wait 1001
            > wait 1
            B: generation 1 range led by A
            C: generation 1 range led by A
            A: generation 1 range led by A B:x C:x A:x
        "]],
    );
}

#[test]
fn protocol_is_selected_by_vote_among_those_all_members_support() {
    check(
        "J A v=3 protocols=a,b,c
         J B v=3 protocols=c,b
         J C v=3 protocols=b,c
         J D v=3 protocols=a
         J E v=3 type=other protocols=b
         J A protocols=a,b,c
         L A B C
         J D v=3 type=other protocols=a",
        &expect![[r"
            > J A v=3 protocols=a,b,c
            A: generation 1 a led by A A:x
            > J B v=3 protocols=c,b
            > J C v=3 protocols=b,c
            > J D v=3 protocols=a
            D: INCONSISTENT_GROUP_PROTOCOL
            > J E v=3 type=other protocols=b
            E: INCONSISTENT_GROUP_PROTOCOL
            > J A protocols=a,b,c
            B: generation 2 b led by A
            C: generation 2 b led by A
            A: generation 2 b led by A B:x C:x A:x
            > L A B C
            leave: NONE [NONE, NONE, NONE]
            > J D v=3 type=other protocols=a
            D: generation 4 a led by D D:x
        "]],
    );
}

#[test]
fn invalid_generation_member_id_or_protocol_is_rejected() {
    check(
        "J A v=3
         S A gen=2
         S A protocol=other
         S A type=other
         S nobody gen=1
         S A
         S A
         H A gen=0
         H nobody gen=1
         H A instance=i1
         J X as=nobody
         J X protocols=
         J X type=
         J X session=5999
         J X session=1800001",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A gen=2
            A: ILLEGAL_GENERATION
            > S A protocol=other
            A: INCONSISTENT_GROUP_PROTOCOL
            > S A type=other
            A: INCONSISTENT_GROUP_PROTOCOL
            > S nobody gen=1
            nobody: UNKNOWN_MEMBER_ID
            > S A
            A: has ""
            > S A
            A: has ""
            > H A gen=0
            A: ILLEGAL_GENERATION
            > H nobody gen=1
            nobody: UNKNOWN_MEMBER_ID
            > H A instance=i1
            A: UNKNOWN_MEMBER_ID
            > J X as=nobody
            X: UNKNOWN_MEMBER_ID
            > J X protocols=
            X: INCONSISTENT_GROUP_PROTOCOL
            > J X type=
            X: INCONSISTENT_GROUP_PROTOCOL
            > J X session=5999
            X: INVALID_SESSION_TIMEOUT
            > J X session=1800001
            X: INVALID_SESSION_TIMEOUT
        "#]],
    );
}

#[test]
fn leave_before_version_3_returns_only_a_top_level_error() {
    check(
        "L A v=2
         L A
         J A v=3
         L nobody v=0
         L A v=1
         describe",
        &expect![[r#"
            > L A v=2
            leave: UNKNOWN_MEMBER_ID []
            > L A
            leave: NONE [UNKNOWN_MEMBER_ID]
            > J A v=3
            A: generation 1 range led by A A:x
            > L nobody v=0
            leave: UNKNOWN_MEMBER_ID []
            > L A v=1
            leave: NONE []
            > describe
            group: Empty "test" ""
        "#]],
    );
}

#[test]
fn restart_preserves_generation_and_assignments() {
    check(
        "J A v=3
         J B v=3
         J A
         S B
         S A A:one B:two
         restart
         H A
         S B
         describe
         wait 9999
         H A
         wait 1
         H A
         J A",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > J B v=3
            > J A
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > S B
            > S A A:one B:two
            B: has "two"
            A: has "one"
            > restart
            > H A
            A: NONE
            > S B
            B: has "two"
            > describe
            group: Stable "test" "range", B "x" "two", A "x" "one"
            > wait 9999
            > H A
            A: NONE
            > wait 1
            > H A
            A: REBALANCE_IN_PROGRESS
            > J A
            A: generation 3 range led by A A:x
        "#]],
    );
}

#[test]
fn restart_during_a_rebalance_reverts_to_the_last_stable_generation() {
    check(
        "J A v=3
         S A A:all
         J B v=3
         J A
         restart
         describe
         H A
         S A A:all B:none
         J B
         J A
         S A A:all",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B v=3
            > J A
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > restart
            > describe
            group: Stable "test" "range", A "x" "all"
            > H A
            A: ILLEGAL_GENERATION
            > S A A:all B:none
            A: ILLEGAL_GENERATION
            > J B
            B: UNKNOWN_MEMBER_ID
            > J A
            A: generation 2 range led by A A:x
            > S A A:all
            A: has "all"
        "#]],
    );
}

#[test]
fn duplicate_join_or_sync_fails_the_earlier_request_and_parks_the_new_one() {
    check(
        "J A v=3
         S A A:all
         J B
         J B
         J B
         J A
         S B
         S B
         S A A:one B:two",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B
            B: MEMBER_ID_REQUIRED
            > J B
            > J B
            B: REBALANCE_IN_PROGRESS
            > J A
            B: generation 2 range led by A
            A: generation 2 range led by A B:x A:x
            > S B
            > S B
            B: REBALANCE_IN_PROGRESS
            > S A A:one B:two
            B: has "two"
            A: has "one"
        "#]],
    );
}

#[test]
fn leave_fails_the_members_parked_request_and_the_rebalance_continues() {
    check(
        "J A v=3
         S A A:all
         J B
         J B
         J C
         J C
         L B
         J A
         S C
         L C
         J A",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > S A A:all
            A: has "all"
            > J B
            B: MEMBER_ID_REQUIRED
            > J B
            > J C
            C: MEMBER_ID_REQUIRED
            > J C
            > L B
            B: UNKNOWN_MEMBER_ID
            leave: NONE [NONE]
            > J A
            C: generation 2 range led by A
            A: generation 2 range led by A C:x A:x
            > S C
            > L C
            C: UNKNOWN_MEMBER_ID
            leave: NONE [NONE]
            > J A
            A: generation 3 range led by A A:x
        "#]],
    );
}

#[test]
fn empty_group_converts_to_another_type_and_keeps_its_offsets() {
    check(
        "topic in 1
         J A v=3
         commit A in
         S A A:all
         commit A in
         streams
         L A
         list
         streams
         list
         J A new
         H A
         forget in
         streams gone
         list
         J A new
         list
         offsets
         J A
         streams",
        &expect![[r#"
            > topic in 1
            > J A v=3
            A: generation 1 range led by A A:x
            > commit A in
            A: REBALANCE_IN_PROGRESS
            > S A A:all
            A: has "all"
            > commit A in
            A: NONE
            > streams
            streams: GROUP_ID_NOT_FOUND
            > L A
            leave: NONE [NONE]
            > list
            group: classic "test" Empty
            > streams
            streams: NONE
            > list
            group: streams "streams" Assigning
            > J A new
            A: INCONSISTENT_GROUP_PROTOCOL
            > H A
            A: UNKNOWN_MEMBER_ID
            > forget in
            forget: GROUP_SUBSCRIBED_TO_TOPIC
            > streams gone
            streams: NONE
            > list
            group: streams "streams" Empty
            > J A new
            A: MEMBER_ID_REQUIRED
            > list
            group: classic "" Empty
            > offsets
            1
            > J A
            A: generation 1 range led by A A:x
            > streams
            streams: GROUP_ID_NOT_FOUND
        "#]],
    );
}

#[test]
fn explain_lists_the_members_the_group_is_waiting_for() {
    check(
        "J A v=3
         wait 7000
         explain
         S A A:all
         explain
         J B
         J C
         J C
         wait 1000
         explain
         L B
         J A
         S A A:one C:two
         explain
         S C
         wait 7000
         H A
         explain",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > wait 7000
            > explain
            CompletingRebalance, 0 of 1 joined, waits for [Assignment { leader: "A", until: TimestampMs(1000030000) }, "A": MissedHeartbeats { last_heartbeat_at: TimestampMs(1000000000), fenced_at: TimestampMs(1000010000) }]
            > S A A:all
            A: has "all"
            > explain
            Stable, 0 of 1 joined, waits for []
            > J B
            B: MEMBER_ID_REQUIRED
            > J C
            C: MEMBER_ID_REQUIRED
            > J C
            > wait 1000
            > explain
            PreparingRebalance, 1 of 2 joined, waits for [Join { member: "A", until: TimestampMs(1000037000) }, PendingMember { member: "B", until: TimestampMs(1000017000) }]
            > L B
            leave: NONE [NONE]
            > J A
            C: generation 2 range led by A
            A: generation 2 range led by A C:x A:x
            > S A A:one C:two
            A: has "one"
            > explain
            Stable, 0 of 2 joined, waits for [Sync { member: "C", until: TimestampMs(1000038000) }]
            > S C
            C: has "two"
            > wait 7000
            > H A
            A: NONE
            > explain
            Stable, 0 of 2 joined, waits for ["C": MissedHeartbeats { last_heartbeat_at: TimestampMs(1000008000), fenced_at: TimestampMs(1000018000) }]
        "#]],
    );
}

#[test]
fn retried_join_renews_the_session() {
    check(
        "J A v=3
         wait 9000
         J A v=3
         wait 9000
         S A A:all",
        &expect![[r#"
            > J A v=3
            A: generation 1 range led by A A:x
            > wait 9000
            > J A v=3
            A: generation 1 range led by A A:x
            > wait 9000
            > S A A:all
            A: has "all"
        "#]],
    );
}
