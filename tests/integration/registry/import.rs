//! Import mode, and `copy-schemas`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};
use streamkeeper::torture::WorkloadRng;

use super::{NONE, Registry, order, proto, with};

const GUID: &str = "00000000-0000-0000-0000-000000000007";

impl Registry {
    fn importing() -> Self {
        let registry = Self::start();
        registry.set_mode("IMPORT");
        registry
    }

    fn set_mode(&self, mode: &str) {
        self.ok("PUT /mode?force=true", &json!({"mode": mode}));
    }

    /// Returns whether the copy succeeded, and its output.
    fn copy_from(&self, source: &Self, options: &[&str]) -> (bool, String) {
        self.copy_from_url(source.address(), options)
    }

    fn copy_from_url(&self, source: &str, options: &[&str]) -> (bool, String) {
        let urls = [source, self.address()].map(|address| format!("http://{address}"));
        let output =
            Command::new(env!("CARGO_BIN_EXE_streamkeeper")).arg("copy-schemas").args(urls).args(options).output();
        let output = output.expect("the binary starts");
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    /// All versions, configs and modes.
    fn everything(&self) -> Vec<Value> {
        let subjects = self.get("/subjects?deleted=true");
        let subjects = subjects.as_array().expect("a list").iter().filter_map(Value::as_str);
        let scopes = subjects.map(|subject| format!("/{}", subject.replace('/', "%2F"))).chain([String::new()]);
        let paths = scopes.flat_map(|scope| [format!("GET /config{scope}"), format!("GET /mode{scope}")]);
        paths.map(|request| self.send(&request, NONE).1).chain([self.get("/schemas?deleted=true")]).collect()
    }
}

fn at(id: i32, version: i32) -> Value {
    json!({"id": id, "version": version})
}

#[test]
fn import_keeps_the_text_and_the_guid_and_producers_find_their_ids() {
    let registry = Registry::importing();
    registry.ok("PUT /config", &json!({"normalize": true, "overrideMetadata": {"properties": {"new": "yes"}}}));
    let file = proto(
        "message Order { repeated .shop.Order.CountsEntry counts = 1; .shop.Order.Line first = 2;
         message CountsEntry { option map_entry = true; string key = 1; int32 value = 2; } message Line {} }",
    );
    let versioned = json!({"metadata": {"properties": {"confluent:version": "1"}}});
    registry.register("p", &with(file.clone(), &with(at(7, 1), &json!({"guid": GUID}))));
    registry.register("a", &with(order(&["a"]), &with(at(9, 1), &versioned)));
    registry.delete("/config");
    registry.set_mode("READWRITE");
    registry.control("restart");

    assert_eq!(registry.get(&format!("/schemas/guids/{GUID}")), file);
    assert_eq!(registry.get("/subjects/p/versions/1")["guid"], GUID);
    assert_eq!(registry.get("/schemas/ids/9"), with(order(&["a"]), &versioned));
    let compact: Value = serde_json::from_str(order(&["a"])["schema"].as_str().unwrap()).unwrap();
    for (subject, body, id) in
        [("p", file, 7), ("p", registry.descriptor(7), 7), ("a", json!({"schema": compact.to_string()}), 9)]
    {
        assert_eq!(registry.register(subject, &body), (id, 1));
        assert_eq!(registry.ok(&format!("POST /subjects/{subject}"), &body)["id"], id);
    }
}

#[test]
fn import_adds_a_guid_to_a_stored_schema_but_never_changes_one() {
    let registry = Registry::start();
    let first = registry.ok("POST /subjects/s/versions", &order(&["a"]));
    registry.set_mode("IMPORT");
    let import = |fields, id, guid: &str| with(order(fields), &json!({"id": id, "version": id, "guid": guid}));
    assert_eq!(registry.register("s", &import(&["a"], 1, GUID)), (1, 1));
    for guid in [GUID, first["guid"].as_str().unwrap()] {
        assert_eq!(registry.get(&format!("/schemas/guids/{guid}"))["schema"], first["schema"]);
    }
    registry.fails("POST /subjects/s/versions", &import(&["a"], 1, &GUID.replace('7', "8")), 42205);
    registry.fails("POST /subjects/s/versions", &import(&["b"], 2, GUID), 42205);
    let other_contract = with(with(first.clone(), &at(2, 2)), &json!({"metadata": {"sensitive": ["a"]}}));
    registry.fails("POST /subjects/s/versions", &other_contract, 42205);
    registry.fails("POST /subjects/s/versions", &import(&["b"], 2, "seven"), 422);
}

