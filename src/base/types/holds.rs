//! Holds: what an operator has ordered for a running group. Kafka has no counterpart.
//!
//! They are the elements of the group config [`HOLDS_CONFIG`], such as `pause orders:0+2;for=PT10M;reason=bad data`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use super::{MetadataImage, TimestampMs, TopicId, TopicPartition, duration, topic_names};

pub const HOLDS_CONFIG: &str = "holds";

/// One order, with its author and its duration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    pub action: Action,
    /// How long a new hold is to last. The broker replaces it with `until`.
    pub duration_ms: Option<i64>,
    /// When the broker stored the hold.
    pub since: Option<TimestampMs>,
    pub until: Option<TimestampMs>,
    pub author: String,
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// No member reads these partitions.
    Pause(Selection),
    /// The members with this name hand over their work, and get no more.
    Drain(String),
    /// The group's fetches omit this record.
    Skip(SkippedRecord),
    /// A task of a streams group runs in this process.
    Move(MovedTask),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedTask {
    pub subtopology: String,
    pub partition: i32,
    pub process_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedRecord {
    pub topic: String,
    /// The broker sets it, so that a later topic with the same name loses no record.
    pub topic_id: TopicId,
    pub partition: i32,
    pub offset: i64,
}

/// Partitions by topic. An empty map selects all topics, and an empty set all partitions of its topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection(pub BTreeMap<String, BTreeSet<i32>>);

/// The holds of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holds(pub Vec<Hold>);

impl Holds {
    /// The group's holds that are in force at the wall-clock time `now`.
    pub fn of(image: &MetadataImage, group: &str, now: TimestampMs) -> Self {
        let stored = image.holds.get(group).into_iter().flat_map(|holds| &holds.0);
        Self(stored.filter(|hold| hold.is_in_force(now)).cloned().collect())
    }

    /// Those of them that change what members are assigned.
    pub fn on_assignment(image: &MetadataImage, group: &str, now: TimestampMs) -> Self {
        let mut holds = Self::of(image, group, now);
        holds.0.retain(|hold| !matches!(hold.action, Action::Skip(_)));
        holds
    }

    /// Completes the new holds, and drops the expired and the replaced ones.
    ///
    /// # Errors
    /// A message if a record in an unknown topic is to be skipped.
    pub fn stamped(self, image: &MetadataImage, now: TimestampMs, author: &str) -> Result<Self, String> {
        let mut stamped: Vec<Hold> = Vec::new();
        for mut hold in self.0 {
            if hold.since.is_none() {
                hold.since = Some(now);
                author.clone_into(&mut hold.author);
            }
            if let Action::Skip(SkippedRecord { topic, topic_id: id @ TopicId::ZERO, .. }) = &mut hold.action {
                *id = image.topic(topic).ok_or_else(|| format!("The topic '{topic}' does not exist."))?.id;
            }
            hold.until = hold.duration_ms.take().map(|ms| now.plus_ms(ms)).or(hold.until);
            stamped.retain(|earlier| !hold.replaces(earlier));
            stamped.extend(Some(hold).filter(|hold| hold.is_in_force(now)));
        }
        Ok(Self(stamped))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        self.0.iter().map(|hold| &hold.action)
    }

    pub fn pauses(&self, topic: &str, partition: i32) -> bool {
        self.actions().any(|action| matches!(action, Action::Pause(selection) if selection.contains(topic, partition)))
    }

    pub fn drained_names(&self) -> impl Iterator<Item = &str> {
        self.actions().filter_map(|action| if let Action::Drain(name) = action { Some(name.as_str()) } else { None })
    }

    pub fn drains(&self, member: MemberNames<'_>) -> bool {
        self.drained_names().any(|name| member.contains(name))
    }

    pub fn skips(&self) -> impl Iterator<Item = &SkippedRecord> {
        self.actions().filter_map(|action| if let Action::Skip(record) = action { Some(record) } else { None })
    }

    pub fn moves(&self) -> impl Iterator<Item = &MovedTask> {
        self.actions().filter_map(|action| if let Action::Move(task) = action { Some(task) } else { None })
    }
}

/// The names by which an operator can refer to a member.
#[derive(Clone, Copy, Debug)]
pub struct MemberNames<'a> {
    pub member_id: &'a str,
    pub instance_id: Option<&'a str>,
    pub process_id: Option<&'a str>,
    pub client_id: &'a str,
    /// The address in Kafka's format: `/127.0.0.1`.
    pub host: &'a str,
}

