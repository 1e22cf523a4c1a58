//! The rules by which one Protobuf schema can read the records of another.

use std::collections::{BTreeSet, VecDeque};

use prost_reflect::{Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax};
use streamkeeper_base::types::CollectMap;

use crate::INCOMPATIBILITIES_MAX;

const REPEATED: &str = "repeated";

/// Compares all messages of the writer's file, and the imported messages that their fields use.
pub(super) fn check(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<String> {
    let mut check = Check { reader, writer, pending: VecDeque::new(), seen: BTreeSet::new(), reasons: Vec::new() };
    let reader_package = reader.package_name();
    let writer_package = writer.package_name();
    if reader_package != writer_package {
        check.report(format!(
            "PACKAGE_CHANGED: the package is {reader_package:?} in the reader and {writer_package:?} in the writer"
        ));
    }

    for message in writer.parent_pool().all_messages() {
        if message.parent_file() != *writer || message.is_map_entry() {
            continue;
        }
        match reader.parent_pool().get_message_by_name(&check.name_in_reader(&message)) {
            Some(found) if found.parent_file() == *reader => check.enqueue(found, message),
            _ => check.report(format!("MESSAGE_REMOVED: the reader lacks the message {}", message.full_name())),
        }
    }
    while let Some((reader, writer)) = check.pending.pop_front() {
        check.fields(&reader, &writer);
        check.oneofs(&reader, &writer);
    }
    check.reasons
}

struct Check<'a> {
    reader: &'a FileDescriptor,
    writer: &'a FileDescriptor,
    /// Pairs of the reader's and the writer's message that remain to be compared.
    pending: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    seen: BTreeSet<String>,
    reasons: Vec<String>,
}

impl Check<'_> {
    fn report(&mut self, reason: String) {
        if self.reasons.len() < INCOMPATIBILITIES_MAX {
            self.reasons.push(reason);
        }
    }

    fn enqueue(&mut self, reader: MessageDescriptor, writer: MessageDescriptor) {
        let is_new = self.seen.insert(writer.full_name().to_owned());
        if is_new {
            self.pending.push_back((reader, writer));
        }
    }

    /// The name that a message of the writer has in the reader. A changed package is reported once, not per message.
    fn name_in_reader(&self, message: &MessageDescriptor) -> String {
        match message.full_name().strip_prefix(self.writer.package_name()) {
            Some(name) if message.parent_file() == *self.writer => {
                super::join(self.reader.package_name(), name.trim_start_matches('.'))
            }
            _ => message.full_name().to_owned(),
        }
    }

    fn fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for written in writer.fields() {
            match reader.get_field(written.number()) {
                Some(read) => self.field(&read, &written),
                None if written.is_required() => {
                    self.report(format!(
                        "REQUIRED_FIELD_REMOVED: the reader lacks the required {}",
                        describe(&written)
                    ));
                }
                None => {}
            }
        }
        for read in reader.fields().filter(|field| field.is_required() && writer.get_field(field.number()).is_none()) {
            self.report(format!("REQUIRED_FIELD_ADDED: the writer lacks the required {}", describe(&read)));
        }
    }

    fn field(&mut self, read: &FieldDescriptor, written: &FieldDescriptor) {
        if let Some(kind) = self.type_change(read, written) {
            self.report_change(kind, read, &type_name(read), &type_name(written));
            return;
        }
        let is_numeric = !matches!(read.kind(), Kind::String | Kind::Bytes | Kind::Message(_));
        let labels = match (label(read), label(written)) {
            // A singular field cannot read packed values, and keeps only the last of other values.
            (None, Some(REPEATED)) => Some(("singular", REPEATED)),
            (read, written) => read.zip(written).filter(|(read, written)| read != written),
        };
        if is_numeric && let Some((read_label, written_label)) = labels {
            self.report_change("FIELD_NUMERIC_LABEL_CHANGED", read, read_label, written_label);
        }
    }

    fn report_change(&mut self, kind: &str, field: &FieldDescriptor, new: &str, old: &str) {
        self.report(format!("{kind}: the {} is {new} in the reader and {old} in the writer", describe(field)));
    }

    fn type_change(&mut self, read: &FieldDescriptor, written: &FieldDescriptor) -> Option<&'static str> {
        if let Some((read_key, read_value)) = key_and_value(read)
            && let Some((written_key, written_value)) = key_and_value(written)
        {
            return self.type_change(&read_key, &written_key).or_else(|| self.type_change(&read_value, &written_value));
        }
        match (read.kind(), written.kind()) {
            _ if read.is_map() != written.is_map() || read.is_group() != written.is_group() => {
                Some("FIELD_KIND_CHANGED")
            }
            (Kind::Message(read), Kind::Message(written)) if read.full_name() == self.name_in_reader(&written) => {
                self.enqueue(read, written);
                None
            }
            (Kind::Message(_), Kind::Message(_)) => Some("FIELD_NAMED_TYPE_CHANGED"),
            (Kind::Message(_), _) | (_, Kind::Message(_)) => Some("FIELD_KIND_CHANGED"),
            (read, written) => {
                if family(read) == family(written) {
                    None
                } else {
                    Some("FIELD_SCALAR_KIND_CHANGED")
                }
            }
        }
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let written_oneofs = oneofs(writer).map(|oneof| (oneof.name().to_owned(), oneof)).collect_map();
        for oneof in oneofs(reader) {
            let is_member = |field: &FieldDescriptor| oneof_of(field).is_some_and(|other| other.name() == oneof.name());
            let name = oneof.name();
            let moved = oneof.fields().filter_map(|field| writer.get_field(field.number()));
            let moved: Vec<_> = moved.filter(|field| !is_member(field)).collect();
            if let Some(written) = written_oneofs.get(name) {
                let is_kept =
                    |field: &FieldDescriptor| reader.get_field(field.number()).as_ref().is_some_and(is_member);
                for field in written.fields().filter(|field| !is_kept(field)) {
                    self.report(format!(
                        "ONEOF_FIELD_REMOVED: the reader's oneof {name} lacks the {}",
                        describe(&field)
                    ));
                }
                for field in &moved {
                    let field = describe(field);
                    self.report(format!(
                        "FIELD_MOVED_TO_EXISTING_ONEOF: the {field} is in oneof {name} only in the reader"
                    ));
                }
            } else if let Some((first, second)) = independent_pair(&moved) {
                let first = describe(first);
                let second = describe(second);
                self.report(format!(
                    "MULTIPLE_FIELDS_MOVED_TO_ONEOF: the {first} and the {second} are in oneof {name} \
                     only in the reader"
                ));
            }
        }
    }
}

