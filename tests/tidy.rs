//! Project rules that no lint checks: import direction, file sizes, headers, leftovers, and lists that must stay in sync.
//! Each failure names the file and line.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use streamkeeper::config::{BROKER_KEYS, GROUP_KEYS, Key, SECURITY_KEYS, TOPIC_KEYS};
use streamkeeper::protocol::ApiKey;

/// The layers inside the crates that have some. Cargo enforces those between the crates. A module may import only from lower
/// layers. A path belongs to the longest entry that it starts with, so the state machines cannot import each other, and neither
/// can the journal and the store.
const LAYERS: &[(&str, u8)] = &[
    ("base::host", 0),
    ("base::types", 0),
    ("base::memory", 1),
    ("base::stored", 1),
    ("base::config", 2),
    ("cluster::access", 0),
    ("cluster::partitions", 0),
    ("cluster::registry", 0),
    ("cluster::share_partitions", 0),
    ("cluster::stored", 1),
    ("state", 0),
    ("state::coordinator", 1),
    ("state::metadata", 1),
    ("state::transactions", 1),
    ("state::stored", 2),
    ("storage::disk", 0),
    ("storage::journal", 1),
    ("storage::store", 1),
    ("testing::explorer", 0),
    ("testing::supervisor", 0),
    ("testing::torture", 0),
    ("testkit::faults", 0),
    ("testkit::external", 1),
    ("testkit::control", 2),
];

/// State machines have no I/O, clock or tasks, and no iteration order that depends on a hash.
const FORBIDDEN_IN_STATE: &[&str] = &[
    "std::fs",
    "std::net",
    "std::thread",
    "platform::",
    "clock::",
    "random_seed",
    "Instant",
    "SystemTime",
    "HashMap",
    "HashSet",
];

/// The modules without async code.
const SYNC_MODULES: &[&str] = &[
    "backup::offline",
    "base",
    "batch",
    "cluster",
    "log",
    "protocol",
    "runtime::metrics",
    "schema",
    "security",
    "state",
    "storage",
];

/// Dependencies that only one module of their crate may use, so that they can be replaced.
const CONFINED_CRATES: &[(&str, &str)] =
    &[("sled", "storage::store"), ("bincode", "base::stored"), ("prometheus", "runtime::metrics")];

/// What only `platform` may use, outside tests.
const PLATFORM_WORDS: &[&str] = &[
    "std::os::",
    "::unix::",
    "::windows::",
    "(unix)",
    "(windows)",
    "target_os",
    "rustix",
    "winsafe",
    "winapi_util",
    "\"/proc",
];

/// The fault injection of `torture`, which exists only on Linux, the module that declares it, and the system's CAs.
const OTHER_PLATFORM_MODULES: &[&str] =
    &["testing::torture", "testing::torture::shim", "testing::torture::power_loss", "security::system_roots"];

const LINES_MAX: usize = 800;

struct Source {
    path: PathBuf,
    /// The crate's directory and the module path below it, such as `storage::log`.
    module: String,
    text: String,
}

impl Source {
    /// The lines with their numbers, excluding comments and the unit tests at the end of the file.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let end = self.text.find("#[cfg(test)]\nmod tests {").unwrap_or(self.text.len());
        let (code, _) = self.text.split_at(end);
        let lines = code.lines().zip(1..).map(|(line, number)| (number, line));
        lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
    }

    fn is_test(&self) -> bool {
        self.path.components().any(|part| part.as_os_str() == "tests")
            || self.path.file_name().is_some_and(|name| name == "tests.rs")
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn files_under(dir: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries {
        let path = entry.expect("a directory entry can be read").path();
        if path.is_dir() {
            if !path.ends_with("target") {
                files_under(&path, extension, found);
            }
        } else if path.extension().is_some_and(|ext| ext == extension) {
            found.push(path);
        }
    }
    found.sort();
}

fn sources() -> Vec<Source> {
    let src = root().join("src");
    let mut paths = Vec::new();
    files_under(&src, "rs", &mut paths);
    assert!(paths.len() > 20, "the sources are found");
    let source = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("a source file is text");
        let inside = path.strip_prefix(&src).expect("the file is in src");
        let inside = inside.to_string_lossy().replace('\\', "/");
        let module =
            inside.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib").replace('/', "::");
        Source { module, text, path: path.clone() }
    };
    paths.into_iter().map(source).collect()
}

