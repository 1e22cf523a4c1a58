//! Writes paths into suggested commands.

use std::path::Path;

use streamkeeper_base::types::printable::shell_quoted;
use streamkeeper_platform::Os;

/// Quotes a path for a command that the user may run, if necessary.
pub fn shell_path(path: &Path) -> String {
    let text = path.to_string_lossy();
    if Os::CURRENT == Os::Windows {
        // Only double quotes work in both cmd.exe and PowerShell.
        let is_plain = |char: char| char.is_alphanumeric() || r"._-:/\~".contains(char);
        return if text.chars().all(is_plain) { text.into_owned() } else { format!("\"{text}\"") };
    }
    shell_quoted(&text)
}
