//! Feeds mutated input to every parser of untrusted bytes. A parser must not panic, hang, or allocate more memory than
//! the broker reserves for it. `fuzz/README.md` describes longer runs.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

#[path = "../../src/protocol/mutations.rs"]
mod mutations;
#[path = "../../fuzz/readers.rs"]
mod readers;
#[path = "../../src/protocol/samples/mod.rs"]
mod samples;
mod scripts;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use readers::broker::Broker;
use readers::http::{self, Http};
use readers::sasl::{self, Sasl};
use streamkeeper::config::BROKER_KEYS;
use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper::protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use streamkeeper::protocol::{ApiKey, Request, StrBytes, apis, consumer, message, messages};

/// Allocation limit per byte of a request frame: one for the frame itself, the rest for the decoded request.
const BYTES_PER_FRAME_BYTE: u64 = 1 + 32;
/// Additional allocation allowed for any request, which covers the minimum size of a few nested lists.
const FIXED_BYTES: u64 = 4096;

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

/// Whether the environment requests a longer run than the default.
fn is_long_run() -> bool {
    ["STREAMKEEPER_MUTATIONS", "STREAMKEEPER_FUZZ_SECONDS", "STREAMKEEPER_CORPUS"]
        .iter()
        .any(|name| std::env::var(name).is_ok())
}

/// Feeds `read` a total of `count` mutations of the valid inputs. It must accept some and reject some.
#[allow(clippy::disallowed_methods, reason = "a long run is limited in real time")]
fn fuzz(target: &str, valid: &[Vec<u8>], count: u64, mut read: impl FnMut(&[u8]) -> bool) {
    let seed = env_number("SEED").unwrap_or(1);
    let deadline = env_number("STREAMKEEPER_FUZZ_SECONDS").map(|seconds| Instant::now() + Duration::from_secs(seconds));
    let count = env_number("STREAMKEEPER_MUTATIONS").unwrap_or(count);
    let mut sources = Vec::new();
    for (index, valid) in (0_u64..).zip(valid) {
        assert!(read(valid), "{} is valid", valid.escape_ascii());
        if let Ok(corpus) = std::env::var("STREAMKEEPER_CORPUS") {
            let dir = Path::new(&corpus).join(target);
            std::fs::create_dir_all(&dir).expect("a directory");
            // Named by its contents, because two tests can share a target.
            std::fs::write(dir.join(crc32c::crc32c(valid).to_string()), valid).expect("a file");
        }
        let seed = seed << 32 | index;
        sources.push(mutations::of(valid, seed).zip(with_extreme_values(valid, seed)).flat_map(<[_; 2]>::from));
    }
    let mut fed = 0;
    let mut accepted = 0;
    while deadline.map_or(fed < count, |deadline| Instant::now() < deadline) {
        for bytes in sources.iter_mut().filter_map(Iterator::next) {
            let outcome = catch_unwind(AssertUnwindSafe(|| read(&bytes)));
            accepted += u64::from(outcome.unwrap_or_else(|_| panic!("SEED={seed}: {}", bytes.escape_ascii())));
            fed += 1;
        }
    }
    println!("{target}: {accepted} of {fed} mutations were accepted");
    assert!(accepted > 0 && accepted < fed);
}

/// Yields endless copies of `valid`, each with one value replaced by an extreme one. Unlike most mutations, these
/// usually stay syntactically valid.
fn with_extreme_values(valid: &[u8], seed: u64) -> impl Iterator<Item = Vec<u8>> {
    const NUMBERS: [(u8, u8); 5] = [(0x7f, 0xff), (0x80, 0), (0xff, 0xff), (0, 0), (0x7f, 0)];
    const WORDS: &str =
        " 0 -1 2147483647 2147483648 9223372036854775807 18446744073709551615 1e308 -1e999 null [] %ff %00 %c3%a4 ..";
    let words: Vec<_> = WORDS.split(' ').map(str::as_bytes).collect();
    let is_text = valid.is_ascii() && !valid.contains(&0);
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    std::iter::repeat_with(move || {
        let mut below = |bound| rng.next_u32() as usize % bound;
        let at = below(valid.len());
        let mut bytes = valid.to_vec();
        if is_text {
            let start = at - valid[..at].iter().rev().take_while(|byte| byte.is_ascii_alphanumeric()).count();
            let end = at + valid[at..].iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
            bytes.splice(start..end, words[below(words.len())].iter().copied());
        } else {
            let (first, rest) = NUMBERS[below(NUMBERS.len())];
            bytes[at..valid.len().min(at + (1 << below(4)))].fill(rest);
            bytes[at] = first;
        }
        bytes
    })
}

