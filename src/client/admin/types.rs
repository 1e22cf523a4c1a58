//! Types shared by the admin client's results: brokers, partitions, group types and states, and ACL operations.

use std::collections::BTreeSet;
use std::fmt;

/// A topic name and partition index. Displayed as `topic-0`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic name.
    pub topic: String,
    /// The partition index.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates a topic partition.
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The node id.
    pub id: i32,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: i32,
    /// The broker's rack, if any.
    pub rack: Option<String>,
}

impl Node {
    /// Returns the address as `host:port`, with brackets around an IPv6 host.
    #[must_use]
    pub fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

macro_rules! names {
    ($(#[$meta:meta])* $type:ident { $($(#[$about:meta])* $name:ident,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$about])* $name,)+
        }

        impl $type {
            /// All variants.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns the name that Kafka's tools display.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// Parses a name, ignoring case.
            #[must_use]
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.name().eq_ignore_ascii_case(name.trim()))
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

names! {
    /// The type of a group.
    GroupType {
        /// A group that uses the classic protocol (`JoinGroup`), or that only holds offsets.
        Classic,
        /// A consumer group (KIP-848).
        Consumer,
        /// A share group (KIP-932).
        Share,
        /// A streams group (KIP-1071).
        Streams,
        /// A type that this client does not recognize.
        Unknown,
    }
}

names! {
    /// The state of a group.
    GroupState {
        /// A classic group is waiting for its members to join.
        PreparingRebalance,
        /// A classic group is waiting for its leader's assignment.
        CompletingRebalance,
        /// All members have reached their target assignment.
        Stable,
        /// The group no longer exists.
        Dead,
        /// The group has no members.
        Empty,
        /// A new target assignment is being computed.
        Assigning,
        /// Members are converging on the target assignment.
        Reconciling,
        /// A streams group is missing a topic or its topology.
        NotReady,
        /// A state that this client does not recognize.
        Unknown,
    }
}

macro_rules! operations {
    ($($bit:literal $name:ident $text:literal,)+) => {
        /// An operation that an ACL allows or denies (`org.apache.kafka.common.acl.AclOperation`).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        #[allow(missing_docs, reason = "the names are Kafka's own")]
        pub enum AclOperation {
            $($name = $bit,)+
        }

        impl AclOperation {
            /// Returns Kafka's name for the operation, such as `DESCRIBE_CONFIGS`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            /// Decodes the authorized operations bit field of a response. Returns `None` if the operations were not
            /// requested.
            pub(super) fn read(bits: i32) -> Option<BTreeSet<Self>> {
                if bits == i32::MIN {
                    return None;
                }
                let all = [$(($bit, Self::$name),)+];
                let allowed = all.into_iter().filter(|(bit, _)| bits & (1 << bit) != 0);
                Some(allowed.map(|(_, operation)| operation).collect())
            }
        }
    };
}

operations! {
    3 Read "READ",
    4 Write "WRITE",
    5 Create "CREATE",
    6 Delete "DELETE",
    7 Alter "ALTER",
    8 Describe "DESCRIBE",
    9 ClusterAction "CLUSTER_ACTION",
    10 DescribeConfigs "DESCRIBE_CONFIGS",
    11 AlterConfigs "ALTER_CONFIGS",
    12 IdempotentWrite "IDEMPOTENT_WRITE",
}
