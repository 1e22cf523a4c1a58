//! Finds the target of a `$ref` in a schema and its dependencies. Nothing is ever fetched.

use std::collections::HashMap;
use std::ptr;

use percent_encoding::percent_decode_str;

use super::{SchemaError, Value, excerpt, member_path, uri};

/// Maximum length of a resolved `$id`.
const URI_BYTES_MAX: usize = 1024;
/// Maximum number of documents and subschemas that have a URI of their own.
const RESOURCES_MAX: usize = 20_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    /// The draft whose meta-schema has this URI.
    fn from_uri(uri: &str) -> Option<Self> {
        let (_, path) = uri.split_once("://json-schema.org/")?;
        match path.trim_end_matches('#') {
            "draft-04/schema" => Some(Self::V4),
            "draft-06/schema" => Some(Self::V6),
            "draft-07/schema" => Some(Self::V7),
            "draft/2019-09/schema" => Some(Self::V2019),
            "draft/2020-12/schema" => Some(Self::V2020),
            _ => None,
        }
    }

    fn declared_by(schema: &Value) -> Option<Self> {
        let uri = schema.get("$schema").and_then(Value::as_str)?;
        Self::from_uri(uri)
    }
}

/// A value in a document, with the context that gives its keywords their meaning.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    pub(super) value: &'a Value,
    pub(super) draft: Draft,
    /// The index of the innermost enclosing resource.
    resource: usize,
    document: &'a Value,
    /// The name of the dependency, or nothing for the schema itself.
    document_name: &'a str,
}

impl Located<'_> {
    /// An error at `value`, which is part of the same document.
    pub(super) fn error(&self, value: &Value, problem: &str) -> SchemaError {
        let pointer = pointer_to(self.document, value).unwrap_or_default();
        SchemaError(format!("{}#{pointer}: {problem}", excerpt(self.document_name)))
    }
}

/// The JSON pointer from `from` to `to`. Searching for it after an error saves the parser from tracking paths.
fn pointer_to(from: &Value, to: &Value) -> Option<String> {
    if ptr::eq(from, to) {
        return Some(String::new());
    }
    match from {
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            let rest = pointer_to(item, to)?;
            Some(format!("/{index}{rest}"))
        }),
        Value::Object(members) => members.iter().find_map(|(name, value)| {
            let rest = pointer_to(value, to)?;
            Some(member_path("", name) + &rest)
        }),
        _ => None,
    }
}

