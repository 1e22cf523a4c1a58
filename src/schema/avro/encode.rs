//! Converts JSON to Avro's binary encoding. Accepts Avro's JSON encoding, plain JSON and the decoder's output.

use std::mem;

use streamkeeper_base::types::CollectMap;
use uuid::Uuid;

use super::error::{PathError, Quoted, Result, Step, list};
use super::json::{DOUBLE_NAN, FLOAT_NAN};
use super::logical::{Logical, integer};
use super::model::{Body, Field, Type, comparison_steps};
use super::primitive::Primitive;
use super::{AvroSchema, union};
use crate::{DEPTH_MAX, Value};

/// A record may take `STEPS_BASE` steps, plus `STEPS_PER_BYTE` for each byte of its JSON. Without this limit, the
/// expansion of defaults and the search for the branches of nested unions could take exponential time.
const STEPS_BASE: usize = 1_000_000;
const STEPS_PER_BYTE: usize = 100;

/// `json_length` is the size of the text that `value` was parsed from.
pub(super) fn encode(schema: &AvroSchema, value: &Value, json_length: usize, bytes_max: usize) -> Result<Vec<u8>> {
    if let Type::Primitive(Primitive::Bytes, logical, _) = schema.root {
        // Confluent's serializers write top-level bytes without a length.
        return bytes(value, logical, None, Origin::Record);
    }
    let steps_left = json_length.saturating_mul(STEPS_PER_BYTE).saturating_add(STEPS_BASE);
    let mut encoder = Encoder { schema, out: Vec::new(), bytes_max, depth: 0, steps_left, origin: Origin::Record };
    let result = encoder.value(&schema.root, value);
    // Check the limit first: if it was exceeded, that is the real cause of any error in `result`.
    encoder.charge(0)?;
    result.map(|()| encoder.out)
}

struct Encoder<'a> {
    schema: &'a AvroSchema,
    out: Vec<u8>,
    bytes_max: usize,
    depth: usize,
    steps_left: usize,
    origin: Origin,
}

/// Where a value comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// The JSON that is being encoded.
    Record,
    /// A field's default, which follows the specification's rules for defaults.
    Default,
}

