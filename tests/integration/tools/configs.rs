//! Tests of `kafka-configs` and `streamkeeper configs`.

use streamkeeper::protocol::messages::{DescribeConfigsResponse, describe_configs_response::DescribeConfigsResult};
use streamkeeper::protocol::{ApiKey, Request, Response, message};

use super::{Broker, call, write_file};
use crate::support::mock_brokers::MockSpec;

const TOPIC_UPDATED: &str = "out| Completed updating config for topic tour-in.\nexit code 0";
const USER_UPDATED: &str = "out| Completed updating config for user ann.\nexit code 0";

#[tokio::test]
async fn kafka_configs_alters_and_describes_resources() {
    let broker = Broker::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = write_file(dir.path(), "topic.properties", "retention.ms: 9000\n");
    broker.check(&[
        (
            "kafka-configs.sh --alter --topic tour-in --add-config cleanup.policy=[compact,delete],segment.ms=7,",
            TOPIC_UPDATED,
        ),
        (
            &format!("kafka-configs --alter --topic tour-in --add-config-file {file} --delete-config segment.ms"),
            TOPIC_UPDATED,
        ),
        (
            "kafka-configs --describe --entity-type topics",
            "out| Dynamic configs for topic tour-in are:\n\
             out|   cleanup.policy=compact,delete sensitive=false \
             synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, DEFAULT_CONFIG:log.cleanup.policy=delete}\n\
             out|   retention.ms=9000 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=9000}\nexit code 0",
        ),
        (
            "kafka-configs --describe --topic none",
            "out| The topic 'none' doesn't exist and doesn't have dynamic config.\nexit code 0",
        ),
        (
            "kafka-configs --alter --topic tour-in --add-config nonsense=1",
            "err| Error while executing config command with args '--alter --topic tour-in --add-config nonsense=1 \
             --bootstrap-server SERVER'\n\
             err| org.apache.kafka.common.errors.InvalidConfigurationException: Unknown topic config name: nonsense\n\
             exit code 1",
        ),
        (
            "kafka-configs --alter --group g --add-config share.auto.offset.reset=earliest",
            "out| Completed updating config for group g.\nexit code 0",
        ),
        (
            "kafka-configs --alter --broker-defaults --add-config log.retention.ms=3600000",
            "out| Completed updating default config for brokers in the cluster.\nexit code 0",
        ),
        ("kafka-configs --describe --broker 1", "out| Dynamic configs for broker 1 are:\nexit code 0"),
        (
            "kafka-configs --alter --broker-logger 1 --add-config x=DEBUG",
            "err| Invalid broker logger(s): x\nexit code 1",
        ),
        ("kafka-configs --describe --entity-type client-metrics", "exit code 0"),
    ]);
    for (options, expected) in [
        ("--entity-type groups", "out| Dynamic configs for group g are:\nout|   share.auto.offset.reset=earliest "),
        ("--broker-defaults", "out| Default configs for brokers in the cluster are:\nout|   log.retention.ms=3600000 "),
        ("--topic tour-in --all", "out|   compression.type=producer sensitive=false "),
    ] {
        let described = broker.call(&format!("kafka-configs --describe {options}"));
        assert!(described.contains(expected), "{described}");
    }
}

#[tokio::test]
async fn kafka_configs_alters_and_describes_quotas_and_credentials() {
    let broker = Broker::start().await;
    broker.check(&[
        (
            "kafka-configs --alter --user ann --add-config consumer_byte_rate=20971520,producer_byte_rate=1e7,request_percentage=5",
            USER_UPDATED,
        ),
        ("kafka-configs --alter --user ann --add-config SCRAM-SHA-512=[iterations=8192,password=a=b,c]", USER_UPDATED),
        (
            "kafka-configs --describe --entity-type users",
            "out| Quota configs for user-principal 'ann' are consumer_byte_rate=2.097152E7, producer_byte_rate=1.0E7, \
             request_percentage=5.0\n\
             out| SCRAM credential configs for user-principal 'ann' are SCRAM-SHA-512=iterations=8192\nexit code 0",
        ),
        (
            "kafka-configs --alter --entity-type users --entity-type clients --entity-default --entity-name app \
             --add-config request_percentage=0.0005",
            "out| Completed updating default config for users in the cluster.\nexit code 0",
        ),
        (
            "kafka-configs --describe --user-defaults --client app",
            "out| Quota configs for the default user-principal, client-id 'app' are request_percentage=5.0E-4\nexit code 0",
        ),
        (
            "kafka-configs --alter --ip 10.0.0.1 --delete-config connection_creation_rate",
            "err| Invalid config(s): connection_creation_rate\nexit code 1",
        ),
        ("kafka-configs --alter --user ann --delete-config SCRAM-SHA-512", USER_UPDATED),
        ("kafka-configs --alter --user ann --delete-config consumer_byte_rate,producer_byte_rate,request_percentage", USER_UPDATED),
        ("kafka-configs --describe --user ann", "exit code 0"),
    ]);
}

