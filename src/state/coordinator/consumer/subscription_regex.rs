//! Resolves subscription regexes to topics. A regex uses RE2 syntax and must match the whole topic name.
//!
//! Kafka resolves regexes on another thread while the member waits for its topics. Here a regex is resolved in the
//! heartbeat that introduces it, unless it is [slow](super::slow_regexes). After topics or ACLs change, the next heartbeat
//! from a member that uses the regex resolves it again. As in Kafka, only topics that this member is authorized to
//! describe are matched.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::types::{Authorizer, ErrorCode, TopicName};
use streamkeeper_protocol::re2::{self, RegexError, Subject};
use streamkeeper_protocol::shortened;

use super::ConsumerGroup;
use super::records::ConsumerGroupRegularExpressionValue;
use super::slow_regexes::{Scan, SlowRegexes};
use super::soft::{RegexVersions, SoftGroup};
use crate::Env;
use crate::coordinator::GroupError;

/// The matching that a heartbeat does itself, which takes about 10 ms.
const HEARTBEAT_WORK_BYTES: usize = 256 * 1024;

/// The result of matching a subscription regex against the current topics.
#[derive(Debug)]
pub(super) struct ResolvedRegex {
    pub(super) pattern: Arc<str>,
    /// `None` for a slow regex that needs a scan of the current topics.
    pub(super) versions: Option<RegexVersions>,
    /// The new record value, if the matching topics differ from the stored ones.
    pub(super) next: Option<ConsumerGroupRegularExpressionValue>,
}

/// Resolves a regex. Returns `None` if the stored result is kept, normally because it was resolved against the same
/// topics and ACLs.
pub(super) fn resolve_if_stale(
    group: &ConsumerGroup,
    soft: Option<&SoftGroup>,
    slow_regexes: &SlowRegexes,
    env: &Env,
    authorizer: &Authorizer,
    pattern: &str,
) -> Result<Option<ResolvedRegex>, GroupError> {
    let stored = group.resolved_regexes.get(pattern);
    let resolved_versions = soft.and_then(|soft| soft.regex_versions.get(pattern));
    // Members can have different ACL versions: for example, a member that is allowed everything has `None`. Keep the
    // newest version seen so far. Otherwise two members with different versions would keep overwriting each other's
    // result.
    let acls_lsn = authorizer.acl_lsn().max(resolved_versions.and_then(|versions| versions.acls_lsn));
    let versions = RegexVersions { topics_version: env.image.topics_version, acls_lsn };
    if stored.is_some() && resolved_versions == Some(&versions) {
        return Ok(None);
    }

    let mut scan = Scan::new(&env.image);
    let matches = if slow_regexes.contains(pattern) {
        slow_regexes.latest(pattern)
    } else {
        let mut regex = match re2::compile(pattern, Subject::TopicName) {
            Ok(regex) => regex,
            // The regex is already in use and was valid when it was stored, so keep the stored result.
            Err(_) if stored.is_some() => return Ok(None),
            Err(reason) => return Err(invalid_regex(pattern, reason)),
        };
        scan.advance(&mut regex, &env.image, HEARTBEAT_WORK_BYTES).then_some(&scan.matches)
    };
    let Some(matches) = matches else {
        return Ok(Some(ResolvedRegex { pattern: pattern.into(), versions: None, next: None }));
    };
    // An outdated result is used too, because topics may change more often than a scan takes.
    let is_visible = |name: &&TopicName| env.image.topic(name).is_some() && authorizer.can_describe_topic(name);
    let topics: BTreeSet<TopicName> = matches.topics.iter().filter(is_visible).cloned().collect();

    let topics_changed = stored.is_none_or(|stored| *stored.topics != topics);
    let next = topics_changed.then(|| ConsumerGroupRegularExpressionValue {
        topics: Arc::new(topics),
        version: i64::try_from(env.image.lsn.0).unwrap_or(i64::MAX),
        timestamp: env.wall(),
    });
    let versions = (matches.topics_version == versions.topics_version).then_some(versions);
    Ok(Some(ResolvedRegex { pattern: pattern.into(), versions, next }))
}

fn invalid_regex(pattern: &str, reason: RegexError) -> GroupError {
    let pattern = shortened(pattern.to_owned());
    let text = format!("SubscribedTopicRegex `{pattern}` is not a valid regular expression: {reason}.");
    GroupError::new(ErrorCode::InvalidRegularExpression, text)
}
