//! Acts on a running group through its holds (`base/types/holds.rs`).

mod commands;
mod move_task;
mod skip;
pub(super) mod spec;

use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::holds::{Action, Hold, Holds, MemberNames, Selection};
use streamkeeper_base::types::printable::{pluralize, shell_quoted};
use streamkeeper_client::admin::{GroupDetails, GroupState, GroupType, MemberDetails, TopicPartition};
use streamkeeper_protocol::consumer::is_standard_assignor;

use super::ToolError;
use super::command::Session;
use super::output::eprint_now;
use super::scope::TopicArgument;
use super::stop_signals::until_signal;

/// How long a command waits for the members to let go. That is longer than a dead static member's default session.
const RELEASE_WAIT_MS: i64 = 60_000;
/// How long the pause for a reset lasts if its command is killed.
const RESET_PAUSE_MS: i64 = RELEASE_WAIT_MS + 30_000;
/// A repeated command replaces the pause that a killed one has left, because they have the same reason.
const RESET_REASON: &str = "reset or skip";
/// How long a command waits before it says what for.
const SILENT_WAIT_MS: i64 = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A reset of more partitions pauses their whole topics, which keeps the config small.
const LISTED_PARTITIONS_MAX: usize = 1_000;

pub(super) fn selection_of(topics: &[TopicArgument]) -> Selection {
    let mut selection = Selection::default();
    for TopicArgument { topic, partitions } in topics {
        selection.add(topic, partitions);
    }
    selection
}

/// Rejects a group whose members would not obey a hold.
fn check_obeys(group: &GroupDetails) -> Result<(), ToolError> {
    let GroupDetails { protocol, assignor, .. } = group;
    let reason = match group.group.group_type {
        GroupType::Share => "it is a share group; stop its members instead".to_owned(),
        GroupType::Classic if group.members.is_empty() => return Ok(()),
        GroupType::Classic if protocol != "consumer" => {
            format!("its members use the protocol '{protocol}'; for Kafka Connect, use its own pause")
        }
        GroupType::Classic if assignor == "stream" => {
            "Kafka Streams fails if its classic assignment is changed; stop it, or use group.protocol=streams"
                .to_owned()
        }
        // A group that is rebalancing shows no assignor.
        GroupType::Classic if !assignor.is_empty() && !is_standard_assignor(assignor) => {
            format!("its assignor '{assignor}' may keep its own list of partitions; stop the members instead")
        }
        _ => return Ok(()),
    };
    Err(ToolError::failed(format!("group '{}' cannot be changed while it runs: {reason}", group.group.group_id)))
}

fn has_name(member: &MemberDetails, name: &str) -> bool {
    let MemberDetails { member_id, client_id, host, .. } = member;
    MemberNames {
        member_id,
        instance_id: member.instance_id.as_deref(),
        process_id: process_of(member),
        client_id,
        host,
    }
    .contains(name)
}

fn process_of(member: &MemberDetails) -> Option<&str> {
    member.streams.as_ref().map(|streams| streams.process_id.as_str())
}

/// The members with this name, and all threads of their Kafka Streams instances.
fn drained_members<'a>(group: &'a GroupDetails, name: &str) -> Vec<&'a MemberDetails> {
    let named = group.members.iter().filter(|member| has_name(member, name));
    let processes: BTreeSet<&str> = named.filter_map(process_of).collect();
    let is_drained =
        |member: &&MemberDetails| has_name(member, name) || process_of(member).is_some_and(|id| processes.contains(id));
    group.members.iter().filter(is_drained).collect()
}

