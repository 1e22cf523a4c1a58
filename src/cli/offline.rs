//! Argument definitions and dispatch for the offline commands.

use std::error::Error;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use streamkeeper_backup::offline::{
    InspectOptions, OfflineError, OwnerKeeper, compact, dump, give_up, inspect, restore, verify,
};
use streamkeeper_backup::{BackupDir, BackupError, RestoreOptions, StoredBackup, repair};
use streamkeeper_base::config::Config;
use streamkeeper_platform::fs::stdout_file;
use streamkeeper_platform::permissions::restrict_stdout;
use streamkeeper_platform::progress;
use streamkeeper_platform::stdout::{self, print};

use crate::backup::{self, UndoArguments};
use crate::serve::{parse_key_value, read_settings};
use crate::small_memory::tune_allocator;
use crate::values::{Output, path_operand};
use crate::warn;

/// The offline subcommands and their arguments.
#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has only one")]
pub(crate) enum OfflineCommand {
    /// Check a data directory or a backup for corruption and report how to recover. Does not modify the data, but
    /// marks the corrupt files of a backup directory.
    Verify {
        /// The data directory, a backup directory, a backup archive, or - for an archive on stdin.
        #[arg(default_value = "./data", value_parser = path_operand())]
        dir: PathBuf,
    },
    /// Print the state stored in a data directory: topics, groups, offsets and producers.
    Inspect {
        /// The data directory.
        #[arg(default_value = "./data", value_parser = path_operand())]
        dir: PathBuf,
        /// Show only the state of this group.
        #[arg(short, long)]
        group: Option<String>,
        /// Show only the state of this topic.
        #[arg(short, long)]
        topic: Option<String>,
        /// Output format: human-readable text, or one line of JSON per record.
        #[arg(long, value_name = "FORMAT", default_value = "text")]
        output: Output,
    },
    /// Write the contents of a data directory to stdout as text, to read, compare or pass to `restore`.
    Dump {
        /// The data directory.
        #[arg(default_value = "./data", value_parser = path_operand())]
        dir: PathBuf,
        /// Omit the record batches.
        #[arg(long)]
        state_only: bool,
    },
    /// Create a data directory from a backup or a dump, or bring a topic, a group or a Kafka Streams
    /// application back into a running broker.
    #[command(override_usage = "streamkeeper restore [OPTIONS] <SOURCE> <DIR>\n       \
        streamkeeper restore [OPTIONS] <SOURCE> <--topic <TOPIC>|--group <GROUP>>")]
    Restore {
        /// A backup directory, a backup archive, - for an archive on stdin, or a file written by `dump`.
        #[arg(value_name = "SOURCE", value_parser = path_operand())]
        file: PathBuf,
        /// The data directory to create. It must be empty or not exist.
        #[arg(value_parser = path_operand(), conflicts_with = "part", required_unless_present_any = [
            "part", "new_name", "bootstrap_server", "command_config", "timeout", "schema_registry", "dry_run",
        ])]
        dir: Option<PathBuf>,
        /// Restore this backup of a backup directory instead of the newest. `backup --list` shows the numbers.
        #[arg(long, value_name = "N")]
        number: Option<u64>,
        /// Discard the unreadable records of a corrupt backup, print their offsets, and restore everything else. With
        /// --topic or --group, also accept a partial topic or application, or records without their schemas.
        #[arg(long)]
        give_up: bool,
        /// For a dump: the broker's properties file. Its `log.segment.bytes` and `log.roll.ms` apply to topics that do
        /// not set their own.
        #[arg(long, value_name = "FILE", conflicts_with = "part")]
        config: Option<PathBuf>,
        /// For a dump: override a setting from the properties file. May be repeated.
        #[arg(long = "override", value_name = "KEY=VALUE", value_parser = parse_key_value, conflicts_with = "part")]
        overrides: Vec<(String, String)>,
        #[command(flatten)]
        undo: UndoArguments,
    },
    /// Shrink a data directory by rewriting its KV store and deleting obsolete journal files.
    Compact {
        /// The data directory.
        #[arg(default_value = "./data", value_parser = path_operand())]
        dir: PathBuf,
    },
    /// Find the corrupt and missing files of a data directory, and repair them from its backups. Prints the plan first,
    /// keeps the damaged files, and verifies the result.
    Repair {
        /// The data directory.
        #[arg(default_value = "./data", value_parser = path_operand())]
        dir: PathBuf,
        /// The backup directory. Without it, the command only names the unreadable records.
        #[arg(long, value_name = "BACKUPS")]
        from: Option<PathBuf>,
        /// Discard the unreadable records of this partition so that it can be used again. The name of the partition's
        /// directory in `logs` works too.
        #[arg(long, value_name = "TOPIC-PARTITION", conflicts_with = "from")]
        give_up: Option<String>,
    },
}

