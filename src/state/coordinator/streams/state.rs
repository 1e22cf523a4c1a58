//! The states of a streams group and their names in responses, metrics and filters. Kafka's counterpart is
//! `StreamsGroup.StreamsGroupState`.

/// The state of a streams group, derived from its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StreamsGroupState {
    /// No members.
    Empty,
    /// The group has members but no topology yet. Reported as `NotReady` on the wire.
    Initializing,
    /// Required topics are missing or incorrectly partitioned.
    NotReady,
    /// The assignment epoch is behind the group epoch.
    Assigning,
    /// Some member has not reached the target assignment.
    Reconciling,
    /// Every member has reached the target assignment.
    Stable,
    /// Never entered. Defined because Kafka includes it in group listings and metrics.
    Dead,
}

impl StreamsGroupState {
    pub const ALL: &[Self] = &[
        Self::Empty,
        Self::Initializing,
        Self::NotReady,
        Self::Assigning,
        Self::Reconciling,
        Self::Stable,
        Self::Dead,
    ];

    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Initializing | Self::NotReady => "NotReady",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }

    /// The value of the `state` label in metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Initializing => "initializing",
            Self::NotReady => "not_ready",
            Self::Assigning => "assigning",
            Self::Reconciling => "reconciling",
            Self::Stable => "stable",
            Self::Dead => "dead",
        }
    }

    /// The lowercase spellings that match this state in a `ListGroups` state filter. Kafka 4.4.0 compares against
    /// `not_ready` although its admin client sends `NotReady`, so both are accepted here.
    pub(crate) const fn filters(self) -> &'static [&'static str] {
        match self {
            Self::Empty => &["empty"],
            Self::Initializing | Self::NotReady => &["not_ready", "notready"],
            Self::Assigning => &["assigning"],
            Self::Reconciling => &["reconciling"],
            Self::Stable => &["stable"],
            Self::Dead => &["dead"],
        }
    }
}
