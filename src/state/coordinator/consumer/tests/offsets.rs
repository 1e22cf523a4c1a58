//! Tests the validation of offset commits and fetches.

use expect_test::expect;

use super::script::check;

#[test]
fn commits_and_fetches_are_validated_by_member_epoch() {
    check(
        "topic in 2
        topic other 1
        J A names=in
        commit A 2 in:0
        commit A 2 other:0
        commit A 3 in:0
        commit B 2 in:0
        commit - -1 in:0
        commit A 2 in:0 v=8
        commit A 2 in:0 v=2 txn
        commit - -1 in:0 txn
        commit A 3 in:0 v=5 txn
        fetch A 2
        fetch A 1
        fetch B 2
        fetch - -1
        L A
        commit - -1 in:0",
        &expect![[r"
            topic in 2
            topic other 1
            J A names=in => 2 [in:0,1]
            commit A 2 in:0 => NONE
            commit A 2 other:0 => NONE
            commit A 3 in:0 => STALE_MEMBER_EPOCH
            commit B 2 in:0 => UNKNOWN_MEMBER_ID
            commit - -1 in:0 => UNKNOWN_MEMBER_ID
            commit A 2 in:0 v=8 => UNSUPPORTED_VERSION
            commit A 2 in:0 v=2 txn => NONE
            commit - -1 in:0 txn => NONE
            commit A 3 in:0 v=5 txn => ILLEGAL_GENERATION
            fetch A 2 => NONE
            fetch A 1 => STALE_MEMBER_EPOCH
            fetch B 2 => UNKNOWN_MEMBER_ID
            fetch - -1 => NONE
            L A => -1 -
            commit - -1 in:0 => NONE
        "]],
    );
}

#[test]
fn older_epoch_may_commit_partitions_held_since_that_epoch() {
    check(
        "topic in 2
        topic late 1
        J A names=in
        H A 2 names=in,late
        commit A 2 in:0 in:1
        commit A 2 in:0 late:0
        commit A 1 in:0
        J B names=in,late
        H A 3
        # partitions pending revocation can still be committed
        commit A 3 in:0 in:1 late:0",
        &expect![[r"
            topic in 2
            topic late 1
            J A names=in => 2 [in:0,1]
            H A 2 names=in,late => 3 [in:0,1;late:0]
            commit A 2 in:0 in:1 => NONE
            commit A 2 in:0 late:0 => STALE_MEMBER_EPOCH
            commit A 1 in:0 => STALE_MEMBER_EPOCH
            J B names=in,late => 4 []
            H A 3 => 3 [in:0;late:0]
            commit A 3 in:0 in:1 late:0 => NONE
        "]],
    );
}

#[test]
fn returning_static_member_may_commit_its_partitions_with_any_older_epoch() {
    check(
        "topic in 1
        topic other 1
        J A names=in instance=i1
        L A -2 instance=i1
        J B names=in instance=i1
        commit B 0 in:0
        commit B 0 other:0",
        &expect![[r"
            topic in 1
            topic other 1
            J A names=in instance=i1 => 2 [in:0]
            L A -2 instance=i1 => -2 -
            J B names=in instance=i1 => 2 [in:0]
            commit B 0 in:0 => NONE
            commit B 0 other:0 => STALE_MEMBER_EPOCH
        "]],
    );
}
