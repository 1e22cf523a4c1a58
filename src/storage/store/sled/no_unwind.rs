//! Aborts the process if sled panics in the middle of a batch, as it does when it cannot allocate a buffer.
//!
//! Unwinding would drop the marker that makes the batch atomic, and sled would store the part that it has applied. An
//! abort is a crash like any other. Only a panic hook runs before sled's destructors.

use std::cell::Cell;
use std::io::Write;
use std::sync::Once;

thread_local! {
    static MUST_NOT_UNWIND: Cell<bool> = const { Cell::new(false) };
}

/// Runs `call`, and aborts the process if it panics. Other panics go to the previous hook.
pub(super) fn abort_on_panic<T>(call: impl FnOnce() -> T) -> T {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if MUST_NOT_UNWIND.get() {
                // The previous hook may print a backtrace, which can deadlock without memory.
                let _ = writeln!(std::io::stderr(), "streamkeeper: aborting, because a write to the KV store {panic}");
                std::process::abort();
            }
            previous(panic);
        }));
    });
    MUST_NOT_UNWIND.set(true);
    let result = call();
    MUST_NOT_UNWIND.set(false);
    result
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const CHILD_VARIABLE: &str = "STREAMKEEPER_TEST_PANICS";

    struct ReportsDrop(&'static str);

    impl Drop for ReportsDrop {
        fn drop(&mut self) {
            let _ = writeln!(std::io::stderr(), "dropped {}", self.0);
        }
    }

    fn fail(name: &'static str) {
        let _guard = ReportsDrop(name);
        panic!("failure {name}");
    }

    #[test]
    fn only_a_panic_inside_the_call_aborts_before_any_destructor() {
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            abort_on_panic(|| ());
            assert!(std::panic::catch_unwind(|| fail("outside")).is_err());
            abort_on_panic(|| fail("inside"));
        }
        let dir = tempfile::tempdir().unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.arg("only_a_panic_inside_the_call").env(CHILD_VARIABLE, "1").current_dir(dir.path());
        let stderr = String::from_utf8(child.output().unwrap().stderr).unwrap();
        assert!(stderr.contains("dropped outside") && stderr.contains("failure inside"), "{stderr}");
        assert!(!stderr.contains("dropped inside"), "{stderr}");
    }
}
