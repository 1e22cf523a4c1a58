//! Rewrites the source of a file, so that different spellings of one schema print alike.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::FileDescriptor;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    MessageOptions,
};
use streamkeeper_base::types::CollectMap;

use super::symbols::Symbols;
use super::{camel_case, join, literal, map_entry_name, options};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Type names with a leading dot, which tools generate, become the names that people write. Others stay.
    Stored,
    /// The stored form of a binary descriptor, in which all map entries become `map<K, V>`.
    Decompiled,
    /// Type names are fully qualified.
    Qualified,
    /// Like `Qualified`, and declarations whose order has no meaning are sorted.
    Normalized,
    /// Like `Normalized`, and the messages of map fields and groups come after the other nested messages. Java's
    /// clients print all fields before the nested messages, which changes the position of those messages.
    Reprinted,
    /// Type names are fully qualified, and fields have all that `protoc` puts into a descriptor.
    Serialized,
}

impl Form {
    fn is_sorted(self) -> bool {
        matches!(self, Self::Normalized | Self::Reprinted)
    }
}

/// `file` must have the declarations of `linked`, in the same order.
pub(super) fn rewrite(file: &mut FileDescriptorProto, linked: &FileDescriptor, form: Form) {
    let rewriter = Rewriter { symbols: Symbols::new(linked.parent_pool()), file: linked, form };
    let package = linked.package_name();
    let linked = linked.file_descriptor_proto();
    for (message, linked) in file.message_type.iter_mut().zip(&linked.message_type) {
        rewriter.message(package, message, linked);
    }
    rewriter.fields(package, &mut file.extension, &linked.extension);
    for (service, linked) in file.service.iter_mut().zip(&linked.service) {
        let scope = join(package, linked.name());
        for (method, linked) in service.method.iter_mut().zip(&linked.method) {
            rewriter.name(&scope, &mut method.input_type, linked.input_type());
            rewriter.name(&scope, &mut method.output_type, linked.output_type());
        }
    }
    if form.is_sorted() {
        sort_imports(file);
        sort_fields(&mut file.extension);
        file.enum_type.iter_mut().for_each(sort_enum);
    }
}

struct Rewriter<'a> {
    symbols: Symbols,
    file: &'a FileDescriptor,
    form: Form,
}

impl Rewriter<'_> {
    fn name(&self, scope: &str, name: &mut Option<String>, qualified: &str) {
        let Some(name) = name else { return };
        if !matches!(self.form, Form::Stored | Form::Decompiled) {
            qualified.clone_into(name);
        } else if let Some(target) = name.strip_prefix('.') {
            *name = self.symbols.type_name(self.file, scope, target);
        }
    }

    fn fields(&self, scope: &str, fields: &mut [FieldDescriptorProto], linked: &[FieldDescriptorProto]) {
        for (field, linked) in fields.iter_mut().zip(linked) {
            self.name(scope, &mut field.type_name, linked.type_name());
            self.name(scope, &mut field.extendee, linked.extendee());
            if self.form == Form::Serialized {
                field.r#type = linked.r#type;
                field.json_name = Some(field.json_name.take().unwrap_or_else(|| camel_case(field.name())));
                if linked.r#type() == Type::Bytes
                    && let Some(default) = &mut field.default_value
                {
                    *default = literal::escape(&literal::unescape(default));
                }
            }
        }
    }

    fn message(&self, scope: &str, message: &mut DescriptorProto, linked: &DescriptorProto) {
        let scope = join(scope, linked.name());
        self.fields(&scope, &mut message.field, &linked.field);
        self.fields(&scope, &mut message.extension, &linked.extension);
        for (nested, linked) in message.nested_type.iter_mut().zip(&linked.nested_type) {
            self.message(&scope, nested, linked);
        }
        if self.form != Form::Serialized {
            self.restore_maps(&scope, message, linked);
        }
        if self.form == Form::Reprinted {
            move_implicit_messages(message);
        }
        if self.form.is_sorted() {
            sort_fields(&mut message.field);
            sort_fields(&mut message.extension);
            message.reserved_range.sort_by_key(|range| range.start);
            message.extension_range.sort_by_key(|range| range.start);
            message.reserved_name.sort();
            message.enum_type.iter_mut().for_each(sort_enum);
        }
    }

    /// Marks map entries that are written out as messages, so that they print as `map<K, V>`.
    ///
    /// In a schema that was sent as text, an entry stays written out if another nested message follows it. Clients
    /// compute a message's index by counting the messages in the text. Without the entry, consumers would compute a
    /// different index for the following message than producers do.
    fn restore_maps(&self, scope: &str, message: &mut DescriptorProto, linked: &DescriptorProto) {
        let mut entries = BTreeMap::new();
        for nested in message.nested_type.iter_mut().rev() {
            let is_entry = options::is_map_entry(nested.options.as_ref());
            if !is_entry && self.form == Form::Stored {
                break;
            }
            if is_entry && is_plain(nested) {
                entries.insert(nested.name().to_owned(), nested);
            }
        }

        for (field, linked) in message.field.iter_mut().zip(&linked.field) {
            let name = map_entry_name(field.name());
            if field.label() == Label::Repeated
                && linked.type_name().strip_prefix('.') == Some(&join(scope, &name))
                && let Some(entry) = entries.remove(&name)
            {
                entry.options = Some(MessageOptions { map_entry: Some(true), ..MessageOptions::default() });
                field.type_name = Some(name);
            }
        }
    }
}

