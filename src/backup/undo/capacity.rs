//! Checks a restore against the broker's limits and free disk space.

use streamkeeper_client::admin::{Admin, OffsetChange};
use streamkeeper_node::default_floor_bytes;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::DescribeLogDirsRequest;

use super::batches::GROWTH_DIVISOR;
use super::configs::Configs;
use super::survey::Survey;
use super::warn;
use crate::console::format_bytes;
use crate::{BackupError, rejected};

/// Enough for the fields of a Produce request around its batch.
const REQUEST_OVERHEAD_BYTES: u64 = 400;
/// The space that a partition's files can take beyond their records.
const PARTITION_OVERHEAD_BYTES: u64 = 16 * 1024;

/// The broker's settings. They are empty if the client may not read them.
pub(super) struct BrokerSettings(pub(super) Configs);

impl BrokerSettings {
    pub(super) async fn read(admin: &mut Admin) -> Result<Self, BackupError> {
        Ok(Self(admin.broker_settings().await?))
    }

    fn number(&self, key: &str) -> Option<u64> {
        self.0.get(key)?.parse().ok()
    }

    fn check_limit(&self, key: &str, bytes: u64, item: &str) -> Result<(), BackupError> {
        match self.number(key) {
            Some(limit) if bytes > limit => {
                Err(rejected(&format!("{item} needs {bytes} bytes, but the broker has {key}={limit}; raise it")))
            }
            _ => Ok(()),
        }
    }

    /// The largest batch that fits a request.
    pub(super) fn batch_bytes_max(&self) -> u64 {
        self.number("socket.request.max.bytes").unwrap_or(u64::MAX).saturating_sub(REQUEST_OVERHEAD_BYTES)
    }

    pub(super) fn check_offsets(&self, change: &OffsetChange) -> Result<(), BackupError> {
        let longest = change.set.values().map(|offset| offset.metadata.encode_utf16().count() as u64).max();
        let item = format!("the offset metadata of group {}", change.group_id);
        self.check_limit("offset.metadata.max.bytes", longest.unwrap_or(0), &item)
    }

    pub(super) async fn check_records(&self, admin: &mut Admin, surveys: &[&Survey]) -> Result<(), BackupError> {
        let mut bytes = 0;
        for survey in surveys.iter().filter(|survey| !survey.is_complete()) {
            let request_bytes = survey.largest_batch_bytes + REQUEST_OVERHEAD_BYTES;
            self.check_limit("socket.request.max.bytes", request_bytes, "the largest batch")?;
            let partition_count = survey.partitions.values().filter(|it| it.written < it.count).count() as u64;
            let unwritten = survey.unwritten_bytes;
            bytes += unwritten + unwritten / GROWTH_DIVISOR + partition_count * PARTITION_OVERHEAD_BYTES;
        }
        if bytes == 0 {
            return Ok(());
        }
        let dirs = admin.send_to_any(&message!(DescribeLogDirsRequest { topics: Some(Vec::new()) })).await?.results;
        let sizes = dirs.first().map(|dir| [dir.total_bytes, dir.usable_bytes].map(u64::try_from));
        if self.0.is_empty() || sizes.is_none() {
            warn(&format!(
                "cannot check whether the broker has room for {}; that needs the permissions Describe and \
                 DescribeConfigs on the cluster",
                format_bytes(bytes)
            ));
        }
        let Some([Ok(total), Ok(usable)]) = sizes else { return Ok(()) };

        let floor = self.number("disk.free.min.bytes").unwrap_or_else(|| default_floor_bytes(total));
        // The broker adds the size of its KV store to the floor. Clients cannot see that size, so allow a margin.
        let reserve =
            floor.saturating_add(floor / 2).saturating_add(bytes.min(self.number("journal.max.bytes").unwrap_or(0)));
        if bytes.saturating_add(reserve) <= usable {
            return Ok(());
        }
        let [bytes, reserve, usable] = [bytes, reserve, usable].map(format_bytes);
        Err(rejected(&format!(
            "the records need {bytes} of disk space, and the broker needs {reserve} to keep accepting writes, but only \
             {usable} are free; free some space, or restore into another broker"
        )))
    }
}
