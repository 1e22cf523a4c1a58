//! Everything that an import or an export reads from its source, except for the records.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::{Config, TopicConfig, keeps_more};
use streamkeeper_base::types::access::ResourceType;
use streamkeeper_base::types::printable::{pluralize, printable};
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{ClusterId, CollectMap, ErrorCode, TopicId};
use streamkeeper_client::admin::{
    AclEntry, AclOperation, Admin, AdminError, CommittedOffset, ConfigResourceType, DescribeGroupsOptions,
    GroupListing, GroupState, GroupType, Isolation, ListGroupsOptions, OffsetSpec, Offsets, ResourcePattern,
    TopicDescription, TopicPartition, TopologyDetails, all,
};

use crate::{BackupError, rejected};

/// The wire value of the config source `DYNAMIC_GROUP_CONFIG`.
const SOURCE_GROUP: i8 = 8;
/// Only a principal that may describe all topics may describe this one.
const ANY_TOPIC: &str = "streamkeeper-import-checks-access";
/// Followed by the id of the source cluster.
pub(super) const EXPORT_JOURNAL_PREFIX: &str = "__streamkeeper-export-";
/// The prefixes of the topics that brokers, or their operators' monitoring, write for themselves without calling them
/// internal. They do not stop when the clients do, and mean nothing to another broker.
const BROKER_TOPICS: [&str; 15] = [
    "__CruiseControl",
    "__KafkaCruiseControl",
    "__amazon_msk_canary",
    "__redpanda.",
    "__remote_log_metadata",
    EXPORT_JOURNAL_PREFIX,
    "__strimzi",
    "_confluent-link-metadata",
    "_confluent-metrics",
    "_confluent-monitoring",
    "_confluent-telemetry-metrics",
    "_confluent-tier-state",
    "_confluent_balancer_",
    "_redpanda.",
    "strimzi.cruisecontrol.",
];

pub(super) type Configs = BTreeMap<String, String>;

pub(super) struct Catalog {
    pub(super) cluster_id: ClusterId,
    pub(super) topics: BTreeMap<String, Topic>,
    /// The source's [`BROKER_TOPICS`], if no topics are selected.
    left_out: BTreeSet<String>,
    /// The topics that were listed, and were gone when they were read.
    pub(super) deleted: BTreeSet<String>,
    /// The partitions of internal topics that have no leader. Kafka omits their groups and transactions without an error.
    offline: BTreeSet<String>,
    pub(super) logs: BTreeMap<TopicPartition, Log>,
    pub(super) groups: BTreeMap<String, Group>,
    /// The transactional ids whose open transactions commit offsets. Kafka does not say of which groups.
    pending_commits: BTreeSet<String>,
    pub(super) group_configs: BTreeMap<String, Configs>,
    pub(super) acls: BTreeSet<(ResourcePattern, AclEntry)>,
}

#[derive(PartialEq, Eq)]
pub(super) struct Topic {
    pub(super) id: TopicId,
    pub(super) partition_count: usize,
    /// The configs that the topic or its broker sets, and those whose default differs from ours.
    pub(super) configs: Configs,
    /// All configs, including the defaults.
    pub(super) effective: Configs,
}

#[derive(Clone, Copy)]
pub(super) struct Log {
    pub(super) start: i64,
    /// The last stable offset, where the copy ends.
    pub(super) end: i64,
    pub(super) high_watermark: i64,
}

#[derive(PartialEq, Eq)]
pub(super) struct Group {
    pub(super) kind: Option<GroupType>,
    has_members: bool,
    pub(super) offsets: Offsets,
    pub(super) topology: Option<TopologyDetails>,
}

