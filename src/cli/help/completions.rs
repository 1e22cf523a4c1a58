//! `streamkeeper completions`: prints the completion script for a shell.

use std::io;

use clap::{Arg, Args, Command, ValueHint};
use clap_complete::Shell;
use streamkeeper_platform::stdout::print;

#[derive(Debug, Args)]
pub(crate) struct CompletionsArguments {
    /// The shell to print the script for.
    shell: Shell,
}

/// Prints the script that completes all commands and options.
pub(crate) fn run(arguments: &CompletionsArguments) -> io::Result<()> {
    let mut command = without_colons(super::tree()).disable_help_subcommand(true);
    // Generate into a buffer, because the generator would panic if a write to stdout failed.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut command, "streamkeeper", &mut script);
    print(String::from_utf8_lossy(&script))
}

/// Renames values such as `HOST:PORT`. The generator does not escape value names, and zsh would run the text after the
/// colon as a command.
fn without_colons(command: Command) -> Command {
    let rename = |argument: Arg| {
        let has_colon = argument.get_value_names().unwrap_or_default().iter().any(|name| name.contains(':'));
        if has_colon { argument.value_name("VALUE").value_hint(ValueHint::Other) } else { argument }
    };
    command.mut_args(rename).mut_subcommands(without_colons)
}
