//! Classifies Kafka client properties by whether the tools apply, ignore or reject them.

/// The Kafka client that a tool corresponds to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    Admin,
    Consumer,
    Producer,
}

/// How a tool treats a property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    Applied,
    /// The property cannot change the result: it is a tuning knob, belongs to another kind of client, or matches the
    /// tool's behaviour.
    Irrelevant,
    /// The tool warns and continues.
    Ignored(&'static str),
    Rejected(&'static str),
    Unknown,
}

const NO_JVM: &str = "Java classes cannot be loaded";

/// Classifies a property for one kind of client.
pub(super) fn classify(key: &str, value: &str, kind: ClientKind) -> Support {
    let specific = match kind {
        ClientKind::Admin => None,
        ClientKind::Consumer => consumer(key, value),
        ClientKind::Producer => producer(key, value),
    };
    let other_client_property = || consumer(key, value).or_else(|| producer(key, value)).map(|_| Support::Irrelevant);
    specific
        .or_else(|| common(key, value))
        .or_else(|| security(key, value))
        .or_else(other_client_property)
        .unwrap_or(Support::Unknown)
}

/// Returns `Irrelevant` if the value is empty or listed in `equivalent`. Any other value yields `otherwise`. Class
/// names are compared without their package.
fn irrelevant_or(value: &str, equivalent: &[&str], otherwise: Support) -> Support {
    let name = value.rsplit('.').next().unwrap_or(value);
    let is_equivalent = value.is_empty() || equivalent.iter().any(|candidate| candidate.eq_ignore_ascii_case(name));
    if is_equivalent { Support::Irrelevant } else { otherwise }
}

fn common(key: &str, value: &str) -> Option<Support> {
    const IRRELEVANT_PREFIXES: [&str; 8] = [
        "basic.auth.",
        "bearer.auth.",
        "schema.registry.",
        "metrics.",
        "metadata.",
        "reconnect.",
        "socket.",
        "connections.",
    ];
    Some(match key {
        "bootstrap.servers"
        | "client.id"
        | "default.api.timeout.ms"
        | "request.timeout.ms"
        | "retry.backoff.ms"
        | "retry.backoff.max.ms" => Support::Applied,
        "client.dns.lookup" => {
            irrelevant_or(value, &["use_all_dns_ips"], Support::Ignored("host names are used as they are given"))
        }
        "config.providers" => irrelevant_or(value, &[], Support::Ignored("${...} references are not resolved")),
        "metric.reporters" => irrelevant_or(value, &["JmxReporter"], Support::Ignored(NO_JVM)),
        "client.rack" | "enable.metrics.push" | "receive.buffer.bytes" | "send.buffer.bytes" => Support::Irrelevant,
        _ if IRRELEVANT_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) => Support::Irrelevant,
        _ => return None,
    })
}

fn security(key: &str, value: &str) -> Option<Support> {
    Some(match key {
        "security.protocol"
        | "java.security.auth.login.config"
        | "sasl.jaas.config"
        | "sasl.mechanism"
        | "sasl.username"
        | "sasl.password"
        | "sasl.oauthbearer.token.endpoint.url"
        | "sasl.oauthbearer.header.urlencode"
        | "sasl.oauthbearer.scope"
        | "sasl.login.retry.backoff.ms"
        | "sasl.login.retry.backoff.max.ms"
        | "sasl.oauthbearer.client.credentials.client.id"
        | "sasl.oauthbearer.client.credentials.client.secret"
        | "ssl.cipher.suites"
        | "ssl.enabled.protocols"
        | "ssl.endpoint.identification.algorithm"
        | "ssl.engine.factory.class"
        | "ssl.key.password"
        | "ssl.keystore.certificate.chain"
        | "ssl.keystore.key"
        | "ssl.keystore.location"
        | "ssl.keystore.password"
        | "ssl.truststore.certificates"
        | "ssl.truststore.location"
        | "ssl.truststore.password" => Support::Applied,
        "ssl.protocol" if ["TLS", "TLSv1.2", "TLSv1.3"].contains(&value) => Support::Irrelevant,
        "ssl.protocol" => Support::Ignored("only TLSv1.2 and TLSv1.3 are supported"),
        "ssl.certificate.location" | "ssl.key.location" => {
            Support::Ignored("put the key and its certificate into one PEM file, and set ssl.keystore.location")
        }
        "sasl.client.callback.handler.class" | "sasl.login.callback.handler.class" | "sasl.login.class" => {
            let is_built_in = value.starts_with("org.apache.kafka.common.security.");
            if is_built_in { Support::Irrelevant } else { irrelevant_or(value, &[], Support::Ignored(NO_JVM)) }
        }
        "security.providers" | "ssl.provider" => irrelevant_or(value, &[], Support::Ignored(NO_JVM)),
        // The keystore or truststore type is detected from the file's content.
        "ssl.keystore.type"
        | "ssl.truststore.type"
        | "ssl.keymanager.algorithm"
        | "ssl.trustmanager.algorithm"
        | "ssl.secure.random.implementation"
        | "ssl.client.auth" => Support::Irrelevant,
        _ if key.starts_with("sasl.kerberos.") || key.starts_with("sasl.login.") => Support::Irrelevant,
        _ => return None,
    })
}

