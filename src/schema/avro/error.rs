//! Errors that name a field by its path, such as `items[2].price`.

use std::fmt::{self, Write as _};

use streamkeeper_batch::schema::SchemaError;

use crate::message::{excerpt, first_few};
use crate::{DEPTH_MAX, Value};

/// Displays a name from the input in single quotes, escaped and shortened.
pub(super) struct Quoted<'a>(pub(super) &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'", excerpt(self.0).escape_debug())
    }
}

/// Lists the first few names.
pub(super) fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    first_few(names.map(Quoted))
}

/// A short description of a JSON value.
pub(super) fn describe(value: &Value) -> String {
    match value {
        Value::Null | Value::Bool(_) => value.to_string(),
        Value::Number(text) => excerpt(text),
        Value::String(text) => format!("the string {}", Quoted(text)),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}

/// One step of a path.
#[derive(Clone, Copy)]
pub(super) enum Step<'a> {
    Field(&'a str),
    Index(usize),
    Key(&'a str),
    /// Any item of an array or value of a map.
    Any,
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(name) => write!(f, ".{}", excerpt(name).escape_debug()),
            Self::Index(index) => write!(f, "[{index}]"),
            Self::Key(key) => write!(f, "[{:?}]", excerpt(key)),
            Self::Any => f.write_str("[*]"),
        }
    }
}

/// Puts the path, if there is one, before the message.
pub(super) fn located(path: impl Iterator<Item = impl fmt::Display>, message: &str) -> String {
    let mut joined = String::new();
    for step in path {
        let _ = write!(joined, "{step}");
    }
    if joined.is_empty() {
        return message.to_owned();
    }
    format!("field '{}': {message}", joined.strip_prefix('.').unwrap_or(&joined))
}

/// An error that collects its path while it propagates, so that success costs nothing.
#[derive(Debug)]
pub(super) struct PathError(Box<Details>);

#[derive(Debug)]
struct Details {
    message: String,
    /// Innermost first.
    path: Vec<String>,
}

pub(super) type Result<T> = std::result::Result<T, PathError>;

impl PathError {
    #[cold]
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self(Box::new(Details { message: message.into(), path: Vec::new() }))
    }

    pub(super) fn expected(what: &str, found: &Value) -> Self {
        Self::new(format!("expected {what}, found {}", describe(found)))
    }

    pub(super) fn too_deep() -> Self {
        Self::new(format!("the record is nested more than {DEPTH_MAX} levels deep"))
    }

    pub(super) fn at(mut self, step: Step<'_>) -> Self {
        self.0.path.push(step.to_string());
        self
    }
}

impl From<PathError> for SchemaError {
    fn from(PathError(error): PathError) -> Self {
        Self(located(error.path.iter().rev(), &error.message))
    }
}