impl Catalog {
    /// Reads the `selected` topics and their groups, or everything if there are none.
    pub(super) async fn read(admin: &mut Admin, selected: &[String]) -> Result<Self, BackupError> {
        let cluster_id = admin.cluster_id().await?.as_deref().map(ClusterId::from);
        let cluster_id = cluster_id.ok_or_else(|| rejected(&"the source has no cluster id"))?;
        if admin.is_forbidden_on_cluster(AclOperation::Describe).await
            || admin.is_forbidden_on_cluster(AclOperation::DescribeConfigs).await
        {
            return Err(rejected(
                &"the source would hide groups, configs or ACLs; allow this user Describe and DescribeConfigs on the cluster",
            ));
        }
        let acls = match admin.describe_acls(None).await {
            Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => BTreeSet::new(),
            acls => acls?.into_iter().collect(),
        };
        if selected.is_empty() {
            check_topic_access(admin, &acls).await?;
        }
        let mut described = admin.list_topics().await?;
        let offline = offline_partitions(&described);
        let left_out = select_topics(&mut described, selected)?;
        // Before the groups, so that a commit is seen as pending or as done.
        let mut open = admin.list_transactions(true).await?;
        open.retain(|transaction| transaction.partitions.iter().any(|partition| partition.topic == OFFSETS_TOPIC));
        // Before the logs, so that the copy has every record that a group has committed.
        let mut groups = read_groups(admin, &described, &left_out, selected.is_empty()).await?;
        let mut deleted = BTreeSet::new();
        let mut logs = read_logs(admin, &described, &mut deleted).await?;
        let topics = read_topics(admin, &described, &mut deleted).await?;
        logs.retain(|partition, _| topics.contains_key(&partition.topic));
        for group in groups.values_mut() {
            group.offsets.retain(|partition, _| topics.contains_key(&partition.topic));
        }
        Ok(Self {
            cluster_id,
            topics,
            left_out,
            deleted,
            offline,
            logs,
            group_configs: read_group_configs(admin, &groups, selected.is_empty()).await?,
            pending_commits: open.into_iter().map(|transaction| transaction.transactional_id).collect(),
            groups,
            acls,
        })
    }

    /// Fails if one of the `selected` topics was never listed.
    pub(super) fn check_selection(&self, selected: &[String]) -> Result<(), BackupError> {
        match selected.iter().find(|name| !self.topics.contains_key(*name) && !self.deleted.contains(*name)) {
            Some(missing) => Err(rejected(&format!("the source has no topic {missing} that this user may copy"))),
            None => Ok(()),
        }
    }

    /// Names what the source has, and no copy gets.
    pub(super) async fn omissions(&self, admin: &mut Admin) -> Vec<String> {
        let note =
            |name| format!("topic {name}, which the source's brokers use themselves; to copy it, name it with --topic");
        let mut omissions: Vec<_> = self.left_out.iter().map(note).collect();
        omissions.extend(uncopied_access(admin).await);
        omissions.push("the broker's own settings, such as listeners, PLAIN passwords and the authorizer".to_owned());
        omissions
    }

    pub(super) fn topic_ids(&self) -> BTreeMap<String, TopicId> {
        self.topics.iter().map(|(name, topic)| (name.clone(), topic.id)).collect_map()
    }

    /// What keeps a copy of this catalog from being complete, now that the source has the `later` one.
    pub(super) fn differences(&self, later: &Self) -> Vec<String> {
        let mut differences = Vec::new();
        let mut report = |names: BTreeSet<&String>, noun: &str, what: &str| {
            let Some(first) = names.first() else { return };
            let others = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
            differences.push(format!("{what}: {noun} {}{others}", printable(first)));
        };
        let topics_where = |applies: &dyn Fn(&Log, &Log) -> bool| {
            let logs = later.logs.iter().filter(|(key, new)| self.logs.get(key).is_some_and(|old| applies(old, new)));
            logs.map(|(partition, _)| &partition.topic).collect()
        };
        let offline = self.offline.union(&later.offline).collect();
        report(offline, "partition", "no leader, so groups or transactions may be missing");
        let (changed, mut deleted): (BTreeSet<_>, BTreeSet<_>) =
            changed_keys(&self.topics, &later.topics).into_iter().partition(|name| later.topics.contains_key(*name));
        deleted.extend(&self.deleted);
        report(deleted, "topic", "deleted");
        report(changed, "topic", "created or changed");
        report(topics_where(&|old, new| old.high_watermark != new.high_watermark), "topic", "new records");
        report(topics_where(&|old, _| old.end < old.high_watermark), "topic", "an open transaction");
        report(later.pending_commits.iter().collect(), "transactional id", "an open transaction with offsets");
        let active = later.groups.iter().filter(|(_, group)| group.has_members);
        report(active.map(|(id, _)| id).collect(), "group", "members");
        report(changed_keys(&self.groups, &later.groups), "group", "new offsets or members");
        report(changed_keys(&self.group_configs, &later.group_configs), "group", "changed configs");
        if self.acls != later.acls {
            differences.push("changed ACLs".to_owned());
        }
        differences
    }
}

