//! Checks whether a reader schema accepts what a writer schema accepts, by the rules of Confluent's registry.
//!
//! The rules compare structure, so they reject some safe changes and do not notice some unsafe ones. This file walks
//! the two graphs and pairs up the parts of `allOf`, `anyOf` and `oneOf`. [`rules`] compares the keywords of each type.

mod rules;

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;

use super::budget::Budget;
use super::list;
use super::node::{Graph, Node, NodeId};
use super::pattern::Patterns;
use crate::{Comparison, INCOMPATIBILITIES_MAX};

const STEPS_MAX: usize = 2_000_000;
/// The cost of remembering a pair or a finding. With `STEPS_MAX`, it bounds the memory of a check.
const STEPS_PER_ENTRY: usize = 4;
/// The memory of an entry, divided by its steps.
const BYTES_PER_STEP: usize = 32;
/// A longer path is reported without its start.
const PATH_BYTES_MAX: usize = 1000;

pub(super) fn check(reader: &Graph, writer: &Graph, comparison: &mut Comparison) -> Vec<String> {
    let steps = STEPS_MAX.min(comparison.memory_bytes / BYTES_PER_STEP);
    let mut checker = Checker {
        reader,
        writer,
        swapped: false,
        is_lenient: comparison.is_lenient,
        budget: Budget::new(steps),
        patterns: Patterns::default(),
        verdicts: HashMap::new(),
        accepted: Vec::new(),
    };
    let mut findings = Vec::new();
    checker.descend(reader.root, writer.root, String::new, &mut findings);
    comparison.steps += steps - checker.budget.steps_left();
    match checker.budget.exceeded() {
        Some(limit) => vec![format!("SCHEMA_TOO_COMPLEX at #: the schemas were not compared, because that {limit}")],
        None => checker.messages(&findings),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Pair {
    reader: NodeId,
    writer: NodeId,
    swapped: bool,
}

/// How much an incompatible pair differs. The fields are in the order of their weight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Distance {
    is_other_kind: bool,
    differences: usize,
}

/// A reason why a pair is incompatible.
struct Finding {
    /// Relative to the pair.
    path: String,
    cause: Cause,
}

enum Cause {
    Rule {
        kind: String,
        detail: String,
    },
    /// The findings of a pair of subschemas.
    Nested(Pair),
}

impl Finding {
    fn new(path: impl Into<String>, kind: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { path: path.into(), cause: Cause::Rule { kind: kind.into(), detail: detail.into() } }
    }

    fn nested(pair: Pair) -> Self {
        Self { path: String::new(), cause: Cause::Nested(pair) }
    }
}

enum Verdict {
    /// The comparison is in progress. A recursive schema that reaches the pair again assumes that it is compatible.
    Pending {
        assumed: bool,
    },
    Compatible,
    Incompatible(Vec<Finding>),
}

struct Checker<'a> {
    reader: &'a Graph,
    writer: &'a Graph,
    /// Whether the two graphs have changed roles, as they do inside `not`.
    swapped: bool,
    is_lenient: bool,
    budget: Budget,
    patterns: Patterns,
    verdicts: HashMap<Pair, Verdict>,
    /// The pairs that were found compatible, in order. Used to forget the verdicts that rest on a wrong assumption.
    accepted: Vec<Pair>,
}

/// The node that the rules compare for `id`. The rules ignore `unevaluatedProperties` and `unevaluatedItems` beside
/// other subschemas.
fn compared(graph: &Graph, id: NodeId) -> NodeId {
    match graph.node(id) {
        Node::Unevaluated { inner, .. } => graph.target(*inner),
        _ => graph.target(id),
    }
}

impl<'a> Checker<'a> {
    fn pair(&self, reader: NodeId, writer: NodeId) -> Pair {
        Pair { reader: compared(self.reader, reader), writer: compared(self.writer, writer), swapped: self.swapped }
    }

    fn nodes(&self, pair: Pair) -> (&'a Node, &'a Node) {
        (self.reader.node(pair.reader), self.writer.node(pair.writer))
    }

    /// Compares two subschemas, and adds a finding at `path` if they are incompatible.
    fn descend(&mut self, reader: NodeId, writer: NodeId, path: impl FnOnce() -> String, out: &mut Vec<Finding>) {
        let pair = self.pair(reader, writer);
        if !self.accepts(pair) {
            out.push(Finding { path: path(), cause: Cause::Nested(pair) });
        }
    }

    /// Whether the pair's reader accepts every value that its writer accepts. True once the budget is exceeded.
    fn accepts(&mut self, pair: Pair) -> bool {
        if let Some(known) = self.recall(pair) {
            return known;
        }
        let accepted_before = self.accepted.len();
        let mut findings = Vec::new();
        self.compare(pair, &mut findings);
        self.remember(pair, findings, accepted_before)
    }