/// What a command waits for.
#[derive(Clone, Copy)]
enum Release<'a> {
    /// No member reads these partitions.
    Partitions(&'a Selection),
    /// The members with this name read nothing.
    Members(&'a str),
    /// The same in a streams group, where it takes as long as the warm-ups do.
    WarmHandover(&'a str),
}

/// A change of offsets in a running group.
pub(super) struct RunningReset {
    group_id: String,
    selection: Selection,
}

impl RunningReset {
    /// Checks that these offsets of a group can be changed while it runs. Returns `None` if it has no members.
    pub(super) fn of<'a>(
        group: Option<&GroupDetails>,
        partitions: impl ExactSizeIterator<Item = &'a TopicPartition>,
    ) -> Result<Option<Self>, ToolError> {
        let count = partitions.len();
        let Some(group) = group.filter(|group| group.group.state != GroupState::Empty && count > 0) else {
            return Ok(None);
        };
        let group_id = group.group.group_id.clone();
        check_obeys(group)?;
        let mut selection = Selection::default();
        for TopicPartition { topic, partition } in partitions {
            selection.add(topic, &BTreeSet::from_iter((count <= LISTED_PARTITIONS_MAX).then_some(*partition)));
        }

        if let Some(topology) = &group.topology
            && let Some(topic) = topology.internal_topics().iter().find(|topic| selection.0.contains_key(*topic))
        {
            return Err(ToolError::failed(format!(
                "{topic} is an internal topic of the running group '{group_id}'; change only its input topics"
            )));
        }
        Ok(Some(Self { group_id, selection }))
    }
}

impl Session {
    /// Runs `change` while the partitions of `resets` are paused. The broker stores an offset only then.
    pub(super) async fn while_paused(
        &mut self,
        resets: &[RunningReset],
        change: impl AsyncFnOnce(&mut Self) -> Result<(), ToolError>,
    ) -> Result<(), ToolError> {
        if resets.is_empty() {
            return Box::pin(change(self)).await;
        }
        let mut paused_count = 0;
        let work = Box::pin(async {
            for RunningReset { group_id, selection } in resets {
                let hold = Hold::new(Action::Pause(selection.clone()), RESET_REASON);
                paused_count += 1;
                self.add_hold(group_id, Hold { duration_ms: Some(RESET_PAUSE_MS), ..hold }).await?;
            }
            for RunningReset { group_id, selection } in resets {
                self.await_release(group_id, Release::Partitions(selection)).await?;
            }
            change(self).await
        });
        let result = until_signal(async { Ok::<_, String>(work.await) }).await;
        let mut result = result.unwrap_or_else(|reason| Err(ToolError::failed(reason)));
        for RunningReset { group_id, selection } in resets.iter().take(paused_count) {
            let is_own = |hold: &Hold| hold.reason == RESET_REASON && hold.action == Action::Pause(selection.clone());
            result = result.and(self.end_holds(group_id, is_own).await.map(drop));
        }
        result
    }

    async fn add_hold(&mut self, group_id: &str, hold: Hold) -> Result<(), ToolError> {
        self.admin.add_holds(group_id, &Holds(vec![hold])).await.map_err(|error| match error.code() {
            Some(ErrorCode::InvalidConfig | ErrorCode::InvalidRequest) => ToolError::failed(format!(
                "this cluster has no holds, so it cannot act on group '{group_id}' while that runs; stop its members \
                     first (a killed member stays until its session times out)"
            )),
            _ => error.into(),
        })
    }

    /// Removes the selected holds, and returns them.
    async fn end_holds(&mut self, group_id: &str, is_selected: impl Fn(&Hold) -> bool) -> Result<Holds, ToolError> {
        let mut holds = self.admin.holds(group_id).await?;
        holds.0.retain(is_selected);
        if !holds.is_empty() {
            self.admin.remove_holds(group_id, &holds).await?;
        }
        Ok(holds)
    }

    /// Ends the group's holds of one kind, or only those of one member or task.
    async fn release(&mut self, group_id: &str, verb: &str, subject: Option<String>) -> Result<(), ToolError> {
        let subject_of = |hold: &Hold| match &hold.action {
            Action::Drain(name) => Some(name.clone()),
            Action::Move(task) => Some(task.task_id()),
            Action::Pause(_) | Action::Skip(_) => None,
        };
        let is_selected =
            |hold: &Hold| hold.action.verb() == verb && (subject.is_none() || subject_of(hold) == subject);
        let ended = self.end_holds(group_id, is_selected).await?;
        if let Some(subject) = subject.filter(|_| ended.is_empty()) {
            let text = format!("group '{group_id}' has no {verb} of '{subject}'; omit it to end all its {verb}s");
            return Err(ToolError::failed(text));
        }
        self.output.note(format_args!("Ended {}.", pluralize(ended.0.len(), verb)));
        Ok(())
    }

    /// Waits until the members have let go, and the offsets are final.
    async fn await_release(&mut self, group_id: &str, release: Release<'_>) -> Result<(), ToolError> {
        let deadline = self.clock.now().plus_ms(RELEASE_WAIT_MS);
        let mut report_at = Some(self.clock.now().plus_ms(SILENT_WAIT_MS));
        while let Some(obstacle) = self.obstacle(group_id, release).await? {
            let is_warming_up = matches!(release, Release::WarmHandover(_));
            if !is_warming_up && report_at.take_if(|at| self.clock.now() >= *at).is_some() {
                eprint_now(format_args!("Waiting: {obstacle}"));
            }
            if self.clock.now() >= deadline && !is_warming_up {
                return Err(ToolError::failed(format!("after {} s, {obstacle}", RELEASE_WAIT_MS / 1000)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn obstacle(&mut self, group_id: &str, release: Release<'_>) -> Result<Option<String>, ToolError> {
        let Some(group) = self.describe_one(group_id).await? else { return Ok(None) };
        check_obeys(&group)?;
        let word = shell_quoted(group_id);
        let (selection, name) = match release {
            Release::Partitions(selection) => (selection, None),
            Release::Members(name) | Release::WarmHandover(name) => (&Selection::default(), Some(name)),
        };
        let drained = name.map(|name| drained_members(&group, name));
        let mut readers = self.admin.readers(&group, selection).await?;
        readers
            .retain(|id| drained.as_ref().is_none_or(|drained| drained.iter().any(|member| member.member_id == *id)));
        if let Some(member_id) = readers.first() {
            let command =
                self.options.suggested_command(&format!("groups remove-member {word} {}", shell_quoted(member_id)));
            return Ok(Some(format!("member {member_id} has not let go; if it is stuck, run `{command}`")));
        }
        if !matches!(group.group.state, GroupState::Stable | GroupState::Empty) {
            return Ok(Some(format!(
                "the group is {}; `streamkeeper explain {word}` names the member that it waits for, and `groups \
                 remove-member` removes one that is stuck",
                group.group.state
            )));
        }
        let pending = if name.is_none() { self.admin.pending_offset(group_id, selection).await? } else { None };
        Ok(pending
            .map(|partition| format!("an open transaction has the offset of {partition}; see `transactions list`")))
    }
}
