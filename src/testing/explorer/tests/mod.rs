//! Explores suites whose bugs are known, and compares the verdicts with that truth.

mod model;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_base::types::{Rng, seeds};
use streamkeeper_testkit::faults::chaos::exploration::WHOLE_COMMAND;
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;

use super::acceptance::{Acceptance, accepting_lines};
use super::explore::{Explorer, Options, Stop};
use super::finding::{Finding, HANG, Status};
use super::report::Report;
use super::scope::{Scope, Shard};
use super::search::Verdict;
use super::selection::Selecting;
use super::{ChaosError, jobs, progress};
use model::{Bug, FENCE, Harm, Job, Model, Start, Test, faults_at, lost_response};

fn options() -> Options {
    let scope = Scope { kinds: Vec::new(), outage: None, shard: Shard::ALL, replay: None };
    Options {
        scope,
        time: Duration::MAX,
        runs: None,
        isolates: false,
        fails_fast: false,
        acceptance: Acceptance::default(),
    }
}

fn explore(model: &Model, options: Options, job_count: u64) -> Result<Explorer, ChaosError> {
    model.flaked.take();
    model.tried.take();
    model.executed.take();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    runtime.block_on(async {
        let mut jobs: Vec<Job<'_>> = (0..job_count).map(|_| Job::new(model)).collect();
        let explorer = Explorer::record(&mut jobs[0], options).await?;
        explorer.check_recording()?;
        let explorer = RefCell::new(explorer);
        jobs::explore(&explorer, &mut jobs, std::future::pending()).await?;
        Ok(explorer.into_inner())
    })
}

fn below(rng: &mut Rng, bound: usize) -> usize {
    rng.below(bound as u64).try_into().unwrap()
}

fn generate(rng: &mut Rng) -> Model {
    let test = |index| Test {
        name: format!("shop.py::sells[{index}]"),
        start: if rng.chance(30) { Start::Kept } else { Start::Reset },
        request_count: rng.below(5),
        skipped_subtests: rng.chance(20).into(),
        ..Test::default()
    };
    let mut tests: Vec<Test> = (0..6).map(test).collect();
    tests.truncate(1 + below(rng, 6));
    tests[0].request_count += 1;
    let special = below(rng, tests.len());
    let mut stops_at_failure = rng.chance(20);
    match rng.below(6) {
        0 => tests[special].name = WHOLE_COMMAND.to_owned(),
        1 => tests[special].failure_period = Some(2 + u32::try_from(rng.below(6)).unwrap()),
        2 => (tests[special].failure_period, stops_at_failure) = (Some(1), false),
        3 => tests.insert(special, Test { start: Start::Setup, request_count: 1 + rng.below(3), ..Test::default() }),
        _ => {}
    }
    plant_bugs(&mut tests, rng);
    let leak_round = rng.chance(30).then(|| 2 + u32::try_from(rng.below(8)).unwrap());
    let (can_repeat, can_select) = (rng.chance(50), rng.chance(70));
    Model { tests, stops_at_failure, can_repeat, can_select, leak_round, ..Model::default() }
}

fn plant_bugs(tests: &mut [Test], rng: &mut Rng) {
    // No explorer can tell what a fault does to a test that also fails without faults.
    let stable: Vec<usize> = (0..tests.len()).filter(|index| tests[*index].failure_period.is_none()).collect();
    for (position, &index) in stable.iter().enumerate() {
        tests[index].has_heartbeat = tests[index].request_count > 0 && rng.chance(20);
        let at_heartbeat = (tests[index].has_heartbeat && rng.chance(50)).then_some(FENCE);
        let at_sends = (1..=tests[index].request_count).filter_map(|it| faults_at(it).get(below(rng, 15)).copied());
        for fault in at_sends.chain(at_heartbeat).collect::<Vec<_>>() {
            let victim = if rng.chance(60) { index } else { stable[position + below(rng, stable.len() - position)] };
            let is_announced = |test: &Test| test.name != WHOLE_COMMAND;
            let shares_data = tests[index..=victim].iter().all(is_announced)
                && tests[index..=victim].iter().skip(1).all(|test| test.start == Start::Kept);
            let is_reachable = shares_data || tests[index].start == Start::Setup;
            if !is_reachable {
                tests[victim].needs.push(index);
            }
            let harm = match rng.below(10) {
                0 => Harm::Hang,
                1 if is_reachable && is_announced(&tests[victim]) => Harm::SkippedSubtest,
                _ => Harm::Failure,
            };
            let topic = format!("t{index}{}r{}", fault.api.name(), fault.request);
            tests[index].bugs.push(Bug { fault: Some(fault), victim, topic, harm });
        }
    }
}

