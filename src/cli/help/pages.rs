//! The commands in the order of the help, with their summaries and examples.

/// Pairs of a description and the arguments after the command's name.
pub(super) type Examples = &'static [(&'static str, &'static str)];

/// What the help adds to the definition of a command.
pub(super) struct Page {
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    /// The positional arguments of a tool or an action.
    pub(super) operands: &'static str,
    /// The options of an action, or those that `-h` shows for a tool, separated by spaces.
    pub(super) options: &'static str,
    /// A tool has its examples in its spec.
    pub(super) examples: Examples,
    pub(super) children: &'static [Page],
}

const fn page(name: &'static str, summary: &'static str) -> Page {
    Page { name, summary, operands: "", options: "", examples: &[], children: &[] }
}

impl Page {
    const fn takes(self, operands: &'static str, options: &'static str) -> Self {
        Self { operands, options, ..self }
    }

    const fn examples(self, examples: Examples) -> Self {
        Self { examples, ..self }
    }

    const fn children(self, children: &'static [Self]) -> Self {
        Self { operands: "<COMMAND>", children, ..self }
    }
}

pub(super) const FIRST_STEPS: Examples = &[
    ("Start a broker on 127.0.0.1:9092, with a web UI on http://127.0.0.1:9464", "serve --dev"),
    ("In another terminal, watch a streams group pass through its states", "demo"),
    ("Write a record", "produce orders <<< hello"),
    ("Read it", "consume orders"),
];

pub(super) const GROUPS: &[(&str, &[Page])] = &[
    ("Run a server", SERVERS),
    ("Work with any Kafka cluster", TOOLS),
    ("Monitor a broker or gateway", MONITORING),
    ("Back up and migrate", BACKUPS),
    ("Maintain a stopped broker", MAINTENANCE),
    ("Test with faults", FAULTS),
    ("Set up a shell", SHELL),
];

const SERVERS: &[Page] = &[
    page("serve", "Run a Kafka-compatible broker").examples(&[
        ("Develop against a broker that keeps its data in ./data", "--dev --topic orders:6"),
        ("Start a throwaway broker on free ports", "--ephemeral --dev --listen 127.0.0.1:0"),
        ("Use a configuration file", "--config server.properties --data-dir /var/lib/streamkeeper"),
    ]),
    page("demo", "Watch a streams group pass through its states")
        .examples(&[("Run it on the broker of this host", ""), ("Do not wait for Prometheus", "--pause 2s")]),
    page("gateway", "Add streams groups to a Kafka cluster that lacks them")
        .examples(&[("Serve applications on 127.0.0.1:19092", "--name main --upstream localhost:9092")]),
];

const TOOLS: &[Page] = &[
    page("topics", "List, create, describe, alter or delete topics").children(TOPICS),
    page("produce", "Write each line of stdin as a record")
        .takes("<TOPIC>", "key key-separator header json partition schema-registry"),
    page("consume", "Print records, one per line")
        .takes("<TOPIC>...", "group from last follow max-messages partition key-separator schema-registry"),
    page("groups", "List groups, show their lag or reset their offsets").children(GROUP_TOOLS),
    page("transactions", "List, describe or abort open transactions").children(TRANSACTIONS),
    page("configs", "Show or change configs and client quotas").children(CONFIGS),
    page("acls", "List, add or remove ACLs").children(ACLS),
    page("users", "List, create, alter or delete SCRAM users").children(USERS),
];

const TOPICS: &[Page] = &[
    page("list", "List topics (default)")
        .takes("[REGEX]...", "exclude-internal")
        .examples(&[("List all topics", ""), ("List the topics with a prefix", "'orders-.*'")]),
    page("create", "Create topics")
        .takes("<TOPIC[:PARTITIONS]>...", "partitions replication-factor config if-not-exists")
        .examples(&[
            ("Create a topic that keeps records for a day", "orders --partitions 6 --config retention.ms=1d"),
            ("Create two topics, one of them compacted", "clicks:6 prices:1:cleanup.policy=compact"),
        ]),
    page("describe", "Show the partitions and configs of topics")
        .takes(
            "[TOPIC|REGEX]...",
            "topic-id exclude-internal if-exists topics-with-overrides unavailable-partitions \
             under-replicated-partitions under-min-isr-partitions at-min-isr-partitions",
        )
        .examples(&[("Describe a topic", "orders")]),
    page("alter", "Add partitions or change configs")
        .takes("<TOPIC|REGEX>...", "partitions config delete-config if-exists")
        .examples(&[("Limit the size of each partition", "orders --config retention.bytes=1GiB")]),
    page("delete", "Delete topics and all their records")
        .takes("<TOPIC|REGEX>...", "if-exists")
        .examples(&[("Delete a topic", "orders")]),
    page("offsets", "Print the offsets of partitions").takes("[TOPIC|REGEX]...", "partitions time"),
    page("delete-records", "Delete the oldest records of partitions").takes("<FILE>", ""),
];

