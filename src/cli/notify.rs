//! What a server announces at startup: its readiness for scripts, systemd and Testcontainers, and an unoptimized build.

use std::io;

use streamkeeper_platform::line_queue::{LineQueue, STDERR};
use streamkeeper_platform::system::notify_ready;

/// The log messages that Testcontainers waits for in Kafka's images, combined into one line. The line matches the
/// patterns of the Java, Go and Python libraries, including Python's patterns for both `ZooKeeper` and `KRaft` mode.
const KAFKA_STARTED_LINE: &str =
    "[KafkaServer id=1] started: Kafka Server started, Transitioning from RECOVERY to RUNNING";

/// Prints a line to stdout for scripts. It does not block the server if stdout is a full pipe, as after `2>&1`.
pub(super) fn print_status(line: String) -> io::Result<()> {
    static STDOUT: LineQueue = LineQueue::new(|line| streamkeeper_platform::stdout::print(line));
    STDOUT.start()?;
    // A script that sees the line may read the log next, or kill the server.
    STDERR.flush();
    STDOUT.write_and_flush(line + "\n")
}

/// Announces readiness. Called once, when the broker starts accepting clients.
pub(super) fn notify_started(is_container: bool) {
    if let Some(error) = notify_ready() {
        tracing::warn!(%error, "failed to notify systemd that the server is ready");
    }
    if is_container {
        // Bypass the log, which may be filtered.
        STDERR.write(format!("{KAFKA_STARTED_LINE}\n"));
    }
}

/// Logs a line if the binary was built without optimization, so that nobody measures or deploys it by mistake.
pub(super) fn log_if_unoptimized() {
    if streamkeeper_base::types::IS_UNOPTIMIZED {
        tracing::info!("this is an unoptimized build; for production and benchmarks, use `cargo build --release`");
    }
}