#[test]
fn import_stores_a_schema_that_only_the_source_can_parse() {
    let registry = Registry::importing();
    let remote = json!({"schemaType": "JSON", "schema": r#"{"$ref":"https://example.com/a.json"}"#});
    let schemas = [
        ("json", remote),
        ("proto", proto("message M { Unknown a = 1; }")),
        ("avro", json!({"schema": "\"Unknown\""})),
    ];
    for (id, (subject, body)) in (1..).zip(&schemas) {
        registry.register(subject, &with(body.clone(), &at(id, 1)));
    }
    for garbage in [json!({"schema": "{"}), proto("message M {")] {
        registry.fails("POST /subjects/s/versions", &with(garbage, &at(9, 1)), 42201);
    }
    registry.set_mode("READWRITE");
    for (id, (subject, body)) in (1..).zip(&schemas) {
        assert_eq!(registry.register(subject, body), (id, 1));
        assert_eq!(registry.get(&format!("/schemas/ids/{id}")), *body);
    }
    assert!(registry.fails("POST /subjects/avro/versions", &order(&[]), 42201).contains("compared with version 1"));
}

#[test]
fn copy_reproduces_a_registry_and_catches_up() {
    let source = Registry::importing();
    let target = Registry::start();
    // The reference has the higher id and the later name.
    source.register("z%2Fline.proto", &with(proto("message Line {}"), &with(at(20, 3), &json!({"guid": GUID}))));
    let references = json!({"references": [{"name": "line.proto", "subject": "z/line.proto", "version": 3}]});
    source.register(
        "order",
        &with(proto("import \"line.proto\"; message Order { Line line = 1; }"), &with(at(10, 1), &references)),
    );
    source.set_mode("READWRITE");
    source.register("s", &with(order(&["a"]), &json!({"metadata": {"properties": {"owner": "ann"}}})));
    source.register("s", &order(&["a", "b?"]));
    source.register("gone", &order(&[]));
    source.delete("/subjects/gone");
    source.ok("PUT /config", &json!({"compatibility": "FULL", "validateNewSchemas": false}));
    source.ok("PUT /config/s", &json!({"compatibility": "NONE", "defaultMetadata": {"properties": {"tier": "1"}}}));
    source.ok("PUT /mode/order", &json!({"mode": "READONLY"}));
    for (replaced, changed) in [("Replaced the global config.\n", 5), ("", 0)] {
        let summary = format!("{replaced}Subjects: 4. Versions: 5, of which {changed} were new or changed.\n");
        assert_eq!(target.copy_from(&source, &[]), (true, summary));
        assert_eq!(target.everything(), source.everything());
    }

    source.delete("/subjects/s/versions/1");
    source.register("s", &order(&["c"]));
    source.delete("/config/s");
    source.delete("/mode/order");
    source.set_mode("READONLY_OVERRIDE");
    for changed in [2, 0] {
        let (is_ok, output) = target.copy_from(&source, &[]);
        assert!(
            is_ok && output.contains(&format!("of which {changed} ")) && output.contains("READONLY_OVERRIDE"),
            "{output}"
        );
        assert_eq!(target.everything(), source.everything());
    }
}

#[test]
fn copy_deletes_only_with_prune_and_reports_each_conflict() {
    let source = Registry::start();
    let target = Registry::start();
    source.register("s", &order(&["a"]));
    source.register("t", &order(&["b"]));
    target.register("own", &proto("message Own {}"));
    let references = json!({"references": [{"name": "own.proto", "subject": "own", "version": 1}]});
    target.ok("PUT /mode/user?force=true", &json!({"mode": "IMPORT"}));
    target.register(
        "user",
        &with(proto("import \"own.proto\"; message User { Own own = 1; }"), &with(at(50, 1), &references)),
    );

    let (is_ok, output) = target.copy_from(&source, &[]);
    assert!(!is_ok && output.contains("Only the target has version 1 of subject 'own'"), "{output}");
    assert!(output.contains("has id 1, which names another schema") && output.contains("misread"), "{output}");
    let (is_ok, output) = target.copy_from(&source, &["--prune", "--dry-run"]);
    assert!(is_ok && output.contains("Would delete version 1 of subject 'own'.\nWould copy version 1 "), "{output}");
    assert_eq!((target.get("/subjects"), target.get("/mode")), (json!(["own", "user"]), json!({"mode": "READWRITE"})));

    target.ok("PUT /mode/own", &json!({"mode": "READONLY"}));
    let (is_ok, output) = target.copy_from(&source, &["--prune"]);
    assert!(is_ok && output.contains("Deleted version 1 of subject 'own'."), "{output}");
    assert_eq!(target.everything(), source.everything());
}

#[test]
fn copy_names_the_settings_that_it_replaces_on_a_subject_without_versions() {
    let source = Registry::start();
    let target = Registry::start();
    source.register("s", &order(&[]));
    target.ok("PUT /config/s", &json!({"compatibility": "FULL"}));
    target.ok("PUT /mode/s", &json!({"mode": "READONLY"}));
    let (is_ok, output) = target.copy_from(&source, &[]);
    let expected = "Replaced the config of subject 's'.\nReplaced the read-only mode of subject 's'.\n";
    assert!(is_ok && output.starts_with(expected), "{output}");
    assert_eq!(target.everything(), source.everything());
}

#[test]
fn copy_with_swapped_arguments_does_not_empty_a_registry() {
    let empty = Registry::start();
    let full = Registry::start();
    full.register("s", &order(&["a"]));
    full.ok("PUT /config", &json!({"compatibility": "FULL"}));
    let before = full.everything();
    let (is_ok, output) = full.copy_from(&empty, &["--prune"]);
    assert!(!is_ok && output.contains("the source has no schemas"), "{output}");
    assert_eq!(full.everything(), before);
}

#[test]
fn copy_never_lets_an_id_or_a_reference_name_another_schema() {
    let source = Registry::start();
    let target = Registry::start();
    let references = json!({"references": [{"name": "base.proto", "subject": "base", "version": 1}]});
    source.register("base", &proto("message Base {}"));
    source.register("user", &with(proto("import \"base.proto\"; message User { Base base = 1; }"), &references));
    source.register("gone", &order(&[]));
    source.delete("/subjects/gone");
    source.delete("/subjects/gone?permanent=true");
    target.register("base", &proto("message Base { int32 other = 1; }"));

    let (is_ok, output) = target.copy_from(&source, &[]);
    assert!(!is_ok && output.contains("Nothing was changed"), "{output}");
    target.fails("PUT /import/max-id", &json!({"maxId": 9}), 42205);
    assert!(target.copy_from(&source, &["--prune"]).0);
    assert_eq!(target.everything(), source.everything());
    assert_eq!(target.register("new", &order(&["a"])), (4, 1));

    source.ok("PUT /config/user", &json!({"alias": "base"}));
    let before = target.everything();
    let (is_ok, output) = target.copy_from(&source, &["--prune"]);
    assert!(!is_ok && output.contains("subject 'user' is an alias"), "{output}");
    assert_eq!(target.get("/mode"), json!({"mode": "IMPORT"}));
    target.set_mode("READWRITE");
    assert_eq!(target.everything(), before);
}

/// Responds as Apicurio 2.3.1 does. Subject `s` has a disabled version, `named` has a version without a number, and id 5
/// is in another group.
fn apicurio_response(path: &str) -> (u16, Value) {
    match path {
        "/subjects" => (200, json!(["named", "s"])),
        "/subjects/named/versions" => (500, json!({"error_code": 0})),
        "/subjects/s/versions" => (200, json!([1, 2])),
        "/subjects/s/versions/1" => (200, json!({"id": 1, "version": 1, "schema": "\"int\"", "references": []})),
        "/schemas/ids/1" | "/schemas/ids/2" | "/schemas/ids/5" => (200, json!({"schema": "\"int\""})),
        "/config" => (200, json!({"compatibilityLevel": "FULL"})),
        "/config/s" | "/config/named" => (200, json!({"compatibilityLevel": "NONE"})),
        _ => (404, json!({"error_code": 40402, "message": "not found"})),
    }
}

/// Serves GET requests, and returns the address with its path.
fn mock_source(mut respond: impl FnMut(&str) -> (u16, Value) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("{}/ccompat", listener.local_addr().expect("an address"));
    let server = std::thread::Builder::new().spawn(move || {
        for stream in listener.incoming().flatten() {
            for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                let Some(target) = line.strip_prefix("GET /ccompat") else { continue };
                let (status, body) = respond(target.split(['?', ' ']).next().unwrap_or_default());
                let response =
                    format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.to_string().len());
                (&stream).write_all(response.as_bytes()).expect("the client waits");
            }
        }
    });
    server.expect("a thread");
    url
}

