//! Serde helpers for opaque bytes in records. They are stored raw on disk and as base64 in human-readable formats.

use std::borrow::Cow;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::base64;

struct Opaque<'a>(Cow<'a, [u8]>);

impl Serialize for Opaque<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_str(&base64::encode(&self.0))
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Opaque<'_> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Ok(Self(Cow::Owned(Vec::deserialize(deserializer)?)));
        }
        let text = String::deserialize(deserializer)?;
        let bytes = base64::decode(&text).ok_or_else(|| D::Error::custom(format!("{text:?} is not base64")))?;
        Ok(Self(Cow::Owned(bytes)))
    }
}

/// For a `Vec<u8>` field: `#[serde(with = "opaque::bytes")]`.
pub mod bytes {
    use super::{Cow, Deserialize, Deserializer, Opaque, Serialize, Serializer};

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        Opaque(Cow::Borrowed(bytes)).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        Opaque::deserialize(deserializer).map(|bytes| bytes.0.into_owned())
    }
}

/// For a field of name-bytes pairs: `#[serde(with = "opaque::named")]`.
pub mod named {
    use super::{Cow, Deserialize, Deserializer, Opaque, Serialize, Serializer};

    pub fn serialize<S: Serializer>(named: &[(String, Vec<u8>)], serializer: S) -> Result<S::Ok, S::Error> {
        let named = named.iter().map(|(name, bytes)| (name, Opaque(Cow::Borrowed(bytes))));
        named.collect::<Vec<_>>().serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, Vec<u8>)>, D::Error> {
        let named = Vec::<(String, Opaque<'_>)>::deserialize(deserializer)?;
        Ok(named.into_iter().map(|(name, bytes)| (name, bytes.0.into_owned())).collect())
    }
}
