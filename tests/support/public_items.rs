//! What the library offers, read off its sources: one line for each public item of the rooms that programs can reach.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The public rooms of `src/`, and the files of others that `lib.rs` passes on.
const PUBLIC: &[&str] = &[
    "assignor.rs",
    "cli",
    "client",
    "config",
    "embed",
    "lib.rs",
    "protocol",
    "runtime/clock.rs",
    "runtime/failures.rs",
    "runtime/mod.rs",
    "runtime/options.rs",
    "torture",
    "types",
];

/// The public items in the sources under `root`: functions and constants with their signatures, fields, types and modules.
/// What macros make is not among them; settings, APIs and errors have tests of their own.
pub fn of(root: &Path) -> BTreeSet<String> {
    let mut paths: Vec<PathBuf> = PUBLIC.iter().map(|path| root.join("src").join(path)).collect();
    let mut items = BTreeSet::new();
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.expect("an entry can be read").path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap_or_default();
            items.extend(items_in(&text));
        }
    }
    items
}

fn items_in(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let starts = lines.iter().enumerate().filter(|(_, line)| line.starts_with("pub "));
    starts.flat_map(|(start, _)| names(&signature(lines.get(start..).unwrap_or_default()))).collect()
}

/// An item up to its body or value, on one line whatever its length.
fn signature(lines: &[&str]) -> String {
    let mut words = String::new();
    for line in lines {
        words.push_str(line);
        // A comma ends a field, and goes on with a list of arguments or names.
        let is_list = words.contains("fn ") || words.starts_with("pub use ");
        if line.ends_with(['{', ';', '}', '=']) && !words.ends_with("::{") || line.ends_with(',') && !is_list {
            break;
        }
        words.push(' ');
    }
    words
}

/// An item without its end; of a list of names, each.
fn names(item: &str) -> Vec<String> {
    if let Some(list) = item.strip_prefix("pub use ") {
        let list = list.trim_end_matches([';', '}']);
        let list = list.split_once('{').map_or(list, |(_, names)| names);
        let named = |path: &str| path.trim().rsplit("::").next().unwrap_or_default().to_owned();
        return list
            .split(',')
            .map(named)
            .filter(|name| !name.is_empty())
            .map(|name| format!("pub use {name}"))
            .collect();
    }
    let end = item.find(" {").or_else(|| item.find(" =")).unwrap_or(item.len());
    let item = item.get(..end).unwrap_or(item).trim_end_matches([',', ';', ' ']);
    vec![item.replace("( ", "(").replace(", )", ")").replace(",)", ")")]
}
