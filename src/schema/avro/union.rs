//! The JSON form of union values, on which the decoder and the encoder must agree.
//!
//! A value is either plain (`"x"`) or wrapped in an object that names its branch (`{"string":"x"}`). The encoder tries
//! the wrapped reading first. The decoder prints the plain form only if the encoder can read it in just one way.

use super::AvroSchema;
use super::model::{Body, Type};
use super::primitive::Primitive;
use crate::Value;

/// The values of larger unions are always wrapped, which bounds the decoder's work per value.
const PLAIN_BRANCHES_MAX: usize = 16;

// The kinds of JSON values, as bits.
const NULL: u8 = 1;
const BOOLEAN: u8 = 2;
const NUMBER: u8 = 4;
const STRING: u8 = 8;
const ARRAY: u8 = 16;
const OBJECT: u8 = 32;

/// The kinds of JSON values that stand for a type. The strings for non-finite numbers do not count.
fn kinds(schema: &AvroSchema, of: &Type) -> u8 {
    match of {
        Type::Primitive(_, Some(_), _) => NUMBER | STRING,
        Type::Primitive(Primitive::Null, ..) => NULL,
        Type::Primitive(Primitive::Boolean, ..) => BOOLEAN,
        Type::Primitive(Primitive::Bytes | Primitive::String, ..) => STRING,
        Type::Primitive(..) => NUMBER,
        Type::Array(..) | Type::Union(_) => ARRAY,
        Type::Map(..) => OBJECT,
        Type::Named(id) => match schema.definition(*id).body {
            Body::Record { .. } => OBJECT,
            Body::Fixed { logical: Some(logical), .. } if logical.is_decimal() => NUMBER | STRING,
            Body::Enum { .. } | Body::Fixed { .. } => STRING,
        },
    }
}

/// Whether a plain value of `branch` could be taken for a value of another branch.
pub(super) fn is_ambiguous(schema: &AvroSchema, branches: &[Type], branch: &Type) -> bool {
    let own = kinds(schema, branch);
    if own == NULL {
        return false;
    }
    if branches.len() > PLAIN_BRANCHES_MAX {
        return true;
    }
    let overlapping = branches.iter().filter(|other| kinds(schema, other) & own != 0);
    // The branch itself is one of them.
    overlapping.count() > 1
}

/// Finds the branch whose name is `key`, the key of a wrapper. A simple name suffices if only one branch has it.
pub(super) fn named_branch(schema: &AvroSchema, branches: &[Type], key: &str) -> Option<usize> {
    if let Some(index) = branches.iter().position(|branch| schema.type_name(branch) == key) {
        return Some(index);
    }
    let has_key = |branch| schema.type_name(branch).strip_suffix(key).is_some_and(|rest| rest.ends_with('.'));
    let first = branches.iter().position(has_key)?;
    let last = branches.iter().rposition(has_key)?;
    if first == last { Some(first) } else { None }
}

/// Whether a plain value is of the right kind for `branch`.
pub(super) fn is_candidate(schema: &AvroSchema, branch: &Type, value: &Value) -> bool {
    let kind = match value {
        Value::Null => NULL,
        Value::Bool(_) => BOOLEAN,
        Value::Number(_) => NUMBER,
        Value::String(_) if branch.is_floating_point() => return true,
        Value::String(_) => STRING,
        Value::Array(_) => ARRAY,
        Value::Object(_) => OBJECT,
    };
    kinds(schema, branch) & kind != 0
}

/// Orders the branches that fit a plain value: lossy and binary types come last.
pub(super) fn rank(schema: &AvroSchema, branch: &Type) -> u8 {
    match branch {
        Type::Primitive(Primitive::Float, ..) => 3,
        Type::Primitive(Primitive::Double, ..) => 2,
        Type::Primitive(Primitive::Bytes, ..) | Type::Map(..) => 1,
        Type::Named(id) if matches!(schema.definition(*id).body, Body::Fixed { .. }) => 1,
        _ => 0,
    }
}