fn consumer(key: &str, value: &str) -> Option<Support> {
    Some(match key {
        "allow.auto.create.topics"
        | "auto.commit.interval.ms"
        | "auto.offset.reset"
        | "enable.auto.commit"
        | "exclude.internal.topics"
        | "group.id"
        | "isolation.level"
        | "metadata.max.age.ms" => Support::Applied,
        "check.crcs" => irrelevant_or(value, &["true"], Support::Ignored("checksums are always verified")),
        "group.instance.id" => irrelevant_or(value, &[], Support::Ignored("the tool joins as a dynamic member")),
        "group.protocol" => {
            irrelevant_or(value, &["consumer"], Support::Ignored("the tool uses the consumer protocol"))
        }
        "group.remote.assignor" | "partition.assignment.strategy" => {
            irrelevant_or(value, &[], Support::Ignored("the broker chooses the assignor"))
        }
        "interceptor.classes" => irrelevant_or(value, &[], Support::Ignored(NO_JVM)),
        "key.deserializer" | "value.deserializer" => irrelevant_or(
            value,
            &["StringDeserializer", "ByteArrayDeserializer"],
            Support::Ignored("--help lists the options that set the type of keys and values"),
        ),
        "fetch.max.bytes"
        | "fetch.max.wait.ms"
        | "fetch.min.bytes"
        | "heartbeat.interval.ms"
        | "max.partition.fetch.bytes"
        | "max.poll.interval.ms"
        | "max.poll.records"
        | "session.timeout.ms" => Support::Irrelevant,
        _ => return None,
    })
}

fn producer(key: &str, value: &str) -> Option<Support> {
    Some(match key {
        "compression.type"
        | "delivery.timeout.ms"
        | "max.block.ms"
        | "max.request.size"
        | "metadata.max.age.ms"
        | "partitioner.ignore.keys" => Support::Applied,
        "acks" => {
            irrelevant_or(value, &["all", "-1", "1"], Support::Ignored("the tool waits for every acknowledgement"))
        }
        "enable.idempotence" => irrelevant_or(value, &["true"], Support::Ignored("the producer is always idempotent")),
        "interceptor.classes" => irrelevant_or(value, &[], Support::Ignored(NO_JVM)),
        "key.serializer" | "value.serializer" => irrelevant_or(
            value,
            &["StringSerializer", "ByteArraySerializer"],
            Support::Ignored("the bytes of each line are written unchanged"),
        ),
        "partitioner.class" => irrelevant_or(
            value,
            &["DefaultPartitioner"],
            Support::Rejected("records would go to other partitions; remove it to partition by key"),
        ),
        "retries" => irrelevant_or(value, &["2147483647"], Support::Ignored("a batch is retried until the timeout")),
        "transactional.id" => {
            irrelevant_or(value, &[], Support::Rejected("the tool does not use transactions; remove it"))
        }
        "batch.size"
        | "buffer.memory"
        | "compression.gzip.level"
        | "compression.lz4.level"
        | "compression.zstd.level"
        | "linger.ms"
        | "max.in.flight.requests.per.connection"
        | "partitioner.adaptive.partitioning.enable"
        | "partitioner.availability.timeout.ms"
        | "transaction.timeout.ms" => Support::Irrelevant,
        _ => return None,
    })
}