fn changed_keys<'a, V: Eq>(old: &'a BTreeMap<String, V>, new: &'a BTreeMap<String, V>) -> BTreeSet<&'a String> {
    old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)).collect()
}

/// A list of topics omits those that the user may not describe, and does not say so.
async fn check_topic_access(
    admin: &mut Admin,
    acls: &BTreeSet<(ResourcePattern, AclEntry)>,
) -> Result<(), BackupError> {
    let on_topics = acls.iter().filter(|(resource, _)| resource.resource_type == ResourceType::Topic as i8);
    let in_acls = on_topics.map(|(resource, _)| &*resource.name).filter(|name| *name != "*");
    let names: Vec<&str> = in_acls.chain([ANY_TOPIC]).collect::<BTreeSet<_>>().into_iter().collect();
    let mut errors = admin.describe_topics(&names).await?.into_values().filter_map(Result::err);
    if errors.any(|error| error.code() == Some(ErrorCode::TopicAuthorizationFailed)) {
        return Err(rejected(
            &"the source may hide topics; allow this user to read all topics, or name them with --topic",
        ));
    }
    Ok(())
}

pub(super) type Described = BTreeMap<String, TopicDescription>;

fn offline_partitions(topics: &Described) -> BTreeSet<String> {
    let mut offline = BTreeSet::new();
    for topic in topics.values().filter(|topic| topic.is_internal) {
        let leaderless = topic.partitions.iter().filter(|(_, partition)| partition.leader.is_none());
        offline.extend(leaderless.map(|(index, _)| format!("{}-{index}", topic.name)));
    }
    offline
}

/// Removes the topics that are not copied. Returns the [`BROKER_TOPICS`] among them, if no topics are `selected`.
fn select_topics(topics: &mut Described, selected: &[String]) -> Result<BTreeSet<String>, BackupError> {
    topics.retain(|name, topic| !topic.is_internal && (selected.is_empty() || selected.contains(name)));
    if topics.values().any(|topic| topic.topic_id == TopicId::ZERO) {
        return Err(rejected(&"the source's topics have no ids; it must be Kafka 3.0 or later"));
    }
    let is_left_out = |name: &String| selected.is_empty() && BROKER_TOPICS.iter().any(|it| name.starts_with(it));
    Ok(topics.extract_if(.., |name, _| is_left_out(name)).map(|(name, _)| name).collect())
}

/// Whether the source no longer has the topic, or has another one of that name.
pub(super) fn is_deleted(error: &AdminError) -> bool {
    use ErrorCode::{InconsistentTopicId, UnknownTopicId, UnknownTopicOrPartition};
    matches!(error.code(), Some(UnknownTopicOrPartition | UnknownTopicId | InconsistentTopicId))
}

async fn read_topics(
    admin: &mut Admin,
    described: &Described,
    deleted: &mut BTreeSet<String>,
) -> Result<BTreeMap<String, Topic>, AdminError> {
    let names: Vec<&str> = described.keys().map(String::as_str).collect();
    let mut entries = admin.topic_configs(&names).await?;
    deleted.extend(entries.extract_if(.., |_, it| it.as_ref().is_err_and(is_deleted)).map(|(name, _)| name));
    let mut entries = all(entries)?;
    let broker = Config::default();
    let topics = described.iter().filter(|(name, _)| !deleted.contains(*name)).map(|(name, topic)| {
        let values =
            entries.remove(name).into_iter().flatten().filter_map(|it| Some((it.name, it.value?, it.is_default)));
        let effective = values.clone().map(|(key, value, _)| (key, value)).collect_map();
        let needed = values.filter(|(key, value, is_default)| !is_default || differs_from_default(&broker, key, value));
        let configs = needed.map(|(key, value, _)| (key, value)).collect_map();
        (name.clone(), Topic { id: topic.topic_id, partition_count: topic.partitions.len(), configs, effective })
    });
    Ok(topics.collect_map())
}

