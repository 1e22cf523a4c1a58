//! The declarations of `kafka-configs` and `streamkeeper configs`.

use crate::common_options::{ACTIONS_TITLE, ALTER, CONNECTION, DESCRIBE, GROUP, NO_CONTROLLER, TOPIC};
use crate::rules::Rule::{Check, Conflicts, ExactlyOne, Excludes};
use crate::spec::{CommandSpec, options, page, script, tool};

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "Describe and alter configs, client quotas and SCRAM credentials.",
    sections: &[
        (ACTIONS_TITLE, &[ACTIONS]),
        ("Entity (a user and a client may be combined)", &[ENTITY]),
        ("Entity, long form", &[ENTITY_LONG_FORM]),
        ("Configs", &[CONFIGS, NO_CONTROLLER]),
        CONNECTION,
    ],
    rules: &[
        ExactlyOne(&[DESCRIBE, ALTER], "Command must include exactly one action: --describe, --alter"),
        Conflicts(DESCRIBE, &[ADD_CONFIG, DELETE_CONFIG, ADD_CONFIG_FILE]),
        Check(super::check_entity),
        Excludes(ADD_CONFIG, &[ADD_CONFIG_FILE], "Only one of --add-config or --add-config-file must be specified"),
    ],
    examples: &[
        ("Set a topic's retention to one day", "--alter --topic orders --add-config retention.ms=86400000"),
        ("Show the quotas and credentials of all users", "--describe --entity-type users"),
    ],
    // A wrong guess is destructive.
    accepts_abbreviations: false,
    read_operands: super::reject_positional,
    ..script("kafka-configs", super::run)
};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Manage the configs and client quotas of any Kafka cluster.

TYPE is topic, group, broker, broker-logger, client-metrics, user, client or ip. An entity option can \
replace TYPE and NAME. The options are those of kafka-configs, whose syntax is also accepted.",
    sections: KAFKA.sections,
    rules: KAFKA.rules,
    examples: &[
        (
            "Compact a topic and keep records for a day",
            "set topic orders cleanup.policy=compact,delete retention.ms=1d",
        ),
        ("Show every config of a group", "describe group billing --all"),
        ("Limit each user's writes to 1 MiB per second", "set --user-defaults producer_byte_rate=1MiB"),
    ],
    subcommands: SUBCOMMANDS,
    read_operands: super::short_form,
    client_id: "streamkeeper-configs",
    ..tool("configs", "Show or change configs and client quotas", super::run)
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("describe", "Show the configs of a topic, group, broker, user, client or ip")
        .takes("<TYPE> [NAME]", &[ALL, BROKER_DEFAULTS, USER_DEFAULTS, CLIENT_DEFAULTS, IP_DEFAULTS])
        .examples(&[("Show every config of a topic", "topic orders --all")]),
    page("set", "Set configs")
        .takes(
            "<TYPE> <NAME> <KEY=VALUE>...",
            &[ADD_CONFIG_FILE, BROKER_DEFAULTS, USER_DEFAULTS, CLIENT_DEFAULTS, IP_DEFAULTS],
        )
        .examples(&[("Keep a topic's records for a day", "topic orders retention.ms=1d")]),
    page("unset", "Revert configs to their defaults")
        .takes("<TYPE> <NAME> <KEY>...", &[BROKER_DEFAULTS, USER_DEFAULTS, CLIENT_DEFAULTS, IP_DEFAULTS])
        .examples(&[("Use the broker's retention", "topic orders retention.ms")]),
];

options! {
    ACTIONS {
        /// Show the configs that are set on entities.
        DESCRIBE: Flag;
        /// Set or delete configs of one entity.
        ALTER: Flag;
    }
    ENTITY {
        /// A topic.
        TOPIC: One("topic");
        /// A consumer, share or streams group.
        GROUP: One("id");
        /// A broker.
        BROKER = "broker": One("id");
        /// The defaults for all brokers.
        BROKER_DEFAULTS = "broker-defaults": Flag;
        /// The log levels of a broker.
        BROKER_LOGGER = "broker-logger": One("id");
        /// A client metrics subscription.
        CLIENT_METRICS = "client-metrics": One("name");
        /// The quotas or SCRAM credentials of a user.
        USER = "user": One("name");
        /// The default quotas for users.
        USER_DEFAULTS = "user-defaults": Flag;
        /// The quotas of a client ID.
        CLIENT = "client": One("id");
        /// The default quotas for client IDs.
        CLIENT_DEFAULTS = "client-defaults": Flag;
        /// The connection quota of an IP address.
        IP = "ip": One("address");
        /// The default connection quota.
        IP_DEFAULTS = "ip-defaults": Flag;
    }
    ENTITY_LONG_FORM {
        /// topics, groups, brokers, broker-loggers, client-metrics, users, clients or ips. Without a name, --describe
        /// shows all entities of the type.
        ENTITY_TYPE = "entity-type": Repeated("type");
        /// The entity's name. Names pair with types in order.
        ENTITY_NAME = "entity-name": Repeated("name");
        /// In place of a name, the defaults for brokers, users, clients or ips.
        ENTITY_DEFAULT = "entity-default": Flag;
    }
    CONFIGS {
        /// With --describe, also show inherited and default values.
        ALL = "all": Flag.natively("Also show inherited and default values.");
        /// The configs to set. Put brackets around a value that contains a comma or an equals sign:
        /// cleanup.policy=[compact,delete].
        ADD_CONFIG = "add-config": One("name=value,...");
        /// Set the configs in this properties file.
        ADD_CONFIG_FILE = "add-config-file": One("file");
        /// The configs to delete. May be repeated.
        DELETE_CONFIG = "delete-config": Repeated("name,...");
    }
}