impl Encoder<'_> {
    fn value(&mut self, of: &Type, value: &Value) -> Result<()> {
        let steps = match value {
            Value::String(text) | Value::Number(text) => comparison_steps([text]),
            Value::Object(members) => 1 + comparison_steps(members.iter().map(|(key, _)| key)),
            _ => 1,
        };
        self.charge(steps)?;

        match (of, value) {
            (Type::Primitive(primitive, logical, _), _) => self.primitive(*primitive, *logical, value),
            (Type::Array(of, _), Value::Array(items)) => self.block(items, |encoder, index, item| {
                encoder.value(of, item).map_err(|error| error.at(Step::Index(index)))
            }),
            (Type::Array(..), _) => Err(PathError::expected("an array", value)),
            (Type::Map(of, _), Value::Object(members)) => self.block(members, |encoder, _, (key, value)| {
                encoder.with_length(key.as_bytes());
                encoder.value(of, value).map_err(|error| error.at(Step::Key(key)))
            }),
            (Type::Map(..), _) => Err(PathError::expected("an object", value)),
            (Type::Union(branches), _) => self.union(branches, value),
            (Type::Named(id), _) => match (&self.schema.definition(*id).body, value) {
                (Body::Record { fields, .. }, Value::Object(members)) => {
                    self.nested(|encoder| encoder.record(fields, members))
                }
                (Body::Record { .. }, _) => Err(PathError::expected("an object", value)),
                (Body::Enum { symbols, .. }, _) => self.symbol(symbols, value),
                (Body::Fixed { size, logical }, _) => {
                    self.out.extend(bytes(value, *logical, Some(*size), self.origin)?);
                    Ok(())
                }
            },
        }
    }

    fn primitive(&mut self, primitive: Primitive, logical: Option<Logical>, value: &Value) -> Result<()> {
        let mismatch = || match (logical, primitive) {
            (Some(Logical::Temporal(temporal)), _) => PathError::expected(&temporal.expectation(), value),
            (_, Primitive::Null) => PathError::expected("null", value),
            (_, Primitive::Int) => PathError::expected("an int", value),
            _ => PathError::expected(&format!("a {}", primitive.name()), value),
        };
        match (primitive, value) {
            (Primitive::Null, Value::Null) => {}
            (Primitive::Boolean, Value::Bool(value)) => self.out.push((*value).into()),
            (Primitive::Int | Primitive::Long, _) => {
                let number = match (value, logical) {
                    (Value::Number(text), _) => integer(text),
                    (Value::String(text), Some(Logical::Temporal(temporal))) => temporal.parse(text),
                    _ => None,
                };
                let fits = |number: &i64| primitive == Primitive::Long || i32::try_from(*number).is_ok();
                let number = number.filter(fits).ok_or_else(mismatch)?;
                self.long(number);
            }
            (Primitive::Float, _) => {
                let number = float(value).ok_or_else(mismatch)?;
                self.out.extend(number.to_le_bytes());
            }
            (Primitive::Double, _) => {
                let number = double(value).ok_or_else(mismatch)?;
                self.out.extend(number.to_le_bytes());
            }
            (Primitive::Bytes, _) => self.with_length(&bytes(value, logical, None, self.origin)?),
            (Primitive::String, Value::String(text)) => self.with_length(text.as_bytes()),
            _ => return Err(mismatch()),
        }
        Ok(())
    }

    fn symbol(&mut self, symbols: &[Box<str>], value: &Value) -> Result<()> {
        let Some(index) = symbols.iter().position(|symbol| Some(&**symbol) == value.as_str()) else {
            self.charge(symbols.len() / 64)?;
            let symbols = list(symbols.iter().map(|symbol| &**symbol));
            return Err(PathError::expected(&format!("one of the symbols {symbols}"), value));
        };
        self.count(index);
        self.charge(index / 64)
    }

    fn record(&mut self, fields: &[Field], members: &[(String, Value)]) -> Result<()> {
        self.charge(fields.len())?;
        let mut members = members.iter().map(|(key, value)| (key.as_str(), value)).collect_map();
        let values: Vec<_> = fields.iter().map(|field| members.remove(&*field.name)).collect();
        if self.origin == Origin::Record
            && let Some(unknown) = members.keys().next()
        {
            let known = list(fields.iter().map(|field| &*field.name));
            return Err(PathError::new(format!("no such field; the fields are {known}")).at(Step::Field(unknown)));
        }
        for (field, value) in fields.iter().zip(values) {
            self.field(field, value).map_err(|error| error.at(Step::Field(&field.name)))?;
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, value: Option<&Value>) -> Result<()> {
        if let Some(value) = value {
            return self.value(&field.of, value);
        }
        let default =
            field.default.as_ref().ok_or_else(|| PathError::new("the field is missing and has no default"))?;
        let outer_origin = mem::replace(&mut self.origin, Origin::Default);
        let result = self.value(&field.of, default);
        self.origin = outer_origin;
        result
    }

    /// First tries to read `value` as a wrapper, `{"TYPE": value}`. Then tries it as a plain value of each branch.
    fn union(&mut self, branches: &[Type], value: &Value) -> Result<()> {
        self.charge(branches.len() / 8)?;
        let mut wrapped_error = None;
        if let Value::Object(members) = value
            && let [(key, inner)] = members.as_slice()
            && self.origin == Origin::Record
            && let Some(index) = union::named_branch(self.schema, branches, key)
            && let Some(branch) = branches.get(index)
        {
            let Err(error) = self.branch(index, branch, inner) else { return Ok(()) };
            wrapped_error = Some(error);
        }

        let mut candidates: Vec<_> = branches.iter().enumerate().collect();
        candidates.retain(|(_, branch)| union::is_candidate(self.schema, branch, value));
        if self.origin == Origin::Record {
            candidates.sort_by_key(|(_, branch)| union::rank(self.schema, branch));
        }
        let mut plain_error = None;
        for (index, branch) in &candidates {
            let Err(error) = self.branch(*index, branch, value) else { return Ok(()) };
            self.charge(1)?;
            if candidates.len() == 1 {
                plain_error = Some(error);
            }
        }
        Err(wrapped_error.or(plain_error).unwrap_or_else(|| self.no_branch(branches, value, candidates.len())))
    }

    fn no_branch(&self, branches: &[Type], value: &Value, candidates: usize) -> PathError {
        let names = list(branches.iter().map(|branch| self.schema.type_name(branch)));
        let hint = if candidates > 1 { " (write {\"TYPE\": value} to see why one does not fit)" } else { "" };
        PathError::expected(&format!("a value of one of the types {names}{hint}"), value)
    }

    /// Writes nothing if the value does not fit the branch.
    fn branch(&mut self, index: usize, branch: &Type, value: &Value) -> Result<()> {
        let start = self.out.len();
        self.count(index);
        let result = self.value(branch, value);
        if result.is_err() {
            self.out.truncate(start);
        }
        result
    }

    /// Writes an array or map as one block.
    fn block<T>(&mut self, items: &[T], write: impl Fn(&mut Self, usize, &T) -> Result<()>) -> Result<()> {
        self.nested(|encoder| {
            if !items.is_empty() {
                encoder.count(items.len());
            }
            for (index, item) in items.iter().enumerate() {
                write(encoder, index, item)?;
            }
            encoder.count(0);
            Ok(())
        })
    }

    fn nested(&mut self, contents: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(PathError::too_deep());
        }
        self.depth += 1;
        let result = contents(self);
        self.depth -= 1;
        result
    }

    fn with_length(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn count(&mut self, count: usize) {
        self.long(i64::try_from(count).unwrap_or(i64::MAX));
    }

    fn long(&mut self, value: i64) {
        let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
        loop {
            let [low, ..] = zigzag.to_le_bytes();
            zigzag >>= 7;
            if zigzag == 0 {
                return self.out.push(low);
            }
            self.out.push(low | 0x80);
        }
    }

    /// Deducts `steps`. Fails if no steps are left or the output is too large. After a failure, every later call fails.
    fn charge(&mut self, steps: usize) -> Result<()> {
        self.steps_left = if self.out.len() > self.bytes_max { 0 } else { self.steps_left.saturating_sub(steps) };
        if self.steps_left == 0 {
            return Err(PathError::new(
                "the record is too large or complex to encode; write union values as {\"TYPE\": value} and rely less \
                 on defaults",
            ));
        }
        Ok(())
    }
}

