//! The table of everything that follows the process's memory limit. The manual's table is generated from it.
//!
//! The [`Share::RESERVED`] shares and the memory for state add up to the limit.

use std::fmt::Write;

use super::process_limit;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const UNCAPPED: usize = usize::MAX;

/// A part of the memory limit.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// The share is the limit divided by this, but at most `bytes_max`.
    divisor: usize,
    bytes_max: usize,
    /// How many users have a share of this size each.
    count: usize,
    purpose: &'static str,
}

const fn share(divisor: usize, bytes_max: usize, purpose: &'static str) -> Share {
    Share { divisor, bytes_max, count: 1, purpose }
}

impl Share {
    const BASE: Self = share(11, 64 * MIB, "Threads, the KV store's cache, and changes before a checkpoint");
    /// A larger budget does not raise throughput.
    pub const BUDGET: Self = share(4, 512 * MIB, "The [budget](#memory-budget) for work in flight");
    pub const OPERATION: Self = share(6, UNCAPPED, "A very large operation, such as a request, a response or a scrape");
    pub const CONNECTIONS: Self = share(20, UNCAPPED, "Connections, at 10 KB each");
    pub const BACKLOGS: Self = share(32, 256 * MIB, "The transfers of [slow clients](#slow-clients) beyond the spool");
    pub const FETCH_SESSIONS: Self = share(64, 256 * MIB, "Fetch sessions, at 512 bytes per partition");
    pub const SEGMENTS: Self = share(64, UNCAPPED, "[Small segments](#segments), at 1 KiB each");
    /// Also the size of one request's changes. Those take about seven times that on their way into the KV store.
    pub const CHANGES: Self = share(32, 64 * MIB, "Classic members before their first rebalance ends");
    /// Reported task offsets have four of these, and record locks two.
    pub const GROUP_CACHE: Self = Self {
        count: 11,
        ..share(256, 256 * MIB, "Task offsets, record locks, share sessions, held joins and other caches of groups")
    };
    pub const SCHEMAS: Self = share(64, UNCAPPED, "Stored schemas, unless `schema.registry.max.bytes` is lower");
    pub const PARSED_SCHEMAS: Self = share(128, 512 * MIB, "Parsed schemas");
    pub const WEB_UI: Self = share(128, 16 * MIB, "The web UI's cache");
    /// For recent fetches, recent producers, clients with a quota, and two tables of the lag sampler.
    pub const CLIENT_TABLE: Self = Self {
        count: 5,
        ..share(256, 40 * MIB, "Recent fetches and producers, quotas, and the positions behind the lag")
    };

    /// These may all be full at the same time.
    const RESERVED: [Self; 13] = [
        Self::BASE,
        Self::BUDGET,
        Self::OPERATION,
        Self::CONNECTIONS,
        Self::BACKLOGS,
        Self::FETCH_SESSIONS,
        Self::SEGMENTS,
        Self::CHANGES,
        Self::GROUP_CACHE,
        Self::SCHEMAS,
        Self::PARSED_SCHEMAS,
        Self::WEB_UI,
        Self::CLIENT_TABLE,
    ];

    pub const PARSING: Self = share(8, UNCAPPED, "Parsing one schema, or one HTTP request");
    pub const SCHEMA_WORK: Self = share(16, UNCAPPED, "One compatibility check, or one list of schemas");
    pub const METRIC_FAMILY: Self = share(64, UNCAPPED, "One metric family in a scrape");
    /// Larger buffers save system calls, but a paused client keeps them.
    pub const TLS_BUFFER: Self = share(8192, 64 * KIB, "Each of a TLS connection's two buffers");

    /// These are parts of the shares above.
    const PARTS: [Self; 4] = [Self::PARSING, Self::SCHEMA_WORK, Self::METRIC_FAMILY, Self::TLS_BUFFER];

    /// The share in this process.
    pub fn bytes(self) -> usize {
        self.of(process_limit().unwrap_or(usize::MAX))
    }

    /// How many items of `item_bytes` fit into the share in this process.
    pub fn items(self, item_bytes: usize) -> usize {
        (self.bytes() / item_bytes).max(1)
    }

    pub fn of(self, limit: usize) -> usize {
        (limit / self.divisor).min(self.bytes_max)
    }

    /// The default of `memory.state.bytes`: what the reserved shares leave.
    pub fn state_bytes(limit: usize) -> usize {
        limit - Self::RESERVED.iter().map(|share| share.count * share.of(limit)).sum::<usize>()
    }

    /// The most that `memory.state.bytes` can be raised to. The other shares are rarely all full, but state that outgrows the
    /// memory would abort every later startup too.
    pub fn state_bytes_max(limit: usize) -> usize {
        Self::state_bytes(limit).max(limit.saturating_sub(64 * MIB) / 3 * 2)
    }

    /// The table in Markdown.
    pub fn table() -> String {
        let mut table = "| Use | Share | MiB of 128 MiB | Of 1 GiB | Of 16 GiB |\n|---|---|--:|--:|--:|\n".to_owned();
        let mut row = |purpose: &str, share: &str, bytes_of: &dyn Fn(usize) -> usize| {
            let [small, medium, large] = [128, 1024, 16_384_usize].map(|mib| {
                let hundredths = bytes_of(mib.saturating_mul(MIB)) / KIB * 100 / KIB;
                if hundredths >= 1_000 {
                    (hundredths / 100).to_string()
                } else {
                    format!("{}.{:02}", hundredths / 100, hundredths % 100)
                }
            });
            writeln!(table, "| {purpose} | {share} | {small} | {medium} | {large} |")
                .expect("a String accepts any text");
        };
        row("[Stored state](#memory-for-state)", "The rest", &Self::state_bytes);
        for share in Self::RESERVED {
            row(share.purpose, &format!("{}/{}", share.count, share.divisor), &|limit| share.count * share.of(limit));
        }
        for part in Self::PARTS {
            row(&format!("*Within those:* {}", part.purpose), &format!("1/{}", part.divisor), &|limit| part.of(limit));
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_shares_leave_a_quarter_of_any_limit_for_state() {
        for limit in (16..usize::BITS).map(|bits| 1 << bits).chain([usize::MAX]) {
            let state_bytes = Share::state_bytes(limit);
            assert!((limit / 4..limit).contains(&state_bytes), "{state_bytes} of {limit}");
        }
    }
}
