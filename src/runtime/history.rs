//! The history: the newest [`Event`]s, as JSON lines in the data directory's `history/`.
//!
//! The committer appends the events of a change after it is durable and before it is acknowledged. The files are not
//! synced, and the broker runs on without them: they explain the data, and are no part of it.
//!
//! A gateway has no data directory. It keeps the events in memory, and copies them to and from a topic.

use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_platform::clock::Clock;
use streamkeeper_storage::disk::{Disk, RealDisk, private};
use tokio::sync::broadcast;

use crate::Options;
use crate::events::truncated;
pub use crate::events::{Event, Requester};

const DIR: &str = "history";
/// A file of this size becomes the older one of its kind, and replaces the previous one.
const FILE_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// How many events of each kind a history without files keeps. That is about as many as fill a file.
pub const REMEMBERED_EVENTS_MAX: usize = 7_000;
/// The number of values of [`Event::kind_index`].
pub const KINDS: u8 = 2;
/// A subscriber that is further behind misses events.
const UNRECEIVED_EVENTS_MAX: usize = 1_024;
/// Exists from the startup until a graceful stop.
const RUNNING_FILE: &str = "RUNNING";
/// Has what [`History::keep_starts`] was last given.
const STARTS_FILE: &str = "starts.json";

const STARTED: &str = "server started";
const STARTED_AFTER_CRASH: &str = "server started; its previous run did not stop cleanly";
const STARTED_AFTER_REBUILD: &str = "server started; its KV store was damaged, and has been rebuilt";
const STARTED_AFTER_RESTORE: &str = "server started on restored data";
const STARTED_AS_GATEWAY: &str = "server started as the active gateway";
const STOPPED: &str = "server stopped";

/// Each kind has its own files, so that busy groups cannot displace the changes of administrators.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Administrative,
    Automatic,
}

impl Kind {
    fn of(event: &Event) -> Self {
        if event.by.is_some() || is_about_server(event) { Self::Administrative } else { Self::Automatic }
    }

    /// The newer file and the older one.
    fn files(self, dir: &Path) -> [PathBuf; 2] {
        let name = if self == Self::Administrative { "administrative" } else { "automatic" };
        [dir.join(format!("{name}.jsonl")), dir.join(format!("{name}.old.jsonl"))]
    }
}

impl Event {
    /// 0 for the changes of administrators and the starts and stops of the server, and 1 for the other events.
    pub fn kind_index(&self) -> u8 {
        Kind::of(self) as u8
    }
}

fn is_about_server(event: &Event) -> bool {
    event.message.starts_with(STARTED) || event.message == STOPPED
}

/// Selects events. The starts and stops of the server concern every group and topic.
#[derive(Clone, Debug, Default)]
pub struct Query {
    pub group: Option<String>,
    pub topic: Option<String>,
    pub since: Option<TimestampMs>,
    pub until: Option<TimestampMs>,
    /// Selects only the events that have a [`Requester`].
    pub only_requested: bool,
    /// Leaves out the changes that concern no group or topic, such as those of ACLs, users and broker settings.
    pub hides_broker_changes: bool,
    /// Only this many of the newest events are returned.
    pub limit: usize,
}

impl Query {
    fn matches(&self, event: &Event) -> bool {
        let has = |field: &str, name: &Option<String>| {
            name.as_deref().is_none_or(|name| event.details.get(field).is_some_and(|value| value == truncated(name)))
        };
        let has_group = has("group_id", &self.group) || self.is_about_state_of_group(event);
        let is_concerned = is_about_server(event) || (has_group && has("topic", &self.topic));
        let is_broker_change = !["group_id", "topic"].iter().any(|field| event.details.contains_key(*field));
        let is_shown =
            if event.by.is_some() { !(self.hides_broker_changes && is_broker_change) } else { !self.only_requested };
        is_concerned && is_shown && self.until.is_none_or(|until| event.at_ms <= until)
    }

    /// Adds the matching events to `selected`, up to the limit. Both have the newest first.
    fn select(&self, events: impl Iterator<Item = impl Borrow<Event>>, selected: &mut Vec<Event>) {
        let recent = events.take_while(|event| self.since.is_none_or(|since| event.borrow().at_ms >= since));
        let matching = recent.filter(|event| self.matches(event.borrow())).take(self.limit - selected.len());
        selected.extend(matching.map(|event| event.borrow().clone()));
    }