#[tokio::test]
async fn misspelled_name_fails_a_native_command_and_changes_nothing() {
    let broker = Broker::start().await;
    broker.call("streamkeeper configs set topic tour-in segment.ms=7");
    for (command, error) in [
        ("configs unset topic tour-in segment.ms retenton.ms", Some("'retenton.ms' (did you mean retention.ms?)")),
        ("topics alter tour-in --delete-config retenton.ms", Some("'retenton.ms' (did you mean retention.ms?)")),
        ("configs set broker 1 log.retenton.ms=1", Some("'log.retenton.ms' (did you mean log.retention.ms?)")),
        ("configs set --broker-defaults retention.ms=1", Some("'retention.ms' (did you mean log.retention.ms?)")),
        ("configs set broker 1 listener.name.a.max.conections=9", Some("'listener.name.a.max.conections'")),
        ("configs unset group g nonsense", Some("'nonsense'")),
        ("configs unset client-metrics m nonsense", Some("'nonsense'")),
        ("configs unset topic tour-in retention.ms", None),
        ("configs unset group g streams.num.standby.replicas", None),
        ("configs unset broker 1 listener.name.a.plain.sasl.jaas.config leader.replication.throttled.rate", None),
    ] {
        let printed = broker.call(&format!("streamkeeper {command}"));
        let expected = match error {
            Some(name) => format!("Unrecognized config {name}; nothing was changed\nexit code 1"),
            None => "exit code 0".to_owned(),
        };
        assert!(printed.ends_with(&expected), "{command}: {printed}");
    }
    assert!(broker.call("streamkeeper configs describe topic tour-in").contains("segment.ms"));
}

#[tokio::test]
async fn kafka_configs_warns_about_a_misspelled_name_and_leaves_it_to_the_broker() {
    let broker = Broker::start().await;
    let deleted = broker.call("kafka-configs --alter --topic tour-in --delete-config retenton.ms");
    assert!(
        deleted.contains("WARN Unrecognized config 'retenton.ms'") && deleted.ends_with("exit code 0"),
        "{deleted}"
    );
    let added = broker.call("kafka-configs --alter --broker-defaults --add-config log.retenton.ms=1");
    assert!(added.contains("unknown setting log.retenton.ms") && added.ends_with("exit code 1"), "{added}");
}

#[tokio::test]
async fn errors_do_not_show_passwords() {
    let broker = Broker::start().await;
    for arguments in [
        "--user ann --add-config SCRAM-SHA-256=[iterations=2000000000,password=hunter2]",
        "--user ann --add-config=SCRAM-SHA-256=[iterations=20000,password=hunter2]",
        "--user ann --add-config SCRAM-SHA-256=[pasword=hunter2]",
        "--user ann --add-config SCRAM-SHA-256=[password=my hunter2]",
        "--user ann --add-config SCRAM-SHA-256=[password=a]hunter2]",
        "--user ann --add-config SCRAM-SHA-256[password=hunter2]=",
        "--broker 7 --add-config ssl.key.password=hunter2",
    ] {
        let printed = broker.call(&format!("kafka-configs --alter {arguments}"));
        assert!(printed.ends_with("exit code 1") && !printed.contains("hunter2"), "{printed}");
    }
}

