//! Checks a record against a schema, and reports the first rule that it violates.
//!
//! `format` and the patterns that cannot be evaluated are not checked, and never cause a rejection.

use std::cmp::Ordering;
use std::collections::{BTreeSet, HashSet};

use super::budget::Budget;
use super::decimal::Decimal;
use super::node::{
    ANY, ArrayRules, Contains, Graph, NEVER, Names, Node, NodeId, NumberRules, ObjectRules, Size, StringRules,
    canonical,
};
use super::pattern::Patterns;
use super::{SchemaError, Value, excerpt, list, member_path};

/// The budget of a record is this, plus `STEPS_PER_BYTE` for each of its bytes.
const STEPS: usize = 5_000_000;
const STEPS_PER_BYTE: usize = 20;

/// `bytes` is the size of the record's text.
pub(super) fn check(graph: &Graph, patterns: &Patterns, record: &Value, bytes: usize) -> Result<(), SchemaError> {
    let budget = Budget::new(STEPS.saturating_add(bytes.saturating_mul(STEPS_PER_BYTE)));
    let mut validator = Validator { graph, patterns, budget, evaluated: Vec::new(), unchecked: 0 };
    let outcome = validator.check(graph.root, record);
    if let Some(limit) = validator.budget.exceeded() {
        return Err(SchemaError(format!("cannot validate the record, because that {limit}")));
    }
    outcome.map_err(|violation| {
        let Violation { path, rule, .. } = *violation;
        let place = if path.is_empty() { "the record".to_owned() } else { path.into_iter().rev().collect() };
        SchemaError(format!("{place}: {rule}"))
    })
}

struct Violation {
    /// The parts of the JSON pointer to the value, innermost first.
    path: Vec<String>,
    rule: String,
    /// The type that was expected, if that is the violated rule.
    expected: Option<&'static str>,
}

type Outcome = Result<(), Box<Violation>>;

fn violation(rule: impl Into<String>) -> Outcome {
    Err(Box::new(Violation { path: Vec::new(), rule: rule.into(), expected: None }))
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}

fn wrong_type(node: &Node, value: &Value) -> Outcome {
    let expected = node.description();
    let rule = format!("expected {expected}, but found {}", type_name(value));
    Err(Box::new(Violation { path: Vec::new(), rule, expected: Some(expected) }))
}

/// What is kept of the violations of the alternatives of `anyOf` or `oneOf`.
#[derive(Default)]
struct Mismatches {
    /// The expected types of the alternatives that failed on the value's type.
    types: BTreeSet<&'static str>,
    /// Among the other violations, the one that is deepest in the value. The first wins a tie.
    closest: Option<Box<Violation>>,
    /// The number of those other violations.
    others: usize,
}

impl Mismatches {
    fn add(&mut self, violation: Box<Violation>) {
        if violation.path.is_empty()
            && let Some(expected) = violation.expected
        {
            self.types.insert(expected);
            return;
        }
        self.others += 1;
        if self.closest.as_ref().is_none_or(|closest| closest.path.len() < violation.path.len()) {
            self.closest = Some(violation);
        }
    }

    /// The error for a value that matches no alternative.
    fn into_outcome(self, value: &Value) -> Outcome {
        const NOTE: &str = " (and no other alternative matches)";
        let Some(mut closest) = self.closest else {
            let types = Vec::from_iter(self.types).join(" or ");
            let types = if types.is_empty() { Node::Never.description() } else { &types };
            return violation(format!("expected {types}, but found {}", type_name(value)));
        };
        if self.others > 1 && !closest.rule.ends_with(NOTE) {
            closest.rule.push_str(NOTE);
        }
        Err(closest)
    }
}

/// Checks the size limits. `keyword` is the suffix of their names, such as `Length` for `minLength` and `maxLength`.
fn check_size(size: Size, actual: usize, unit: &str, keyword: &str) -> Outcome {
    match (size.min, size.max) {
        (Some(min), _) if actual < min => violation(format!("has {actual} {unit}, but min{keyword} is {min}")),
        (_, Some(max)) if actual > max => violation(format!("has {actual} {unit}, but max{keyword} is {max}")),
        _ => Ok(()),
    }
}