impl MemberNames<'_> {
    pub fn contains(self, name: &str) -> bool {
        [self.member_id, self.client_id, self.host, self.host.trim_start_matches('/')].contains(&name)
            || [self.instance_id, self.process_id, self.client_id.split("-StreamThread-").next()].contains(&Some(name))
    }
}

impl SkippedRecord {
    pub fn is_in(&self, partition: TopicPartition) -> bool {
        (self.topic_id, self.partition) == (partition.topic_id, partition.partition)
    }
}

impl MovedTask {
    /// Parses a task id such as `0_3`.
    ///
    /// # Errors
    /// A message if it is malformed.
    pub fn parse(task_id: &str, process_id: &str) -> Result<Self, String> {
        let parts = task_id.rsplit_once('_').and_then(|(id, partition)| Some((id, parse_number(partition).ok()?)));
        let (subtopology, partition) = parts.ok_or_else(|| format!("'{task_id}' is not a task id such as 0_3"))?;
        Ok(Self { subtopology: subtopology.to_owned(), partition, process_id: process_id.to_owned() })
    }

    pub fn task_id(&self) -> String {
        format!("{}_{}", self.subtopology, self.partition)
    }
}

impl Action {
    pub const fn verb(&self) -> &'static str {
        match self {
            Self::Pause(_) => "pause",
            Self::Drain(_) => "drain",
            Self::Skip(_) => "skip",
            Self::Move(_) => "move",
        }
    }
}

impl Hold {
    pub fn new(action: Action, reason: &str) -> Self {
        Self { action, duration_ms: None, since: None, until: None, author: String::new(), reason: reason.to_owned() }
    }

    fn replaces(&self, earlier: &Self) -> bool {
        match (&self.action, &earlier.action) {
            (Action::Move(task), Action::Move(other)) => task.task_id() == other.task_id(),
            (action, other) => action == other && self.reason == earlier.reason,
        }
    }

    fn is_in_force(&self, now: TimestampMs) -> bool {
        self.until.is_none_or(|until| now < until)
    }
}

impl Selection {
    pub fn contains(&self, topic: &str, partition: i32) -> bool {
        let is_listed = |partitions: &BTreeSet<i32>| partitions.is_empty() || partitions.contains(&partition);
        self.0.is_empty() || self.0.get(topic).is_some_and(is_listed)
    }

    /// Adds some partitions of a topic, or all if `partitions` is empty.
    pub fn add(&mut self, topic: &str, partitions: &BTreeSet<i32>) {
        let listed = self.0.entry(topic.to_owned()).or_insert_with(|| partitions.clone());
        if listed.is_empty() || partitions.is_empty() { listed.clear() } else { listed.extend(partitions) }
    }

    /// Formats the selection for a message, such as `orders:0,2 and payments`.
    pub fn describe(&self) -> String {
        if self.0.is_empty() { "all partitions".to_owned() } else { self.words(",").join(" and ") }
    }

    fn words(&self, separator: &str) -> Vec<String> {
        let word = |(topic, partitions): (&String, &BTreeSet<i32>)| {
            let numbers: Vec<String> = partitions.iter().map(i32::to_string).collect();
            if numbers.is_empty() { topic.clone() } else { format!("{topic}:{}", numbers.join(separator)) }
        };
        self.0.iter().map(word).collect()
    }
}

