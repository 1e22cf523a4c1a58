//! Kafka's record format for `__consumer_offsets`: the schemas `OffsetCommitKey`, `OffsetCommitValue`,
//! `GroupMetadataKey` and `GroupMetadataValue`.
//!
//! Values use the newest schema versions that have no tagged fields, so that older lag monitors can decode them. An
//! encoder returns `None` if a string is too long for its length prefix.

use bytes::{Buf, BufMut};
use streamkeeper_state::coordinator::classic::records::{GroupMetadataValue, MemberMetadata};
use streamkeeper_state::coordinator::offsets::CommittedOffset;

/// The record types, with which keys start.
const OFFSET_COMMIT: i16 = 1;
const GROUP_METADATA: i16 = 2;

const VALUE_VERSION: i16 = 3;
/// The only version of `OffsetCommitValue` that has an expiration time. It has no leader epoch.
const EXPIRING_OFFSET_VERSION: i16 = 1;

/// The length prefix of a null string.
const NULL_LENGTH: i16 = -1;

/// The maximum size of a group's metadata. A larger group is encoded without its members. Kafka's default
/// `message.max.bytes` is about the same.
const GROUP_BYTES_MAX: usize = 1 << 20;

/// A record's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key<'a> {
    Offset { group: &'a str, topic: &'a str, partition: i32 },
    Group(&'a str),
}

impl<'a> Key<'a> {
    pub(super) const fn group(self) -> &'a str {
        match self {
            Self::Offset { group, .. } | Self::Group(group) => group,
        }
    }

    pub(super) fn encode(self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        match self {
            Self::Offset { group, topic, partition } => {
                out.put_i16(OFFSET_COMMIT);
                put_string(&mut out, Some(group))?;
                put_string(&mut out, Some(topic))?;
                out.put_i32(partition);
            }
            Self::Group(group) => {
                out.put_i16(GROUP_METADATA);
                put_string(&mut out, Some(group))?;
            }
        }
        Some(out)
    }

    /// Returns `None` for anything that [`Key::encode`] cannot have written.
    pub(super) fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let record_type = bytes.try_get_i16().ok()?;
        let group = take_string(&mut bytes)?;
        let key = match record_type {
            OFFSET_COMMIT => {
                let topic = take_string(&mut bytes)?;
                let partition = bytes.try_get_i32().ok()?;
                Self::Offset { group, topic, partition }
            }
            GROUP_METADATA => Self::Group(group),
            _ => return None,
        };
        bytes.is_empty().then_some(key)
    }
}

pub(super) fn offset_value(offset: &CommittedOffset) -> Option<Vec<u8>> {
    let expire_timestamp = offset.expire_timestamp();
    let mut out = Vec::new();
    out.put_i16(if expire_timestamp.is_some() { EXPIRING_OFFSET_VERSION } else { VALUE_VERSION });
    out.put_i64(offset.offset);
    if expire_timestamp.is_none() {
        out.put_i32(offset.leader_epoch);
    }
    put_string(&mut out, Some(offset.metadata()))?;
    out.put_i64(offset.commit_timestamp.0);
    if let Some(timestamp) = expire_timestamp {
        out.put_i64(timestamp.0);
    }
    Some(out)
}

/// Encodes a classic group. If the members do not fit, the result has neither members nor a leader.
pub(super) fn group_value(group: &GroupMetadataValue) -> Option<Vec<u8>> {
    encode_group(group, group.leader.as_deref(), &group.members).or_else(|| encode_group(group, None, &[]))
}

fn encode_group(group: &GroupMetadataValue, leader: Option<&str>, members: &[MemberMetadata]) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    out.put_i16(VALUE_VERSION);
    put_string(&mut out, Some(&group.protocol_type))?;
    out.put_i32(group.generation);
    put_string(&mut out, group.protocol.as_deref())?;
    put_string(&mut out, leader)?;
    out.put_i64(group.current_state_timestamp.0);
    let member_count = i32::try_from(members.len()).ok()?;
    out.put_i32(member_count);
    for member in members {
        put_string(&mut out, Some(&member.member_id))?;
        put_string(&mut out, member.group_instance_id.as_deref())?;
        put_string(&mut out, Some(&member.client_id))?;
        put_string(&mut out, Some(&member.client_host))?;
        out.put_i32(member.rebalance_timeout);
        out.put_i32(member.session_timeout);
        let selected = member.supported_protocols.iter().find(|(name, _)| Some(name) == group.protocol.as_ref());
        let subscription = selected.map(|(_, bytes)| bytes.as_slice()).unwrap_or_default();
        for bytes in [subscription, &member.assignment] {
            if out.len() + bytes.len() > GROUP_BYTES_MAX {
                return None;
            }
            let len = i32::try_from(bytes.len()).ok()?;
            out.put_i32(len);
            out.put_slice(bytes);
        }
    }
    Some(out)
}

fn put_string(out: &mut Vec<u8>, text: Option<&str>) -> Option<()> {
    let Some(text) = text else {
        out.put_i16(NULL_LENGTH);
        return Some(());
    };
    let len = i16::try_from(text.len()).ok()?;
    out.put_i16(len);
    out.put_slice(text.as_bytes());
    Some(())
}

fn take_string<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let prefix = bytes.try_get_i16().ok()?;
    let len = usize::try_from(prefix).ok()?;
    let (text, rest) = bytes.split_at_checked(len)?;
    *bytes = rest;
    std::str::from_utf8(text).ok()
}
