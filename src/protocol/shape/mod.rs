//! Enforces a request's decode budget (element count, heap size and string work) before the request is decoded.
//!
//! A list element can take one byte on the wire and hundreds in memory, and `kafka-wire` limits only individual lists.
//! [`measure`] therefore first walks the bytes according to the message's [`Shape`], without allocating, and adds up
//! what decoding would allocate.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use kafka_wire_core::{DecodeError, StrBytes, TaggedField, Uuid};

use super::WireError;

/// Maximum number of list elements and unknown tagged fields in one message, across all nesting levels. This allows
/// 100,000 partitions with ten elements each.
pub(super) const ELEMENTS_MAX: usize = 1_000_000;

/// Maximum heap size of one decoded message. Only deeply nested short lists reach this before [`ELEMENTS_MAX`].
const HEAP_BYTES_MAX: usize = 128 << 20;

/// Maximum "string work" of one message: a struct's string bytes times its nested element count, summed over all
/// structs. Handlers may read a topic name or group id once per nested element, so this bounds their CPU time. It
/// allows 100,000 partitions under a name of 32,767 bytes, the protocol's maximum.
const STRING_WORK_MAX: u64 = 1 << 32;

/// A message up to this size cannot exceed any of the limits above.
pub(super) const ALWAYS_WITHIN_BUDGET_BYTES: usize = 64 << 10;

/// The allocator's header and padding for one allocation.
const ALLOCATION_OVERHEAD_BYTES: usize = 16;

/// How a value is laid out on the wire.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Fixed {
        bytes: usize,
    },
    /// A nullable string. The decoded value points into the frame.
    String,
    /// Nullable opaque bytes. The decoded value points into the frame.
    Bytes,
    /// A nullable list. `element_bytes` is an element's size in memory.
    List {
        element: &'static Shape,
        element_bytes: usize,
    },
    /// Fields, followed in flexible versions by tagged fields.
    Struct {
        fields: &'static [Field],
    },
    /// A presence byte, followed by the struct unless the byte is negative.
    NullableStruct {
        fields: &'static [Field],
    },
}

/// A type that occurs in requests.
#[diagnostic::on_unimplemented(note = "add the struct to a `shapes!` block in src/protocol/apis/specs/")]
pub(super) trait Shaped {
    const SHAPE: Shape;
}

/// Defines the shapes of the structs in one module of `kafka-wire`: each struct's fields in wire order, with their
/// versions and tags.
///
/// The compiler supplies each field's type and size. `tests.rs` compares every request with the real decoder in every
/// version.
macro_rules! shapes {
    ($module:ident: $($name:ident { $($field:ident $(.$with:ident($value:literal))*),* $(,)? })+) => {$(
        impl $crate::shape::Shaped for kafka_wire::$module::$name {
            const SHAPE: $crate::shape::Shape = $crate::shape::Shape::Struct {
                fields: &[$($crate::shape::Field::of(|message: &Self| &message.$field)$(.$with($value))*),*],
            };
        }
    )+};
}
pub(super) use shapes;

macro_rules! fixed {
    ($($ty:ty),+) => {$(
        impl Shaped for $ty {
            const SHAPE: Shape = Shape::Fixed { bytes: size_of::<Self>() };
        }
    )+};
}

fixed!(bool, i8, i16, u16, i32, i64, f64, Uuid, [u8; 16]);

impl Shaped for StrBytes {
    const SHAPE: Shape = Shape::String;
}

impl Shaped for Bytes {
    const SHAPE: Shape = Shape::Bytes;
}

impl<T: Shaped> Shaped for Vec<T> {
    const SHAPE: Shape = Shape::List { element: &T::SHAPE, element_bytes: size_of::<T>() };
}

impl<T: Shaped> Shaped for Option<T> {
    const SHAPE: Shape = match T::SHAPE {
        Shape::Struct { fields } => Shape::NullableStruct { fields },
        // Strings, bytes and lists encode null in their length, so their shape does not change.
        shape => shape,
    };
}

/// A field of a struct.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field {
    shape: Shape,
    since: i16,
    until: i16,
    tag: Option<usize>,
}

impl Field {
    /// An untagged field that is present in all versions.
    pub(super) const fn new(shape: Shape) -> Self {
        Self { shape, since: 0, until: i16::MAX, tag: None }
    }

