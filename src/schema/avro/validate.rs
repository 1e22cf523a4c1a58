//! The checks of names and default values that only new schemas must pass.

use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::schema::SchemaError;

use super::AvroSchema;
use super::error::{Quoted, describe};
use super::model::{Body, Definition, Field, Type, comparison_steps};
use super::primitive::Primitive;
use crate::{DEPTH_MAX, Value};

/// Maximum work for all defaults of a schema. A record's default includes the defaults of its fields, so without a
/// limit the work could be exponential or endless.
const STEPS_MAX: usize = 2_000_000;

pub(super) fn validate(schema: &AvroSchema) -> Result<(), SchemaError> {
    let mut defaults = Defaults { schema, steps: 0 };
    for definition in schema.definitions.iter().skip(schema.imported) {
        let owner = Quoted(definition.name.full());
        if let Some((what, name)) = names(definition).find(|(_, name)| !is_valid_name(name)) {
            return Err(SchemaError(format!(
                "invalid {what} {} in {owner}: it must start with a letter or '_' and contain only letters, digits \
                 and '_'",
                Quoted(name)
            )));
        }
        let Body::Record { fields, .. } = &definition.body else { continue };
        for field in fields {
            let Some(default) = &field.default else { continue };
            if defaults.has_valid_default(field, 0) {
                continue;
            }
            let reason = if defaults.steps > STEPS_MAX {
                "it expands to too many values".to_owned()
            } else {
                format!("{} is not a value of its type {}", describe(default), Quoted(schema.type_name(&field.of)))
            };
            return Err(SchemaError(format!(
                "invalid default of the field {} in {owner}: {reason}",
                Quoted(&field.name)
            )));
        }
    }
    Ok(())
}

/// The names in a definition that are checked, each with its role.
fn names(definition: &Definition) -> impl Iterator<Item = (&'static str, &str)> {
    let mut names: Vec<_> = definition.name.full().rsplit('.').map(|part| ("part of a namespace", part)).collect();
    if let Some((role, _)) = names.first_mut() {
        *role = "name";
    }
    names.extend(definition.aliases.iter().map(|alias| ("alias", alias.simple())));
    match &definition.body {
        Body::Record { fields, .. } => names.extend(fields.iter().map(|field| ("field name", &*field.name))),
        Body::Enum { symbols, .. } => names.extend(symbols.iter().map(|symbol| ("symbol", &**symbol))),
        Body::Fixed { .. } => {}
    }
    names.into_iter()
}

/// Java allows letters of all scripts. It tests each UTF-16 code unit, so it rejects letters that take two units.
fn is_valid_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_numeric())
        && name.chars().all(|c| c == '_' || (c.is_alphanumeric() && c.len_utf16() == 1))
}

struct Defaults<'a> {
    schema: &'a AvroSchema,
    steps: usize,
}

impl Defaults<'_> {
    fn has_valid_default(&mut self, field: &Field, depth: usize) -> bool {
        match &field.default {
            // The parser has left only the names of non-finite numbers as strings.
            Some(Value::String(_)) if field.of.is_floating_point() => true,
            Some(default) => self.is_valid(&field.of, default, depth),
            None => false,
        }
    }

    /// Like Java, accepts any branch of a union, and any string for an enum or fixed type.
    fn is_valid(&mut self, of: &Type, value: &Value, depth: usize) -> bool {
        self.steps += 1;
        if self.steps > STEPS_MAX || depth > DEPTH_MAX {
            return false;
        }
        match (of, value) {
            (Type::Primitive(primitive, ..), _) => is_valid_primitive(*primitive, value),
            (Type::Array(of, _), Value::Array(items)) => items.iter().all(|item| self.is_valid(of, item, depth + 1)),
            (Type::Map(of, _), Value::Object(members)) => {
                members.iter().all(|(_, value)| self.is_valid(of, value, depth + 1))
            }
            (Type::Union(branches), _) => branches.iter().any(|branch| self.is_valid(branch, value, depth)),
            (Type::Named(id), _) => match (&self.schema.definition(*id).body, value) {
                (Body::Record { fields, .. }, Value::Object(members)) => self.is_valid_record(fields, members, depth),
                (Body::Enum { .. } | Body::Fixed { .. }, Value::String(_)) => true,
                _ => false,
            },
            _ => false,
        }
    }

    fn is_valid_record(&mut self, fields: &[Field], members: &[(String, Value)], depth: usize) -> bool {
        self.steps += comparison_steps(members.iter().map(|(key, _)| key)) + fields.len();
        let members = members.iter().map(|(key, value)| (key.as_str(), value)).collect_map();
        fields.iter().all(|field| match members.get(&*field.name) {
            Some(value) => self.is_valid(&field.of, value, depth + 1),
            None => self.has_valid_default(field, depth + 1),
        })
    }
}

fn is_valid_primitive(primitive: Primitive, value: &Value) -> bool {
    match (primitive, value) {
        (Primitive::Int, Value::Number(text)) => text.parse::<i32>().is_ok(),
        (Primitive::Long, Value::Number(text)) => text.parse::<i64>().is_ok(),
        (Primitive::Null, Value::Null)
        | (Primitive::Boolean, Value::Bool(_))
        | (Primitive::Float | Primitive::Double, Value::Number(_))
        | (Primitive::Bytes | Primitive::String, Value::String(_)) => true,
        _ => false,
    }
}
