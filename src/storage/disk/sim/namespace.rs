//! The directory tree of the simulated disk, in both its visible and its durable state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path, PathBuf};

use streamkeeper_base::types::Rng;

/// Identifies a file or directory independently of its name, like an inode number.
pub(super) type NodeId = u64;

const ROOT: NodeId = 0;

type Entries = BTreeMap<String, NodeId>;
/// A parent directory and a name in it.
type Link = (NodeId, String);

#[derive(Clone)]
pub(super) struct Namespace {
    /// The visible entries of each directory. A node is a directory if it is a key of this map.
    live: BTreeMap<NodeId, Entries>,
    /// The entries of each directory as of its last sync.
    durable: BTreeMap<NodeId, Entries>,
    /// The changes not yet synced, in order.
    unsynced: Vec<Change>,
    next_node: NodeId,
    ignores_case: bool,
}

/// Removes a directory entry, adds one, or does both atomically (a rename).
#[derive(Clone)]
struct Change {
    removes: Option<Link>,
    adds: Option<(Link, NodeId)>,
}

impl Change {
    /// Applies the change. A node never ends up with two names, even if an earlier rename of it was lost.
    fn apply(self, dirs: &mut BTreeMap<NodeId, Entries>) {
        if let Some((_, node)) = &self.adds {
            for entries in dirs.values_mut() {
                entries.retain(|_, other| other != node);
            }
        }
        if let Some((dir, name)) = self.removes {
            dirs.entry(dir).or_default().remove(&name);
        }
        if let Some(((dir, name), node)) = self.adds {
            dirs.entry(dir).or_default().insert(name, node);
        }
    }

    fn is_in(&self, dir: NodeId) -> bool {
        let removes = self.removes.as_ref().is_some_and(|(parent, _)| *parent == dir);
        removes || self.adds.as_ref().is_some_and(|((parent, _), _)| *parent == dir)
    }
}

fn not_found(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{}: no such file or directory", path.display()))
}

fn components(path: &Path) -> impl Iterator<Item = String> {
    path.components().filter_map(|part| match part {
        Component::Normal(name) => Some(name.to_string_lossy().into_owned()),
        _ => None,
    })
}

impl Namespace {
    pub(super) fn new(ignores_case: bool) -> Self {
        let root = BTreeMap::from([(ROOT, Entries::new())]);
        Self { live: root.clone(), durable: root, unsynced: Vec::new(), next_node: ROOT + 1, ignores_case }
    }

    /// The name of the entry of `dir` that `name` refers to, or `name` itself if there is none.
    fn stored_name(&self, dir: NodeId, name: String) -> String {
        let Some(entries) = self.live.get(&dir) else { return name };
        if !self.ignores_case || entries.contains_key(&name) {
            return name;
        }
        let stored = entries.keys().find(|stored| stored.eq_ignore_ascii_case(&name));
        stored.cloned().unwrap_or(name)
    }

    pub(super) fn find(&self, path: &Path) -> Option<NodeId> {
        let mut node = ROOT;
        for name in components(path) {
            let entries = self.live.get(&node)?;
            node = *entries.get(&self.stored_name(node, name))?;
        }
        Some(node)
    }

    pub(super) fn find_file(&self, path: &Path) -> io::Result<NodeId> {
        let node = self.find(path).ok_or_else(|| not_found(path))?;
        if self.live.contains_key(&node) { Err(io::Error::from(io::ErrorKind::IsADirectory)) } else { Ok(node) }
    }

    fn find_dir(&self, path: &Path) -> io::Result<NodeId> {
        let node = self.find(path).ok_or_else(|| not_found(path))?;
        if self.live.contains_key(&node) { Ok(node) } else { Err(io::Error::from(io::ErrorKind::NotADirectory)) }
    }

    fn link_at(&self, path: &Path) -> io::Result<Link> {
        let name = components(path).last().ok_or_else(|| not_found(path))?;
        let parent = path.parent().ok_or_else(|| not_found(path))?;
        let dir = self.find_dir(parent)?;
        Ok((dir, self.stored_name(dir, name)))
    }

    pub(super) fn entries(&self, dir: &Path) -> io::Result<Vec<(String, NodeId)>> {
        let node = self.find_dir(dir)?;
        Ok(self.live.get(&node).into_iter().flatten().map(|(name, node)| (name.clone(), *node)).collect())
    }

