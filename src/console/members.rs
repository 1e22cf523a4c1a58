//! A group's member as the fixtures return it, and the name of its Kafka Streams instance.

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::printable::abbreviated;

/// In the client ids of Kafka Streams, this follows the instance's `client.id`.
pub(crate) const STREAM_THREAD: &str = "-StreamThread-";
/// The end of a UUID in hexadecimal, as a pattern.
const UUID_END: &str = "-0000-0000-0000-000000000000";
const NAME_BYTES_MAX: usize = 128;

/// Names the Kafka Streams instance of a client. The default `client.id` ends with a UUID, which is shortened. A client
/// other than Kafka Streams gets the name `other`.
pub(crate) fn instance_name(client_id: &str, other: &str) -> String {
    let name = client_id.rsplit_once(STREAM_THREAD).map_or(other, |(name, _)| name);
    let fits = |(byte, pattern): (u8, u8)| if pattern == b'-' { byte == b'-' } else { byte.is_ascii_hexdigit() };
    let parts = name.len().checked_sub(UUID_END.len()).and_then(|index| name.split_at_checked(index));
    let name = parts.filter(|(_, end)| end.bytes().zip(UUID_END.bytes()).all(fits)).map_or(name, |(start, _)| start);
    abbreviated(name, NAME_BYTES_MAX).into_owned()
}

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
