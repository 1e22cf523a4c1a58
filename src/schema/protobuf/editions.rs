//! Rewrites a descriptor that uses editions as proto3 or proto2, because the parser and the linker know only those.
//!
//! The result has the same wire format. It is proto3 unless the file needs a feature that only proto2 has. In that case
//! all its enums become closed, and all its fields have presence.

use std::collections::BTreeSet;

use prost_reflect::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::uninterpreted_option::NamePart;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};
use prost_reflect::{DescriptorPool, Syntax};

use super::options::{invalid, is_map_entry};
use super::{Result, fail, join};

/// Two field numbers from `descriptor.proto`: that of a declaration's `options`, and that of `features` in the options.
type FeaturesPath = [u32; 2];
const FILE_FEATURES: FeaturesPath = [8, 50];
const MESSAGE_FEATURES: FeaturesPath = [7, 12];
const FIELD_FEATURES: FeaturesPath = [8, 21];
const ENUM_FEATURES: FeaturesPath = [3, 7];

// The numbers in `descriptor.proto` of the declarations in a file and in a message.
const FILE_MESSAGES: u32 = 4;
const FILE_ENUMS: u32 = 5;
const FILE_EXTENSIONS: u32 = 7;
const MESSAGE_FIELDS: u32 = 2;
const NESTED_MESSAGES: u32 = 3;
const NESTED_ENUMS: u32 = 4;
const NESTED_EXTENSIONS: u32 = 6;

/// The features that affect records. The defaults are those of editions 2023 and 2024.
#[derive(Clone, Copy, Default)]
struct Features {
    presence: Presence,
    is_closed: bool,
    is_expanded: bool,
    is_delimited: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Presence {
    #[default]
    Explicit,
    Implicit,
    Required,
}

/// The declarations of a file or a message, beside their encoded form. `prost-types` drops features when it decodes.
struct Scope<'a> {
    name: String,
    features: Features,
    is_map_entry: bool,
    messages: Vec<(&'a mut DescriptorProto, &'a [u8])>,
    enums: Vec<(&'a mut EnumDescriptorProto, &'a [u8])>,
    fields: Vec<(&'a mut FieldDescriptorProto, &'a [u8])>,
}

/// A field with the features that apply to it, and the name of its scope.
struct ScopedField<'a> {
    field: &'a mut FieldDescriptorProto,
    features: Features,
    scope: String,
}

/// Rewrites `file` if it uses editions. `encoded` holds the bytes that it was decoded from, and `pool` its imports.
pub(super) fn lower(file: &mut FileDescriptorProto, encoded: &[u8], pool: &DescriptorPool) -> Result<()> {
    if file.syntax() != "editions" {
        return Ok(());
    }
    let mut scopes = vec![Scope {
        name: file.package().to_owned(),
        features: Features::default().with(encoded, FILE_FEATURES)?,
        is_map_entry: false,
        messages: beside(&mut file.message_type, encoded, FILE_MESSAGES)?,
        enums: beside(&mut file.enum_type, encoded, FILE_ENUMS)?,
        fields: beside(&mut file.extension, encoded, FILE_EXTENSIONS)?,
    }];

    let mut fields = Vec::new();
    let mut entries = BTreeSet::new();
    let mut needs_proto2 = false;
    while let Some(scope) = scopes.pop() {
        for (_, encoded) in scope.enums {
            needs_proto2 |= scope.features.with(encoded, ENUM_FEATURES)?.is_closed;
        }
        if scope.is_map_entry {
            entries.insert(format!(".{}", scope.name));
        }
        for (field, encoded) in scope.fields {
            needs_proto2 |= is_proto2_only(field, pool);
            // The key and the value of a map have the same form in every syntax.
            if !scope.is_map_entry {
                let features = scope.features.with(encoded, FIELD_FEATURES)?;
                fields.push(ScopedField { field, features, scope: scope.name.clone() });
            }
        }
        for (message, encoded) in scope.messages {
            needs_proto2 |= !message.extension_range.is_empty();
            let name = join(&scope.name, message.name());
            let mut message_fields = beside(&mut message.field, encoded, MESSAGE_FIELDS)?;
            message_fields.extend(beside(&mut message.extension, encoded, NESTED_EXTENSIONS)?);
            scopes.push(Scope {
                name,
                features: scope.features.with(encoded, MESSAGE_FEATURES)?,
                is_map_entry: is_map_entry(message.options.as_ref()),
                messages: beside(&mut message.nested_type, encoded, NESTED_MESSAGES)?,
                enums: beside(&mut message.enum_type, encoded, NESTED_ENUMS)?,
                fields: message_fields,
            });
        }
    }

    for ScopedField { field, features, scope } in &mut fields {
        if features.is_delimited && field.r#type() == Type::Message && !entries.contains(field.type_name()) {
            make_group(field, scope)?;
        }
        if features.presence == Presence::Required {
            field.set_label(Label::Required);
        }
        needs_proto2 |= field.r#type() == Type::Group || field.label() == Label::Required;
    }
    for ScopedField { field, features, .. } in fields {
        spell_out_defaults(field, features, needs_proto2);
    }
    file.syntax = Some(if needs_proto2 { "proto2" } else { "proto3" }.to_owned());
    Ok(())
}

