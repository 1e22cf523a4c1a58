//! A server with TLS and all SASL mechanisms. The script `secrets` generates its keys and certificates.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::tools::require;
use super::{Process, http};

/// The password of the user `ann`.
pub const PASSWORD: &str = "s3crët=,:x";

const SETTINGS: &str = "\
listeners=SASL_SSL://127.0.0.1:0,SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0
ssl.keystore.location=server.pem
ssl.truststore.location=ca.crt
ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER
sasl.jaas.config=PlainLoginModule required user_ann='PASSWORD' user_bob='other';
create.users=ann:PASSWORD
sasl.oauthbearer.jwks.endpoint.url=file:jwks.json
sasl.oauthbearer.expected.issuer=shop
sasl.oauthbearer.expected.audience=kafka
connection.failed.authentication.delay.ms=1
http.listen=127.0.0.1:0
";

/// A temporary directory with the generated secrets. It is the working directory of all commands.
pub struct SecretsDir(TempDir);

impl SecretsDir {
    pub fn new() -> Self {
        require(&["openssl"]);
        let dir = Self(tempfile::tempdir().expect("a temporary directory"));
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/secrets");
        dir.run(Command::new(script).arg(".")).expect("the certificates are generated");
        dir
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path().join(name), text).expect("a file can be written");
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(name)).expect("a file can be read")
    }

    /// Runs a command. Returns its stdout on success, and its stdout and stderr on failure.
    pub fn run(&self, command: &mut Command) -> Result<String, String> {
        let output = command.current_dir(self.path()).output().expect("the binary starts");
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        if output.status.success() { Ok(stdout.into_owned()) } else { Err(format!("{stdout}{stderr}")) }
    }

    pub fn shell(&self, script: &str) {
        self.run(Command::new("sh").args(["-ec", script]).env("LC_ALL", "C.UTF-8")).expect(script);
    }

    /// A `streamkeeper` command with these space-separated arguments.
    pub fn cli(&self, arguments: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(arguments.split(' ')).current_dir(self.path());
        command
    }

    /// The `serve` command, with `extra_settings` appended to the properties file.
    pub fn serve(&self, extra_settings: &str) -> Command {
        // Tests read the metrics without credentials, unless they are about the HTTP settings.
        let is_about_http = extra_settings.contains("http.");
        let anonymous = if is_about_http { "" } else { "http.anonymous.enable=true\n" };
        self.write("server.properties", &(SETTINGS.replace("PASSWORD", PASSWORD) + anonymous + extra_settings));
        self.cli("serve --dev --config server.properties --topic orders")
    }

    /// Starts the server with its log in the file `log`.
    pub fn start(&self, extra_settings: &str) -> Process {
        let log = fs::File::create(self.path().join("log")).expect("a file can be created");
        Process::spawn(self.serve(extra_settings).stderr(log))
    }
}

impl Process {
    /// The address of one of the listeners in `SETTINGS`.
    pub fn listener(&self, name: &str) -> &str {
        let index = ["SASL_SSL", "SSL", "SASL_PLAINTEXT", "PLAINTEXT"].iter().position(|listener| *listener == name);
        self.ready["listeners"][index.expect("a known listener")].as_str().expect("the listener is open")
    }

    /// The number of authentications with this mechanism and result (`ok`, `renewed` or `failed`).
    pub fn authentications(&self, mechanism: &str, result: &str) -> u64 {
        let (_, metrics) = http::get(self.http(), "/metrics").expect("metrics are served");
        let name = format!("streamkeeper_logins_total{{mechanism=\"{mechanism}\",result=\"{result}\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).unwrap_or(0)
    }
}
