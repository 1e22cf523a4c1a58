//! The interactive mode of `top`: polls the broker, redraws the screen and handles key presses.

use std::fmt::Write;
use std::io;
use std::time::Duration;

use streamkeeper_tools::stop_signals::Signals;
use tokio::sync::mpsc;

use super::terminal::{self, Key, Terminal};
use super::text::{self, Style};
use super::{SORT_ORDERS, TopArguments, View, fetch_view};
use crate::explain::ExplainError;
use crate::print;

/// How many rows to fetch beyond the visible ones.
const ROWS_AHEAD: usize = 50;

struct Screen {
    arguments: TopArguments,
    view: View,
    /// The error of the last refresh, if it failed and `view` is stale.
    failure: Option<String>,
    /// The selected row in the group list, or the scroll offset in the view of one group.
    cursor: usize,
}

pub(super) fn run(arguments: TopArguments) -> Result<(), ExplainError> {
    let (_, height) = terminal::size();
    let view = fetch_view(&arguments, height + ROWS_AHEAD)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(Screen { arguments, view, failure: None, cursor: 0 }.run());
    // Do not wait for blocking tasks, which may be stuck reading a key or waiting for a hung broker.
    runtime.shutdown_background();
    Ok(outcome?)
}

impl Screen {
    async fn run(mut self) -> io::Result<()> {
        let mut signals = Signals::new()?;
        let _terminal = Terminal::enter()?;
        let (sender, mut keys) = mpsc::channel(64);
        tokio::task::spawn_blocking(move || terminal::read_keys(&sender));
        let mut next_fetch = Box::pin(self.fetch_after(self.arguments.interval));
        loop {
            print(self.render())?;
            tokio::select! {
                _ = signals.received() => return Ok(()),
                key = keys.recv() => match key {
                    None | Some(Key::Quit) => return Ok(()),
                    Some(key) => {
                        let needs_fetch = self.handle_key(key);
                        if needs_fetch {
                            next_fetch.set(self.fetch_after(Duration::ZERO));
                        }
                    }
                },
                result = &mut next_fetch => {
                    match result {
                        Ok(view) => self.show(view),
                        Err(error) => self.failure = Some(error),
                    }
                    next_fetch.set(self.fetch_after(self.arguments.interval));
                }
            }
        }
    }

    /// Replaces the view. A selection below the first row follows its group when the rows move.
    fn show(&mut self, view: View) {
        if self.cursor > 0
            && let (View::Groups(old), View::Groups(new)) = (&self.view, &view)
            && let Some(selected) = old.groups.rows.get(self.cursor)
        {
            self.cursor = new.groups.rows.iter().position(|row| row.id == selected.id).unwrap_or(self.cursor);
        }
        self.view = view;
        self.failure = None;
    }

    fn fetch_after(&self, delay: Duration) -> impl Future<Output = Result<View, String>> + use<> {
        let arguments = self.arguments.clone();
        let (_, height) = terminal::size();
        let row_count = self.cursor + height + ROWS_AHEAD;
        async move {
            tokio::time::sleep(delay).await;
            let joined = tokio::task::spawn_blocking(move || fetch_view(&arguments, row_count)).await;
            let fetched = joined.map_err(|error| error.to_string())?;
            fetched.map_err(|error| error.to_string())
        }
    }

    /// Handles a key press. Returns whether a different view must be fetched now.
    fn handle_key(&mut self, key: Key) -> bool {
        match (key, &self.view) {
            (Key::Move(delta), _) => {
                self.cursor = self.cursor.saturating_add_signed(delta);
                return false;
            }
            (Key::Open, View::Groups(list)) => {
                self.arguments.group = list.groups.rows.get(self.cursor).map(|row| row.id.to_string());
            }
            (Key::Sort, View::Groups(_)) => {
                let next_sort = SORT_ORDERS.into_iter().skip_while(|sort| *sort != self.arguments.sort).nth(1);
                next_sort.unwrap_or(SORT_ORDERS[0]).clone_into(&mut self.arguments.sort);
            }
            (Key::Back, _) => self.arguments.group = None,
            (Key::Open | Key::Sort | Key::Quit, _) => return false,
        }
        self.cursor = 0;
        true
    }

    fn render(&mut self) -> String {
        let (width, height) = terminal::size();
        let body_height = height.saturating_sub(1);
        let mut lines = text::lines(&self.view, text::LongCells::Truncate);
        let (scrolled_off, help) = if let View::Groups(list) = &self.view {
            self.cursor = self.cursor.min(list.groups.rows.len().saturating_sub(1));
            let first_row = lines.iter().position(|line| line.style == Style::Header).map_or(0, |header| header + 1);
            if let Some(line) = lines.get_mut(first_row + self.cursor) {
                line.style = Style::Selected;
            }
            let total = list.groups.total;
            let sort = &self.arguments.sort;
            let help = format!("{} of {total}   ↑↓ select   Enter open   s sort ({sort})", total.min(self.cursor + 1));
            let hidden_rows = (first_row + self.cursor + 1).saturating_sub(body_height);
            (first_row..first_row + hidden_rows, help)
        } else {
            self.cursor = self.cursor.min(lines.len().saturating_sub(body_height));
            (0..self.cursor, "↑↓ scroll   Esc all groups".to_owned())
        };

        let mut frame = "\x1b[H".to_owned();
        let visible = lines.iter().enumerate().filter(|(index, _)| !scrolled_off.contains(index));
        for (_, line) in visible.take(body_height) {
            let _ = write!(frame, "\x1b[2K{}\r\n", styled(&line.text, line.style, width));
        }
        let status_line = match &self.failure {
            Some(error) => styled(&format!("OUT OF DATE: {error}"), Style::Selected, width),
            None => styled(&format!("{help}   q quit"), Style::Header, width),
        };
        format!("{frame}\x1b[J\x1b[{height}H{status_line}")
    }
}

fn styled(text: &str, style: Style, width: usize) -> String {
    const RESET: u8 = 0;
    const BOLD: u8 = 1;
    const REVERSE: u8 = 7;
    const YELLOW: u8 = 33;

    let sgr_code = match style {
        Style::Warning if std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) => YELLOW,
        Style::Plain | Style::Warning => RESET,
        Style::Header => BOLD,
        Style::Selected => REVERSE,
    };
    format!("\x1b[{sgr_code}m{}\x1b[0m", text::truncate(text, width))
}
