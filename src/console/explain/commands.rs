//! Builds the commands that an explanation suggests. They address this server, and are quoted for a POSIX shell.

use hyper::header::HOST;
use streamkeeper_base::config::TopologyUpdates;
use streamkeeper_base::types::printable::{printable, shell_quoted};
use streamkeeper_broker::Running;

use crate::call::Call;
use crate::waits::routes::TIMEOUT_MAX;

/// The time that a wait allows for stopping the application, in addition to the session timeout.
const STOP_SECONDS: u64 = 60;

/// Builds commands about one group. There is no command if a name cannot be printed without escaping.
pub(crate) struct Commands<'a> {
    pub(super) group: &'a str,
    pub(super) is_gateway: bool,
    bootstrap: &'a str,
    /// The URL at which the caller reached the HTTP server.
    http_url: Option<String>,
}

impl<'a> Commands<'a> {
    pub(crate) fn new(call: &Call<'_>, running: &'a Running, group: &'a str) -> Self {
        let scheme = if call.context.access.auth.has_tls() { "https" } else { "http" };
        let host = call.head.headers.get(HOST).and_then(|host| host.to_str().ok());
        let http_url = host.map(|host| format!("{scheme}://{host}"));
        Self { group, is_gateway: super::is_gateway(&running.handle), bootstrap: &running.bootstrap, http_url }
    }

    pub(super) fn allow_topology_updates(&self) -> Option<String> {
        self.set_config(TopologyUpdates::GROUP_KEY, TopologyUpdates::WhenEmpty.name())
    }

    pub(super) fn set_config(&self, key: &str, value: &str) -> Option<String> {
        command_line(&["configs", "set", "-b", self.bootstrap], &["group", self.group, &format!("{key}={value}")])
    }

    /// The backup is a placeholder.
    pub(super) fn restore(&self) -> Option<String> {
        command_line(&["restore", &format!("--group={}", self.group), "-b", self.bootstrap], &["BACKUP"])
    }

    pub(super) fn reset_application(&self, inputs: &str) -> Option<String> {
        let inputs = format!("--input-topics={inputs}");
        command_line(&["groups", "reset-application", &inputs, "-b", self.bootstrap], &[self.group])
    }

    pub(super) fn consume(&self, topic: &str, partition: i32, from: i64) -> Option<String> {
        let (partition, from) = (partition.to_string(), from.to_string());
        let options =
            ["consume", "--partition", &partition, "--from", &from, "-n", "10", "--json", "-b", self.bootstrap];
        command_line(&options, &[topic])
    }

    /// The offset is a placeholder, because only the application knows which record fails.
    pub(super) fn skip(&self, partition: &str) -> Option<String> {
        command_line(
            &["groups", "skip", &format!("--topic={partition}"), "--offset", "OFFSET", "-b", self.bootstrap],
            &[self.group],
        )
    }

    pub(super) fn wait_until_empty(&self, session_timeout_ms: i32) -> Option<String> {
        let session_seconds = u64::try_from(session_timeout_ms / 1000).unwrap_or_default();
        let timeout = format!("{}s", (session_seconds + STOP_SECONDS).min(TIMEOUT_MAX.as_secs()));
        let mut options = vec!["explain", "--wait", "empty", "--timeout", &timeout];
        if let Some(url) = &self.http_url {
            options.extend(["--http", url.as_str()]);
        }
        command_line(&options, &[self.group])
    }
}

fn command_line(options: &[&str], operands: &[&str]) -> Option<String> {
    let mut words = vec!["streamkeeper"];
    words.extend(options);
    if operands.iter().any(|operand| operand.starts_with('-')) {
        words.push("--");
    }
    words.extend(operands);
    let line = words.into_iter().map(shell_quoted).collect::<Vec<_>>().join(" ");
    // A terminal shows control characters escaped, and the command would then name something else.
    if printable(&line) == line { Some(line) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operands_are_quoted_and_never_taken_for_options() {
        let line = |operand| command_line(&["explain"], &[operand]);
        assert_eq!(line("word-count.v1").unwrap(), "streamkeeper explain word-count.v1");
        assert_eq!(line("-x").unwrap(), "streamkeeper explain -- -x");
        assert_eq!(line("=ls").unwrap(), "streamkeeper explain '=ls'");
        assert_eq!(line("it's $HOME; é").unwrap(), r"streamkeeper explain 'it'\''s $HOME; é'");
        assert_eq!([line("two\nlines"), line("\u{202e}")], [None, None]);
    }
}
