//! The compatibility rules for the keywords of each type.
//!
//! The kinds of change have Confluent's names. They describe the step from the writer to the reader, so "added" means
//! that only the reader has it.

use std::cmp::Ordering;

use super::super::decimal::Decimal;
use super::super::node::{ANY, ArrayRules, Bound, NEVER, Names, Node, NodeId, NumberRules, ObjectRules, Size};
use super::super::{excerpt, list, member_path};
use super::{Checker, Finding, compared};

/// The words that differ between the rules for the properties of objects and for the items of tuples.
struct Content {
    /// In the kinds of change.
    kind: &'static str,
    rest_kind: &'static str,
    /// In the messages.
    noun: &'static str,
    rest_keyword: &'static str,
}

const PROPERTIES: Content = Content {
    kind: "PROPERTY",
    rest_kind: "ADDITIONAL_PROPERTIES",
    noun: "property",
    rest_keyword: "additionalProperties",
};
const ITEMS: Content =
    Content { kind: "ITEM", rest_kind: "ADDITIONAL_ITEMS", noun: "item", rest_keyword: "additionalItems" };

/// A property or item that only one of the schemas declares.
#[derive(Clone, Copy)]
enum Change {
    Added,
    Removed,
}

impl Checker<'_> {
    /// Compares nodes that have no subschemas or are of different kinds.
    pub(super) fn scalars(&mut self, reader: &Node, writer: &Node, out: &mut Vec<Finding>) {
        match (reader, writer) {
            (Node::Number(reader), Node::Number(writer)) => self.numbers(reader, writer, out),
            (Node::String(reader), Node::String(writer)) => {
                sizes(reader.size, writer.size, "Length", out);
                if let Some(pattern) = &reader.pattern
                    && self.budget.spend_on(pattern)
                    && reader.pattern != writer.pattern
                {
                    let change = if writer.pattern.is_some() { "CHANGED" } else { "ADDED" };
                    out.push(restricted("pattern", change, pattern, writer.pattern.as_ref()));
                }
            }
            (Node::Enum(reader), Node::Enum(writer)) => {
                if let Some(missing) = self.missing(writer, reader) {
                    let narrowed = self.missing(reader, writer).is_none();
                    let kind = if narrowed { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
                    out.push(Finding::new("/enum", kind, format!("the reader does not allow {missing}")));
                }
            }
            _ => {
                let read = reader.description();
                let written = writer.description();
                let detail = format!("the reader expects {read}, but the writer allows {written}");
                out.push(Finding::new("", "TYPE_CHANGED", detail));
            }
        }
    }

    /// Lists those of `names` that `other` lacks, if there are any.
    fn missing(&mut self, names: &Names, other: &Names) -> Option<String> {
        let paid_for = names.iter().take_while(|name| self.budget.spend_on(name));
        let mut missing = paid_for.filter(|name| !other.contains(*name)).peekable();
        let has_missing = missing.peek().is_some();
        if has_missing { Some(list(missing)) } else { None }
    }

    fn numbers(&mut self, reader: &NumberRules, writer: &NumberRules, out: &mut Vec<Finding>) {
        if reader.integer && !writer.integer {
            out.push(Finding::new(
                "",
                "TYPE_NARROWED",
                "the reader expects an integer, but the writer allows any number",
            ));
        }
        for bound in [&reader.min, &reader.max, &writer.min, &writer.max] {
            for limit in [&bound.inclusive, &bound.exclusive].into_iter().flatten() {
                self.budget.spend_on(limit.digits());
            }
        }
        bounds(&reader.min, &writer.min, Ordering::Greater, out);
        bounds(&reader.max, &writer.max, Ordering::Less, out);
        if let Some(divisor) = &reader.multiple_of {
            if writer.multiple_of.as_ref().is_some_and(|written| written.is_multiple_of(divisor)) {
                return;
            }
            let change = match &writer.multiple_of {
                Some(written) if divisor.is_multiple_of(written) => "EXPANDED",
                Some(_) => "CHANGED",
                None => "ADDED",
            };
            out.push(restricted("multipleOf", change, divisor, writer.multiple_of.as_ref()));
        }
    }

    pub(super) fn arrays(&mut self, reader: &ArrayRules, writer: &ArrayRules, out: &mut Vec<Finding>) {
        sizes(reader.size, writer.size, "Items", out);
        if reader.unique && !writer.unique {
            out.push(restricted("uniqueItems", "ADDED", "true", None));
        }
        let read_rest = reader.rest.unwrap_or(ANY);
        let written_rest = writer.rest.unwrap_or(ANY);
        for position in 0..reader.tuple.len().max(writer.tuple.len()) {
            let path = || format!("/items/{position}");
            match (reader.tuple.get(position), writer.tuple.get(position)) {
                (Some(read), Some(written)) => self.descend(*read, *written, path, out),
                // An array that is not a tuple counts as an open tuple, unless its `items` allows nothing.
                (Some(read), None) if writer.tuple.is_empty() && written_rest != NEVER => {
                    self.undeclared(&ITEMS, Change::Added, (*read, ANY), &path, out);
                }
                (Some(read), None) => self.undeclared(&ITEMS, Change::Added, (*read, written_rest), &path, out),
                (None, Some(written)) => self.undeclared(&ITEMS, Change::Removed, (read_rest, *written), &path, out),
                (None, None) => {}
            }
        }
        if reader.tuple.is_empty() {
            self.descend(read_rest, written_rest, || "/items".to_owned(), out);
        } else {
            self.rest(&ITEMS, read_rest, written_rest, out);
        }
    }

    pub(super) fn objects(&mut self, reader: &ObjectRules, writer: &ObjectRules, out: &mut Vec<Finding>) {
        sizes(reader.size, writer.size, "Properties", out);
        for (name, read) in &reader.properties {
            self.budget.spend_on(name);
            match writer.properties.get(name) {
                Some(written) => self.descend(read.schema, written.schema, || member_path("/properties", name), out),
                None => self.added_property(name, read.schema, writer, out),
            }
        }
        self.removed_properties(reader, writer, out);
        self.required(reader, writer, out);
        self.dependencies(reader, writer, out);
        self.pattern_properties(reader, writer, out);
        self.rest(&PROPERTIES, reader.additional.unwrap_or(ANY), writer.additional.unwrap_or(ANY), out);
    }

    /// The schemas that apply to a property that `rules` does not declare. There is at least one.
    fn schemas_of(&mut self, rules: &ObjectRules, name: &str) -> Vec<NodeId> {
        let mut schemas = Vec::new();
        for (pattern, schema) in &rules.patterns {
            match self.patterns.is_match(pattern, name, &mut self.budget) {
                Some(true) => schemas.push(*schema),
                None if self.budget.is_exceeded() => break,
                _ => {}
            }
        }
        if schemas.is_empty() {
            schemas.push(rules.additional.unwrap_or(ANY));
        }
        schemas
    }

    fn added_property(&mut self, name: &str, read: NodeId, writer: &ObjectRules, out: &mut Vec<Finding>) {
        // The writer's value matches all of these schemas, so it is enough that the reader accepts one.
        let schemas = self.schemas_of(writer, name);
        if self.is_lenient && schemas.iter().all(|written| compared(self.writer, *written) == ANY) {
            return;
        }
        let accepts_any = schemas.iter().any(|written| self.accepts(self.pair(read, *written)));
        if !accepts_any && let Some(written) = schemas.first() {
            self.undeclared(&PROPERTIES, Change::Added, (read, *written), &|| member_path("/properties", name), out);
        }
    }

    fn removed_properties(&mut self, reader: &ObjectRules, writer: &ObjectRules, out: &mut Vec<Finding>) {
        for (name, written) in &writer.properties {
            let is_within_budget = self.budget.spend_on(name);
            if is_within_budget && !reader.properties.contains_key(name) {
                let path = || member_path("/properties", name);
                for read in self.schemas_of(reader, name) {
                    if self.is_lenient && compared(self.reader, read) == NEVER {
                        continue;
                    }
                    self.undeclared(&PROPERTIES, Change::Removed, (read, written.schema), &path, out);
                }
            }
        }
    }

    /// Compares a property or item of one schema with what the other schema allows in its place.
    fn undeclared(
        &mut self,
        content: &Content,
        change: Change,
        (read, written): (NodeId, NodeId),
        path: &dyn Fn() -> String,
        out: &mut Vec<Finding>,
    ) {
        let pair = self.pair(read, written);
        if !self.accepts(pair) {
            let partially_open = match change {
                Change::Added => pair.writer != ANY,
                Change::Removed => pair.reader != NEVER,
            };
            out.push(content.finding(change, partially_open, path()));
        }
    }

    /// Compares the schemas for the properties or items that neither side declares.
    fn rest(&mut self, content: &Content, read: NodeId, written: NodeId, out: &mut Vec<Finding>) {
        let Content { rest_kind, rest_keyword, .. } = content;
        let pair = self.pair(read, written);
        if self.accepts(pair) {
            return;
        }
        let path = format!("/{rest_keyword}");
        out.push(if pair.reader == NEVER {
            let detail = "the reader's content model is closed, but the writer's is not";
            Finding::new(path, format!("{rest_kind}_REMOVED"), detail)
        } else if pair.writer == ANY {
            let detail = "the reader restricts undeclared values, but the writer's content model is open";
            Finding::new(path, format!("{rest_kind}_NARROWED"), detail)
        } else {
            Finding { path, ..Finding::nested(pair) }
        });
    }

    fn required(&mut self, reader: &ObjectRules, writer: &ObjectRules, out: &mut Vec<Finding>) {
        for name in &reader.required {
            let property = reader.properties.get(name);
            let has_default = property.is_some_and(|property| property.has_default);
            let is_within_budget = self.budget.spend_on(name);
            if !is_within_budget || has_default || writer.required.contains(name) {
                continue;
            }
            let is_new = property.is_some() && !writer.properties.contains_key(name);
            let kind = if is_new && compared(self.writer, writer.additional.unwrap_or(ANY)) != ANY {
                "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
            } else {
                "REQUIRED_ATTRIBUTE_ADDED"
            };
            let detail =
                "the reader requires this property, but the writer does not; make it optional or give it a default";
            out.push(Finding::new(member_path("/properties", name), kind, detail));
        }
    }

    fn dependencies(&mut self, reader: &ObjectRules, writer: &ObjectRules, out: &mut Vec<Finding>) {
        for (name, read) in &reader.dependent_required {
            self.budget.spend_on(name);
            let written = writer.dependent_required.get(name);
            if let Some(missing) = self.missing(read, written.unwrap_or(&Names::new())) {
                let kind = match written {
                    Some(written) if self.missing(written, read).is_none() => "DEPENDENCY_ARRAY_EXTENDED",
                    Some(_) => "DEPENDENCY_ARRAY_CHANGED",
                    None => "DEPENDENCY_ARRAY_ADDED",
                };
                let detail = format!("only the reader requires {missing} when this property is present");
                out.push(Finding::new(member_path("/dependencies", name), kind, detail));
            }
        }
        for (name, read) in &reader.dependent_schemas {
            self.budget.spend_on(name);
            let path = || member_path("/dependencies", name);
            if let Some(written) = writer.dependent_schemas.get(name) {
                self.descend(*read, *written, path, out);
            } else {
                let detail = "only the reader applies a schema when this property is present";
                out.push(Finding::new(path(), "DEPENDENCY_SCHEMA_ADDED", detail));
            }
        }
    }

    /// Only the patterns that both schemas have can be compared.
    fn pattern_properties(&mut self, reader: &ObjectRules, writer: &ObjectRules, out: &mut Vec<Finding>) {
        for (pattern, read) in &reader.patterns {
            self.budget.spend_on(pattern);
            if let Some(written) = writer.patterns.get(pattern) {
                self.descend(*read, *written, || member_path("/patternProperties", pattern), out);
            }
        }
    }
}

