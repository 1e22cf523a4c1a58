//! Loads the imports of a file and resolves its type names.
//!
//! `prost-reflect` trusts its input, so this module first checks what would make it panic or take quadratic time.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumOptions, FieldDescriptorProto, FieldOptions, FileDescriptorProto,
    MessageOptions, SourceCodeInfo,
};
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor};
use streamkeeper_base::types::CollectMap;

use super::parse::{self, Input};
use super::symbols::Symbols;
use super::{
    Dependency, NAME_BYTES_MAX, Result, SchemaError, builtin, camel_case, editions, fail, join, literal, options, print,
};
use crate::message::{excerpt, first_few};

/// The file name of the schema itself. No import can have it.
const ROOT: &str = "";
/// Maximum number of reserved and extension ranges in a message or enum. Each field is compared with each range.
const RANGES_MAX: usize = 1000;
/// Limit on the declarations in a schema and its imports. Each costs `DECLARATION_COST` plus the length of its name.
const COST_MAX: usize = 16 << 20;
const DECLARATION_COST: usize = 64;
/// The cost of a file, even an empty one.
const FILE_COST: usize = 4096;
/// The extra cost of an extension or an enum default, which `prost-reflect` looks up by linear search.
const SEARCH_COST: usize = 2048;
/// In a file with more source locations than this, a link error gets no position. Each error searches all locations.
const LOCATIONS_MAX: usize = 20_000;

/// Returns the source and the linked form of a schema. Of several dependencies with one name, the last counts.
///
/// An import without a reference counts as an empty file, because it may only define options.
pub(super) fn link(root: Input, dependencies: &[Dependency<'_>]) -> Result<(FileDescriptorProto, FileDescriptor)> {
    let texts = dependencies.iter().map(|dependency| (dependency.name, dependency.text)).collect_map();
    let mut linker =
        Linker { texts, pool: DescriptorPool::new(), exports: BTreeMap::new(), missing: Vec::new(), cost: 0 };
    for (index, name) in root.file.dependency.iter().enumerate() {
        let positions = root.file.source_code_info.as_ref();
        linker.load(name).map_err(|error| located(positions, &[IMPORTS, tag(index)], &error.0))?;
    }
    let source = linker.add(ROOT, root)?;
    let Some(file) = linker.pool.get_file_by_name(ROOT) else { return fail("the schema could not be linked") };
    Ok((source, file))
}

struct Linker<'a> {
    texts: BTreeMap<&'a str, &'a str>,
    pool: DescriptorPool,
    /// For each loaded file, the files that importing it makes visible. `prost-reflect` mishandles chains of public
    /// imports, so it is given all visible files as direct imports.
    exports: BTreeMap<String, BTreeSet<String>>,
    /// The imports that are neither referenced nor built in.
    missing: Vec<String>,
    cost: usize,
}

/// A file that waits for its imports to be loaded.
struct PendingFile {
    name: String,
    input: Input,
    loaded_imports: usize,
}

