//! One consequence of a topology change, and its wording in error responses, explanations and the log.

use std::fmt;

use crate::types::TopicName;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) topic: TopicName,
    pub(crate) kind: Kind,
    /// Whether the topics and their offsets make this finding unsafe, whatever its kind.
    is_unsafe: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    WrongPartitionCount { existing: i32, needed: i32 },
    GeneratedNameKept,
    PolicyChanged,
    RetentionChanged,
    InputsChanged,
    StoreMoved,
    SourceTableMoved,
    ChangelogReplaced,
    ChangelogUnused,
    ChangelogEmpty,
    ChangelogReused,
    SourceNoLongerChangelog,
    SourceBecomesChangelog,
    LeftoverRecords,
    RepartitionUnused { lag: i64 },
    RepartitionUnread { lag: i64 },
    SourceAdded,
    SourceRemoved,
}

/// The most serious comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// The topology cannot run.
    Unusable,
    Unsafe,
    /// The result depends on something that the broker cannot see.
    Risk,
    Note,
}

impl Kind {
    pub(super) fn of(self, topic: &TopicName) -> Finding {
        Finding { topic: topic.clone(), kind: self, is_unsafe: false }
    }

    /// Whether the finding ends when the old topology has caught up.
    pub(crate) const fn is_lag(self) -> bool {
        matches!(self, Self::RepartitionUnused { .. } | Self::RepartitionUnread { .. })
    }
}

impl Finding {
    pub(super) fn unsafe_if(self, is_unsafe: bool) -> Self {
        Self { is_unsafe, ..self }
    }

    pub(crate) const fn severity(&self) -> Severity {
        match self.kind {
            _ if self.is_unsafe => Severity::Unsafe,
            Kind::LeftoverRecords => Severity::Unsafe,
            Kind::WrongPartitionCount { .. } => Severity::Unusable,
            Kind::StoreMoved | Kind::RepartitionUnused { .. } | Kind::SourceAdded | Kind::SourceRemoved => {
                Severity::Note
            }
            _ => Severity::Risk,
        }
    }
}

impl fmt::Display for Finding {
    #[allow(clippy::too_many_lines, reason = "a table with one text for each kind")]
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = &self.topic;
        match self.kind {
            Kind::WrongPartitionCount { existing, needed } => {
                write!(out, "Topic {topic} has a partition count of {existing}, but the topology needs {needed}.")
            }
            Kind::GeneratedNameKept => write!(
                out,
                "Both versions use the generated name {topic}. Such names shift when operators are added or removed, \
                 so a different store may continue from its state."
            ),
            Kind::PolicyChanged => write!(
                out,
                "The requested cleanup.policy of {topic} changes, but the topic is not altered. Its records expire if \
                 its policy includes delete. If its store changes type, for example to a windowed one, it may misread \
                 the old state or fail."
            ),
            Kind::RetentionChanged => write!(
                out,
                "A requested retention or compaction config of {topic} changes, but the topic is not altered, so state \
                 may expire early. If its store changes its type or window size, it may misread the old state or fail."
            ),
            Kind::InputsChanged => write!(
                out,
                "The input topics change for the subtopology with the store in {topic}. If they partition keys \
                 differently, records miss their existing state. The default partitioners of Java and librdkafka \
                 differ."
            ),
            Kind::StoreMoved => {
                write!(out, "The store in {topic} gets other task ids, and thus other directories in state.dir.")
            }
            Kind::SourceTableMoved => write!(
                out,
                "The table on source topic {topic} gets other task ids. If another store had its name in those tasks, it \
                 may continue from that store's local state until you delete state.dir."
            ),
            Kind::ChangelogReplaced => write!(
                out,
                "Changelog {topic} is no longer used, and another one is added. If its store was renamed, the state \
                 does not carry over."
            ),
            Kind::ChangelogUnused => write!(
                out,
                "Changelog {topic} is no longer read or updated. If its store is removed, any results that it still \
                 buffers are not emitted."
            ),
            Kind::ChangelogEmpty => write!(
                out,
                "Changelog {topic} starts without records, and input before the group's offsets is not read again. If \
                 an instance has local state for its store, that state is not in the changelog."
            ),
            Kind::ChangelogReused => write!(
                out,
                "Changelog {topic} exists without records, and input before the group's offsets is not read again. The \
                 topic keeps its configs. If its cleanup.policy or retention does not suit the store, state may expire."
            ),
            Kind::SourceNoLongerChangelog => write!(
                out,
                "Source topic {topic} no longer serves as a changelog. If its table remains, any records that were \
                 already read are not restored to it. Local state can hide that until you delete state.dir or a task \
                 moves. A store that takes over the table's name may find its rows in local state."
            ),
            Kind::SourceBecomesChangelog => write!(
                out,
                "Source topic {topic} becomes a changelog. A table that is restored from it lacks any records that the \
                 topic no longer retains. If the table had another source, its local state may still hold those rows."
            ),
            Kind::LeftoverRecords => write!(
                out,
                "Topic {topic} is new to the topology, but already has records. They may not match the group's \
                 offsets, or belong to a different operator."
            ),
            Kind::RepartitionUnused { lag: ..=0 } => {
                write!(out, "Repartition topic {topic} is no longer used. It had no lag.")
            }
            Kind::RepartitionUnused { lag } => write!(
                out,
                "Repartition topic {topic} is no longer used, but had a lag of {lag}. Any unread records may not be \
                 processed."
            ),
            Kind::RepartitionUnread { lag } => write!(
                out,
                "Repartition topic {topic} had a lag of {lag}. If other operators read it now, its unread records can \
                 be missed, misread or counted twice."
            ),
            Kind::SourceAdded => write!(
                out,
                "Topic {topic} is read from the group's offsets if it has any, otherwise by the application's offset \
                 reset policy."
            ),
            Kind::SourceRemoved => write!(
                out,
                "Topic {topic} is no longer a source. Any unread records are not processed, and any offsets for it are \
                 kept until they expire."
            ),
        }
    }
}