/// Runs an offline command. Corruption found by `verify` is also returned as an error.
pub(crate) fn run(command: &OfflineCommand) -> Result<(), OfflineError> {
    tune_allocator();
    let dir = match command {
        OfflineCommand::Restore { dir: None, file, number, give_up, undo, .. } => {
            let options = RestoreOptions { number: *number, gives_up: *give_up };
            return backup::undo(file, options, undo).map_err(|error| OfflineError::Rejected(error.to_string()));
        }
        OfflineCommand::Verify { dir }
        | OfflineCommand::Inspect { dir, .. }
        | OfflineCommand::Dump { dir, .. }
        | OfflineCommand::Restore { dir: Some(dir), .. }
        | OfflineCommand::Compact { dir }
        | OfflineCommand::Repair { dir, .. } => dir,
    };

    let owner = OwnerKeeper::new(dir);
    let outcome = match run_on_backup(command, dir) {
        Ok(true) => Ok(()),
        Ok(false) => execute(command, dir),
        Err(error) => Err(OfflineError::Rejected(error.to_string())),
    };
    // Fix the ownership even if the command failed, because it may have created files.
    match command {
        OfflineCommand::Verify { .. } | OfflineCommand::Inspect { .. } | OfflineCommand::Dump { .. } => {
            owner.after_read();
        }
        OfflineCommand::Compact { .. } | OfflineCommand::Repair { .. } => owner.after_write(),
        OfflineCommand::Restore { file, .. } => owner.after_restore(file),
    }
    outcome
}

/// Runs `verify` or `restore` if the command's input is a backup. Returns whether the command has been run.
fn run_on_backup(command: &OfflineCommand, dir: &Path) -> Result<bool, BackupError> {
    let rejected = |reason: String| Err(BackupError::Rejected(reason));
    match command {
        // A data directory also looks like a backup directory if an archive was extracted into it.
        OfflineCommand::Verify { .. } if !dir.join("journal").is_dir() && !dir.join("state").is_dir() => {
            let Some(stored) = StoredBackup::open(dir)? else { return Ok(false) };
            backup::verify(stored, dir)?;
            Ok(true)
        }
        OfflineCommand::Restore { file, number, give_up, config, overrides, .. } => match StoredBackup::open(file)? {
            Some(_) if config.is_some() || !overrides.is_empty() => rejected(
                "--config and --override apply only to a dump; a backup keeps its segments as they are".to_owned(),
            ),
            Some(stored) => {
                backup::restore(stored, RestoreOptions { number: *number, gives_up: *give_up }, dir)?;
                Ok(true)
            }
            None if file.is_dir() => {
                // This fails with the reason why the directory is not a backup directory.
                BackupDir::open(file)?;
                Ok(false)
            }
            None if number.is_some() && file.exists() => {
                rejected(format!("--number applies only to a backup directory, and {} is a file", file.display()))
            }
            None if *give_up && file.exists() => {
                rejected(format!("--give-up applies only to a backup, and {} is not one", file.display()))
            }
            None => Ok(false),
        },
        _ => Ok(false),
    }
}

pub(crate) fn broker_config(file: Option<&Path>, overrides: &[(String, String)]) -> Result<Config, Box<dyn Error>> {
    let (config, warnings, errors) = Config::read_sources(&read_settings(file)?, overrides);
    super::serve::report(warnings, errors)?;
    Ok(config)
}

fn verify_data(dir: &Path) -> Result<(), OfflineError> {
    // The report is collected first, so that a closed pipe cannot end the check before it finds corruption.
    let mut report = Vec::new();
    let verified = verify(dir, &mut report);
    stdout::write(&report)?;
    if verified? > 0 {
        return Err(OfflineError::Rejected(format!("{} is corrupt", dir.display())));
    }
    Ok(())
}

fn execute(command: &OfflineCommand, dir: &Path) -> Result<(), OfflineError> {
    match command {
        OfflineCommand::Verify { .. } => verify_data(dir)?,
        OfflineCommand::Inspect { group, topic, output, .. } => {
            let is_json = matches!(output, Output::Json);
            let options = InspectOptions { group: group.clone(), topic: topic.clone(), is_json };
            restrict_stdout();
            stdout::stream(|out| inspect(dir, &options, out))?;
        }
        OfflineCommand::Dump { state_only, .. } => stdout::stream(|out| -> Result<(), OfflineError> {
            restrict_stdout();
            // A bar would garble a dump that reaches the same terminal, also through a pipe.
            if stdout_file().and_then(|file| file.metadata()).is_ok_and(|metadata| metadata.is_file()) {
                dump(dir, !state_only, progress::bytes("dumping", None).wrap_write(out))?;
            } else {
                dump(dir, !state_only, out)?;
            }
            Ok(())
        })?,
        OfflineCommand::Restore { file, config, overrides, .. } => {
            let config = broker_config(config.as_deref(), overrides)
                .map_err(|error| OfflineError::Rejected(error.to_string()))?;
            let trailer = restore(file, dir, config)?;
            print(format_args!(
                "restored {} KV store keys and {} record batches to {}\n",
                trailer.records,
                trailer.batches,
                dir.display()
            ))?;
            backup::note_retention_hold();
        }
        OfflineCommand::Compact { .. } => print(compact(dir)? + "\n")?,
        OfflineCommand::Repair { give_up: Some(partition), .. } => print(give_up(dir, partition, warn)? + "\n")?,
        OfflineCommand::Repair { from, give_up: None, .. } => {
            repair(dir, from.as_deref())?;
            verify_data(dir)?;
        }
    }
    Ok(())
}
