//! Macros that define the messages missing from `kafka-wire`. A struct lists its fields in wire order, and is followed
//! on the wire by tagged fields (KIP-482). Each message has only version 0, which is flexible.

use kafka_wire::{RetainedFootprint, RetainedSize};
use kafka_wire_core::{DecodeError, Decoder, EncodeError, EncodeTarget, Encoder, StrBytes, Uuid};

/// A type that can be a message field. Lists grow as elements are read, so an untrusted count allocates nothing.
pub trait Field: Sized {
    /// Decodes a value.
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError>;
    /// Encodes the value.
    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError>;
    /// The size and number of the value's allocations.
    fn heap(&self) -> RetainedFootprint {
        RetainedFootprint::EMPTY
    }
}

macro_rules! numbers {
    ($($ty:ty: $read:ident, $write:ident;)+) => {$(
        impl Field for $ty {
            fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
                decoder.$read()
            }

            fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
                encoder.$write(*self)
            }
        }
    )+};
}

numbers! {
    bool: read_bool, write_bool;
    i8: read_i8, write_i8;
    i16: read_i16, write_i16;
    i32: read_i32, write_i32;
    i64: read_i64, write_i64;
}

/// A UUID.
impl Field for [u8; 16] {
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(decoder.read_uuid()?.to_bytes())
    }

    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
        encoder.write_uuid(Uuid::from_bytes(*self))
    }
}

impl Field for StrBytes {
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        decoder.read_compact_string()
    }

    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
        encoder.write_compact_string(self)
    }

    fn heap(&self) -> RetainedFootprint {
        self.retained_size()
    }
}

impl Field for Option<StrBytes> {
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        decoder.read_compact_nullable_string()
    }

    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
        encoder.write_compact_nullable_string(self.as_ref())
    }

    fn heap(&self) -> RetainedFootprint {
        self.retained_size()
    }
}

impl<F: Field> Field for Vec<F> {
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let count = decoder.read_compact_array_len()?;
        decoder.read_vec(count, F::read)
    }

    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
        encoder.write_compact_array_len(self.len())?;
        self.iter().try_for_each(|element| element.write(encoder))
    }

    fn heap(&self) -> RetainedFootprint {
        let list = RetainedFootprint::allocation(size_of_val(self.as_slice()));
        self.iter().map(F::heap).fold(list, RetainedFootprint::saturating_add)
    }
}

impl<F: Field> Field for Option<Vec<F>> {
    fn read(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let count = decoder.read_compact_nullable_array_len()?;
        count.map(|count| decoder.read_vec(count, F::read)).transpose()
    }

    fn write<T: EncodeTarget>(&self, encoder: &mut Encoder<T>) -> Result<(), EncodeError> {
        encoder.write_compact_nullable_array_len(self.as_ref().map(Vec::len))?;
        self.iter().flatten().try_for_each(|element| element.write(encoder))
    }

    fn heap(&self) -> RetainedFootprint {
        self.as_ref().map_or(RetainedFootprint::EMPTY, Field::heap)
    }
}

/// Defines structs whose fields are written as `field: type,` or `field: type = default,`.
macro_rules! schema {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    ($(
        $(#[$doc:meta])+
        pub struct $name:ident {
            $($(#[$field_doc:meta])+ $field:ident: $ty:ty $(= $default:expr)?,)+
        }
    )+) => {$(
        $(#[$doc])+
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {
            $($(#[$field_doc])+ pub $field: $ty,)+
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $crate::messages::schema::schema!(@default $($default)?),)+ }
            }
        }

        impl $crate::shape::Shaped for $name {
            const SHAPE: $crate::shape::Shape = $crate::shape::Shape::Struct {
                fields: &[$($crate::shape::Field::new(<$ty as $crate::shape::Shaped>::SHAPE),)+],
            };
        }

        impl $crate::messages::schema::Field for $name {
            fn read(decoder: &mut kafka_wire_core::Decoder) -> Result<Self, kafka_wire_core::DecodeError> {
                let read = Self { $($field: $crate::messages::schema::Field::read(decoder)?,)+ };
                decoder.read_tagged_fields()?;
                Ok(read)
            }

            fn write<T: kafka_wire_core::EncodeTarget>(
                &self,
                encoder: &mut kafka_wire_core::Encoder<T>,
            ) -> Result<(), kafka_wire_core::EncodeError> {
                $($crate::messages::schema::Field::write(&self.$field, encoder)?;)+
                encoder.write_tagged_fields(&kafka_wire_core::TaggedFields::default())
            }

            fn heap(&self) -> kafka_wire::RetainedFootprint {
                kafka_wire::RetainedFootprint::EMPTY
                    $(.saturating_add($crate::messages::schema::Field::heap(&self.$field)))+
            }
        }
    )+};
}

/// Implements the traits that make `schema!` structs top-level messages.
macro_rules! messages {
    ($($name:ident),+ $(,)?) => {$(
        impl kafka_wire_core::KafkaEncode for $name {
            fn encode<T: kafka_wire_core::EncodeTarget>(
                &self,
                encoder: &mut kafka_wire_core::Encoder<T>,
                _: kafka_wire_core::ApiVersion,
            ) -> Result<(), kafka_wire_core::EncodeError> {
                $crate::messages::schema::Field::write(self, encoder)
            }
        }

        impl kafka_wire_core::KafkaDecode for $name {
            fn decode(
                decoder: &mut kafka_wire_core::Decoder,
                _: kafka_wire_core::ApiVersion,
            ) -> Result<Self, kafka_wire_core::DecodeError> {
                $crate::messages::schema::Field::read(decoder)
            }
        }

        impl kafka_wire::RetainedSize for $name {
            fn retained_size(&self) -> kafka_wire::RetainedFootprint {
                $crate::messages::schema::Field::heap(self)
            }
        }

        impl $name {
            /// Whether headers of this version have tagged fields.
            #[must_use]
            pub const fn is_flexible(_: kafka_wire_core::ApiVersion) -> bool {
                true
            }
        }
    )+};
}

pub(super) use messages;
pub(super) use schema;
