//! The declarations of `streamkeeper consume` and `kafka-console-consumer`.

use super::usage::console_group;
use crate::ToolError;
use crate::common_options::{
    ADDRESS, CLIENT_PROPERTIES, DEPRECATED_ALIAS, GROUP, HELP_AND_VERSION, JSON, KEY_SEPARATOR, OUTPUT, PARTITION,
    PROPERTY, REGISTRY, SCHEMA_REGISTRY, TIMEOUT, TOPIC,
};
use crate::operands::topic_operands;
use crate::options::Options;
use crate::rules::Rule::{self, Check, Conflicts, ExactlyOne, Excludes, Required, Requires, When};
use crate::rules::reject_if;
use crate::spec::{CommandSpec, options, script, tool};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Print records from topics in any Kafka cluster, one per line.
Exits after reading the existing records, unless --follow is given.",
    sections: &[
        ("Record selection", &[SELECTION]),
        ("Output", &[FORMAT, REGISTRY, ERRORS]),
        ("Connection", &[ADDRESS, CLIENT_PROPERTIES, HELP_AND_VERSION]),
    ],
    rules: RULES,
    examples: &[
        ("Print the last ten records", "orders --last 10"),
        ("Continue where a group left off, and commit the progress", "orders --group billing"),
        ("Wait for three records, with a timeout of ten seconds", "orders --follow --max-messages 3 --timeout 10s"),
        ("Save a topic to a file", "orders --json > orders.jsonl"),
        ("Print Avro, Protobuf or JSON Schema records as JSON", "orders --schema-registry localhost:8081"),
    ],
    read_operands: topic_operands,
    client_id: "streamkeeper-consume",
    operands: "<TOPIC>...",
    main_options: &[GROUP, FROM, LAST, FOLLOW, MAX_MESSAGES, PARTITION, KEY_SEPARATOR, SCHEMA_REGISTRY],
    ..tool("consume", "Print records, one per line", super::run)
};

options! {
    SELECTION {
        /// A topic to read, instead of the TOPIC argument. May be repeated.
        TOPIC: Repeated("topic");
        /// Read only this partition.
        PARTITION: One("number");
        /// Where to start: beginning (default), end, an offset, a time such as 2026-01-31T12:00:00Z, or an age such as
        /// 30m or 2d.
        FROM = "from": One("position");
        /// Same as --from beginning.
        FROM_BEGINNING = "from-beginning": Flag;
        /// Read this many of the newest records across all partitions.
        LAST = "last": One("count");
        /// Keep waiting for new records until interrupted with Ctrl-C.
        FOLLOW = "follow": Flag;
        /// Exit after this many records (-1 for no limit).
        MAX_MESSAGES = "max-messages" 'n': One("count");
        /// Exit if no record arrives for this long, such as 10s. The exit code is 1 if expected records are missing. It
        /// also limits each operation, but to no less than 3s. A number without a unit is in milliseconds [default: 10s
        /// with --group and without --follow].
        TIMEOUT: Millis;
        /// Like --timeout, but does not limit the operations.
        TIMEOUT_MS = "timeout-ms": Millis;
        /// read_committed (default), or read_uncommitted to include aborted and open transactions.
        ISOLATION_LEVEL = "isolation-level": One("level");
        /// Join this consumer group, resume from its committed offsets and commit the printed records. --from applies
        /// only to partitions without a committed offset.
        GROUP: One("id");
    }
    FORMAT {
        /// Output format: text (default) or json. JSON has one object with all fields per line, as accepted by produce
        /// --json.
        OUTPUT: OutputFormat;
        /// Same as --output json.
        JSON: Flag;
        /// Also print keys, followed by this separator. Use \t for a tab.
        KEY_SEPARATOR: One("text");
        /// Decode values as this type, such as long, integer, double, bytes (escaped) or schema. With
        /// --schema-registry, the default is to decode the values that name a schema.
        VALUE_AS = "value-as": One("type");
        /// Decode keys as this type (see --value-as).
        KEY_AS = "key-as": One("type");
    }
    ERRORS {
        /// Skip records that cannot be formatted instead of exiting.
        SKIP_MESSAGE_ON_ERROR = "skip-message-on-error": Flag;
    }
}