/// Two fields that can both be set. Fields that already exclude each other can move together, as in a renamed oneof.
fn independent_pair(fields: &[FieldDescriptor]) -> Option<(&FieldDescriptor, &FieldDescriptor)> {
    let (first, others) = fields.split_first()?;
    let oneof = oneof_of(first);
    // A field outside a oneof is independent of every other field.
    let second = others.iter().find(|other| oneof.is_none() || oneof_of(other) != oneof)?;
    Some((first, second))
}

fn oneofs(message: &MessageDescriptor) -> impl Iterator<Item = OneofDescriptor> {
    message.oneofs().filter(|oneof| !oneof.is_synthetic())
}

fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
}

fn key_and_value(field: &FieldDescriptor) -> Option<(FieldDescriptor, FieldDescriptor)> {
    if !field.is_map() {
        return None;
    }
    let kind = field.kind();
    let entry = kind.as_message()?;
    Some((entry.map_entry_key_field(), entry.map_entry_value_field()))
}

/// The label that is written before the field, if any.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_labeled = field.field_descriptor_proto().proto3_optional()
        || (field.parent_file().syntax() == Syntax::Proto2 && field.containing_oneof().is_none());
    match field.cardinality() {
        Cardinality::Repeated => Some(REPEATED),
        Cardinality::Required => Some("required"),
        Cardinality::Optional => is_labeled.then_some("optional"),
    }
}

/// One type that stands for all types with the same encoding.
fn family(kind: Kind) -> Kind {
    match kind {
        Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int32,
        Kind::Sint64 => Kind::Sint32,
        Kind::Bytes => Kind::String,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        other => other,
    }
}

fn describe(field: &FieldDescriptor) -> String {
    format!("field {} = {}", field.full_name(), field.number())
}

fn type_name(field: &FieldDescriptor) -> String {
    match key_and_value(field) {
        Some((key, value)) => format!("map<{:?}, {:?}>", key.kind(), value.kind()),
        None if field.is_group() => format!("group {:?}", field.kind()),
        None => format!("{:?}", field.kind()),
    }
}