fn fail_if_any(rule: &str, violations: &[String]) {
    assert!(violations.is_empty(), "{rule}:\n{}", violations.join("\n"));
}

fn at(source: &Source, line: usize) -> String {
    format!("{}:{line}", source.path.strip_prefix(root()).unwrap_or(&source.path).display())
}

/// Whether `path` is `module` or lies inside it.
fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// The entry of [`LAYERS`] that a module path belongs to.
fn layer_of(path: &str) -> Option<(&'static str, u8)> {
    LAYERS.iter().copied().filter(|(module, _)| is_within(path, module)).max_by_key(|(module, _)| module.len())
}

/// The paths that follow `crate::` in a source file, each with its line number. One level of braces is expanded.
fn crate_paths(source: &Source) -> Vec<(usize, String)> {
    let leading_path =
        |text: &str| text.chars().take_while(|c| c.is_ascii_alphanumeric() || "_:".contains(*c)).collect::<String>();
    let lines: Vec<(usize, &str)> = source.code().collect();
    let mut paths = Vec::new();
    for (index, (number, line)) in lines.iter().enumerate() {
        for rest in line.split("crate::").skip(1) {
            let prefix = leading_path(rest);
            let Some(list) = rest.strip_prefix(&format!("{prefix}{{")) else {
                paths.push((*number, prefix));
                continue;
            };
            let following = lines.iter().skip(index + 1).map(|(_, line)| *line);
            let list: String =
                [list].into_iter().chain(following).flat_map(str::chars).take_while(|c| *c != '}').collect();
            paths.extend(list.split(',').map(|item| (*number, prefix.clone() + &leading_path(item.trim()))));
        }
    }
    paths
}

#[test]
fn imports_point_down() {
    let mut violations = Vec::new();
    for source in sources() {
        let Some((own, own_layer)) = layer_of(&source.module) else { continue };
        let directory = own.split("::").next().unwrap_or_default();
        for (number, path) in crate_paths(&source) {
            let Some((other, layer)) = layer_of(&format!("{directory}::{path}")) else { continue };
            if other != own && layer >= own_layer {
                violations.push(format!(
                    "{}: `{own}` (layer {own_layer}) uses `{other}` (layer {layer})",
                    at(&source, number)
                ));
            }
        }
    }
    fail_if_any("a module may import only from lower layers", &violations);
}

#[test]
fn state_machines_are_deterministic() {
    let is_machine = |source: &Source| is_within(&source.module, "state") || is_within(&source.module, "cluster");
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| is_machine(source) && !source.is_test()) {
        for (number, line) in source.code() {
            let found = FORBIDDEN_IN_STATE.iter().filter(|word| line.contains(*word));
            violations.extend(found.map(|word| format!("{}: `{word}`", at(source, number))));
        }
    }
    fail_if_any("a state machine must not use I/O, clocks, tasks or hash maps", &violations);
}

#[test]
fn async_code_stays_in_its_modules() {
    let has_await = |line: &str| line.split(".await").skip(1).any(|rest| !rest.starts_with(char::is_alphabetic));
    let is_sync = |source: &&Source| SYNC_MODULES.iter().any(|module| is_within(&source.module, module));
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| is_sync(source) && !source.is_test()) {
        let lines = source.code().filter(|(_, line)| line.contains("async ") || has_await(line));
        violations.extend(lines.map(|(number, _)| at(source, number)));
    }
    fail_if_any(&format!("{SYNC_MODULES:?} must contain no async code"), &violations);
}

#[test]
fn replaceable_crates_are_used_in_one_module() {
    let mut violations = Vec::new();
    for source in sources() {
        for (number, line) in source.code() {
            for (name, module) in CONFINED_CRATES {
                if !is_within(&source.module, module) && line.contains(&format!("{name}::")) {
                    violations.push(format!("{}: `{name}` belongs to `{module}`", at(&source, number)));
                }
            }
        }
    }
    fail_if_any("some crates may be used in only one module", &violations);
}

