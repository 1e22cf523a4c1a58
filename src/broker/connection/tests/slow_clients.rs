//! Slow and paused clients: their requests and responses arrive intact, and healthy clients do not wait for them.

use futures_util::FutureExt;
use streamkeeper_base::types::Rng;
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::list_groups_response::ListedGroup;
use streamkeeper_protocol::messages::{FetchRequest, FetchResponse, SyncGroupRequest, SyncGroupResponse};
use tokio::io::DuplexStream;

use super::memory::{KB, connect, fail, idle, join, produce, send, small_fixture, used};
use super::*;
use crate::fetch_memory;
use crate::testing::partition;

/// A fixture whose fetch pool has 400 KB. `backlog` has 20 batches of 150 KB, and `live` has one small batch.
fn fixture_with_backlog() -> Fixture {
    let mut fixture = small_fixture();
    let backlog = fixture.topic("backlog", 1, &[]);
    for letter in 'a'..='t' {
        fixture.append(partition(backlog, 0), &[&letter.to_string().repeat(150 * KB)]);
    }
    let live = fixture.topic("live", 1, &[]);
    fixture.append(partition(live, 0), &["hello"]);
    fixture
}

fn fetch(topic: &str) -> FetchRequest {
    let partitions = vec![message!(FetchPartition { partition_max_bytes: i32::MAX })];
    let topics = vec![message!(FetchTopic { topic: topic.into(), partitions: partitions })];
    message!(FetchRequest { min_bytes: 1, max_wait_ms: 500, topics: topics })
}

/// Receives a fetch response, verifies its complete batches and returns their number.
async fn receive_batches(client: &mut Client<DuplexStream>) -> usize {
    let Response::Fetch(response) = client.receive().await.unwrap() else { panic!() };
    let FetchResponse { responses, .. } = *response;
    let records = responses[0].partitions[0].records.as_ref().unwrap();
    let batches = streamkeeper_batch::split(records).map_while(Result::ok);
    batches.map(|(header, batch)| header.check_crc(batch).unwrap()).count()
}

async fn paused_readers(fixture: &Fixture, count: usize) -> Vec<Client<DuplexStream>> {
    let mut clients = Vec::new();
    for _ in 0..count {
        let (mut client, _) = connect(fixture);
        client.submit(fetch("backlog"), 12).await.unwrap();
        clients.push(client);
    }
    clients
}

fn spool_files(fixture: &Fixture) -> usize {
    fixture.shared.spool.file_count()
}

