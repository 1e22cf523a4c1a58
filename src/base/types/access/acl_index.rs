//! An index of all ACLs. Authorizing, changing or filtering takes only a few lookups, regardless of the number of ACLs.

use std::ops::Bound;
use std::sync::Arc;

use super::{Acl, PatternType, ResourceType, WILDCARD};
use crate::types::PersistentMap;

type ByName<V> = PersistentMap<Arc<str>, V>;

/// The ACLs of one resource pattern, by principal and then by host. Each list is sorted and has at most one ACL per
/// operation and permission.
type PatternEntries = ByName<ByName<Vec<Acl>>>;

/// All ACLs, indexed by resource pattern and by principal. Nested maps are removed when they become empty, because
/// authorization depends on whether a resource has any ACL at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acls {
    by_resource: PersistentMap<(ResourceType, PatternType), ByName<PatternEntries>>,
    by_principal: ByName<PersistentMap<Acl, ()>>,
}

/// The ACLs of one resource pattern.
#[derive(Clone, Copy)]
pub struct PatternAcls<'a>(&'a PatternEntries);

impl<'a> PatternAcls<'a> {
    /// The ACLs with this principal and host, in sorted order. `None` matches any value.
    pub fn filter_by(self, principal: Option<&'a str>, host: Option<&'a str>) -> impl Iterator<Item = &'a Acl> {
        select(self.0, principal).flat_map(move |hosts| select(hosts, host)).flatten()
    }

    pub(super) fn for_principal(self, principal: &str) -> impl Iterator<Item = &'a Acl> + use<'a> {
        self.0.get(principal).into_iter().flat_map(|hosts| hosts.values()).flatten()
    }
}

/// The value for `name`, or all values if `name` is `None`.
fn select<'a, V>(map: &'a ByName<V>, name: Option<&'a str>) -> impl Iterator<Item = &'a V> {
    let (one, all) = match name {
        Some(name) => (map.get(name), None),
        None => (None, Some(map.values())),
    };
    one.into_iter().chain(all.into_iter().flatten())
}

impl Acls {
    /// The number of ACLs of each principal.
    pub fn counts(&self) -> impl Iterator<Item = usize> {
        self.by_principal.values().map(PersistentMap::len)
    }

    pub fn insert(&mut self, acl: &Acl) {
        self.by_principal.update(Arc::clone(&acl.principal), |acls| acls.insert(acl.clone(), ()));
        self.update_list(acl, |list| {
            if let Err(index) = list.binary_search(acl) {
                list.reserve_exact(1);
                list.insert(index, acl.clone());
            }
        });
    }

    pub fn remove(&mut self, acl: &Acl) {
        self.by_principal.update(Arc::clone(&acl.principal), |acls| {
            acls.remove(acl);
        });
        self.update_list(acl, |list| list.retain(|other| other != acl));
    }

    fn update_list(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<Acl>)) {
        self.by_resource.update((acl.resource_type, acl.pattern_type), |names| {
            names.update(Arc::clone(&acl.resource_name), |principals| {
                principals.update(Arc::clone(&acl.principal), |hosts| hosts.update(Arc::clone(&acl.host), change));
            });
        });
    }

    /// The ACLs of a principal, in sorted order.
    pub fn for_principal(&self, principal: &str) -> impl Iterator<Item = &Acl> + use<'_> {
        self.by_principal.get(principal).into_iter().flat_map(|acls| acls.keys())
    }

    /// The patterns of any type with exactly this name, in sorted order. `None` matches any name.
    pub fn named<'a>(&'a self, name: Option<&'a str>) -> impl Iterator<Item = PatternAcls<'a>> {
        self.by_resource.values().flat_map(move |names| select(names, name)).map(PatternAcls)
    }

    /// The patterns that match a resource of any type with this name.
    pub fn matching<'a>(&'a self, name: &'a str) -> impl Iterator<Item = PatternAcls<'a>> {
        let mut types: Vec<_> = self.by_resource.keys().map(|(resource_type, _)| *resource_type).collect();
        types.dedup();
        types.into_iter().flat_map(move |resource_type| self.for_resource(resource_type, name))
    }

    /// The patterns that match a resource.
    pub(super) fn for_resource<'a>(
        &'a self,
        resource_type: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = PatternAcls<'a>> {
        let literals = self.by_resource.get(&(resource_type, PatternType::Literal));
        // Avoid looking up the wildcard twice.
        let own_name = if name == WILDCARD { None } else { Some(name) };
        let literal_names = own_name.into_iter().chain([WILDCARD]);
        let literal_matches = literal_names.filter_map(move |literal| literals?.get(literal));

        let prefixes = self.by_resource.get(&(resource_type, PatternType::Prefixed));
        literal_matches.chain(prefixes_of(prefixes, name)).map(PatternAcls)
    }
}

