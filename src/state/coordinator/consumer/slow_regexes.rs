//! Matches the subscription regexes that take too long for one heartbeat, in steps between other requests.
//!
//! One regex is matched at a time. All groups share the results, which are not filtered by ACLs.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use crate::protocol::re2::{self, Matcher, RegexError, Subject};
use crate::state::coordinator::Effect;
use crate::state::{Env, Evictable};
use crate::types::{MetadataImage, TopicName};

/// The [work](Matcher::work_bytes) of one step.
const STEP_WORK_BYTES: usize = 32 * 1024;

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
    regex: Matcher,
    /// Where the remaining topics begin.
    from: Bound<TopicName>,
    pub(super) matches: Matches,
}

/// The slow regexes of all groups (soft state).
#[derive(Debug, Default)]
pub(crate) struct SlowRegexes {
    /// The latest result of each regex, once it has one.
    results: BTreeMap<Arc<str>, Option<Matches>>,
    sizes: Evictable<Arc<str>>,
    /// The regexes that wait for a result. Only the first has a scan.
    queue: VecDeque<(Arc<str>, Option<Box<Scan>>)>,
    is_step_scheduled: bool,
}

impl Scan {
    pub(super) fn new(pattern: &str, image: &MetadataImage) -> Result<Self, RegexError> {
        let matches = Matches { topics_version: image.topics_version, topics: Vec::new() };
        Ok(Self { regex: re2::compile(pattern, Subject::TopicName)?, from: Bound::Unbounded, matches })
    }

    /// Goes on until it has done this much more work. Returns whether the scan is complete.
    pub(super) fn advance(&mut self, image: &MetadataImage, work_bytes: usize) -> bool {
        let work_bytes_max = self.regex.work_bytes() + work_bytes;
        for (name, _) in image.topics.range::<TopicName, _>((self.from.clone(), Bound::Unbounded)) {
            if self.regex.work_bytes() > work_bytes_max {
                self.from = Bound::Included(name.clone());
                return false;
            }
            if self.regex.is_match(name) {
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
        if self.queue.iter().all(|(queued, _)| queued != pattern) {
            self.queue.push_back((Arc::clone(pattern), None));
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
        let (pattern, scan) = self.queue.pop_front()?;
        let start = || Box::new(Scan::new(&pattern, &env.image).expect("a heartbeat has compiled the regex"));
        let mut scan = scan.unwrap_or_else(start);
        let is_complete = scan.advance(&env.image, STEP_WORK_BYTES);
        if is_complete {
            self.store(env, pattern, Some(scan.matches));
        } else {
            self.queue.push_front((pattern, Some(scan)));
        }
        self.schedule_step()
    }

    fn store(&mut self, env: &Env, pattern: Arc<str>, matches: Option<Matches>) {
        let names = matches.iter().flat_map(|matches| &matches.topics);
        let names_bytes: usize = names.map(|name| size_of::<TopicName>() + name.len()).sum();
        // Evicting first keeps a result that exceeds the limit alone. Its members would otherwise never get it.
        self.sizes.remove(&pattern);
        while let Some(evicted) = self.sizes.pop_excess(env.limits.soft_bytes) {
            self.results.remove(&evicted);
            self.queue.retain(|(queued, _)| *queued != evicted);
        }
        self.sizes.set(Arc::clone(&pattern), pattern.len() + names_bytes);
        self.results.insert(pattern, matches);
    }
}