/// The verdict of a complete search.
fn truth(model: &Model, test: &Test) -> Option<Verdict> {
    match test.failure_period {
        Some(1) => Some(Verdict::Failing),
        Some(_) if model.flaked.borrow().contains(&test.name) => Some(Verdict::Flaky),
        _ if test.bugs.iter().any(|bug| bug.harm != Harm::SkippedSubtest) => Some(Verdict::Broken),
        _ if !test.bugs.is_empty() => Some(Verdict::Undecided),
        _ => (test.request_count > 0).then_some(Verdict::Passed),
    }
}

fn findings(explorer: &Explorer) -> impl Iterator<Item = &Finding> {
    explorer.tests.values().flat_map(|search| &search.findings)
}

/// Describes each confirmed finding: the test, the fault, the test that fails, and whether it hangs.
fn found(explorer: &Explorer) -> BTreeSet<String> {
    let confirmed = findings(explorer).filter(|finding| finding.status == Status::Confirmed);
    let describe = |Finding { failure, .. }: &Finding| {
        let cause = &failure.cause;
        assert!(failure.quote.iter().all(|line| *line == cause.failed_test), "another test is quoted");
        format!("{:?}", (&failure.test, failure.fault(), &cause.failed_test, cause.symptoms.contains(HANG)))
    };
    confirmed.map(describe).collect()
}

fn planted(model: &Model) -> BTreeSet<String> {
    let bugs = model.tests.iter().flat_map(|test| test.bugs.iter().map(move |bug| (test, bug)));
    let describe = |(test, bug): (&Test, &Bug)| {
        format!("{:?}", (&test.name, &bug.fault, &model.tests[bug.victim].name, bug.harm == Harm::Hang))
    };
    bugs.filter(|(_, bug)| bug.harm != Harm::SkippedSubtest).map(describe).collect()
}

/// A flaky test can escape notice if it fails only while another test's failure is replayed.
fn is_true(verdict: Option<Verdict>, model: &Model, test: &Test) -> bool {
    let as_if_stable = Test { failure_period: test.failure_period.filter(|period| *period == 1), ..test.clone() };
    verdict == truth(model, test) || (verdict == truth(model, &as_if_stable) && !planted(model).is_empty())
}

fn check_budget(model: &Model, runs: u64, jobs: u64) {
    let explorer = explore(model, Options { runs: Some(runs), ..options() }, jobs).unwrap();
    assert!(found(&explorer).is_subset(&planted(model)));
    for test in &model.tests {
        let verdict = explorer.tests[&test.name].verdict();
        assert!(verdict == Some(Verdict::Incomplete) || is_true(verdict, model, test), "{verdict:?} {test:?}");
        if verdict == Some(Verdict::Passed) {
            let tried = model.tried.borrow().iter().filter(|(name, _)| *name == test.name).count();
            assert_eq!(tried as u64, test.request_count * 3 + u64::from(test.has_heartbeat));
        }
    }
    assert!(model.tests.iter().all(|test| test.bugs.is_empty()) || Report::new(&explorer).exit_code() != 0);
}

