//! Tests of the `streamkeeper` binary: the ready line, settings, startup errors, signals, HTTP endpoints and
//! subcommands.

mod addresses;
#[cfg(unix)]
mod backup;
mod causes;
#[cfg(unix)]
mod chaos;
mod command_tree;
#[cfg(target_os = "linux")]
mod containers;
mod control;
mod demo;
#[cfg(unix)]
mod diagnoses;
mod events;
mod explain;
mod export;
mod faults;
#[cfg(unix)]
mod history;
mod http_access;
#[cfg(target_os = "linux")]
mod image;
mod import;
mod imports;
mod lag;
mod lifecycle;
mod logs;
mod metrics;
mod offline;
#[cfg(unix)]
mod permissions;
mod pipes;
mod settings;
mod snapshots;
mod startup_errors;
mod top;
mod topics;
#[cfg(unix)]
mod unread_output;
mod waits;
mod warnings;
mod web_ui;
