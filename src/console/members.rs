//! A group's member, as the fixtures return it.

use serde::{Deserialize, Serialize};

/// A topic name and partition number.
pub type PartitionKey = (String, i32);

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupMember {
    /// The member id.
    pub id: String,
    /// The client's `client.id`.
    pub client_id: String,
    /// The client's IP address.
    pub host: String,
    /// The assigned topics and partitions, sorted. In a streams group, these are the inputs of the active tasks.
    pub partitions: Vec<(String, i32)>,
}

impl GroupMember {
    #[doc(hidden)]
    pub fn new(id: &str, client_id: &str, host: &str, partitions: impl Iterator<Item = PartitionKey>) -> Self {
        let mut partitions: Vec<PartitionKey> = partitions.collect();
        partitions.sort();
        let host = host.trim_start_matches('/').to_owned();
        Self { id: id.to_owned(), client_id: client_id.to_owned(), host, partitions }
    }
}
