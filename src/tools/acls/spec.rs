//! The declarations of `kafka-acls` and `streamkeeper acls`.

use crate::common_options::{ACTIONS_TITLE, CONNECTION, GROUP, LIST, NO_CONTROLLER, TOPIC};
use crate::rules::Rule::{self, Conflicts, ExactlyOne, Excludes, Requires, Unless};
use crate::spec::{CommandSpec, options, page, script, tool};

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "List, add and remove ACLs.",
    sections: &[
        (ACTIONS_TITLE, &[ACTIONS]),
        ("Resources (may be repeated; the name '*' stands for all)", &[RESOURCES]),
        ("Principals and hosts (may be repeated)", &[PRINCIPALS]),
        ("Operations", &[OPERATIONS, NO_CONTROLLER]),
        CONNECTION,
    ],
    examples: &[
        ("Let a user consume a topic", "--add --allow-principal User:alice --consumer --topic orders --group billing"),
        ("List every ACL that applies to a topic", "--list --topic orders --resource-pattern-type match"),
    ],
    // With `--remove`, taking `--user` for `--user-principal` would remove the ACLs of all users.
    accepts_abbreviations: false,
    read_operands: super::only_cluster_name,
    ..script("kafka-acls", super::run)
};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Manage the ACLs of any Kafka cluster.

A principal without a type is a user, and --operation accepts a comma-separated list. The options \
are those of kafka-acls, whose syntax is also accepted.",
    sections: KAFKA.sections,
    examples: &[
        ("Let a user consume a topic", "allow alice --consumer --topic orders --group billing"),
        ("List every ACL that applies to a topic", "list --topic orders --resource-pattern-type match"),
        ("Revoke a permission", "remove --allow-principal alice --operation read --topic orders"),
    ],
    subcommands: SUBCOMMANDS,
    read_operands: super::short_form,
    client_id: "streamkeeper-acls",
    ..tool("acls", "List, add or remove ACLs", super::run)
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("list", "List ACLs (default)")
        .takes("[PRINCIPAL]...", &[TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, RESOURCE_PATTERN_TYPE])
        .examples(&[("List the ACLs of a user", "alice")]),
    page("allow", "Allow operations on resources")
        .takes(
            "<PRINCIPAL>...",
            &[
                TOPIC,
                GROUP,
                CLUSTER,
                TRANSACTIONAL_ID,
                RESOURCE_PATTERN_TYPE,
                ALLOW_HOST,
                OPERATION,
                PRODUCER,
                IDEMPOTENT,
                CONSUMER,
            ],
        )
        .examples(&[("Let a user consume a topic", "alice --consumer --topic orders --group billing")]),
    page("deny", "Deny operations on resources")
        .takes(
            "<PRINCIPAL>...",
            &[TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, RESOURCE_PATTERN_TYPE, DENY_HOST, OPERATION],
        )
        .examples(&[("Keep a user from deleting a topic", "alice --operation delete --topic orders")]),
    page("remove", "Remove a principal's ACLs on resources, or all ACLs on them")
        .takes(
            "",
            &[
                TOPIC,
                GROUP,
                CLUSTER,
                TRANSACTIONAL_ID,
                RESOURCE_PATTERN_TYPE,
                ALLOW_PRINCIPAL,
                ALLOW_HOST,
                DENY_PRINCIPAL,
                DENY_HOST,
                OPERATION,
                PRODUCER,
                CONSUMER,
                FORCE,
            ],
        )
        .examples(&[("Revoke a permission", "--allow-principal alice --operation read --topic orders")]),
];

options! {
    ACTIONS {
        /// List the ACLs on the given resources, or all ACLs.
        LIST: Flag;
        /// Add ACLs.
        ADD = "add": Flag;
        /// Remove ACLs. Without a principal, remove all ACLs on the resources.
        REMOVE = "remove": Flag;
    }
    RESOURCES {
        /// A topic.
        TOPIC: Repeated("topic");
        /// A group.
        GROUP: Repeated("id");
        /// The cluster.
        CLUSTER = "cluster": Flag;
        /// A transactional ID.
        TRANSACTIONAL_ID = "transactional-id": Repeated("id");
        /// A delegation token.
        DELEGATION_TOKEN = "delegation-token": Repeated("id");
        /// A user, as the owner of delegation tokens.
        USER_PRINCIPAL = "user-principal": Repeated("principal");
        /// literal (default) or prefixed. --list and --remove also accept any, for both types, and match, for every ACL
        /// that applies to the resource, including prefixes and '*'.
        RESOURCE_PATTERN_TYPE = "resource-pattern-type": One("type");
    }
    PRINCIPALS {
        /// Allow this principal, such as User:alice.
        ALLOW_PRINCIPAL = "allow-principal": Repeated("principal");
        /// Allow only from this address (default: *).
        ALLOW_HOST = "allow-host": Repeated("address");
        /// Deny this principal. Deny overrides allow.
        DENY_PRINCIPAL = "deny-principal": Repeated("principal");
        /// Deny only from this address (default: *).
        DENY_HOST = "deny-host": Repeated("address");
        /// With --list, show only this principal's ACLs.
        PRINCIPAL = "principal": Repeated("principal");
    }
    OPERATIONS {
        /// All (default), Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs,
        /// IdempotentWrite, CreateTokens, DescribeTokens or TwoPhaseCommit. May be repeated.
        OPERATION = "operation": Repeated("name");
        /// Write, Describe and Create on the topics, and Write and Describe on the transactional IDs.
        PRODUCER = "producer": Flag;
        /// With --producer, also IdempotentWrite on the cluster.
        IDEMPOTENT = "idempotent": Flag;
        /// Read and Describe on the topics, and Read on the groups.
        CONSUMER = "consumer": Flag;
        /// Remove ACLs without asking for confirmation.
        FORCE = "force": Flag;
    }
}

/// The handler checks these rules, because Kafka's tool first looks for an address, and has its own format
/// for a failure to read it.
pub(super) const RULES: &[Rule] = &[
    ExactlyOne(&[LIST, ADD, REMOVE], "Command must include exactly one action: --list, --add, --remove. "),
    Conflicts(LIST, &[PRODUCER, CONSUMER, ALLOW_HOST, ALLOW_PRINCIPAL, DENY_HOST, DENY_PRINCIPAL]),
    Conflicts(PRODUCER, &[OPERATION, DENY_PRINCIPAL, DENY_HOST]),
    Conflicts(CONSUMER, &[OPERATION, DENY_PRINCIPAL, DENY_HOST]),
    Requires(PRINCIPAL, &[LIST], "The --principal option is only available if --list is set"),
    Requires(PRODUCER, &[TOPIC], "With --producer you must specify a --topic"),
    Requires(IDEMPOTENT, &[PRODUCER], "The --idempotent option is only available if --producer is set"),
    Requires(CONSUMER, &[TOPIC], CONSUMER_RESOURCES),
    Requires(CONSUMER, &[GROUP], CONSUMER_RESOURCES),
    Unless(&[PRODUCER], &[Excludes(CONSUMER, &[CLUSTER, TRANSACTIONAL_ID], CONSUMER_RESOURCES)]),
];
const CONSUMER_RESOURCES: &str = "With --consumer you must specify a --topic and a --group and no --cluster or \
                                  --transactional-id option should be specified.";
