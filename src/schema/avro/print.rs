//! Prints a schema exactly like `Schema.toString()` in Java's Avro library. A named type is defined at its first use.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::schema::SchemaError;

use super::AvroSchema;
use super::error::Quoted;
use super::model::{Body, Definition, DefinitionId, Field, Name, Type};
use super::primitive::Primitive;
use crate::json_string::{HexCase, push_string};
use crate::{DEPTH_MAX, Value};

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

/// Checks that the printed schema parses to the same schema. That is not a given, because printing moves definitions.
pub(super) fn check(schema: &AvroSchema) -> Result<(), SchemaError> {
    let stored = Printer::run(schema, Style::Stored);
    if stored.is_too_deep || (schema.imported > 0 && Printer::run(schema, Style::Resolved).is_too_deep) {
        return Err(SchemaError(format!(
            "the schema is nested more than {DEPTH_MAX} levels deep when each type is written out at its first use"
        )));
    }
    if let Some(name) = stored.unnameable {
        let name = Quoted(name.full());
        let message = format!("the type {name} needs a namespace, because its name is ambiguous where it is used");
        return Err(SchemaError(message));
    }
    Ok(())
}

struct Printer<'a> {
    schema: &'a AvroSchema,
    style: Style,
    /// Has an entry for each type whose definition has begun, by full name. The value is true after the definition.
    is_complete: BTreeMap<&'a str, bool>,
    out: String,
    depth: usize,
    is_too_deep: bool,
    /// A type without a namespace that is used where its name would mean another type.
    unnameable: Option<&'a Name>,
}

impl<'a> Printer<'a> {
    fn run(schema: &'a AvroSchema, style: Style) -> Self {
        let known_count = if style == Style::Resolved { 0 } else { schema.imported };
        let known = schema.definitions.iter().take(known_count);
        let is_complete = known.map(|definition| (definition.name.full(), true)).collect_map();
        let mut printer =
            Self { schema, style, is_complete, out: String::new(), depth: 0, is_too_deep: false, unnameable: None };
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
        if self.is_complete.contains_key(name.full()) {
            return self.reference(name, namespace);
        }
        self.is_complete.insert(name.full(), false);
        self.nested('{', '}', |printer| printer.definition(definition, namespace));
        self.is_complete.insert(name.full(), true);
    }

    /// Prints the name of a type that is already defined. Prints the full name if the relative name would be parsed as
    /// another type. Java prints the relative name even then.
    fn reference(&mut self, name: &'a Name, namespace: &str) {
        let relative = relative_name(name, namespace);
        let qualified = Name::new(relative, namespace);
        let is_defined = |candidate: &&str| self.is_complete.get(candidate) == Some(&true);
        let parsed_as = [qualified.full(), relative].into_iter().find(is_defined).unwrap_or(qualified.full());
        if parsed_as == name.full() {
            return self.string(relative);
        }
        if name.namespace().is_empty() {
            self.unnameable = Some(name);
        }
        self.string(name.full());
    }

    fn definition(&mut self, definition: &Definition, outer_namespace: &str) {
        let namespace = definition.name.namespace();
        self.key("type").string(definition.keyword());
        self.key("name").string(definition.name.simple());
        if namespace != outer_namespace {
            self.key("namespace").string(namespace);
        }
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
        // Remove duplicates: an alias without a namespace prints like an alias in the type's own namespace.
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
            self.is_too_deep = true;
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
        push_string(&mut self.out, text, HexCase::Upper);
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
