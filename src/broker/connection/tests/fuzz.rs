//! Fuzz tests with random and mutated input. At worst, such input may close the connection that sent it.

use std::sync::Arc;

use streamkeeper_base::types::Rng;
use streamkeeper_node::Unavailable;

use super::*;
use crate::testing::spawn_mock_runtime;

fn random_below(rng: &mut Rng, bound: usize) -> usize {
    usize::try_from(rng.below(bound as u64)).unwrap()
}

fn random_byte(rng: &mut Rng) -> u8 {
    u8::try_from(rng.below(256)).unwrap()
}

/// Corrupts, truncates or extends a frame, keeping its length prefix correct.
fn mutate(frame: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut body = frame[4..].to_vec();
    for _ in 0..=random_below(rng, 3) {
        let at = random_below(rng, body.len());
        match rng.below(5) {
            0 => body[at] = 0xff,
            1 => body[at] = random_byte(rng),
            2 => body.truncate(at.max(8)),
            3 => body.insert(at, random_byte(rng)),
            _ => {
                // A huge four-byte count or length with no data to match.
                let end = (at + 4).min(body.len());
                body[at..end].copy_from_slice(&[0x7f, 0xff, 0xff, 0xf0][..end - at]);
            }
        }
    }
    framed(&body)
}

fn framed(body: &[u8]) -> Vec<u8> {
    let len = i32::try_from(body.len()).unwrap();
    [&len.to_be_bytes()[..], body].concat()
}

#[tokio::test]
async fn mutated_requests_at_worst_close_their_connection() {
    let seed = 20_240_601;
    let mut rng = Rng::from_seed(seed);
    let mut setup = Setup::default();
    setup.config.unstable_api_versions_enable = true;
    let mut fixture = Fixture::with(setup);
    fixture.topic("orders", 2, &[]);
    let Fixture { shared, mut inbox, stop, .. } = fixture;
    // A mock runtime that rejects every input.
    let runtime = tokio::spawn(async move {
        let mut submissions = inbox.next().await;
        while !submissions.is_empty() {
            for submission in submissions {
                submission.reply(Err(Unavailable::Stopping));
            }
            submissions = inbox.next().await;
        }
    });
    for (api, version) in samples::all_versions() {
        let valid = frame(samples::request(api, version), version);
        for iteration in 0..30 {
            let (client_end, server_end) = tokio::io::duplex(1024 * 1024);
            let connection = Connection::new(
                server_end,
                Arc::clone(&shared),
                crate::testing::endpoint(),
                "/127.0.0.1".into(),
                stop.child_token(),
            );
            let task = tokio::spawn(connection.run());
            let mut client = Client::over(client_end);
            let bytes = if iteration == 0 { valid.clone() } else { mutate(&valid, &mut rng) };
            client.send_raw(&bytes).await.unwrap();
            let is_long_poll = bytes[4..6] == ApiKey::Fetch.code().to_be_bytes() && iteration > 0;
            // A mutated Fetch may wait a long time, and a mutated Produce may have `acks=0`.
            if is_long_poll || bytes[4..6] == ApiKey::Produce.code().to_be_bytes() {
                settle().await;
                drop(client);
                task.await.unwrap_or_else(|panic| panic!("seed {seed}, {api:?} v{version}: {panic}"));
                continue;
            }
            let response = client.read_frame().await;
            drop(client);
            let close_reason = task.await.unwrap_or_else(|panic| panic!("seed {seed}, {api:?} v{version}: {panic}"));
            assert!(
                response.is_ok() || !matches!(close_reason, CloseReason::Closed),
                "seed {seed}, {api:?} v{version}: {bytes:?}"
            );
            assert!(iteration > 0 || response.is_ok(), "{api:?} v{version}: a valid request gets a response");
        }
    }
    drop(shared);
    runtime.await.unwrap();
}

#[tokio::test]
async fn random_bytes_do_not_affect_other_connections() {
    let seed = 4711;
    let mut rng = Rng::from_seed(seed);
    let fixture = Fixture::new();
    let (mut good_client, _) = fixture.connect();
    for _ in 0..200 {
        let (mut client, task) = fixture.connect();
        let len = rng.below(300);
        let bytes: Vec<u8> = (0..len).map(|_| random_byte(&mut rng)).collect();
        let _ = client.send_raw(&bytes).await;
        drop(client);
        assert!(task.await.is_ok(), "seed {seed}");
    }
    good_client.send(ApiVersionsRequest::default(), 0).await.unwrap();
}

#[tokio::test]
async fn malformed_frames_close_the_connection() {
    let fixture = Fixture::new();
    let bytes: [Vec<u8>; 9] = [
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        b"\x7f\xff\xff\xff\x00\x12\x00\x00".to_vec(),
        b"\xff\xff\xff\xff\x00\x12\x00\x00".to_vec(),
        b"\x06\x40\x00\x01\x00\x12\x00\x00".to_vec(),
        framed(b"\xde\xad\xbe\xef\xde\xad\xbe\xef\xde\xad\xbe\xef"),
        framed(b""),
        framed(b"\x00"),
        // A truncated header, then an absurdly large count.
        framed(b"\x00\x03\x00\x0c\x00\x00\x00\x09"),
        framed(b"\x00\x03\x00\x09\x00\x00\x00\x08\x00\x04main\x00\xff\xff\xff\xff\xff"),
    ];
    for bytes in bytes {
        let (mut client, _) = fixture.connect();
        client.send_raw(&bytes).await.unwrap();
        assert!(is_closed(&mut client).await, "{bytes:?}");
    }
}

#[tokio::test]
async fn long_pipeline_gets_its_responses_in_order() {
    let Fixture { shared, inbox, stop, .. } = Fixture::new();
    let runtime = spawn_mock_runtime(inbox, heartbeat_reply);
    let (client_end, server_end) = tokio::io::duplex(4096);
    let endpoint = crate::testing::endpoint();
    tokio::spawn(Connection::new(server_end, shared, endpoint, "/127.0.0.1".into(), stop.clone()).run());
    let mut client = Client::over(client_end);
    let mut expected_epoch = 0;
    for epoch in 0..700 {
        client.submit(heartbeat(epoch), 1).await.unwrap();
        if epoch % 7 == 6 {
            for _ in 0..7 {
                assert_eq!(epoch_of(&client.receive().await.unwrap()), expected_epoch);
                expected_epoch += 1;
            }
        }
    }
    stop.cancel();
    drop(client);
    runtime.await.unwrap();
}
