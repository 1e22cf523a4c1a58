//! The options of the group tools.

use crate::common_options::{DELETE, DESCRIBE, GROUP, LIST, TOPIC};
use crate::spec::{Name, options};

options! {
    pub(crate) ACTION_OPTIONS {
        /// List group IDs.
        LIST: Flag;
        /// Show the offsets, members or state of groups.
        DESCRIBE: Flag;
        /// Print one group's offsets as CSV without changing the group.
        EXPORT_OFFSETS = "export-offsets": Flag;
        /// Reset the offsets of groups. The groups must have no active members.
        RESET_OFFSETS = "reset-offsets": Flag;
        /// Delete one group's offsets for the given topics.
        DELETE_OFFSETS = "delete-offsets": Flag;
        /// Delete groups and their offsets. The groups must have no active members.
        DELETE: Flag;
    }
    pub(crate) REGEX_ACTION {
        /// Check that a topic regex is valid RE2 syntax. Does not connect to a broker.
        VALIDATE_REGEX = "validate-regex": One("pattern");
    }
    pub(crate) GROUP_SCOPE {
        /// The group to act on. May be repeated if the action supports several groups.
        GROUP: Repeated("id");
        /// Act on all groups of this tool's type.
        ALL_GROUPS = "all-groups": Flag;
    }
    pub(crate) TOPIC_SCOPE {
        /// The topic to act on, optionally with partitions (orders:0,1). May be repeated.
        TOPIC: Repeated("topic[:partitions]");
        /// Act on all topics the group has offsets for (with --reset-offsets or --export-offsets).
        ALL_TOPICS = "all-topics": Flag;
    }
    pub(crate) INPUT_TOPIC_SCOPE {
        /// The topic to act on, optionally with partitions (orders:0,1). May be repeated.
        INPUT_TOPIC = "input-topic": Repeated("topic[:partitions]");
        /// Act on the topology's source topics that the group has offsets for.
        ALL_INPUT_TOPICS = "all-input-topics": Flag;
    }
    pub(crate) VIEWS {
        /// Show the offset and lag of each partition (the default for --describe).
        OFFSETS = "offsets": Flag.natively("Show the offset and lag of each partition (default).");
        /// Show the members and their assignments.
        MEMBERS = "members": Flag;
    }
    pub(crate) STATE_VIEW {
        /// Show the group state. With --list, optionally filter by state (case-insensitive), for example stable,empty.
        STATE = "state": Optional("states");
    }
    pub(crate) TYPE_VIEW {
        /// With --list, show the group type and optionally filter by it: classic, consumer or classic,consumer.
        TYPE = "type": Optional("types");
    }
    pub(crate) TOPOLOGY_VIEW {
        /// Show the application's topology description, if the broker stores it.
        TOPOLOGY = "topology": Flag;
    }
    pub(crate) VERBOSITY {
        /// With --describe, show extra columns such as epochs.
        VERBOSE = "verbose": Flag.natively("Show extra columns such as epochs.");
    }
    pub(crate) FIRST_POSITIONS {
        /// Use the current offset, or the latest offset if the group has none.
        TO_CURRENT = "to-current": Flag
            .natively("Use the current offset. An export uses the latest offset if the group has none.");
        /// Use the earliest available offset.
        TO_EARLIEST = "to-earliest": Flag;
    }
    pub(crate) POSITIONS {
        /// Use the latest offset, skipping all existing records.
        TO_LATEST = "to-latest": Flag;
        /// Use this offset, or the nearest one in range.
        TO_OFFSET = "to-offset": One("offset")
            .natively("Use this offset, which must be in the range of each partition.");
        /// Shift the current offset by this amount. Negative values move it back.
        SHIFT_BY = "shift-by": One("count");
        /// Use the first record at or after this time, for example 2026-01-31T12:00:00.000. The time is UTC unless it
        /// ends with an offset such as +02:00.
        TO_DATETIME = "to-datetime": DateTime;
        /// Use the first record no older than this ISO 8601 duration, for example PT30M or P7D.
        BY_DURATION = "by-duration": IsoDuration
            .natively("Use the first record no older than this, such as 30m or 7d.");
    }
    pub(crate) POSITION_FILE {
        /// Read the offsets from a CSV file (--reset-offsets only).
        FROM_FILE = "from-file": One("file")
            .natively("Reset to the offsets in a CSV file with TOPIC,PARTITION,OFFSET rows.");
    }
    pub(crate) RESET_MODES {
        /// Show the new offsets without applying them.
        DRY_RUN = "dry-run": Flag;
        /// Apply the new offsets.
        EXECUTE = "execute": Flag;
    }
    pub(crate) RESET_EXPORT {
        /// Print the new offsets as CSV. Deprecated (removed in Kafka 5.0): use --export-offsets.
        EXPORT = "export": Flag;
    }
    pub(crate) INTERNAL_TOPIC_DELETION {
        /// With --execute, also delete this repartition or changelog topic. May be repeated.
        DELETE_INTERNAL_TOPIC = "delete-internal-topic": Repeated("topic");
        /// With --execute or --delete, also delete all repartition and changelog topics.
        DELETE_ALL_INTERNAL_TOPICS = "delete-all-internal-topics": Flag;
    }

    // `kafka-groups` and `streamkeeper groups`
    pub(crate) LIST_ALL {
        /// List the ID, type and protocol of each group.
        LIST: Flag;
    }
    pub(crate) FILTERS {
        /// List consumer groups of either protocol, including groups that only store offsets.
        CONSUMER = "consumer": Flag;
        /// List share groups.
        SHARE = "share": Flag;
        /// List streams groups.
        STREAMS = "streams": Flag;
        /// List groups of this type: classic, consumer, share or streams.
        GROUP_TYPE = "group-type": One("type");
        /// List groups that use this protocol, such as connect.
        PROTOCOL = "protocol": One("protocol");
    }
    pub(crate) ANY_TYPE_ACTIONS {
        /// Same as 'groups describe'.
        DESCRIBE: Flag;
        /// Same as 'groups delete'. The groups must be of one type and have no members.
        DELETE: Flag;
        /// The group to act on, instead of the GROUP argument.
        GROUP: Repeated("id");
    }
    pub(crate) ANY_TYPE_STATE {
        /// Show the group state.
        STATE: Flag;
    }

    // The subcommands of `streamkeeper groups`
    pub(crate) RESET_SCOPE {
        /// The group, instead of the GROUP argument.
        GROUP: One("id");
        /// Reset this topic, optionally with partitions (orders:0,1). May be repeated [default: as with --all-topics].
        TOPIC: Repeated("topic[:partitions]");
        /// Reset each topic in which the group has an offset, or a streams group's input topics.
        ALL_TOPICS: Flag;
    }
    pub(crate) FORCING {
        /// Change or copy the offsets of a Kafka Streams application apart from its state.
        FORCE = "force": Flag;
    }
    pub(crate) COPY_OPTIONS {
        /// The group to copy offsets from.
        FROM = "from": One("id");
        /// The group to copy offsets to. It must have no active members, and is created if needed.
        TO = "to": One("id");
        /// Copy only this topic, optionally with partitions (orders:0,1). May be repeated.
        TOPIC: Repeated("topic[:partitions]");
        /// Validate and show the offsets without applying them.
        DRY_RUN: Flag;
    }
    pub(crate) TARGET_CLUSTER {
        /// The cluster to copy offsets to. They are translated by comparing records, so that no record is skipped. Both
        /// groups must have no active members. --to defaults to --from.
        TARGET_BOOTSTRAP_SERVER = "target-bootstrap-server": One("host:port");
        /// Read the target cluster's client properties from this file.
        TARGET_COMMAND_CONFIG = "target-command-config": One("file");
        /// The prefix of the topics on the target, such as 'edge.' for MirrorMaker's default replication policy and the
        /// source alias edge.
        TARGET_TOPIC_PREFIX = "target-topic-prefix": One("prefix");
        /// Read at most this many offsets from the end of each partition (default: 1000000). Must exceed the group's
        /// lag.
        SCAN_LIMIT = "scan-limit": One("offsets");
    }
    pub(crate) EXPORT_OPTIONS {
        /// The group, instead of the GROUP argument.
        GROUP: One("id");
        /// Export only this topic, optionally with partitions (orders:0,1). May be repeated.
        TOPIC: Repeated("topic[:partitions]");
    }
    pub(crate) IMPORT_OPTIONS {
        /// The file to import, instead of the FILE argument.
        FILE = "file": One("file");
        /// The group to import into. If the file has a group column, repeat this option to list the allowed groups; a
        /// row for any other group is an error.
        GROUP: Repeated("id");
        /// Validate and show the offsets without applying them.
        DRY_RUN: Flag;
    }
}

/// The mutually exclusive reset targets, in the order in which conflicts are reported.
pub(crate) const TARGETS: &[Name] =
    &[TO_OFFSET, TO_DATETIME, BY_DURATION, TO_EARLIEST, TO_LATEST, TO_CURRENT, SHIFT_BY, FROM_FILE];