    /// Whether an administrator has changed one of the group's changelog or repartition topics.
    fn is_about_state_of_group(&self, event: &Event) -> bool {
        let (Some(group), Some(topic)) = (&self.group, event.details.get("topic")) else { return false };
        let name = topic.strip_prefix(group).filter(|name| name.starts_with('-'));
        event.by.is_some() && name.is_some_and(|name| name.ends_with("-changelog") || name.ends_with("-repartition"))
    }
}

/// When a broker last started or stopped in this data directory, by the file system's time.
pub(crate) fn last_start_or_stop(data_dir: &Path) -> Option<TimestampMs> {
    let modified = fs::metadata(data_dir.join(DIR)).and_then(|metadata| metadata.modified()).ok()?;
    modified.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok().map(TimestampMs)
}

/// The history of one data directory, or of a gateway.
pub struct History {
    store: Store,
    clock: Clock,
    /// Created for the first subscriber.
    subscribers: OnceLock<broadcast::Sender<Event>>,
}

enum Store {
    Files(Files),
    /// Oldest first.
    Memory(Mutex<BTreeMap<Kind, VecDeque<Event>>>),
}

struct Files {
    dir: PathBuf,
    disk: RealDisk,
    /// Held while the files are renamed, and while a reader opens them.
    rotation: Mutex<()>,
    /// Whether the last write failed. Only the first failure in a row is logged.
    has_failed: AtomicBool,
}

impl History {
    /// Deletes the history, for a runtime that replaces the data, as in a test reset.
    pub(crate) fn clear(data_dir: &Path) {
        let _ = fs::remove_dir_all(data_dir.join(DIR));
    }

    /// Records a startup. `is_held` says whether the retention hold of a restore is in effect.
    pub(crate) fn start(options: &Options, was_rebuilt: bool, is_held: bool) -> Self {
        let files = Files {
            dir: options.data_dir.join(DIR),
            disk: options.durability.disk(),
            rotation: Mutex::default(),
            has_failed: AtomicBool::default(),
        };
        let running_file = files.dir.join(RUNNING_FILE);
        let has_crashed = running_file.exists();
        if has_crashed {
            tracing::info!("the previous run did not stop cleanly");
        }
        let message = match () {
            () if was_rebuilt => STARTED_AFTER_REBUILD,
            () if has_crashed => STARTED_AFTER_CRASH,
            // Backups and dumps have no history.
            () if is_held && !files.dir.exists() => STARTED_AFTER_RESTORE,
            () => STARTED,
        };
        files.report(private::create_dir_all(&files.dir).and_then(|()| private::create_file(&running_file).map(drop)));
        let history = Self { store: Store::Files(files), clock: options.clock.clone(), subscribers: OnceLock::new() };
        history.append_now(message, None);
        history
    }

    /// Records that the gateway on `host` has become active. The receiver gets all events, including that one.
    pub fn start_in_memory(clock: Clock, host: &str) -> (Self, broadcast::Receiver<Event>) {
        let history = Self { store: Store::Memory(Mutex::default()), clock, subscribers: OnceLock::new() };
        let events = history.subscribe();
        history.append_now(STARTED_AS_GATEWAY, Some(host));
        (history, events)
    }

    /// Adds the events of earlier gateways, oldest first, to a history in memory.
    pub fn prepend(&self, events: Vec<Event>) {
        let Store::Memory(kinds) = &self.store else { return };
        let mut kinds = kinds.lock();
        for event in events.into_iter().rev() {
            let kept = kinds.entry(Kind::of(&event)).or_default();
            if kept.len() < REMEMBERED_EVENTS_MAX {
                kept.push_front(event);
            }
        }
    }

    fn files(&self) -> Option<&Files> {
        if let Store::Files(files) = &self.store { Some(files) } else { None }
    }

    /// Records a graceful stop.
    pub(crate) fn stop(&self) {
        self.append_now(STOPPED, None);
        let Some(files) = self.files() else { return };
        files.report(fs::remove_file(files.dir.join(RUNNING_FILE)).and_then(|()| files.disk.sync_dir(&files.dir)));
    }

    /// Returns a receiver of the events from now on.
    pub fn subscribe(&self) -> broadcast::Receiver<Event> {
        self.subscribers.get_or_init(|| broadcast::Sender::new(UNRECEIVED_EVENTS_MAX)).subscribe()
    }

