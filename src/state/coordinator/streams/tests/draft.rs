//! Tests groups whose members use the draft version of KIP-1071, alone or mixed with members that use the released
//! protocol.

use expect_test::expect;

use super::script::{Script, check, check_records};
use crate::coordinator::harness::config;
use crate::coordinator::streams::config::{effective_in_draft, group_config};

#[test]
fn members_join_before_the_topology_is_initialized() {
    check_records(
        "topic in 2
         DJ A t1
         states
         describe
         initialize
         states
         DH A 2
         states",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
              + 19(A) process 
              + 17 e2 validated -1
              + 21(A) a{}
              + 20 e2
              + 22(A) e2 prev 0 STABLE a{}
            states
              INITIALIZING NotReady initializing
            describe
              NotReady 2/2 topology -1 of 0
              A 2 of  has a{}, target a{}
            initialize
              NONE
              + 19(A) process 
              + 23 epoch 0
              + 17 e3 validated 0
            states
              ASSIGNING Assigning assigning
            DH A 2
              3 topology "t1" [] A[0:[0, 1]]
              + 21(A) a{0:[0,1]}
              + 20 e3
              + 22(A) e3 prev 2 STABLE a{0:0@3 0:1@3}
            states
              STABLE Stable stable
        "#]],
    );
}

#[test]
fn one_member_at_a_time_is_asked_to_initialize_the_topology() {
    check(
        "topic in 1
         DJ A t1
         DJ B t1
         DH A 2
         DH B 3
         wait 5000   # A fails to initialize within one heartbeat interval
         DH B 3
         DH A 3
         L B
         DH A 3",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            DJ B t1
              3 topology "" [0 The group is waiting for a member to initialize its topology.] A[]
            DH A 2
              3 topology - - A- !
            DH B 3
              3 topology - - A-
            wait 5000
            DH B 3
              3 topology - - A- !
            DH A 3
              3 topology - - A-
            L B
              -1; -
            DH A 3
              4 topology - - A- !
        "#]],
    );
}

#[test]
fn member_with_a_different_topology_gets_no_tasks() {
    check(
        "topic in 2
         DJ A t1
         initialize
         DJ B t2
         DH A 2
         DH B 4
         DJ B t1     # B rejoins with the group's topology
         DH A 4
         L A
         L B
         DJ C t2",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              NONE
            DJ B t2
              4 topology "t1" [1 The member's topology t2 is not the group's topology t1.] A[]
            DH A 2
              4 topology "t1" [] A[0:[0, 1]]
            DH B 4
              4 topology - - A-
            DJ B t1
              5 topology "t1" [] A[]
            DH A 4
              4 topology - - A[0:[0]]
            L A
              -1; -
            L B
              -1; -
            DJ C t2
              8 topology "t1" [1 The member's topology t2 is not the group's topology t1.] A[]
        "#]],
    );
}

