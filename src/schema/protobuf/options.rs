//! Converts options between their source form and their binary form in a descriptor.
//!
//! The structs of `prost-types` drop custom options, so the conversions work on a descriptor as a dynamic message.

use std::collections::BTreeMap;

use prost_reflect::prost::Message;
use prost_reflect::prost_types::uninterpreted_option::NamePart;
use prost_reflect::prost_types::{FileDescriptorProto, MessageOptions, OneofOptions, UninterpretedOption};
use prost_reflect::{DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage, Value};
use streamkeeper_base::types::CollectMap;

use super::literal::{self, OPTION_DEPTH_MAX};
use super::print::{TEXT_BYTES_MAX, too_large};
use super::symbols::Symbols;
use super::{NAME_BYTES_MAX, Result, SchemaError, fail, join};

/// The number of the field `uninterpreted_option` in all kinds of options.
const UNINTERPRETED: u32 = 999;

/// Decodes a descriptor and converts its options to source form. Options that `symbols` does not define are dropped,
/// and so are the features of editions, which `editions` reads from the bytes.
pub(super) fn deserialize(encoded: &[u8], symbols: &Symbols) -> Result<FileDescriptorProto> {
    let mut file = DynamicMessage::decode(FileDescriptorProto::default().descriptor(), encoded).map_err(invalid)?;
    let mut printer = Printer { symbols, bytes: 0 };
    visit(&mut file, "", symbols, &mut |scope, options| {
        let mut all = printer.options(scope, options)?;
        all.retain(|option| literal::option_name(option) != "features");
        Ok(source_form(all))
    })?;
    file.transcode_to().map_err(invalid)
}

/// Encodes a file with its options in binary form. Options that `symbols` does not define are dropped.
pub(super) fn serialize(file: &FileDescriptorProto, symbols: &Symbols) -> Result<Vec<u8>> {
    let mut file = file.transcode_to_dynamic();
    visit(&mut file, "", symbols, &mut |scope, options| {
        let (defined, _) = interpret(scope, options, symbols)?;
        Ok(defined.encode_to_vec())
    })?;
    Ok(file.encode_to_vec())
}

/// Which options a normalized file has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kept {
    All,
    /// Those that an import defines, if their value matches the definition.
    Defined,
    /// Those of them that Protobuf or Confluent defines.
    Standard,
}

/// Sorts the options of all declarations and gives each value one spelling.
pub(super) fn normalize(file: &FileDescriptorProto, symbols: &Symbols, kept: Kept) -> Result<FileDescriptorProto> {
    let mut file = file.transcode_to_dynamic();
    let mut printer = Printer { symbols, bytes: 0 };
    visit(&mut file, "", symbols, &mut |scope, options| {
        let (defined, mut all) = interpret(scope, options, symbols)?;
        if kept != Kept::All {
            all.clear();
        }
        all.extend(printer.options(scope, &defined)?);
        if kept == Kept::Standard {
            all.retain(|option| {
                option.name.first().is_none_or(|name| {
                    !name.is_extension || name.name_part.trim_start_matches('.').starts_with("confluent.")
                })
            });
        }
        all.sort_by_cached_key(literal::option_name);
        Ok(source_form(all))
    })?;
    file.transcode_to().map_err(invalid)
}

/// The value that `interpret` gives the boolean option `name`, which is in source form.
pub(super) fn flag(options: &[UninterpretedOption], name: &str) -> Option<bool> {
    let mut options = options.iter().rev().filter(|option| literal::option_name(option) == name);
    options.find_map(|option| match literal::option_value(option).ok()?.as_str() {
        "true" | "True" | "t" | "1" => Some(true),
        "false" | "False" | "f" | "0" => Some(false),
        _ => None,
    })
}

pub(super) fn is_map_entry(options: Option<&MessageOptions>) -> bool {
    options.is_some_and(|options| options.map_entry() || flag(&options.uninterpreted_option, "map_entry") == Some(true))
}

