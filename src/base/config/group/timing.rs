//! The timing settings of groups. The coordinator may shorten a default, but not a value that
//! the user has set, or an interval whose minimum the user has set.

use super::{Config, GroupConfig};

const DEFAULT_SESSION_TIMEOUT_MS: i32 = 45_000;
const DEFAULT_HEARTBEAT_INTERVAL_MS: i32 = 5_000;
const DEFAULT_ASSIGNMENT_INTERVAL_MS: i32 = 1_000;
const DEFAULT_INITIAL_DELAY_MS: i32 = 3_000;

/// The timing settings of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The session timeout.
    pub session_timeout: Period,
    /// The nominal heartbeat interval, from which a member counts as overdue.
    pub heartbeat_interval: Period,
    /// The assignment interval.
    pub assignment_interval: Period,
}

/// The value of a timing setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// The length.
    pub ms: i32,
    /// Whether the coordinator must keep to it exactly.
    pub is_set: bool,
}

impl Period {
    /// A program can assign a field without naming its setting, so a value other than the default also counts as set.
    const fn new(ms: i32, default_ms: i32, is_named: bool) -> Self {
        Self { ms, is_set: is_named || ms != default_ms }
    }

    /// The length to use where `shorter_ms` is better than the default.
    #[must_use]
    pub fn unless_set(self, shorter_ms: i32) -> i32 {
        if self.is_set { self.ms } else { shorter_ms.min(self.ms) }
    }
}

/// The timing settings that the user has named. The fields alone cannot tell a default from the same value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::config) struct Named {
    consumer: NamedOfType,
    share: NamedOfType,
    streams: NamedOfType,
    initial_delay: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct NamedOfType {
    session_timeout: bool,
    heartbeat_interval: bool,
    assignment_interval: bool,
}

impl Named {
    pub(super) fn of(broker: &Config) -> Self {
        let mut named = Self::default();
        named.add_broker_settings(broker.explicit.keys());
        named
    }

    pub(super) fn add_broker_settings<'a>(&mut self, names: impl Iterator<Item = &'a String>) {
        for name in names.filter_map(|name| name.strip_prefix("group.")) {
            self.add(name);
        }
    }

    /// `name` is a group setting, or a broker setting without `group.`.
    pub(super) fn add(&mut self, name: &str) {
        self.initial_delay |= name == "streams.initial.rebalance.delay.ms";
        let (named, setting) = match name.split_once('.') {
            Some(("consumer", setting)) => (&mut self.consumer, setting),
            Some(("share", setting)) => (&mut self.share, setting),
            Some(("streams", setting)) => (&mut self.streams, setting),
            _ => return,
        };
        match setting {
            "session.timeout.ms" => named.session_timeout = true,
            "heartbeat.interval.ms" | "min.heartbeat.interval.ms" => named.heartbeat_interval = true,
            "assignment.interval.ms" | "min.assignment.interval.ms" => named.assignment_interval = true,
            _ => {}
        }
    }
}

impl NamedOfType {
    const fn timing(self, session_ms: i32, heartbeat_ms: i32, assignment_ms: i32) -> Timing {
        Timing {
            session_timeout: Period::new(session_ms, DEFAULT_SESSION_TIMEOUT_MS, self.session_timeout),
            heartbeat_interval: Period::new(heartbeat_ms, DEFAULT_HEARTBEAT_INTERVAL_MS, self.heartbeat_interval),
            assignment_interval: Period::new(assignment_ms, DEFAULT_ASSIGNMENT_INTERVAL_MS, self.assignment_interval),
        }
    }
}

#[doc(hidden)]
impl Config {
    #[must_use]
    pub fn classic_initial_delay(&self) -> Period {
        let is_named = self.explicit.contains_key("group.initial.rebalance.delay.ms");
        Period::new(self.group_initial_rebalance_delay_ms, DEFAULT_INITIAL_DELAY_MS, is_named)
    }
}

#[doc(hidden)]
impl GroupConfig {
    #[must_use]
    pub fn consumer_timing(&self) -> Timing {
        self.named.consumer.timing(
            self.consumer_session_timeout_ms,
            self.consumer_heartbeat_interval_ms,
            self.consumer_assignment_interval_ms,
        )
    }

    #[must_use]
    pub fn share_timing(&self) -> Timing {
        self.named.share.timing(
            self.share_session_timeout_ms,
            self.share_heartbeat_interval_ms,
            self.share_assignment_interval_ms,
        )
    }

    #[must_use]
    pub fn streams_timing(&self) -> Timing {
        self.named.streams.timing(
            self.streams_session_timeout_ms,
            self.streams_heartbeat_interval_ms,
            self.streams_assignment_interval_ms,
        )
    }

    #[must_use]
    pub fn initial_delay(&self) -> Period {
        Period::new(self.streams_initial_rebalance_delay_ms, DEFAULT_INITIAL_DELAY_MS, self.named.initial_delay)
    }
}