    /// Returns whether the pair is compatible, if that is known or the budget is exceeded. Otherwise marks the pair as
    /// pending and returns `None`.
    fn recall(&mut self, pair: Pair) -> Option<bool> {
        if !self.budget.spend(1) {
            return Some(true);
        }
        if let Some(verdict) = self.verdicts.get_mut(&pair) {
            if let Verdict::Pending { assumed } = verdict {
                *assumed = true;
            }
            let is_compatible = matches!(verdict, Verdict::Pending { .. } | Verdict::Compatible);
            return Some(is_compatible);
        }

        let is_within_budget = self.budget.enter();
        if !is_within_budget {
            return Some(true);
        }
        self.verdicts.insert(pair, Verdict::Pending { assumed: false });
        None
    }

    /// Ends a comparison and stores its verdict. `accepted_before` is the length that `accepted` had at its start.
    fn remember(&mut self, pair: Pair, mut findings: Vec<Finding>, accepted_before: usize) -> bool {
        self.budget.leave();
        for finding in &findings {
            let detail = if let Cause::Rule { detail, .. } = &finding.cause { detail.len() } else { 0 };
            self.budget.spend(STEPS_PER_ENTRY + (finding.path.len() + detail) / 32);
        }
        self.budget.spend(STEPS_PER_ENTRY);

        if findings.is_empty() {
            self.verdicts.insert(pair, Verdict::Compatible);
            self.accepted.push(pair);
            return true;
        }
        findings.truncate(INCOMPATIBILITIES_MAX);
        findings.shrink_to_fit();
        let previous = self.verdicts.insert(pair, Verdict::Incompatible(findings));
        if let Some(Verdict::Pending { assumed: true }) = previous {
            // The pair was wrongly assumed to be compatible, so forget the verdicts that may depend on that.
            for pair in self.accepted.split_off(accepted_before) {
                self.verdicts.remove(&pair);
            }
        }
        false
    }

    fn compare(&mut self, pair: Pair, out: &mut Vec<Finding>) {
        match self.nodes(pair) {
            (Node::Any, _)
            | (_, Node::Never)
            | (Node::Null, Node::Null)
            | (Node::Boolean, Node::Boolean)
            | (Node::If { .. }, Node::If { .. }) => {}
            (Node::AllOf(parts), _) => self.read_parts(parts, pair.writer, out),
            (Node::OneOf(_), Node::AnyOf(_)) => out.push(any_of_became_one_of()),
            (_, Node::AnyOf(written) | Node::OneOf(written)) => self.written_alternatives(pair, written, out),
            (Node::AnyOf(_) | Node::OneOf(_), _) | (_, Node::AllOf(_)) => self.choose(pair, 0, out),
            (&Node::Unevaluated { inner, .. }, _) => self.descend(inner, pair.writer, String::new, out),
            (_, &Node::Unevaluated { inner, .. }) => self.descend(pair.reader, inner, String::new, out),
            (Node::Not(reader), Node::Not(writer)) => self.negations(*reader, *writer, out),
            (Node::Array(reader), Node::Array(writer)) => self.arrays(reader, writer, out),
            (Node::Object(reader), Node::Object(writer)) => self.objects(reader, writer, out),
            (reader, writer) => self.scalars(reader, writer, out),
        }
    }

    /// Each part of the reader's `allOf` must accept the writer. The writer's part in the same position is tried first.
    fn read_parts(&mut self, parts: &[NodeId], writer: NodeId, out: &mut Vec<Finding>) {
        let written = if let Node::AllOf(ids) = self.writer.node(writer) { &**ids } else { &[] };
        for (position, part) in parts.iter().enumerate() {
            let whole = self.pair(*part, writer);
            let counterpart = written.get(position).map_or(whole, |written| self.pair(*part, *written));
            if !self.accepts(counterpart) && !self.accepts(whole) {
                let corresponds = parts.len() == written.len() && self.same_kind(counterpart);
                out.push(Finding::nested(if corresponds { counterpart } else { whole }));
            }
        }
    }

    fn same_kind(&self, pair: Pair) -> bool {
        let (reader, writer) = self.nodes(pair);
        discriminant(reader) == discriminant(writer)
    }

    /// The reader must accept each of the writer's alternatives.
    fn written_alternatives(&mut self, pair: Pair, written: &[NodeId], out: &mut Vec<Finding>) {
        for (position, alternative) in written.iter().enumerate() {
            let pair = self.pair(pair.reader, *alternative);
            if let Node::AnyOf(_) | Node::OneOf(_) = self.reader.node(pair.reader) {
                self.choose(pair, position, out);
            } else if !self.accepts(pair) {
                out.push(Finding::nested(pair));
            }
        }
    }

