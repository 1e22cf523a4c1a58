//! Finds out from `/proc` which processes own a TCP socket.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

/// The index of the inode among the columns of `/proc/net/tcp`.
const INODE_COLUMN: usize = 9;

/// Whether a descendant of a process has a TCP socket with this local port. Returns `None` if the system does not tell.
pub fn has_descendant_at_port(ancestor: u32, port: u16) -> Option<bool> {
    let sockets = sockets_at(port)?;
    let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for process in fs::read_dir("/proc").ok()?.flatten() {
        let Some(pid) = process.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        children.entry(parent_of(pid).unwrap_or(0)).or_default().push(pid);
    }
    let mut descendants = children.remove(&ancestor).unwrap_or_default();
    while let Some(pid) = descendants.pop() {
        // The process may have exited meanwhile.
        let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        if files.filter_map(|file| fs::read_link(file.path()).ok()).any(|target| sockets.contains(&target)) {
            return Some(true);
        }
        descendants.extend(children.remove(&pid).unwrap_or_default());
    }
    Some(false)
}

/// The link targets of the descriptors of the sockets with this local port.
fn sockets_at(port: u16) -> Option<BTreeSet<PathBuf>> {
    // The second table is missing without IPv6.
    let tables = fs::read_to_string("/proc/net/tcp").ok()? + &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    let suffix = format!(":{port:04X}");
    let rows = tables.lines().map(|row| row.split_ascii_whitespace().collect::<Vec<_>>());
    let at_port = rows.filter(|columns| columns.get(1).is_some_and(|local| local.ends_with(&suffix)));
    Some(at_port.filter_map(|columns| Some(format!("socket:[{}]", columns.get(INODE_COLUMN)?).into())).collect())
}

fn parent_of(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The state and the parent follow the name, which is in parentheses and may itself contain parentheses.
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(1)?.parse().ok()
}
