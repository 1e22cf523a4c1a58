//! Builds the graph of a schema and checks its keywords.
//!
//! Like Confluent's registry, this reads only what can affect a record. It ignores unknown keywords, keywords for
//! other types than the declared ones, and definitions that nothing refers to. Subschemas wait in a queue, so that long
//! chains of references need no stack.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ptr;

use super::decimal::{DIVISOR_DIGITS_MAX, Decimal};
use super::node::{
    ANY, ArrayRules, Bound, Contains, Graph, NEVER, Names, Node, NodeId, NumberRules, ObjectRules, Property, Size,
    StringRules, canonical,
};
use super::resolve::{Draft, Located, Resolver};
use super::{SchemaError, Value, excerpt, pattern};

type Result<T> = std::result::Result<T, SchemaError>;

/// Maximum size of a graph, counted as `SUBSCHEMA_BYTES` for each subschema plus the text of `enum` and `const`.
const GRAPH_BYTES_MAX: usize = 32 << 20;
const SUBSCHEMA_BYTES: usize = 128;

/// The keywords that constrain only one type, by that type.
const TYPE_KEYWORDS: [(&str, &[&str]); 4] = [
    ("number", &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
    ("string", &["minLength", "maxLength", "pattern"]),
    ("array", &["minItems", "maxItems", "uniqueItems", "items", "prefixItems", "contains"]),
    (
        "object",
        &[
            "minProperties",
            "maxProperties",
            "properties",
            "patternProperties",
            "additionalProperties",
            "required",
            "propertyNames",
            "dependencies",
            "dependentRequired",
            "dependentSchemas",
        ],
    ),
];

pub(super) fn parse(root: &Value, dependencies: &[(&str, Value)]) -> Result<Graph> {
    let (resolver, root) = Resolver::new(root, dependencies)?;
    let nodes = vec![Node::Any, Node::Never];
    let mut parser = Parser { resolver, nodes, ids: HashMap::new(), queue: VecDeque::new(), bytes: 0 };
    let root = parser.enqueue(root)?;
    let mut references = Vec::new();
    while let Some((id, schema)) = parser.queue.pop_front() {
        let node = parser.schema(schema)?;
        if matches!(node, Node::Ref(_)) {
            references.push((id, schema));
        }
        parser.set(id, node);
    }
    for (id, schema) in references {
        parser.shorten(id).ok_or_else(|| schema.error(schema.value, "$ref leads to a cycle of only references"))?;
    }
    Ok(Graph { nodes: parser.nodes.into(), root })
}

struct Parser<'a> {
    resolver: Resolver<'a>,
    nodes: Vec<Node>,
    ids: HashMap<*const Value, NodeId>,
    /// The schemas whose nodes are still placeholders.
    queue: VecDeque<(NodeId, Located<'a>)>,
    bytes: usize,
}

impl<'a> Parser<'a> {
    /// Adds a part of a schema. A reference needs no node of its own.
    fn add(&mut self, node: Node) -> NodeId {
        if let Node::Ref(target) = node {
            return target;
        }
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    fn set(&mut self, id: NodeId, node: Node) {
        if let Some(slot) = self.nodes.get_mut(id) {
            *slot = node;
        }
    }

    /// Points each reference in the chain that starts at `id` to the end of the chain. Returns `None` for a cycle.
    fn shorten(&mut self, mut id: NodeId) -> Option<()> {
        let mut chain = Vec::new();
        while let Node::Ref(target) = self.nodes.get(id)? {
            if chain.len() > self.nodes.len() {
                return None;
            }
            chain.push(id);
            id = *target;
        }
        for link in chain {
            self.set(link, Node::Ref(id));
        }
        Some(())
    }

    fn grow(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > GRAPH_BYTES_MAX {
            let limit = GRAPH_BYTES_MAX >> 20;
            return Err(SchemaError(format!("the subschemas and enum values take more than {limit} MiB when parsed")));
        }
        Ok(())
    }

    fn enqueue(&mut self, schema: Located<'a>) -> Result<NodeId> {
        match (schema.value, self.ids.get(&ptr::from_ref(schema.value))) {
            (_, Some(id)) => Ok(*id),
            (Value::Bool(true), _) => Ok(ANY),
            (Value::Bool(false), _) => Ok(NEVER),
            (Value::Object(_), _) => {
                self.grow(SUBSCHEMA_BYTES)?;
                let id = self.add(Node::Any);
                self.ids.insert(schema.value, id);
                self.queue.push_back((id, schema));
                Ok(id)
            }
            (other, _) => Err(schema.error(other, "a schema must be an object or a boolean")),
        }
    }

    fn child(&mut self, parent: Located<'a>, value: &'a Value) -> Result<NodeId> {
        self.enqueue(self.resolver.child(parent, value))
    }

    fn children(&mut self, parent: Located<'a>, values: &'a [Value]) -> Result<Box<[NodeId]>> {
        values.iter().map(|value| self.child(parent, value)).collect()
    }

    fn subschema(&mut self, schema: Located<'a>, keyword: &str) -> Result<Option<NodeId>> {
        schema.get(keyword).map(|value| self.child(schema, value)).transpose()
    }

    /// The node that combines `parts`.
    fn combine(&mut self, mut parts: Vec<Node>, combination: fn(Box<[NodeId]>) -> Node) -> Node {
        if parts.len() > 1 {
            return combination(parts.into_iter().map(|part| self.add(part)).collect());
        }
        parts.pop().unwrap_or(Node::Ref(ANY))
    }

    fn schema(&mut self, schema: Located<'a>) -> Result<Node> {
        for keyword in ["$schema", "$id", "title", "description"] {
            // Only the type is checked: a string or null.
            if schema.get(keyword) != Some(&Value::Null) {
                schema.string(keyword)?;
            }
        }

        let mut parts = self.references(schema)?;
        if parts.is_empty() || schema.draft >= Draft::V2019 {
            parts.extend(self.types(schema)?);
            if let Some(values) = schema.array("enum")? {
                parts.push(self.enumeration(values)?);
            }
            if let Some(value) = schema.get("const") {
                parts.push(self.enumeration(std::slice::from_ref(value))?);
            }
            parts.extend(self.combinations(schema)?);
            // Alternatives may differ only in `format`, which is not checked. Keep a node for it, so that validation
            // knows that it has skipped a constraint.
            if parts.is_empty() && schema.get("format").is_some() {
                parts.push(self.rules(schema, "string", false)?);
            }
        }

        let mut node = self.combine(parts, Node::AllOf);
        let mut properties = self.subschema(schema, "unevaluatedProperties")?;
        let mut items = self.subschema(schema, "unevaluatedItems")?;
        // If no other subschema evaluates anything, `unevaluatedProperties` is the same as `additionalProperties`, and
        // `unevaluatedItems` is the same as `additionalItems`.
        match &mut node {
            Node::Object(rules) if rules.dependent_schemas.is_empty() => {
                rules.additional = rules.additional.or(properties.take());
            }
            Node::Array(rules) if rules.contains.is_none() => rules.rest = rules.rest.or(items.take()),
            _ => {}
        }
        if properties.is_none() && items.is_none() {
            return Ok(node);
        }
        Ok(Node::Unevaluated { inner: self.add(node), properties, items })
    }

    fn references(&mut self, schema: Located<'a>) -> Result<Vec<Node>> {
        let mut parts = Vec::new();
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"] {
            if let Some(reference) = schema.string(keyword)? {
                let target = self.resolver.resolve(schema, reference);
                let target = target.map_err(|problem| schema.invalid(keyword, &problem))?;
                parts.push(Node::Ref(self.enqueue(target)?));
            }
        }
        Ok(parts)
    }

    fn enumeration(&mut self, values: &[Value]) -> Result<Node> {
        let mut allowed = Names::new();
        for text in values.iter().map(canonical) {
            self.grow(text.len())?;
            allowed.insert(text.into());
        }
        Ok(Node::Enum(allowed))
    }

    fn combinations(&mut self, schema: Located<'a>) -> Result<Vec<Node>> {
        let mut parts = Vec::new();
        let kinds = [("allOf", Node::AllOf as fn(_) -> _), ("anyOf", Node::AnyOf), ("oneOf", Node::OneOf)];
        for (keyword, kind) in kinds {
            if let Some(values) = schema.array(keyword)? {
                parts.push(kind(self.children(schema, values)?));
            }
        }
        parts.extend(self.subschema(schema, "not")?.map(Node::Not));
        if let Some(condition) = self.subschema(schema, "if")? {
            let then = self.subschema(schema, "then")?.unwrap_or(ANY);
            let otherwise = self.subschema(schema, "else")?.unwrap_or(ANY);
            parts.push(Node::If { condition, then, otherwise });
        }
        Ok(parts)
    }

    /// The nodes for `type` and for the keywords that constrain only one type.
    fn types(&mut self, schema: Located<'a>) -> Result<Vec<Node>> {
        let Some(declared) = schema.get("type") else {
            let used = |keywords: &[&str]| keywords.iter().any(|keyword| schema.get(keyword).is_some());
            let implied = TYPE_KEYWORDS.iter().filter(|(_, keywords)| used(keywords));
            return implied.map(|(name, _)| self.rules(schema, name, false)).collect();
        };
        let names = match declared {
            Value::Array(names) if !names.is_empty() => names.as_slice(),
            name => std::slice::from_ref(name),
        };
        let mut alternatives = BTreeMap::new();
        for value in names {
            let name = value.as_str().ok_or_else(|| schema.error(value, "must be a type name or a list of them"))?;
            if !alternatives.contains_key(name) {
                alternatives.insert(name, self.rules(schema, name, true)?);
            }
        }
        Ok(vec![self.combine(alternatives.into_values().collect(), Node::AnyOf)])
    }

    fn rules(&mut self, schema: Located<'a>, type_name: &str, typed: bool) -> Result<Node> {
        Ok(match type_name {
            "null" => Node::Null,
            "boolean" => Node::Boolean,
            "integer" | "number" => Node::Number(Box::new(NumberRules {
                typed,
                integer: type_name == "integer",
                min: schema.bound("minimum", "exclusiveMinimum")?,
                max: schema.bound("maximum", "exclusiveMaximum")?,
                multiple_of: schema.divisor("multipleOf")?,
            })),
            "string" => Node::String(Box::new(StringRules {
                typed,
                size: schema.size("minLength", "maxLength")?,
                pattern: schema.string("pattern")?.map(|text| schema.pattern("pattern", text)).transpose()?,
                has_format: schema.string("format")?.is_some(),
            })),
            "array" => Node::Array(Box::new(self.array_rules(schema, typed)?)),
            "object" => Node::Object(Box::new(self.object_rules(schema, typed)?)),
            unknown => {
                let known = "null, boolean, integer, number, string, array and object";
                let problem = format!("unknown type \"{}\"; the types are {known}", excerpt(unknown));
                return Err(schema.invalid("type", &problem));
            }
        })
    }

    fn array_rules(&mut self, schema: Located<'a>, typed: bool) -> Result<ArrayRules> {
        let (tuple, rest_keyword) = match (schema.array("prefixItems")?, schema.get("items")) {
            (None, Some(Value::Array(tuple))) => (tuple.as_slice(), "additionalItems"),
            (tuple, _) => (tuple.unwrap_or_default(), "items"),
        };
        let matches = schema.size("minContains", "maxContains")?;
        let evaluates = schema.draft >= Draft::V2020;
        let flag = |value: &Value| if let Value::Bool(flag) = value { Some(*flag) } else { None };
        Ok(ArrayRules {
            typed,
            size: schema.size("minItems", "maxItems")?,
            unique: schema.read("uniqueItems", "a boolean", flag)?.unwrap_or(false),
            tuple: self.children(schema, tuple)?,
            rest: self.subschema(schema, rest_keyword)?,
            contains: self.subschema(schema, "contains")?.map(|id| Contains { schema: id, matches, evaluates }),
        })
    }

    fn object_rules(&mut self, schema: Located<'a>, typed: bool) -> Result<ObjectRules> {
        let mut rules = ObjectRules {
            typed,
            size: schema.size("minProperties", "maxProperties")?,
            properties: BTreeMap::new(),
            patterns: BTreeMap::new(),
            additional: self.subschema(schema, "additionalProperties")?,
            required: schema.get("required").map(|names| schema.names(names)).transpose()?.unwrap_or_default(),
            names: self.subschema(schema, "propertyNames")?,
            dependent_required: BTreeMap::new(),
            dependent_schemas: BTreeMap::new(),
        };
        for (name, value) in schema.members("properties")? {
            let property = Property { schema: self.child(schema, value)?, has_default: value.get("default").is_some() };
            rules.properties.insert(name.as_str().into(), property);
        }
        for (pattern, value) in schema.members("patternProperties")? {
            let checked_pattern = schema.pattern("patternProperties", pattern)?;
            let child = self.child(schema, value)?;
            rules.patterns.insert(checked_pattern, child);
        }
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (name, value) in schema.members(keyword)? {
                let lists_names =
                    keyword == "dependentRequired" || (keyword == "dependencies" && matches!(value, Value::Array(_)));
                if lists_names {
                    rules.dependent_required.insert(name.as_str().into(), schema.names(value)?);
                } else {
                    rules.dependent_schemas.insert(name.as_str().into(), self.child(schema, value)?);
                }
            }
        }
        Ok(rules)
    }
}