#[derive(Default)]
pub(super) struct Resolver<'a> {
    /// The documents and the subschemas that have an `$id`, each with its base URI.
    resources: Vec<(String, Located<'a>)>,
    by_address: HashMap<*const Value, Located<'a>>,
    by_uri: HashMap<String, Located<'a>>,
    /// Each dependency has two keys: its name, and that name resolved against the schema's `$id`.
    by_name: HashMap<String, Located<'a>>,
    anchors: HashMap<(usize, &'a str), Located<'a>>,
    /// An index of each object that a JSON pointer has passed through. `Value::get` would take linear time.
    members: HashMap<*const Value, HashMap<&'a str, &'a Value>>,
}

impl<'a> Resolver<'a> {
    /// Indexes the documents, and returns the location of `root` as well.
    pub(super) fn new(root: &'a Value, dependencies: &'a [(&str, Value)]) -> Result<(Self, Located<'a>), SchemaError> {
        let mut resolver = Self::default();
        let root = resolver.add_document("", String::new(), root, Draft::V7)?;
        for (name, document) in dependencies {
            let name = name.trim_end_matches('#');
            let uri = uri::resolve(resolver.base(root), name);
            let document = resolver.add_document(name, uri.clone(), document, root.draft)?;
            resolver.by_name.extend([(name.to_owned(), document), (uri, document)]);
        }
        Ok((resolver, root))
    }

    fn add_document(
        &mut self,
        name: &'a str,
        uri: String,
        value: &'a Value,
        default_draft: Draft,
    ) -> Result<Located<'a>, SchemaError> {
        let draft = Draft::declared_by(value).unwrap_or(default_draft);
        let document = Located { value, draft, resource: 0, document: value, document_name: name };
        let document = self.add_resource(uri, document)?;
        self.index(document)?;
        Ok(self.child(document, value))
    }

    fn add_resource(&mut self, uri: String, schema: Located<'a>) -> Result<Located<'a>, SchemaError> {
        if uri.len() > URI_BYTES_MAX {
            return Err(schema.error(schema.value, &format!("the schema's URI is longer than {URI_BYTES_MAX} bytes")));
        }
        if self.resources.len() == RESOURCES_MAX {
            return Err(schema.error(schema.value, &format!("more than {RESOURCES_MAX} subschemas have an $id")));
        }
        let draft = Draft::declared_by(schema.value).unwrap_or(schema.draft);
        let schema = Located { resource: self.resources.len(), draft, ..schema };
        self.by_address.insert(schema.value, schema);
        self.by_uri.entry(uri.clone()).or_insert(schema);
        self.resources.push((uri, schema));
        Ok(schema)
    }

    /// Records the identifiers and anchors in `schema` and below it. Unknown keywords may hold schemas too.
    fn index(&mut self, schema: Located<'a>) -> Result<(), SchemaError> {
        let members = match schema.value {
            Value::Array(items) => return items.iter().try_for_each(|value| self.index(Located { value, ..schema })),
            Value::Object(members) => members,
            _ => return Ok(()),
        };
        let schema = self.identify(schema)?;
        for (keyword, value) in members {
            match (keyword.as_str(), value) {
                ("const" | "default" | "enum" | "examples", _) => {}
                (
                    "$defs" | "definitions" | "dependencies" | "dependentSchemas" | "patternProperties" | "properties",
                    Value::Object(schemas),
                ) => schemas.iter().try_for_each(|(_, value)| self.index(Located { value, ..schema }))?,
                _ => self.index(Located { value, ..schema })?,
            }
        }
        Ok(())
    }

    fn identify(&mut self, mut schema: Located<'a>) -> Result<Located<'a>, SchemaError> {
        let value = schema.value;
        let text = |keyword| value.get(keyword).and_then(Value::as_str);
        let is_hidden_by_ref = schema.draft <= Draft::V7 && text("$ref").is_some() && !ptr::eq(value, schema.document);
        let id = if is_hidden_by_ref {
            None
        } else if schema.draft == Draft::V4 {
            text("$id").or_else(|| text("id"))
        } else {
            text("$id")
        };

        let (address, fragment) = split_fragment(id.unwrap_or_default());
        if !address.is_empty() {
            schema = self.add_resource(uri::resolve(self.base(schema), address), schema)?;
        }
        for anchor in [Some(fragment), text("$anchor"), text("$dynamicAnchor")].into_iter().flatten() {
            self.anchors.entry((schema.resource, anchor)).or_insert(schema);
        }
        Ok(schema)
    }

    fn base(&self, schema: Located<'a>) -> &str {
        self.resources.get(schema.resource).map_or("", |(uri, _)| uri)
    }

    /// Locates `value`, which lies below `parent` with no other schema in between.
    pub(super) fn child(&self, parent: Located<'a>, value: &'a Value) -> Located<'a> {
        self.by_address.get(&ptr::from_ref(value)).copied().unwrap_or(Located { value, ..parent })
    }

    /// Resolves a `$ref` of the schema `from`. The error is a description of the problem.
    pub(super) fn resolve(&mut self, from: Located<'a>, reference: &str) -> Result<Located<'a>, String> {
        let (address, fragment) = split_fragment(reference);
        let target = if address.is_empty() {
            // Search the enclosing resource, and then the whole document. Schema generators put an `$id` on every
            // subschema and still expect `#` to be the document.
            let resource = self.resources.get(from.resource).map_or(from, |(_, resource)| *resource);
            self.find(resource, fragment).or_else(|| self.find(self.child(from, from.document), fragment))
        } else if let Some(resource) = self.resource(from, address) {
            self.find(resource, fragment)
        } else if Draft::from_uri(address).is_some() {
            // A reference to a meta-schema accepts any value.
            Some(Located { value: &Value::Bool(true), ..from })
        } else {
            let address = excerpt(address);
            return Err(format!(
                "cannot resolve \"{address}\", because schemas are never fetched; register that schema and add it to \
                 \"references\" with the name \"{address}\""
            ));
        };
        target.ok_or_else(|| format!("the target of \"{}\" does not exist", excerpt(reference)))
    }

    fn resource(&self, from: Located<'a>, address: &str) -> Option<Located<'a>> {
        let base = self.base(from);
        let uri = uri::resolve(base, address);
        let directory = base.trim_end_matches(|char| char != '/');
        let named = |name: &str| self.by_name.get(name);
        let found = named(&uri).or_else(|| self.by_uri.get(&uri)).or_else(|| named(address));
        let found = *found.or_else(|| named(uri.strip_prefix(directory)?))?;
        // A document with an `$id` is added twice: under its name, and then under its `$id`. Return the second
        // resource, which has the anchors.
        Some(self.child(found, found.value))
    }

    /// Looks up a fragment, which is a JSON pointer or an anchor.
    fn find(&mut self, resource: Located<'a>, fragment: &str) -> Option<Located<'a>> {
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        if !fragment.is_empty() && !fragment.starts_with('/') {
            let anchors: &HashMap<(usize, &str), Located<'a>> = &self.anchors;
            return anchors.get(&(resource.resource, &*fragment)).copied();
        }

        let mut found = resource;
        for token in fragment.split('/').skip(1) {
            let token = token.replace("~1", "/").replace("~0", "~");
            let value = match found.value {
                Value::Array(items) => items.get(token.parse::<usize>().ok()?)?,
                Value::Object(members) => {
                    let index = || members.iter().map(|(name, value)| (name.as_str(), value)).collect();
                    *self.members.entry(found.value).or_insert_with(index).get(token.as_str())?
                }
                _ => return None,
            };
            found = self.child(found, value);
        }
        Some(found)
    }
}

fn split_fragment(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}
