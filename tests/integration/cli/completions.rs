//! Tests that the shell completions and the man page cover every command and option that `--help` shows.

use std::process::Command;

fn run(arguments: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_streamkeeper")).args(arguments.split_whitespace()).output();
    let output = output.expect("the binary starts");
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

/// Returns the long options that the command's `--help` describes.
fn options(command: &str) -> Vec<String> {
    let help = run(&format!("{command} --help"));
    let is_option = |line: &&str| line.trim_start().starts_with('-') && !line.starts_with("       ");
    let option = |line: &str| line.split_whitespace().take(2).find(|word| word.starts_with("--")).map(str::to_owned);
    help.lines().filter(is_option).filter_map(option).collect()
}

/// Returns the commands that `--help` lists, and the subcommands that their own help texts list.
fn commands() -> Vec<String> {
    let help = run("--help");
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    let mut commands = Vec::new();
    for name in listed.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help") {
        commands.push(name.to_owned());
        let help = run(&format!("{name} --help"));
        let words = help.lines().filter_map(|line| line.strip_prefix(&format!("  {name} "))?.split(' ').next());
        let subcommands =
            words.filter(|word| word.starts_with(char::is_lowercase)).map(|word| format!("{name} {word}"));
        // A positional action such as `topics create` shares the help of its command.
        commands.extend(subcommands.filter(|subcommand| run(&format!("{subcommand} --help")) != help));
    }
    commands
}

#[test]
fn completions_and_man_page_have_every_option() {
    let fish = run("completions fish");
    let page = run("man");
    assert!(page.is_ascii());
    let page = page.replace("\\-", "-");
    let commands = commands();
    assert!(commands.iter().any(|command| command == "groups copy-offsets"), "{commands:?}");
    for command in commands {
        let hint = "add the command to TOOLS in src/tools/catalog.rs";
        let section = page.split(".SS\n").find(|section| section.starts_with(&format!("streamkeeper {command}\n")));
        let section = section.unwrap_or_else(|| panic!("{command}: {hint}"));
        let condition = match command.split_once(' ') {
            Some((parent, name)) => format!("using_subcommand {parent}; and __fish_seen_subcommand_from {name}\""),
            None => format!("using_subcommand {command}"),
        };
        let rules: Vec<&str> = fish.lines().filter(|line| line.contains(&condition)).collect();
        let options = options(&command);
        assert!(options.iter().any(|option| option == "--help"), "{command}: {options:?}");
        for option in options {
            assert!(
                rules.iter().any(|rule| rule.contains(&option.replacen("--", " -l ", 1))),
                "{command} {option}: {hint}"
            );
            assert!(section.contains(&format!("\\fB{option}\\fR")), "{command} {option}: {hint}");
        }
    }
}

#[test]
fn zsh_script_has_no_colon_in_a_value_name() {
    // zsh would run the text after the colon as a command.
    let zsh = run("completions zsh").to_lowercase();
    assert!(zsh.contains("'--bootstrap-server=[") && !zsh.contains("]:host:port"));
}
