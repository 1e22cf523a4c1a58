//! The estimate of a schema's memory, in addition to the copies of its text that every language has.

use super::{Dependency, NAME_BYTES_MAX, parse};

/// The memory for a schema that declares nothing.
const SCHEMA_BYTES: usize = 64 << 10;
/// The memory for `descriptor.proto`, and for any other built-in file with its imports.
const DESCRIPTOR_FILE_BYTES: usize = 512 << 10;
const BUILT_IN_FILE_BYTES: usize = 64 << 10;
/// The memory for a declaration, an option or a range in the schema itself, which exists in several forms.
const ITEM_BYTES: usize = 2800;
/// The same in an import, of which only the linked form is kept.
const IMPORTED_ITEM_BYTES: usize = 1024;
/// The number of times that a declaration repeats the name of its scope.
const SCOPE_COPIES: usize = 4;
/// The further copies of the strings in options.
const TEXT_COPIES: usize = 6;

/// What the memory of a file depends on.
#[derive(Default)]
struct Size {
    items: usize,
    /// The length of the longest fully qualified name.
    name_bytes: usize,
    built_in_imports: usize,
    imports_descriptor: bool,
}

pub(crate) fn memory(text: &str, dependencies: &[Dependency<'_>]) -> usize {
    let texts = dependencies.iter().map(|dependency| dependency.text).chain([text]);
    let sizes: Vec<_> = texts.map(Size::of).collect();
    // Each file passes through all forms, but only one file at a time. So only the largest file costs `ITEM_BYTES`.
    let largest = sizes.iter().map(|size| size.items).max().unwrap_or(0);
    let linked = sizes.iter().map(|size| size.items * (IMPORTED_ITEM_BYTES + SCOPE_COPIES * size.name_bytes));
    let built_in = sizes.iter().map(|size| size.built_in_imports).sum::<usize>().min(super::builtin::FILES.len());
    let descriptor = if sizes.iter().any(|size| size.imports_descriptor) { DESCRIPTOR_FILE_BYTES } else { 0 };
    SCHEMA_BYTES
        + TEXT_COPIES * text.len()
        + descriptor
        + built_in * BUILT_IN_FILE_BYTES
        + largest * ITEM_BYTES
        + linked.sum::<usize>()
}

impl Size {
    fn of(schema: &str) -> Self {
        match parse::base64(schema) {
            Some(Ok(descriptor)) => Self::of_descriptor(&descriptor),
            _ => Self::of_text(schema),
        }
    }

    fn of_text(text: &str) -> Self {
        let mut size = Self::default();
        // The length of the name of each open scope, and of the statement so far.
        let mut scopes = vec![0];
        let mut statement_bytes = 0;
        let mut is_package = false;
        for (_, token) in parse::tokens(text) {
            match token {
                "{" => scopes.push(scopes.last().unwrap_or(&0) + statement_bytes),
                "}" if scopes.len() > 1 => drop(scopes.pop()),
                ";" if is_package => scopes = vec![statement_bytes],
                "package" if scopes.len() == 1 => is_package = true,
                _ if token.starts_with(['"', '\'']) => size.add_import(token),
                _ if token.starts_with("//") || token.starts_with("/*") || token.trim().is_empty() => {}
                _ => statement_bytes += token.len(),
            }
            if matches!(token, "{" | "}" | ";") {
                statement_bytes = 0;
                is_package = false;
            }
            size.name_bytes = size.name_bytes.max(scopes.last().copied().unwrap_or(0)).min(NAME_BYTES_MAX);
            // A map also declares a message with two fields, and `optional` declares a oneof.
            if matches!(token, "{" | ";" | "," | "[" | "<" | ">" | "optional") {
                size.items += 1;
            }
        }
        size
    }

    /// Estimates the size without decoding. A declaration either starts with the tag of its name or has the length 0,
    /// so each `NAME_TAG` or zero byte counts as an item. The other parts of a declaration have an unprintable tag or
    /// length, so each unprintable byte counts as a part.
    fn of_descriptor(descriptor: &[u8]) -> Self {
        const NAME_TAG: u8 = 0x0a;
        const PARTS_PER_ITEM: usize = 8;
        let mut size = Self::default();
        let mut parts = 0;
        for text in descriptor.split(|byte| !byte.is_ascii_graphic()) {
            parts += 1;
            size.name_bytes = size.name_bytes.max(text.len()).min(NAME_BYTES_MAX);
            size.add_import(str::from_utf8(text).unwrap_or_default());
        }
        size.items = descriptor.iter().filter(|byte| [NAME_TAG, 0].contains(byte)).count() + parts / PARTS_PER_ITEM;
        size
    }

    /// Takes a string that may be the path of an import.
    fn add_import(&mut self, path: &str) {
        let is_built_in = ["google/protobuf/", "google/type/", "confluent/"].iter().any(|prefix| path.contains(prefix));
        if is_built_in {
            self.built_in_imports += 1;
            self.imports_descriptor |= path.contains("/descriptor.proto") || path.contains("/meta.proto");
        }
    }
}
