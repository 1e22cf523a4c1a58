//! The logical types that have their own JSON form. All others, and invalid ones, appear as their underlying type.
//!
//! A logical form is never mistaken for the form of its underlying type: it is a different kind of JSON value, or has a
//! different length. So the encoder accepts either form, and the decoder falls back on the underlying type if a value
//! has no exact logical form.

mod decimal;
mod temporal;

use super::primitive::Primitive;
use crate::Value;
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
        let name = json.get("logicalType").and_then(Value::as_str)?;
        match (primitive, name) {
            (Primitive::Bytes, "decimal") => Decimal::from_attributes(json).map(Self::Decimal),
            (Primitive::Int, "date") => Some(Self::Temporal(Temporal::Date)),
            (Primitive::Int, "time-millis") => Some(Self::Temporal(Temporal::Time { digits: 3 })),
            (Primitive::Long, "time-micros") => Some(Self::Temporal(Temporal::Time { digits: 6 })),
            (Primitive::Long, _) => Self::timestamp(name),
            _ => None,
        }
    }

    fn timestamp(name: &str) -> Option<Self> {
        let local = name.strip_prefix("local-");
        let digits = match local.unwrap_or(name) {
            "timestamp-millis" => 3,
            "timestamp-micros" => 6,
            "timestamp-nanos" => 9,
            _ => return None,
        };
        Some(Self::Temporal(Temporal::Timestamp { digits, is_utc: local.is_none() }))
    }

    pub(super) fn of_fixed(size: usize, json: &Value) -> Option<Self> {
        let name = json.get("logicalType").and_then(Value::as_str)?;
        match name {
            "decimal" if size <= decimal::BYTES_MAX => Decimal::from_attributes(json).map(Self::Decimal),
            "uuid" if size == 16 => Some(Self::Uuid),
            _ => None,
        }
    }

    pub(super) fn is_decimal(self) -> bool {
        matches!(self, Self::Decimal(_))
    }
}