/// Kafka calls a value a default even if it comes from a setting in another unit, such as `log.retention.hours`.
fn differs_from_default(broker: &Config, key: &str, value: &str) -> bool {
    TopicConfig::effective(broker, &Configs::new(), [(key, value)])
        != TopicConfig::effective(broker, &Configs::new(), [])
}

pub(super) async fn read_logs(
    admin: &mut Admin,
    described: &Described,
    deleted: &mut BTreeSet<String>,
) -> Result<BTreeMap<TopicPartition, Log>, AdminError> {
    let of_topic = |topic: &TopicDescription| {
        topic.partitions.keys().map(|index| TopicPartition::new(&topic.name, *index)).collect::<Vec<_>>()
    };
    let partitions: Vec<TopicPartition> = described.values().flat_map(of_topic).collect();
    let mut list = async |spec: OffsetSpec, isolation| {
        let requested = partitions.iter().map(|partition| (partition.clone(), spec)).collect_map();
        let mut listed = admin.list_offsets(&requested, isolation).await?;
        deleted.extend(listed.extract_if(.., |_, it| it.as_ref().is_err_and(is_deleted)).map(|(key, _)| key.topic));
        all(listed)
    };
    let starts = list(OffsetSpec::Earliest, Isolation::ReadCommitted).await?;
    let ends = list(OffsetSpec::Latest, Isolation::ReadCommitted).await?;
    let watermarks = list(OffsetSpec::Latest, Isolation::ReadUncommitted).await?;
    let logs = ends.into_iter().filter_map(|(partition, end)| {
        let start = starts.get(&partition)?.offset;
        let log = Log { start, end: end.offset.max(start), high_watermark: watermarks.get(&partition)?.offset };
        Some((partition, log))
    });
    Ok(logs.collect_map())
}

/// Returns the groups that have offsets in these topics. With `has_all_topics`, also those that have only members.
async fn read_groups(
    admin: &mut Admin,
    topics: &Described,
    left_out: &BTreeSet<String>,
    has_all_topics: bool,
) -> Result<BTreeMap<String, Group>, AdminError> {
    let listed = admin.list_groups(&ListGroupsOptions::default()).await?;
    let is_share = |group: &GroupListing| group.group_type == Some(GroupType::Share);
    let ids = |wanted: bool| -> Vec<&str> {
        listed.iter().filter(|group| is_share(group) == wanted).map(|group| &*group.group_id).collect()
    };
    let mut offsets = all(admin.committed_offsets(&ids(false), None).await?)?;
    for (id, starts) in all(admin.share_group_offsets(&ids(true), None).await?)? {
        let started = starts.into_iter().filter_map(|(partition, share)| Some((partition, share.start_offset?)));
        offsets.insert(id, started.map(|(partition, offset)| (partition, CommittedOffset::new(offset))).collect_map());
    }

    let streams = listed.iter().filter(|group| group.group_type == Some(GroupType::Streams));
    let streams: Vec<&str> = streams.map(|group| &*group.group_id).collect();
    let mut described = all(admin.describe_existing_groups(&streams, &DescribeGroupsOptions::default()).await?)?;

    let mut groups = BTreeMap::new();
    for listing in &listed {
        let mut offsets = offsets.remove(&listing.group_id).unwrap_or_default();
        // Such as the group of a canary, which never stops.
        if !offsets.is_empty() && offsets.keys().all(|partition| left_out.contains(&partition.topic)) {
            continue;
        }
        offsets.retain(|partition, _| topics.contains_key(&partition.topic));
        let has_members = !matches!(listing.state, Some(GroupState::Empty | GroupState::Dead));
        if !offsets.is_empty() || (has_members && has_all_topics) {
            let topology = described.remove(&listing.group_id).and_then(|details| details.topology);
            groups.insert(listing.group_id.clone(), Group { kind: listing.group_type, has_members, offsets, topology });
        }
    }
    Ok(groups)
}

