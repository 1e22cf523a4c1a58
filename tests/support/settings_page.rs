//! `docs/settings.md` as the tables of settings have it.

use std::fmt::Write;

use streamkeeper::config::{
    BROKER_KEYS, Bounds, GROUP_KEYS, KNOWN_WITHOUT_EFFECT, Key, Kind, SECURITY_KEYS, TOPIC_KEYS,
};

const HEAD: &str = "\
<!-- Made from the tables in src/config: `UPDATE_EXPECT=1 cargo test --test tidy settings` writes it anew. -->
# Settings

Names, defaults and bounds are Kafka's where Kafka has the setting. Those of the server come from a `.properties` file, the environment
and the command line; the last one wins:

```sh
KAFKA_LOG_RETENTION_HOURS=24 streamkeeper serve --config server.properties --env --override num.partitions=3
```

With `--env` variables are settings by the rules of Kafka's container images: `KAFKA_LOG_RETENTION_HOURS` is `log.retention.hours`, `__`
stands for `_` and `___` for `-`. `CLUSTER_ID` is `cluster.id`. Unless a setting says where to listen, it is on all interfaces, at the ports
of `advertised.listeners` or else at 9092, and at 9464 for `http.listen`. `--dev` stands between file and environment.

A file made for a Kafka broker can be used as it is. A name that nobody knows is a warning that says which one was probably meant,
a wrong value ends the start and names file and line, or the variable. Where *at run time* is `yes`, `kafka-configs.sh` or an admin
client changes the setting while the server runs, and the change outlives a restart. Settings of topics and groups are always changed
that way.
";

/// The whole page.
pub fn render() -> String {
    let mut page = HEAD.to_owned();
    let is_shown = |key: &&Key| !key.is_internal || !KAFKA_ONLY.iter().any(|word| key.name.contains(word));
    let (own, kafkas): (Vec<&Key>, Vec<&Key>) =
        BROKER_KEYS.iter().filter(is_shown).partition(|key| OWN.contains(&key.name));
    section(&mut page, "Only here", "Settings that Kafka does not have.", &own);
    section(&mut page, "Server", "", &kafkas);
    let text = "See [security](security.md). `listener.name.NAME.` in front sets one for a listener; only so can it change at run time.";
    section(&mut page, "TLS and logins", text, &SECURITY_KEYS.iter().collect::<Vec<_>>());
    let topic_keys: Vec<&Key> = TOPIC_KEYS.iter().filter(is_shown).collect();
    let text = "Set on a topic; where one is not set, the server's setting named under *else* counts.";
    section(&mut page, "Topics", text, &topic_keys);
    let group_keys: Vec<&Key> = GROUP_KEYS.iter().filter(is_shown).collect();
    let text = "Set on a group (`--entity-type groups`), also before it exists.";
    section(&mut page, "Groups", text, &group_keys);
    page.push_str("\n## Taken without effect\n\nKafka's settings that mean nothing on one node. They are checked, kept and described.\n\n");
    let names: Vec<String> =
        KNOWN_WITHOUT_EFFECT.iter().filter(|key| !key.is_internal).map(|key| format!("`{}`", key.name)).collect();
    writeln!(page, "{}", names.join(", ")).expect("a text takes all");
    page
}

/// Words in the names of internal settings that only Kafka's own threads have a use for.
const KAFKA_ONLY: &[&str] = &["offload", "internal."];

/// What only this server has.
const OWN: &[&str] = &[
    "durability",
    "journal.max.bytes",
    "checkpoint.interval.ms",
    "disk.free.min.bytes",
    "dump.interval.ms",
    "dump.count",
    "http.listen",
    "create.topics",
    "cluster.id",
    "max.partitions",
    "unstable.api.versions.enable",
    "unstable.api.keys.from",
    "group.streams.assignor.timeout.ms",
];

fn section(page: &mut String, title: &str, text: &str, keys: &[&Key]) {
    let is_of_server =
        keys.iter().all(|key| BROKER_KEYS.iter().chain(SECURITY_KEYS).any(|other| other.name == key.name));
    let last = if is_of_server { "at run time" } else { "else" };
    write!(page, "\n## {title}\n\n{text}{}", if text.is_empty() { "" } else { "\n\n" }).expect("a text takes all");
    writeln!(page, "| setting | default | values | {last} | meaning |\n|---|---|---|---|---|")
        .expect("a text takes all");
    for key in keys {
        let other = if is_of_server {
            if key.is_dynamic { "yes".to_owned() } else { "no".to_owned() }
        } else {
            key.synonym.map(|name| format!("`{name}`")).unwrap_or_default()
        };
        let default = key.default.map_or("not set".to_owned(), |text| {
            if text.is_empty() { "empty".to_owned() } else { format!("`{}`", text.replace(',', ", ")) }
        });
        let meaning = key.doc.trim();
        writeln!(page, "| `{}` | {default} | {} | {other} | {meaning} |", key.name, values(key))
            .expect("a text takes all");
    }
}

/// What a setting may be, in words.
fn values(key: &Key) -> String {
    let one_of = |words: &[&str]| words.iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ");
    match key.bounds {
        Bounds::AtLeast(least) => format!("{least} or more"),
        Bounds::Between(least, most) => format!("{least} to {most}"),
        Bounds::BetweenOr(least, most, other) => format!("{least} to {most}, or {other}"),
        Bounds::BetweenDoubles(least, most) => format!("{least} to {most}"),
        Bounds::OneOf(words) | Bounds::OneOfAnyCase(words) if key.kind != Kind::List => one_of(words),
        Bounds::OneOf(words) | Bounds::OneOfAnyCase(words) | Bounds::SomeOf(words) => {
            format!("any of {}", one_of(words))
        }
        Bounds::NotEmpty => "a list".to_owned(),
        Bounds::ThrottledReplicas => "`*` or a list of `partition:broker`".to_owned(),
        Bounds::OffsetReset => "`earliest`, `latest`, `by_duration:` and a duration such as `PT1H`".to_owned(),
        Bounds::Any => match key.kind {
            Kind::Boolean => "`true`, `false`".to_owned(),
            Kind::Int | Kind::Short | Kind::Long | Kind::Double => "a number".to_owned(),
            Kind::List => "a list".to_owned(),
            Kind::String | Kind::Class | Kind::Password => "text".to_owned(),
        },
    }
}