/// Whether a field has a default, extends something other than options, or has an imported closed enum.
fn is_proto2_only(field: &FieldDescriptorProto, pool: &DescriptorPool) -> bool {
    let enumeration = pool.get_enum_by_name(field.type_name().trim_start_matches('.'));
    let has_closed_enum = enumeration.is_some_and(|enumeration| enumeration.parent_file().syntax() == Syntax::Proto2);
    let extends_message = field.extendee.as_ref().is_some_and(|extendee| !extendee.starts_with(".google.protobuf."));
    field.default_value.is_some() || extends_message || has_closed_enum
}

/// Turns `field` into a group, the only kind of field with the delimited encoding in proto2. A group declares its
/// message in place and is named after that message, so `field` must already have this shape.
fn make_group(field: &mut FieldDescriptorProto, scope: &str) -> Result<()> {
    let message = field.type_name().rsplit('.').next().unwrap_or_default();
    let is_beside_field = field.type_name().strip_prefix('.') == Some(&join(scope, message));
    if !is_beside_field || message.to_ascii_lowercase() != field.name() {
        return fail(format!(
            "the field {} has message_encoding = DELIMITED, which is supported only in the form of a proto2 group",
            join(scope, field.name())
        ));
    }
    field.set_type(Type::Group);
    Ok(())
}

/// Adds `optional` or `packed` where the field's features differ from the defaults of the syntax.
fn spell_out_defaults(field: &mut FieldDescriptorProto, features: Features, is_proto2: bool) {
    let is_message = matches!(field.r#type(), Type::Message | Type::Group);
    if field.label() != Label::Repeated {
        let has_presence_anyway = is_proto2 || is_message || field.oneof_index.is_some() || field.extendee.is_some();
        field.proto3_optional = Some(features.presence == Presence::Explicit && !has_presence_anyway);
        return;
    }
    let is_packable = !is_message && !matches!(field.r#type(), Type::String | Type::Bytes);
    let is_expanded_by_default = is_proto2;
    if is_packable && features.is_expanded != is_expanded_by_default {
        field.options.get_or_insert_default().uninterpreted_option.push(UninterpretedOption {
            name: vec![NamePart { name_part: "packed".to_owned(), is_extension: false }],
            identifier_value: Some((!features.is_expanded).to_string()),
            ..UninterpretedOption::default()
        });
    }
}

impl Features {
    /// Applies the features that an encoded declaration sets itself.
    fn with(mut self, declaration: &[u8], [options, features]: FeaturesPath) -> Result<Self> {
        for options in values(declaration, options)? {
            for mut set in values(options, features)? {
                while !set.is_empty() {
                    let (number, wire_type) = decode_key(&mut set).map_err(invalid)?;
                    if wire_type == WireType::Varint {
                        self.set(number, decode_varint(&mut set).map_err(invalid)?);
                    } else {
                        skip_field(wire_type, number, &mut set, DecodeContext::default()).map_err(invalid)?;
                    }
                }
            }
        }
        Ok(self)
    }

    /// Takes a field of `google.protobuf.FeatureSet`.
    fn set(&mut self, number: u32, value: u64) {
        // The fields, each with its values.
        const FIELD_PRESENCE: u32 = 1;
        const EXPLICIT: u64 = 1;
        const IMPLICIT: u64 = 2;
        const LEGACY_REQUIRED: u64 = 3;
        const ENUM_TYPE: u32 = 2;
        const CLOSED: u64 = 2;
        const REPEATED_FIELD_ENCODING: u32 = 3;
        const EXPANDED: u64 = 2;
        const MESSAGE_ENCODING: u32 = 5;
        const DELIMITED: u64 = 2;

        match (number, value) {
            (FIELD_PRESENCE, EXPLICIT) => self.presence = Presence::Explicit,
            (FIELD_PRESENCE, IMPLICIT) => self.presence = Presence::Implicit,
            (FIELD_PRESENCE, LEGACY_REQUIRED) => self.presence = Presence::Required,
            (ENUM_TYPE, _) => self.is_closed = value == CLOSED,
            (REPEATED_FIELD_ENCODING, _) => self.is_expanded = value == EXPANDED,
            (MESSAGE_ENCODING, _) => self.is_delimited = value == DELIMITED,
            _ => {}
        }
    }
}

/// Pairs the items of the repeated field `number` with their encoded form.
fn beside<'a, T>(items: &'a mut [T], parent: &'a [u8], number: u32) -> Result<Vec<(&'a mut T, &'a [u8])>> {
    Ok(items.iter_mut().zip(values(parent, number)?).collect())
}

/// The values of the length-delimited field `wanted` in an encoded message.
fn values(mut message: &[u8], wanted: u32) -> Result<Vec<&[u8]>> {
    let mut values = Vec::new();
    while !message.is_empty() {
        let (number, wire_type) = decode_key(&mut message).map_err(invalid)?;
        let mut value = message;
        skip_field(wire_type, number, &mut message, DecodeContext::default()).map_err(invalid)?;
        if number == wanted && wire_type == WireType::LengthDelimited {
            decode_varint(&mut value).map_err(invalid)?;
            values.extend(value.get(..value.len() - message.len()));
        }
    }
    Ok(values)
}