/// Encodes the sample requests as frames without the length prefix.
fn frames(versions: impl Iterator<Item = (ApiKey, i16)>) -> Vec<Vec<u8>> {
    let frames = versions.map(|(api, version)| samples::request(api, version).encode(version, 1, Some("c")));
    frames.map(|frame| frame.expect("the request encodes")[4..].to_vec()).collect()
}

#[test]
fn requests_of_every_api_and_version() {
    fuzz("request", &frames(samples::all_versions()), 200_000, |frame| {
        let mut is_accepted = false;
        let allocated = allocation_counter::measure(|| is_accepted = readers::request(frame)).bytes_max;
        assert!(allocated <= FIXED_BYTES + BYTES_PER_FRAME_BYTE * frame.len() as u64, "{allocated} bytes");
        is_accepted
    });
}

#[test]
fn broker_with_groups_transactions_and_every_api() {
    let scripts = scripts::all();
    let errors = scripts.iter().map(|script| Broker::default().run(script, Duration::from_mins(1)));
    assert_eq!(errors.collect::<Vec<_>>(), vec![Some(Vec::new()); scripts.len()]);

    let versions = samples::all_versions().filter(|(api, version)| is_long_run() || *version == api.served().1);
    let mut valid = frames(versions);
    // The scripts reach far more states than single requests, so a long run gives them a third of its inputs.
    let copies = if is_long_run() { valid.len() / scripts.len() / 2 } else { 2 };
    valid.extend(std::iter::repeat_n(scripts, copies).flatten());
    let mut broker = Broker::default();
    fuzz("broker", &valid, 150, |input| broker.requests(input));
}

#[test]
fn sasl_messages_of_every_mechanism() {
    let frame = |request: Request, version| request.encode(version, 1, Some("c")).unwrap()[4..].to_vec();
    let proof = |bytes| format!("c=biws,r={},p={}", sasl::NONCE, BASE64_STANDARD.encode(vec![1; bytes]));
    let conversations = [
        ("PLAIN", vec![format!("bob\0bob\0{}", sasl::PASSWORD)]),
        ("OAUTHBEARER", vec![sasl::bearer(sasl::TOKEN_HEADER.as_bytes(), sasl::TOKEN_CLAIMS.as_bytes())]),
        ("SCRAM-SHA-256", vec!["n,,n=ann,r=nonce".to_owned(), proof(32)]),
        ("SCRAM-SHA-512", vec!["y,a=a=2Cb=3D,n=a=2Cb=3D,r=nonce,tokenauth=true".to_owned(), proof(64)]),
    ];
    let mut valid = Vec::new();
    for (mechanism, texts) in conversations {
        let handshake = |version| frame(message!(SaslHandshakeRequest { mechanism: mechanism.into() }).into(), version);
        // After `SaslHandshake` v0, SASL messages are sent raw, without a `SaslAuthenticate` request around them.
        let mut frames = vec![handshake(0)];
        frames.extend(texts.iter().map(|text| text.clone().into_bytes()));
        valid.push(frames.join(readers::SEPARATOR));
        if let [text] = &texts[..] {
            let authenticate = message!(SaslAuthenticateRequest { auth_bytes: text.clone().into() });
            let versions = frame(samples::request(ApiKey::ApiVersions, 3), 3);
            valid.push([versions, handshake(1), frame(authenticate.into(), 2)].join(readers::SEPARATOR));
        }
    }
    let mut server = Sasl::default();
    fuzz("sasl", &valid, 300, |input| server.frames(input));
}

#[test]
fn the_sasl_target_recognizes_a_password_around_an_empty_nonce() {
    let handshake = Request::from(message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }));
    let (start, end) = sasl::PASSWORD.split_at(3);
    let login = format!("bob\0bob\0{start}{}{end}", sasl::NONCE);
    let frames = [&handshake.encode(0, 1, None).unwrap()[4..], login.as_bytes()];
    assert!(Sasl::default().frames(&frames.join(readers::SEPARATOR)));
}