#[test]
fn differences_between_systems_stay_in_the_platform_module() {
    let is_exempt = |source: &Source| {
        source.is_test()
            || is_within(&source.module, "platform")
            || is_within(&source.module, "base::host")
            || OTHER_PLATFORM_MODULES.contains(&&*source.module)
    };
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| !is_exempt(source)) {
        for (number, line) in source.code() {
            let found = PLATFORM_WORDS.iter().filter(|word| line.contains(*word));
            violations.extend(found.map(|word| format!("{}: `{word}`", at(source, number))));
        }
    }
    fail_if_any("code that depends on the operating system belongs in src/platform", &violations);
}

#[test]
fn durable_files_are_accessed_through_the_disk_trait() {
    let is_checked = |source: &&Source| {
        // These do not write the files of a running broker's state.
        let exempt = ["node::backup::access", "node::backup::export", "node::testing", "runtime::history"];
        let is_exempt = source.is_test() || exempt.iter().any(|module| is_within(&source.module, module));
        !is_exempt
            && ["storage::journal", "log", "node", "runtime"].iter().any(|module| is_within(&source.module, module))
    };
    let mut violations = Vec::new();
    for source in sources().iter().filter(is_checked) {
        let lines = source.code().filter(|(_, line)| line.contains("std::fs"));
        violations.extend(lines.map(|(number, _)| at(source, number)));
    }
    fail_if_any("the journal, the log and the runtime must open files through `storage::disk`", &violations);
}

#[test]
fn files_are_small_and_have_a_header() {
    let mut violations = Vec::new();
    for source in sources() {
        let lines = source.text.lines().count();
        if lines > LINES_MAX {
            violations.push(format!("{}: {lines} lines, the limit is {LINES_MAX}", at(&source, 1)));
        }
        if !source.text.starts_with("//!") {
            violations.push(format!("{}: does not begin with //!", at(&source, 1)));
        }
    }
    fail_if_any("each file must be small and start with a header", &violations);
}

#[test]
fn there_are_no_debugging_leftovers() {
    // Debug assertions are off in every profile. A slow assertion depends on `IS_CHECKED_BUILD` instead.
    let words = ["debug_assert", "dbg!(", "todo!(", "unimplemented!(", "FIXME", "XXX:", "#[ignore]"];
    let mut violations = Vec::new();
    let mut paths = Vec::new();
    for dir in ["src", "tests", "benches", "migrations"] {
        files_under(&root().join(dir), "rs", &mut paths);
    }
    for path in paths.iter().filter(|path| !path.ends_with("tidy.rs")) {
        let text = fs::read_to_string(path).expect("a source file is text");
        for (line, number) in text.lines().zip(1..) {
            violations.extend(
                words
                    .iter()
                    .filter(|word| line.contains(*word))
                    .map(|word| format!("{}:{number}: {word}", path.display())),
            );
        }
    }
    fail_if_any("remove these leftovers", &violations);
}

#[test]
fn each_dependency_is_justified() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).expect("Cargo.toml exists");
    let mut violations = Vec::new();
    let mut is_in_table = false;
    for ((previous, line), number) in manifest.lines().zip(manifest.lines().skip(1)).zip(2..) {
        if let Some(table) = line.strip_prefix('[') {
            is_in_table = table == "workspace.dependencies]";
            continue;
        }
        let Some((name, _)) = line.split_once('=') else { continue };
        let name = name.trim();
        if is_in_table && !name.starts_with('#') && !name.starts_with("streamkeeper-") && !previous.starts_with("# ") {
            violations.push(format!("Cargo.toml:{number}: {name}"));
        }
    }
    fail_if_any("each dependency needs a comment line above it that explains its purpose", &violations);
}