impl Content {
    fn finding(&self, change: Change, partially_open: bool, path: String) -> Finding {
        let Self { kind, noun, rest_keyword, .. } = self;
        let (change, detail) = match (change, partially_open) {
            (Change::Added, false) => (
                "ADDED_TO_OPEN",
                format!(
                    "only the reader declares this {noun}, and the writer's open content model allows any value for \
                     it; set \"{rest_keyword}\": false from the first version on, or use another compatibility level"
                ),
            ),
            (Change::Added, true) => (
                "ADDED_NOT_COVERED_BY_PARTIALLY_OPEN",
                format!("only the reader declares this {noun}, and it rejects values that the writer allows for it"),
            ),
            (Change::Removed, false) => (
                "REMOVED_FROM_CLOSED",
                format!(
                    "only the writer declares this {noun}, and the reader's closed content model rejects it; keep it \
                     in the reader as an optional {noun}"
                ),
            ),
            (Change::Removed, true) => (
                "REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN",
                format!("only the writer declares this {noun}, and the reader rejects some of its values"),
            ),
        };
        Finding::new(path, format!("{kind}_{change}_CONTENT_MODEL"), detail)
    }
}

/// A finding for a keyword whose value is stricter in the reader. For `maxLength`, the kind starts with `MAX_LENGTH`.
fn restricted<T: ToString + ?Sized>(keyword: &str, change: &str, read: &T, written: Option<&T>) -> Finding {
    let mut kind = String::new();
    for char in keyword.chars() {
        if char.is_ascii_uppercase() {
            kind.push('_');
        }
        kind.push(char.to_ascii_uppercase());
    }
    let read = excerpt(&read.to_string());
    let written = match written {
        Some(written) => excerpt(&written.to_string()),
        None => "none".to_owned(),
    };
    let detail = format!("the reader's {keyword} is {read}, but the writer has {written}");
    Finding::new(format!("/{keyword}"), format!("{kind}_{change}"), detail)
}

