//! The commands in the order of the help, and the summaries and examples of those that clap parses.

use streamkeeper_tools::{CommandSpec, Examples, NATIVE_TOOLS, page};

pub(super) const FIRST_STEPS: Examples = &[
    ("Start a broker on 127.0.0.1:9092, with a web UI on http://127.0.0.1:9464", "serve --dev"),
    ("In another terminal, watch a streams group pass through its states", "demo"),
    ("Write a record", "produce orders <<< hello"),
    ("Read it", "consume orders"),
];

pub(super) static GROUPS: &[(&str, &[CommandSpec])] = &[
    ("Run a server", SERVERS),
    ("Work with any Kafka cluster", NATIVE_TOOLS),
    ("Monitor a broker or gateway", MONITORING),
    ("Back up and migrate", BACKUPS),
    ("Maintain a stopped broker", MAINTENANCE),
    ("Test with faults", FAULTS),
    ("Set up a shell", SHELL),
];

const SERVERS: &[CommandSpec] = &[
    page("serve", "Run a Kafka-compatible broker").examples(&[
        ("Develop against a broker that keeps its data in ./data", "--dev --topic orders:6"),
        ("Start a throwaway broker on free ports", "--ephemeral --dev --listen 127.0.0.1:0"),
        ("Use a configuration file", "--config server.properties --data-dir /var/lib/streamkeeper"),
    ]),
    page("demo", "Watch a streams group pass through its states")
        .examples(&[("Run it on the broker of this host", ""), ("Do not wait for Prometheus", "--pause 2s")]),
    page("gateway", "Coordinate the streams groups of a Kafka cluster")
        .examples(&[("Serve applications on 127.0.0.1:19092", "--name main --upstream localhost:9092")]),
];

const MONITORING: &[CommandSpec] = &[
    page("explain", "Explain a group's state, or why it lags").examples(&[
        ("Show a group's state, members, recent rebalances and lag", "billing"),
        ("Wait until it has no lag, or fail with the reason", "billing --wait caught-up --timeout 5s"),
        ("Wait in a script until it has two members", "billing --wait stable --members 2"),
    ]),
    page("check-topology", "Check a new version of a Kafka Streams application")
        .examples(&[("Check a build against the running group", "word-count -- java -jar app.jar {bootstrap}")]),
    page("history", "Show who changed what, and what happened in the groups").examples(&[
        ("Find out who deleted a topic", "--topic orders"),
        ("Show a group's members, task moves and offset resets of last night", "--group billing --since 12h"),
    ]),
    page("top", "Monitor groups, their lag and their tasks")
        .examples(&[("Watch the groups with the most lag", "--sort lag"), ("Print one group", "billing --once")]),
    page("health", "Check whether a broker or gateway is ready").examples(&[("Check the broker on this host", "")]),
];

const BACKUPS: &[CommandSpec] = &[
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
    page("export", "Copy a running broker to a Kafka cluster").examples(&[
        ("Copy the broker on this host, or what is new since the last run", "--target-bootstrap-server kafka-1:9092"),
        ("Copy one topic and its groups' offsets", "--target-bootstrap-server kafka-1:9092 --topic orders"),
    ]),
    page("copy-schemas", "Copy a schema registry with its ids")
        .examples(&[("Preview a copy", "http://localhost:18081 http://localhost:8081 --dry-run")]),
];

const MAINTENANCE: &[CommandSpec] = &[
    page("inspect", "Print the state stored in a data directory")
        .examples(&[("Show the state of one group", "data --group billing")]),
    page("dump", "Write a data directory as text").examples(&[("Save everything to a file", "data > data.dump")]),
    page("compact", "Shrink a data directory").examples(&[("Shrink ./data", "data")]),
    page("repair", "Recover a corrupt data directory").examples(&[
        ("Repair ./data from its backups", "data --from /mnt/backups"),
        ("Discard what no backup has", "data --give-up orders-0"),
    ]),
];

const FAULTS: &[CommandSpec] = &[
    page("chaos", "Find the faults that break a test suite").examples(&[
        ("Explore a Python suite", "-- pytest tests/"),
        ("Explore a Maven suite in CI", "--fail-fast --report-dir chaos-report -- mvn test"),
    ]),
    page("supervise", "Run a test's application so that chaos can restart it")
        .examples(&[("Run a consumer", "--http 127.0.0.1:9464 -- python3 consumer.py")]),
    page("torture", "Crash a broker repeatedly and check for lost data")
        .examples(&[("Kill a temporary broker 20 times", "--rounds 20"), ("Simulate power losses", "--mode power")]),
];

const SHELL: &[CommandSpec] = &[
    page("completions", "Print the completion script for a shell")
        .examples(&[("Save a script to source from ~/.bashrc", "bash > streamkeeper.bash")]),
    page("man", "Print the man page").examples(&[("Read it", "| man -l -")]),
];