    pub fn append(&self, events: &[Event]) {
        if let Some(subscribers) = self.subscribers.get() {
            // There may be no receiver left.
            for event in events {
                let _ = subscribers.send(event.clone());
            }
        }
        for events in events.chunk_by(|previous, next| Kind::of(previous) == Kind::of(next)) {
            match &self.store {
                Store::Files(files) => files.report(files.write(events)),
                Store::Memory(kinds) => {
                    let mut kinds = kinds.lock();
                    for event in events {
                        let kept = kinds.entry(Kind::of(event)).or_default();
                        kept.push_back(event.clone());
                        kept.drain(..kept.len().saturating_sub(REMEMBERED_EVENTS_MAX));
                    }
                }
            }
        }
    }

    /// Keeps where consumers have started to read, which their fetches no longer show after a restart. Blocks.
    pub fn keep_starts(&self, starts: &impl Serialize) {
        let Some(files) = self.files() else { return };
        let json = serde_json::to_vec(starts).map_err(io::Error::from);
        files.report(json.and_then(|json| private::create_file(&files.dir.join(STARTS_FILE))?.write_all(&json)));
    }

    /// Returns the kept starts, unless a crash has torn their file. Blocks.
    pub fn kept_starts<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_slice(&fs::read(self.files()?.dir.join(STARTS_FILE)).ok()?).ok()
    }

    /// Returns the selected events, oldest first. Blocks.
    pub fn read(&self, query: &Query) -> io::Result<Vec<Event>> {
        let mut events = self.read_kind(Kind::Administrative, query)?;
        if !query.only_requested {
            events.extend(self.read_kind(Kind::Automatic, query)?);
        }
        events.sort_by_key(|event| event.at_ms);
        Ok(events.split_off(events.len().saturating_sub(query.limit)))
    }

    fn read_kind(&self, kind: Kind, query: &Query) -> io::Result<Vec<Event>> {
        let mut events = Vec::new();
        match &self.store {
            Store::Files(files) => files.read(kind, query, &mut events)?,
            Store::Memory(kinds) => query.select(kinds.lock().get(&kind).into_iter().flatten().rev(), &mut events),
        }
        events.reverse();
        Ok(events)
    }

    fn append_now(&self, message: &str, host: Option<&str>) {
        let details = [("version", env!("CARGO_PKG_VERSION"))].into_iter().chain(host.map(|host| ("host", host)));
        let details = details.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.append(&[Event { at_ms: self.clock.wall(), message: message.to_owned(), details, by: None }]);
    }
}

impl Files {
    /// Adds the selected events of one kind to `events`, newest first.
    fn read(&self, kind: Kind, query: &Query, events: &mut Vec<Event>) -> io::Result<()> {
        let files = {
            let _rotation = self.rotation.lock();
            kind.files(&self.dir).map(fs::File::open)
        };
        // Parsing takes longer than looking for the name first.
        let name = query.group.as_deref().or(query.topic.as_deref()).map(truncated);
        let mut name_start = name.map(serde_json::to_string).transpose()?.unwrap_or_default();
        // Without the closing quote, it also finds a group's internal topics.
        name_start.pop();
        for file in files {
            let mut bytes = Vec::new();
            match file {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => io::copy(&mut file?, &mut bytes)?,
            };
            let text = String::from_utf8_lossy(&bytes);
            let lines =
                text.lines().rev().filter(|line| [&name_start, STARTED, STOPPED].iter().any(|it| line.contains(it)));
            // A power loss or a full disk can leave part of a line.
            query.select(lines.filter_map(|line| serde_json::from_str::<Event>(line).ok()), events);
        }
        Ok(())
    }

    /// Appends events of one kind. Each starts a new line, so a partly written one does not spoil the next.
    fn write(&self, mut events: &[Event]) -> io::Result<()> {
        while let Some(first) = events.first() {
            let [newer, older] = Kind::of(first).files(&self.dir);
            let mut file = private::options().append(true).create(true).open(&newer)?;
            let room = usize::try_from(FILE_BYTES_MAX.saturating_sub(file.metadata()?.len())).unwrap_or(usize::MAX);
            let mut lines = Vec::new();
            while lines.len() < room
                && let Some(event) = events.split_off_first()
            {
                lines.push(b'\n');
                serde_json::to_writer(&mut lines, event)?;
            }
            file.write_all(&lines)?;
            drop(file);
            if lines.len() >= room {
                let _rotation = self.rotation.lock();
                fs::rename(newer, older)?;
            }
        }
        Ok(())
    }

