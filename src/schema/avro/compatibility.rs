//! Checks whether one schema can read the data of another, like `SchemaCompatibility` in Java's Avro library.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use streamkeeper_base::types::CollectMap;

use super::AvroSchema;
use super::error::{Quoted, Step, list, located};
use super::model::{Body, Definition, DefinitionId, Field, Name, Type, comparison_steps};
use super::primitive::Primitive;
use crate::{Comparison, DEPTH_MAX, INCOMPATIBILITIES_MAX};

/// Maximum work for one check. Each type of the reader may have to be compared with each type of the writer.
const STEPS_MAX: usize = 10_000_000;
/// The work that is charged for remembering a pair of named types. It bounds the memory of a check.
const PAIR_STEPS: usize = 20;
/// The memory of a remembered pair, divided by its steps.
const BYTES_PER_STEP: usize = 3;
/// Maximum recursion depth. A pair of unions takes two levels, and recursive types can line up in many ways.
const RECURSION_MAX: usize = 4 * DEPTH_MAX;

pub(super) fn incompatibilities(reader: &AvroSchema, writer: &AvroSchema, comparison: &mut Comparison) -> Vec<String> {
    // With little memory, fewer steps are allowed: the step counter starts above 0, closer to `STEPS_MAX`.
    let first_step = STEPS_MAX.saturating_sub(comparison.memory_bytes / BYTES_PER_STEP);
    let mut checker = Checker {
        reader,
        writer,
        verdicts: BTreeMap::new(),
        path: Vec::new(),
        is_probing: false,
        messages: Vec::new(),
        steps: first_step,
        depth: 0,
    };
    checker.can_read(&reader.root, &writer.root);
    comparison.steps += checker.steps - first_step;
    if checker.steps > STEPS_MAX {
        let reason = "the schemas are too large or too deeply recursive to compare; use the compatibility level NONE";
        return vec![format!("TOO_COMPLEX: {reason}")];
    }
    checker.messages
}

#[derive(Clone, Copy)]
enum Verdict {
    /// A pair also has this verdict while it is being checked, so that the check of a recursive type terminates.
    Compatible,
    Incompatible {
        is_reported: bool,
    },
}

struct Checker<'a> {
    reader: &'a AvroSchema,
    writer: &'a AvroSchema,
    verdicts: BTreeMap<(DefinitionId, DefinitionId), Verdict>,
    path: Vec<Step<'a>>,
    /// Whether a branch of the reader's union is being tried, so that a mismatch is not yet a fault.
    is_probing: bool,
    messages: Vec<String>,
    steps: usize,
    depth: usize,
}

impl<'a> Checker<'a> {
    fn can_read(&mut self, reader: &'a Type, writer: &'a Type) -> bool {
        // Too deep a recursion uses up all steps, which ends the check.
        self.steps += if self.depth < RECURSION_MAX { 1 } else { STEPS_MAX };
        if self.steps > STEPS_MAX {
            self.steps = STEPS_MAX + 1;
            return false;
        }
        self.depth += 1;
        let can_read = match (reader, writer) {
            (_, Type::Union(branches)) => self.all(branches, |checker, branch| checker.can_read(reader, branch)),
            (Type::Union(branches), _) => self.any_branch(branches, writer),
            _ if !self.is_same_kind(reader, writer) => self.type_mismatch(reader, writer),
            (Type::Array(reader, _), Type::Array(writer, _)) | (Type::Map(reader, _), Type::Map(writer, _)) => {
                self.at(Step::Any, |checker| checker.can_read(reader, writer))
            }
            (Type::Named(reader), Type::Named(writer)) => self.named(*reader, *writer),
            _ => true,
        };
        self.depth -= 1;
        can_read
    }

