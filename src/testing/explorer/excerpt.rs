//! Selects the lines of a test runner's output that say why a test failed.

use std::collections::BTreeSet;

const LINES_MAX: usize = 24;
/// What follows a failure: Maven's advice about itself, and a fixture's report, which a finding has already.
const ENDINGS: [&str; 2] = ["Failed to execute goal", "Streamkeeper after the failed test"];
/// The Go fixture logs the broker's output from this file.
const GO_BROKER_LOG: &str = "streamkeeper.go:";

/// Returns the lines from the one that introduces the test's failure. If there is none, returns the last lines.
pub(super) fn excerpt(output: &str, test: &str) -> Vec<String> {
    let lines: Vec<String> = plain_lines(output).collect();
    let start = start(&lines, test).unwrap_or(lines.len().saturating_sub(LINES_MAX));
    let selected = lines.into_iter().skip(start).filter(|line| !line.trim_start().starts_with(GO_BROKER_LOG));
    selected.take(LINES_MAX).take_while(|line| !ENDINGS.iter().any(|ending| line.contains(ending))).collect()
}

/// The places from which a failed Go test has logged, one per line. Its fixture cannot see which of them have failed.
pub(super) fn go_check(excerpt: &[String]) -> Option<String> {
    let places = excerpt.iter().filter_map(|line| {
        let place = line.split_whitespace().next()?.strip_suffix(':')?;
        place.split_once("_test.go:")?.1.parse::<u32>().is_ok().then_some(place)
    });
    let places = Vec::from_iter(places.collect::<BTreeSet<_>>());
    (!places.is_empty()).then(|| places.join("\n"))
}

pub(super) fn first_lines(message: &str) -> Vec<String> {
    plain_lines(message).take(LINES_MAX).collect()
}

fn plain_lines(text: &str) -> impl Iterator<Item = String> {
    text.lines().filter(|line| !line.trim().is_empty()).map(plain)
}

fn start(lines: &[String], test: &str) -> Option<usize> {
    let (name, parameters) = test.split_at(test.find('[').unwrap_or(test.len()));
    let title = title(name);
    if title.is_empty() {
        return None;
    }
    let full_title = format!("{title}{parameters}");

    // Go and Rust print a test's messages below a heading, and name the test again later.
    let is_heading = |line: &String| {
        let line = line.trim();
        line.strip_prefix("=== RUN").is_some_and(|running| running.trim() == full_title)
            || line.starts_with(&format!("--- FAIL: {full_title} "))
            || line == format!("---- {test} stdout ----")
    };
    // The other runners list their failures at the end.
    let last_with = |text: &str| lines.iter().rposition(|line| line.contains(text));
    lines.iter().position(is_heading).or_else(|| last_with(&full_title)).or_else(|| last_with(title))
}

/// The name of a test without its file, class or package.
fn title(name: &str) -> &str {
    // In Go, a space separates the package from the function.
    if let Some((_package, function)) = name.split_once(' ')
        && function.starts_with("Test")
    {
        return function;
    }
    let mut title = name;
    for separator in ["::", "#", " > "] {
        title = title.rsplit(separator).next().unwrap_or(title);
    }
    title
}

/// Removes tabs, and the escape sequences that set colors, which some test runners also write to a file.
fn plain(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|char: char| char.is_ascii_digit() || char == ';');
        text.push_str(rest.strip_prefix('m').unwrap_or(part));
    }
    text.replace('\t', "    ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_excerpt_starts_at_the_last_line_that_names_the_test() {
        let output = "Running bills\n[ERROR] ShopTest.sells:7 expected 1\n\n[\x1b[1;31mERROR\x1b[m] ShopTest.bills:9\n\
            \texpected 2\n[ERROR] Failed to execute goal\n[ERROR] Re-run Maven";
        for test in ["acme.ShopTest#bills[2]", "test_shop.py::bills", "shop.test.js > shop > bills"] {
            assert_eq!(excerpt(output, test), ["[ERROR] ShopTest.bills:9", "    expected 2"]);
        }
        assert_eq!(excerpt("ok\n--- FAIL: TestBills\nFAIL", "shop TestBills"), ["--- FAIL: TestBills", "FAIL"]);
    }

    #[test]
    fn the_excerpt_has_the_message_of_the_test_itself() {
        let output = "FAILED a.py::once[book] - two books\nFAILED a.py::once[lamp] - two lamps";
        assert_eq!(excerpt(output, "a.py::once[book]")[0], "FAILED a.py::once[book] - two books");
        let quiet = "--- FAIL: TestBills (0.1s)\nError: Not equal\nTest: TestBills";
        let verbose = "=== RUN   TestBills\nError: Not equal\nTest: TestBills\n--- FAIL: TestBills (0.1s)";
        for output in [quiet, verbose] {
            assert_eq!(excerpt(output, "shop TestBills")[1], "Error: Not equal");
        }
    }

    #[test]
    fn a_go_test_is_quoted_without_the_fixtures_report_and_its_line_is_the_check() {
        let output = "--- FAIL: TestBills (0.1s)\n    streamkeeper.go:190: WARN slow\n    bills_test.go:25: got 4 records\n    \
            fixtures.go:218: Streamkeeper after the failed test:\n        Faults\n--- FAIL: TestOther\n    other_test.go:7: no";
        let lines = excerpt(output, "shop TestBills");
        assert_eq!(lines, ["--- FAIL: TestBills (0.1s)", "    bills_test.go:25: got 4 records"]);
        assert_eq!(go_check(&lines).as_deref(), Some("bills_test.go:25"));
        assert_eq!(go_check(&lines[..1]), None);
    }

    #[test]
    fn without_the_name_the_excerpt_is_the_end() {
        let lines: Vec<String> = (0..32).map(|number| number.to_string()).collect();
        assert_eq!(excerpt(&lines.join("\n"), ""), lines[8..]);
        assert_eq!(excerpt(&lines.join("\n"), "bills"), lines[8..]);
    }
}
