//! Warnings about the client tags in `streams.rack.aware.assignment.tags`: members that lack one, and tasks whose
//! replicas share a value of one, such as a zone.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::printable::pluralize;
use streamkeeper_state::coordinator::members::findings::NameSample;
use streamkeeper_state::coordinator::streams::explain::{StreamsDetails, StreamsMember};

/// Returns the warnings for all configured tags.
pub(super) fn warnings(group: &StreamsDetails) -> Vec<String> {
    let mut warnings = Vec::new();
    for tag in &group.config.streams_rack_aware_assignment_tags {
        warnings.extend(missing_tag(&group.members, tag));
        warnings.extend(shared_values(&group.members, tag));
    }
    warnings
}

fn missing_tag(members: &[StreamsMember], tag: &str) -> Option<String> {
    let untagged = members.iter().filter(|member| !member.metadata.client_tags.contains_key(tag));
    let names: NameSample = untagged.map(|member| member.id.as_str()).collect();
    let subject = match names.count {
        0 => return None,
        1 => format!("Member {} lacks", names.listed()),
        _ => format!("Members {} lack", names.listed()),
    };
    Some(format!(
        "{subject} the tag {tag}, by which standby tasks are spread. Set client.tag.{tag} in the application."
    ))
}

/// Looks at the target assignment, because replicas may briefly share a value while tasks move. For the same reason it
/// skips a task that has a warm-up, which may occupy the only other zone.
fn shared_values(members: &[StreamsMember], tag: &str) -> Option<String> {
    let mut values = BTreeSet::new();
    let mut replica_counts = BTreeMap::<_, usize>::new();
    for member in members {
        let Some(value) = member.metadata.client_tags.get(tag) else { continue };
        values.insert(value);
        for (subtopology, partition) in member.target.active.iter().chain(member.target.standby.iter()) {
            *replica_counts.entry((subtopology, partition, value)).or_default() += 1;
        }
    }

    let warming_up: BTreeSet<_> = members.iter().flat_map(|member| member.target.warmup.iter()).collect();
    let mut shared = BTreeMap::new();
    for ((subtopology, partition, value), count) in replica_counts {
        if count > 1 && !warming_up.contains(&(subtopology, partition)) {
            shared.entry((subtopology, partition)).or_insert(value);
        }
    }
    let mut tasks = NameSample::default();
    for ((subtopology, partition), value) in shared {
        tasks.add(&format!("{subtopology}_{partition} ({value})"));
    }
    let noun = match tasks.count {
        0 => return None,
        1 => "task",
        _ => "tasks",
    };
    Some(format!(
        "Replicas share a value of the tag {tag} in {noun} {}. The members have {} of that tag.",
        tasks.listed(),
        pluralize(values.len(), "distinct value")
    ))
}