impl Linker<'_> {
    /// Adds the file `name` after all that it imports. Does not recurse, because chains of imports can be long.
    fn load(&mut self, name: &str) -> Result<()> {
        let mut pending: Vec<PendingFile> = Vec::new();
        let mut next = Some(name.to_owned());
        loop {
            if let Some(name) = next
                && !self.exports.contains_key(&name)
            {
                if pending.iter().any(|importer| importer.name == name) {
                    return fail(format!("\"{name}\" imports itself, directly or indirectly"));
                }
                let input = self.open(&name)?;
                pending.push(PendingFile { name, input, loaded_imports: 0 });
            }

            let Some(PendingFile { name, input, loaded_imports }) = pending.pop() else { return Ok(()) };
            next = input.file.dependency.get(loaded_imports).cloned();
            if next.is_some() {
                pending.push(PendingFile { name, input, loaded_imports: loaded_imports + 1 });
            } else {
                self.add(&name, input).map_err(|error| in_import(&name, &error))?;
            }
        }
    }

    fn open(&mut self, name: &str) -> Result<Input> {
        if name == ROOT {
            return fail("the name of an import is empty");
        }
        if let Some(text) = self.texts.get(name) {
            return parse::input(text).map_err(|error| in_import(name, &error));
        }
        if let Some(file) = builtin::file(name) {
            return Ok(Input { file: file?, encoded: None });
        }
        self.missing.push(name.to_owned());
        Ok(Input { file: FileDescriptorProto::default(), encoded: None })
    }

    /// Adds a file whose imports are loaded, and returns its source.
    fn add(&mut self, name: &str, input: Input) -> Result<FileDescriptorProto> {
        let Some(encoded) = input.encoded else { return self.add_source(name, input.file) };
        let decompiled = decompile(&encoded, &self.pool)?;
        let source = self.add_source(name, decompiled)?;
        // The file can use options that it defines itself. The pool knows those only now, so decompile again.
        let defines_options = self.pool.all_extensions().any(|extension| extension.parent_file().name() == name);
        if defines_options { decompile(&encoded, &self.pool) } else { Ok(source) }
    }

    fn add_source(&mut self, name: &str, mut source: FileDescriptorProto) -> Result<FileDescriptorProto> {
        let positions = source.source_code_info.take();
        let mut visible = BTreeSet::new();
        let mut exports = BTreeSet::from([name.to_owned()]);
        let public: BTreeSet<_> = source.public_dependency.iter().collect();
        for (index, import) in source.dependency.iter().enumerate() {
            let is_visible_already = !visible.insert(import);
            if is_visible_already && source.dependency.iter().take(index).any(|earlier| earlier == import) {
                let message = format!("\"{import}\" is imported twice");
                return Err(located(positions.as_ref(), &[IMPORTS, tag(index)], &message));
            }
            let files = self.exports.get(import).into_iter().flatten();
            visible.extend(files.clone());
            if public.contains(&tag(index)) {
                exports.extend(files.cloned());
            }
        }
        self.cost += FILE_COST + visible.iter().map(|import| DECLARATION_COST + import.len()).sum::<usize>();

        let mut file = FileDescriptorProto {
            name: Some(name.to_owned()),
            dependency: visible.into_iter().cloned().collect(),
            public_dependency: Vec::new(),
            weak_dependency: Vec::new(),
            options: None,
            ..source.clone()
        };
        let mut checker = Checker { cost: &mut self.cost, path: Vec::new(), is_proto3: file.syntax() == "proto3" };
        checker.file(&mut file).map_err(|error| located(positions.as_ref(), &checker.path, &error.0))?;

        if let Err(error) = self.pool.add_file_descriptor_proto(file.clone()) {
            // A second attempt, with positions, locates the error.
            file.source_code_info = positions.filter(|positions| positions.location.len() <= LOCATIONS_MAX);
            let error = self.pool.add_file_descriptor_proto(file).err().unwrap_or(error);
            return Err(self.explain(&error));
        }
        self.exports.insert(name.to_owned(), exports);
        Ok(source)
    }

    fn explain(&self, error: &DescriptorError) -> SchemaError {
        let mut message = error.to_string().replace('\'', "\"");
        if !self.missing.is_empty() && message.contains("is not defined") {
            let imports = first_few(self.missing.iter().map(|name| format!("\"{}\"", excerpt(name))));
            message = format!("{message}; add a reference for the import that defines it: {imports}");
        }
        match error.line().zip(error.column()) {
            Some((line, column)) => parse::at(line + 1, column + 1, &message),
            None => SchemaError(message),
        }
    }
}

/// Converts a binary descriptor to source form by printing and parsing it.
fn decompile(encoded: &[u8], pool: &DescriptorPool) -> Result<FileDescriptorProto> {
    let mut file = options::deserialize(encoded, &Symbols::new(pool))?;
    editions::lower(&mut file, encoded, pool)?;
    let text = print::file(&file)?;
    let file = parse::text(&text).map_err(|error| {
        // The position is in text that the caller has never seen.
        let (_, reason) = error.0.split_once(": ").unwrap_or_default();
        SchemaError(format!("the descriptor is invalid: {reason}"))
    })?;
    Ok(FileDescriptorProto { source_code_info: None, ..file })
}

fn in_import(name: &str, error: &SchemaError) -> SchemaError {
    SchemaError(format!("in \"{name}\": {error}"))
}

// The field numbers in `descriptor.proto` that make up the path of a source location.
const IMPORTS: i32 = 3;
const FILE_MESSAGES: i32 = 4;
const FILE_ENUMS: i32 = 5;
const NESTED_MESSAGES: i32 = 3;
const NESTED_ENUMS: i32 = 4;

