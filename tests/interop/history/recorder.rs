//! Appends events to the history file during a run.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::check::Progress;
use super::event::{Event, Time, Value};

#[derive(Clone)]
pub struct Recorder(Arc<Mutex<State>>);

struct State {
    file: File,
    time: Time,
    last_value: Value,
    progress: Progress,
}

impl Recorder {
    pub fn create(path: &Path) -> Self {
        let file = File::create(path).expect("the history file is created");
        Self(Arc::new(Mutex::new(State { file, time: 0, last_value: 0, progress: Progress::default() })))
    }

    pub fn record(&self, event: &Event) {
        let line = serde_json::to_string(event).expect("an event is valid JSON") + "\n";
        let mut state = self.0.lock();
        state.file.write_all(line.as_bytes()).expect("the history file is written");
        state.time += 1;
        state.progress.observe(event);
    }

    /// The time of the last event.
    pub fn time(&self) -> Time {
        self.0.lock().time
    }

    /// A value that has not been sent yet.
    pub fn new_value(&self) -> Value {
        let mut state = self.0.lock();
        state.last_value += 1;
        state.last_value
    }

    /// Starts counting successful operations from zero.
    pub fn reset_progress(&self) {
        self.0.lock().progress.reset();
    }

    /// What has not succeeded often enough since the last reset.
    pub fn shortfalls(&self) -> Vec<String> {
        self.0.lock().progress.shortfalls()
    }
}
