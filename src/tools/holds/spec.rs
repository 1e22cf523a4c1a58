//! The declarations of the commands that act on a running group.

use super::commands::{pause, remove_member, resume, run};
use crate::common_options::{CONNECTION, GROUP, TOPIC};
use crate::group_spec::group_tool;
use crate::operands::single_operand;
use crate::options::Options;
use crate::rules::Rule::{self, Required};
use crate::spec::{CommandSpec, options};
use crate::ToolError;

options! {
    GROUP_OPTION {
        /// The group, instead of the GROUP argument.
        GROUP: One("id");
    }
    PAUSE_SCOPE {
        /// Pause only this topic, optionally with partitions (orders:0,1). May be repeated.
        TOPIC: Repeated("topic[:partitions]");
    }
    pub(super) HOLD_OPTIONS {
        /// End the hold by itself after this time, such as 30m.
        FOR = "for": IsoDuration;
        /// Say why. `explain` and the web UI show it.
        REASON = "reason": One("text");
    }
    pub(super) MEMBER_OPTION {
        /// The member, instead of the NAME argument.
        MEMBER = "member": One("name");
    }
}

const NEEDS_GROUP: Rule = Required(&[GROUP], "Missing required GROUP");
const NEEDS_MEMBER: Rule = Required(&[MEMBER], "Missing required NAME. `groups describe GROUP --members` lists the members");

pub(crate) const PAUSE: CommandSpec = CommandSpec {
    about: "Make a group's members stop reading. They stay in the group, and Kafka Streams keeps its state warm.

The command returns once they have let go of the partitions. The pause lasts until `groups resume`.",
    sections: &[("Options", &[GROUP_OPTION, PAUSE_SCOPE, HOLD_OPTIONS]), CONNECTION],
    rules: &[NEEDS_GROUP],
    examples: &[
        ("Pause a group", "billing --reason 'database upgrade'"),
        ("Pause one partition for half an hour", "billing --topic orders:2 --for 30m"),
    ],
    read_operands: |options| single_operand(options, GROUP),
    operands: "<GROUP>",
    main_options: &[TOPIC, FOR, REASON],
    ..group_tool("pause", "Make a running group stop reading", |invocation| run(invocation, pause))
};

pub(crate) const RESUME: CommandSpec = CommandSpec {
    about: "End all pauses of a group. Its members get the partitions back with their next heartbeats.",
    sections: &[("Options", &[GROUP_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP],
    examples: &[("Resume a group", "billing")],
    read_operands: |options| single_operand(options, GROUP),
    operands: "<GROUP>",
    ..group_tool("resume", "Let a paused group read again", |invocation| run(invocation, resume))
};

pub(crate) const REMOVE_MEMBER: CommandSpec = CommandSpec {
    about: "End a stuck member's session now, so that the others get its work. If it is still running, it joins again.

NAME is a member id, an instance id, a client id, a host or the process id of a Kafka Streams instance. It must name one \
            member or one such instance.",
    sections: &[("Options", &[GROUP_OPTION, MEMBER_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP, NEEDS_MEMBER],
    examples: &[("Remove a member", "billing worker-3")],
    read_operands: group_and_member,
    operands: "<GROUP> <NAME>",
    ..group_tool("remove-member", "End a stuck member's session", |invocation| run(invocation, remove_member))
};

fn group_and_member(options: &mut Options) -> Result<(), ToolError> {
    if !options.has(GROUP) && !options.positional.is_empty() {
        let group_id = options.positional.remove(0);
        options.add(GROUP, [group_id]);
    }
    single_operand(options, MEMBER)
}