fn tag(index: usize) -> i32 {
    i32::try_from(index).unwrap_or(i32::MAX)
}

fn located(positions: Option<&SourceCodeInfo>, path: &[i32], message: &str) -> SchemaError {
    let location = positions.and_then(|positions| positions.location.iter().find(|location| location.path == path));
    let span_number = |index| usize::try_from(*location?.span.get(index)? + 1).ok();
    match (span_number(0), span_number(1)) {
        (Some(line), Some(column)) => parse::at(line, column, message),
        _ => SchemaError(message.to_owned()),
    }
}

/// Checks the declarations of a file, and removes the options that do not affect linking or the wire format.
struct Checker<'a> {
    cost: &'a mut usize,
    /// The location of the current message or enum. After an error, it locates that error.
    path: Vec<i32>,
    is_proto3: bool,
}

impl Checker<'_> {
    fn file(&mut self, file: &mut FileDescriptorProto) -> Result<()> {
        let package = self.declare("", file.package())?;
        // Each parent of the package is a declaration too.
        *self.cost += package.matches('.').count() * package.len();
        self.each(FILE_MESSAGES, &mut file.message_type, &package, Self::message)?;
        self.each(FILE_ENUMS, &mut file.enum_type, &package, Self::enumeration)?;
        self.fields(&package, &mut file.extension, &file.message_type)?;
        for service in &mut file.service {
            let scope = self.declare(&package, service.name())?;
            service.options = None;
            for method in &mut service.method {
                self.declare(&scope, method.name())?;
                method.options = None;
            }
        }
        Ok(())
    }

    fn each<T>(
        &mut self,
        field: i32,
        items: &mut [T],
        scope: &str,
        check: fn(&mut Self, &str, &mut T) -> Result<()>,
    ) -> Result<()> {
        for (index, item) in items.iter_mut().enumerate() {
            self.path.extend([field, tag(index)]);
            check(self, scope, item)?;
            self.path.truncate(self.path.len() - 2);
        }
        Ok(())
    }

    fn declare(&mut self, scope: &str, name: &str) -> Result<String> {
        let name = join(scope, name);
        *self.cost += DECLARATION_COST + name.len();
        if name.len() > NAME_BYTES_MAX {
            return fail(format!("the name {name} is longer than {NAME_BYTES_MAX} bytes"));
        } else if *self.cost > COST_MAX {
            return fail("the schema and its imports have too many declarations");
        }
        Ok(name)
    }

    fn message(&mut self, scope: &str, message: &mut DescriptorProto) -> Result<()> {
        let name = self.declare(scope, message.name())?;
        let is_map_entry = options::is_map_entry(message.options.as_ref());
        message.options = is_map_entry.then(|| MessageOptions { map_entry: Some(true), ..MessageOptions::default() });
        if is_map_entry && !has_key_and_value(message) {
            return fail(format!("the map entry {name} needs exactly a scalar key = 1 and a value = 2"));
        }
        let reserved = message.reserved_range.iter().map(|range| (range.start(), range.end().saturating_sub(1)));
        let extensions = message.extension_range.iter().map(|range| (range.start(), range.end().saturating_sub(1)));
        check_ranges(&name, reserved.chain(extensions).collect())?;
        check_reserved_names(&name, &message.reserved_name, message.field.iter().map(FieldDescriptorProto::name))?;
        message.extension_range.iter_mut().for_each(|range| range.options = None);
        for oneof in &mut message.oneof_decl {
            self.declare(&name, oneof.name())?;
            oneof.options = None;
        }
        self.fields(&name, &mut message.field, &message.nested_type)?;
        separate_similar_names(&mut message.field, self.is_proto3);
        self.fields(&name, &mut message.extension, &message.nested_type)?;
        self.each(NESTED_MESSAGES, &mut message.nested_type, &name, Self::message)?;
        self.each(NESTED_ENUMS, &mut message.enum_type, &name, Self::enumeration)
    }

    fn fields(&mut self, scope: &str, fields: &mut [FieldDescriptorProto], types: &[DescriptorProto]) -> Result<()> {
        let entries = types.iter().filter(|message| options::is_map_entry(message.options.as_ref()));
        let entries: BTreeSet<_> = entries.map(DescriptorProto::name).collect();
        for field in fields {
            let has_enum_default = field.type_name.is_some() && field.default_value.is_some();
            if field.extendee.is_some() || has_enum_default {
                *self.cost += SEARCH_COST;
            }
            let name = self.declare(scope, field.name())?;
            if field.r#type() == Type::Group && entries.contains(field.type_name()) {
                return fail(format!("the group {name} cannot be a map entry"));
            }
            let options = field.options.take().unwrap_or_default();
            // The parser has taken out the first `default` and the first `json_name`, so any that remains is a repeat.
            let mut names = options.uninterpreted_option.iter().map(literal::option_name);
            if let Some(option) = names.find(|option| option == "default" || option == "json_name") {
                return fail(format!("the field {name} has the option {option} twice"));
            }
            let packed = options.packed.or_else(|| options::flag(&options.uninterpreted_option, "packed"));
            field.options = packed.map(|packed| FieldOptions { packed: Some(packed), ..FieldOptions::default() });
        }
        Ok(())
    }

    fn enumeration(&mut self, scope: &str, enumeration: &mut EnumDescriptorProto) -> Result<()> {
        let name = self.declare(scope, enumeration.name())?;
        let options = enumeration.options.take().unwrap_or_default();
        let allow_alias = options.allow_alias.or_else(|| options::flag(&options.uninterpreted_option, "allow_alias"));
        enumeration.options =
            allow_alias.map(|allowed| EnumOptions { allow_alias: Some(allowed), ..EnumOptions::default() });
        check_ranges(&name, enumeration.reserved_range.iter().map(|range| (range.start(), range.end())).collect())?;
        for value in &mut enumeration.value {
            self.declare(&name, value.name())?;
            value.options = None;
        }
        check_reserved_names(
            &name,
            &enumeration.reserved_name,
            enumeration.value.iter().filter_map(|value| value.name.as_deref()),
        )
    }
}