    /// Whether the types match, without regard to their names and contents.
    fn is_same_kind(&self, reader: &Type, writer: &Type) -> bool {
        match (reader, writer) {
            (Type::Primitive(reader, ..), Type::Primitive(writer, ..)) => is_promotable(*writer, *reader),
            (Type::Named(reader), Type::Named(writer)) => {
                mem::discriminant(&self.reader.definition(*reader).body)
                    == mem::discriminant(&self.writer.definition(*writer).body)
            }
            _ => mem::discriminant(reader) == mem::discriminant(writer),
        }
    }

    fn type_mismatch(&mut self, reader: &Type, writer: &Type) -> bool {
        let reader_schema = self.reader;
        let writer_schema = self.writer;
        self.fault("TYPE_MISMATCH", || {
            let reader = describe(reader_schema, reader);
            let writer = describe(writer_schema, writer);
            format!("the reader's type {reader} cannot read the writer's type {writer}")
        })
    }

    fn any_branch(&mut self, branches: &'a [Type], writer: &'a Type) -> bool {
        let was_probing = mem::replace(&mut self.is_probing, true);
        let can_read = branches.iter().any(|branch| self.is_candidate(branch, writer) && self.can_read(branch, writer));
        self.is_probing = was_probing;
        if can_read || was_probing {
            return can_read;
        }
        let writer_schema = self.writer;
        self.fault("MISSING_UNION_BRANCH", || {
            format!("no branch of the reader's union can read the writer's type {}", describe(writer_schema, writer))
        });
        // Also report why the branch that was meant to match does not.
        if let Some(branch) = branches.iter().find(|branch| self.is_candidate(branch, writer)) {
            self.can_read(branch, writer);
        }
        false
    }

    fn is_candidate(&mut self, branch: &Type, writer: &Type) -> bool {
        self.steps += 1;
        if self.steps > STEPS_MAX || !self.is_same_kind(branch, writer) {
            return false;
        }
        let (Type::Named(reader), Type::Named(writer)) = (branch, writer) else { return true };
        self.names_match(self.reader.definition(*reader), self.writer.definition(*writer))
    }

    /// Names match if their simple names are equal, or if the writer's full name is an alias of the reader. As in Java,
    /// a reader with a namespace cannot use an alias to match a writer without a namespace.
    fn names_match(&mut self, reader: &Definition, writer: &Definition) -> bool {
        let names = [&reader.name, &writer.name].into_iter().chain(&reader.aliases);
        self.steps += comparison_steps(names.map(Name::full));

        let aliases_apply = reader.name.namespace().is_empty() || !writer.name.namespace().is_empty();
        let is_alias = aliases_apply && reader.aliases.contains(&writer.name);
        reader.name.simple() == writer.name.simple() || is_alias
    }

    /// Checks each pair once, and reports its faults once.
    fn named(&mut self, reader: DefinitionId, writer: DefinitionId) -> bool {
        let incompatible = Verdict::Incompatible { is_reported: !self.is_probing };
        let assumption = match self.verdicts.get(&(reader, writer)) {
            None => Verdict::Compatible,
            Some(Verdict::Compatible) => return true,
            // The pair failed during a probe, which reports nothing. Check it again to report its faults.
            Some(Verdict::Incompatible { is_reported: false }) if !self.is_probing => incompatible,
            Some(Verdict::Incompatible { .. }) => return false,
        };
        self.steps += PAIR_STEPS;
        self.verdicts.insert((reader, writer), assumption);
        let can_read = self.definitions(self.reader.definition(reader), self.writer.definition(writer));
        if !can_read {
            self.verdicts.insert((reader, writer), incompatible);
        }
        can_read
    }

