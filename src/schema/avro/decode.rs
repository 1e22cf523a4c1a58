//! Converts Avro's binary encoding to JSON. This is the hot path of a search, so it writes straight to the output.

use std::fmt::{Debug, Display, Write as _};
use std::iter::repeat_n;

use uuid::Uuid;

use super::error::{PathError, Result, Step};
use super::json::{DOUBLE_NAN, FLOAT_NAN, non_finite_name};
use super::logical::{Logical, Storage};
use super::model::{Body, Field, Type};
use super::primitive::Primitive;
use super::{AvroSchema, union};
use crate::decoded::{DecodedRecord, PIECE_BYTES, pieces};
use crate::json_string::{HexCase, push_escaped, push_escaped_bytes, push_string};
use crate::{DECODED_BYTES_MAX, DEPTH_MAX};

pub(super) fn decode(schema: &AvroSchema, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord> {
    let out = String::with_capacity(payload.len().saturating_mul(3).clamp(64, 1 << 16));
    let input = Input(payload);
    let mut decoder = Decoder { schema, input, out, bytes_max, depth: 0, number_count: 0, decimal_mask: String::new() };
    let result = if let Type::Primitive(Primitive::Bytes, logical, _) = schema.root {
        // Confluent's serializers write top-level bytes without a length.
        decoder.bytes(payload.len(), logical, Storage::Bytes)
    } else {
        decoder.value(&schema.root)
    };
    if decoder.out.len() > bytes_max {
        return Ok(DecodedRecord::truncated(decoder.out, bytes_max));
    }
    result?;
    match decoder.input.0.len() {
        0 => Ok(DecodedRecord { decimal_mask: decoder.decimal_mask, ..DecodedRecord::whole(decoder.out) }),
        left => {
            Err(PathError::new(format!("the record ends after {} of {} bytes", payload.len() - left, payload.len())))
        }
    }
}

/// The bytes that are not yet read.
#[derive(Clone, Copy)]
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.0.split_off(..length).ok_or_else(truncated)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or_else(truncated)?;
        self.0 = rest;
        Ok(*bytes)
    }

    fn long(&mut self) -> Result<i64> {
        let mut zigzag = 0_u64;
        let mut shift = 0;
        loop {
            let [byte] = self.array()?;
            if shift == 63 && byte > 1 {
                return Err(PathError::new("an integer has more than 64 bits"));
            }
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
            shift += 7;
        }
    }

    fn length(&mut self) -> Result<usize> {
        let length = self.long()?;
        usize::try_from(length).map_err(|_| PathError::new(format!("invalid length {length}")))
    }

    fn string(&mut self) -> Result<&'a str> {
        let length = self.length()?;
        let bytes = self.take(length)?;
        str::from_utf8(bytes).map_err(|_| PathError::new("the string is not valid UTF-8"))
    }

    /// Reads an index into `options`.
    fn choice<'o, T>(&mut self, what: &str, options: &'o [T]) -> Result<&'o T> {
        let index = self.long()?;
        let option = usize::try_from(index).ok().and_then(|index| options.get(index));
        option.ok_or_else(|| PathError::new(format!("invalid index {index} for {} {what}", options.len())))
    }

    /// Reads the header of a block of an array or map, and returns its number of items.
    fn block(&mut self) -> Result<usize> {
        let count = self.long()?;
        if count < 0 {
            // A negative count is followed by the block's size in bytes.
            self.length()?;
        }
        Ok(usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX))
    }
}

fn truncated() -> PathError {
    PathError::new("unexpected end of the data")
}

fn too_large(bytes_max: usize) -> PathError {
    PathError::new(format!("the record takes more than {bytes_max} bytes as JSON"))
}

struct Decoder<'a> {
    schema: &'a AvroSchema,
    input: Input<'a>,
    out: String,
    /// Decoding stops once `out` exceeds this length.
    bytes_max: usize,
    /// The nesting depth of the JSON.
    depth: usize,
    /// How many numbers `out` has.
    number_count: usize,
    decimal_mask: String,
}

