//! Prints the source of a file as `.proto` text, in the layout of Confluent's registry.
//!
//! The input can come from an unchecked descriptor. Options are not checked here, so such text must be parsed again.

use std::collections::{BTreeMap, VecDeque};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, MethodDescriptorProto,
    ServiceDescriptorProto, UninterpretedOption,
};
use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::schema::SCHEMA_BYTES_MAX;

use super::{Result, camel_case, fail, literal, map_entry_name};

/// Maximum size of a printed schema.
pub(super) const TEXT_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;
const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

/// The options of any declaration.
macro_rules! options {
    ($declaration:expr) => {
        $declaration.options.as_ref().map_or(&[][..], |options| &options.uninterpreted_option)
    };
}

pub(super) fn too_large<T>() -> Result<T> {
    fail(format!("the schema is larger than {TEXT_BYTES_MAX} bytes when printed"))
}

pub(super) fn file(file: &FileDescriptorProto) -> Result<String> {
    let syntax = if file.syntax().is_empty() { "proto2" } else { file.syntax() };
    let mut printer = Printer { text: String::new(), depth: 0, new_section: false, is_proto2: syntax == "proto2" };
    printer.line(&format!("syntax = {};", literal::quote(syntax.as_bytes())))?;
    if !file.package().is_empty() {
        printer.line(&format!("package {};", name(file.package())?))?;
    }
    printer.imports(file)?;
    printer.options(options!(file))?;
    printer.types(&mut Messages::new(&file.message_type, &file.extension), &file.enum_type, &file.extension)?;
    printer.new_section = true;
    file.service.iter().try_for_each(|service| printer.service(service))?;
    Ok(printer.text)
}

/// The messages of one scope. Records name a message by its index, and map fields and groups declare messages too, so
/// each message must have the same index in the printed text as in the source.
struct Messages<'a> {
    /// The messages that fields declare, by the name of the field.
    implicit: BTreeMap<&'a str, &'a DescriptorProto>,
    /// The other messages that are not printed yet, with their indexes.
    explicit: VecDeque<(usize, &'a DescriptorProto)>,
    printed: usize,
}

impl<'a> Messages<'a> {
    fn new(messages: &'a [DescriptorProto], fields: impl IntoIterator<Item = &'a FieldDescriptorProto>) -> Self {
        let mut groups = BTreeMap::new();
        let mut maps = BTreeMap::new();
        for field in fields {
            if field.r#type() == Type::Group {
                groups.insert(field.type_name().rsplit('.').next().unwrap_or_default(), field.name());
            } else if field.label() == Label::Repeated && field.type_name() == map_entry_name(field.name()) {
                maps.entry(field.type_name()).or_insert(field.name());
            }
        }
        let mut all = Self { implicit: BTreeMap::new(), explicit: VecDeque::new(), printed: 0 };
        for (index, message) in messages.iter().enumerate() {
            let is_entry = message.options.as_ref().is_some_and(|options| options.map_entry == Some(true));
            let declaring_fields = if is_entry { &mut maps } else { &mut groups };
            if let Some(field) = declaring_fields.remove(message.name()) {
                all.implicit.insert(field, message);
            } else {
                all.explicit.push_back((index, message));
            }
        }
        all
    }
}

struct Printer {
    text: String,
    depth: usize,
    /// Whether a blank line goes before the next line, unless that is the first of its block.
    new_section: bool,
    is_proto2: bool,
}

impl Printer {
    fn line(&mut self, lines: &str) -> Result<()> {
        let starts_section = std::mem::take(&mut self.new_section);
        if starts_section && !self.text.ends_with("{\n") {
            self.text.extend([&"  ".repeat(self.depth.saturating_sub(1)), "\n"]);
        }
        for line in lines.split('\n') {
            self.text.extend([&"  ".repeat(self.depth), line, "\n"]);
            if self.text.len() > TEXT_BYTES_MAX {
                return too_large();
            }
        }
        Ok(())
    }

    fn block(&mut self, header: &str, body: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.line(&format!("{header} {{"))?;
        self.depth += 1;
        body(self)?;
        self.depth -= 1;
        self.new_section = false;
        if self.text.ends_with("{\n") {
            // An empty block closes on the same line.
            self.text.insert(self.text.len() - 1, '}');
            return Ok(());
        }
        self.line("}")
    }

    fn imports(&mut self, file: &FileDescriptorProto) -> Result<()> {
        let public = file.public_dependency.iter().map(|&index| (index, "public "));
        let modifiers = file.weak_dependency.iter().map(|&index| (index, "weak ")).chain(public).collect_map();
        let imports = file.dependency.iter().zip(0..);
        let mut imports: Vec<_> = imports.map(|(path, index)| (*modifiers.get(&index).unwrap_or(&""), path)).collect();
        imports.sort_by_key(|&(modifier, _)| modifier);
        self.new_section = true;
        for (modifier, path) in imports {
            self.line(&format!("import {modifier}{};", literal::quote(path.as_bytes())))?;
        }
        Ok(())
    }