fn check_shards(model: &Model, count: u16) {
    let mut all = BTreeSet::new();
    for number in 1..=count {
        let scope = Scope { shard: Shard { number, count }, ..options().scope };
        let explorer = explore(model, Options { scope, ..options() }, 1).unwrap();
        assert!(explorer.verdicts().all(|verdict| verdict >= Verdict::Partial));
        all.extend(found(&explorer));
    }
    assert_eq!(all, planted(model));
}

/// Accepts some findings with their printed lines. Exactly the others must remain.
fn check_acceptance(model: &Model, mut first: Explorer, rng: &mut Rng) {
    let mut lines = Vec::new();
    for search in first.tests.values_mut() {
        lines.extend(search.findings.extract_if(.., |_| rng.chance(70)).flat_map(|it| accepting_lines(&it)));
    }
    let acceptance = Acceptance::parse(&lines.join("\n")).unwrap();
    let explorer = explore(model, Options { acceptance, ..options() }, 1).unwrap();
    assert_eq!(found(&explorer), found(&first));
    assert!(!Report::new(&explorer).text().contains("Stale"));
    for test in model.tests.iter().filter(|test| !test.bugs.is_empty() && first.tests[&test.name].findings.is_empty()) {
        let verdict = explorer.tests[&test.name].verdict().unwrap();
        let can_stop_suite = model.stops_at_failure || test.bugs.iter().any(|bug| bug.harm == Harm::Hang);
        if test.bugs.iter().any(|bug| bug.harm == Harm::SkippedSubtest) {
            assert_eq!(verdict, Verdict::Undecided);
            continue;
        }
        assert!(verdict == Verdict::Accepted || (can_stop_suite && verdict == Verdict::Incomplete), "{verdict:?}");
    }
}

/// Adds requests that the tests' own faults hit. A test with a processed one must not pass.
fn check_own_faults(mut model: Model, rng: &mut Rng) {
    for test in &mut model.tests {
        test.preempted = (0..rng.below(3)).map(|_| rng.chance(50)).collect();
    }
    let explorer = explore(&model, options(), 1).unwrap();
    for test in model.tests.iter().filter(|test| test.preempted.contains(&true)) {
        assert!(explorer.tests[&test.name].verdict() >= Some(Verdict::Incomplete), "{test:?}");
    }
}

#[test]
fn generated_suites_get_their_planted_verdicts() {
    seeds::for_each(500, |seed, prints| {
        let rng = &mut Rng::from_seed(seed);
        let model = generate(rng);
        let jobs = 1 + rng.below(3);
        let explorer = explore(&model, options(), jobs).unwrap();
        if prints {
            println!("{model:?}\n{jobs} jobs\n{}", Report::new(&explorer).text());
        }
        assert_eq!(found(&explorer), planted(&model));
        for test in &model.tests {
            let verdict = explorer.tests[&test.name].verdict();
            assert!(is_true(verdict, &model, test), "{verdict:?} {test:?}");
        }
        let simulated_ms = i64::try_from(explorer.runs).unwrap() * 1_000;
        check_acceptance(&model, explorer, rng);
        check_budget(&model, 1 + rng.below(8), jobs);
        check_shards(&model, 3);
        check_own_faults(model, rng);
        simulated_ms
    });
}

fn one_bug(request_count: u64, fault: Option<PlannedFault>, harm: Harm) -> Model {
    let bugs = vec![Bug { fault, victim: 0, topic: "orders".to_owned(), harm }];
    Model { tests: vec![Test { name: "a".to_owned(), request_count, bugs, ..Test::default() }], ..Model::default() }
}

/// A test `a` with a bug at its first fault, a long test `b`, and a test `c` without requests.
fn three_tests() -> Model {
    let mut model = Model { can_select: true, ..one_bug(1, Some(lost_response(1)), Harm::Failure) };
    for (name, request_count) in [("b", 10), ("c", 0)] {
        model.tests.push(Test { name: name.to_owned(), request_count, ..Test::default() });
    }
    model
}

