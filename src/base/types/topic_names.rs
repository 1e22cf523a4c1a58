//! Topic name validation and the names of internal topics.

/// Maximum length of a topic name.
pub const BYTES_MAX: usize = 249;

/// The topic in which Kafka stores groups and their committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The partition of [`OFFSETS_TOPIC`] in which Kafka stores a group.
pub fn offsets_partition_of(group_id: &str, partition_count: i32) -> i32 {
    // Java's `String.hashCode`, followed by Kafka's `Utils.abs`.
    let hash = group_id.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partition_count.max(1)
}

/// Whether this is one of the topics in which Kafka's coordinators store their state.
pub fn is_internal(name: &str) -> bool {
    matches!(name, OFFSETS_TOPIC | "__transaction_state" | "__share_group_state")
}

/// The reason why `name` is not a valid topic name, or `None` if it is valid.
pub fn validation_error(name: &str) -> Option<String> {
    if name.is_empty() {
        Some("the empty string is not allowed".to_owned())
    } else if name == "." || name == ".." {
        Some(format!("'{name}' is not allowed"))
    } else if name.len() > BYTES_MAX {
        Some(format!("the length of '{name}' is longer than the max allowed length {BYTES_MAX}"))
    } else if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')) {
        Some(format!("'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"))
    } else {
        None
    }
}
