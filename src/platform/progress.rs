//! Progress bars on stderr. They are drawn only on a terminal, and erased when they are dropped.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

const REDRAWS_PER_SECOND: u8 = 5;

/// Starts a bar for a phase, such as "copying", that counts bytes. `total_bytes` is `None` if it is not known.
pub fn bytes(phase: &'static str, total_bytes: Option<u64>) -> ProgressBar {
    bytes_on(stderr(), phase, total_bytes)
}

/// Starts a bar for a phase that counts offsets. The caller sets its length.
pub fn offsets(phase: &'static str) -> ProgressBar {
    start(stderr(), phase, Some(0), "{msg} [{bar:20}] {human_pos} of {human_len} offsets, {eta} left")
}

/// Shows the elapsed time of a phase whose progress is not known.
pub fn timer(phase: &'static str) -> ProgressBar {
    let bar = start(stderr(), phase, None, "{msg} {elapsed_precise}");
    if !bar.is_hidden() {
        bar.enable_steady_tick(Duration::from_secs(1));
    }
    bar
}

fn stderr() -> ProgressDrawTarget {
    ProgressDrawTarget::stderr_with_hz(REDRAWS_PER_SECOND)
}

fn bytes_on(target: ProgressDrawTarget, phase: &'static str, total_bytes: Option<u64>) -> ProgressBar {
    let template = match total_bytes {
        Some(_) => "{msg} [{bar:20}] {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left",
        None => "{msg} {bytes}, {bytes_per_sec}",
    };
    start(target, phase, total_bytes, template)
}

fn start(target: ProgressDrawTarget, phase: &'static str, total: Option<u64>, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the templates are valid").progress_chars("# ");
    let bar = ProgressBar::with_draw_target(total, target).with_style(style).with_message(phase);
    bar.tick();
    bar
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use indicatif::TermLike;
    use parking_lot::Mutex;

    use super::*;

    /// A terminal with a single line.
    #[derive(Clone, Debug, Default)]
    struct Line(Arc<Mutex<String>>);

    impl TermLike for Line {
        fn width(&self) -> u16 {
            120
        }
        fn move_cursor_up(&self, _: usize) -> io::Result<()> {
            Ok(())
        }
        fn move_cursor_down(&self, _: usize) -> io::Result<()> {
            Ok(())
        }
        fn move_cursor_right(&self, _: usize) -> io::Result<()> {
            Ok(())
        }
        fn move_cursor_left(&self, _: usize) -> io::Result<()> {
            Ok(())
        }
        fn write_line(&self, text: &str) -> io::Result<()> {
            self.write_str(text)
        }
        fn write_str(&self, text: &str) -> io::Result<()> {
            self.0.lock().push_str(text);
            Ok(())
        }
        fn clear_line(&self) -> io::Result<()> {
            self.0.lock().clear();
            Ok(())
        }
        fn flush(&self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn line_shows_the_share_the_rate_and_the_time_left() {
        for (done, total, start, end) in [
            (512 << 20, Some(4 << 30), "copying [##                  ] 512.00 MiB of 4.00 GiB, ", " left"),
            (5000, None, "copying 4.88 KiB, ", "B/s"),
            (0, Some(0), "copying [", " left"),
        ] {
            let terminal = Line::default();
            let bar = bytes_on(ProgressDrawTarget::term_like(Box::new(terminal.clone())), "copying", total);
            bar.inc(done);
            bar.tick();
            let line = terminal.0.lock().trim().to_owned();
            assert!(line.starts_with(start) && line.contains("B/s") && line.ends_with(end), "{line}");

            drop(bar);
            assert_eq!(terminal.0.lock().trim(), "");
        }
    }
}