const RULES: &[Rule] = &[
    Required(&[TOPIC], "Missing topic. Example: streamkeeper consume orders"),
    Conflicts(FROM, &[LAST]),
    Conflicts(FROM_BEGINNING, &[FROM, LAST]),
    Conflicts(GROUP, &[PARTITION, LAST]),
    Conflicts(JSON, &[KEY_SEPARATOR]),
    When(
        JSON,
        &[Check(|options| reject_if(options.value(OUTPUT) == Some("text"), "--json conflicts with --output text"))],
    ),
];

pub(crate) const KAFKA: CommandSpec = CommandSpec {
    about: "Print records as they arrive, one per line.",
    sections: &[
        ("Record selection", &[CONSOLE_SELECTION]),
        ("Output", &[CONSOLE_FORMAT, ERRORS]),
        ("Connection", &[ADDRESS, CLIENT_PROPERTIES, DEPRECATED, HELP_AND_VERSION]),
    ],
    rules: CONSOLE_RULES,
    examples: &[
        ("Print all records with their keys", "--topic orders --from-beginning --formatter-property print.key=true"),
        ("Consume in a group", "--topic orders --group billing"),
    ],
    client_id: "console-consumer",
    ..script("kafka-console-consumer", super::run)
};

options! {
    CONSOLE_SELECTION {
        /// The topic name.
        TOPIC: One("topic");
        /// Read all topics that match this regex, instead of --topic.
        INCLUDE = "include": One("pattern");
        /// Read only this partition.
        PARTITION: One("number");
        /// With --partition, the offset to start at: a number, earliest or latest.
        OFFSET = "offset": One("offset");
        /// Start at the earliest record instead of the end of the log.
        FROM_BEGINNING: Flag;
        /// Exit after this many records (-1 for no limit).
        MAX_MESSAGES: One("count");
        /// Exit if no record arrives for this long.
        TIMEOUT_MS: Millis;
        /// read_uncommitted (default), or read_committed to skip aborted transactions.
        ISOLATION_LEVEL: One("level");
        /// Join this consumer group and resume from its committed offsets.
        GROUP: One("id");
    }
    CONSOLE_FORMAT {
        /// Set a formatter property: print.timestamp, print.partition, print.offset, print.epoch, print.headers,
        /// print.key, print.value (each true or false), key.separator, line.separator, headers.separator, null.literal,
        /// key.deserializer, value.deserializer, header.deserializer, schema.registry.url, print.schema.ids or
        /// schema.id.separator. May be repeated.
        FORMATTER_PROPERTY = "formatter-property": Repeated("name=value");
        /// Read formatter properties from this file.
        FORMATTER_CONFIG = "formatter-config": One("file");
        PROPERTY: Repeated("name=value").help(DEPRECATED_ALIAS);
        /// Deserializer for keys: one of Kafka's built-in classes, such as LongDeserializer.
        KEY_DESERIALIZER = "key-deserializer": One("class");
        /// Deserializer for values (see --key-deserializer).
        VALUE_DESERIALIZER = "value-deserializer": One("class");
        /// Message formatter: DefaultMessageFormatter, NoOpMessageFormatter, AvroMessageFormatter,
        /// ProtobufMessageFormatter or JsonSchemaMessageFormatter.
        FORMATTER = "formatter": One("class");
        ENABLE_SYSTEST_EVENTS = "enable-systest-events": Unsupported("it is only used by Kafka's system tests");
    }
    DEPRECATED {
        CONSUMER_CONFIG = "consumer.config": One("file").help(DEPRECATED_ALIAS);
        CONSUMER_PROPERTY = "consumer-property": Repeated("name=value").help(DEPRECATED_ALIAS);
    }
}

const CONSOLE_RULES: &[Rule] = &[
    Check(|options| options.client().map(drop)),
    ExactlyOne(&[TOPIC, INCLUDE], "Exactly one of the following arguments is required: [topic], [include]"),
    Check(|options| options.number::<i32>(PARTITION).map(drop)),
    Check(|options| console_group(options).map(drop)),
    Requires(PARTITION, &[TOPIC], "The topic is required when partition is specified."),
    When(PARTITION, &[Check(no_group)]),
    Requires(OFFSET, &[PARTITION], "The partition is required when offset is specified."),
    Excludes(OFFSET, &[FROM_BEGINNING], "Options from-beginning and offset cannot be specified together."),
];

/// Rejects `--group` and the property `group.id`.
fn no_group(options: &Options) -> Result<(), ToolError> {
    reject_if(console_group(options)?.is_some(), "Options group and partition cannot be specified together.")
}