const GROUP_ACTIONS: &str = "list describe export-offsets reset-offsets delete-offsets delete group all-groups";
const GROUP_TOOLS: &[Page] = &[
    page("list", "List groups of all types (default)")
        .takes("", "consumer share streams group-type protocol")
        .examples(&[("List all groups", "")]),
    page("describe", "Show the lag, members or state of groups")
        .takes("<GROUP>...", "offsets members state verbose")
        .examples(&[("Show the lag in each partition", "billing"), ("Show the members", "billing --members")]),
    page("reset-offsets", "Move the offsets of a stopped group").takes(
        "<GROUP> <--dry-run|--execute>",
        "topic dry-run execute to-earliest to-latest to-offset shift-by to-datetime by-duration",
    ),
    page("delete", "Delete stopped groups and their offsets")
        .takes("<GROUP>...", "")
        .examples(&[("Delete a group", "billing")]),
    page("copy-offsets", "Copy offsets to another group or cluster")
        .takes("--from <ID>", "from to topic dry-run target-bootstrap-server"),
    page("export-offsets", "Print a group's committed offsets as CSV").takes("<GROUP>", "topic"),
    page("import-offsets", "Import offsets from a CSV file").takes("<FILE>", "group dry-run"),
    page("reset-application", "Reset a stopped Kafka Streams application").takes("<ID>", "input-topics dry-run force"),
    page("consumer", "Use the options of kafka-consumer-groups").takes("", GROUP_ACTIONS),
    page("share", "Use the options of kafka-share-groups").takes("", GROUP_ACTIONS),
    page("streams", "Use the options of kafka-streams-groups").takes("", GROUP_ACTIONS),
];

const TRANSACTIONS: &[Page] = &[
    page("list", "List open transactions, oldest first (default)")
        .takes("", "all")
        .examples(&[("Find the transaction that holds back a consumer", "")]),
    page("describe", "Show the state, producer and partitions of a transactional id")
        .takes("<ID>", "")
        .examples(&[("Describe a transaction", "payments-1")]),
    page("abort", "Abort the open transaction of a transactional id, and fence its producer")
        .takes("<ID>", "")
        .examples(&[("Let read_committed consumers continue", "payments-1")]),
];

const CONFIGS: &[Page] = &[
    page("describe", "Show the configs of a topic, group, broker, user, client or ip")
        .takes("<TYPE> [NAME]", "all broker-defaults user-defaults client-defaults ip-defaults")
        .examples(&[("Show every config of a topic", "topic orders --all")]),
    page("set", "Set configs")
        .takes(
            "<TYPE> <NAME> <KEY=VALUE>...",
            "add-config-file broker-defaults user-defaults client-defaults ip-defaults",
        )
        .examples(&[("Keep a topic's records for a day", "topic orders retention.ms=1d")]),
    page("unset", "Revert configs to their defaults")
        .takes("<TYPE> <NAME> <KEY>...", "broker-defaults user-defaults client-defaults ip-defaults")
        .examples(&[("Use the broker's retention", "topic orders retention.ms")]),
];

const ACLS: &[Page] = &[
    page("list", "List ACLs (default)")
        .takes("[PRINCIPAL]...", "topic group cluster transactional-id resource-pattern-type")
        .examples(&[("List the ACLs of a user", "alice")]),
    page("allow", "Allow operations on resources")
        .takes(
            "<PRINCIPAL>...",
            "topic group cluster transactional-id resource-pattern-type allow-host operation producer idempotent \
             consumer",
        )
        .examples(&[("Let a user consume a topic", "alice --consumer --topic orders --group billing")]),
    page("deny", "Deny operations on resources")
        .takes("<PRINCIPAL>...", "topic group cluster transactional-id resource-pattern-type deny-host operation")
        .examples(&[("Keep a user from deleting a topic", "alice --operation delete --topic orders")]),
    page("remove", "Remove a principal's ACLs on resources, or all ACLs on them")
        .takes(
            "",
            "topic group cluster transactional-id resource-pattern-type allow-principal allow-host deny-principal \
             deny-host operation producer consumer force",
        )
        .examples(&[("Revoke a permission", "--allow-principal alice --operation read --topic orders")]),
];

