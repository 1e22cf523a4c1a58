//! Refuses changes to topics that would break a stored topology, and records those that destroy state all the same. Kafka
//! has no counterpart.
//!
//! Kafka's reset tools and the clean-up of tests delete the topics of a stopped application, and cannot force a request. So
//! a request with [`Protection::Default`] may do that.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, GroupId, MetadataImage, TopicImage, TopicName, TopicPartition};
use streamkeeper_protocol::config_ids::{DELETE, SUBTRACT, resource::TOPIC};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;
use streamkeeper_protocol::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest,
};
use streamkeeper_protocol::tags::Protection;
use streamkeeper_protocol::{Request, topic_id};

use super::StreamsGroup;
use super::configure::configure;
use super::logs::LocalLogs;
use super::records::{StreamsGroupLineageValue, StreamsGroupTopologyValue, Subtopology, TopicInfo};
use super::status::Status;
use crate::coordinator::{Coordinator, Group, Record, Soft};
use crate::{CheckedResponse, Env, ReplyTo, RequestContext};

const CLEANUP_POLICY: &str = "cleanup.policy";

/// A streams group with its topology.
#[derive(Clone, Copy)]
struct Application<'a> {
    id: &'a GroupId,
    group: &'a Group,
    streams: &'a StreamsGroup,
    topology: &'a StreamsGroupTopologyValue,
}

impl<'a> Application<'a> {
    fn of((id, group): (&'a GroupId, &'a Group)) -> Option<Self> {
        let streams = group.kind.as_streams()?;
        Some(Self { id, group, streams, topology: streams.topology.as_ref()? })
    }

    fn changelog(self, name: &TopicName) -> Option<&'a TopicInfo> {
        self.topology.own_changelogs().find(|topic| topic.name == *name)
    }

    fn note_loss(self, lineage: &mut StreamsGroupLineageValue, name: &TopicName) {
        lineage.emptied_topics.insert(name.clone());
        if self.changelog(name).is_some() {
            lineage.forget_processes();
        }
    }

    fn is_running(self, soft: &Soft) -> bool {
        self.streams.members.keys().any(|member_id| {
            self.streams.epoch_of(member_id) != LEAVE_STATIC_EPOCH && !soft.presence.is_disconnected(self.id, member_id)
        })
    }

    /// Whether an internal topic has records that the application needs: any in a changelog, and otherwise unread ones.
    fn needs_records(self, env: &Env, logs: &dyn LocalLogs, topic: &TopicImage) -> bool {
        let is_changelog = self.changelog(&topic.name).is_some();
        (0..topic.partition_count).any(|partition| {
            let (records, _) = logs.offsets(env, TopicPartition { topic_id: topic.id, partition });
            let committed = self.group.offsets.get(topic, partition).filter(|_| !is_changelog);
            records.start.max(committed.map_or(0, |it| it.offset)) < records.end
        })
    }
}

fn is_compact_only(changelog: &TopicInfo) -> bool {
    changelog.topic_configs.iter().any(|(name, value)| name == CLEANUP_POLICY && value == "compact")
}

/// The reply that refuses a whole request, if the request would break an application.
type Refusal = Option<(ReplyTo, CheckedResponse)>;

fn refuse<R: Clone + Into<Request>>(
    context: &RequestContext<R>,
    protection: Protection,
    problem: impl FnOnce(Protection) -> Option<String>,
) -> Refusal {
    let how = match protection {
        Protection::Default => "run `streamkeeper topics` with",
        Protection::Strict => "pass",
        Protection::Forced => return None,
    };
    let text = format!("{} Nothing was changed. To do it anyway, {how} --force.", problem(protection)?);
    Some(context.error_reply(ErrorCode::PolicyViolation, &text))
}

/// The coordinator's view of a change to topics, before it is made.
pub struct TopicGuard<'a> {
    pub coordinator: &'a Coordinator,
    pub soft: &'a Soft,
    pub env: &'a Env,
    pub logs: &'a dyn LocalLogs,
}

impl<'a> TopicGuard<'a> {
    pub fn delete_topics(&self, context: &RequestContext<DeleteTopicsRequest>) -> Refusal {
        refuse(context, Protection::of(&context.request.unknown_tagged_fields), |it| {
            self.deletion(&context.request, it)
        })
    }