/// Whether `map<K, V>` says everything about a map entry.
fn is_plain(entry: &DescriptorProto) -> bool {
    let is_plain_field = |(field, name): (&FieldDescriptorProto, &str)| {
        field.name() == name
            && field.json_name.as_ref().is_none_or(|json_name| json_name == name)
            && field.options.is_none()
            && field.default_value.is_none()
    };
    let bare = DescriptorProto {
        name: entry.name.clone(),
        field: entry.field.clone(),
        options: entry.options.clone(),
        ..DescriptorProto::default()
    };
    *entry == bare
        && entry.options.as_ref().is_some_and(|options| options.uninterpreted_option.len() <= 1)
        && entry.field.is_sorted_by_key(FieldDescriptorProto::number)
        && entry.field.iter().zip(["key", "value"]).all(is_plain_field)
}

/// Moves the messages of map fields and groups to the end.
fn move_implicit_messages(message: &mut DescriptorProto) {
    let groups = message.field.iter().chain(&message.extension).filter(|field| field.r#type() == Type::Group);
    let groups: BTreeSet<_> = groups.filter_map(|field| field.type_name().rsplit('.').next()).collect();
    message.nested_type.sort_by_cached_key(|nested| {
        let is_implicit = options::is_map_entry(nested.options.as_ref()) || groups.contains(nested.name());
        // `None` sorts first, so the explicit messages stay in front and keep their order.
        is_implicit.then(|| nested.name().to_owned())
    });
}

fn sort_fields(fields: &mut [FieldDescriptorProto]) {
    fields.sort_by(|a, b| (&a.extendee, a.number).cmp(&(&b.extendee, b.number)));
}

fn sort_enum(enumeration: &mut EnumDescriptorProto) {
    // The first value is the default, so it must stay first.
    if let Some((_, others)) = enumeration.value.split_first_mut() {
        others.sort_by_key(EnumValueDescriptorProto::number);
    }
    enumeration.reserved_range.sort_by_key(|range| range.start);
    enumeration.reserved_name.sort();
}

fn sort_imports(file: &mut FileDescriptorProto) {
    let mut imports: Vec<_> = file.dependency.drain(..).zip(0..).collect();
    imports.sort();
    let new_index_by_old: BTreeMap<i32, i32> = imports.iter().map(|&(_, old)| old).zip(0..).collect_map();
    for index in file.public_dependency.iter_mut().chain(&mut file.weak_dependency) {
        *index = new_index_by_old.get(index).copied().unwrap_or(*index);
    }
    file.dependency = imports.into_iter().map(|(name, _)| name).collect();
}