/// The name of a change that makes a limit stricter. `stricter` is `Greater` for a minimum and `Less` for a maximum.
fn tightening(had_limit: bool, stricter: Ordering) -> &'static str {
    match (had_limit, stricter) {
        (false, _) => "ADDED",
        (true, Ordering::Greater) => "INCREASED",
        (true, _) => "DECREASED",
    }
}

/// Compares the size limits. `keyword` is the suffix of their names, such as `Length` for `minLength` and `maxLength`.
fn sizes(reader: Size, writer: Size, keyword: &str, out: &mut Vec<Finding>) {
    size_limit(reader.min, writer.min, Ordering::Greater, keyword, out);
    size_limit(reader.max, writer.max, Ordering::Less, keyword, out);
}

fn size_limit(read: Option<usize>, written: Option<usize>, stricter: Ordering, keyword: &str, out: &mut Vec<Finding>) {
    let Some(read) = read else { return };
    if written.is_none_or(|written| read.cmp(&written) == stricter) {
        let prefix = if stricter.is_gt() { "min" } else { "max" };
        let change = tightening(written.is_some(), stricter);
        out.push(restricted(&format!("{prefix}{keyword}"), change, &read, written.as_ref()));
    }
}

fn bounds(reader: &Bound, writer: &Bound, stricter: Ordering, out: &mut Vec<Finding>) {
    let [inclusive_keyword, exclusive_keyword] =
        if stricter.is_gt() { ["minimum", "exclusiveMinimum"] } else { ["maximum", "exclusiveMaximum"] };
    let mut report = |keyword, read: &Decimal, written: Option<&Decimal>| {
        out.push(restricted(keyword, tightening(written.is_some(), stricter), read, written));
    };

    if let Some(read) = &reader.inclusive {
        let mut limits = writer.exclusive.iter().chain(&writer.inclusive);
        if limits.all(|limit| read.cmp(limit) == stricter) {
            report(inclusive_keyword, read, writer.inclusive.as_ref());
        }
    }
    if let Some(read) = &reader.exclusive {
        let is_implied_by_exclusive = writer.exclusive.as_ref().is_some_and(|limit| read.cmp(limit) != stricter);
        // An equal inclusive limit allows a value that the reader rejects.
        let is_implied_by_inclusive = writer.inclusive.as_ref().is_some_and(|limit| limit.cmp(read) == stricter);
        if !is_implied_by_exclusive && !is_implied_by_inclusive {
            report(exclusive_keyword, read, writer.exclusive.as_ref());
        }
    }
}
