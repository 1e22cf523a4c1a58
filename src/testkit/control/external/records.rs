//! Produces and reads a test's records with a Kafka client.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_batch::Compression;
use streamkeeper_client::Admin;
use streamkeeper_client::admin::{Isolation, TopicDescription, TopicPartition};
use streamkeeper_client::records::{
    self as client, FetchedRecord, FlushError, Producer, RecordReader, earliest_and_latest_offsets,
};
use streamkeeper_console::call::Call;
use streamkeeper_console::parameters::TOPIC;
use streamkeeper_http::responses::{HttpError, HttpResult};

use super::{find_topic, usable};
use crate::control::fixtures::produce::{choose_partition, content_bytes, rejection, requested_records};
use crate::control::fixtures::{Record, read};
use crate::external::ExternalError;

/// A scan ends at an offset that exists, so a fetch waits only if a replica lags.
const FETCH_WAIT: Duration = Duration::from_millis(100);

pub(super) async fn produce(call: &Call<'_>) -> HttpResult {
    let kafka = usable(call)?;
    let name = call.get(&TOPIC)?;
    let (records, response) = requested_records(call, &name)?;
    if kafka.topic(&name).await?.is_none() {
        kafka.create(NewTopic::new(&name)).await?;
    }
    let partition_count = i32::try_from(find_topic(kafka, &name).await?.partitions.len()).unwrap_or(i32::MAX);

    let now = call.running()?.handle.wall();
    let mut admin = kafka.admin();
    let mut producer = Producer::new(Compression::None, 0, false);
    for (record, number) in records.into_iter().zip(0..) {
        let partition =
            choose_partition(&name, partition_count, &record).map_err(|reason| rejection(&name, &reason))?;
        let headers = record.headers.into_iter().map(|(name, value)| (name.into(), value.map(Bytes::from)));
        let record = client::Record {
            timestamp: record.timestamp_ms.map_or(now, TimestampMs),
            key: record.key.map(Bytes::from),
            value: record.value.map(Bytes::from),
            headers: headers.collect(),
        };
        producer.add(&mut admin, &name, Some(partition), number, record).await.map_err(ExternalError::Admin)?;
    }
    match producer.flush(&mut admin).await {
        Ok(()) => Ok(response),
        Err(FlushError::Failed(error)) => Err(ExternalError::Admin(error).into()),
        Err(FlushError::Rejected { number, error, written }) => {
            Err(rejection(&name, &format!("record {number}: {error}; other records written: {}", written.len())))
        }
    }
}

pub(super) async fn read(call: &Call<'_>) -> HttpResult {
    let kafka = usable(call)?;
    let name = call.get(&TOPIC)?;
    call.context.check_records_access()?;
    let topic = find_topic(kafka, &name).await?;
    let mut records = Vec::new();
    let mut bytes = 0;
    let mut within_limits = Ok(());
    let collect = |fetched: &FetchedRecord<'_>| {
        let record = to_record(fetched);
        bytes += content_bytes(&record);
        within_limits = read::check_limits(records.len(), bytes);
        records.push(record);
        if within_limits.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    scan(&mut kafka.admin(), whole(&topic), collect).await?;
    within_limits?;
    records.sort_by_key(|record| (record.partition, record.offset));
    read::respond(call, name, |reader| records.into_iter().try_for_each(|record| reader.push(record))).await
}

fn to_record(fetched: &FetchedRecord<'_>) -> Record {
    let client::Record { timestamp, key, value, headers } = (&fetched.record).into();
    let header = |(name, value): (Bytes, Option<Bytes>)| (String::from_utf8_lossy(&name).into(), value.map(Vec::from));
    Record {
        key: key.map(Vec::from),
        value: value.map(Vec::from),
        headers: headers.into_iter().map(header).collect(),
        partition: Some(fetched.partition.partition),
        timestamp_ms: Some(timestamp.0),
        offset: Some(fetched.offset),
        ..Record::default()
    }
}

/// The positions from which a scan covers a whole topic.
pub(super) fn whole(topic: &TopicDescription) -> BTreeMap<TopicPartition, i64> {
    topic.partitions.keys().map(|index| (TopicPartition::new(&topic.name, *index), 0)).collect()
}

/// Visits the committed records from `positions` to the last stable offsets, until `visit` breaks.
pub(super) async fn scan(
    admin: &mut Admin,
    positions: BTreeMap<TopicPartition, i64>,
    mut visit: impl FnMut(&FetchedRecord<'_>) -> ControlFlow<()>,
) -> Result<(), HttpError> {
    let partitions: Vec<_> = positions.keys().cloned().collect();
    let mut reader = RecordReader::new(Isolation::ReadCommitted);
    [_, reader.ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadCommitted)
        .await
        .map_err(ExternalError::Admin)?;
    reader.positions = positions;
    let mut flow = ControlFlow::Continue(());
    while flow.is_continue() && !reader.is_done() {
        let polling = reader.poll(admin, FETCH_WAIT, |record| {
            flow = visit(record);
            flow
        });
        polling.await.map_err(|error| HttpError::unavailable(format!("cannot read the records: {error}")))?;
    }
    Ok(())
}
