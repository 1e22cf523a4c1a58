//! The report for CI: `junit.xml`, `report.json`, and the logs of failed runs.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde_json::{Value, json};
use streamkeeper_base::types::printable::{printable_json, printable_lines};

use super::{Report, TestReport, exit_code_of, verdict_name};
use crate::explorer::acceptance::accepting_lines;
use crate::explorer::error::ChaosError;
use crate::explorer::finding::{Failure, Finding, Status};
use crate::explorer::search::Verdict;

const JUNIT_FILE: &str = "junit.xml";
const JSON_FILE: &str = "report.json";

/// A writable directory without an earlier report.
pub struct ReportDirectory(PathBuf);

impl ReportDirectory {
    pub fn prepare(path: PathBuf) -> Result<Self, ChaosError> {
        match clear(&path) {
            Ok(()) => Ok(Self(path)),
            Err(error) => Err(ChaosError::Report { path, error }),
        }
    }
}

fn clear(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    tempfile::tempfile_in(directory)?;
    let reports = [JUNIT_FILE, JSON_FILE].map(|name| directory.join(name)).into_iter().filter(|path| path.exists());
    let logs = (1..).map(|number| log_path(directory, number)).take_while(|path| path.exists());
    reports.chain(logs).try_for_each(fs::remove_file)
}

fn log_path(directory: &Path, number: usize) -> PathBuf {
    directory.join(format!("failure-{number}.log"))
}

impl<'a> Report<'a> {
    /// Without a directory, the files go to a temporary one, and only if there is a log to keep.
    pub fn save(&mut self, directory: Option<ReportDirectory>) -> Result<(), ChaosError> {
        let path = match directory {
            Some(ReportDirectory(path)) => path,
            None if self.failures().is_empty() => return Ok(()),
            None => tempfile::Builder::new().prefix("streamkeeper-report-").tempdir()?.keep(),
        };
        self.write(&path).map_err(|error| ChaosError::Report { path, error })
    }

    fn write(&mut self, directory: &Path) -> io::Result<()> {
        // A build tool may have cleaned its output directory.
        fs::create_dir_all(directory)?;
        for (number, failure) in (1..).zip(self.failures()) {
            let path = log_path(directory, number);
            fs::write(&path, failure.output.as_bytes())?;
            self.logs.push((failure, path));
        }
        fs::write(directory.join(JSON_FILE), printable_json(&format!("{:#}\n", self.json())))?;
        fs::write(directory.join(JUNIT_FILE), self.junit())
    }

    /// The failures that are not accepted.
    fn failures(&self) -> Vec<&'a Failure> {
        let mut failures = Vec::new();
        for TestReport { search, .. } in &self.tests {
            let findings = search.findings.iter().filter(|it| it.is_problem() || it.status == Status::Undecided);
            failures.extend(search.instability.iter().chain(findings.map(|finding| &finding.failure)));
        }
        failures
    }

    fn json(&self) -> Value {
        let stale = self.stale_entries().into_iter();
        let stale = stale.map(|(entry, reason)| json!({ "line": entry.line, "text": entry.text, "reason": reason }));
        json!({
            "exit_code": self.exit_code(),
            "complete": self.is_complete(),
            "shard": self.explorer.options.scope.shard.to_string(),
            "runs": self.explorer.runs,
            "repeated_runs": self.explorer.repeated_runs,
            "seconds": self.explorer.started.elapsed().as_secs(),
            "tests": self.tests.iter().map(|test| self.test_json(test)).collect::<Value>(),
            "untouched_tests": self.untouched_tests(),
            "not_covered": self.omissions(),
            "stale_entries": stale.collect::<Value>(),
        })
    }

    fn test_json(&self, &TestReport { name, verdict, search }: &TestReport<'_>) -> Value {
        let coverage = &search.coverage;
        let instability = search.instability.as_ref();
        json!({
            "name": name,
            "verdict": verdict_name(verdict),
            "single_faults": coverage.fault_count,
            "single_faults_injected": coverage.injected.len(),
            "unreached_faults": coverage.unreached,
            "findings": search.findings.iter().map(|finding| self.finding_json(finding)).collect::<Value>(),
            "failure_without_faults": instability.map(|it| json!({ "output": it.quote, "log": self.log_of(it) })),
        })
    }

    fn finding_json(&self, finding: &Finding) -> Value {
        let failure = &finding.failure;
        json!({
            "status": finding.status,
            "cause": failure.cause,
            "replays": finding.cases().map(|(fault, _)| self.replay(fault, None)).collect::<Value>(),
            "accept": failure.injected.is_some().then(|| accepting_lines(finding).join("\n")),
            "observed": failure.observed,
            "output": failure.quote,
            "log": self.log_of(failure),
        })
    }

    fn junit(&self) -> String {
        let mut cases = Vec::new();
        for test in &self.tests {
            let element = match (exit_code_of(test.verdict), test.verdict) {
                (0, _) => None,
                (_, Verdict::Broken) => Some("failure"),
                _ => Some("error"),
            };
            let message = verdict_name(test.verdict);
            cases.push(JunitCase {
                name: self.title(test.name),
                element,
                message,
                text: self.details(test).join("\n"),
            });
        }
        let untouched = self.untouched_tests();
        for name in &untouched {
            cases.push(JunitCase { name, element: Some("skipped"), message: "got no faults", text: String::new() });
        }

        let count = |element| cases.iter().filter(|case| case.element == Some(element)).count();
        let [failures, errors, skipped] = ["failure", "error", "skipped"].map(count);
        let (tests, seconds) = (cases.len(), self.explorer.started.elapsed().as_secs());
        let counts = format!(r#"tests="{tests}" failures="{failures}" errors="{errors}" skipped="{skipped}""#);
        let mut lines = vec![
            r#"<?xml version="1.0" encoding="UTF-8"?>"#.to_owned(),
            format!(r#"<testsuite name="streamkeeper chaos" {counts} time="{seconds}">"#),
        ];
        lines.extend(cases.iter().map(JunitCase::xml));
        lines.push(format!("  <system-out>Not covered:\n{}</system-out>", escaped(&self.omissions().join("\n"))));
        lines.join("\n") + "\n</testsuite>\n"
    }
}

struct JunitCase<'a> {
    name: &'a str,
    /// The element that marks a test that has not passed.
    element: Option<&'static str>,
    message: &'static str,
    text: String,
}

impl JunitCase<'_> {
    fn xml(&self) -> String {
        let (name, message, text) = (escaped(self.name), self.message, escaped(&self.text));
        let content = match self.element {
            Some(element) => format!(r#"<{element} message="{message}">{text}</{element}>"#),
            None => format!("<system-out>{message}\n{text}</system-out>"),
        };
        format!(r#"  <testcase classname="streamkeeper.chaos" name="{name}">{content}</testcase>"#)
    }
}

/// XML allows no control characters, and neither U+FFFE nor U+FFFF.
fn escaped(text: &str) -> String {
    let text = printable_lines(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
