//! Scales default sizes down for a small data volume, which a single segment of Kafka's default 1 GiB could fill.

use super::Config;
use super::broker::VolumeDefaults;

const MIB: u64 = 1024 * 1024;
/// Volumes of at least this size use the regular defaults.
const SMALL_VOLUME_BYTES: u64 = 4096 * MIB;
const JOURNAL_DIVISOR: u64 = 16;
const SEGMENT_DIVISOR: u64 = 32;
/// The default segment size is at most `retention.bytes` divided by this, because a partition can exceed
/// `retention.bytes` by up to one segment.
const RETENTION_DIVISOR: i64 = 4;
/// The lower limit for the journal size and for the segment size.
const BYTES_MIN: i32 = 1024 * 1024;

const JOURNAL_KEY: &str = "journal.max.bytes";
const SEGMENT_KEY: &str = "log.segment.bytes";

impl Config {
    /// Lowers the default journal and segment sizes to fit a volume of `total_bytes`. Explicit settings are kept.
    #[doc(hidden)]
    pub fn fit_to_volume(&mut self, total_bytes: u64) {
        // A size of 0 means that the file system does not report one.
        if !(1..SMALL_VOLUME_BYTES).contains(&total_bytes) {
            return;
        }
        let fitted = VolumeDefaults {
            journal_bytes: fraction_of(total_bytes, JOURNAL_DIVISOR),
            segment_bytes: fraction_of(total_bytes, SEGMENT_DIVISOR),
        };

        // An embedding application may have set a public field directly, which `explicit_text` does not show. So also
        // compare each field with its default.
        let defaults = Self::default();
        if self.explicit_text(JOURNAL_KEY).is_none() && self.journal_max_bytes == defaults.journal_max_bytes {
            self.journal_max_bytes = fitted.journal_bytes.into();
        }
        if self.explicit_text(SEGMENT_KEY).is_none() && self.log_segment_bytes == defaults.log_segment_bytes {
            self.log_segment_bytes = fitted.segment_bytes;
        }
        self.volume_defaults = Some(fitted);
    }

    /// The scaled-down default of a key, if the volume is small and the key has one.
    #[doc(hidden)]
    pub fn volume_default(&self, name: &str) -> Option<i32> {
        let fitted = self.volume_defaults?;
        match name {
            JOURNAL_KEY => Some(fitted.journal_bytes),
            SEGMENT_KEY => Some(fitted.segment_bytes),
            _ => None,
        }
    }

    /// The default segment size, if the volume is small and `log.segment.bytes` is not set. `retention_bytes` is the
    /// topic's size limit, if it has one.
    pub(super) fn fitted_segment_bytes(&self, retention_bytes: Option<i64>, max_message_bytes: i32) -> Option<i32> {
        let mut bytes = self.volume_default(SEGMENT_KEY)?;
        let is_field_overridden = self.log_segment_bytes != bytes;
        if is_field_overridden || self.explicit_text(SEGMENT_KEY).is_some() {
            return None;
        }
        if let Some(retention_bytes) = retention_bytes {
            bytes = bytes.min(i32::try_from(retention_bytes / RETENTION_DIVISOR).unwrap_or(i32::MAX));
        }
        // A segment must hold the largest allowed batch, because a batch larger than a segment is rejected.
        Some(bytes.max(max_message_bytes).max(BYTES_MIN))
    }
}

/// A fraction of a small volume, rounded down to whole MiB.
fn fraction_of(total_bytes: u64, divisor: u64) -> i32 {
    let bytes = total_bytes / divisor / MIB * MIB;
    i32::try_from(bytes).expect("a fraction of a small volume is below 2 GiB").max(BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config::TopicConfig;

    fn fitted(volume_mib: u64, settings: &[(&str, &str)]) -> Config {
        let mut config = Config::default();
        for (name, value) in settings {
            config.set(name, value).unwrap().unwrap();
        }
        config.fit_to_volume(volume_mib * MIB);
        config
    }

    fn segment_bytes(broker: &Config, overrides: &[(&str, &str)]) -> i32 {
        TopicConfig::effective(broker, &BTreeMap::new(), overrides.iter().copied()).segment_bytes
    }

    #[test]
    fn defaults_are_scaled_only_on_a_small_volume() {
        for (volume_mib, journal_mib, segment_mib) in [(0, 512, 1024), (8, 1, 1), (256, 16, 8), (4096, 512, 1024)] {
            let config = fitted(volume_mib, &[]);
            assert_eq!((config.journal_max_bytes, config.log_segment_bytes), (journal_mib << 20, segment_mib << 20));
        }
        assert_eq!(segment_bytes(&fitted(4096, &[]), &[("retention.bytes", "8388608")]), 1 << 30);
    }

    #[test]
    fn a_default_segment_is_a_fraction_of_the_retention_and_holds_the_largest_batch() {
        let broker = fitted(256, &[]);
        assert_eq!(segment_bytes(&broker, &[]), 8 << 20);
        assert_eq!(segment_bytes(&broker, &[("retention.bytes", "8388608")]), 2 << 20);
        assert_eq!(segment_bytes(&broker, &[("retention.bytes", "0")]), broker.message_max_bytes);
        assert_eq!(segment_bytes(&broker, &[("max.message.bytes", "20000000")]), 20_000_000);
    }

    #[test]
    fn an_explicit_setting_wins_even_if_it_equals_a_default() {
        let retention = ("retention.bytes", "0");
        for bytes in [1 << 30, 8 << 20] {
            let text = &*format!("{bytes}");
            assert_eq!(segment_bytes(&fitted(256, &[(SEGMENT_KEY, text)]), &[retention]), bytes);
            assert_eq!(segment_bytes(&fitted(256, &[]), &[retention, ("segment.bytes", text)]), bytes);
            let dynamic = BTreeMap::from([(SEGMENT_KEY.to_owned(), text.to_owned())]);
            assert_eq!(TopicConfig::effective(&fitted(256, &[]), &dynamic, [retention]).segment_bytes, bytes);
        }
        assert_eq!(fitted(256, &[(JOURNAL_KEY, "536870912")]).journal_max_bytes, 512 << 20);
    }
}