/// How many alternatives a value may match.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Allowed {
    Several,
    One,
}

struct Validator<'a> {
    graph: &'a Graph,
    patterns: &'a Patterns,
    budget: Budget,
    /// The positions of the items or properties of the current value that a keyword has covered.
    evaluated: Vec<usize>,
    /// How many constraints were skipped. A match that skips a constraint is uncertain, so it never makes `not` or
    /// `oneOf` fail.
    unchecked: usize,
}

impl Validator<'_> {
    fn check(&mut self, id: NodeId, value: &Value) -> Outcome {
        if !self.budget.enter() {
            // Nobody sees this violation, because an exceeded budget is reported instead.
            return violation("");
        }
        let evaluated = self.evaluated.len();
        let outcome = self.dispatch(self.graph.node(id), value);
        if let Err(violation) = &outcome {
            self.budget.spend_on(&violation.rule);
            self.evaluated.truncate(evaluated);
        }
        self.budget.leave();
        outcome
    }

    fn dispatch(&mut self, node: &Node, value: &Value) -> Outcome {
        match (node, value) {
            (Node::Any, _) | (Node::Null, Value::Null) | (Node::Boolean, Value::Bool(_)) => Ok(()),
            (Node::Never, _) => violation("the schema allows no value here"),
            (Node::Number(rules), Value::Number(text)) => self.number(rules, text),
            (Node::String(rules), Value::String(text)) => self.string(rules, text),
            (Node::Array(rules), Value::Array(items)) => self.array(rules, items),
            (Node::Object(rules), Value::Object(members)) => self.object(rules, members, value),
            (Node::Number(rules), _) if !rules.typed => Ok(()),
            (Node::String(rules), _) if !rules.typed => Ok(()),
            (Node::Array(rules), _) if !rules.typed => Ok(()),
            (Node::Object(rules), _) if !rules.typed => Ok(()),
            (Node::Enum(allowed), _) => self.enumeration(allowed, value),
            (Node::AllOf(parts), _) => parts.iter().try_for_each(|part| self.check(*part, value)),
            (Node::AnyOf(alternatives), _) => self.alternatives(alternatives, value, Allowed::Several),
            (Node::OneOf(alternatives), _) => self.alternatives(alternatives, value, Allowed::One),
            (Node::Not(inner), _) => match self.matches(*inner, value) {
                Some(true) => violation("matches the schema that \"not\" forbids"),
                _ => Ok(()),
            },
            (&Node::If { condition, then, otherwise }, _) => match self.matches(condition, value) {
                Some(holds) => self.check(if holds { then } else { otherwise }, value),
                None => self.check(then, value).or_else(|_| self.check(otherwise, value)),
            },
            (&Node::Unevaluated { inner, properties, items }, _) => {
                self.unevaluated(inner, if let Value::Object(_) = value { properties } else { items }, value)
            }
            _ => wrong_type(node, value),
        }
    }

    /// Whether the value is valid, or `None` if that depends on a constraint that is not checked.
    fn matches(&mut self, id: NodeId, value: &Value) -> Option<bool> {
        let unchecked = self.unchecked;
        if self.check(id, value).is_err() {
            return Some(false);
        }
        if self.unchecked == unchecked { Some(true) } else { None }
    }

    /// Checks the item or property at `position`. Only properties have a `name`.
    fn child(&mut self, id: NodeId, position: usize, name: Option<&str>, value: &Value) -> Outcome {
        let evaluated = self.evaluated.len();
        let mut outcome = match name {
            Some(_) if id == NEVER => violation("the schema does not allow this property"),
            _ => self.check(id, value),
        };
        self.evaluated.truncate(evaluated);
        match &mut outcome {
            Ok(()) => self.evaluated.push(position),
            Err(violation) => violation.path.push(member_path("", name.unwrap_or(&position.to_string()))),
        }
        outcome
    }

    fn alternatives(&mut self, alternatives: &[NodeId], value: &Value, allowed: Allowed) -> Outcome {
        let mut mismatches = Mismatches::default();
        let mut matched = false;
        let mut certain_matches = 0;
        for alternative in alternatives {
            let unchecked = self.unchecked;
            match self.check(*alternative, value) {
                Ok(()) => {
                    matched = true;
                    if self.unchecked == unchecked {
                        certain_matches += 1;
                    }
                }
                Err(violation) => mismatches.add(violation),
            }
            if self.budget.is_exceeded() {
                break;
            }
        }
        if !matched {
            mismatches.into_outcome(value)
        } else if allowed == Allowed::One && certain_matches > 1 {
            violation(format!("matches {certain_matches} alternatives of oneOf, but must match exactly one"))
        } else {
            Ok(())
        }
    }

    fn unevaluated(&mut self, inner: NodeId, rest: Option<NodeId>, value: &Value) -> Outcome {
        let start = self.evaluated.len();
        self.check(inner, value)?;
        let Some(rest) = rest else { return Ok(()) };
        self.budget.spend(self.evaluated.len() - start);
        let evaluated: HashSet<_> = self.evaluated.iter().skip(start).copied().collect();
        let children: Vec<_> = match value {
            Value::Array(items) => items.iter().map(|item| (None, item)).collect(),
            Value::Object(members) => members.iter().map(|(name, value)| (Some(name.as_str()), value)).collect(),
            _ => Vec::new(),
        };
        self.budget.spend(children.len());
        for (position, (name, value)) in children.into_iter().enumerate() {
            if !evaluated.contains(&position) {
                self.child(rest, position, name, value)?;
            }
        }
        Ok(())
    }

    fn canonical(&mut self, value: &Value) -> String {
        let text = canonical(value);
        self.budget.spend(text.len());
        text
    }

    fn enumeration(&mut self, allowed: &Names, value: &Value) -> Outcome {
        let value = self.canonical(value);
        if allowed.contains(value.as_str()) {
            return Ok(());
        }
        violation(format!("{} is not one of the allowed values: {}", excerpt(&value), list(allowed)))
    }

    fn number(&mut self, rules: &NumberRules, text: &str) -> Outcome {
        self.budget.spend(text.len());
        let number = Decimal::new(text);
        if rules.integer && !number.is_integer() {
            return violation(format!("expected an integer, but found {}", excerpt(text)));
        }
        let limits: [(_, _, fn(_) -> _); 4] = [
            ("minimum", &rules.min.inclusive, Ordering::is_ge),
            ("exclusiveMinimum", &rules.min.exclusive, Ordering::is_gt),
            ("maximum", &rules.max.inclusive, Ordering::is_le),
            ("exclusiveMaximum", &rules.max.exclusive, Ordering::is_lt),
        ];
        for (keyword, limit, holds) in limits {
            if let Some(limit) = limit
                && !holds(number.cmp(limit))
            {
                self.budget.spend_on(limit.digits());
                return violation(format!("is {}, but {keyword} is {}", excerpt(text), excerpt(&limit.to_string())));
            }
        }
        match &rules.multiple_of {
            Some(divisor) if !number.is_multiple_of(divisor) => {
                violation(format!("{} is not a multiple of {divisor}", excerpt(text)))
            }
            _ => Ok(()),
        }
    }

    fn string(&mut self, rules: &StringRules, text: &str) -> Outcome {
        self.budget.spend_on(text);
        if rules.has_format {
            self.unchecked += 1;
        }
        check_size(rules.size, text.chars().count(), "characters", "Length")?;
        match &rules.pattern {
            Some(pattern) if self.is_match(pattern, text) == Some(false) => {
                violation(format!("\"{}\" does not match the pattern {}", excerpt(text), excerpt(pattern)))
            }
            _ => Ok(()),
        }
    }

    fn is_match(&mut self, pattern: &str, text: &str) -> Option<bool> {
        let found = self.patterns.is_match(pattern, text, &mut self.budget);
        if found.is_none() {
            self.unchecked += 1;
        }
        found
    }

    fn array(&mut self, rules: &ArrayRules, items: &[Value]) -> Outcome {
        check_size(rules.size, items.len(), "items", "Items")?;
        for (position, item) in items.iter().enumerate() {
            let Some(schema) = rules.tuple.get(position).copied().or(rules.rest) else { break };
            self.child(schema, position, None, item)?;
        }
        if rules.unique {
            self.unique(items)?;
        }
        if let Some(contains) = rules.contains {
            self.contains(contains, items)?;
        }
        Ok(())
    }

    fn unique(&mut self, items: &[Value]) -> Outcome {
        let mut seen = HashSet::new();
        for (position, item) in items.iter().enumerate() {
            let is_new = seen.insert(self.canonical(item));
            if !is_new {
                return violation(format!("item {position} is a duplicate, but uniqueItems is true"));
            }
        }
        Ok(())
    }

    fn contains(&mut self, contains: Contains, items: &[Value]) -> Outcome {
        let evaluated = self.evaluated.len();
        let unchecked = self.unchecked;
        let mut found = 0;
        for (position, item) in items.iter().enumerate() {
            if self.child(contains.schema, position, None, item).is_ok() {
                found += 1;
            }
        }
        if !contains.evaluates {
            self.evaluated.truncate(evaluated);
        }

        let min = contains.matches.min.unwrap_or(1);
        // If a constraint was skipped, `found` may be too high, so the maximum is not checked.
        let max = if self.unchecked == unchecked { contains.matches.max } else { None };
        let size = Size { min: Some(min), max };
        check_size(size, found, "items that match \"contains\"", "Contains")
    }

    fn object(&mut self, rules: &ObjectRules, members: &[(String, Value)], object: &Value) -> Outcome {
        check_size(rules.size, members.len(), "properties", "Properties")?;
        self.required(rules, members)?;
        for (position, (name, value)) in members.iter().enumerate() {
            for schema in self.schemas_of(rules, name)? {
                self.child(schema, position, Some(name), value)?;
            }
            if let Some(schema) = rules.dependent_schemas.get(name.as_str()) {
                self.check(*schema, object)?;
            }
        }
        Ok(())
    }

    fn required(&mut self, rules: &ObjectRules, members: &[(String, Value)]) -> Outcome {
        self.budget.spend(members.iter().map(|(name, _)| 1 + name.len() / 32).sum());
        let present: HashSet<_> = members.iter().map(|(name, _)| name.as_str()).collect();
        if let Some(name) = self.first_missing(&rules.required, &present) {
            return violation(format!("the required property \"{name}\" is missing"));
        }
        for (cause, _) in members {
            if let Some(names) = rules.dependent_required.get(cause.as_str())
                && let Some(name) = self.first_missing(names, &present)
            {
                return violation(format!(
                    "the property \"{name}\" is missing, but \"{}\" requires it",
                    excerpt(cause)
                ));
            }
        }
        Ok(())
    }

    /// The first of `names` that is not `present`, for a message.
    fn first_missing(&mut self, names: &Names, present: &HashSet<&str>) -> Option<String> {
        for name in names {
            let is_within_budget = self.budget.spend_on(name);
            if is_within_budget && !present.contains(&**name) {
                return Some(excerpt(name));
            }
        }
        None
    }

    /// Checks the name of a property, and returns the schemas that its value must match.
    fn schemas_of(&mut self, rules: &ObjectRules, name: &str) -> Result<Vec<NodeId>, Box<Violation>> {
        if let Some(names) = rules.names
            && let Err(mut violation) = self.check(names, &Value::String(name.to_owned()))
        {
            violation.path.push(member_path("", name));
            violation.rule.insert_str(0, "the name violates propertyNames: ");
            return Err(violation);
        }
        let mut schemas: Vec<_> = rules.properties.get(name).map(|property| property.schema).into_iter().collect();
        for (pattern, schema) in &rules.patterns {
            match self.is_match(pattern, name) {
                Some(true) => schemas.push(*schema),
                Some(false) => {}
                None if self.budget.is_exceeded() => break,
                // The pattern may match, so `additionalProperties` must not apply.
                None => schemas.push(ANY),
            }
        }
        if schemas.is_empty() {
            schemas.extend(rules.additional);
        }
        Ok(schemas)
    }
}
