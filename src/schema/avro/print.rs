//! Prints a schema exactly like `Schema.toString()` in Java's Avro library. A named type is defined at its first use.

use std::collections::BTreeSet;

use super::AvroSchema;
use super::error::Quoted;
use super::json::push_string;
use super::model::{Body, Definition, DefinitionId, Field, Name, Primitive, Type};
use crate::schema::{DEPTH_MAX, SchemaError, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Types from dependencies are printed as names.
    Stored,
    /// Like `Stored`, with sorted aliases, properties and keys in values.
    Normalized,
    /// Types from dependencies are written out.
    Resolved,
}

pub(super) fn print(schema: &AvroSchema, style: Style) -> String {
    Printer::run(schema, style).out
}

/// Checks that the printed schema can be parsed again. That is not a given, because printing moves definitions.
pub(super) fn check(schema: &AvroSchema) -> Result<(), SchemaError> {
    Printer::run(schema, Style::Resolved).error.map_or(Ok(()), Err)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Pending,
    Started,
    Done,
}

struct Printer<'a> {
    schema: &'a AvroSchema,
    style: Style,
    /// One entry per definition.
    progress: Vec<Progress>,
    out: String,
    depth: usize,
    error: Option<SchemaError>,
}

impl<'a> Printer<'a> {
    fn run(schema: &'a AvroSchema, style: Style) -> Self {
        let mut progress = vec![Progress::Done; if style == Style::Resolved { 0 } else { schema.imported }];
        progress.resize(schema.definitions.len(), Progress::Pending);
        let mut printer = Self { schema, style, progress, out: String::new(), depth: 0, error: None };
        printer.any_type(&schema.root, "");
        printer
    }

    fn any_type(&mut self, of: &Type, namespace: &str) {
        match of {
            Type::Primitive(primitive, _, properties) if properties.is_empty() => self.string(primitive.name()),
            Type::Primitive(_, _, properties) | Type::Array(_, properties) | Type::Map(_, properties) => {
                let keyword = self.schema.type_name(of);
                self.nested('{', '}', |printer| {
                    printer.key("type").string(keyword);
                    match of {
                        Type::Array(items, _) => printer.key("items").any_type(items, namespace),
                        Type::Map(values, _) => printer.key("values").any_type(values, namespace),
                        _ => {}
                    }
                    printer.properties(properties);
                });
            }
            Type::Union(branches) => self.array(branches, |printer, branch| printer.any_type(branch, namespace)),
            Type::Named(id) => self.named(*id, namespace),
        }
    }

    fn named(&mut self, id: DefinitionId, namespace: &str) {
        let definition = self.schema.definition(id);
        let name = &definition.name;
        let progress = self.progress.get(id).copied();
        if progress == Some(Progress::Pending) {
            self.set_progress(id, Progress::Started);
            self.nested('{', '}', |printer| printer.definition(definition, namespace));
            self.set_progress(id, Progress::Done);
            return;
        }
        let is_own_and_open = progress == Some(Progress::Started) && id >= self.schema.imported;
        if is_own_and_open && name.namespace().is_empty() && !namespace.is_empty() {
            self.error = Some(SchemaError(format!(
                "the recursive type {} needs a namespace, because it is used in the namespace {}",
                Quoted(name.full()),
                Quoted(namespace)
            )));
        }
        self.string(relative_name(name, namespace));
    }

    fn set_progress(&mut self, id: DefinitionId, progress: Progress) {
        if let Some(entry) = self.progress.get_mut(id) {
            *entry = progress;
        }
    }

    fn definition(&mut self, definition: &Definition, outer_namespace: &str) {
        let namespace = definition.name.namespace();
        self.key("type").string(definition.keyword());
        self.key("name").string(definition.name.simple());
        self.optional("namespace", Some(namespace).filter(|namespace| *namespace != outer_namespace));
        self.optional("doc", definition.doc.as_deref());
        match &definition.body {
            Body::Record { fields, .. } => self.key("fields").array(fields, |printer, field| {
                printer.nested('{', '}', |printer| printer.field(field, namespace));
            }),
            Body::Enum { symbols, default } => {
                self.key("symbols").array(symbols, |printer, symbol| printer.string(symbol));
                self.optional("default", default.as_deref());
            }
            Body::Fixed { size, .. } => self.key("size").literal(&size.to_string()),
        }
        self.properties(&definition.properties);
        self.aliases(definition.aliases.iter().map(|alias| relative_name(alias, namespace)).collect());
    }

    fn field(&mut self, field: &Field, namespace: &str) {
        self.key("name").string(&field.name);
        self.key("type").any_type(&field.of, namespace);
        self.optional("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            self.key("default").value(default);
        }
        self.optional("order", field.order);
        self.aliases(field.aliases.iter().map(|alias| &**alias).collect());
        self.properties(&field.properties);
    }

    fn aliases(&mut self, mut aliases: Vec<&str>) {
        // An alias without a namespace prints like one in the type's own namespace.
        let mut seen = BTreeSet::new();
        aliases.retain(|alias| seen.insert(*alias));
        if self.style == Style::Normalized {
            aliases.sort_unstable();
        }
        if !aliases.is_empty() {
            self.key("aliases").array(&aliases, |printer, alias| printer.string(alias));
        }
    }

    fn properties(&mut self, members: &[(String, Value)]) {
        let mut members: Vec<_> = members.iter().collect();
        if self.style == Style::Normalized {
            members.sort_by_key(|(key, _)| key);
        }
        for (key, value) in members {
            self.key(key).value(value);
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.string(text),
            Value::Array(items) => self.array(items, Self::value),
            Value::Object(members) => self.nested('{', '}', |printer| printer.properties(members)),
            Value::Null | Value::Bool(_) | Value::Number(_) => self.literal(&value.to_string()),
        }
    }

    fn optional(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.key(key).string(text);
        }
    }

    fn array<T>(&mut self, items: &[T], print: impl Fn(&mut Self, &T)) {
        self.nested('[', ']', |printer| items.iter().for_each(|item| print(printer, item)));
    }

    fn nested(&mut self, open: char, close: char, contents: impl FnOnce(&mut Self)) {
        if self.depth == DEPTH_MAX {
            self.error = Some(SchemaError(format!(
                "the schema is nested more than {DEPTH_MAX} levels deep when each type is written out at its first use"
            )));
            return;
        }
        self.separate();
        self.out.push(open);
        self.depth += 1;
        contents(self);
        self.depth -= 1;
        self.out.push(close);
    }

    fn key(&mut self, key: &str) -> &mut Self {
        self.string(key);
        self.out.push(':');
        self
    }

    fn string(&mut self, text: &str) {
        self.separate();
        push_string(&mut self.out, text);
    }

    fn literal(&mut self, text: &str) {
        self.separate();
        self.out.push_str(text);
    }

    fn separate(&mut self) {
        if !self.out.is_empty() && !self.out.ends_with(['[', '{', ':']) {
            self.out.push(',');
        }
    }
}

/// The simple name, if that identifies the type in `namespace`, and otherwise the full name.
fn relative_name<'a>(name: &'a Name, namespace: &str) -> &'a str {
    let simple = name.simple();
    let is_keyword = Primitive::from_name(simple).is_some()
        || matches!(simple, "record" | "enum" | "array" | "map" | "union" | "fixed");
    if name.namespace() == namespace && !is_keyword { simple } else { name.full() }
}