#[test]
fn jwt_headers_and_claims() {
    let claims = r#"{"sub":"\u00e4","iss":"issuer","aud":"kafka","exp":1e300,"roles":{"a":[[null,true,-0.5]]}}"#;
    let valid = [format!("{}\n{}", sasl::TOKEN_HEADER, sasl::TOKEN_CLAIMS), format!("{{\"alg\":\"EdDSA\"}}\n{claims}")];
    let mut server = Sasl::default();
    for header in [r#"{"alg":"none"}"#, r#"{"alg":"ES256"}"#, r#"{"alg":"RS256"}"#, r#"{"alg":"PS512","kid":"3"}"#] {
        assert!(!server.token(format!("{header}\n{claims}").as_bytes()), "{header}");
    }
    fuzz("jwt", &valid.map(Vec::from), 200, |input| server.token(input));
}

#[test]
fn http_routes_queries_credentials_and_bodies() {
    let request = |line: &str, header: &str, body: &str| {
        format!("{line} HTTP/1.1\r\nHost: 127.0.0.1:80{header}\r\n\r\n{body}").into_bytes()
    };
    let paths = [
        "/",
        "/readyz",
        "/metrics?states=both",
        "/api/groups?q=%C3%A4&skip=0&limit=10&sort=state",
        "/api/topics?q=o&skip=1&limit=10",
        "/api/topic?name=orders&skip=1&limit=1",
        "/api/browse?topic=orders&partition=1&cursor=10",
        "/api/server",
        "/topics/ord%65rs/wait?records=0&timeout_ms=9000",
        "/test/v1/faults",
    ];
    let mut valid: Vec<_> = paths.iter().map(|path| request(&format!("GET {path}"), "", "")).collect();
    for credentials in
        [format!("Bearer {}", http::TOKEN), format!("Basic dXNlcjE6{}", BASE64_STANDARD.encode(http::TOKEN))]
    {
        valid.push(request("GET /test/v1", &format!("\r\nAuthorization: {credentials}"), ""));
    }
    valid.extend([
        request("POST /test/v1/clock", "", r#"{"advance_ms": 1000}"#),
        request(
            "POST /test/v1/faults",
            "",
            r#"{"api":"Fetch","times":2,"delay_ms":5,"error":"NOT_LEADER_OR_FOLLOWER"}"#,
        ),
        request("DELETE /test/v1/faults", "", ""),
        request("POST /test/v1/disconnect", "", r#"{"client_id": "c"}"#),
    ]);
    if is_long_run() {
        valid.push(request("POST /test/v1/restart", "", r#"{"crash": true}"#));
        for line in ["POST /test/v1/snapshots/a", "POST /test/v1/snapshots/a/restore", "DELETE /test/v1/snapshots/a"] {
            valid.push(request(line, "", "{}"));
        }
    }
    // These requests name resources that do not exist, so they parse but are then rejected.
    let missing = [
        request("GET /groups/g%2F1/explain", "", ""),
        request("GET /groups/g/wait?for=stable&timeout_ms=0", "", ""),
        request("GET /api/group?id=g&q=m&skip=0&limit=5", "", ""),
        request("POST /test/v1/groups/g/members/m/fence", "", "{}"),
        request("POST /test/v1/transactions/t/end", "", r#"{"commit": true}"#),
    ];
    valid.extend(missing.clone());
    let mut server = Http::default();
    fuzz("http", &valid, 300, |input| server.request(input) || missing.iter().any(|known| known == input));
}

#[test]
fn schema_registry_requests() {
    let schema = r#"{"schema":"\"int\"","schemaType":"AVRO","references":[],"id":-1,"version":0,"ruleSet":null}"#;
    let reference = r#"{"schema":"{}","schemaType":"JSON","references":[{"name":"n","subject":"j","version":1}]}"#;
    let requests = [
        ("POST /subjects/s/versions?normalize=true", schema),
        ("POST /subjects/j/versions", r#"{"schema":"{}","schemaType":"JSON"}"#),
        ("POST /subjects/r/versions", reference),
        ("POST /subjects/s?deleted=true", schema),
        ("POST /compatibility/subjects/s/versions/latest?verbose=true", schema),
        ("GET /schemas?subjectPrefix=%3A*%3A&offset=1&limit=10", ""),
        ("GET /schemas/ids/1?format=resolved", ""),
        ("GET /subjects/j/versions/1/referencedby", ""),
        ("PUT /config/s", r#"{"compatibility":"FULL","normalize":true}"#),
        ("PUT /mode/t?force=true", r#"{"mode":"IMPORT"}"#),
        ("DELETE /subjects/s/versions/1", ""),
    ];
    let content_type = http::REGISTRY_CONTENT_TYPE;
    let valid = requests.map(|(line, body)| format!("{line} HTTP/1.1\r\nContent-Type: {content_type}\r\n\r\n{body}"));
    let mut server = Http::default();
    fuzz("http", &valid.map(Vec::from), 1000, |bytes| server.request(bytes));
}

#[test]
fn schemas_of_every_language() {
    let avro = r#"{"type":"record","name":"a.R","aliases":["S"],"fields":[{"name":"n","type":["null","R"],"default":null},
        {"name":"e","type":{"type":"enum","name":"E","symbols":["X","Y"],"default":"X"}},
        {"name":"m","type":{"type":"map","values":{"type":"array","items":"double"}}},
        {"name":"d","type":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":9,"scale":2}}]}"#;
    let protobuf = r#"syntax = "proto3"; package a; option java_package = "b";
        message R { R n = 1; enum E { X = 0; Y = 1; } optional E e = 2 [deprecated = true]; map<string, sint64> m = 3;
        oneof o { bytes b = 4; double d = 5; } repeated int32 r = 6; reserved 7 to 9; }"#;
    let json = r##"{"type":"object","properties":{"n":{"$ref":"#"},"e":{"enum":["X",1]},"s":{"pattern":"^a+$"},
        "l":{"items":{"oneOf":[{"maximum":5,"multipleOf":0.5},{"type":"null"}]}}},"additionalProperties":false}"##;
    let inputs = [
        (avro, r#"{"e":"Y","m":{"k":[1.5,2]},"d":12.5}"#),
        (protobuf, r#"{"n":{"r":[1,2]},"e":"Y","m":{"k":"-3"},"b":"AQI="}"#),
        (json, r#"{"n":{"e":1},"s":"aa","l":[2.5]}"#),
    ];
    let valid = inputs.map(|(schema, record)| [schema, schema, record].join(readers::schema::SEPARATOR).into_bytes());
    fuzz("schema", &valid, 1500, readers::schema::schemas_and_record);
}

#[test]
fn batches_of_every_codec() {
    let codecs = [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    let batches = codecs.map(|codec| {
        let mut batch = BatchBuilder::new().compression(codec);
        for value in [None, Some(&[7; 40][..])] {
            batch
                .push(&NewRecord { key: Some(b"key"), value, headers: &[(b"h", value)], ..NewRecord::default() })
                .unwrap();
        }
        batch.build().unwrap().to_vec()
    });
    fuzz("batch", &batches, 20_000, readers::batch);
}

#[test]
fn subscriptions_and_assignments() {
    // Version 3: a topic, no user data, an owned partition, a generation and a rack.
    let subscription = b"\0\x03\0\0\0\x01\0\x01t\xff\xff\xff\xff\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x02\0\0\0\x05\0\x01r";
    let assignment = consumer::assignment_for(subscription, &BTreeMap::from([("t", vec![0, 1])]));
    fuzz("subscription", &[subscription.to_vec(), assignment], 20_000, readers::subscription);
}

#[test]
fn config_files_and_topic_files() {
    let files = [
        "create.topics=a:6;b:3:cleanup.policy=compact\r\n",
        "listeners = PLAINTEXT://[::1]:9092\nadvertised.listeners=PLAINTEXT://host:1",
        "a:6:retention.ms=1 # one\nb\n",
    ];
    fuzz("settings", &files.map(Vec::from), 600, readers::settings);
}

#[test]
fn invalid_setting_value_is_rejected_with_the_setting_name() {
    for (seed, key) in (0..).zip(BROKER_KEYS) {
        for value in mutations::of(key.default.unwrap_or("1").as_bytes(), seed).take(100) {
            let rejection = key.check(&String::from_utf8_lossy(&value)).err();
            assert!(rejection.as_ref().is_none_or(|error| error.message.contains(key.name)), "{rejection:?}");
        }
    }
}

#[test]
fn list_of_millions_of_empty_names_is_rejected_before_allocation() {
    // `DescribeGroups` v5 with 2^21 - 1 empty group ids.
    let mut frame = vec![0, 15, 0, 5, 0, 0, 0, 1, 0, 0, 0, 0x80, 0x80, 0x80, 1];
    frame.extend([vec![1; (1 << 21) - 1], vec![0, 0]].concat());
    let allocated = allocation_counter::measure(|| assert!(!readers::request(&frame))).bytes_max;
    assert!(allocated <= FIXED_BYTES + frame.len() as u64, "{allocated} bytes");
}