fn run_counts(model: &Model) -> [usize; 3] {
    ["a", "b", "c"].map(|test| model.executed.borrow().iter().filter(|name| *name == test).count())
}

#[test]
fn a_test_runs_only_for_its_own_faults_and_confirmations() {
    let model = three_tests();
    assert_eq!(found(&explore(&model, options(), 1).unwrap()), planted(&model));
    let (recording, confirmation, check) = (1, 2 + 4, 1);
    let expected = [recording + 3 + confirmation, recording + 30, recording + check];
    assert_eq!(run_counts(&model), expected);
}

#[test]
fn a_failure_in_a_shared_run_repeats_no_other_test_and_needs_only_two_replays() {
    let mut model = three_tests();
    model.tests[0].bugs[0].fault = Some(faults_at(1)[2]);
    assert_eq!(found(&explore(&model, options(), 1).unwrap()), planted(&model));
    let (recording, confirmation) = (1, 2 + 4);
    assert_eq!(run_counts(&model)[..2], [recording + 3 + confirmation, recording + 30]);
}

#[test]
fn all_tests_run_if_one_depends_on_another() {
    let mut model = three_tests();
    model.tests[2].needs.push(1);
    let explorer = explore(&model, options(), 1).unwrap();
    assert_eq!(explorer.selecting, Selecting::Abandoned("c".to_owned()));
    assert_eq!(explorer.verdicts().collect::<Vec<_>>(), [Verdict::Broken, Verdict::Passed]);
    assert!(run_counts(&model).iter().all(|count| *count > 30));
}

#[test]
fn the_first_finding_is_announced_and_can_end_the_search() {
    let model = three_tests();
    let explorer = explore(&model, Options { fails_fast: true, ..options() }, 1).unwrap();
    assert_eq!((explorer.stop, explorer.runs), (Some(Stop::Finding), 9));
    assert_eq!(explorer.verdicts().collect::<Vec<_>>(), [Verdict::Broken, Verdict::Incomplete]);
    let [finding] = &explorer.news[..] else { panic!("{:?}", explorer.news) };
    let line = "Found: a is BROKEN by Produce#1:lost_response. The report follows at the end, or after Ctrl-C.";
    assert_eq!(Report::new(&explorer).announcement(finding), line);
}

/// The line of progress, this long after the recording.
fn progress_after(model: &Model, time: Duration) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut jobs = [Job::new(model)];
        let explorer = RefCell::new(Explorer::record(&mut jobs[0], options()).await.unwrap());
        jobs::explore(&explorer, &mut jobs, tokio::time::sleep(time)).await.unwrap();
        progress::line(&explorer.borrow())
    })
}

#[test]
fn the_progress_has_the_time_left() {
    let model = Model { tests: vec![three_tests().tests.remove(1)], ..Model::default() };
    let line = progress_after(&model, Duration::from_millis(11_100));
    assert_eq!(line, "12 s: tried 10 of 30 faults, broken tests 0, about 22 s left");
}

#[test]
fn the_progress_says_when_it_confirms_a_hang() {
    let model = one_bug(2, Some(lost_response(1)), Harm::Hang);
    let lines = [50, 100, 200, 281].map(|seconds| progress_after(&model, Duration::from_secs(seconds)));
    let is_told = lines.each_ref().map(|line| line.ends_with(", confirming a hang, 93 s a run"));
    assert_eq!(is_told, [false, true, true, false], "{lines:?}");
}