/// The values in `prefixes` whose keys are prefixes of `name`, starting with the longest.
fn prefixes_of<'a, V>(prefixes: Option<&'a ByName<V>>, name: &'a str) -> impl Iterator<Item = &'a V> {
    let mut end = Bound::Included(name);
    std::iter::from_fn(move || {
        let prefixes = prefixes?;
        loop {
            let (nearest, value) = prefixes.range::<str, _>((Bound::Unbounded, end)).next_back()?;
            if name.starts_with(&**nearest) {
                end = Bound::Excluded(nearest);
                return Some(value);
            }
            // Any prefix of `name` that sorts before `nearest` is a prefix of `nearest` too. So continue the search at
            // the longest common prefix of `name` and `nearest`.
            let common = name.bytes().zip(nearest.bytes()).take_while(|(left, right)| left == right).count();
            end = Bound::Included(name.get(..name.floor_char_boundary(common))?);
        }
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::types::access::{Operation, Permission};

    fn acl() -> impl Strategy<Value = Acl> {
        (2..4i8, 3..5i8, "[a*éè]{1,3}", "[uv]", "[hi]", 2..4i8).prop_map(
            |(resource_type, pattern, name, principal, host, operation)| Acl {
                resource_type: ResourceType::from_code(resource_type).unwrap(),
                pattern_type: PatternType::from_code(pattern).unwrap(),
                resource_name: name.into(),
                principal: principal.into(),
                host: host.into(),
                operation: Operation::from_code(operation).unwrap(),
                permission_type: Permission::Allow,
            },
        )
    }

    proptest! {
        #![proptest_config(crate::seeded!(96))]

        #[test]
        fn index_agrees_with_a_linear_scan(
            changes in prop::collection::vec((acl(), any::<bool>()), 0..150),
            name in "[a*éè]{0,4}",
        ) {
            let mut acls = Acls::default();
            let mut all = BTreeSet::new();
            for (acl, is_added) in changes {
                if is_added {
                    acls.insert(&acl);
                    all.insert(acl);
                } else {
                    acls.remove(&acl);
                    all.remove(&acl);
                }
            }
            prop_assert!(acls.named(None).flat_map(|pattern| pattern.filter_by(None, None)).eq(&all));
            prop_assert!(acls.for_principal("u").eq(all.iter().filter(|acl| &*acl.principal == "u")));
            let exact = all.iter().filter(|acl| [&*acl.resource_name, &*acl.principal, &*acl.host] == ["a", "u", "h"]);
            prop_assert!(acls.named(Some("a")).flat_map(|pattern| pattern.filter_by(Some("u"), Some("h"))).eq(exact));
            all.retain(|acl| acl.resource_type == ResourceType::Topic && match acl.pattern_type {
                PatternType::Literal => [&name, WILDCARD].contains(&&*acl.resource_name),
                PatternType::Prefixed => name.starts_with(&*acl.resource_name),
            });
            let patterns = || acls.for_resource(ResourceType::Topic, &name);
            prop_assert_eq!(patterns().next().is_none(), all.is_empty());
            let mut matches: Vec<_> = patterns().flat_map(|pattern| pattern.filter_by(None, None)).collect();
            matches.sort();
            prop_assert!(matches.into_iter().eq(&all));
        }
    }
}