pub(super) fn invalid(error: impl std::fmt::Display) -> SchemaError {
    SchemaError(format!("the descriptor is invalid: {error}"))
}

/// Encodes options of any kind. `OneofOptions` has only the field that all kinds share.
fn source_form(uninterpreted_option: Vec<UninterpretedOption>) -> Vec<u8> {
    OneofOptions { uninterpreted_option }.encode_to_vec()
}

fn uninterpreted(options: &DynamicMessage) -> Result<Vec<UninterpretedOption>> {
    Ok(options.transcode_to::<OneofOptions>().map_err(invalid)?.uninterpreted_option)
}

type Convert<'a> = dyn FnMut(&str, &DynamicMessage) -> Result<Vec<u8>> + 'a;

/// Replaces the options of `declaration` and of all declarations in it. `convert` takes a declaration's scope and
/// options, and returns the new options as bytes.
fn visit(declaration: &mut DynamicMessage, outer: &str, symbols: &Symbols, convert: &mut Convert<'_>) -> Result<()> {
    let name = declaration.get_field_by_name("package").or_else(|| declaration.get_field_by_name("name"));
    let scope = name.as_deref().and_then(Value::as_str).map_or_else(|| outer.to_owned(), |name| join(outer, name));
    if scope.len() > NAME_BYTES_MAX {
        return fail(format!("a name in \"{outer}\" is longer than {NAME_BYTES_MAX} bytes"));
    }
    for (field, value) in declaration.fields_mut() {
        match value {
            Value::Message(options) if field.name() == "options" => {
                let standard = options.descriptor();
                let extended = symbols.pool.get_message_by_name(standard.full_name()).unwrap_or(standard.clone());
                let decoded = DynamicMessage::decode(extended, options.encode_to_vec().as_slice()).map_err(invalid)?;
                let converted = convert(&scope, &decoded)?;
                *options = DynamicMessage::decode(standard, converted.as_slice()).map_err(invalid)?;
            }
            Value::List(children) => {
                for child in children.iter_mut().filter_map(Value::as_message_mut) {
                    visit(child, &scope, symbols, convert)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Returns the options in binary form, and those that are not defined or do not match their definition.
fn interpret(
    scope: &str,
    options: &DynamicMessage,
    symbols: &Symbols,
) -> Result<(DynamicMessage, Vec<UninterpretedOption>)> {
    let mut defined = options.clone();
    defined.clear_field_by_number(UNINTERPRETED);
    let mut undefined = Vec::new();
    for option in uninterpreted(options)? {
        let is_defined = match interpret_one(scope, &option, options.descriptor(), symbols) {
            Some(value) => defined.merge(value.encode_to_vec().as_slice()).is_ok(),
            None => false,
        };
        if !is_defined {
            undefined.push(option);
        }
    }
    Ok((defined, undefined))
}

/// Reads `(a).b = 1` as `[a] { b: 1 }` in the text format.
fn interpret_one(
    scope: &str,
    option: &UninterpretedOption,
    kind: MessageDescriptor,
    symbols: &Symbols,
) -> Option<DynamicMessage> {
    let depth = option.name.len().checked_sub(1)?;
    if depth >= OPTION_DEPTH_MAX {
        return None;
    }
    let mut names = Vec::new();
    for NamePart { name_part, is_extension } in &option.name {
        if *is_extension {
            let extension = symbols.extension(scope, name_part)?;
            names.push(extension.json_name().to_owned());
        } else {
            names.push(name_part.clone());
        }
    }

    let path = names.join(" { ");
    let value = literal::option_value(option).ok()?;
    let text = format!("{path}: {value}{}", " }".repeat(depth));
    DynamicMessage::parse_text_format(kind, &text).ok().filter(|value| !value.has_field_by_number(UNINTERPRETED))
}

/// Converts binary options to source form. The text format printer of `prost-reflect` is of no use here: it orders
/// maps randomly and expands nested `Any` values without limit.
struct Printer<'a> {
    symbols: &'a Symbols,
    /// The size of the names and values so far. One byte of input can stand for a long name.
    bytes: usize,
}

impl Printer<'_> {
    fn options(&mut self, scope: &str, options: &DynamicMessage) -> Result<Vec<UninterpretedOption>> {
        let mut printed = uninterpreted(options)?;
        for (field, value) in options.fields().filter(|(field, _)| field.number() != UNINTERPRETED) {
            let name = NamePart { name_part: field.name().to_owned(), is_extension: false };
            self.option(&name, &field.kind(), value, &mut printed)?;
        }
        for (field, value) in options.extensions() {
            let name = NamePart { name_part: self.symbols.full_name(scope, field.full_name()), is_extension: true };
            self.option(&name, &field.kind(), value, &mut printed)?;
        }
        Ok(printed)
    }

    /// Adds an option to `printed`, once for each of its values.
    fn option(
        &mut self,
        name: &NamePart,
        kind: &Kind,
        value: &Value,
        printed: &mut Vec<UninterpretedOption>,
    ) -> Result<()> {
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            let name = NamePart { name_part: self.count(name.name_part.clone())?, is_extension: name.is_extension };
            let mut option = UninterpretedOption { name: vec![name], ..UninterpretedOption::default() };
            match item {
                Value::Message(message) => option.aggregate_value = Some(self.fields(message)?),
                // An identifier is printed verbatim, so `identifier_value` can carry any literal.
                _ => option.identifier_value = Some(self.value(item, kind)?),
            }
            printed.push(option);
        }
        Ok(())
    }

    fn count(&mut self, text: String) -> Result<String> {
        self.bytes += text.len();
        if self.bytes > TEXT_BYTES_MAX { too_large() } else { Ok(text) }
    }

    /// The fields of a message, with spaces between all tokens.
    fn fields(&mut self, message: &DynamicMessage) -> Result<String> {
        let mut tokens = Vec::new();
        for (field, value) in message.fields() {
            let name = match field.kind() {
                Kind::Message(group) if field.is_group() => group.name().to_owned(),
                _ => field.name().to_owned(),
            };
            tokens.extend([self.count(name)?, self.value(value, &field.kind())?]);
        }
        for (field, value) in message.extensions() {
            let name = format!("[ {} ]", field.full_name());
            tokens.extend([self.count(name)?, self.value(value, &field.kind())?]);
        }
        Ok(tokens.join(" "))
    }

    fn value(&mut self, value: &Value, kind: &Kind) -> Result<String> {
        let text = match value {
            Value::Bool(value) => value.to_string(),
            Value::I32(value) => value.to_string(),
            Value::I64(value) => value.to_string(),
            Value::U32(value) => value.to_string(),
            Value::U64(value) => value.to_string(),
            Value::F32(value) => literal::float(value.to_string().parse().unwrap_or(f64::NAN)),
            Value::F64(value) => literal::float(*value),
            Value::String(value) => literal::quote(value.as_bytes()),
            Value::Bytes(value) => literal::quote(value),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|enumeration| enumeration.get_value(*number)) {
                Some(value) => value.name().to_owned(),
                None => number.to_string(),
            },
            Value::Message(message) => return Ok(format!("{{ {} }}", self.fields(message)?)),
            Value::List(items) => {
                let items: Result<Vec<_>> = items.iter().map(|item| self.value(item, kind)).collect();
                return Ok(format!("[ {} ]", items?.join(" , ")));
            }
            Value::Map(entries) => return self.map(&entries.iter().collect_map(), kind),
        };
        self.count(text)
    }

    fn map(&mut self, entries: &BTreeMap<&MapKey, &Value>, entry: &Kind) -> Result<String> {
        let kind = entry.as_message().map_or(Kind::Bytes, |entry| entry.map_entry_value_field().kind());
        let mut items = Vec::new();
        for (&key, value) in entries {
            let key = self.value(&key.clone().into(), &kind)?;
            let value = self.value(value, &kind)?;
            items.push(format!("{{ key {key} value {value} }}"));
        }
        Ok(format!("[ {} ]", items.join(" ")))
    }
}
