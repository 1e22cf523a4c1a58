//! Aborts the process on the panics of sled that must not unwind. An abort is a crash like any other.
//!
//! - In the middle of a batch, unwinding would drop the marker that makes the batch atomic, and sled would store the part
//!   that it has applied. Only a panic hook runs before sled's destructors.
//! - sled panics when it cannot allocate a buffer. That would be reported as corruption, and printing a backtrace without
//!   memory can deadlock.
//!
//! The same hook hides the panics that are expected and handled.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;

use streamkeeper_platform::line_queue::STDERR;

/// The message of sled's panic when it is out of memory.
const OUT_OF_MEMORY: &str = "failed to allocate critical IO buffer";

thread_local! {
    static MUST_NOT_UNWIND: Cell<bool> = const { Cell::new(false) };
    static IS_SILENT: Cell<bool> = const { Cell::new(false) };
}

/// Installs the hook, once for the process. It passes all other panics to the previous hook.
pub(super) fn install_panic_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            let message = panic.payload().downcast_ref::<&str>();
            if MUST_NOT_UNWIND.get() || message == Some(&OUT_OF_MEMORY) {
                let _ = STDERR.write_and_flush(format!("streamkeeper: aborting, because the KV store {panic}\n"));
                std::process::abort();
            }
            if !IS_SILENT.get() {
                previous(panic);
            }
        }));
    });
}

/// Runs `call`. If it panics, the hook aborts the process.
pub(super) fn abort_on_panic<T>(call: impl FnOnce() -> T) -> T {
    MUST_NOT_UNWIND.set(true);
    let result = call();
    MUST_NOT_UNWIND.set(false);
    result
}

/// Runs `call`, and returns the message of its panic instead of printing it.
pub(super) fn catch_silently<T>(call: impl FnOnce() -> T) -> Result<T, String> {
    let was_silent = IS_SILENT.replace(true);
    let result = catch_unwind(AssertUnwindSafe(call));
    IS_SILENT.set(was_silent);
    result.map_err(|panic| panic_message(&*panic).to_owned())
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let literal = panic.downcast_ref::<&str>().copied();
    formatted.or(literal).unwrap_or("sled panicked")
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::process::Command;

    use super::*;

    const CHILD_VARIABLE: &str = "STREAMKEEPER_TEST_PANICS";

    struct ReportsDrop(&'static str);

    impl Drop for ReportsDrop {
        fn drop(&mut self) {
            let _ = writeln!(std::io::stderr(), "dropped {}", self.0);
        }
    }

    fn fail(message: &'static str) {
        let _guard = ReportsDrop(message);
        std::panic::panic_any(message);
    }

    #[test]
    fn panic_in_a_batch_or_without_memory_aborts_before_any_destructor() {
        const IN_BATCH: &str = "failure in a batch";
        if let Ok(message) = std::env::var(CHILD_VARIABLE) {
            std::panic::set_hook(Box::new(|panic| {
                let _ = writeln!(std::io::stderr(), "printed {}", panic_message(panic.payload()));
            }));
            install_panic_hook();
            abort_on_panic(|| ());
            assert_eq!(catch_silently(|| panic!("expected")), Err("expected".to_owned()));
            assert!(catch_unwind(|| fail("elsewhere")).is_err());
            return if message == IN_BATCH { abort_on_panic(|| fail(IN_BATCH)) } else { fail(OUT_OF_MEMORY) };
        }
        for message in [IN_BATCH, OUT_OF_MEMORY] {
            let dir = tempfile::tempdir().unwrap();
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.arg("panic_in_a_batch_or_without_memory").env(CHILD_VARIABLE, message).current_dir(dir.path());
            let stderr = String::from_utf8(child.output().unwrap().stderr).unwrap();
            assert!(stderr.contains("dropped elsewhere") && stderr.contains(message), "{stderr}");
            assert_eq!(stderr.matches("dropped").count(), 1, "{stderr}");
            assert!(stderr.contains("printed elsewhere") && !stderr.contains("expected"), "{stderr}");
        }
    }
}
