//! Logging to stderr.

use std::io::{self, Write};

use tracing_subscriber::EnvFilter;

use crate::types::printable::{MESSAGE_BYTES_MAX, abbreviated, printable};

/// Starts logging. `STREAMKEEPER_LOG` is the filter (default `info`).
pub(super) fn start() {
    let filter = EnvFilter::try_from_env("STREAMKEEPER_LOG").unwrap_or_else(|_| EnvFilter::new("info"));
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| EscapedLines(io::stderr()))
        // Reporting a write error would panic when stderr is closed.
        .log_internal_errors(false)
        .with_target(false);
    // This fails only if a subscriber is already set, as in a test. The existing subscriber then stays in use.
    let _ = subscriber.try_init();
}

/// Writes each event as one line of bounded length without control characters, because events contain names chosen by
/// clients. Relies on the subscriber passing each event in a single write.
struct EscapedLines<W>(W);

impl<W: Write> Write for EscapedLines<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = printable(&abbreviated(text.strip_suffix('\n').unwrap_or(&text), MESSAGE_BYTES_MAX)) + "\n";
        self.0.write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_is_one_line_without_control_characters() {
        let file = tempfile::NamedTempFile::new().unwrap();
        #[expect(clippy::disallowed_types, reason = "`MakeWriter` is implemented for this lock")]
        let log = std::sync::Mutex::new(EscapedLines(file.reopen().unwrap()));
        let subscriber = tracing_subscriber::fmt().with_writer(log).without_time().with_target(false).finish();
        let group = "g\x1b[2J\nFORGED";
        tracing::subscriber::with_default(subscriber, || tracing::info!(%group, "member {} left", "a\rb"));
        let logged = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(logged, " INFO member a\\rb left group=g\\u{1b}[2J\\nFORGED\n");
    }
}