#[test]
fn heartbeat_with_a_topology_id_gets_a_full_response() {
    check(
        "topic in 1
         DJ A t1 endpoint=h:1
         initialize
         DH A 2
         DH A 3
         DH A 2 topology=t1 own
         DH A 3 topology=t1",
        expect![[r#"
            DJ A t1 endpoint=h:1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[]; h:1 !
            initialize
              NONE
            DH A 2
              3 topology "t1" [] A[0:[0]]; h:1 in[0]
            DH A 3
              3 topology - - A-
            DH A 2 topology=t1 own
              3 topology "t1" [] A[0:[0]]; h:1 in[0]
            DH A 3 topology=t1
              3 topology "t1" [] A-; h:1 in[0]
        "#]],
    );
}

#[test]
fn source_topics_can_be_a_regex() {
    check(
        "topology 0: regex=in-.* changelog=in-store
         topic other 7
         DJ A t1
         initialize
         DH A 2
         topic in-1 2
         DH A 3
         create-topics
         DH A 4
         topic in-2 2
         DH A 5
         commit A 5 in-2:1
         describe
         topic in-2 gone
         DH A 6
         restart
         DH A 7",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              NONE
            DH A 2
              3 topology "t1" [2 Source topics that match in-.* are missing.] A-
            DH A 3
              4 topology - [3 Internal topics are missing: in-store] A-
            create-topics
            DH A 4
              5 topology - [] A[0:[0, 1]]
            DH A 5
              6 topology - - A-
            commit A 5 in-2:1
              NONE
            describe
              Stable 6/6 topology 0 of 1
              A 6 of  has a{0:[0,1]}, target a{0:[0,1]}
            DH A 6
              7 topology - - A-
            restart
            DH A 7
              7 topology "t1" [] A-
        "#]],
    );
}

#[test]
fn group_is_subscribed_to_the_topics_matching_its_regex() {
    let mut script = Script::new();
    for line in ["topic in-1 1", "topology 0: regex=in-.*", "DJ A t1", "initialize"] {
        script.command(line);
    }
    assert!(script.streams_group().is_subscribed_to("in-1"));
    let subtopology = &script.describe_draft().topology[0];
    assert_eq!(subtopology.source_topic_regex.as_deref(), Some("in-.*"));
    assert_eq!(subtopology.source_topics, ["in-1".into()]);
}

#[test]
fn draft_member_gets_tasks_in_a_released_protocol_group_after_sending_the_same_topology() {
    check(
        "topic in 2
         topology 0: source=in changelog=cl/0
         J A pA
         create-topics
         DJ B t1
         topology 0: source=in
         initialize
         topology 0: source=in changelog=cl/0
         initialize
         H A 2 own
         DH B 3
         states",
        expect![[r#"
            J A pA
              2; A{} S{} W{}; st[3 "Internal topics are missing: cl"]; eie 0 []
            create-topics
            DJ B t1
              3 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              INVALID_REQUEST The group has a different topology, and the draft dialect does not support topology updates. Use another application id, or delete the group once it is empty.
            initialize
              NONE
            H A 2 own
              4; A{0:[1]} S{} W{}
            DH B 3
              4 topology "t1" [] A[0:[0]]
            states
              STABLE Stable stable
        "#]],
    );
}

#[test]
fn released_protocol_member_can_join_a_draft_group() {
    check(
        "topic in 2
         topic in2 2
         topology 0: source=in,in2
         DJ A t1
         initialize
         DH A 2
         topology 0: source=in,in2 copartition=s0,s1   # the draft has no copartition groups
         J B pB
         DH A 3
         DH A 3 own=0:0
         H B 4
         topology 0: source=in
         J C pC",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              NONE
            DH A 2
              3 topology "t1" [] A[0:[0, 1]]
            J B pB
              4; A{} S{} W{}; eie 0 []
            DH A 3
              3 topology - - A[0:[0]]
            DH A 3 own=0:0
              4 topology - - A-
            H B 4
              4; A{0:[1]} S{} W{}
            J C pC
              INVALID_REQUEST Topology updates are not supported yet.
        "#]],
    );
}

#[test]
fn restart_preserves_the_topology_and_its_id() {
    check(
        "topic in 1
         DJ A t1
         restart
         initialize       # A was asked to initialize before the restart
         restart
         DH A 2
         restart
         initialize
         DH A 3
         states",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            restart
            initialize
              NONE
            restart
            DH A 2
              3 topology "t1" [] A[0:[0]]
            restart
            initialize
              NONE
            DH A 3
              3 topology "t1" [] A-
            states
              STABLE Stable stable
        "#]],
    );
}

#[test]
fn invalid_topology_is_rejected_with_a_reason() {
    let regex_subtopologies: String = (0..21).map(|id| format!("{id}: regex=x ")).collect::<Vec<_>>().concat();
    check(
        &format!(
            "topic in 1
             initialize
             DJ A t1
             topology 0:
             initialize
             topology 0: source=a/b
             initialize
             topology 0: source=__consumer_offsets
             initialize
             topology 0: regex=a)(b
             initialize
             topology 0: regex=(a{{1000}}){{1000}}
             initialize
             topology 0: source=in changelog=cl/3
             initialize
             topology 0: source=in 0: source=in
             initialize
             topology {regex_subtopologies}
             initialize
             topology 0: source=in
             initialize
             initialize
             topology 0: source=in,more
             initialize"
        ),
        expect![[r#"
            initialize
              GROUP_ID_NOT_FOUND Streams group g not found.
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            initialize
              STREAMS_INVALID_TOPOLOGY No source topics found for subtopology 0
            initialize
              STREAMS_INVALID_TOPOLOGY Topic names a/b are not valid topic names.
            initialize
              STREAMS_INVALID_TOPOLOGY Use of Kafka internal topics __consumer_offsets in a Kafka Streams topology is prohibited.
            initialize
              STREAMS_INVALID_TOPOLOGY The source topic pattern a)(b is not a valid regular expression; look-around and back-references are not supported.
            initialize
              STREAMS_INVALID_TOPOLOGY The source topic pattern (a{1000}){1000} is too complex.
            initialize
              STREAMS_INVALID_TOPOLOGY Changelog topic cl must have an undefined partition count, but it is set to 3.
            initialize
              STREAMS_INVALID_TOPOLOGY Subtopology 0 is defined more than once.
            initialize
              STREAMS_INVALID_TOPOLOGY The topology has 21 source topic patterns, more than the 20 that are supported.
            initialize
              NONE
            initialize
              NONE
            initialize
              INVALID_REQUEST The group has a different topology, and the draft dialect does not support topology updates. Use another application id, or delete the group once it is empty.
        "#]],
    );
}

#[test]
fn invalid_heartbeat_is_rejected_with_the_drafts_error_messages() {
    check(
        "DJ A t1
         DH A 0
         DJ A -
         DJ A t1 timeout=-1
         DH A 7
         DH B 2
         group none
         DH A 2",
        expect![[r#"
            DJ A t1
              2 topology "" [0 The group is waiting for a member to initialize its topology.] A[] !
            DH A 0
              INVALID_REQUEST TopologyId must be provided when (re-)joining.
            DJ A -
              INVALID_REQUEST TopologyId can't be empty.
            DJ A t1 timeout=-1
              INVALID_REQUEST RebalanceTimeoutMs must be provided in first request.
            DH A 7
              FENCED_MEMBER_EPOCH The streams group member has a greater member epoch (7) than the one known by the group coordinator (2). The member must abandon all its partitions and rejoin.
            DH B 2
              UNKNOWN_MEMBER_ID Member B is not a member of group g.
            DH A 2
              UNKNOWN_MEMBER_ID Streams group none not found.
        "#]],
    );
}

#[test]
fn topology_id_is_limited_to_1000_bytes() {
    let mut script = Script::new();
    let response = |script: &mut Script, len: usize| script.command(&format!("DJ A {}", "x".repeat(len))).to_owned();
    assert!(response(&mut script, 1000).contains("  2 topology"));
    let error = "INVALID_REQUEST TopologyId has 1001 bytes, more than the 1000 that are supported.";
    assert!(response(&mut script, 1001).contains(error));
}

#[test]
fn member_id_is_generated_and_process_id_is_visible_in_both_protocols() {
    let mut script = Script::new();
    script.command("DJ - t1 0123456789abcdef");
    let member = script.describe_draft().members.remove(0);
    assert_eq!(member.member_id.len(), 36, "a uuid: {}", member.member_id);
    assert_eq!((&*member.topology_id, &member.process_id), ("t1", b"0123456789abcdef"));
    let stored = &script.streams_group().members[&*member.member_id];
    assert_eq!(&*stored.process_id, "30313233-3435-3637-3839-616263646566");
}

#[test]
fn draft_setting_names_apply_to_draft_groups() {
    let settings = [("group.streams.max.warmup.replicas", "7"), ("group.streams.assignor", "sticky")];
    let mut script = Script::with_config(config(&settings));
    let mut warmups_after = |line: &str| {
        script.command(line);
        let uses_draft = script.streams_group().uses_draft();
        let config_of = if uses_draft { effective_in_draft } else { group_config };
        config_of(&script.harness.env, "g").streams_num_warmup_replicas
    };
    assert_eq!(warmups_after("DJ A t1"), 2);
    assert_eq!(warmups_after("initialize"), 7);
    assert_eq!(warmups_after("config streams.num.warmup.replicas=3"), 3, "the group config takes precedence");
}