    pub fn create_partitions(&self, context: &RequestContext<CreatePartitionsRequest>) -> Refusal {
        refuse(context, Protection::of(&context.request.unknown_tagged_fields), |it| self.growth(&context.request, it))
    }

    pub fn change_configs(&self, context: &RequestContext<IncrementalAlterConfigsRequest>) -> Refusal {
        refuse(context, Protection::of(&context.request.unknown_tagged_fields), |_| {
            context.request.resources.iter().filter(|it| it.resource_type == TOPIC).find_map(|resource| {
                let change = resource.configs.iter().find(|it| &*it.name == CLEANUP_POLICY)?;
                let value = change.value.as_deref().filter(|_| change.config_operation != DELETE);
                self.expiry(&resource.resource_name, value).filter(|_| change.config_operation != SUBTRACT)
            })
        })
    }

    pub fn replace_configs(&self, context: &RequestContext<AlterConfigsRequest>) -> Refusal {
        refuse(context, Protection::Default, |_| {
            context.request.resources.iter().filter(|it| it.resource_type == TOPIC).find_map(|resource| {
                let policy = resource.configs.iter().find(|it| &*it.name == CLEANUP_POLICY);
                self.expiry(&resource.resource_name, policy.and_then(|it| it.value.as_deref()))
            })
        })
    }

