//! Pauses, resets, skips and drains a running group of each client library.

use std::process::Command;

use crate::life::{CLIENTS, Program};
use crate::members::GroupHarness;
use crate::support::Launcher;

const PARTITIONS: [&str; 4] = ["orders/0", "orders/1", "orders/2", "orders/3"];

fn run_scenario(protocol: &str, program: Program, variables: &'static [&str]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Launcher::fixture(dir.path()).start();
    let program = move || {
        let mut command = program();
        command.envs(variables.iter().map(|variable| (variable, "1")));
        command
    };
    let mut group = GroupHarness::new(program, broker.bootstrap(), "billing");
    let command = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.arg("groups").args(arguments.split(' ')).args(["-b", broker.bootstrap()]);
        command
    };
    let groups = |group: &mut GroupHarness, arguments: &str| group.run(&mut command(arguments));
    group.create_topic("orders", 4);
    for name in ["anna", "bert"] {
        group.start(name, protocol, "orders", None);
        group.join(name);
    }
    group.set_producing(true);
    group.wait_for_readers(2);

    for partition in PARTITIONS {
        group.expect_rewind(partition, 3);
    }
    groups(&mut group, "reset-offsets billing --topic orders --to-offset 3 --execute");
    group.wait("every partition continues at the new offset", GroupHarness::has_rewound);

    groups(&mut group, "pause billing --topic orders:0");
    group.set_producing(false);
    let first = group.written("orders/0");
    for count in [5, 3, 1] {
        group.write(count);
    }
    group.wait("the other partitions are read", |group| {
        PARTITIONS[1..].iter().all(|partition| group.has_read(partition))
    });
    assert!(group.next_to_read("orders/0") <= first, "a paused partition is not read");
    // In the middle of a batch, at its end, and alone at the end of the log.
    for offset in [first + 2, first + 7, first + 8] {
        group.expect_skip("orders/0", offset);
        groups(&mut group, &format!("skip billing --topic orders:0 --offset {offset}"));
    }
    groups(&mut group, "resume billing");
    group.wait("all other records are read", GroupHarness::has_read_all);

    group.set_producing(true);
    let member_id = group.member_ids().pop().expect("the group has members");
    group.run(command("drain billing").arg(member_id));
    group.wait_for_readers(1);
    groups(&mut group, "undrain billing");
    group.wait_for_readers(2);
    group.set_producing(false);
    group.wait("all records are read", GroupHarness::has_read_all);
}

fn run_client(name: &str, variables: &'static [&str]) {
    let (_, protocols, program) = CLIENTS.into_iter().find(|(client, ..)| *client == name).expect("a known client");
    for protocol in protocols {
        run_scenario(protocol, program, variables);
    }
}

macro_rules! client_tests {
    ($($(#[$attribute:meta])* $test:ident: $client:literal, $variables:expr;)+) => {
        $(
            #[test]
            $(#[$attribute])*
            fn $test() {
                run_client($client, &$variables);
            }
        )+
    };
}

client_tests! {
    librdkafka: "librdkafka", [];
    franz_go: "franz-go", [];
    kafka_go_with_commits_in_the_background: "kafka-go", ["AUTO_COMMIT"];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    java: "java", [];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    cooperative_java: "java", ["COOPERATIVE", "AUTO_COMMIT"];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    kafka_streams: "kafka-streams", [];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    aiokafka: "aiokafka", [];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    kafka_python: "kafka-python", [];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    kafkajs: "kafkajs", [];
    #[ignore = "takes a minute; `.ci/run release` runs it"]
    sarama: "sarama", [];
}
