//! The declarations of `streamkeeper produce` and `kafka-console-producer`.

use super::schema_options::check_key_schema;
use crate::ToolError;
use crate::common_options::{
    ADDRESS, CLIENT_PROPERTIES, DEPRECATED_ALIAS, HELP_AND_VERSION, JSON, KEY_SEPARATOR, PARTITION, PROPERTY, REGISTRY,
    SCHEMA_REGISTRY, TIMEOUT, TOPIC,
};
use crate::operands::topic_operands;
use crate::options::Options;
use crate::rules::Rule::{self, Check, Conflicts, Required, Requires};
use crate::rules::reject_if;
use crate::spec::{CommandSpec, Name, options, script, tool};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Write each line of stdin as a record to a topic in any Kafka cluster.
Exits with code 0 only if every record was acknowledged.",
    sections: &[
        ("Input", &[INPUT]),
        ("Schemas", &[REGISTRY, SCHEMAS]),
        ("Producer options", &[PRODUCER]),
        ("Connection", &[ADDRESS, CLIENT_PROPERTIES, HELP_AND_VERSION]),
    ],
    rules: RULES,
    examples: &[
        ("Write one record", "orders <<< hello"),
        ("Write a record with a key and a header", "orders --key 42 --header source=cli <<< hello"),
        ("Write key:value lines from a file", "orders --key-separator : < orders.txt"),
        ("Restore records saved with consume --json", "--json < backup.jsonl"),
        ("Encode JSON lines with the schema of orders-value", "orders --schema-registry localhost:8081 < orders.jsonl"),
    ],
    read_operands: topic_operands,
    client_id: "streamkeeper-produce",
    operands: "<TOPIC>",
    main_options: &[KEY, KEY_SEPARATOR, HEADER, JSON, PARTITION, SCHEMA_REGISTRY],
    ..tool("produce", "Write each line of stdin as a record", super::run)
};

options! {
    INPUT {
        /// The topic to write to, instead of the TOPIC argument.
        TOPIC: One("topic");
        /// Use this key for every record.
        KEY = "key" 'k': One("text");
        /// Split each line into key and value at this separator. Use \t for a tab.
        KEY_SEPARATOR: One("text");
        /// Add a header to every record. Also accepts name:value, or just a name for a null value. May be repeated.
        HEADER = "header" 'H': Repeated("name=value");
        /// Write empty values as null (tombstones), which delete their keys from a compacted topic.
        TOMBSTONE = "tombstone" 'Z': Flag;
        /// Parse each line as a JSON record, as printed by consume --json: {"key": …, "value": …}. If no topic is
        /// given, each record's own topic is used. A missing topic is created like the source of its first record.
        JSON: Flag;
    }
    SCHEMAS {
        /// The subject of the values' schema (default: TOPIC-value).
        VALUE_SUBJECT = "value-subject": One("subject");
        /// The subject's version: a number or latest (default).
        VALUE_VERSION = "value-version": One("version");
        /// The id of the values' schema, instead of a subject.
        VALUE_SCHEMA_ID = "value-schema-id": One("id");
        /// The Protobuf message of values (default: the schema's first).
        VALUE_MESSAGE = "value-message": One("name");
        /// Write values unchanged, and encode only keys.
        PLAIN_VALUE = "plain-value": Flag;
        /// The subject of the keys' schema (default: TOPIC-key if it exists, and otherwise none).
        KEY_SUBJECT = "key-subject": One("subject");
        /// Like --value-version, for keys.
        KEY_VERSION = "key-version": One("version");
        /// Like --value-schema-id, for keys.
        KEY_SCHEMA_ID = "key-schema-id": One("id");
        /// Like --value-message, for keys.
        KEY_MESSAGE = "key-message": One("name");
        /// Write keys unchanged, even if TOPIC-key exists.
        PLAIN_KEY = "plain-key": Flag;
    }
    PRODUCER {
        /// Write to this partition (default: the partition in the JSON record, or chosen by key).
        PARTITION: One("number");
        /// With --json, partition by key and ignore the partition in each record.
        BY_KEY = "by-key": Flag;
        /// With --json, keep each record's partition even if the target has another partition count.
        KEEP_PARTITIONS = "keep-partitions": Flag;
        /// With --json, also write records that the topic's retention would delete at once.
        IGNORE_RETENTION = "ignore-retention": Flag;
        /// Compress batches with gzip, snappy, lz4 or zstd.
        CODEC = "codec" 'z': One("name");
        /// Timeout for each batch, such as 500ms or 2m. It includes retries. A number without a unit is in milliseconds
        /// [default: 30s].
        TIMEOUT: Millis;
    }
}

