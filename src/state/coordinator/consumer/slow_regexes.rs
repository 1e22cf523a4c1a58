//! Matches the subscription regexes that take too long for one heartbeat, in steps between other requests.
//!
//! The regexes take turns. All groups share the results, which are not filtered by ACLs.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use streamkeeper_base::types::{MetadataImage, TimestampMs, TopicName};
use streamkeeper_protocol::re2::{self, Matcher, Subject};

use crate::coordinator::Effect;
use crate::{Env, Evictable};

/// The [work](Matcher::work_bytes) of one step.
const STEP_WORK_BYTES: usize = 32 * 1024;
/// The work of one turn. A regex is compiled again for each turn, because a compiled one can take megabytes.
const TURN_WORK_BYTES: usize = 2 << 20;

/// The topics that a regex matches.
#[derive(Debug)]
pub(super) struct Matches {
    /// The version at the start of the scan. Later changes may or may not be included.
    pub(super) topics_version: u64,
    pub(super) topics: Vec<TopicName>,
}

/// A pass of one regex over all topics.
#[derive(Debug)]
pub(super) struct Scan {
    /// Where the remaining topics begin.
    from: Bound<TopicName>,
    pub(super) matches: Matches,
}

/// A regex that waits for a result.
#[derive(Debug)]
struct Queued {
    pattern: Arc<str>,
    /// The last heartbeat that needed the result.
    requested_at: TimestampMs,
    scan: Scan,
    /// Set during its turn.
    regex: Option<Box<Matcher>>,
}

/// The slow regexes of all groups (soft state).
#[derive(Debug, Default)]
pub(crate) struct SlowRegexes {
    /// The latest result of each regex, once it has one.
    results: BTreeMap<Arc<str>, Option<Matches>>,
    sizes: Evictable<Arc<str>>,
    queue: VecDeque<Queued>,
    is_step_scheduled: bool,
}

impl Scan {
    pub(super) fn new(image: &MetadataImage) -> Self {
        let matches = Matches { topics_version: image.topics_version, topics: Vec::new() };
        Self { from: Bound::Unbounded, matches }
    }

    /// Goes on until it has done this much more work. Returns whether the scan is complete.
    pub(super) fn advance(&mut self, regex: &mut Matcher, image: &MetadataImage, work_bytes: usize) -> bool {
        let work_bytes_max = regex.work_bytes() + work_bytes;
        for (name, _) in image.topics.range::<TopicName, _>((self.from.clone(), Bound::Unbounded)) {
            if regex.work_bytes() > work_bytes_max {
                self.from = Bound::Included(name.clone());
                return false;
            }
            if regex.is_match(name) {
                self.matches.topics.push(name.clone());
            }
        }
        true
    }
}

impl SlowRegexes {
    pub(super) fn contains(&self, pattern: &str) -> bool {
        self.results.contains_key(pattern)
    }

    pub(super) fn latest(&self, pattern: &str) -> Option<&Matches> {
        self.results.get(pattern)?.as_ref()
    }

    /// Queues a scan of a valid regex, unless it has one.
    pub(super) fn request(&mut self, env: &Env, pattern: &Arc<str>) {
        if let Some(queued) = self.queue.iter_mut().find(|queued| queued.pattern == *pattern) {
            queued.requested_at = env.now;
        } else {
            let scan = Scan::new(&env.image);
            self.queue.push_back(Queued { pattern: Arc::clone(pattern), requested_at: env.now, scan, regex: None });
        }
        if !self.contains(pattern) {
            self.store(env, Arc::clone(pattern), None);
        }
    }

    /// Returns the effect for the next step, if one is needed and not scheduled yet.
    pub(crate) fn schedule_step(&mut self) -> Option<Effect> {
        if self.is_step_scheduled || self.queue.is_empty() {
            return None;
        }
        self.is_step_scheduled = true;
        Some(Effect::ContinueRegexScan)
    }

    /// Takes the scheduled step, and schedules the next.
    pub(crate) fn step(&mut self, env: &Env) -> Option<Effect> {
        self.is_step_scheduled = false;
        // After a session timeout without a request, no member waits for the result.
        let timeout_ms = i64::from(env.config.group_consumer_max_session_timeout_ms);
        self.queue.retain(|queued| env.now <= queued.requested_at.plus_ms(timeout_ms));
        let mut queued = self.queue.pop_front()?;
        let compile = || re2::compile(&queued.pattern, Subject::TopicName).expect("a heartbeat has compiled the regex");
        let regex = queued.regex.get_or_insert_with(|| Box::new(compile()));
        let is_complete = queued.scan.advance(regex, &env.image, STEP_WORK_BYTES);
        if is_complete {
            self.store(env, queued.pattern, Some(queued.scan.matches));
        } else if regex.work_bytes() > TURN_WORK_BYTES && self.may_pass_turn(env) {
            self.queue.push_back(Queued { regex: None, ..queued });
        } else {
            self.queue.push_front(queued);
        }
        self.schedule_step()
    }

    /// Whether another regex waits, and the unfinished scans have memory left. Otherwise the current scan goes on.
    fn may_pass_turn(&self, env: &Env) -> bool {
        let match_count: usize = self.queue.iter().map(|queued| queued.scan.matches.topics.capacity()).sum();
        !self.queue.is_empty() && match_count * size_of::<TopicName>() < env.limits.soft_bytes
    }

    fn store(&mut self, env: &Env, pattern: Arc<str>, matches: Option<Matches>) {
        let names = matches.iter().flat_map(|matches| &matches.topics);
        let names_bytes: usize = names.map(|name| size_of::<TopicName>() + name.len()).sum();
        // Evicting first keeps a result that exceeds the limit alone. Its members would otherwise never get it.
        self.sizes.remove(&pattern);
        while let Some(evicted) = self.sizes.pop_excess(env.limits.soft_bytes) {
            self.results.remove(&evicted);
            self.queue.retain(|queued| queued.pattern != evicted);
        }
        self.sizes.set(Arc::clone(&pattern), pattern.len() + names_bytes);
        self.results.insert(pattern, matches);
    }
}
