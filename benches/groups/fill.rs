//! Fills a broker with many of one thing.

use std::time::Instant;

use futures_util::future::join_all;

use crate::kafka::{commit_offsets, connect, create_topic, produce};
use crate::{Figures, shares_of};

/// So many groups commit an offset for each partition of a topic, in one request each.
pub async fn offsets(broker: &str, name: &str, groups: i32, partitions: u16) -> Figures {
    create_topic(&mut connect(broker).await, name, partitions.into()).await;
    let (began, offsets) = (Instant::now(), &vec![7; partitions.into()]);
    join_all(shares_of(groups).map(|groups| async move {
        let mut client = connect(broker).await;
        for group in groups {
            commit_offsets(&mut client, &format!("{name}-{group}"), name, offsets).await;
        }
    }))
    .await;
    vec![("filled in ms", began.elapsed().as_secs_f64() * 1e3)]
}

/// A topic is made, and each of its partitions gets a record.
pub async fn partitions(broker: &str, name: &str, partitions: i32) -> Figures {
    let began = Instant::now();
    create_topic(&mut connect(broker).await, name, partitions).await;
    join_all(shares_of(partitions).map(|partitions| async move {
        let mut client = connect(broker).await;
        for partition in partitions {
            assert_eq!(produce(&mut client, name, partition, 1).await.0, 0);
        }
    }))
    .await;
    vec![("filled in ms", began.elapsed().as_secs_f64() * 1e3)]
}
