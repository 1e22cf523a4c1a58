//! A lag monitor. It commits offsets, and must find each commit in `__consumer_offsets`. After a broker restart, it
//! continues to read from its previous position.

use bytes::{Buf, BufMut};
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_client::Client;

use super::offsets::{Committed, Committer, Offsets};
use super::reader::{Isolation, read};
use super::{ORDERS, ORDERS_PARTITIONS, Worker, WorkerError};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const GROUP: &str = "monitored";
/// The key version of an offset commit.
const OFFSET_COMMIT: u16 = 1;

/// The reader of `__consumer_offsets`, which must have one partition.
pub(super) struct Monitor {
    offsets: Offsets,
    /// The offset of the next record to read.
    position: i64,
    /// The group's offsets according to the records that were read.
    published: Committed,
}

impl Monitor {
    pub(super) fn new(rng: WorkloadRng) -> Self {
        Self {
            offsets: Offsets::new(GROUP, ORDERS, 0..ORDERS_PARTITIONS, rng),
            position: 0,
            published: Committed::new(),
        }
    }

    /// Reads the new records, and compares the result with the acknowledged commits.
    async fn catch_up(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let fetched = read(broker, OFFSETS_TOPIC, 0, self.position, Isolation::Uncommitted).await?;
        let Some(records) = fetched else {
            let detail = format!("offset {} is out of range, although it was read", self.position);
            return Err(Violation::new(ViolationKind::Lost, OFFSETS_TOPIC, detail).into());
        };
        let key_prefix = key_prefix();
        for record in records {
            self.position = record.offset + 1;
            let Some(mut rest_of_key) = record.key.strip_prefix(key_prefix.as_slice()) else { continue };
            let commit = record.value.as_deref().and_then(parse);
            let (Ok(partition), Some(commit)) = (rest_of_key.try_get_i32(), commit) else {
                let detail = format!("the record at offset {} is not a commit", record.offset);
                return Err(Violation::new(ViolationKind::UnexpectedData, OFFSETS_TOPIC, detail).into());
            };
            self.published.insert(partition, commit);
        }
        Ok(self.offsets.check_copy(OFFSETS_TOPIC, &self.published)?)
    }
}

/// The key of the group's commits, without the partition.
fn key_prefix() -> Vec<u8> {
    let mut prefix = OFFSET_COMMIT.to_be_bytes().to_vec();
    for name in [GROUP, ORDERS] {
        prefix.put_u16(u16::try_from(name.len()).expect("the names are short constants, so their lengths fit"));
        prefix.put_slice(name.as_bytes());
    }
    prefix
}

/// Returns the offset and the metadata of a commit.
fn parse(mut value: &[u8]) -> Option<(i64, String)> {
    let _version = value.try_get_i16().ok()?;
    let offset = value.try_get_i64().ok()?;
    let _leader_epoch = value.try_get_i32().ok()?;
    let metadata_len = value.try_get_u16().ok()?;
    let metadata = value.get(..usize::from(metadata_len))?;
    Some((offset, String::from_utf8_lossy(metadata).into_owned()))
}

impl Worker for Monitor {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.commit(broker, Committer::Admin).await?;
        self.catch_up(broker).await
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check(broker).await?;
        self.catch_up(broker).await
    }

    fn mark(&mut self) {
        self.offsets.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check_backup(broker).await
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.roll_back(broker).await?;
        // A consumer would detect the truncation and start over.
        self.position = 0;
        self.published.clear();
        self.catch_up(broker).await
    }
}