    /// An untagged field that is present in all versions. Its shape is inferred from the accessor's return type.
    pub(super) const fn of<S, T: Shaped>(_accessor: fn(&S) -> &T) -> Self {
        Self::new(T::SHAPE)
    }

    pub(super) const fn since(self, since: i16) -> Self {
        Self { since, ..self }
    }

    pub(super) const fn until(self, until: i16) -> Self {
        Self { until, ..self }
    }

    pub(super) const fn tag(self, tag: usize) -> Self {
        Self { tag: Some(tag), ..self }
    }

    const fn is_in_version(&self, version: i16) -> bool {
        self.since <= version && version <= self.until
    }
}

/// One version of one message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// The message name, for error messages.
    pub(super) name: &'static str,
    pub(super) shape: &'static Shape,
    pub(super) version: i16,
    pub(super) is_flexible: bool,
}

/// The cost of decoding a message.
#[derive(Clone, Copy, Debug)]
pub struct Footprint {
    /// The number of list elements and unknown tagged fields, across all nesting levels.
    pub elements: usize,
    /// An upper bound on peak heap usage. Strings and records stay in the frame and are not counted.
    pub heap_bytes: usize,
}

/// Walks a message without decoding it.
///
/// Fails if the message exceeds the budget or is truncated. Other defects, such as invalid UTF-8, are left to the decoder.
pub(super) fn measure(layout: Layout, bytes: &[u8]) -> Result<Footprint, WireError> {
    let mut walk = Walk::new(layout, bytes);
    match walk.value(layout.shape) {
        Ok(()) => Ok(Footprint { elements: walk.elements, heap_bytes: walk.peak_bytes() }),
        Err(WalkError::Truncated { needed }) => {
            let remaining = walk.rest.len();
            Err(DecodeError::UnexpectedEnd { offset: walk.offset(), needed, remaining }.into())
        }
        Err(WalkError::LongVarint) => Err(DecodeError::MalformedVarint { offset: walk.offset() }.into()),
        Err(WalkError::TooManyElements) => Err(WireError::TooManyElements { message: layout.name, max: ELEMENTS_MAX }),
        Err(WalkError::TooMuchStringWork) => Err(WireError::NamesTooLong { message: layout.name }),
        Err(WalkError::TooMuchHeap) => Err(WireError::TooLargeDecoded { message: layout.name, max: HEAP_BYTES_MAX }),
    }
}

/// The reason a walk ends early. Every step returns this type, so it is kept smaller than [`WireError`].
#[derive(Clone, Copy, Debug)]
enum WalkError {
    Truncated { needed: usize },
    LongVarint,
    TooManyElements,
    TooMuchHeap,
    TooMuchStringWork,
}

struct Walk<'a> {
    layout: Layout,
    rest: &'a [u8],
    /// The offset at which `rest` ends.
    end: usize,
    elements: usize,
    heap_bytes: usize,
    largest_list_bytes: usize,
    string_work: u64,
}

impl<'a> Walk<'a> {
    fn new(layout: Layout, bytes: &'a [u8]) -> Self {
        Self {
            layout,
            rest: bytes,
            end: bytes.len(),
            elements: 0,
            heap_bytes: 0,
            largest_list_bytes: 0,
            string_work: 0,
        }
    }

    fn offset(&self) -> usize {
        self.end - self.rest.len()
    }

    /// The peak heap usage. It includes the old, half-size buffer that exists while the largest list is reallocated.
    fn peak_bytes(&self) -> usize {
        self.heap_bytes + self.largest_list_bytes / 2
    }

    fn value(&mut self, shape: &Shape) -> Result<(), WalkError> {
        match *shape {
            Shape::Fixed { bytes } => self.skip(bytes),
            Shape::String if !self.layout.is_flexible => {
                let len = i16::from_be_bytes(self.chunk()?);
                self.skip(usize::try_from(len).unwrap_or(0))
            }
            Shape::String | Shape::Bytes => {
                let len = self.length()?;
                self.skip(len)
            }
            Shape::List { element, element_bytes } => {
                let count = self.length()?;
                self.charge(count, element_bytes)?;
                match *element {
                    Shape::Fixed { bytes } => self.skip(count * bytes),
                    _ => (0..count).try_for_each(|_| self.value(element)),
                }
            }
            Shape::NullableStruct { fields } => {
                let presence = i8::from_be_bytes(self.chunk()?);
                if presence < 0 { Ok(()) } else { self.fields(fields) }
            }
            Shape::Struct { fields } => self.fields(fields),
        }
    }