fn number(value: &Value) -> Option<Decimal> {
    if let Value::Number(text) = value { Some(Decimal::new(text)) } else { None }
}

/// Access to the keywords of a schema object.
impl<'a> Located<'a> {
    /// The value of `keyword`, unless it belongs to a later draft.
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        let since = match keyword {
            "const" | "contains" | "propertyNames" => Draft::V6,
            "if" => Draft::V7,
            "$recursiveRef"
            | "dependentRequired"
            | "dependentSchemas"
            | "maxContains"
            | "minContains"
            | "unevaluatedItems"
            | "unevaluatedProperties" => Draft::V2019,
            "$dynamicRef" | "prefixItems" => Draft::V2020,
            _ => Draft::V4,
        };
        if self.draft >= since { self.value.get(keyword) } else { None }
    }

    fn invalid(&self, keyword: &str, problem: &str) -> SchemaError {
        self.error(self.get(keyword).unwrap_or(self.value), problem)
    }

    fn read<T>(&self, keyword: &str, expected: &str, convert: impl Fn(&'a Value) -> Option<T>) -> Result<Option<T>> {
        let Some(value) = self.get(keyword) else { return Ok(None) };
        let converted = convert(value).ok_or_else(|| self.error(value, &format!("must be {expected}")))?;
        Ok(Some(converted))
    }

    fn string(&self, keyword: &str) -> Result<Option<&'a str>> {
        self.read(keyword, "a string", Value::as_str)
    }

    fn array(&self, keyword: &str) -> Result<Option<&'a [Value]>> {
        self.read(keyword, "an array", |value| if let Value::Array(items) = value { Some(&**items) } else { None })
    }

    fn members(&self, keyword: &str) -> Result<&'a [(String, Value)]> {
        let members = |value: &'a Value| if let Value::Object(members) = value { Some(&**members) } else { None };
        Ok(self.read(keyword, "an object", members)?.unwrap_or_default())
    }

    fn names(&self, value: &Value) -> Result<Names> {
        let invalid = || self.error(value, "must be an array of property names");
        let Value::Array(names) = value else { return Err(invalid()) };
        names.iter().map(|name| name.as_str().map(Box::from).ok_or_else(invalid)).collect()
    }

    fn size(&self, min: &str, max: &str) -> Result<Size> {
        let count = |keyword| self.read(keyword, "a non-negative integer", |value| number(value)?.to_count());
        Ok(Size { min: count(min)?, max: count(max)? })
    }

    fn bound(&self, inclusive: &str, exclusive: &str) -> Result<Bound> {
        let limit = self.read(inclusive, "a number", number)?;
        Ok(match (self.draft, self.get(exclusive)) {
            (Draft::V4, Some(Value::Bool(true))) => Bound { inclusive: None, exclusive: limit },
            (Draft::V4, Some(Value::Bool(false))) => Bound { inclusive: limit, exclusive: None },
            _ => {
                let expected = "a number, or a boolean if $schema names draft 4";
                Bound { inclusive: limit, exclusive: self.read(exclusive, expected, number)? }
            }
        })
    }

    fn divisor(&self, keyword: &str) -> Result<Option<Decimal>> {
        let usable = |number: &Decimal| *number > Decimal::default() && number.digits().len() <= DIVISOR_DIGITS_MAX;
        let expected = format!("a positive number with at most {DIVISOR_DIGITS_MAX} significant digits");
        self.read(keyword, &expected, |value| number(value).filter(usable))
    }

    fn pattern(&self, keyword: &str, pattern: &str) -> Result<Box<str>> {
        match pattern::syntax_error(pattern) {
            Some(error) => Err(self.invalid(keyword, &format!("invalid pattern \"{}\": {error}", excerpt(pattern)))),
            None => Ok(pattern.into()),
        }
    }
}
