//! Protobuf's scoping rules: what a relative name refers to, and which name refers to a given declaration.

use std::collections::BTreeSet;

use prost_reflect::{DescriptorPool, ExtensionDescriptor, FileDescriptor};

use super::join;

/// Words that have another meaning at the start of a type name.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

pub(super) struct Symbols {
    pub(super) pool: DescriptorPool,
    /// The names that the pool cannot look up: packages with their parents, and methods.
    others: BTreeSet<String>,
}

impl Symbols {
    pub(super) fn new(pool: &DescriptorPool) -> Self {
        let mut others = BTreeSet::new();
        for file in pool.files() {
            others.extend(scopes(file.package_name()).map(str::to_owned));
        }
        for service in pool.services() {
            others.extend(service.methods().map(|method| method.full_name().to_owned()));
        }
        Self { pool: pool.clone(), others }
    }

    pub(super) fn extension(&self, scope: &str, name: &str) -> Option<ExtensionDescriptor> {
        match name.strip_prefix('.') {
            Some(full_name) => self.pool.get_extension_by_name(full_name),
            None => scopes(scope).find_map(|scope| self.pool.get_extension_by_name(&join(scope, name))),
        }
    }

    /// The name that people usually write for a type in `scope` of `file`: the shortest one for a type of the same
    /// package, and otherwise the full name.
    pub(super) fn type_name(&self, file: &FileDescriptor, scope: &str, target: &str) -> String {
        let home = match self.pool.get_message_by_name(target) {
            Some(message) => Some(message.parent_file()),
            None => self.pool.get_enum_by_name(target).map(|enumeration| enumeration.parent_file()),
        };
        let is_local = home.is_some_and(|home| home.package_name() == file.package_name());
        let mut suffixes = target.rmatch_indices('.').filter_map(|(dot, _)| target.get(dot + 1..));
        if is_local && let Some(short) = suffixes.find(|name| self.refers_to(scope, name, target)) {
            return short.to_owned();
        }
        self.full_name(scope, target)
    }

    /// The full name of `target`, with a leading dot only if `scope` needs one.
    pub(super) fn full_name(&self, scope: &str, target: &str) -> String {
        if self.refers_to(scope, target, target) { target.to_owned() } else { format!(".{target}") }
    }

    fn refers_to(&self, scope: &str, name: &str, target: &str) -> bool {
        let first = name.split('.').next().unwrap_or(name);
        if KEYWORDS.split(' ').any(|keyword| keyword == first) {
            return false;
        }
        let Some(found) = scopes(scope).find(|scope| self.exists(&join(scope, first))) else { return false };
        join(found, name) == target
    }

    fn exists(&self, name: &str) -> bool {
        self.others.contains(name)
            || self.pool.get_message_by_name(name).is_some()
            || self.pool.get_enum_by_name(name).is_some()
            || self.pool.get_service_by_name(name).is_some()
            || self.pool.get_extension_by_name(name).is_some()
    }
}

/// `scope` and the scopes around it, from the inside out.
fn scopes(scope: &str) -> impl Iterator<Item = &str> {
    let outer = scope.rmatch_indices('.').filter_map(|(dot, _)| scope.get(..dot));
    [scope].into_iter().chain(outer).chain([""])
}