#[tokio::test(start_paused = true)]
async fn paused_readers_give_up_their_memory_and_later_get_their_whole_response() {
    let fixture = fixture_with_backlog();
    let mut paused = paused_readers(&fixture, 20).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(spool_files(&fixture) >= 19 && fixture.used(Purpose::Fetch) <= 200 * KB);

    let (mut healthy, _) = connect(&fixture);
    let started_at = Instant::now();
    for topic in ["live", "backlog"] {
        healthy.submit(fetch(topic), 12).await.unwrap();
        assert!(receive_batches(&mut healthy).await >= 1);
    }
    assert_eq!(started_at.elapsed(), Duration::ZERO);

    for client in &mut paused {
        assert_eq!(receive_batches(client).await, 1);
    }
    idle().await;
    assert_eq!((spool_files(&fixture), fixture.used(Purpose::Fetch)), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn without_a_spool_paused_readers_give_up_their_memory_too() {
    let fixture = fixture_with_backlog();
    fixture.fill_disk();
    let mut paused = paused_readers(&fixture, 20).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (mut healthy, _) = connect(&fixture);
    let started_at = Instant::now();
    for topic in ["live", "backlog"] {
        healthy.submit(fetch(topic), 12).await.unwrap();
        assert_eq!((receive_batches(&mut healthy).await, started_at.elapsed()), (1, Duration::ZERO));
    }
    assert_eq!((receive_batches(&mut paused[0]).await, spool_files(&fixture)), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_large_fetch_that_gets_no_memory_returns_by_max_wait() {
    let fixture = fixture_with_backlog();
    let _all = fixture.pool(Purpose::Fetch).charge(400 * KB);
    let (mut client, _) = connect(&fixture);
    client.submit(fetch("backlog"), 12).await.unwrap();
    idle().await;
    fixture.clock.advance(Duration::from_millis(500));
    assert_eq!(receive_batches(&mut client).await, 0);
}

#[tokio::test(start_paused = true)]
async fn while_the_spool_is_in_use_responses_start_small_and_grow_for_a_fast_client() {
    let mut fixture = Fixture::new();
    let backlog = fixture.topic("backlog", 1, &[]);
    for _ in 0..18 {
        fixture.append(partition(backlog, 0), &[&"x".repeat(50 * KB)]);
    }
    let batch_counts = async |count| {
        let (mut client, _) = connect(&fixture);
        let mut counts = Vec::new();
        for _ in 0..count {
            client.submit(fetch("backlog"), 12).await.unwrap();
            counts.push(receive_batches(&mut client).await);
        }
        counts
    };
    assert_eq!(batch_counts(1).await, [18]);
    let mut file = None;
    fixture.shared.spool.append(&mut file, b"of another client").unwrap();
    assert_eq!(batch_counts(3).await, [5, 10, 18]);
}

#[tokio::test(start_paused = true)]
async fn a_paused_reader_stays_in_memory_while_the_pool_is_mostly_free() {
    let mut fixture = Fixture::new();
    let backlog = fixture.topic("backlog", 1, &[]);
    fixture.append(partition(backlog, 0), &[&"x".repeat(500 * KB)]);
    let mut paused = paused_readers(&fixture, 1).await;
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(spool_files(&fixture), 0);
    assert_eq!(receive_batches(&mut paused[0]).await, 1);
}

#[tokio::test(start_paused = true)]
async fn pipelined_listings_of_a_paused_client_are_spooled_in_order() {
    let mut fixture = small_fixture();
    let (mut paused, _) = connect(&fixture);
    let mut submissions = Vec::new();
    for _ in 0..4 {
        paused.submit(ListGroupsRequest::default(), 0).await.unwrap();
        submissions.extend(fixture.inbox.next().await);
    }
    for (index, submission) in submissions.into_iter().enumerate() {
        let groups = vec![message!(ListedGroup { group_id: "g".repeat(KB).into() }); 100 + index];
        submission.reply(Ok(Reply::Response(message!(ListGroupsResponse { groups: groups }).into())));
    }
    tokio::time::sleep(2 * PATIENCE).await;
    assert_eq!((used(&fixture), spool_files(&fixture)), ([0; 3], 1));
    for index in 0..4 {
        let Response::ListGroups(response) = paused.receive().await.unwrap() else { panic!() };
        assert_eq!(response.groups.len(), 100 + index);
    }
}

#[tokio::test(start_paused = true)]
async fn paused_writers_hold_no_memory_that_a_healthy_producer_needs() {
    let mut fixture = small_fixture();
    let request = produce(300 * KB);
    let (beginning, rest) = request.split_at(100 * KB);
    let paused: Vec<_> = (0..20).map(|_| send(&fixture, beginning.to_vec()).0).collect();
    tokio::time::sleep(2 * PATIENCE).await;
    assert!(spool_files(&fixture) >= 19);
    assert_eq!(used(&fixture)[1..], [0, 0]);

    let started_at = Instant::now();
    for bytes in [5, 90 * KB, 500 * KB] {
        let _healthy = send(&fixture, produce(bytes));
        fail(fixture.inbox.next().await.remove(0));
    }
    assert_eq!(started_at.elapsed(), Duration::ZERO);

    // A batch reaches the runtime only if its checksum is right.
    for sending in paused {
        let mut client = sending.await.unwrap();
        client.send_raw(rest).await.unwrap();
        fail(fixture.inbox.next().await.remove(0));
        client.read_frame().await.unwrap();
    }
    assert_eq!((used(&fixture), spool_files(&fixture)), ([0; 3], 0));
}

#[tokio::test(start_paused = true)]
async fn a_slow_frame_leaves_the_receive_pool_only_once_that_is_crowded() {
    let fixture = small_fixture();
    let _client = send(&fixture, join(500 * KB)[..30 * KB].to_vec());
    tokio::time::sleep(10 * PATIENCE).await;
    assert_eq!((used(&fixture), spool_files(&fixture)), ([64 * 1024, 0, 0], 0));
    let others = fixture.pool(Purpose::Receive).charge(100 * KB);
    tokio::time::sleep(2 * PATIENCE).await;
    assert_eq!((used(&fixture), spool_files(&fixture)), ([others.bytes(), 0, 0], 1));
}

#[tokio::test(start_paused = true)]
async fn pipelined_requests_survive_any_pieces_pauses_and_a_disk_that_fills() {
    for seed in 0..40 {
        let mut rng = Rng::from_seed(seed);
        let mut below = |bound: usize| usize::try_from(rng.next_u64() % bound as u64).unwrap();
        let mut fixture = small_fixture();
        let sizes: Vec<usize> = (0..5).map(|_| 1 + below(400 * KB) / (1 + 20 * below(2))).collect();
        let bytes: Vec<u8> = sizes.iter().flat_map(|size| produce(*size)).collect();
        let _crowd = fixture.pool(Purpose::Receive).charge(below(200 * KB));
        let full_at = below(2 * bytes.len());
        let (mut client, _) = connect(&fixture);

        let mut position = 0;
        let mut appended = 0;
        while appended < sizes.len() {
            let end = bytes.len().min(position + 1 + below(50 * KB));
            client.send_raw(&bytes[position..end]).await.unwrap();
            position = end;
            if position >= full_at {
                fixture.fill_disk();
            }
            tokio::time::sleep(Duration::from_millis(1 + below(150) as u64)).await;
            appended += fixture.inbox.drain().into_iter().map(fail).count();
        }
        for _ in &sizes {
            client.read_frame().await.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        }
        assert_eq!((&used(&fixture)[1..], spool_files(&fixture)), (&[0, 0][..], 0), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_spool_paused_writers_do_not_hold_up_a_healthy_producer() {
    let mut fixture = Fixture::with_budget(32_000_000);
    fixture.topic("orders", 2, &[]);
    fixture.fill_disk();
    let beginning = produce(500 * KB)[..100 * KB].to_vec();
    let _paused: Vec<_> = (0..60).map(|_| send(&fixture, beginning.clone())).collect();
    tokio::time::sleep(2 * PATIENCE).await;
    assert_eq!(used(&fixture)[1..], [0, 0]);
    let started_at = Instant::now();
    for bytes in [10, 900 * KB] {
        let _healthy = send(&fixture, produce(bytes));
        fail(fixture.inbox.next().await.remove(0));
    }
    assert_eq!(started_at.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn wide_long_polls_take_turns_quickly_and_leave_the_produce_pool_alone() {
    let mut fixture = small_fixture();
    fixture.topic("wide", 700, &[]);
    let mut request = fetch("wide");
    request.topics[0].partitions = (0..700).map(|index| message!(FetchPartition { partition: index })).collect();
    let mut clients = Vec::new();
    for _ in 0..20 {
        let (mut client, _) = connect(&fixture);
        client.submit(request.clone(), 12).await.unwrap();
        clients.push(client);
    }
    idle().await;
    assert!(spool_files(&fixture) > 0);
    assert_eq!(fixture.used(Purpose::Produce), 0);

    let started_at = Instant::now();
    let _healthy = send(&fixture, join(200 * KB));
    fail(fixture.inbox.next().await.remove(0));
    assert!(started_at.elapsed() <= 21 * LONG_POLL_MIN, "{:?}", started_at.elapsed());

    clients[0].receive().await.unwrap();
    clients[0].submit(heartbeat(1), 1).await.unwrap();
    fail(fixture.inbox.next().await.remove(0));
    assert!(started_at.elapsed() >= INTERRUPTED_POLL_INTERVAL / 10 * 9, "the interrupted client must pause");
}

#[tokio::test(start_paused = true)]
async fn a_fetch_overtakes_much_larger_ones_and_keeps_its_place_after_a_timeout_and_a_smaller_read() {
    let fixture = fixture_with_backlog();
    let pool = fixture.pool(Purpose::Fetch);
    let context = fixture.context(12);
    let others = [fixture.context(12), fixture.context(12)];
    let never = context.handle().now().plus_ms(1_000_000);
    let reserve = |context, bytes, deadline| Box::pin(fetch_memory::reserve(context, bytes, Some(bytes), deadline));
    let held = pool.charge(pool.capacity());
    let mut huge = reserve(&others[0], 9000 * KB, never);
    assert!(huge.as_mut().now_or_never().is_none());

    assert!(reserve(&context, 300 * KB, context.handle().now()).await.is_none());
    let mut later = reserve(&others[1], 300 * KB, never);
    assert!(later.as_mut().now_or_never().is_none());
    let small_read = reserve(&context, KB, never).await.unwrap();
    drop(fetch_memory::settle(&context, small_read, KB));
    let mut again = reserve(&context, 300 * KB, never);
    assert!(again.as_mut().now_or_never().is_none());
    drop(held);
    assert!(again.now_or_never().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_place_among_large_fetches_gives_no_priority_among_small_ones() {
    let fixture = fixture_with_backlog();
    let pool = fixture.pool(Purpose::Fetch);
    let (large, small) = (fixture.context(12), fixture.context(12));
    let never = large.handle().now().plus_ms(1_000_000);
    let reserve = |context, bytes, deadline| Box::pin(fetch_memory::reserve(context, bytes, Some(bytes), deadline));
    let _held = pool.charge(pool.capacity() + pool.headroom() - KB);
    let mut last_free = pool.try_reserve(KB).unwrap();
    assert!(reserve(&large, 300 * KB, large.handle().now()).await.is_none());

    for _ in 0..3 {
        let (mut earlier, mut retry) = (reserve(&small, KB, never), reserve(&large, KB, never));
        assert!(earlier.as_mut().now_or_never().is_none() && retry.as_mut().now_or_never().is_none());
        drop(last_free);
        let granted = earlier.now_or_never().flatten().expect("the retry does not overtake the earlier fetch");
        drop(fetch_memory::settle(&small, granted, KB));
        last_free = retry.now_or_never().flatten().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn unread_assignments_are_built_a_few_at_a_time_and_one_per_connection() {
    let mut fixture = small_fixture();
    let clients: Vec<_> = (0..20).map(|_| send(&fixture, frame(SyncGroupRequest::default(), 3).repeat(10))).collect();
    let mut built_count = 0;
    for _ in 0..100 {
        tokio::time::sleep(PATIENCE).await;
        let submissions = fixture.inbox.drain();
        assert!(submissions.len() <= 5, "{} responses are built at once", submissions.len());
        built_count += submissions.len();
        for submission in submissions {
            let response = message!(SyncGroupResponse { assignment: vec![0; 900 * KB].into() });
            submission.reply(Ok(Reply::Response(response.into())));
        }
    }
    assert_eq!((built_count, used(&fixture)), (clients.len(), [0; 3]));
}

#[tokio::test(start_paused = true)]
async fn a_narrow_produce_request_overtakes_wide_ones_that_wait_for_a_turn() {
    let mut fixture = Fixture::with_budget(500_000_000);
    fixture.topic("orders", 100, &[]);
    let Request::Produce(mut wide) = samples::request(ApiKey::Produce, 9) else { panic!() };
    let partitions = &mut wide.topic_data[0].partition_data;
    *partitions = vec![partitions[0].clone(); 100];
    for (index, partition) in (0..).zip(partitions) {
        (partition.index, partition.records) = (index, Some(crate::testing::batch(&["x"])));
    }
    let _clients: Vec<_> = (0..5).map(|_| send(&fixture, frame(*wide.clone(), 9).repeat(30))).collect();
    idle().await;
    let _narrow = send(&fixture, produce(5));
    idle().await;
    let queued = fixture.inbox.drain().len();
    assert!((7_001..=8_001).contains(&queued) && queued % 100 == 1, "{queued} batches are queued");
}