    fn fields(&mut self, fields: &[Field]) -> Result<(), WalkError> {
        let elements_before = self.elements;
        let mut string_bytes = 0;
        for field in fields {
            if field.tag.is_none() && field.is_in_version(self.layout.version) {
                // Most fields have a fixed size. Skipping them here avoids a recursive call.
                if let Shape::Fixed { bytes } = field.shape {
                    self.skip(bytes)?;
                    continue;
                }
                let before = self.rest.len();
                self.value(&field.shape)?;
                if matches!(field.shape, Shape::String) {
                    string_bytes += before - self.rest.len();
                }
            }
        }

        let nested_elements = self.elements - elements_before;
        self.string_work += string_bytes as u64 * nested_elements as u64;
        if self.string_work > STRING_WORK_MAX {
            return Err(WalkError::TooMuchStringWork);
        }
        if self.layout.is_flexible { self.tagged_fields(fields) } else { Ok(()) }
    }

    fn tagged_fields(&mut self, fields: &[Field]) -> Result<(), WalkError> {
        let mut unknown_count = 0;
        let count = self.varint()?;
        if count > ELEMENTS_MAX {
            return Err(WalkError::TooManyElements);
        }
        for _ in 0..count {
            let tag = self.varint()?;
            let len = self.varint()?;
            let (payload, rest) = self.rest.split_at_checked(len).ok_or(WalkError::Truncated { needed: len })?;
            let end = self.end;
            match fields.iter().find(|field| field.tag == Some(tag) && field.is_in_version(self.layout.version)) {
                Some(field) => {
                    // Restrict the walk to the field's payload. The full input is restored below.
                    self.rest = payload;
                    self.end = end - rest.len();
                    self.value(&field.shape)?;
                }
                None => unknown_count += 1,
            }
            self.rest = rest;
            self.end = end;
        }
        self.charge(unknown_count, size_of::<TaggedField>())
    }

    /// Adds a list to the totals. The decoder pushes elements one by one, so the capacity is a power of two.
    fn charge(&mut self, count: usize, element_bytes: usize) -> Result<(), WalkError> {
        if count == 0 {
            return Ok(());
        }
        if count > ELEMENTS_MAX - self.elements {
            return Err(WalkError::TooManyElements);
        }
        // The smallest capacity that a `Vec` allocates.
        let capacity_min = if element_bytes == 1 { 8 } else { 4 };
        let bytes = count.next_power_of_two().max(capacity_min) * element_bytes;
        self.elements += count;
        self.heap_bytes += bytes + ALLOCATION_OVERHEAD_BYTES;
        self.largest_list_bytes = self.largest_list_bytes.max(bytes);
        if self.heap_bytes > HEAP_BYTES_MAX { Err(WalkError::TooMuchHeap) } else { Ok(()) }
    }

    /// Reads the length of a byte array, list or compact string, or 0 for null. The length cannot exceed the remaining
    /// input, because every element takes at least one byte.
    fn length(&mut self) -> Result<usize, WalkError> {
        let len = if self.layout.is_flexible {
            self.varint()?.saturating_sub(1)
        } else {
            usize::try_from(i32::from_be_bytes(self.chunk()?)).unwrap_or(0)
        };
        if len > self.rest.len() { Err(WalkError::Truncated { needed: len }) } else { Ok(len) }
    }

    fn varint(&mut self) -> Result<usize, WalkError> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.chunk()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(WalkError::LongVarint)
    }

    fn chunk<const N: usize>(&mut self) -> Result<[u8; N], WalkError> {
        let (chunk, rest) = self.rest.split_first_chunk().ok_or(WalkError::Truncated { needed: N })?;
        self.rest = rest;
        Ok(*chunk)
    }

    fn skip(&mut self, len: usize) -> Result<(), WalkError> {
        self.rest = self.rest.get(len..).ok_or(WalkError::Truncated { needed: len })?;
        Ok(())
    }
}