#[test]
fn copy_does_not_take_a_hidden_or_changing_setting_for_the_real_one() {
    let source = Registry::start();
    let target = Registry::start();
    source.register("s", &order(&[]));
    source.ok("PUT /mode/s", &json!({"mode": "READWRITE"}));
    source.ok("PUT /config", &json!({"compatibility": "FULL"}));
    source.set_mode("READONLY_OVERRIDE");
    assert!(target.copy_from(&source, &[]).0);
    target.set_mode("READWRITE");
    assert_eq!(target.register("s", &order(&["a?"])), (2, 2));

    let address = source.address().to_owned();
    let mut levels = [None, None, Some("FORWARD"), Some("NONE")].into_iter();
    let url = mock_source(move |path| {
        if path == "/config" {
            return levels.next().flatten().map_or((404, json!({})), |it| (200, json!({"compatibilityLevel": it})));
        }
        let (status, body) = crate::support::http::get(&address, path).unwrap();
        (status, serde_json::from_str(&body).unwrap())
    });
    assert!(target.copy_from_url(&url, &[]).1.contains("global config was not found"));
    assert_eq!(target.get("/config")["compatibilityLevel"], "FULL");
    let (is_ok, output) = target.copy_from_url(&url, &[]);
    assert!(!is_ok && output.contains("the global config has changed at the source"), "{output}");
}

