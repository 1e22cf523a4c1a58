//! Protobuf schemas, given as `.proto` text or as a base64 `FileDescriptorProto`.
//!
//! A schema is held in two forms. The *source* is the descriptor as `protox` parses it: type names are as written and
//! options are uninterpreted, so it can be printed even if an option is not defined anywhere. The *linked* descriptor
//! has resolved types and only the options that affect the wire format. A base64 descriptor is printed and then parsed
//! like any other text, so both inputs pass the same checks.

mod builtin;
mod canonical;
mod compatibility;
mod decode;
mod editions;
mod encode;
mod floats;
mod indexes;
mod irregular;
mod link;
mod literal;
mod memory;
mod options;
mod parse;
mod print;
mod symbols;
#[cfg(test)]
mod tests;
mod wire_text;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::FileDescriptor;
use prost_reflect::prost_types::FileDescriptorProto;
use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::{Comparison, DecodedRecord, Language, Spelling};
use canonical::Form;
pub(super) use memory::memory;
use options::Kept;
pub(super) use parse::is_well_formed;
use symbols::Symbols;
pub use wire_text::repair_wire_literals;

/// Maximum length of a fully qualified name.
const NAME_BYTES_MAX: usize = 512;
/// The file name in a serialized descriptor. Clients replace it with the name of the reference.
const SERIALIZED_NAME: &str = "default";

type Result<T> = std::result::Result<T, SchemaError>;

#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    text: String,
    source: Box<FileDescriptorProto>,
    linked: FileDescriptor,
    /// Whether the schema was given as a descriptor.
    pub(super) is_compiled: bool,
}

impl ProtobufSchema {
    pub(super) fn message_name(&self, mut payload: &[u8]) -> Option<String> {
        indexes::read(&self.linked, &mut payload).ok().map(|message| message.full_name().to_owned())
    }

    fn print_as(&self, form: Form, kept: Kept) -> Result<String> {
        let symbols = Symbols::new(self.linked.parent_pool());
        let mut file = options::normalize(&self.source, &symbols, kept)?;
        canonical::rewrite(&mut file, &self.linked, form);
        print::file(&file)
    }

    fn serialize(&self) -> Result<String> {
        let mut file = FileDescriptorProto { name: Some(SERIALIZED_NAME.to_owned()), ..(*self.source).clone() };
        canonical::rewrite(&mut file, &self.linked, Form::Serialized);
        let symbols = Symbols::new(self.linked.parent_pool());
        let encoded = options::serialize(&file, &symbols)?;
        Ok(BASE64_STANDARD.encode(encoded))
    }
}

impl Language for ProtobufSchema {
    fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self> {
        let input = parse::input(text)?;
        let is_compiled = input.encoded.is_some();
        let form = if is_compiled { Form::Decompiled } else { Form::Stored };
        let (mut source, linked) = link::link(input, dependencies)?;
        canonical::rewrite(&mut source, &linked, form);
        Ok(Self { text: print::file(&source)?, source: Box::new(source), linked, is_compiled })
    }

    fn text(&self) -> String {
        self.text.clone()
    }

    fn normalized_text(&self) -> String {
        self.identity(Spelling::Normalized)
    }

    fn identity(&self, spelling: Spelling) -> String {
        let printed = match spelling {
            Spelling::Stored => return self.text(),
            Spelling::Compiled => self.print_as(Form::Qualified, Kept::Defined),
            Spelling::Stripped => self.print_as(Form::Qualified, Kept::Standard),
            Spelling::Normalized => self.print_as(Form::Normalized, Kept::All),
            Spelling::Reprinted => self.print_as(Form::Reprinted, Kept::Defined),
        };
        // Qualified names and merged options can exceed a limit that the stored form meets.
        printed.unwrap_or_else(|_| self.text())
    }

    fn has_field(&self, name: &str) -> bool {
        self.linked.messages().any(|message| message.get_field_by_name(name).is_some())
    }

    fn formatted(&self, format: &str) -> Option<String> {
        if format.eq_ignore_ascii_case("serialized") { self.serialize().ok() } else { None }
    }

    /// The work is linear in the size of the schemas, so it is not counted.
    fn compare(&self, writer: &Self, _: &mut Comparison) -> Vec<String> {
        compatibility::check(&self.linked, &writer.linked)
    }

    fn decode_within(&self, mut payload: &[u8], bytes_max: usize) -> Result<DecodedRecord> {
        let message = indexes::read(&self.linked, &mut payload)?;
        decode::to_json(&message, payload, bytes_max)
    }

    fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>> {
        let message = indexes::find(&self.linked, message)?;
        let payload = encode::from_json(&message, json)?;
        Ok([indexes::write(&message), payload].concat())
    }
}

fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(SchemaError(message.into()))
}

/// The fully qualified name of `name` in `scope`.
fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The default JSON name of a field.
fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    first + &words.map(capitalize).collect::<String>()
}

/// The name of the message that `protoc` generates for the entries of a map field.
fn map_entry_name(field: &str) -> String {
    capitalize(&camel_case(field)) + "Entry"
}

fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    let Some(first) = letters.next() else { return String::new() };
    format!("{}{}", first.to_ascii_uppercase(), letters.as_str())
}
