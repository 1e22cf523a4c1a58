//! Walks the whole command tree, as its help shows it, and checks the conventions of the command line.

use std::net::TcpListener;
use std::process::{Command, Output};

const USAGE_HINT: &str = "For more information, try '--help'.";

fn output(arguments: &str, columns: usize) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments.split_whitespace()).env("COLUMNS", columns.to_string());
    command.output().expect("the binary starts")
}

/// Returns the stdout of a command that succeeds.
fn run(arguments: &str) -> String {
    let output = output(arguments, 200);
    assert!(output.status.success() && output.stderr.is_empty(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

/// Returns the stderr of a command that fails.
fn fail(arguments: &str) -> String {
    let output = output(arguments, 200);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(matches!(output.status.code(), Some(1 | 2)) && output.stdout.is_empty(), "{arguments}: {output:?}");
    assert!(stderr.lines().any(|line| line.starts_with("streamkeeper: ")), "{arguments}: {stderr}");
    assert!(!["Exception", "Error", "\"["].iter().any(|java| stderr.contains(java)), "{arguments}: {stderr}");
    stderr.into_owned()
}

/// Returns the commands directly below `parent`, each after the name of `parent`.
pub(super) fn subcommands(parent: &str) -> Vec<String> {
    let help = run(&format!("{parent} -h"));
    let rows = help.lines().take_while(|line| *line != "Options:");
    let names = rows.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names = names.filter(|name| name.starts_with(char::is_lowercase));
    names.map(|name| format!("{parent} {name}").trim().to_owned()).collect()
}

/// Returns the long options that a help text describes.
fn options(help: &str) -> Vec<&str> {
    let lines = help.lines().take_while(|line| *line != "Examples:");
    let lines = lines.filter(|line| line.trim_start().starts_with('-') && !line.starts_with("       "));
    lines.filter_map(|line| line.split_whitespace().take(2).find(|word| word.starts_with("--"))).collect()
}

#[test]
fn every_command_follows_the_conventions() {
    let mut commands = subcommands("");
    commands.extend(commands.clone().iter().flat_map(|parent| subcommands(parent)));
    assert!(["serve", "man", "topics create"].iter().all(|name| commands.iter().any(|command| command == name)));
    let (fish, page) = (run("completions fish"), run("man").replace("\\-", "-"));
    assert!(page.is_ascii());
    let unresponsive = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let address = unresponsive.local_addr().expect("the listener is bound").to_string();

    check_help("");
    for command in &commands {
        let help = check_help(command);
        check_examples(command, &help, &address);
        check_common_options(command, &help);
        check_completions_and_man_page(command, &help, &fish, &page);
    }
}

/// Returns the text of `--help`.
fn check_help(command: &str) -> String {
    let (short, long) = (run(&format!("{command} -h")), run(&format!("{command} --help")));
    assert_eq!(run(&format!("help {command}")), long);
    assert!(short.len() <= long.len() && short.lines().count() <= 70, "{short}");
    let narrow = String::from_utf8(output(&format!("{command} --help"), 80).stdout).expect("the output is UTF-8");
    for (help, width) in [(&short, 100), (&long, 100), (&narrow, 80)] {
        assert!(help.lines().all(|line| line.chars().count() <= width), "{help}");
        assert!(help.contains(&format!("\nUsage: streamkeeper {command}")) && help.contains("\nExamples:\n"), "{help}");
    }
    assert_eq!(narrow.split("Examples:\n").last(), long.split("Examples:\n").last(), "wrapping breaks an example");
    long
}

/// An example for a Kafka cluster must pass the usage checks. The others are only parsed, because they start servers.
fn check_examples(command: &str, help: &str, address: &str) {
    let joined = help.replace("\\\n", "").replace('\'', "");
    let examples: Vec<&str> = joined.lines().filter_map(|line| line.strip_prefix("  streamkeeper ")).collect();
    assert!(!examples.is_empty(), "{help}");
    for example in examples {
        let words = example.split_whitespace().take_while(|word| !word.starts_with(['<', '>', '|']) && *word != "--");
        let arguments = words.collect::<Vec<_>>().join(" ");
        assert!(arguments.starts_with(command), "{example}");
        run(&format!("{arguments} --help"));
        if options(help).contains(&"--bootstrap-server") && command != "restore" {
            let timeout = if command == "consume" { "-X default.api.timeout.ms=1" } else { "--timeout 1ms" };
            let program = if example.contains(" -- ") { " -- true" } else { "" };
            let error = fail(&format!("{arguments} -b {address} {timeout}{program}"));
            assert!(!error.contains(USAGE_HINT), "{example}: {error}");
        }
    }
}

fn check_common_options(command: &str, help: &str) {
    let error = fail(&format!("{command} --hellp"));
    assert!(error.contains(USAGE_HINT) && error.matches("--help").count() > 1, "{command}: {error}");

    let options = options(help);
    if options.contains(&"--bootstrap-server") {
        for usage in ["-b, --bootstrap-server <HOST:PORT>", "--command-config <FILE>", "--timeout <DURATION>"] {
            assert!(help.contains(usage), "{command} {usage}");
        }
        assert!(options.contains(&"--output") || ["demo", "produce", "restore"].contains(&command), "{command}");
    }
    assert!(!options.contains(&"--json") || options.contains(&"--output") || command == "produce", "{command}");
    assert!(!["<MS>", "<MIB>", "<BYTES>"].iter().any(|unit| help.contains(unit)), "{command}");
    for option in options {
        let takes = |name: &str| help.contains(&format!("{option} <{name}>"));
        let values: &[&str] = match option {
            "--output" => &["json"],
            _ if option.contains("timeout") => &["5s", "5000"],
            _ if takes("DURATION") => &["1m30s"],
            _ if takes("SIZE") => &["2MiB"],
            _ => continue,
        };
        for value in values {
            run(&format!("{command} {option} {value} --help"));
        }
        assert!(fail(&format!("{command} {option} nonsense")).contains("'nonsense'"), "{command} {option}");
    }
}

fn check_completions_and_man_page(command: &str, help: &str, fish: &str, page: &str) {
    let section = page.split(".SS\n").find(|section| section.starts_with(&format!("streamkeeper {command}\n")));
    let section = section.expect(command);
    let condition = match command.split_once(' ') {
        Some((parent, name)) => format!("using_subcommand {parent}; and __fish_seen_subcommand_from {name}\""),
        None => format!("using_subcommand {command}"),
    };
    let rules: Vec<&str> = fish.lines().filter(|line| line.contains(&condition)).collect();
    assert!(options(help).contains(&"--help"), "{help}");
    for option in options(help) {
        assert!(rules.iter().any(|rule| rule.contains(&option.replacen("--", " -l ", 1))), "{command} {option}");
        assert!(section.contains(&format!("\\fB{option}\\fR")), "{command} {option}");
    }
}

#[test]
fn zsh_script_has_no_colon_in_a_value_name() {
    // zsh would run the text after the colon as a command.
    let zsh = run("completions zsh").to_lowercase();
    assert!(zsh.contains("'--bootstrap-server=[") && !zsh.contains("]:host:port"));
}