#[test]
fn copy_names_what_the_source_hides_and_keeps_its_ids_and_its_effective_level() {
    let url = mock_source(apicurio_response);
    let target = Registry::start();
    let (is_ok, output) = target.copy_from_url(&url, &[]);
    let parts = ["default group", "ids: 2, 5.", "subject 'named'", "version 2 of subject 's' is listed", "IMPORT mode"];
    assert!(!is_ok && parts.iter().all(|part| output.contains(part)), "{output}");
    target.fails("POST /subjects/new/versions", &order(&[]), 42205);
    target.set_mode("READWRITE");
    assert_eq!(target.register("new", &order(&[])), (6, 1));
    assert_eq!(target.send("POST /subjects/s/versions", &json!({"schema": "\"string\""})).0, 409);

    target.set_mode("IMPORT");
    target.register("s", &with(json!({"schema": "\"int\""}), &at(2, 2)));
    target.register("named", &with(order(&["a"]), &at(5, 1)));
    target.ok("PUT /mode/named", &json!({"mode": "READWRITE"}));
    let (_, output) = target.copy_from_url(&url, &[]);
    assert!(output.contains("misread the source's records with these ids: 5.") && !output.contains("cannot decode"));
    target.fails("POST /subjects/named/versions", &order(&["a", "b?"]), 42205);
}

