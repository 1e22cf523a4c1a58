//! A parsed schema, in the same form for all drafts.
//!
//! Each node has one kind of constraint. A schema object with several kinds, such as `type` and `enum`, becomes an
//! `AllOf`, and a list of types becomes an `AnyOf`.

use std::collections::{BTreeMap, BTreeSet};

use super::Value;
use super::decimal::Decimal;

/// An index into [`Graph::nodes`].
pub(super) type NodeId = usize;
pub(super) type Names = BTreeSet<Box<str>>;

/// The schema `true`, and the default of most keywords that take a schema.
pub(super) const ANY: NodeId = 0;
/// The schema `false`.
pub(super) const NEVER: NodeId = 1;

#[derive(Debug)]
pub(super) struct Graph {
    pub(super) nodes: Box<[Node]>,
    pub(super) root: NodeId,
}

impl Graph {
    /// Follows a `Ref`.
    pub(super) fn target(&self, id: NodeId) -> NodeId {
        if let Some(Node::Ref(target)) = self.nodes.get(id) { *target } else { id }
    }

    /// The node `id`, or its target if it is a `Ref`.
    pub(super) fn node(&self, id: NodeId) -> &Node {
        self.nodes.get(self.target(id)).unwrap_or(&Node::Never)
    }
}

#[derive(Debug)]
pub(super) enum Node {
    Any,
    Never,
    /// After parsing, the target is never another `Ref`.
    Ref(NodeId),
    Null,
    Boolean,
    Number(Box<NumberRules>),
    String(Box<StringRules>),
    Array(Box<ArrayRules>),
    Object(Box<ObjectRules>),
    /// `enum` or `const`, with the values in their [`canonical`] form.
    Enum(Names),
    AllOf(Box<[NodeId]>),
    AnyOf(Box<[NodeId]>),
    OneOf(Box<[NodeId]>),
    Not(NodeId),
    If {
        condition: NodeId,
        then: NodeId,
        otherwise: NodeId,
    },
    /// `inner` with `unevaluatedProperties` or `unevaluatedItems`.
    Unevaluated {
        inner: NodeId,
        properties: Option<NodeId>,
        items: Option<NodeId>,
    },
}

impl Node {
    /// What the node accepts, for a message.
    pub(super) fn description(&self) -> &'static str {
        match self {
            Self::Any => "any value",
            Self::Never => "no value",
            Self::Null => "null",
            Self::Boolean => "a boolean",
            Self::Number(rules) if rules.integer => "an integer",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
            Self::Enum(_) => "a value of an enum or const",
            Self::AnyOf(_) | Self::OneOf(_) => "one of several alternatives",
            Self::Not(_) => "a value restricted by \"not\"",
            Self::If { .. } => "a value restricted by \"if\"",
            Self::AllOf(_) | Self::Ref(_) | Self::Unevaluated { .. } => "a value with several constraints",
        }
    }
}

/// The keywords `minLength` and `maxLength`, or their equivalents for items and properties.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) min: Option<usize>,
    pub(super) max: Option<usize>,
}

/// `minimum` and `exclusiveMinimum`, or `maximum` and `exclusiveMaximum`.
#[derive(Debug)]
pub(super) struct Bound {
    pub(super) inclusive: Option<Decimal>,
    pub(super) exclusive: Option<Decimal>,
}

#[derive(Debug)]
pub(super) struct NumberRules {
    /// Whether the schema has the keyword `type`. If not, values of other types are valid. `typed` means the same in
    /// the rules for strings, arrays and objects.
    pub(super) typed: bool,
    pub(super) integer: bool,
    pub(super) min: Bound,
    pub(super) max: Bound,
    pub(super) multiple_of: Option<Decimal>,
}

#[derive(Debug)]
pub(super) struct StringRules {
    pub(super) typed: bool,
    pub(super) size: Size,
    pub(super) pattern: Option<Box<str>>,
    pub(super) has_format: bool,
}

#[derive(Debug)]
pub(super) struct ArrayRules {
    pub(super) typed: bool,
    pub(super) size: Size,
    pub(super) unique: bool,
    /// The schemas of the first items.
    pub(super) tuple: Box<[NodeId]>,
    /// The schema of all other items.
    pub(super) rest: Option<NodeId>,
    pub(super) contains: Option<Contains>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Contains {
    pub(super) schema: NodeId,
    pub(super) matches: Size,
    /// Whether matching items count as evaluated, which they do from draft 2020-12 on.
    pub(super) evaluates: bool,
}

#[derive(Debug)]
pub(super) struct ObjectRules {
    pub(super) typed: bool,
    pub(super) size: Size,
    pub(super) properties: BTreeMap<Box<str>, Property>,
    pub(super) patterns: BTreeMap<Box<str>, NodeId>,
    pub(super) additional: Option<NodeId>,
    pub(super) required: Names,
    pub(super) names: Option<NodeId>,
    pub(super) dependent_required: BTreeMap<Box<str>, Names>,
    pub(super) dependent_schemas: BTreeMap<Box<str>, NodeId>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Property {
    pub(super) schema: NodeId,
    pub(super) has_default: bool,
}

/// JSON text that is the same for values that JSON Schema counts as equal, such as `1` and `1.0`.
pub(super) fn canonical(value: &Value) -> String {
    fn normalize_numbers(value: &mut Value) {
        match value {
            Value::Number(text) => *text = Decimal::new(text).to_string(),
            Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
            Value::Object(members) => members.iter_mut().for_each(|(_, value)| normalize_numbers(value)),
            _ => {}
        }
    }
    let mut value = value.sorted();
    normalize_numbers(&mut value);
    value.to_string()
}
