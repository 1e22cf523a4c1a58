//! The topics, groups and schemas in a backup's KV store, for reading a part of a backup without restoring all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::config::RESTORE_UNFINISHED;
use streamkeeper_base::types::{CollectMap, GroupId, Offset, ProducerId, TopicId, TopicName, TopicPartition};
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{self, SchemaValue};
use streamkeeper_cluster::stored::Record;
use streamkeeper_cluster::{partitions, share_partitions};
use streamkeeper_log::{LogError, RecoveredOffsets, SalvageSummary, salvage};
use streamkeeper_node::persist;
use streamkeeper_state::coordinator::streams::records::{
    StreamsGroupTopologyDescriptionValue, StreamsGroupTopologyValue,
};
use streamkeeper_state::{coordinator, metadata};
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::store::StoreError;
use uuid::Uuid;

use crate::offline::read_only::abort_marker;

/// Stands for the marker offset of a transaction that is still open.
const NO_MARKER: Offset = Offset(i64::MAX);

/// Selects committed offsets by their group and topic.
type OffsetFilter<'a> = &'a dyn Fn(&str, &str) -> bool;

#[derive(Default)]
pub struct BackupContents {
    pub topics: BTreeMap<TopicName, StoredTopic>,
    names: BTreeMap<TopicId, TopicName>,
    /// The groups that have offsets.
    pub groups: BTreeMap<GroupId, StoredGroup>,
    /// The topologies of the streams groups.
    pub topologies: BTreeMap<GroupId, StoredTopology>,
    /// The groups that were being restored during the backup.
    pub unfinished_groups: BTreeSet<GroupId>,
    schemas: BTreeMap<i32, StoredSchema>,
    schema_ids: BTreeMap<Uuid, i32>,
}

#[derive(Default)]
pub struct StoredSchema {
    pub id: i32,
    pub value: Arc<SchemaValue>,
    /// The subjects and version numbers that have the schema, and whether each is soft-deleted.
    pub versions: BTreeMap<(String, i32), bool>,
}

#[derive(Default)]
pub struct StoredTopology {
    /// The source topics, including those of global stores.
    pub inputs: BTreeSet<String>,
    /// The sink topics. Empty without a topology description.
    pub outputs: BTreeSet<String>,
    /// The repartition and changelog topics. A source topic can be a changelog too.
    pub internal: BTreeSet<String>,
}

pub struct StoredTopic {
    pub name: TopicName,
    pub id: TopicId,
    pub partition_count: i32,
    /// The topic's own configs, without the broker's defaults.
    pub configs: BTreeMap<String, String>,
    /// The partitions that have been written to.
    pub partitions: BTreeMap<i32, StoredPartition>,
}

#[derive(Default)]
pub struct StoredPartition {
    /// The log start offset and the log end offset.
    pub offsets: Range<Offset>,
    /// The aborted and open transactions. Maps (producer id, marker offset) to the transaction's first offset.
    uncommitted: BTreeMap<(ProducerId, Offset), Offset>,
}

#[derive(Default)]
pub struct StoredGroup {
    pub is_share_group: bool,
    /// The number of partitions with an offset, by topic.
    pub partition_counts: BTreeMap<TopicName, usize>,
    /// The selected offsets with their metadata, by topic and partition.
    pub offsets: BTreeMap<(TopicName, i32), (i64, String)>,
}

