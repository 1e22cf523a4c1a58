//! Parses a schema and its dependencies, like `Schema.Parser` in Java's Avro library without its optional checks.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::AvroSchema;
use super::error::{PathError, Quoted, Result, Step};
use super::json::{parse_java_double, with_java_numbers, without_comments};
use super::logical::Logical;
use super::model::{Body, Definition, DefinitionId, Field, Name, Properties, Type};
use super::primitive::Primitive;
use crate::Value;

/// Maximum total size of the full names in a schema and its dependencies. The size of the text does not bound that
/// total, because each full name repeats a namespace that the text may state only once.
const NAME_BYTES_MAX: usize = 16 << 20;
/// The size of the largest array in Java.
const FIXED_SIZE_MAX: usize = (1 << 31) - 9;

/// Attributes that are never properties of a type. They are dropped where they have no meaning.
const TYPE_ATTRIBUTES: &[&str] =
    &["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];
const FIELD_ATTRIBUTES: &[&str] = &["name", "type", "doc", "default", "order", "aliases"];

pub(super) fn parse(text: &str, dependencies: &[Dependency<'_>]) -> std::result::Result<AvroSchema, SchemaError> {
    let mut parser = Parser::default();
    for dependency in dependencies {
        let in_reference = |error| SchemaError(format!("in the reference {}: {error}", Quoted(dependency.name)));
        parser.document(dependency.text).map_err(in_reference)?;
    }
    let imported = parser.slots.len();
    let root = parser.document(text)?;
    let definitions = parser.slots.into_iter().filter_map(|slot| slot.definition).collect();
    Ok(AvroSchema { root, definitions, imported })
}

/// A name that was used or defined. A name may be used before its definition.
struct Slot {
    name: Name,
    definition: Option<Definition>,
}

#[derive(Default)]
struct Parser {
    slots: Vec<Slot>,
    ids: BTreeMap<Box<str>, DefinitionId>,
    name_bytes: usize,
    /// The number of uses of a name before the end of its definition.
    forward_uses: usize,
    /// The types of the current document that contain a forward use. Java rejects a second definition of such a type.
    unrepeatable: BTreeSet<DefinitionId>,
}

impl Parser {
    fn document(&mut self, text: &str) -> std::result::Result<Type, SchemaError> {
        let known = self.slots.len();
        self.unrepeatable.clear();
        let json = Value::parse(&without_comments(text))?;
        let root = self.any_type(&json, "")?;
        match self.slots.iter().skip(known).find(|slot| slot.definition.is_none()) {
            Some(slot) => Err(SchemaError(undefined(slot.name.full()))),
            None => Ok(root),
        }
    }

    fn any_type(&mut self, json: &Value, namespace: &str) -> Result<Type> {
        match json {
            Value::String(name) => self.reference(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(_) => self.object(json, namespace),
            _ => Err(PathError::expected("a type name, an object or an array", json)),
        }
    }

    fn reference(&mut self, text: &str, namespace: &str) -> Result<Type> {
        if let Some(primitive) = Primitive::from_name(text) {
            return Ok(Type::Primitive(primitive, None, Properties::default()));
        }
        if text.rfind('.') == Some(0) {
            return Err(PathError::new(undefined(text)));
        }
        let name = self.name(text, namespace)?;
        if let Some(id) = self.defined(name.full()).or_else(|| self.defined(text)) {
            return Ok(Type::Named(id));
        }
        self.forward_uses += 1;
        Ok(Type::Named(self.id(&name)))
    }

    fn defined(&self, full_name: &str) -> Option<DefinitionId> {
        let id = *self.ids.get(full_name)?;
        let slot = self.slots.get(id)?;
        slot.definition.is_some().then_some(id)
    }

    fn id(&mut self, name: &Name) -> DefinitionId {
        *self.ids.entry(name.full().into()).or_insert_with(|| {
            self.slots.push(Slot { name: name.clone(), definition: None });
            self.slots.len() - 1
        })
    }

    fn name(&mut self, text: &str, namespace: &str) -> Result<Name> {
        let name = Name::new(text, namespace);
        self.name_bytes += name.full().len();
        if self.name_bytes > NAME_BYTES_MAX {
            return Err(PathError::new(format!("the full names of the types take more than {NAME_BYTES_MAX} bytes")));
        }
        Ok(name)
    }

    fn union(&mut self, json: &[Value], namespace: &str) -> Result<Type> {
        let mut branches = Vec::with_capacity(json.len());
        for branch in json {
            if let Value::Array(_) = branch {
                return Err(PathError::new("a union cannot directly contain another union"));
            }
            branches.push(self.any_type(branch, namespace)?);
        }
        let full_name = |id| self.slots.get(id).map_or("", |slot: &Slot| slot.name.full());
        check_unique("union branch", branches.iter().map(|branch| branch.name(full_name)))?;
        Ok(Type::Union(branches.into()))
    }

    fn object(&mut self, json: &Value, namespace: &str) -> Result<Type> {
        let keyword = required_string(json, "type")?;
        if matches!(keyword, "record" | "error" | "enum" | "fixed") {
            return self.named(keyword, json, namespace);
        }
        let properties = properties(json, |key| TYPE_ATTRIBUTES.contains(&key));
        if let Some(primitive) = Primitive::from_name(keyword) {
            return Ok(Type::Primitive(primitive, Logical::of_primitive(primitive, json), properties));
        }
        match keyword {
            "array" => Ok(Type::Array(self.any_type(required(json, "items")?, namespace)?.into(), properties)),
            "map" => Ok(Type::Map(self.any_type(required(json, "values")?, namespace)?.into(), properties)),
            // Java accepts this form of a reference up to version 1.12.1, and so many schemas use it.
            _ => self.reference(keyword, namespace),
        }
    }

    fn named(&mut self, keyword: &str, json: &Value, namespace: &str) -> Result<Type> {
        // Count the enclosing namespace too, because the printer may have to look the name up there.
        self.name_bytes += namespace.len();
        let namespace = json.get("namespace").and_then(Value::as_str).unwrap_or(namespace);
        let name = self.name(required_string(json, "name")?, namespace)?;
        if Primitive::from_name(name.full()).is_some() {
            return Err(PathError::new(format!("{} is the name of a primitive type", Quoted(name.full()))));
        }

        let namespace = name.namespace();
        let forward_uses_before = self.forward_uses;
        let body = match keyword {
            "enum" => enum_body(json)?,
            "fixed" => fixed_body(json)?,
            _ => Body::Record { fields: self.fields(json, namespace)?, is_error: keyword == "error" },
        };
        let aliases = aliases(json)?.into_iter().map(|alias| self.name(alias, namespace));
        let aliases = distinct(aliases.collect::<Result<_>>()?).into();
        let is_reserved = |key: &str| TYPE_ATTRIBUTES.contains(&key) || (keyword == "enum" && key == "default");
        let properties = properties(json, is_reserved);
        let definition = Definition { name, doc: optional_string(json, "doc"), aliases, properties, body };
        self.define(definition, self.forward_uses > forward_uses_before)
    }

    fn define(&mut self, definition: Definition, has_forward_use: bool) -> Result<Type> {
        let id = self.id(&definition.name);
        if has_forward_use {
            self.unrepeatable.insert(id);
        }
        match self.slots.get_mut(id).map(|slot| &mut slot.definition) {
            Some(Some(first)) if !first.is_same(&definition) || self.unrepeatable.contains(&id) => {
                let name = Quoted(first.name.full());
                return Err(PathError::new(format!(
                    "{name} is already defined; use only its name, or rename one type"
                )));
            }
            Some(vacant @ None) => *vacant = Some(definition),
            _ => {}
        }
        Ok(Type::Named(id))
    }

    fn fields(&mut self, record: &Value, namespace: &str) -> Result<Box<[Field]>> {
        let mut fields = Vec::new();
        for json in required_array(record, "fields")? {
            if !matches!(json, Value::Object(_)) {
                return Err(PathError::expected("an object in \"fields\"", json));
            }
            let name = required_string(json, "name")?;
            fields.push(self.field(name, json, namespace).map_err(|error| error.at(Step::Field(name)))?);
        }
        check_unique("field", fields.iter().map(|field| &*field.name))?;
        Ok(fields.into())
    }

    fn field(&mut self, name: &str, json: &Value, namespace: &str) -> Result<Field> {
        let of = self.any_type(required(json, "type")?, namespace)?;
        let default = match json.get("default") {
            Some(default @ Value::String(text)) if of.is_floating_point() => {
                Some(parse_java_double(text).ok_or_else(|| PathError::expected("a number as the default", default))?)
            }
            default => default.map(with_java_numbers),
        };
        Ok(Field {
            name: name.into(),
            of,
            doc: optional_string(json, "doc"),
            default,
            order: order(json)?,
            aliases: distinct(aliases(json)?).into_iter().map(Box::from).collect(),
            properties: properties(json, |key| FIELD_ATTRIBUTES.contains(&key)),
        })
    }
}

fn undefined(name: &str) -> String {
    format!("the type {} is not defined; define it or add a reference to its schema", Quoted(name))
}

fn enum_body(json: &Value) -> Result<Body> {
    let symbols = strings(required_array(json, "symbols")?, "a string in \"symbols\"")?;
    check_unique("enum symbol", symbols.iter().copied())?;
    let default = optional_string(json, "default");
    if let Some(default) = default.as_deref()
        && !symbols.contains(&default)
    {
        return Err(PathError::new(format!("the enum's default {} is not one of its symbols", Quoted(default))));
    }
    Ok(Body::Enum { symbols: symbols.into_iter().map(Box::from).collect(), default })
}

fn fixed_body(json: &Value) -> Result<Body> {
    let value = required(json, "size")?;
    if let Value::Number(text) = with_java_numbers(value)
        && let Ok(size @ ..=FIXED_SIZE_MAX) = text.parse()
    {
        return Ok(Body::Fixed { size, logical: Logical::of_fixed(size, json) });
    }
    Err(PathError::expected(&format!("an integer from 0 to {FIXED_SIZE_MAX} as \"size\""), value))
}

fn order(field: &Value) -> Result<Option<&'static str>> {
    let Some(order) = field.get("order") else { return Ok(None) };
    match order.as_str().map(str::to_ascii_lowercase).as_deref() {
        Some("ascending") => Ok(None),
        Some("descending") => Ok(Some("descending")),
        Some("ignore") => Ok(Some("ignore")),
        _ => Err(PathError::expected("ascending, descending or ignore as \"order\"", order)),
    }
}

fn aliases(json: &Value) -> Result<Vec<&str>> {
    if json.get("aliases").is_none() {
        return Ok(Vec::new());
    }
    strings(required_array(json, "aliases")?, "a string in \"aliases\"")
}

fn properties(json: &Value, is_reserved: impl Fn(&str) -> bool) -> Properties {
    let Value::Object(members) = json else { return Properties::default() };
    let members = members.iter().filter(|(key, _)| !is_reserved(key));
    members.map(|(key, value)| (key.clone(), with_java_numbers(value))).collect()
}

fn required<'a>(json: &'a Value, key: &str) -> Result<&'a Value> {
    json.get(key).ok_or_else(|| {
        let name = json.get("name").and_then(Value::as_str);
        let owner = name.map_or_else(|| "an object".to_owned(), |name| Quoted(name).to_string());
        PathError::new(format!("{owner} lacks the attribute \"{key}\""))
    })
}

fn required_string<'a>(json: &'a Value, key: &str) -> Result<&'a str> {
    let value = required(json, key)?;
    value.as_str().ok_or_else(|| PathError::expected(&format!("a string as \"{key}\""), value))
}

fn required_array<'a>(json: &'a Value, key: &str) -> Result<&'a [Value]> {
    match required(json, key)? {
        Value::Array(items) => Ok(items),
        value => Err(PathError::expected(&format!("an array as \"{key}\""), value)),
    }
}

/// Like Java, ignores a value that is not a string.
fn optional_string(json: &Value, key: &str) -> Option<Box<str>> {
    json.get(key)?.as_str().map(Box::from)
}

fn strings<'a>(items: &'a [Value], expected: &str) -> Result<Vec<&'a str>> {
    items.iter().map(|item| item.as_str().ok_or_else(|| PathError::expected(expected, item))).collect()
}

fn distinct<T: Ord + Clone>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(item.clone()));
    items
}

fn check_unique<'a>(what: &str, names: impl Iterator<Item = &'a str>) -> Result<()> {
    let mut seen = BTreeSet::new();
    for name in names {
        if !seen.insert(name) {
            return Err(PathError::new(format!("duplicate {what} {}", Quoted(name))));
        }
    }
    Ok(())
}