/// `prost-reflect` rejects fields that `protoc` accepts: `user_name` beside `username` in proto3, and equal JSON names
/// in proto2. To avoid that, this function appends the field number to the later field's name (proto3) or JSON name
/// (proto2).
fn separate_similar_names(fields: &mut [FieldDescriptorProto], is_proto3: bool) {
    let mut names = BTreeSet::new();
    let mut similar_names = BTreeSet::new();
    for field in fields {
        let is_duplicate = !names.insert(field.name().to_owned());
        if is_duplicate {
            continue;
        }
        let numbered = format!("{}#{}", field.name(), field.number());
        let json_name = field.json_name.clone().unwrap_or_else(|| camel_case(field.name()));
        if is_proto3 {
            let is_distinct = similar_names.insert(field.name().replace('_', "").to_ascii_lowercase());
            if !is_distinct {
                field.name = Some(numbered);
                field.json_name = Some(json_name);
            }
        } else {
            let is_distinct = similar_names.insert(json_name);
            if !is_distinct {
                field.json_name = Some(numbered);
            }
        }
    }
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let field = |number| entry.field.iter().find(|field| field.number() == number && field.label() == Label::Optional);
    let is_key = |key: &FieldDescriptorProto| {
        key.type_name.is_none() && !matches!(key.r#type(), Type::Float | Type::Double | Type::Bytes)
    };
    entry.field.len() == 2
        && field(1).is_some_and(is_key)
        && field(2).is_some_and(|value| value.r#type() != Type::Group)
}

/// Checks inclusive ranges.
fn check_ranges(owner: &str, mut ranges: Vec<(i32, i32)>) -> Result<()> {
    if ranges.len() > RANGES_MAX {
        return fail(format!("{owner} has more than {RANGES_MAX} reserved and extension ranges"));
    }
    ranges.sort_unstable();
    let mut previous_end = None;
    for (start, end) in ranges {
        if start > end || previous_end >= Some(start) {
            return fail(format!("the range {start} to {end} of {owner} is empty or overlaps another"));
        }
        previous_end = Some(end);
    }
    Ok(())
}

fn check_reserved_names<'a>(owner: &str, reserved: &[String], mut used: impl Iterator<Item = &'a str>) -> Result<()> {
    let reserved: BTreeSet<_> = reserved.iter().map(String::as_str).collect();
    match used.find(|name| reserved.contains(name)) {
        Some(name) => fail(format!("{owner} uses the reserved name {name}")),
        None => Ok(()),
    }
}
