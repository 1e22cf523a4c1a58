//! Logging to stderr.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::PanicHookInfo;

use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated, printable};
use streamkeeper_platform::fs::stderr_file;
use streamkeeper_platform::line_queue::STDERR;
use tracing_subscriber::EnvFilter;

/// Starts logging. `STREAMKEEPER_LOG` is the filter (default `info`).
pub(super) fn start() {
    let filter = EnvFilter::try_from_env("STREAMKEEPER_LOG").unwrap_or_else(|_| EnvFilter::new("info"));
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| EscapedLines(|line| STDERR.write(line)))
        .with_target(false);
    // This fails only if a subscriber is already set, as in a test. The existing subscriber then stays in use.
    let _ = subscriber.try_init();
}

/// Keeps the log and panic messages from blocking a server whose stderr is not read.
pub(super) fn start_queue() -> io::Result<()> {
    // A file has no reader to wait for, and direct writes lose nothing if the process is killed.
    if stderr_file().and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.is_file()) {
        return Ok(());
    }
    STDERR.start()?;
    std::panic::set_hook(Box::new(print_panic));
    Ok(())
}

fn print_panic(panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let _ = STDERR.write_and_flush(format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>")));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        let _ = STDERR.write_and_flush(format!("stack backtrace:\n{backtrace}"));
    }
}

/// Writes each event as one line of bounded length without control characters, because events contain names chosen by
/// clients. Relies on the subscriber passing each event in a single write.
struct EscapedLines<F>(F);

impl<F: FnMut(String)> Write for EscapedLines<F> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = printable(&abbreviated(text.strip_suffix('\n').unwrap_or(&text), MESSAGE_BYTES_MAX)) + "\n";
        (self.0)(line);
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlog_and_panic_message_reach_a_pipe_before_the_process_ends() {
        const CHILD_VARIABLE: &str = "STREAMKEEPER_TEST_PANICKING_CHILD";
        const LINE_COUNT: usize = 300;
        // Long lines need few writes, so that a busy host does not look like a stalled reader.
        let line = "a line before the panic ".repeat(170) + "\n";
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            start_queue().unwrap();
            (0..LINE_COUNT).for_each(|_| STDERR.write(line.clone()));
            let _ = std::panic::catch_unwind(|| panic!("a bug"));
            std::process::exit(1);
        }
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.arg("backlog_and_panic_message").env(CHILD_VARIABLE, "1");
        let stderr = String::from_utf8(child.output().unwrap().stderr).unwrap();
        let rest = stderr.strip_prefix(&line.repeat(LINE_COUNT)).expect("no line is lost");
        assert!(rest.contains("panicked at") && rest.contains("a bug"), "{rest}");
    }

    #[test]
    fn event_is_one_line_without_control_characters() {
        static LOGGED: parking_lot::Mutex<String> = parking_lot::Mutex::new(String::new());
        let log = || EscapedLines(|line: String| LOGGED.lock().push_str(&line));
        let subscriber = tracing_subscriber::fmt().with_writer(log).without_time().with_target(false).finish();
        let group = "g\x1b[2J\nFORGED";
        tracing::subscriber::with_default(subscriber, || tracing::info!(%group, "member {} left", "a\rb"));
        assert_eq!(*LOGGED.lock(), " INFO member a\\rb left group=g\\u{1b}[2J\\nFORGED\n");
    }
}
