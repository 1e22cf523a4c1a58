//! The logical types that have their own JSON form. All others, and invalid ones, appear as their underlying type.
//!
//! Each form is a different kind of JSON value than the underlying type, or has a different length. So the encoder
//! accepts both, and the decoder falls back on the underlying type if a value has no exact logical form.

mod decimal;
mod temporal;

use super::primitive::Primitive;
use crate::schema::Value;
pub(super) use decimal::{Decimal, Storage, integer};
pub(super) use temporal::Temporal;

#[derive(Clone, Copy, Debug)]
pub(super) enum Logical {
    /// On `bytes` or `fixed`.
    Decimal(Decimal),
    /// On `int` or `long`.
    Temporal(Temporal),
    /// On `fixed`.
    Uuid,
}

impl Logical {
    pub(super) fn of_primitive(primitive: Primitive, json: &Value) -> Option<Self> {
        let temporal = match (primitive, json.get("logicalType")?.as_str()?) {
            (Primitive::Bytes, "decimal") => return Decimal::from_attributes(json).map(Self::Decimal),
            (Primitive::Int, "date") => Temporal::Date,
            (Primitive::Int, "time-millis") => Temporal::Time { digits: 3 },
            (Primitive::Long, "time-micros") => Temporal::Time { digits: 6 },
            (Primitive::Long, name) => {
                let local = name.strip_prefix("local-");
                let digits = match local.unwrap_or(name) {
                    "timestamp-millis" => 3,
                    "timestamp-micros" => 6,
                    "timestamp-nanos" => 9,
                    _ => return None,
                };
                Temporal::Timestamp { digits, is_utc: local.is_none() }
            }
            _ => return None,
        };
        Some(Self::Temporal(temporal))
    }

    pub(super) fn of_fixed(size: usize, json: &Value) -> Option<Self> {
        match json.get("logicalType")?.as_str()? {
            "decimal" if size <= decimal::BYTES_MAX => Decimal::from_attributes(json).map(Self::Decimal),
            "uuid" if size == 16 => Some(Self::Uuid),
            _ => None,
        }
    }

    pub(super) fn is_decimal(self) -> bool {
        matches!(self, Self::Decimal(_))
    }
}
