//! The permissions for reading `__consumer_offsets`.

use streamkeeper::types::ErrorCode;

use super::fixture::{Fixture, errors};
use crate::offsets_topic::reader::{Reader, end_offset, partition_count};
use crate::support::kafka::{call, commit_offsets};

#[tokio::test(flavor = "multi_thread")]
async fn only_a_client_that_may_read_the_topic_causes_it_to_be_filled() {
    let mut fixture = Fixture::start(&[]).await;
    fixture.topic("orders").await;
    commit_offsets(&mut fixture.admin, "billing", "orders", &[1]).await;
    partition_count(&mut fixture.admin).await;

    fixture.set_acls("Describe Topic").await;
    assert_eq!(
        errors(&call!(fixture.alice, Fetch 12, Reader::default().fetch_request(50, 0))),
        [ErrorCode::TopicAuthorizationFailed.code()]
    );
    assert_eq!(end_offset(&mut fixture.alice, 9).await, (0, 0));

    fixture.set_acls("Read Topic __consumer_offsets").await;
    assert_eq!(Reader::default().poll(&mut fixture.alice).await, ["9 billing/orders/0 = 1"]);
}
