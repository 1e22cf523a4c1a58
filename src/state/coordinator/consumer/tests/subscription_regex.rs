//! Tests subscription regexes.

use expect_test::expect;

use super::script::{Script, check, run};
use crate::coordinator::{Effect, Input};

#[test]
fn regex_matches_whole_names_and_is_resolved_again_when_topics_change() {
    check(
        "topic orders-1 1
        topic my-orders-1 1
        J A regex=orders-.*
        topic orders-2 1
        H A 2
        topic other 1
        H A 3
        topic orders-1 gone
        H A 3
        restart
        H A 3 own=orders-2:0
        describe",
        &expect![[r"
            topic orders-1 1
            topic my-orders-1 1
            J A regex=orders-.* => 2 [orders-1:0]
            topic orders-2 1
            H A 2 => 3 [orders-1:0;orders-2:0]
            topic other 1
            H A 3 => 3 -
            topic orders-1 gone
            H A 3 => 3 [orders-2:0]
            restart
            H A 3 own=orders-2:0 => 4 -
            describe => Stable 4/4 uniform
              A 4 [orders-2:0] of [orders-2:0]
        "]],
    );
}

#[test]
fn topic_names_and_a_regex_can_be_combined() {
    check(
        "topic a1 1
        topic a2 1
        topic b 1
        J A names=b,a1 regex=a.
        H A 2 regex= own=a1:0;a2:0;b:0
        H A 2 own=a1:0;b:0
        describe",
        &expect![[r"
            topic a1 1
            topic a2 1
            topic b 1
            J A names=b,a1 regex=a. => 2 [a1:0;a2:0;b:0]
            H A 2 regex= own=a1:0;a2:0;b:0 => 2 [a1:0;b:0]
            H A 2 own=a1:0;b:0 => 3 -
            describe => Stable 3/3 uniform
              A 3 [a1:0;b:0] of [a1:0;b:0]
        "]],
    );
}

#[test]
fn invalid_regex_is_rejected_without_changing_state() {
    check(
        "topic a 1
        J A regex=[
        describe
        J A regex=(?=a)
        J A regex=((a{1000}){1000}){1000}
        J A regex=a
        H A 2 regex=(
        H A 2",
        &expect![[r"
            topic a 1
            J A regex=[ => INVALID_REGULAR_EXPRESSION SubscribedTopicRegex `[` is not a valid regular expression: missing closing ].
            describe => GROUP_ID_NOT_FOUND
            J A regex=(?=a) => INVALID_REGULAR_EXPRESSION SubscribedTopicRegex `(?=a)` is not a valid regular expression: unsupported group syntax or flag.
            J A regex=((a{1000}){1000}){1000} => INVALID_REGULAR_EXPRESSION SubscribedTopicRegex `((a{1000}){1000}){1000}` is not a valid regular expression: it is too complex.
            J A regex=a => 2 [a:0]
            H A 2 regex=( => INVALID_REGULAR_EXPRESSION SubscribedTopicRegex `(` is not a valid regular expression: missing closing ).
            H A 2 => 2 -
        "]],
    );
}

fn hex(number: u64) -> String {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Creates the topics 101 to 300. Returns a slow regex that matches those up to 200.
fn with_slow_regex() -> (Script, String) {
    let topics: Vec<_> = (101..=300).map(|number| format!("topic {}.in 1", hex(number))).collect();
    let alternatives: Vec<_> = (1..=200).map(|number| format!(".*{:.8}.*in", hex(number))).collect();
    (run(&topics.join("\n")), alternatives.join("|"))
}

/// Takes all steps, and returns their number.
fn scan(script: &mut Script) -> usize {
    let mut step_count = 0;
    while !script.harness.effects.is_empty() {
        assert_eq!(std::mem::take(&mut script.harness.effects), [Effect::ContinueRegexScan]);
        script.harness.input(Input::RegexScan);
        step_count += 1;
    }
    step_count
}

/// Rejoins with the regex, and returns the number of its stored topics.
fn join(script: &mut Script, member: &str, pattern: &str) -> Option<usize> {
    script.command(&format!("J {member} regex={pattern}"));
    script.harness.check();
    script.group().resolved_regexes.get(pattern).map(|resolved| resolved.topics.len())
}

#[test]
fn slow_regex_is_matched_in_steps_and_keeps_its_topics_meanwhile() {
    let (mut script, pattern) = with_slow_regex();
    assert_eq!(["A", "B"].map(|member| join(&mut script, member, &pattern)), [None, None]);
    assert!(scan(&mut script) > 10);
    assert_eq!(join(&mut script, "A", &pattern), Some(100));
    assert_eq!(script.group().target_of("A").unwrap().len(), 50);
    assert_eq!(scan(&mut script), 0);

    script.command(&format!("topic {}.in 1", hex(1)));
    assert_eq!(join(&mut script, "A", &pattern), Some(100));
    scan(&mut script);
    script.command(&format!("topic {}.in 1", hex(2)));
    assert_eq!(join(&mut script, "A", &pattern), Some(101), "an outdated result is better than none");

    script.command("restart");
    assert_eq!(join(&mut script, "A", &pattern), Some(101));
    scan(&mut script);
    assert_eq!(join(&mut script, "A", &pattern), Some(102));
}

#[test]
fn slower_regex_passes_its_turn_and_is_dropped_once_no_member_waits_for_it() {
    use super::explain::explain;
    use crate::coordinator::members::explain::MemberWait;

    let (mut script, pattern) = with_slow_regex();
    let slower: Vec<_> = (1..=1_500).map(|number| format!(".*{:.3}.*x", hex(number))).collect();
    let slower = slower.join("|");
    join(&mut script, "A", &slower);
    join(&mut script, "B", &pattern);
    while script.harness.soft.slow_regexes.latest(&pattern).is_none() {
        assert_eq!(script.harness.effects.pop(), Some(Effect::ContinueRegexScan));
        script.harness.input(Input::RegexScan);
    }
    assert_eq!([join(&mut script, "A", &slower), join(&mut script, "B", &pattern)], [None, Some(100)]);
    let explained = explain(&script);
    let waiting: Vec<_> = explained.members.iter().map(|member| member.waits.contains(&MemberWait::Regex)).collect();
    assert_eq!(waiting, [true, false]);

    script.command("wait 60001");
    assert_eq!(scan(&mut script), 1);
    assert!(script.harness.soft.slow_regexes.latest(&slower).is_none());
}

#[test]
fn evicted_slow_regex_is_requested_again_and_its_member_can_leave_before_the_result() {
    let (mut script, pattern) = with_slow_regex();
    script.harness.env.limits.soft_bytes = 1;
    join(&mut script, "A", &pattern);
    join(&mut script, "B", &format!("{pattern}|other"));
    script.command("L B");
    for expected in [None, Some(100)] {
        scan(&mut script);
        assert_eq!(join(&mut script, "A", &pattern), expected);
    }
}

/// KAFKA-21409.
#[test]
fn switch_to_a_regex_without_topics_frees_the_partitions_for_others() {
    let mut script = run("topic in 2
        J A regex=i.
        J B names=in
        H A 2 own=in:0
        H B 3
        H A 3 regex=none.* own=");
    assert_eq!(script.command("H B 3"), "4 [in:0,1]");
}