    fn options(&mut self, options: &[UninterpretedOption]) -> Result<()> {
        self.new_section |= !options.is_empty();
        assignments(options)?.iter().try_for_each(|option| self.line(&format!("option {option};")))
    }

    fn types(
        &mut self,
        messages: &mut Messages<'_>,
        enums: &[EnumDescriptorProto],
        extensions: &[FieldDescriptorProto],
    ) -> Result<()> {
        self.new_section = true;
        self.due_messages(messages)?;
        enums.iter().try_for_each(|enumeration| self.enumeration(enumeration))?;
        self.new_section = true;
        // End the `extend` block after each group. A group declares a message, so the next message may be due.
        for fields in
            extensions.chunk_by(|field, next| field.extendee == next.extendee && field.r#type() != Type::Group)
        {
            let extendee = name(fields.first().map_or("", FieldDescriptorProto::extendee))?;
            self.block(&format!("extend {extendee}"), |printer| {
                fields.iter().try_for_each(|field| printer.field(field, messages))
            })?;
            self.due_messages(messages)?;
        }
        // No map field or group follows, so all remaining messages are due.
        messages.printed = usize::MAX;
        self.due_messages(messages)
    }

    /// Prints the messages that must come before the next map field or group.
    fn due_messages(&mut self, messages: &mut Messages<'_>) -> Result<()> {
        while let Some((_, message)) = messages.explicit.pop_front_if(|(index, _)| *index <= messages.printed) {
            messages.printed = messages.printed.saturating_add(1);
            self.block(&format!("message {}", name(message.name())?), |printer| printer.message_body(message))?;
        }
        Ok(())
    }

    fn message_body(&mut self, message: &DescriptorProto) -> Result<()> {
        let mut messages = Messages::new(&message.nested_type, message.field.iter().chain(&message.extension));
        let reserved = message.reserved_range.iter();
        let reserved =
            reserved.map(|reserved| range(reserved.start(), reserved.end().saturating_sub(1), FIELD_NUMBER_MAX));
        self.reserved(&reserved.collect::<Vec<_>>(), &message.reserved_name)?;
        self.options(options!(message))?;
        self.fields(message, &mut messages)?;
        self.new_section = true;
        for extensions in &message.extension_range {
            let numbers = range(extensions.start(), extensions.end().saturating_sub(1), FIELD_NUMBER_MAX);
            let options = bracketed(&assignments(options!(extensions))?);
            self.line(&format!("extensions {numbers}{options};"))?;
        }
        self.types(&mut messages, &message.enum_type, &message.extension)
    }

    fn reserved(&mut self, ranges: &[String], names: &[String]) -> Result<()> {
        let names: Vec<_> = names.iter().map(|name| literal::quote(name.as_bytes())).collect();
        for list in [ranges, &names] {
            if !list.is_empty() {
                self.line(&format!("reserved {};", list.join(", ")))?;
            }
        }
        Ok(())
    }

    /// Prints the plain fields and then the oneofs.
    fn fields(&mut self, message: &DescriptorProto, messages: &mut Messages<'_>) -> Result<()> {
        let mut oneofs = BTreeMap::<_, Vec<_>>::new();
        self.new_section = true;
        for field in &message.field {
            if let Some(index) = oneof_index(field) {
                oneofs.entry(index).or_default().push(field);
                continue;
            }
            if messages.implicit.contains_key(field.name()) {
                self.due_messages(messages)?;
            }
            self.field(field, messages)?;
        }

        self.new_section = true;
        for index in message.field.iter().filter_map(oneof_index) {
            // A oneof is printed in the position of its first field.
            let Some(fields) = oneofs.remove(&index) else { continue };
            let Some(oneof) = usize::try_from(index).ok().and_then(|index| message.oneof_decl.get(index)) else {
                return fail(format!("the descriptor is invalid: message {} has no oneof {index}", message.name()));
            };
            if fields.iter().any(|field| field.r#type() == Type::Group) {
                self.due_messages(messages)?;
            }
            self.block(&format!("oneof {}", name(oneof.name())?), |printer| {
                printer.options(options!(oneof))?;
                printer.new_section = true;
                fields.iter().try_for_each(|field| printer.field(field, messages))
            })?;
        }
        Ok(())
    }

    fn field(&mut self, field: &FieldDescriptorProto, messages: &mut Messages<'_>) -> Result<()> {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() || (self.is_proto2 && field.oneof_index.is_none()) => {
                "optional "
            }
            Label::Optional => "",
        };
        let field_name = name(field.name())?;
        let number = field.number();
        let options = field_options(field)?;