    fn definitions(&mut self, reader: &'a Definition, writer: &'a Definition) -> bool {
        let reader_name = Quoted(reader.name.full());
        let writer_name = Quoted(writer.name.full());
        let names_match = self.names_match(reader, writer);
        if !names_match {
            self.fault("NAME_MISMATCH", || {
                format!("the reader's type {reader_name} needs an alias for the writer's type {writer_name}")
            });
        }

        let bodies_match = match (&reader.body, &writer.body) {
            (Body::Record { fields: reader, .. }, Body::Record { fields: writer, .. }) => {
                self.steps += comparison_steps(reader.iter().chain(writer).map(|field| &field.name));
                let writer_fields = writer.iter().map(|field| (&*field.name, field)).collect_map();
                self.all(reader, |checker, field| {
                    checker.at(Step::Field(&field.name), |checker| checker.field(field, &writer_fields))
                })
            }
            (Body::Enum { symbols: reader, default: None }, Body::Enum { symbols: writer, .. }) => {
                self.symbols(&reader_name, reader, writer)
            }
            (Body::Fixed { size: reader, .. }, Body::Fixed { size: writer, .. }) if reader != writer => self
                .fault("FIXED_SIZE_MISMATCH", || {
                    format!("the reader's type {reader_name} has {reader} bytes, but the writer's has {writer}")
                }),
            _ => true,
        };
        names_match && bodies_match
    }

    fn symbols(&mut self, name: &Quoted<'_>, reader: &[Box<str>], writer: &[Box<str>]) -> bool {
        self.steps += comparison_steps(reader.iter().chain(writer));
        let known: BTreeSet<_> = reader.iter().collect();
        let mut missing = writer.iter().filter(|symbol| !known.contains(symbol)).map(|symbol| &**symbol).peekable();
        if missing.peek().is_none() {
            return true;
        }
        self.fault("MISSING_ENUM_SYMBOLS", || {
            format!("the reader's enum {name} has no default and lacks the writer's symbols {}", list(missing))
        })
    }

    fn field(&mut self, reader: &'a Field, writer_fields: &BTreeMap<&str, &'a Field>) -> bool {
        self.steps += comparison_steps(&reader.aliases);
        let names = [&reader.name].into_iter().chain(&reader.aliases);
        let mut matches = names.filter_map(|name| writer_fields.get(&**name).copied());
        match (matches.next(), matches.next()) {
            (Some(writer), None) => self.can_read(&reader.of, &writer.of),
            (Some(first), Some(second)) => self.fault("AMBIGUOUS_FIELD_ALIAS", || {
                let first = Quoted(&first.name);
                let second = Quoted(&second.name);
                format!("the reader's name and aliases match the writer's fields {first} and {second}; remove an alias")
            }),
            (None, _) if reader.default.is_some() => true,
            (None, _) => self.fault("READER_FIELD_MISSING_DEFAULT_VALUE", || {
                "the writer lacks this field, so the reader needs a default for it".to_owned()
            }),
        }
    }

    /// Whether every item passes `check`. Continues after a failure, to find all faults.
    fn all<T>(&mut self, items: &'a [T], check: impl Fn(&mut Self, &'a T) -> bool) -> bool {
        let mut all_pass = true;
        for item in items {
            if self.steps > STEPS_MAX || !check(self, item) {
                all_pass = false;
            }
        }
        all_pass
    }

    fn at(&mut self, step: Step<'a>, check: impl FnOnce(&mut Self) -> bool) -> bool {
        self.path.push(step);
        let passes = check(self);
        self.path.pop();
        passes
    }

    /// Records a fault at the current path, and returns false.
    fn fault(&mut self, kind: &str, message: impl FnOnce() -> String) -> bool {
        if !self.is_probing && self.messages.len() < INCOMPATIBILITIES_MAX {
            self.messages.push(format!("{kind}: {}", located(self.path.iter(), &message())));
        }
        false
    }
}

fn is_promotable(from: Primitive, to: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    from == to
        || matches!(
            (from, to),
            (Int, Long) | (Int | Long, Float) | (Int | Long | Float, Double) | (Bytes, String) | (String, Bytes)
        )
}

fn describe(schema: &AvroSchema, of: &Type) -> String {
    let name = schema.type_name(of);
    match of {
        Type::Named(id) => format!("{} {}", schema.definition(*id).keyword(), Quoted(name)),
        _ => name.to_owned(),
    }
}