/// The contents of a `bytes` value, or of a `fixed` value of the given size.
fn bytes(value: &Value, logical: Option<Logical>, size: Option<usize>, origin: Origin) -> Result<Vec<u8>> {
    match (logical, value) {
        (Some(Logical::Decimal(_)), Value::String(text)) if origin == Origin::Record && looks_like_decimal(text) => {
            let message =
                format!("write the decimal {} without quotes, because a string stands for bytes", Quoted(text));
            return Err(PathError::new(message));
        }
        (Some(Logical::Decimal(decimal)), Value::Number(number)) => {
            return decimal.to_bytes(number, size).ok_or_else(|| PathError::expected(&decimal.expectation(), value));
        }
        (Some(Logical::Uuid), Value::String(text)) if let Ok(uuid) = Uuid::try_parse(text) => {
            return Ok(uuid.as_bytes().to_vec());
        }
        _ => {}
    }
    if let Some(bytes) = value.as_str().and_then(one_byte_per_char)
        && size.is_none_or(|size| bytes.len() == size)
    {
        return Ok(bytes);
    }

    let count = size.map(|size| format!("{size} ")).unwrap_or_default();
    let expectation = match logical {
        Some(Logical::Decimal(decimal)) => decimal.expectation(),
        Some(Logical::Uuid) => "a UUID".to_owned(),
        _ => format!("bytes as a string of {count}characters from U+0000 to U+00FF"),
    };
    Err(PathError::expected(&expectation, value))
}

/// Fails if a character is above U+00FF.
fn one_byte_per_char(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|char| u8::try_from(char).ok()).collect()
}

/// Whether `text` looks like a number, such as `12.50`. The raw bytes of a decimal can look like a number too, but
/// rejecting those is better than storing a wrong amount.
fn looks_like_decimal(text: &str) -> bool {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    text.strip_prefix('-').unwrap_or(text).splitn(2, '.').all(is_digits)
}

/// Defines the conversion from JSON to a floating-point type.
macro_rules! floating_point {
    ($name:ident, $float:ty, $bits:ty, $nan:expr) => {
        fn $name(value: &Value) -> Option<$float> {
            if let Value::Number(text) = value {
                return text.parse::<$float>().ok().filter(|number| number.is_finite());
            }
            match value.as_str()? {
                "NaN" => Some(<$float>::from_bits($nan)),
                "Infinity" => Some(<$float>::INFINITY),
                "-Infinity" => Some(<$float>::NEG_INFINITY),
                text => {
                    let rest = text.strip_prefix("NaN(0x")?;
                    let digits = rest.strip_suffix(')')?;
                    let bits = <$bits>::from_str_radix(digits, 16).ok()?;
                    Some(<$float>::from_bits(bits)).filter(|number| number.is_nan())
                }
            }
        }
    };
}

floating_point!(float, f32, u32, FLOAT_NAN);
floating_point!(double, f64, u64, DOUBLE_NAN);