        let declared = messages.implicit.remove(field_name);
        if declared.is_some() {
            messages.printed += 1;
        }
        if field.r#type() == Type::Group {
            let Some(group) = declared else {
                return fail(format!("the descriptor is invalid: the group {field_name} has no message beside it"));
            };
            let header = format!("{label}group {} = {number}{options}", name(group.name())?);
            return self.block(&header, |printer| printer.message_body(group));
        }

        let field_type = match declared.map(|entry| entry.field.as_slice()) {
            Some([key, value]) => format!("map<{}, {}>", type_name(key)?, type_name(value)?),
            _ => format!("{label}{}", type_name(field)?),
        };
        self.line(&format!("{field_type} {field_name} = {number}{options};"))
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptorProto) -> Result<()> {
        self.block(&format!("enum {}", name(enumeration.name())?), |printer| {
            let reserved = enumeration.reserved_range.iter();
            let reserved: Vec<_> = reserved.map(|reserved| range(reserved.start(), reserved.end(), i32::MAX)).collect();
            printer.reserved(&reserved, &enumeration.reserved_name)?;
            for option in assignments(options!(enumeration))? {
                printer.line(&format!("option {option};"))?;
            }
            enumeration.value.iter().try_for_each(|value| {
                let options = bracketed(&assignments(options!(value))?);
                printer.line(&format!("{} = {}{options};", name(value.name())?, value.number()))
            })
        })
    }

    fn service(&mut self, service: &ServiceDescriptorProto) -> Result<()> {
        self.block(&format!("service {}", name(service.name())?), |printer| {
            printer.options(options!(service))?;
            printer.new_section = true;
            service.method.iter().try_for_each(|method| printer.method(method))
        })
    }

    fn method(&mut self, method: &MethodDescriptorProto) -> Result<()> {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        let input = [stream(method.client_streaming()), name(method.input_type())?].concat();
        let output = [stream(method.server_streaming()), name(method.output_type())?].concat();
        let header = format!("rpc {} ({input}) returns ({output})", name(method.name())?);
        match options!(method) {
            [] => self.line(&format!("{header};")),
            options => self.block(&header, |printer| printer.options(options)),
        }
    }
}

/// The oneof of a field, unless `optional` generated it.
fn oneof_index(field: &FieldDescriptorProto) -> Option<i32> {
    if field.proto3_optional() { None } else { field.oneof_index }
}

/// Checks that `text` is a name or a number.
fn name(text: &str) -> Result<&str> {
    let is_valid = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(&byte));
    if is_valid { Ok(text) } else { fail(format!("the descriptor is invalid: {text:?} is not a name")) }
}

fn type_name(field: &FieldDescriptorProto) -> Result<String> {
    if !field.type_name().is_empty() {
        return name(field.type_name()).map(str::to_owned);
    }
    match field.r#type.map(Type::try_from) {
        Some(Ok(Type::Message | Type::Enum | Type::Group) | Err(_)) | None => {
            fail(format!("the descriptor is invalid: field {} has no type", field.name()))
        }
        Some(Ok(scalar)) => Ok(scalar.as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase()),
    }
}

fn range(start: i32, end: i32, max: i32) -> String {
    if end == start {
        start.to_string()
    } else if end >= max {
        // The `max` of a message set is larger than that of other messages.
        format!("{start} to max")
    } else {
        format!("{start} to {end}")
    }
}

fn assignments(options: &[UninterpretedOption]) -> Result<Vec<String>> {
    let assignment = |option| Ok(format!("{} = {}", literal::option_name(option), literal::option_value(option)?));
    options.iter().map(assignment).collect()
}

fn field_options(field: &FieldDescriptorProto) -> Result<String> {
    let mut options = assignments(options!(field))?;
    if let Some(default) = &field.default_value {
        let value = match field.r#type() {
            Type::String => literal::quote(default.as_bytes()),
            Type::Bytes => literal::quote(&literal::unescape(default)),
            // The parser writes out all digits of a float, and would read a large one as an integer.
            Type::Float | Type::Double if field.type_name.is_none() && default.len() > 18 => {
                literal::float(default.parse().or_else(|_| fail(format!("{default:?} is not a number")))?)
            }
            _ => name(default)?.to_owned(),
        };
        options.push(format!("default = {value}"));
    }
    if let Some(json_name) = &field.json_name
        && *json_name != camel_case(field.name())
    {
        options.push(format!("json_name = {}", literal::quote(json_name.as_bytes())));
    }
    Ok(bracketed(&options))
}

fn bracketed(options: &[String]) -> String {
    match options {
        [] => String::new(),
        [option] => format!(" [{option}]"),
        _ => format!(" [\n  {}\n]", options.join(",\n").replace('\n', "\n  ")),
    }
}