    fn apply_change(&mut self, removes: Option<Link>, adds: Option<(Link, NodeId)>) {
        let change = Change { removes, adds };
        change.clone().apply(&mut self.live);
        self.unsynced.push(change);
    }

    pub(super) fn create_file(&mut self, path: &Path) -> io::Result<NodeId> {
        if self.find(path).is_some() {
            return Err(io::Error::from(io::ErrorKind::AlreadyExists));
        }
        let link = self.link_at(path)?;
        let node = self.next_node;
        self.next_node += 1;
        self.apply_change(None, Some((link, node)));
        Ok(node)
    }

    pub(super) fn create_dir_all(&mut self, dir: &Path) -> io::Result<()> {
        let mut parent = ROOT;
        for name in components(dir) {
            let name = self.stored_name(parent, name);
            let existing = self.live.get(&parent).and_then(|entries| entries.get(&name)).copied();
            parent = if let Some(node) = existing {
                node
            } else {
                let node = self.next_node;
                self.next_node += 1;
                self.apply_change(None, Some(((parent, name), node)));
                self.live.insert(node, Entries::new());
                self.durable.insert(node, Entries::new());
                node
            };
            if !self.live.contains_key(&parent) {
                return Err(io::Error::from(io::ErrorKind::NotADirectory));
            }
        }
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let node = self.find(from).ok_or_else(|| not_found(from))?;
        if self.find_dir(to).is_ok() {
            return Err(io::Error::from(io::ErrorKind::AlreadyExists));
        }
        let removes = self.link_at(from)?;
        let adds = self.link_at(to)?;
        self.apply_change(Some(removes), Some((adds, node)));
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.find(path).ok_or_else(|| not_found(path))?;
        let link = self.link_at(path)?;
        self.apply_change(Some(link), None);
        Ok(())
    }

    pub(super) fn remove_dir_all(&mut self, dir: &Path) -> io::Result<()> {
        self.remove_entries(dir)?;
        self.remove(dir)
    }

    pub(super) fn remove_entries(&mut self, dir: &Path) -> io::Result<()> {
        for (name, node) in self.entries(dir)? {
            let path = dir.join(name);
            if self.live.contains_key(&node) {
                self.remove_dir_all(&path)?;
            } else {
                self.remove(&path)?;
            }
        }
        Ok(())
    }

    pub(super) fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        let dir = self.find_dir(dir)?;
        let mut remaining = Vec::new();
        for change in std::mem::take(&mut self.unsynced) {
            if change.is_in(dir) {
                change.apply(&mut self.durable);
            } else {
                remaining.push(change);
            }
        }
        self.unsynced = remaining;
        Ok(())
    }

    /// All nodes that have a name now or may have one after a power loss.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let named = self.live.values().chain(self.durable.values()).flat_map(BTreeMap::values).copied();
        named.chain(self.unsynced.iter().filter_map(|change| Some(change.adds.as_ref()?.1)))
    }

    pub(super) fn after_power_loss(&self, rng: &mut Rng, percent: u64) -> Self {
        let mut durable = self.durable.clone();
        for change in &self.unsynced {
            if rng.chance(percent) {
                change.clone().apply(&mut durable);
            }
        }
        Self { live: durable.clone(), durable, unsynced: Vec::new(), ..*self }
    }

    /// Whether the node is reachable from the root.
    pub(super) fn is_reachable(&self, node: NodeId) -> bool {
        self.reachable().contains(&node)
    }

    fn reachable(&self) -> BTreeSet<NodeId> {
        let mut reachable = BTreeSet::from([ROOT]);
        let mut todo = vec![ROOT];
        while let Some(dir) = todo.pop() {
            for node in self.live.get(&dir).into_iter().flat_map(BTreeMap::values) {
                if reachable.insert(*node) {
                    todo.push(*node);
                }
            }
        }
        reachable
    }

    /// Every file with its path.
    pub(super) fn file_paths(&self) -> Vec<(String, NodeId)> {
        let mut paths = Vec::new();
        let mut todo = vec![(PathBuf::from("/"), ROOT)];
        while let Some((path, dir)) = todo.pop() {
            for (name, node) in self.live.get(&dir).into_iter().flatten() {
                let path = path.join(name);
                if self.live.contains_key(node) {
                    todo.push((path, *node));
                } else {
                    paths.push((super::key_of(&path), *node));
                }
            }
        }
        paths.sort();
        paths
    }
}
