//! Builds the client programs and installs their dependencies, once per test process: Java classes and jars, Python
//! virtual environments, the Go binary and Node.js packages.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::support::tools::require;

/// Returns the command for a Java test program, with version `client` of the Kafka client on the class path.
pub fn java(client: &str, main_class: &str) -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    let module = source_dir("java");
    IS_BUILT.get_or_init(|| package(&module));
    let target = module.join("target");
    let client = target.join(format!("client-{client}"));
    assert!(client.is_dir(), "the pom copies the client to {}", client.display());
    let class_path =
        format!("{}:{}/*:{}/*", target.join("classes").display(), client.display(), target.join("lib").display());
    jvm(&class_path, main_class)
}

/// Returns the command for the Streams application with Avro records, which has its own Maven project.
pub fn avro_streams() -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    let module = source_dir("avro-streams");
    IS_BUILT.get_or_init(|| package(&module));
    let mut java = jvm(&format!("{0}/target/classes:{0}/target/lib/*", module.display()), "streamkeeper.AvroTotals");
    java.env("JDK_JAVA_OPTIONS", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
    java
}

fn package(module: &Path) {
    set_up(&["java", "mvn"], || run(Command::new("mvn").args(["-q", "-B", "package"]).current_dir(module)));
}

fn jvm(class_path: &str, main_class: &str) -> Command {
    let mut java = Command::new("java");
    // JVMs that start together can lock each other's performance data file, and then print a warning to stdout.
    java.arg("-XX:-UsePerfData");
    // The programs run for only seconds, so tune the JVM for startup time.
    java.args(["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", class_path, main_class]);
    java
}

/// Returns the command for a Python test program, with the pinned client packages.
pub fn python(program: &str) -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    python_in_venv("python", &IS_BUILT, program)
}

/// Makes a `python` command run pytest with this checkout's plugin.
pub fn add_pytest(python: &mut Command) -> &mut Command {
    // `pip install` leaves metadata beside the sources, whose entry point would load the plugin a second time.
    python.args(["-m", "pytest", "-p", "no:streamkeeper", "-p", "streamkeeper.pytest_plugin"]);
    python.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python/src"))
}

/// Returns the command for a Python stream processing application, which has its own pinned packages.
pub fn python_stream_app(program: &str) -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    python_in_venv("services", &IS_BUILT, program)
}

/// Returns the command for a Python program in `dir`. Each directory has its own virtual environment.
fn python_in_venv(dir: &str, is_built: &OnceLock<()>, program: &str) -> Command {
    let module = source_dir(dir);
    let environment = target_dir().join(dir);
    let build = || {
        if !environment.join("bin/python").exists() {
            run(Command::new("python3").args(["-m", "venv"]).arg(&environment));
        }
        let requirements = module.join("requirements.txt");
        let python = environment.join("bin/python");
        run(Command::new(python).args(["-m", "pip", "install", "-q", "-r"]).arg(requirements));
    };
    is_built.get_or_init(|| set_up(&["python3"], build));
    let mut python = Command::new(environment.join("bin/python"));
    python.arg("-B").arg(module.join(program));
    python
}

/// Returns the command for the Go test program, which uses franz-go.
pub fn go() -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    let program = target_dir().join("franz-go");
    let build =
        || run(Command::new("go").args(["build", "-buildvcs=false", "-o"]).arg(&program).current_dir(source_dir("go")));
    IS_BUILT.get_or_init(|| set_up(&["go"], build));
    Command::new(program)
}

/// Returns the command for the chaos tests' application with one of the Go clients.
pub fn go_processor(client: &str) -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    let program = target_dir().join("go-processor");
    let package = source_dir("go").join("processor");
    let build = || run(Command::new("go").args(["build", "-buildvcs=false", "-o"]).arg(&program).current_dir(package));
    IS_BUILT.get_or_init(|| set_up(&["go"], build));
    let mut processor = Command::new(program);
    processor.arg(client);
    processor
}

/// Returns the command for a Node.js test program, with the pinned packages.
pub fn node(program: &str) -> Command {
    static IS_BUILT: OnceLock<()> = OnceLock::new();
    let module = source_dir("node");
    let install = ["install", "--no-package-lock", "--no-audit", "--no-fund"];
    let build = || run(Command::new("npm").args(install).current_dir(&module));
    IS_BUILT.get_or_init(|| set_up(&["node", "npm"], build));
    let mut node = Command::new("node");
    node.arg(module.join(program));
    node
}

/// Returns the command that runs a broker of this Apache Kafka version.
pub fn kafka(version: &str) -> Command {
    let mut start = Command::new(source_dir("kafka").join("start"));
    start.arg(version).env("KAFKA_JARS", target_dir());
    set_up(&["java", "mvn"], || ());
    start
}

fn source_dir(language: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop").join(language)
}

/// The directory for the build output of the interop tests.
fn target_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("interop")
}

/// Checks that `tools` are installed, then runs `build`. A file lock keeps test processes from writing to the same
/// directories at once.
fn set_up(tools: &[&str], build: impl FnOnce()) {
    require(tools);
    fs::create_dir_all(target_dir()).expect("the target directory is created");
    let lock = File::create(target_dir().join("lock")).expect("the lock file is created");
    lock.lock().expect("the lock is acquired");
    build();
}

/// Runs a setup step, and shows its output only if it fails.
fn run(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?} failed to start: {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed: {}\n{stdout}{stderr}", output.status);
}
