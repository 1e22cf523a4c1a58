//! Topic name validation, and the detection of collisions and duplicates.

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, topic_names};

use super::MetadataError;

/// KRaft's metadata log. The name is reserved.
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// Checks a name as Kafka does (`Topic.validate`).
pub(super) fn check(name: &str) -> Result<(), MetadataError> {
    let Some(reason) = topic_names::validation_error(name) else { return Ok(()) };
    Err(MetadataError::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}")))
}

/// Maps names that differ only in `.` versus `_` to the same key, because they would collide in metric names. Returns
/// `None` if the name has neither character.
pub(super) fn collision_key(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}

/// The names that occur more than once.
pub(super) fn duplicates<T: Copy + Ord>(names: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut seen = BTreeSet::new();
    let mut duplicates = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            duplicates.insert(name);
        }
    }
    duplicates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_name_errors_match_kafka() {
        let reason = |name: &str| {
            let message = check(name).unwrap_err().message.unwrap();
            message.strip_prefix("Topic name is invalid: ").expect("common prefix").to_owned()
        };
        assert_eq!(reason(""), "the empty string is not allowed");
        assert_eq!(reason("."), "'.' is not allowed");
        assert_eq!(reason(".."), "'..' is not allowed");
        let characters = "contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'";
        assert_eq!(reason("bad/name"), format!("'bad/name' {characters}"));
        assert_eq!(reason("bad name"), format!("'bad name' {characters}"));
        assert_eq!(reason("naïve"), format!("'naïve' {characters}"));
        let long = "x".repeat(250);
        assert_eq!(reason(&long), format!("the length of '{long}' is longer than the max allowed length 249"));
        for legal in ["x".repeat(249).as_str(), "...", "A-z_0.9", "__consumer_offsets"] {
            assert_eq!(check(legal), Ok(()));
        }
    }

    #[test]
    fn dots_and_underscores_have_the_same_collision_key() {
        assert_eq!(collision_key("a.b_c"), collision_key("a_b.c"));
        assert_ne!(collision_key("a.b"), collision_key("a-b"));
        assert_eq!(collision_key("ab"), None);
    }
}