#[tokio::test]
async fn configs_has_short_forms_and_prints_tables() {
    let broker = Broker::start().await;
    broker.check(&[
        ("streamkeeper configs set topic tour-in cleanup.policy=compact,delete retention.ms=5", TOPIC_UPDATED),
        ("streamkeeper configs unset --topic tour-in retention.ms", TOPIC_UPDATED),
        (
            "streamkeeper configs describe topics",
            "out| TYPE  NAME    CONFIG         SOURCE               VALUE\n\
             out| topic tour-in cleanup.policy DYNAMIC_TOPIC_CONFIG compact,delete\nexit code 0",
        ),
        ("streamkeeper configs set user ann producer_byte_rate=20971520", USER_UPDATED),
        (
            "streamkeeper configs describe topic none",
            "err| topic 'none' was not found; `streamkeeper topics list -b SERVER` shows those you may see\nexit code 1",
        ),
        (
            "streamkeeper configs set broker 7 log.retention.ms=1",
            "err| Broker 7 is not in the cluster. The live brokers are: 1\nexit code 1",
        ),
    ]);
    let printed = broker.call("streamkeeper configs set broker 1 listener.name.ssl.ssl.keystore.location=gone");
    assert!(printed.contains("'ssl' names no listener") && printed.ends_with("exit code 1"), "{printed}");
    let printed = broker.call("streamkeeper configs set broker 1 http.ssl.keystore.location=new.pem");
    assert!(printed.contains("Cannot update these configs dynamically: [http.ssl.keystore.location]"), "{printed}");
    let printed = broker.call("streamkeeper configs describe users --output json").replace("out| ", "");
    let rows: serde_json::Value =
        serde_json::from_str(printed.trim_end_matches("exit code 0")).expect("the output is JSON");
    let row = serde_json::json!({"user": "ann", "client_id": null, "ip": null, "config": "producer_byte_rate", "value": "20971520"});
    assert_eq!(rows, serde_json::json!([row]));
}

#[tokio::test(flavor = "multi_thread")]
async fn group_configs_are_described_on_a_broker_that_cannot_list_them() {
    let script = |request: &Request, _, _| match request {
        Request::ListGroups(_) => Some(Response::ListGroups(Box::default())),
        Request::DescribeConfigs(_) => {
            let result = message!(DescribeConfigsResult { resource_name: "g".into() });
            Some(Response::DescribeConfigs(Box::new(message!(DescribeConfigsResponse { results: vec![result] }))))
        }
        _ => None,
    };
    let apis = [(ApiKey::ListGroups, 4), (ApiKey::DescribeConfigs, 4), (ApiKey::ListConfigResources, 0)];
    let cluster = MockSpec::new(&apis, script).start().await;
    let printed = call(&format!("kafka-configs --describe --group g --bootstrap-server {}", cluster.address));
    assert_eq!(printed, "out| Dynamic configs for group g are:\nexit code 0");
}

#[test]
fn invalid_config_options_are_rejected_before_connecting() {
    for (line, expected) in [
        ("kafka-configs --topic t", "Command must include exactly one action: --describe, --alter"),
        ("kafka-configs --describe", "At least one entity type must be specified"),
        (
            "kafka-configs --describe --topic t --user u",
            "Only 'users' and 'clients' entity types may be specified together",
        ),
        ("kafka-configs --describe --broker x", "The entity name for brokers must be a valid integer broker id"),
        (
            "kafka-configs --alter --entity-type topics --add-config a=b",
            "An entity name must be specified with --alter of topics",
        ),
        (
            "kafka-configs --alter --topic t --add-config a=b,c",
            "Invalid entity config: all configs to be added must be",
        ),
        ("kafka-configs --alter --client c --add-config a=1", "Only quota configs can be added for 'clients'"),
        (
            "kafka-configs --alter --user-defaults --add-config SCRAM-SHA-256=[password=p]",
            "The use of --entity-default",
        ),
        ("kafka-configs --describe --bootstrap-controller c:1", "Option bootstrap-controller is not supported"),
        ("streamkeeper configs describe orders", "'describe' must be followed by an entity type"),
        ("streamkeeper configs set broker log.retention.ms=1", "'set' needs a name before KEY=VALUE"),
        ("streamkeeper configs set --user= producer_byte_rate=1", "The entity name is empty"),
        ("streamkeeper configs unset topic t a=1", "'unset' takes config names without values"),
    ] {
        let printed = call(&format!("{line} --bootstrap-server 127.0.0.1:1"));
        assert!(
            printed.starts_with(&format!("err| {expected}")) && printed.ends_with("exit code 1"),
            "{line}: {printed}"
        );
    }
}
