//! A problem found while verifying the data directory, formatted for the operator.

use std::fmt;
use std::path::{Path, PathBuf};

use super::shell_path;

/// The command that repairs a data directory from its backups, quoted for a message.
pub fn repair_command(data_dir: &Path) -> String {
    format!("`streamkeeper repair {} --from BACKUPS`", shell_path(data_dir))
}

/// A problem in one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether data is lost. If no data is lost, the broker repairs the problem automatically.
    pub is_corruption: bool,
    path: PathBuf,
    /// The byte position in the file.
    position: Option<u64>,
    /// The problem and its consequences.
    description: String,
    /// What the operator should do.
    advice: String,
}

impl Finding {
    /// Data that was durable can no longer be read.
    pub fn corruption(path: &Path, position: Option<u64>, description: impl Into<String>, advice: &str) -> Self {
        Self {
            is_corruption: true,
            path: path.to_owned(),
            position,
            description: description.into(),
            advice: advice.to_owned(),
        }
    }

    /// No data is lost and no action is needed.
    pub fn harmless(path: &Path, position: Option<u64>, description: impl Into<String>) -> Self {
        Self {
            is_corruption: false,
            path: path.to_owned(),
            position,
            description: description.into(),
            advice: "nothing to do".to_owned(),
        }
    }

    /// Replaces the advice.
    pub fn with_advice(self, advice: &str) -> Self {
        Self { advice: advice.to_owned(), ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", if self.is_corruption { "corruption" } else { "harmless" }, self.path.display())?;
        if let Some(position) = self.position {
            write!(out, ", byte {position}")?;
        }
        write!(out, ": {}; {}", self.description, self.advice)
    }
}
