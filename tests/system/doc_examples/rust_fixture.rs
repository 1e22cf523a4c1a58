//! The Rust example of `docs/testing.md`.

use std::time::Duration;

use streamkeeper::{Fixture, FixtureError, Record};

#[tokio::test]
async fn an_order_arrives() -> Result<(), FixtureError> {
    let kafka = Fixture::start(&["orders:6"]).await?;
    let test = async {
        // Start your application with `kafka.bootstrap()` here.
        kafka.produce("orders", [Record::new("a book").key("ann")]).await?;
        kafka.wait_for_records("orders", 1, Duration::from_secs(30)).await?;
        assert_eq!(kafka.records("orders").await?[0].text(), Some("a book"));
        Ok::<_, FixtureError>(())
    };
    kafka.run(test).await
}