const RULES: &[Rule] = &[
    Conflicts(KEY_SEPARATOR, &[JSON]),
    Conflicts(KEY, &[JSON, KEY_SEPARATOR]),
    Conflicts(BY_KEY, &[PARTITION]),
    Conflicts(KEEP_PARTITIONS, &[BY_KEY, PARTITION]),
    Requires(KEEP_PARTITIONS, &[JSON], "--keep-partitions requires --json"),
    Requires(IGNORE_RETENTION, &[JSON], "--ignore-retention requires --json"),
    Required(&[TOPIC, JSON], "Missing topic. Example: streamkeeper produce orders"),
    Check(single_topic),
    Requires(PLAIN_KEY, KEYS, "--plain-key requires keys: use --key, --key-separator or --json"),
    Requires(KEY_SCHEMA_ID, KEYS, "--key-schema-id requires keys: use --key, --key-separator or --json"),
    Requires(KEY_SUBJECT, KEYS, "--key-subject requires keys: use --key, --key-separator or --json"),
    Requires(KEY_VERSION, KEYS, "--key-version requires keys: use --key, --key-separator or --json"),
    Requires(KEY_MESSAGE, KEYS, "--key-message requires keys: use --key, --key-separator or --json"),
    Conflicts(PLAIN_KEY, &[KEY_SCHEMA_ID, KEY_SUBJECT, KEY_VERSION, KEY_MESSAGE]),
    Conflicts(KEY_SCHEMA_ID, &[KEY_SUBJECT, KEY_VERSION]),
    Check(check_key_schema),
    Conflicts(PLAIN_VALUE, &[VALUE_SCHEMA_ID, VALUE_SUBJECT, VALUE_VERSION, VALUE_MESSAGE]),
    Conflicts(VALUE_SCHEMA_ID, &[VALUE_SUBJECT, VALUE_VERSION]),
];
/// The options that give records a key.
const KEYS: &[Name] = &[KEY, KEY_SEPARATOR, JSON];

fn single_topic(options: &Options) -> Result<(), ToolError> {
    reject_if(
        options.values(TOPIC).len() > 1,
        "Only one topic is allowed; records are read from stdin, as in: echo hello | streamkeeper produce orders",
    )
}

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "Write each line of stdin as a record. Exits with code 0 only if every record was acknowledged.",
    sections: &[
        ("Input", &[CONSOLE_INPUT]),
        ("Producer options", &[CONSOLE_PRODUCER]),
        ("Connection", &[ADDRESS, CLIENT_PROPERTIES, DEPRECATED, HELP_AND_VERSION]),
    ],
    rules: &[Required(&[TOPIC], "Missing required argument \"[topic]\"")],
    examples: &[
        ("Write the lines of a file", "--topic orders < orders.txt"),
        ("Write key:value lines", "--topic orders --reader-property parse.key=true --reader-property key.separator=:"),
    ],
    client_id: "console-producer",
    ..script("kafka-console-producer", super::run)
};

const NO_EFFECT: &str = "Accepted, no effect: records are sent in large batches, and every batch must be acknowledged.";

options! {
    CONSOLE_INPUT {
        /// The topic name.
        TOPIC: One("topic");
        /// Set a line reader property: parse.key, key.separator (default: tab), parse.headers, headers.delimiter
        /// (default: tab), headers.separator (default: comma), headers.key.separator (default: colon), null.marker or
        /// ignore.error. To encode JSON, set schema.registry.url, and optionally value.schema, value.schema.file or
        /// value.schema.id. May be repeated.
        READER_PROPERTY = "reader-property": Repeated("name=value");
        /// Read line reader properties from this file.
        READER_CONFIG = "reader-config": One("file");
        PROPERTY: Repeated("name=value").help(DEPRECATED_ALIAS);
        /// Encode JSON with a schema: AvroMessageReader, ProtobufMessageReader or JsonSchemaMessageReader.
        LINE_READER = "line-reader": One("class");
    }
    CONSOLE_PRODUCER {
        /// Compression codec: none, gzip, snappy, lz4 or zstd. Without a value, gzip is used.
        COMPRESSION_CODEC = "compression-codec": Optional("name");
        /// Required acknowledgements: all or 1 (treated as all).
        REQUEST_REQUIRED_ACKS = "request-required-acks": One("acks");
        /// Timeout for each batch, including retries (default: 30000).
        MAX_BLOCK_MS = "max-block-ms": Millis;
        SYNC = "sync": Flag.help(NO_EFFECT);
        BATCH_SIZE = "batch-size": One("bytes").help(NO_EFFECT);
        TIMEOUT: Millis.help(NO_EFFECT);
        MAX_MEMORY_BYTES = "max-memory-bytes": One("bytes").help(NO_EFFECT);
        MAX_PARTITION_MEMORY_BYTES = "max-partition-memory-bytes": One("bytes").help(NO_EFFECT);
        /// Accepted, no effect: a batch is retried until the timeout.
        MESSAGE_SEND_MAX_RETRIES = "message-send-max-retries": One("count");
        /// How often to check for new partitions.
        METADATA_EXPIRY_MS = "metadata-expiry-ms": Millis;
        /// Timeout for a single request.
        REQUEST_TIMEOUT_MS = "request-timeout-ms": Millis;
        /// Delay before the first retry.
        RETRY_BACKOFF_MS = "retry-backoff-ms": Millis;
        SOCKET_BUFFER_SIZE = "socket-buffer-size": One("bytes").help(NO_EFFECT);
    }
    DEPRECATED {
        PRODUCER_CONFIG = "producer.config": One("file").help(DEPRECATED_ALIAS);
        PRODUCER_PROPERTY = "producer-property": Repeated("name=value").help(DEPRECATED_ALIAS);
    }
}