    fn report(&self, result: io::Result<()>) {
        let had_failed = self.has_failed.swap(result.is_err(), Ordering::Relaxed);
        if !had_failed && let Err(error) = result {
            tracing::warn!(dir = %self.dir.display(), %error, "the history cannot be written, and will lack events");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at_ms: i64, group: &str, is_requested: bool) -> Event {
        let by = is_requested.then(|| Requester { principal: None, client_id: "ops".into(), host: "::1".into() });
        let details = [("group_id".to_owned(), group.to_owned()), ("padding".to_owned(), "x".repeat(1_000))].into();
        Event { at_ms: TimestampMs(at_ms), message: "something".to_owned(), details, by }
    }

    fn start(dir: &Path) -> History {
        History::start(
            &Options { clock: Clock::manual(TimestampMs(0)), ..Options::offline(dir).unwrap() },
            false,
            false,
        )
    }

    fn times(history: &History, query: &Query) -> Vec<i64> {
        history.read(query).unwrap().iter().map(|event| event.at_ms.0).collect()
    }

    #[test]
    fn busy_group_fills_only_its_own_files() {
        let dir = tempfile::tempdir().unwrap();
        let history = start(dir.path());
        history.append(&[event(1, "quiet \"one\"", true)]);
        history.append(&(2..=7_000).map(|at_ms| event(at_ms, "busy", false)).collect::<Vec<_>>());

        let bytes: u64 =
            fs::read_dir(dir.path().join(DIR)).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum();
        assert!((FILE_BYTES_MAX..2 * FILE_BYTES_MAX).contains(&bytes), "{bytes}");
        let of = |group: &str, limit| Query { group: Some(group.to_owned()), limit, ..Query::default() };
        assert_eq!(times(&history, &of("quiet \"one\"", 10)), [0, 1]);
        assert_eq!(times(&history, &of("busy", 2_000)), (5_001..=7_000).collect::<Vec<_>>());
        assert_eq!(times(&history, &Query { since: Some(TimestampMs(6_999)), ..of("busy", 10) }), [6_999, 7_000]);
        assert_eq!(times(&history, &Query { only_requested: true, limit: 10, ..Query::default() }), [1]);
    }

    #[test]
    fn group_history_has_the_changes_to_its_internal_topics() {
        let dir = tempfile::tempdir().unwrap();
        let history = start(dir.path());
        let topics = ["app-counts-changelog", "apple-counts-changelog", "app-output", "app-words-repartition"];
        for (topic, at_ms) in topics.into_iter().zip(1..) {
            history.append(&[Event { details: [("topic".into(), topic.into())].into(), ..event(at_ms, "", true) }]);
        }
        assert_eq!(times(&history, &Query { group: Some("app".into()), limit: 10, ..Query::default() }), [0, 1, 4]);
    }

    #[test]
    fn startup_names_a_restore_once_and_a_rebuild() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options { clock: Clock::manual(TimestampMs(0)), ..Options::offline(dir.path()).unwrap() };
        History::start(&options, false, true).stop();
        History::start(&options, false, true).stop();
        let events = History::start(&options, true, true).read(&Query { limit: 10, ..Query::default() }).unwrap();
        let messages: Vec<&str> = events.iter().map(|event| &*event.message).collect();
        assert_eq!(messages, [STARTED_AFTER_RESTORE, STOPPED, STARTED, STOPPED, STARTED_AFTER_REBUILD]);
    }

    #[test]
    fn partly_written_line_costs_only_its_own_event() {
        let dir = tempfile::tempdir().unwrap();
        let history = start(dir.path());
        history.append(&[event(1, "g", false), event(2, "g", false)]);
        let [newer, _] = Kind::Automatic.files(&dir.path().join(DIR));
        let bytes = fs::read(&newer).unwrap();
        fs::write(&newer, [&bytes[..bytes.len() - 9], b"\0\xff"].concat()).unwrap();
        history.append(&[event(3, "g", false)]);
        assert_eq!(times(&history, &Query { limit: 10, ..Query::default() }), [0, 1, 3]);
    }
}