#[test]
fn copy_that_misses_a_schema_without_a_version_opens_the_target_but_fails() {
    let url = mock_source(|path| match path {
        "/subjects" => (200, json!(["s"])),
        "/subjects/s/versions" => (200, json!([1])),
        _ => apicurio_response(path),
    });
    let target = Registry::start();
    for options in [&["--dry-run"][..], &[]] {
        let (is_ok, output) = target.copy_from_url(&url, options);
        assert!(!is_ok && output.contains("ids: 2, 5.") && output.contains("cannot be copied"), "{output}");
    }
    assert_eq!(target.register("new", &order(&[])), (6, 1));
}

#[test]
fn copy_does_not_change_the_level_of_subjects_that_only_the_target_has() {
    let source = Registry::start();
    let target = Registry::start();
    source.register("s", &order(&[]));
    source.ok("PUT /config", &json!({"compatibility": "NONE"}));
    target.register("own", &order(&[]));
    let before = target.everything();
    let (is_ok, output) = target.copy_from(&source, &[]);
    assert!(!is_ok && output.contains("own subjects, such as 'own'"), "{output}");
    assert_eq!(target.everything(), before);

    target.ok("PUT /config", &json!({"compatibility": "NONE"}));
    let (is_ok, output) = target.copy_from(&source, &[]);
    assert!(is_ok, "{output}");
}

#[test]
fn descriptor_finds_the_imported_text_without_its_custom_options() {
    let file = |option: &str| {
        proto(&format!(
            "import \"google/protobuf/descriptor.proto\"; message User {{ string mail = 1 {option}; }}
             extend google.protobuf.FieldOptions {{ bool secret = 50001; }}"
        ))
    };
    let registry = Registry::importing();
    for (id, option) in (1..).zip(["", "[(secret) = true]", "[deprecated = true]"]) {
        registry.register(&id.to_string(), &with(file(option), &at(id, 1)));
    }
    assert_eq!(registry.ok("POST /subjects/1", &registry.descriptor(2))["id"], 1);
    registry.fails("POST /subjects/1", &registry.descriptor(3), 40403);
}

/// A random request. Many are rejected, which changes nothing.
fn random_change(rng: &mut WorkloadRng) -> (String, Value) {
    let subject = rng.below(4);
    let other = rng.below(4);
    let version = 1 + rng.below(3);
    let schema = proto(&format!("import \"other.proto\"; message M{subject} {{ int32 f{} = 1; }}", rng.below(3)));
    let register = format!("POST /subjects/{subject}/versions");
    match rng.below(12) {
        0..3 => (register, schema),
        3 | 4 => {
            let schema = proto(&format!("message M{subject} {{ int32 f{version} = 1; }}"));
            (
                register,
                with(schema, &json!({"references": [{"name": "a", "subject": other.to_string(), "version": version}]})),
            )
        }
        5 => (register, json!({"metadata": {"properties": {"owner": other}}, "version": -1})),
        6..8 => (format!("DELETE /subjects/{subject}/versions/{version}?permanent={}", rng.one_in(2)), Value::Null),
        8 | 9 => (format!("DELETE /subjects/{subject}?permanent={}", rng.one_in(2)), Value::Null),
        10 => (format!("PUT /config/{subject}"), json!({"compatibility": "NONE", "normalize": rng.one_in(2)})),
        _ => (format!("PUT /mode/{subject}"), json!({"mode": if rng.one_in(3) { "READONLY" } else { "READWRITE" }})),
    }
}

#[test]
fn repeated_copy_follows_a_random_history() {
    let mut rng = WorkloadRng::new(crate::crash::seed_or(1));
    let source = Registry::start();
    let target = Registry::start();
    // An empty source would be rejected.
    source.register("kept", &order(&[]));
    let mut accepted = 0;
    for _ in 0..12 {
        for _ in 0..12 {
            let (request, body) = random_change(&mut rng);
            accepted += usize::from(source.send(&request, &body).0 == 200);
        }
        let (is_ok, output) = target.copy_from(&source, &["--prune"]);
        assert!(is_ok, "{output}");
        assert_eq!(target.everything(), source.everything());
    }
    assert!(accepted > 30, "only {accepted} changes were accepted");
}