/// The files that name the current version, and the text before each mention, with every run of whitespace as one space.
const VERSION_PINS: &[(&str, &str)] = &[
    ("clients/examples/java/pom.xml", MAVEN_PIN),
    ("clients/examples/spring/build.gradle.kts", "libs/streamkeeper-"),
    ("clients/examples/spring/pom-boot3.xml", MAVEN_PIN),
    ("clients/examples/spring/pom.xml", MAVEN_PIN),
    ("clients/java/README.md", MAVEN_PIN),
    ("clients/java/README.md", "libs/streamkeeper-"),
    ("clients/java/pom.xml", MAVEN_PIN),
    ("clients/node/README.md", "Copy `streamkeeper-"),
    ("clients/node/README.md", "streamkeeper-linux-x64-"),
    ("clients/node/package.json", "\"version\": \""),
    ("clients/python/README.md", "streamkeeper=="),
    ("clients/python/pyproject.toml", " version = \""),
    ("examples/word-count/pom.xml", MAVEN_PIN),
];
const MAVEN_PIN: &str = "<artifactId>streamkeeper</artifactId> <version>";

#[test]
fn packages_and_recipes_have_the_crate_version() {
    let version = env!("CARGO_PKG_VERSION");
    let mut violations = Vec::new();
    for (path, prefix) in VERSION_PINS {
        let text = fs::read_to_string(root().join(path)).expect("the file exists");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let pin = format!("{prefix}{version}");
        let current = text.matches(pin.as_str()).count();
        if current == 0 || current != text.matches(*prefix).count() {
            violations.push(format!("{path}: expected {version} after every {prefix:?}"));
        }
    }
    let changelog = fs::read_to_string(root().join("CHANGELOG.md")).expect("the file exists");
    if !changelog.contains(&format!("\n## {version}\n")) {
        violations.push(format!("CHANGELOG.md: no section for {version}"));
    }
    fail_if_any("packages and recipes must have the version of the crate", &violations);
}

#[test]
fn install_commands_need_no_tag() {
    let readmes = ["go", "java", "node", "python"].map(|language| format!("clients/{language}/README.md"));
    let mut violations = Vec::new();
    for path in readmes.iter().map(String::as_str).chain(["docs/install.md"]) {
        let text = fs::read_to_string(root().join(path)).expect("the page exists");
        let commands: Vec<_> = text.lines().zip(1..).filter(|(line, _)| line.contains("_REPOSITORY")).collect();
        assert!(!commands.is_empty(), "{path} installs from a git URL");
        let tagged = commands.iter().filter(|(line, _)| ["--tag", "--branch", "@v"].iter().any(|to| line.contains(to)));
        violations.extend(tagged.map(|(_, number)| format!("{path}:{number}")));
    }
    fail_if_any("an install command must work on a clone without tags", &violations);
}

#[test]
fn tests_named_in_the_docs_exist() {
    let page = fs::read_to_string(root().join("tests/integration/crash/README.md")).expect("the page exists");
    let is_name = |word: &&str| {
        word.matches('_').count() > 2 && word.chars().all(|c| c == '_' || c.is_ascii_lowercase() || c.is_ascii_digit())
    };
    let named: Vec<&str> = page.split('`').skip(1).step_by(2).filter(is_name).collect();
    let mut paths = Vec::new();
    for dir in ["src", "tests"] {
        files_under(&root().join(dir), "rs", &mut paths);
    }
    let texts: Vec<String> = paths.iter().map(|path| fs::read_to_string(path).expect("a source is text")).collect();
    let is_missing = |name: &&&str| !texts.iter().any(|text| text.contains(&format!("fn {name}(")));
    let violations: Vec<String> = named.iter().filter(is_missing).map(ToString::to_string).collect();
    fail_if_any("tests/integration/crash/README.md names tests that do not exist", &violations);
    assert!(named.len() > 20, "the tests are found");
}

/// The number of APIs that a Kafka 4.4.0 broker advertises.
const KAFKA_APIS: usize = 77;

