//! The compression codecs of record batches: their ids and names.

/// The compression codec of a record batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// gzip.
    Gzip,
    /// snappy. Written with snappy-java's framing, and read with or without it.
    Snappy,
    /// The lz4 frame format with independent blocks.
    Lz4,
    /// zstd.
    Zstd,
}

impl Compression {
    /// All codecs, ordered by id.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The codec's id in the batch attributes.
    #[must_use]
    pub const fn id(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// Looks up a codec by its id.
    #[must_use]
    pub fn from_id(id: i16) -> Option<Self> {
        Self::ALL.into_iter().find(|codec| codec.id() == id)
    }

    /// The codec's name in client settings.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// Whether the records are uncompressed.
    #[must_use]
    pub const fn is_none(self) -> bool {
        matches!(self, Self::None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_names_match_kafka() {
        let names: Vec<_> = (0..8).map(|id| Compression::from_id(id).map(Compression::name)).collect();
        assert_eq!(names, [Some("none"), Some("gzip"), Some("snappy"), Some("lz4"), Some("zstd"), None, None, None]);
    }
}