impl Decoder<'_> {
    /// Decodes one value. The size of the input does not bound the time, because some values take no input bytes. The
    /// output limit does, because every value adds to the output.
    fn value(&mut self, of: &Type) -> Result<()> {
        self.check_size()?;
        match of {
            Type::Primitive(primitive, logical, _) => self.primitive(*primitive, *logical),
            Type::Array(items, _) => self.nested('[', ']', |decoder| {
                decoder.blocks(|decoder, index| decoder.value(items).map_err(|error| error.at(Step::Index(index))))
            }),
            Type::Map(values, _) => self.nested('{', '}', |decoder| {
                decoder.blocks(|decoder, _| {
                    let key = decoder.input.string()?;
                    decoder.member(key, values).map_err(|error| error.at(Step::Key(key)))
                })
            }),
            Type::Union(branches) => self.union(branches),
            Type::Named(id) => match &self.schema.definition(*id).body {
                Body::Record { fields, .. } => self.nested('{', '}', |decoder| decoder.fields(fields)),
                Body::Enum { symbols, .. } => {
                    let symbol = self.input.choice("enum symbols", symbols)?;
                    self.string(symbol)
                }
                Body::Fixed { size, logical } => self.bytes(*size, *logical, Storage::Fixed),
            },
        }
    }

    fn primitive(&mut self, primitive: Primitive, logical: Option<Logical>) -> Result<()> {
        match primitive {
            Primitive::Null => self.out.push_str("null"),
            Primitive::Boolean => match self.input.array()? {
                [0] => self.out.push_str("false"),
                [1] => self.out.push_str("true"),
                [byte] => return Err(PathError::new(format!("invalid boolean {byte}"))),
            },
            Primitive::Int | Primitive::Long => {
                let value = self.input.long()?;
                if primitive == Primitive::Int && i32::try_from(value).is_err() {
                    return Err(PathError::new(format!("{value} is too large for an int")));
                }
                let converted = match logical {
                    Some(Logical::Temporal(temporal)) => temporal.push(&mut self.out, value),
                    _ => None,
                };
                if converted.is_none() {
                    self.number(value);
                }
            }
            Primitive::Float => {
                let value = f32::from_le_bytes(self.input.array()?);
                self.floating_point(value, value.to_bits().into(), FLOAT_NAN.into());
            }
            Primitive::Double => {
                let value = f64::from_le_bytes(self.input.array()?);
                self.floating_point(value, value.to_bits(), DOUBLE_NAN);
            }
            Primitive::Bytes => {
                let length = self.input.length()?;
                self.bytes(length, logical, Storage::Bytes)?;
            }
            Primitive::String => {
                let text = self.input.string()?;
                self.string(text)?;
            }
        }
        Ok(())
    }

    /// A NaN other than the standard one, such as Go's, is printed with its bits.
    fn floating_point(&mut self, value: impl Into<f64> + Debug + Copy, bits: u64, standard_nan: u64) {
        match non_finite_name(value.into()) {
            None => self.number(format_args!("{value:?}")),
            Some("NaN") if bits != standard_nan => self.display(format_args!("\"NaN({bits:#x})\"")),
            Some(name) => push_string(&mut self.out, name, HexCase::Upper),
        }
    }

    fn bytes(&mut self, length: usize, logical: Option<Logical>, storage: Storage) -> Result<()> {
        let bytes = self.input.take(length)?;
        if let Some(Logical::Decimal(decimal)) = logical {
            let converted = decimal.push(&mut self.out, bytes, storage);
            if converted.is_some() {
                let other_numbers = self.number_count - self.decimal_mask.len();
                self.decimal_mask.extend(repeat_n('0', other_numbers));
                self.decimal_mask.push('1');
                self.number_count += 1;
                return Ok(());
            }
        }
        if let Some(Logical::Uuid) = logical
            && let Ok(uuid) = Uuid::from_slice(bytes)
        {
            self.display(format_args!("\"{uuid}\""));
            return Ok(());
        }

        self.out.push('"');
        for piece in bytes.chunks(PIECE_BYTES) {
            push_escaped_bytes(&mut self.out, piece);
            self.check_size()?;
        }
        self.out.push('"');
        Ok(())
    }

    fn string(&mut self, text: &str) -> Result<()> {
        self.out.push('"');
        for piece in pieces(text) {
            push_escaped(&mut self.out, piece, HexCase::Upper);
            self.check_size()?;
        }
        self.out.push('"');
        Ok(())
    }

    fn fields(&mut self, fields: &[Field]) -> Result<()> {
        for (index, field) in fields.iter().enumerate() {
            if index > 0 {
                self.out.push(',');
            }
            self.member(&field.name, &field.of).map_err(|error| error.at(Step::Field(&field.name)))?;
        }
        Ok(())
    }

    fn blocks(&mut self, item: impl Fn(&mut Self, usize) -> Result<()>) -> Result<()> {
        let mut index = 0;
        loop {
            let count = self.input.block()?;
            if count == 0 {
                return Ok(());
            }
            // Each item takes at least two bytes of JSON. If the items could not fit even the largest limit, the count
            // is most likely corrupt, so fail at once.
            if count > DECODED_BYTES_MAX / 2 {
                return Err(too_large(DECODED_BYTES_MAX));
            }
            for _ in 0..count {
                if index > 0 {
                    self.out.push(',');
                }
                item(self, index)?;
                index += 1;
            }
        }
    }

    fn union(&mut self, branches: &[Type]) -> Result<()> {
        let branch = self.input.choice("union branches", branches)?;
        if union::is_ambiguous(self.schema, branches, branch) || self.next_needs_wrapper(branches, branch) {
            self.nested('{', '}', |decoder| decoder.member(decoder.schema.type_name(branch), branch))
        } else {
            self.value(branch)
        }
    }

    /// Whether the next value is a number that prints as a string, or an object that could be taken for a wrapper.
    fn next_needs_wrapper(&self, branches: &[Type], branch: &Type) -> bool {
        let mut input = self.input;
        let names_a_branch = |key| union::named_branch(self.schema, branches, key).is_some();
        match branch {
            Type::Primitive(Primitive::Float, ..) => {
                input.array().is_ok_and(|bytes| !f32::from_le_bytes(bytes).is_finite())
            }
            Type::Primitive(Primitive::Double, ..) => {
                input.array().is_ok_and(|bytes| !f64::from_le_bytes(bytes).is_finite())
            }
            Type::Map(..) => input.block().is_ok_and(|count| count > 0) && input.string().is_ok_and(names_a_branch),
            Type::Named(id) => match &self.schema.definition(*id).body {
                Body::Record { fields, .. } => matches!(&**fields, [only] if names_a_branch(&only.name)),
                _ => false,
            },
            _ => false,
        }
    }

    fn member(&mut self, key: &str, of: &Type) -> Result<()> {
        self.string(key)?;
        self.out.push(':');
        self.value(of)
    }

    fn nested(&mut self, open: char, close: char, contents: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(PathError::too_deep());
        }
        self.depth += 1;
        self.out.push(open);
        contents(self)?;
        self.out.push(close);
        self.depth -= 1;
        Ok(())
    }

    fn number(&mut self, value: impl Display) {
        self.display(value);
        self.number_count += 1;
    }

    fn display(&mut self, value: impl Display) {
        let _ = write!(self.out, "{value}");
    }

    fn check_size(&self) -> Result<()> {
        if self.out.len() > self.bytes_max {
            return Err(too_large(self.bytes_max));
        }
        Ok(())
    }
}
