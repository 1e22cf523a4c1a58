//! Matches names against a regex and counts the work, because all writes wait meanwhile.
//!
//! A lazy DFA needs a few nanoseconds for a byte whose transition is cached. Computing a transition takes time in
//! proportion to the size of the states, and a regex with many wildcards can need a new one for nearly every byte.

use regex_automata::Anchored;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};

use super::RegexError;

/// A compiled regex, and the work that it has done.
#[derive(Debug)]
pub struct Matcher {
    dfa: DFA,
    cache: Cache,
    /// The size of the newest state, which stands for the cost of a transition.
    state_bytes: usize,
    work_bytes: usize,
}

impl Matcher {
    /// `translated` is valid syntax, so only the limits on size and nesting can reject it.
    pub(super) fn new(translated: &str, size_limit: usize) -> Result<Self, RegexError> {
        let dfa = DFA::builder()
            .configure(DFA::config().skip_cache_capacity_check(true))
            .syntax(syntax::Config::new().utf8(false))
            .thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(size_limit)))
            .build(translated)
            .map_err(|_| RegexError::TooComplex)?;
        Ok(Self { cache: dfa.create_cache(), dfa, state_bytes: 0, work_bytes: 0 })
    }

    /// The summed state sizes of all transitions computed so far. One MiB takes about 50 ms.
    pub fn work_bytes(&self) -> usize {
        self.work_bytes
    }

    /// Whether the whole name matches.
    pub fn is_match(&mut self, name: &str) -> bool {
        self.is_match_within(name, usize::MAX)
    }

    /// Like [`Matcher::is_match`], but gives up and returns `false` once the work exceeds `work_bytes_max`.
    pub fn is_match_within(&mut self, name: &str, work_bytes_max: usize) -> bool {
        let anchored = start::Config::new().anchored(Anchored::Yes);
        let mut state = self.dfa.start_state(&mut self.cache, &anchored).expect("the DFA never gives up");
        for byte in name.bytes() {
            // A match needs the end of the name, so the dead state is the only tagged one here.
            if state.is_dead() || self.work_bytes > work_bytes_max {
                return false;
            }
            let cached = self.dfa.next_state_untagged(&self.cache, state, byte);
            state = if cached.is_unknown() { self.compute_transition(state, byte) } else { cached };
        }
        self.dfa.next_eoi_state(&mut self.cache, state).expect("the DFA never gives up").is_match()
    }

    fn compute_transition(&mut self, state: LazyStateID, byte: u8) -> LazyStateID {
        let table_row_bytes = size_of::<LazyStateID>() << self.dfa.byte_classes().stride2();
        let bytes_before = self.cache.memory_usage();
        let next = self.dfa.next_state(&mut self.cache, state, byte).expect("the DFA never gives up");
        if let Some(added_bytes) = self.cache.memory_usage().checked_sub(bytes_before + table_row_bytes) {
            self.state_bytes = added_bytes;
        }
        self.work_bytes += self.state_bytes;
        next
    }
}