#[test]
fn the_failures_at_one_check_are_one_finding_with_a_line_for_each_cause() {
    let mut model = one_bug(2, Some(lost_response(1)), Harm::Failure);
    let test = &mut model.tests[0];
    test.check = Some("orders_test.go:25".to_owned());
    test.bugs.push(Bug { fault: Some(lost_response(2)), topic: "bills".to_owned(), ..test.bugs[0].clone() });
    let explorer = explore(&model, options(), 1).unwrap();
    let [finding] = &explorer.tests["a"].findings[..] else { panic!("{:?}", explorer.tests) };
    let lines = ["bills", "orders"].map(|it| format!(r#"accept stored_twice:{it} test="a" check="orders_test.go:25""#));
    assert_eq!(accepting_lines(finding), lines);
}

#[test]
fn a_failure_that_does_not_recur_is_not_confirmed() {
    let model = Model { failures_left: Some(1).into(), ..one_bug(2, Some(lost_response(1)), Harm::Failure) };
    let explorer = explore(&model, options(), 1).unwrap();
    assert_eq!(explorer.verdicts().collect::<Vec<_>>(), [Verdict::Undecided]);
    let finding = findings(&explorer).next().unwrap();
    assert_eq!((finding.replays, finding.failed_replays, finding.controls), (5, 0, 10));
}

#[test]
fn a_hang_in_a_reused_process_is_no_pass_if_it_does_not_recur() {
    let model =
        Model { can_repeat: true, failures_left: Some(1).into(), ..one_bug(4, Some(lost_response(1)), Harm::Hang) };
    let explorer = explore(&model, options(), 1).unwrap();
    assert!(explorer.repeated_runs > 0);
    assert_eq!(explorer.verdicts().collect::<Vec<_>>(), [Verdict::Undecided]);
}

#[test]
fn faults_that_only_come_together_leave_the_search_incomplete() {
    for name in [WHOLE_COMMAND, "twin"] {
        let tests = [name, name, "other"].map(|name| Test { name: name.into(), request_count: 1, ..Test::default() });
        let explorer = explore(&Model { tests: tests.into(), ..Model::default() }, options(), 1).unwrap();
        let verdicts = [name, "other"].map(|name| explorer.tests[name].verdict().unwrap());
        assert_eq!(verdicts, [Verdict::Incomplete, Verdict::Passed]);
    }
}

#[test]
fn a_request_with_the_tests_own_fault_is_reported_and_prevents_a_pass_if_it_is_processed() {
    for (request_count, is_processed, verdict) in
        [(1, false, Verdict::Passed), (1, true, Verdict::Incomplete), (0, true, Verdict::Undecided)]
    {
        let test = Test { name: "a".to_owned(), request_count, preempted: vec![is_processed], ..Test::default() };
        let explorer = explore(&Model { tests: vec![test], ..Model::default() }, options(), 1).unwrap();
        assert_eq!(explorer.tests["a"].verdict(), Some(verdict));
        let report = Report::new(&explorer).text();
        assert!(report.contains("own faults hit: 1 in a.") && !report.contains("the test's requests."), "{report}");
    }
}

#[test]
fn a_hung_first_run_ends_at_the_deadline() {
    let options = Options { time: Duration::from_secs(2), ..options() };
    let error = explore(&one_bug(1, None, Harm::Hang), options, 1).err().unwrap();
    assert!(error.to_string().contains("stopped in a after 62 s"), "{error}");
}

#[test]
fn a_hang_that_the_deadline_interrupts_is_no_pass() {
    for (seconds, verdict) in [(10, Verdict::Incomplete), (60, Verdict::Undecided)] {
        let options = Options { time: Duration::from_secs(seconds), ..options() };
        let explorer = explore(&one_bug(2, Some(lost_response(2)), Harm::Hang), options, 1).unwrap();
        assert_eq!((explorer.stop, explorer.tests["a"].verdict()), (Some(Stop::Deadline), Some(verdict)));
        assert_eq!(Report::new(&explorer).exit_code(), 3);
    }
}

#[test]
fn more_time_is_not_advised_once_the_runs_are_used_up() {
    let tests = vec![Test { name: "sells".to_owned(), request_count: 2, ..Test::default() }];
    let mut explorer =
        explore(&Model { tests, ..Model::default() }, Options { runs: Some(1), ..options() }, 1).unwrap();
    explorer.options.time = Duration::ZERO;
    assert!(explorer.next_attempts().is_none());
    assert_eq!(explorer.stop, Some(Stop::Runs));
}