impl FromStr for Holds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let elements = text.split(',').map(str::trim).filter(|element| !element.is_empty());
        let parse =
            |element: &str| parse_hold(element).map_err(|reason| format!("Invalid hold '{element}': {reason}."));
        elements.map(parse).collect::<Result<_, _>>().map(Self)
    }
}

fn parse_hold(text: &str) -> Result<Hold, String> {
    let (text, reason) = text.split_once(";reason=").unwrap_or((text, ""));
    let mut parts = text.split(';');
    let mut hold = Hold::new(parse_action(parts.next().unwrap_or_default())?, reason);
    for part in parts {
        match part.split_once('=') {
            Some(("for", value)) => {
                let duration_ms = duration::parse_ms(value).filter(|ms| *ms > 0);
                hold.duration_ms = Some(duration_ms.ok_or("'for' takes a positive duration such as PT10M")?);
            }
            Some(("since", value)) => hold.since = Some(TimestampMs(parse_number(value)?)),
            Some(("until", value)) => hold.until = Some(TimestampMs(parse_number(value)?)),
            Some(("by", value)) => value.clone_into(&mut hold.author),
            _ => return Err(format!("expected for=, until= or reason=, but found '{part}'")),
        }
    }
    Ok(hold)
}

fn parse_action(text: &str) -> Result<Action, String> {
    let (verb, operands) = text.split_once(' ').unwrap_or((text, ""));
    match (verb, operands.split_once(' ')) {
        ("pause", _) => parse_selection(operands).map(Action::Pause),
        ("drain", _) if !operands.is_empty() => Ok(Action::Drain(operands.to_owned())),
        ("skip", _) => parse_record(operands).map(Action::Skip),
        ("move", Some((task_id, process_id))) => MovedTask::parse(task_id, process_id).map(Action::Move),
        _ => Err("expected 'pause', 'drain NAME', 'skip TOPIC:PARTITION:OFFSET' or 'move TASK PROCESS'".to_owned()),
    }
}

fn parse_record(text: &str) -> Result<SkippedRecord, String> {
    let (position, id) = text.split_once(' ').map_or((text, Some(TopicId::ZERO)), |(at, id)| (at, TopicId::parse(id)));
    let (&[topic, partition, offset], Some(topic_id)) = (&position.split(':').collect::<Vec<_>>()[..], id) else {
        return Err("expected 'skip TOPIC:PARTITION:OFFSET'".to_owned());
    };
    let (partition, offset) = (parse_number(partition)?, parse_number(offset)?);
    Ok(SkippedRecord { topic: topic.to_owned(), topic_id, partition, offset })
}

fn parse_selection(text: &str) -> Result<Selection, String> {
    let mut selection = Selection::default();
    for word in text.split_whitespace() {
        let (topic, numbers) = word.split_once(':').map_or((word, None), |(topic, numbers)| (topic, Some(numbers)));
        if let Some(reason) = topic_names::validation_error(topic) {
            return Err(reason);
        }
        let partitions = numbers.into_iter().flat_map(|numbers| numbers.split('+')).map(parse_number);
        selection.add(topic, &partitions.collect::<Result<_, _>>()?);
    }
    Ok(selection)
}

fn parse_number<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let number = text.parse::<u64>().ok().and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| format!("'{text}' is not a number from 0 up"))
}

impl fmt::Display for Holds {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0.iter().map(Hold::to_string).collect::<Vec<_>>().join(","))
    }
}