#[test]
fn each_kafka_api_is_served_or_has_a_documented_reason() {
    let text = fs::read_to_string(root().join("docs/apis.md")).expect("the page exists");
    let mut listed = BTreeMap::new();
    for row in text.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| Key")) {
        let cells: Vec<&str> = row.trim_matches('|').split(" | ").map(str::trim).collect();
        let [key, name, versions, status] = cells[..] else { panic!("not four cells: {row}") };
        let key: i16 = key.parse().expect("a key is a number");
        assert!(status == "served" || status.contains(": "), "no reason: {row}");
        let offered = (!status.starts_with("not served")).then(|| format!("{name} {versions}"));
        assert!(listed.insert(key, offered).is_none(), "duplicate: {row}");
    }
    assert_eq!(listed.len(), KAFKA_APIS);
    listed.retain(|_, offered| offered.is_some());
    let offered = ApiKey::ALL.iter().filter(|api| !api.is_unstable()).map(|api| {
        let (min, max) = api.advertised();
        (api.code(), Some(format!("{} {min}–{max}", api.name())))
    });
    assert_eq!(listed, offered.collect(), "docs/apis.md and src/protocol/apis/mod.rs");
}

#[path = "support/settings_page.rs"]
mod settings_page;

#[test]
fn manual_has_the_table_of_memory_shares() {
    let (page, table) = (include_str!("../docs/limits.md"), streamkeeper_base::memory::Share::table());
    let (before, rest) = page.split_once("| Use | Share |").expect("the page has the table");
    let (_, after) = rest.split_once("\n\n").expect("text follows the table");
    expect_test::expect_file!["../docs/limits.md"].assert_eq(&format!("{before}{table}\n{after}"));
}

#[test]
fn settings_page_matches_the_config_tables() {
    expect_test::expect_file!["../docs/settings.md"].assert_eq(&settings_page::render());
}

/// Whether `text` defines a test with this name.
fn defines_test(text: &str, name: &str) -> bool {
    text.split(&format!("fn {name}(")).next().is_some_and(|before| {
        let attribute = before.lines().rfind(|line| !matches!(line.trim(), "" | "async"));
        before.len() < text.len() && attribute.is_some_and(|line| line.contains("test"))
    })
}

#[test]
fn each_setting_has_a_test_of_its_effect_or_is_documented_to_have_none() {
    let list = fs::read_to_string(root().join("tests/support/setting_tests.txt")).expect("the list exists");
    let mut tests = BTreeMap::new();
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let [scope, name, path, test] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("not four words: {line}")
        };
        assert!(tests.insert((scope, name), (path, test)).is_none(), "duplicate: {line}");
    }
    let tables = [("broker", BROKER_KEYS), ("broker", SECURITY_KEYS), ("topic", TOPIC_KEYS), ("group", GROUP_KEYS)];
    let has_effect = |key: &&Key| !key.doc.trim_start().starts_with("Accepted, no effect");
    let mut violations = Vec::new();
    for (scope, keys) in tables {
        for key in keys.iter().filter(has_effect) {
            let Some((path, test)) = tests.remove(&(scope, key.name)) else {
                violations.push(format!("{scope} {}: no test is listed", key.name));
                continue;
            };
            let source = fs::read_to_string(root().join(path)).unwrap_or_default();
            // `assert_effect` takes the name of a topic or group setting, and also tries its broker default.
            let overrides = TOPIC_KEYS.iter().chain(GROUP_KEYS).filter(|other| other.synonym == Some(key.name));
            let mut names = overrides.map(|other| other.name).chain([key.name]);
            if !defines_test(&source, test) {
                violations.push(format!("{scope} {}: {path} has no test {test}", key.name));
            } else if !names.any(|name| source.contains(name) || source.contains(&name.replace('.', "_"))) {
                violations.push(format!("{scope} {}: {path} does not mention the setting", key.name));
            }
        }
    }
    violations.extend(tests.keys().map(|(scope, name)| format!("{scope} {name}: not a setting with an effect")));
    fail_if_any("tests/support/setting_tests.txt must name a test for each setting that has an effect", &violations);
}

#[test]
fn property_tests_have_a_fixed_seed() {
    let mut violations = Vec::new();
    for source in sources() {
        let lines: Vec<&str> = source.text.lines().collect();
        for (pair, number) in lines.windows(2).zip(1..) {
            if matches!(pair, [first, next] if first.ends_with("proptest! {") && !next.contains("::seeded!(")) {
                violations.push(at(&source, number));
            }
        }
    }
    fail_if_any("each proptest! block starts with #![proptest_config(streamkeeper_base::seeded!(CASES))]", &violations);
}
