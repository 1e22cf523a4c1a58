//! A correct consume-process-produce application passes chaos mode with the default settings of every common client.
//!
//! `python/check_processor.py` is the test of each application. The ignored tests run it with every single fault, and
//! with the seeds in `STREAMKEEPER_CHAOS_SEEDS`.

use std::process::{Command, Output};

use super::seeds;
use crate::toolchains::{go_processor, java, node, python};

const STREAMKEEPER: &str = env!("CARGO_BIN_EXE_streamkeeper");
/// The number of runs at a time. They mostly wait.
const JOBS: usize = 8;

/// Returns the command that tests an application with this many records.
fn check(application: &Command, record_count: u32) -> Command {
    let mut check = python("check_processor.py");
    check.arg(STREAMKEEPER).arg(record_count.to_string());
    check.arg(application.get_program()).args(application.get_args());
    check
}

/// Returns the standard output of a command that has passed.
fn assert_passed(what: &str, output: &Output) -> String {
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{what} failed:\n{stdout}\n{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

fn assert_passes_exploration(application: &Command) {
    let check = check(application, 3);
    let mut chaos = Command::new(STREAMKEEPER);
    chaos.args(["chaos", "--jobs", &JOBS.to_string(), "--"]).arg(check.get_program()).args(check.get_args());
    println!("{}", assert_passed("the exploration", &chaos.output().expect("the command starts")));
}

fn assert_passes_seeds(application: &Command, seeds: &[u64], record_count: u32) {
    let run = |seed: u64| {
        let output = check(application, record_count).env("STREAMKEEPER_CHAOS", seed.to_string()).output();
        let stdout = assert_passed(&format!("seed {seed}"), &output.expect("the command starts"));
        assert!(!stdout.starts_with("0 faults"), "seed {seed} injected no fault");
    };
    for seeds in seeds.chunks(JOBS) {
        std::thread::scope(|scope| {
            for &seed in seeds {
                scope.spawn(move || run(seed));
            }
        });
    }
}

macro_rules! clients {
    ($($name:ident: $application:expr;)+) => {
        $(mod $name {
            use super::*;

            #[test]
            #[ignore = "takes minutes; `.ci/run release` runs it"]
            fn passes_exploration() {
                assert_passes_exploration(&$application);
            }

            #[test]
            #[ignore = "takes minutes; `.ci/run release` runs it"]
            fn passes_every_seed() {
                assert_passes_seeds(&$application, &seeds().collect::<Vec<_>>(), 30);
            }
        })+
    };
}

clients! {
    java_client: java("4.4.0", "streamkeeper.Processor");
    librdkafka: python("processor_librdkafka.py");
    aiokafka: python("processor_aiokafka.py");
    franz_go: go_processor("franz-go");
    sarama: go_processor("sarama");
    kafka_go: go_processor("kafka-go");
    kafkajs: node("processor.js");
}

/// Of all the clients, this one has the least tolerance for faults while it starts.
#[test]
fn a_kafkajs_application_passes_some_seeds() {
    assert_passes_seeds(&node("processor.js"), &[1, 6, 11, 18], 10);
}