    fn applications(&self) -> impl Iterator<Item = Application<'a>> {
        self.coordinator.groups.iter().filter_map(Application::of)
    }

    fn deletion(&self, request: &DeleteTopicsRequest, protection: Protection) -> Option<String> {
        let image = &self.env.image;
        let named = request.topic_names.iter().chain(request.topics.iter().filter_map(|it| it.name.as_ref()));
        let by_id = request.topics.iter().filter_map(|it| image.topic_by_id(topic_id(it.topic_id)));
        let deleted: BTreeMap<&TopicName, _> =
            named.filter_map(|name| image.topic(name)).chain(by_id).map(|topic| (&topic.name, topic)).collect();
        let deleted_source = |application: Application<'a>| {
            application.topology.subtopologies.iter().flat_map(Subtopology::sources).find(|it| deleted.contains_key(it))
        };

        let is_strict = protection == Protection::Strict;
        for (name, topic) in &deleted {
            let Some(owner) = self.coordinator.owner_of(name) else { continue };
            // An application cannot go on without its input, so its state is not needed either.
            let is_refused = is_strict || owner.is_running(self.soft) && deleted_source(owner).is_none();
            if is_refused && owner.needs_records(self.env, self.logs, topic) {
                return Some(format!(
                    "Topic {name} has the state of the Kafka Streams application {}. To start over, stop it and run \
                     `streamkeeper groups reset-application`. To remove it, delete its group first.",
                    owner.id
                ));
            }
        }
        let mut running = self.applications().take_while(|_| is_strict).filter(|it| it.is_running(self.soft));
        let (id, name) = running.find_map(|it| Some((it.id, deleted_source(it)?)))?;
        Some(format!("The running Kafka Streams application {id} reads topic {name}, and fails without it."))
    }

    fn growth(&self, request: &CreatePartitionsRequest, protection: Protection) -> Option<String> {
        let image = &*self.env.image;
        let (mut grown, mut names) = (image.clone(), BTreeMap::new());
        for wanted in &request.topics {
            let Some(topic) = image.topic(&wanted.name).filter(|it| it.partition_count < wanted.count) else {
                continue;
            };
            let larger = Arc::new(TopicImage { partition_count: wanted.count, ..(**topic).clone() });
            grown.topics.insert(topic.name.clone(), larger);
            names.insert(&topic.name, wanted.count);
        }
        let is_mismatched = |topology, image: &MetadataImage| {
            let problem = configure(topology, image).ok().and_then(|configured| configured.problem);
            problem.is_some_and(|problem| problem.status == Status::IncorrectlyPartitionedTopics)
        };
        self.applications().find_map(|application @ Application { id, topology, .. }| {
            let changelogs = || topology.own_changelogs().map(|topic| &topic.name);
            let (name, count) = application.streams.readers.keys().chain(changelogs()).find_map(|it| names.get_key_value(it))?;
            let mut stored = changelogs().filter_map(|name| image.topic(name));
            let is_at_stake =
                protection == Protection::Strict || stored.any(|it| application.needs_records(self.env, self.logs, it));
            (is_at_stake && is_mismatched(topology, &grown) && !is_mismatched(topology, image)).then(|| {
                format!(
                    "With {count} partitions in topic {name}, the Kafka Streams application {id} could not run, because \
                     its other topics have the old count. That cannot be undone. First deploy a version that \
                     repartitions its input, or reset the application."
                )
            })
        })
    }

    /// The problem of giving a topic this cleanup policy, or the default one.
    fn expiry(&self, name: &str, policy: Option<&str>) -> Option<String> {
        let topic = self.env.image.topic(name)?;
        let deletes = |policy: Option<&str>| policy.is_none_or(|policy| policy.contains("delete"));
        let starts_deleting = deletes(policy) && !deletes(topic.configs.get(CLEANUP_POLICY).map(String::as_str));
        let owner = self.coordinator.owner_of(&topic.name).filter(|_| starts_deleting)?;
        owner.changelog(&topic.name).is_some_and(is_compact_only).then(|| {
            format!(
                "Topic {} has the state of the Kafka Streams application {}, which expires unless {CLEANUP_POLICY} is \
                 compact.",
                topic.name, owner.id
            )
        })
    }

    /// The records that note the loss if these topics are deleted.
    pub fn losses<'t>(&self, deleted: impl Iterator<Item = &'t TopicImage>) -> Vec<Record> {
        let mut changed: BTreeMap<&GroupId, StreamsGroupLineageValue> = BTreeMap::new();
        for topic in deleted {
            let owner = self.coordinator.owner_of(&topic.name);
            if let Some(owner) = owner.filter(|owner| owner.needs_records(self.env, self.logs, topic)) {
                let stored = || owner.streams.lineage.clone().unwrap_or_default();
                owner.note_loss(changed.entry(owner.id).or_insert_with(stored), &topic.name);
            }
        }
        changed.into_iter().map(|(id, lineage)| lineage.into_record(id)).collect()
    }

    /// The same if a partition loses its oldest records, to a `DeleteRecords` request or else to retention.
    ///
    /// # Errors
    /// `POLICY_VIOLATION` if the request may not do that.
    pub fn trim(&self, partition: TopicPartition, request: Option<Protection>) -> Result<Option<Record>, ErrorCode> {
        let Some(name) = self.env.image.topic_name(partition.topic_id) else { return Ok(None) };
        let found = self.coordinator.owner_of(name).and_then(|owner| Some((owner, owner.changelog(name)?)));
        let has_records = || !self.logs.offsets(self.env, partition).0.is_empty();
        let Some((owner, changelog)) = found.filter(|_| has_records()) else { return Ok(None) };
        match request {
            // The store asks for retention.
            None if !is_compact_only(changelog) => Ok(None),
            Some(Protection::Strict) => Err(ErrorCode::PolicyViolation),
            Some(Protection::Default) if owner.is_running(self.soft) => Err(ErrorCode::PolicyViolation),
            _ => {
                let mut lineage = owner.streams.lineage.clone().unwrap_or_default();
                owner.note_loss(&mut lineage, name);
                Ok((owner.streams.lineage.as_ref() != Some(&lineage)).then(|| lineage.into_record(owner.id)))
            }
        }
    }
}

impl Coordinator {
    /// The group that creates this internal topic.
    ///
    /// Kafka Streams starts each such name with the group id and a hyphen, so no other group has to be searched.
    fn owner_of(&self, name: &TopicName) -> Option<Application<'_>> {
        let group_ids = name.as_str().match_indices('-').filter_map(|(end, _)| name.as_str().get(..end));
        group_ids.filter_map(|id| Application::of(self.groups.get_key_value(id)?)).find(|application| {
            application.topology.subtopologies.iter().any(|subtopology| {
                subtopology.internal_topics().any(|it| it.name == *name) && !subtopology.source_topics.contains(name)
            })
        })
    }

    /// Whether a streams group creates this topic when it is missing, with the partition count and configs it needs.
    pub fn creates_topic(&self, name: &TopicName) -> bool {
        self.owner_of(name).is_some()
    }
}