    /// Looks for one of the reader's alternatives that accepts the writer, or for one part of the writer's `allOf` that
    /// the reader accepts. The search starts at position `first`, because most alternatives keep their position.
    fn choose(&mut self, pair: Pair, first: usize, out: &mut Vec<Finding>) {
        let (reader, writer) = self.nodes(pair);
        let alternatives = if let Node::AnyOf(ids) | Node::OneOf(ids) = reader { &**ids } else { &[] };
        let parts = if let Node::AllOf(ids) = writer { &**ids } else { &[] };
        let (before, after) = alternatives.split_at(first.min(alternatives.len()));
        let alternatives = after.iter().chain(before).map(|alternative| (*alternative, pair.writer));
        let candidates = alternatives.chain(parts.iter().map(|part| (pair.reader, *part)));
        let nested_union = matches!(writer, Node::AnyOf(_) | Node::OneOf(_)).then_some((pair.reader, pair.writer));

        let mut closest = None;
        for (tried, (reader_id, writer_id)) in candidates.chain(nested_union).enumerate() {
            let candidate = self.pair(reader_id, writer_id);
            if self.accepts(candidate) {
                return;
            }
            if let Some(distance) = self.distance(candidate, tried > 0)
                && closest.is_none_or(|(least, _)| distance < least)
            {
                closest = Some((distance, candidate));
            }
        }
        match closest {
            Some((_, pair)) => out.push(Finding::nested(pair)),
            None => out.push(self.no_candidate(reader, writer)),
        }
    }

    /// How much an incompatible pair differs, or `None` if its findings would not explain a failed search. A change of
    /// position counts as two differences.
    fn distance(&self, pair: Pair, moved: bool) -> Option<Distance> {
        let Some(Verdict::Incompatible(findings)) = self.verdicts.get(&pair) else { return None };
        let own = findings.iter().filter(|finding| matches!(finding.cause, Cause::Rule { .. })).count();
        let has_nested_findings = own < findings.len();
        let is_other_kind = !self.same_kind(pair);
        if is_other_kind && !has_nested_findings {
            return None;
        }
        Some(Distance { is_other_kind, differences: if moved { own + 2 } else { own } })
    }

    fn no_candidate(&self, reader: &Node, writer: &Node) -> Finding {
        let describe = |graph: &Graph, node: &Node| match node {
            Node::AllOf(ids) | Node::AnyOf(ids) | Node::OneOf(ids) => {
                list(ids.iter().map(|id| graph.node(*id).description()))
            }
            _ => node.description().to_owned(),
        };
        let read = describe(self.reader, reader);
        let written = describe(self.writer, writer);
        if let Node::AnyOf(_) | Node::OneOf(_) = reader {
            let detail = format!("the writer allows {written}, but none of the reader's alternatives ({read}) does");
            Finding::new("", "SUM_TYPE_NARROWED", detail)
        } else {
            let detail = format!("the reader expects {read}, but none of the writer's constraints ({written}) does");
            Finding::new("", "COMBINED_TYPE_SUBSCHEMAS_CHANGED", detail)
        }
    }

    /// The reader may forbid only what the writer forbids.
    fn negations(&mut self, reader: NodeId, writer: NodeId, out: &mut Vec<Finding>) {
        self.swap();
        let narrowed = self.accepts(self.pair(writer, reader));
        self.swap();
        if !narrowed {
            out.push(Finding::new("/not", "NOT_TYPE_EXTENDED", "the reader forbids values that the writer allows"));
        }
    }

    fn swap(&mut self) {
        std::mem::swap(&mut self.reader, &mut self.writer);
        self.swapped = !self.swapped;
    }

    /// Lists the findings depth first. A definition that is used in several places is reported only once.
    fn messages(&self, findings: &[Finding]) -> Vec<String> {
        let mut messages = Vec::new();
        let mut path = String::from("#");
        let mut reported = HashSet::new();
        let mut stack: Vec<_> = findings.iter().map(|finding| (path.len(), finding)).collect();
        while messages.len() < INCOMPATIBILITIES_MAX
            && let Some((parent_path_len, finding)) = stack.pop()
        {
            path.truncate(parent_path_len);
            path.push_str(&finding.path);
            match &finding.cause {
                Cause::Rule { kind, detail } => {
                    let excess = path.len().saturating_sub(PATH_BYTES_MAX);
                    let (cut, kept) = path.split_at(path.ceil_char_boundary(excess));
                    let ellipsis = if cut.is_empty() { "" } else { "..." };
                    let message = format!("{kind} at {ellipsis}{kept}: {detail}");
                    if !messages.contains(&message) {
                        messages.push(message);
                    }
                }
                Cause::Nested(pair) => {
                    if let Some(Verdict::Incompatible(findings)) = self.verdicts.get(pair)
                        && reported.insert(*pair)
                    {
                        stack.extend(findings.iter().rev().map(|finding| (path.len(), finding)));
                    }
                }
            }
        }
        messages
    }
}

fn any_of_became_one_of() -> Finding {
    let detail = "the reader has oneOf where the writer has anyOf or a list of types, whose alternatives may overlap; \
                  use anyOf in both";
    Finding::new("", "COMBINED_TYPE_CHANGED", detail)
}