impl fmt::Display for Hold {
    /// The separators in an author or a reason are replaced.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            Action::Pause(selection) => {
                out.write_str(format!("pause {}", selection.words("+").join(" ")).trim_end())?;
            }
            Action::Drain(name) => write!(out, "drain {name}")?,
            Action::Move(task) => write!(out, "move {} {}", task.task_id(), task.process_id)?,
            Action::Skip(SkippedRecord { topic, topic_id, partition, offset }) => {
                write!(out, "skip {topic}:{partition}:{offset} {topic_id}")?;
            }
        }
        let attributes = [
            ("for", self.duration_ms.map(|ms| format!("PT{}.{:03}S", ms / 1000, ms % 1000))),
            ("since", self.since.map(|at| at.0.to_string())),
            ("until", self.until.map(|at| at.0.to_string())),
            ("by", Some(self.author.replace([',', ';'], " "))),
            ("reason", Some(self.reason.replace(',', ";"))),
        ];
        for (name, value) in attributes {
            if let Some(value) = value.as_deref().map(str::trim).filter(|value| !value.is_empty()) {
                write!(out, ";{name}={value}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamped(text: &str, now: i64) -> String {
        text.parse::<Holds>()
            .unwrap()
            .stamped(&MetadataImage::default(), TimestampMs(now), "CN=a,OU=b")
            .unwrap()
            .to_string()
    }

    #[test]
    fn new_hold_gets_its_author_and_times() {
        let stored = stamped("pause b a:2+0;for=PT2S;reason=x;y=z, pause", 5);
        assert_eq!(stored, "pause a:0+2 b;since=5;until=2005;by=CN=a OU=b;reason=x;y=z,pause;since=5;by=CN=a OU=b");
        assert_eq!(stamped(&stored, 2004), stored);
        assert_eq!(stamped(&stored, 2005), "pause;since=5;by=CN=a OU=b");
    }

    #[test]
    fn repeated_hold_replaces_the_earlier_one() {
        assert_eq!(stamped("pause a;since=1;by=x,pause a;for=PT1S", 5), "pause a;since=5;until=1005;by=CN=a OU=b");
        assert_eq!(stamped("pause a;since=1,pause a;since=2;reason=r", 5), "pause a;since=1,pause a;since=2;reason=r");
        let moves = "move 0_1 a;since=1,move 0_2 a;since=1,move 0_1 b;since=2;reason=r";
        assert_eq!(stamped(moves, 5), "move 0_2 a;since=1,move 0_1 b;since=2;reason=r");
    }

    #[test]
    fn whole_topic_includes_its_listed_partitions() {
        for text in ["pause a a:1 b:1", "pause a:1 a,pause b:1"] {
            let holds: Holds = text.parse().unwrap();
            assert_eq!(
                [("a", 0), ("b", 1), ("b", 0), ("c", 0)].map(|(t, p)| holds.pauses(t, p)),
                [true, true, false, false]
            );
        }
        assert!("pause".parse::<Holds>().unwrap().pauses("c", 7));
    }

    #[test]
    fn skip_is_bound_to_the_id_of_its_topic() {
        let mut image = MetadataImage::default();
        let stamp = |image: &MetadataImage| "skip a:1:7".parse::<Holds>().unwrap().stamped(image, TimestampMs(5), "x");
        assert_eq!(stamp(&image).unwrap_err(), "The topic 'a' does not exist.");
        let id = TopicId::from_bytes([0xff; 16]);
        image.insert_topic(super::super::TopicImage {
            id,
            name: "a".into(),
            partition_count: 2,
            configs: [].into_iter().collect::<BTreeMap<_, _>>().into(),
        });
        let holds = stamp(&image).unwrap();
        assert_eq!(holds.to_string(), "skip a:1:7 _____________________w;since=5;by=x");
        assert_eq!(holds.to_string().parse(), Ok(holds));
    }

    #[test]
    fn malformed_hold_is_named() {
        for text in [
            "stop",
            "pause a:",
            "pause a:-1",
            "pause a:0,1",
            "pause a/b",
            "pause;for=PT0S",
            "pause;fro=PT1S",
            "drain",
            "skip a:1",
            "skip a:1:2 x",
            "move 0_1",
            "move 0 a",
        ] {
            assert!(text.parse::<Holds>().unwrap_err().starts_with("Invalid hold '"), "{text}");
        }
    }
}
