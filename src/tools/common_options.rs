//! The options that several tools share.

use crate::spec::{Name, Section, options};

// Each command describes these options in its own words.
pub(crate) const LIST: Name = Name::new("list").short('l');
pub(crate) const DESCRIBE: Name = Name::new("describe");
pub(crate) const CREATE: Name = Name::new("create");
pub(crate) const ALTER: Name = Name::new("alter");
pub(crate) const DELETE: Name = Name::new("delete");
pub(crate) const GROUP: Name = Name::new("group").short('g');
pub(crate) const TOPIC: Name = Name::new("topic").short('t');
pub(crate) const PARTITION: Name = Name::new("partition").short('p');
pub(crate) const PARTITIONS: Name = Name::new("partitions").short('p');
pub(crate) const JSON: Name = Name::new("json").short('j');
pub(crate) const KEY_SEPARATOR: Name = Name::new("key-separator").short('K');
pub(crate) const PROPERTY: Name = Name::new("property");

pub(crate) const ACTIONS_TITLE: &str = "Actions (choose one)";
pub(crate) const DEPRECATED_ALIAS: &str = "Deprecated alias for the corresponding option above.";

/// The section that most commands have.
pub(crate) const CONNECTION: Section = ("Connection and output", &[ADDRESS, TIMEOUT_AND_OUTPUT, HELP_AND_VERSION]);

options! {
    pub(crate) ADDRESS {
        /// Comma-separated list of brokers to connect to.
        BOOTSTRAP_SERVER = "bootstrap-server": One("host:port")
            .natively("The broker to connect to. Accepts a comma-separated list [default: 127.0.0.1:9092].");
        /// Read client properties from this file.
        COMMAND_CONFIG = "command-config": One("file");
    }
    TIMEOUT_AND_OUTPUT {
        /// Timeout for each operation, including retries (default: 30000).
        TIMEOUT = "timeout": Millis.natively(
            "Timeout for each operation, such as 500ms or 2m. It includes retries. A number without a unit is in \
             milliseconds [default: 30s]."
        );
        /// Output format: text (default) or json.
        OUTPUT = "output": OutputFormat;
    }
    pub(crate) CLIENT_PROPERTIES {
        /// Set a client property. May be repeated.
        COMMAND_PROPERTY = "command-property" 'X': Repeated("name=value");
    }
    pub(crate) HELP_AND_VERSION {
        /// Print help.
        HELP = "help": Flag;
        /// Print the version.
        VERSION = "version": Flag;
    }
    pub(crate) REGISTRY {
        /// Convert between JSON and Avro, Protobuf or JSON Schema records with the schemas in this Confluent-compatible
        /// registry. Accepts a comma-separated list.
        SCHEMA_REGISTRY = "schema-registry": One("url");
    }
    pub(crate) NO_CONTROLLER {
        BOOTSTRAP_CONTROLLER = "bootstrap-controller":
            Unsupported("connecting to a controller is not implemented; use --bootstrap-server");
    }
}