impl BackupContents {
    /// Adds an entry of the KV store. The entries must come in key order, so that the topics are loaded first.
    pub fn load(&mut self, key: &[u8], value: &[u8], filter: OffsetFilter<'_>) -> Result<(), StoreError> {
        let (_, record) = persist::read(key, Some(value))?;
        match record {
            Record::Metadata(metadata::Record::Topic { topic_id: id, value: Some(value) }) => {
                let metadata::TopicValue { name, partition_count, configs } = value;
                self.names.insert(id, name.clone());
                let topic =
                    StoredTopic { name: name.clone(), id, partition_count, configs, partitions: BTreeMap::new() };
                self.topics.insert(name, topic);
            }
            Record::Registry(registry::Record::Schema { id, value: Some(value) }) => {
                let guids = value.parsed_imported_guid().into_iter().chain([value.content_guid()]);
                self.schema_ids.extend(guids.map(|guid| (guid, id)));
                let schema = self.schemas.entry(id).or_default();
                (schema.id, schema.value) = (id, value);
            }
            Record::Registry(registry::Record::SubjectVersion { subject, version, value: Some(value) }) => {
                self.schemas
                    .entry(value.id)
                    .or_default()
                    .versions
                    .insert((subject.to_string(), version), value.deleted);
            }
            Record::Metadata(metadata::Record::GroupConfig { group, value: Some(value) }) => {
                self.unfinished_groups.extend(value.configs.contains_key(RESTORE_UNFINISHED.name).then_some(group));
            }
            Record::Coordinator(coordinator::Record::StreamsGroupTopology { group, value: Some(value) }) => {
                self.topologies.entry(group).or_default().add(&value);
            }
            Record::Coordinator(coordinator::Record::StreamsGroupTopologyDescription { group, value: Some(value) }) => {
                self.topologies.entry(group).or_default().add_description(value);
            }
            Record::Partitions(record) => self.load_partition(record),
            Record::Coordinator(coordinator::Record::OffsetCommit { group, topic, partition, value: Some(value) }) => {
                let is_current = |stored: &StoredTopic| value.topic_id.is_zero() || value.topic_id == stored.id;
                if self.topics.get(&topic).is_some_and(is_current) {
                    self.add_offset(group, (topic, partition), (value.offset, value.metadata), filter);
                }
            }
            Record::SharePartitions(share_partitions::Record::SharePartition { group, partition, value }) => {
                if value.start_offset >= 0
                    && let Some(topic) = self.names.get(&partition.topic_id).cloned()
                {
                    let offset = (value.start_offset, String::new());
                    let stored_group = self.add_offset(group, (topic, partition.partition), offset, filter);
                    stored_group.is_share_group = true;
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn schema(&self, key: SchemaKey) -> Option<&StoredSchema> {
        match key {
            SchemaKey::Id(id) => self.schemas.get(&id),
            SchemaKey::Guid(guid) => self.schemas.get(self.schema_ids.get(&guid)?),
        }
    }

    /// Whether `schema` has this text, and refers to each of the `dependencies`, directly or not.
    pub fn is_same_schema(&self, schema: &StoredSchema, text: &str, dependencies: &[String]) -> bool {
        let (mut visited, mut texts) = (BTreeSet::new(), BTreeSet::new());
        let mut pending: Vec<_> = schema.value.references.iter().collect();
        while let Some(reference) = pending.pop() {
            if let Some(referenced) = self.schemas.get(&reference.id).filter(|_| visited.insert(reference.id)) {
                texts.insert(&referenced.value.text);
                pending.extend(&referenced.value.references);
            }
        }
        schema.value.text == text && dependencies.iter().all(|text| texts.contains(text))
    }

    fn add_offset(
        &mut self,
        group_id: GroupId,
        (topic, partition): (TopicName, i32),
        offset: (i64, String),
        filter: OffsetFilter<'_>,
    ) -> &mut StoredGroup {
        let is_selected = filter(&group_id, &topic);
        let group = self.groups.entry(group_id).or_default();
        *group.partition_counts.entry(topic.clone()).or_default() += 1;
        if is_selected {
            group.offsets.insert((topic, partition), offset);
        }
        group
    }

    fn load_partition(&mut self, record: partitions::Record) {
        use partitions::Record as R;
        match record {
            R::LogStartOffset { partition, value: Some(value) } => {
                let Some(stored) = self.partition_entry(partition) else { return };
                stored.offsets.start = value.log_start;
            }
            R::LogEndOffset { partition, value: Some(value) } => {
                let Some(stored) = self.partition_entry(partition) else { return };
                stored.offsets.end = value.next_offset;
            }
            R::Aborted { partition, last_offset, value: Some(value) } => {
                let Some(stored) = self.partition_entry(partition) else { return };
                stored.uncommitted.insert((value.producer_id, last_offset), value.first_offset);
            }
            R::Producer { partition, producer_id, value: Some(value) } => {
                let Some(stored) = self.partition_entry(partition) else { return };
                if let Some(first_offset) = value.open_since {
                    stored.uncommitted.insert((producer_id, NO_MARKER), first_offset);
                }
            }
            _ => {}
        }
    }

    /// The entry of a partition, created if necessary. Returns `None` if its topic does not exist.
    fn partition_entry(&mut self, partition: TopicPartition) -> Option<&mut StoredPartition> {
        let name = self.names.get(&partition.topic_id)?;
        let topic = self.topics.get_mut(name)?;
        Some(topic.partitions.entry(partition.partition).or_default())
    }

    /// Discards the unreadable records of a restored partition. Returns `None` if the backup has no such partition.
    pub fn salvage(
        &self,
        disk: &Arc<dyn Disk>,
        logs_dir: &Path,
        partition: TopicPartition,
    ) -> Result<Option<(TopicName, SalvageSummary)>, LogError> {
        let Some(topic) = self.names.get(&partition.topic_id).and_then(|name| self.topics.get(name)) else {
            return Ok(None);
        };
        let Some(stored) = topic.partitions.get(&partition.partition) else { return Ok(None) };

        let aborted = stored.uncommitted.keys().filter(|(_, offset)| *offset != NO_MARKER);
        let markers = aborted.filter_map(|(producer_id, offset)| abort_marker(*producer_id, *offset)).collect_map();
        let Range { start: log_start, end } = stored.offsets;
        let offsets = RecoveredOffsets { partition, durable_end: end, log_start, journal_end: end };
        let summary = salvage(disk, logs_dir, offsets, &markers, &mut |_| {})?;
        Ok(Some((topic.name.clone(), summary)))
    }
}

impl StoredTopology {
    fn add(&mut self, topology: &StreamsGroupTopologyValue) {
        for subtopology in &topology.subtopologies {
            self.inputs.extend(subtopology.sources().map(ToString::to_string));
            let internal = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
            self.internal.extend(internal.map(|topic| topic.name.to_string()));
        }
    }

    fn add_description(&mut self, description: StreamsGroupTopologyDescriptionValue) {
        self.inputs.extend(description.global_stores.into_iter().flat_map(|store| store.source.source_topics));
        let nodes = description.subtopologies.into_iter().flat_map(|subtopology| subtopology.nodes);
        self.outputs.extend(nodes.filter_map(|node| node.sink_topic));
    }
}

impl StoredPartition {
    /// Whether this producer's transactional batch at `offset` is committed.
    pub fn is_committed(&self, producer_id: ProducerId, offset: Offset) -> bool {
        // Only the producer's next aborted or open transaction can contain the batch.
        let next_uncommitted = self.uncommitted.range((producer_id, offset)..=(producer_id, NO_MARKER)).next();
        next_uncommitted.is_none_or(|(_, first_offset)| offset < *first_offset)
    }
}