const USERS: &[Page] = &[
    page("list", "List users and their mechanisms (default)").takes("[NAME]", "").examples(&[("List all users", "")]),
    page("create", "Create a user")
        .takes("<NAME>", "password-file mechanism iterations if-not-exists")
        .examples(&[("Read the password from a prompt or stdin", "alice")]),
    page("alter", "Change a user's password")
        .takes("<NAME>", "password-file mechanism iterations")
        .examples(&[("Read the password from a file", "alice --password-file password.txt")]),
    page("delete", "Delete a user's credentials")
        .takes("<NAME>", "mechanism if-exists")
        .examples(&[("Delete a user", "alice")]),
];

const MONITORING: &[Page] = &[
    page("explain", "Explain a group's state, or why it lags").examples(&[
        ("Show a group's state, members, recent rebalances and lag", "billing"),
        ("Wait until it has no lag, or fail with the reason", "billing --wait caught-up --timeout 5s"),
        ("Wait in a script until it has two members", "billing --wait stable --members 2"),
    ]),
    page("history", "Show who changed what, and what happened in the groups").examples(&[
        ("Find out who deleted a topic", "--topic orders"),
        ("Show a group's members, task moves and offset resets of last night", "--group billing --since 12h"),
    ]),
    page("top", "Monitor groups, their lag and their tasks")
        .examples(&[("Watch the groups with the most lag", "--sort lag"), ("Print one group", "billing --once")]),
    page("health", "Check whether a broker or gateway is ready").examples(&[("Check the broker on this host", "")]),
];

const BACKUPS: &[Page] = &[
    page("backup", "Back up a running broker").examples(&[
        ("Back up the broker that runs on ./data", "backups --data-dir data"),
        ("List the backups", "backups --list"),
        ("Write an archive", "- > backup.tar"),
    ]),
    page("restore", "Restore a data directory, a topic or a group's offsets").examples(&[
        ("Bring a deleted topic back into the running broker", "backups --topic orders"),
        ("Create a data directory from the newest backup", "backups restored-data"),
        ("Restore a topic next to the current one", "backups --topic orders --as orders-old"),
    ]),
    page("verify", "Check a backup or a data directory for corruption")
        .examples(&[("Check a backup directory", "backups"), ("Check the data of a stopped broker", "data")]),
    page("import", "Copy a running Kafka into a new data directory").examples(&[
        ("Copy the Kafka on this host, or what is new since the last run", "new-data"),
        ("Give a test broker the records of one topic", "test-data --topic orders"),
    ]),
    page("copy-schemas", "Copy a schema registry with its ids")
        .examples(&[("Preview a copy", "http://localhost:18081 http://localhost:8081 --dry-run")]),
];

const MAINTENANCE: &[Page] = &[
    page("inspect", "Print the state stored in a data directory")
        .examples(&[("Show the state of one group", "data --group billing")]),
    page("dump", "Write a data directory as text").examples(&[("Save everything to a file", "data > data.dump")]),
    page("compact", "Shrink a data directory").examples(&[("Shrink ./data", "data")]),
    page("repair", "Recover a corrupt data directory").examples(&[
        ("Repair ./data from its backups", "data --from /mnt/backups"),
        ("Discard what no backup has", "data --give-up orders-0"),
    ]),
];

const FAULTS: &[Page] = &[
    page("chaos", "Find the faults that break a test suite").examples(&[
        ("Explore a Python suite", "-- pytest tests/"),
        ("Explore a Maven suite in CI", "--fail-fast --report-dir chaos-report -- mvn test"),
    ]),
    page("supervise", "Run a test's application so that chaos can restart it")
        .examples(&[("Run a consumer", "--http 127.0.0.1:9464 -- python3 consumer.py")]),
    page("torture", "Crash a broker repeatedly and check for lost data")
        .examples(&[("Kill a temporary broker 20 times", "--rounds 20"), ("Simulate power losses", "--mode power")]),
];

const SHELL: &[Page] = &[
    page("completions", "Print the completion script for a shell")
        .examples(&[("Save a script to source from ~/.bashrc", "bash > streamkeeper.bash")]),
    page("man", "Print the man page").examples(&[("Read it", "| man -l -")]),
];
