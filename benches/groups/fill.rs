//! Workloads that fill a broker with many groups, offsets or partitions.

use std::time::Instant;

use futures_util::future::join_all;

use crate::kafka::{commit_offsets, connect, create_topic, produce};
use crate::{Measurements, per_connection};

/// Commits an offset for every partition of a topic in each of `groups` groups, with one request per group.
pub async fn offsets(broker: &str, name: &str, groups: i32, partitions: u16) -> Measurements {
    create_topic(&mut connect(broker).await, name, partitions.into()).await;
    let started = Instant::now();
    let offsets = &vec![7; partitions.into()];
    join_all(per_connection(groups).map(|groups| async move {
        let mut client = connect(broker).await;
        for group in groups {
            commit_offsets(&mut client, &format!("{name}-{group}"), name, offsets).await;
        }
    }))
    .await;
    vec![("filled in ms", started.elapsed().as_secs_f64() * 1e3)]
}

/// Creates a topic and produces one record to each partition.
pub async fn partitions(broker: &str, name: &str, partitions: i32) -> Measurements {
    let started = Instant::now();
    create_topic(&mut connect(broker).await, name, partitions).await;
    join_all(per_connection(partitions).map(|partitions| async move {
        let mut client = connect(broker).await;
        for partition in partitions {
            assert_eq!(produce(&mut client, name, partition, 1).await.0, 0);
        }
    }))
    .await;
    vec![("filled in ms", started.elapsed().as_secs_f64() * 1e3)]
}