async fn read_group_configs(
    admin: &mut Admin,
    groups: &BTreeMap<String, Group>,
    has_all_topics: bool,
) -> Result<BTreeMap<String, Configs>, AdminError> {
    let (mut ids, is_listed) = match admin.list_config_resources(ConfigResourceType::Group).await {
        // Kafka 4.0 has configs for consumer groups, but cannot list them. Kafka 3 has none, and fails the request.
        Err(AdminError::UnsupportedVersion { .. }) => {
            let consumer_groups = groups.iter().filter(|(_, group)| group.kind == Some(GroupType::Consumer));
            (consumer_groups.map(|(id, _)| id.clone()).collect(), false)
        }
        ids => (ids?.into_iter().collect::<Vec<_>>(), true),
    };
    ids.retain(|id| has_all_topics || groups.contains_key(id));
    let mut by_group = BTreeMap::new();
    for (id, entries) in admin.describe_configs(ConfigResourceType::Group, &ids).await? {
        let entries = if is_listed { entries? } else { entries.unwrap_or_default() };
        let own = entries.into_iter().filter(|entry| entry.config_source == SOURCE_GROUP);
        let configs: Configs =
            own.filter_map(|entry| Some((entry.name.to_string(), entry.value?.to_string()))).collect_map();
        if !configs.is_empty() {
            by_group.insert(id, configs);
        }
    }
    Ok(by_group)
}

/// The source's retention settings that keep more than this broker's defaults. The broker that keeps most decides.
pub(super) async fn read_retention(admin: &mut Admin) -> Result<Configs, AdminError> {
    let ids: Vec<_> = admin.nodes().keys().map(i32::to_string).collect();
    let mut kept = Configs::new();
    for entries in all(admin.describe_configs(ConfigResourceType::Broker, &ids).await?)?.into_values() {
        let mut source = Config::default();
        for (name, value) in entries.iter().filter_map(|entry| Some((&entry.name, entry.value.as_ref()?))) {
            // The source has other settings too, which this broker may reject.
            let _ = source.set(name, value);
        }
        let mut longer = Config::default().shortened_retention(&source.retention());
        longer.retain(|name, value| kept.get(name).is_none_or(|other| keeps_more(name, value, other)));
        kept.extend(longer);
    }
    Ok(kept)
}

/// The owners of each config that the target rejects.
#[derive(Default)]
pub(super) struct Unsupported(BTreeMap<String, Vec<String>>);

impl Unsupported {
    pub(super) fn add(&mut self, key: &str, value: &str, owner: String) {
        self.0.entry(format!("{key}={value}")).or_default().push(owner);
    }

    pub(super) fn notes(self, reason: &str) -> impl Iterator<Item = String> {
        self.0.into_iter().map(move |(setting, owners)| {
            let others =
                if owners.len() > 1 { format!(" and {}", pluralize(owners.len() - 1, "other")) } else { String::new() };
            printable(&format!("{setting} of {}{others}, {reason}", owners.first().map_or("", |it| it)))
        })
    }
}

/// Names the source's users and quotas.
async fn uncopied_access(admin: &mut Admin) -> Vec<String> {
    let mut notes = Vec::new();
    match admin.describe_credentials(None).await {
        Ok(users) if users.is_empty() => {}
        Ok(users) => {
            let names = printable(&users.into_keys().collect::<Vec<_>>().join(", "));
            notes.push(format!("the SCRAM passwords of {names}; use `streamkeeper users`"));
        }
        Err(_) => notes.push("any SCRAM passwords, which this user may not list".to_owned()),
    }
    for entity_types in [&["user"][..], &["client-id"], &["user", "client-id"], &["ip"]] {
        let filter: Vec<_> = entity_types.iter().map(|entity_type| (*entity_type, None)).collect();
        let by = entity_types.join(" and ");
        match admin.describe_quotas(&filter).await {
            Ok(quotas) if quotas.is_empty() => {}
            Ok(quotas) => {
                notes.push(format!("{} by {by}; use `streamkeeper configs`", pluralize(quotas.len(), "quota")));
            }
            Err(_) => {
                notes.push("any quotas, which this user may not list".to_owned());
                break;
            }
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_that_the_source_calls_a_default_is_copied_if_ours_differs() {
        let differs = |(key, value)| differs_from_default(&Config::default(), key, value);
        let different = [("retention.ms", "1800000000"), ("retention.ms", "-1"), ("segment.ms", "3600000")];
        let same =
            [("retention.ms", "604800000"), ("segment.bytes", "1073741824"), ("message.format.version", "3.0-IV1")];
        assert_eq!((different.map(differs), same.map(differs)), ([true; 3], [false; 3]));
    }
}
