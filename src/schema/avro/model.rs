//! The types of a parsed schema. Named types are referred to by index, so recursive types need no cyclic pointers.

use super::logical::Logical;
use super::primitive::Primitive;
use crate::Value;

/// An index into `AvroSchema::definitions`.
pub(super) type DefinitionId = usize;

/// The attributes that Avro does not reserve, in their original order.
pub(super) type Properties = Box<[(String, Value)]>;

#[derive(Debug)]
pub(super) enum Type {
    Primitive(Primitive, Option<Logical>, Properties),
    Array(Box<Type>, Properties),
    Map(Box<Type>, Properties),
    /// No branch is a union.
    Union(Box<[Type]>),
    Named(DefinitionId),
}

impl Type {
    /// The keyword of the type, or for a named type the result of `named`.
    pub(super) fn name<'a>(&self, named: impl FnOnce(DefinitionId) -> &'a str) -> &'a str {
        match self {
            Self::Primitive(primitive, ..) => primitive.name(),
            Self::Array(..) => "array",
            Self::Map(..) => "map",
            Self::Union(_) => "union",
            Self::Named(id) => named(*id),
        }
    }

    pub(super) fn is_floating_point(&self) -> bool {
        matches!(self, Self::Primitive(Primitive::Float | Primitive::Double, ..))
    }

    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Primitive(a, _, a_properties), Self::Primitive(b, _, b_properties)) => {
                a == b && same_properties(a_properties, b_properties)
            }
            (Self::Array(a, a_properties), Self::Array(b, b_properties))
            | (Self::Map(a, a_properties), Self::Map(b, b_properties)) => {
                a.is_same(b) && same_properties(a_properties, b_properties)
            }
            (Self::Union(a), Self::Union(b)) => all_pairs(a, b, Self::is_same),
            (Self::Named(a), Self::Named(b)) => a == b,
            _ => false,
        }
    }
}

/// A full name: the namespace, if there is one, a dot and the simple name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name(Box<str>);

impl Name {
    /// `namespace` applies only if `name` has no dot. The empty namespace is no namespace.
    pub(super) fn new(name: &str, namespace: &str) -> Self {
        match name.rsplit_once('.').unwrap_or((namespace, name)) {
            ("", simple) => Self(simple.into()),
            (namespace, simple) => Self([namespace, simple].join(".").into()),
        }
    }

    pub(super) fn full(&self) -> &str {
        &self.0
    }

    pub(super) fn namespace(&self) -> &str {
        self.0.rsplit_once('.').map_or("", |(namespace, _)| namespace)
    }

    pub(super) fn simple(&self) -> &str {
        self.0.rsplit_once('.').map_or(&self.0, |(_, simple)| simple)
    }
}

/// A record, enum or fixed type.
#[derive(Debug)]
pub(super) struct Definition {
    pub(super) name: Name,
    pub(super) doc: Option<Box<str>>,
    pub(super) aliases: Box<[Name]>,
    pub(super) properties: Properties,
    pub(super) body: Body,
}

#[derive(Debug)]
pub(super) enum Body {
    Record { fields: Box<[Field]>, is_error: bool },
    Enum { symbols: Box<[Box<str>]>, default: Option<Box<str>> },
    Fixed { size: usize, logical: Option<Logical> },
}

impl Definition {
    pub(super) fn keyword(&self) -> &'static str {
        match self.body {
            Body::Record { is_error: false, .. } => "record",
            Body::Record { is_error: true, .. } => "error",
            Body::Enum { .. } => "enum",
            Body::Fixed { .. } => "fixed",
        }
    }

    /// Whether `other` may repeat this definition. As in Java, docs, aliases and enum defaults may differ.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let is_same_body = match (&self.body, &other.body) {
            (Body::Record { fields: a, .. }, Body::Record { fields: b, .. }) => all_pairs(a, b, Field::is_same),
            (Body::Enum { symbols: a, .. }, Body::Enum { symbols: b, .. }) => a == b,
            (Body::Fixed { size: a, .. }, Body::Fixed { size: b, .. }) => a == b,
            _ => false,
        };
        is_same_body && same_properties(&self.properties, &other.properties)
    }
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: Box<str>,
    pub(super) of: Type,
    pub(super) doc: Option<Box<str>>,
    pub(super) default: Option<Value>,
    /// The sort order, unless it is ascending.
    pub(super) order: Option<&'static str>,
    pub(super) aliases: Box<[Box<str>]>,
    pub(super) properties: Properties,
}

impl Field {
    fn is_same(&self, other: &Self) -> bool {
        self.name == other.name
            && self.of.is_same(&other.of)
            && self.default.as_ref().map(Value::sorted) == other.default.as_ref().map(Value::sorted)
            && self.order == other.order
            && same_properties(&self.properties, &other.properties)
    }
}

fn all_pairs<T>(a: &[T], b: &[T], test: fn(&T, &T) -> bool) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| test(a, b))
}

fn same_properties(a: &Properties, b: &Properties) -> bool {
    a.len() == b.len() && Value::Object(a.to_vec()).sorted() == Value::Object(b.to_vec()).sorted()
}

/// The cost of comparing these names, in steps. Each operation has a limit on its steps.
pub(super) fn comparison_steps(names: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    names.into_iter().map(|name| 1 + name.as_ref().len() / 64).sum()
}
