//! The message indexes at the start of a record, which say which message of the schema it holds.
//!
//! They are a count and that many indexes, each a zigzag varint: the position among the file's messages, then among
//! that message's nested messages, and so on. A count of 0 means the first message.

use prost_reflect::prost::encoding::{decode_varint, encode_varint};
use prost_reflect::{FileDescriptor, MessageDescriptor};

use super::{Result, fail};
use crate::message::first_few;

pub(super) fn read(file: &FileDescriptor, payload: &mut &[u8]) -> Result<MessageDescriptor> {
    let mut next = || match decode_varint(payload) {
        Ok(zigzag) if zigzag % 2 == 0 => Ok(usize::try_from(zigzag / 2).unwrap_or(usize::MAX)),
        _ => fail("the record does not start with valid message indexes"),
    };
    let count = next()?;
    let first = if count == 0 { 0 } else { next()? };
    let Some(mut message) = file.messages().nth(first) else {
        return fail(format!("the record has message index {first}, but the schema has no such message"));
    };
    for _ in 1..count {
        let index = next()?;
        // Clients that work from a descriptor count map entries, but those that work from the text do not. Try the two
        // ways of counting in that order.
        let counting_entries = message.child_messages().nth(index).filter(|nested| !nested.is_map_entry());
        let skipping_entries = || message.child_messages().filter(|nested| !nested.is_map_entry()).nth(index);
        let nested = counting_entries.or_else(skipping_entries);
        let Some(nested) = nested else {
            return fail(format!(
                "the record has message index {index}, but {} has no such nested message",
                message.full_name()
            ));
        };
        message = nested;
    }
    Ok(message)
}

pub(super) fn write(message: &MessageDescriptor) -> Vec<u8> {
    // The path alternates between field numbers of `descriptor.proto` and indexes.
    let indexes: Vec<u64> = message.path().iter().skip(1).step_by(2).map(|index| index.unsigned_abs().into()).collect();
    if indexes == [0] {
        return vec![0];
    }
    let mut bytes = Vec::new();
    for number in [indexes.len() as u64].into_iter().chain(indexes) {
        encode_varint(number * 2, &mut bytes);
    }
    bytes
}

/// Finds a message of `file` by its full name or an unambiguous suffix. Without a `name`, returns the first message.
pub(super) fn find(file: &FileDescriptor, name: Option<&str>) -> Result<MessageDescriptor> {
    let Some(name) = name.map(|name| name.trim_start_matches('.')) else {
        let Some(first) = file.messages().next() else { return fail("the schema has no message") };
        return Ok(first);
    };
    let all = file.parent_pool().all_messages();
    let all: Vec<_> = all.filter(|message| message.parent_file() == *file && !message.is_map_entry()).collect();
    if let Some(message) = all.iter().find(|message| message.full_name() == name) {
        return Ok(message.clone());
    }
    let suffix = format!(".{name}");
    let matches: Vec<_> = all.iter().filter(|message| message.full_name().ends_with(&suffix)).cloned().collect();
    match matches.as_slice() {
        [message] => Ok(message.clone()),
        [] => fail(format!("the schema has no message {name}; its messages are: {}", names(&all))),
        _ => fail(format!("the message name {name} is ambiguous; use one of: {}", names(&matches))),
    }
}

fn names(messages: &[MessageDescriptor]) -> String {
    first_few(messages.iter().map(MessageDescriptor::full_name))
}
