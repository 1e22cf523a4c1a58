//! The declarations of the commands that act on a running group.

use super::commands::{drain, pause, remove_member, resume, run, undrain};
use super::{move_task, skip};
use crate::ToolError;
use crate::common_options::{CONNECTION, GROUP, TOPIC};
use crate::group_spec::group_tool;
use crate::operands::single_operand;
use crate::options::Options;
use crate::rules::Rule::{self, Conflicts, ExactlyOne, Required, Requires};
use crate::spec::{CommandSpec, Name, options};

options! {
    GROUP_OPTION {
        /// The group, instead of the GROUP argument.
        GROUP: One("id");
    }
    PAUSE_SCOPE {
        /// Pause only this topic, optionally with partitions (orders:0,1). May be repeated.
        TOPIC: Repeated("topic[:partitions]");
    }
    pub(super) SKIP_SCOPE {
        /// The partition of the record, as in orders:2.
        TOPIC: One("topic:partition");
        /// The offset of the record.
        OFFSET = "offset": One("offset");
        /// Take back all skips of the group.
        RELEASE: Flag;
    }
    pub(super) DURATION {
        /// End the hold by itself after this time, such as 30m.
        FOR = "for": IsoDuration;
    }
    pub(super) REASON_OPTION {
        /// Say why. `explain` and the web UI show it.
        REASON = "reason": One("text");
    }
    pub(super) MOVE_OPTIONS {
        /// The task, instead of the TASK argument.
        TASK = "task": One("id");
        /// The instance that is to run the task.
        TO = "to": One("name");
        /// End the move of TASK, or all moves of the group. The assignor then places the task again.
        RELEASE = "release": Flag;
    }
    pub(super) MEMBER_OPTION {
        /// The member, instead of the NAME argument.
        MEMBER = "member": One("name");
    }
}

const NEEDS_GROUP: Rule = Required(&[GROUP], "Missing required GROUP");
const NEEDS_MEMBER: Rule =
    Required(&[MEMBER], "Missing required NAME. `groups describe GROUP --members` lists the members");

pub(crate) const PAUSE: CommandSpec = CommandSpec {
    about: "Make a group's members stop reading. They stay in the group, and Kafka Streams keeps its state warm.

The command returns once they have let go of the partitions. The pause lasts until `groups resume`.",
    sections: &[("Options", &[GROUP_OPTION, PAUSE_SCOPE, DURATION, REASON_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP],
    examples: &[
        ("Pause a group", "billing --reason maintenance"),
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

pub(crate) const SKIP: CommandSpec = CommandSpec {
    about: "Make a group process everything but one record, and print that record as JSON.

The topic and all other readers keep it. The skip ends by itself once the group has committed a later offset.",
    sections: &[("Options", &[GROUP_OPTION, SKIP_SCOPE, REASON_OPTION]), CONNECTION],
    rules: &[
        NEEDS_GROUP,
        Required(&[TOPIC, RELEASE], "Missing required --topic, as in --topic orders:2"),
        Required(&[OFFSET, RELEASE], "Missing required --offset"),
        Conflicts(RELEASE, &[TOPIC, OFFSET, REASON]),
    ],
    examples: &[("Skip a record that crashes its consumer", "billing --topic orders:2 --offset 2633")],
    read_operands: |options| single_operand(options, GROUP),
    operands: "<GROUP> -t <T:P> --offset <OFFSET>",
    main_options: &[TOPIC, OFFSET, REASON, RELEASE],
    ..group_tool("skip", "Make a group skip one record", |invocation| run(invocation, skip::run))
};

pub(crate) const DRAIN: CommandSpec = CommandSpec {
    about: "Make members hand over their work, and get no more. The command returns when they can be stopped.

NAME is a member id, an instance id, a client id, a host or the process id of a Kafka Streams instance. Such an instance \
            keeps each task until its next owner has restored the state.",
    sections: &[("Options", &[GROUP_OPTION, MEMBER_OPTION, DURATION, REASON_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP, NEEDS_MEMBER],
    examples: &[("Drain all members on a host", "billing 10.0.0.7 --reason reboot")],
    read_operands: |options| group_and(options, MEMBER),
    operands: "<GROUP> <NAME>",
    main_options: &[FOR, REASON],
    ..group_tool("drain", "Move the work off a member or a host", |invocation| run(invocation, drain))
};

pub(crate) const UNDRAIN: CommandSpec = CommandSpec {
    about: "End the drain of NAME, or all drains of a group.",
    sections: &[("Options", &[GROUP_OPTION, MEMBER_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP],
    examples: &[("Give a host work again", "billing 10.0.0.7")],
    read_operands: |options| group_and(options, MEMBER),
    operands: "<GROUP> [NAME]",
    ..group_tool("undrain", "Give drained members work again", |invocation| run(invocation, undrain))
};

pub(crate) const MOVE: CommandSpec = CommandSpec {
    about: "Move a task of a streams group to an instance. The command returns when it has warmed up and runs there.

NAME is a member id, an instance id, a client id, a host or a process id. The task stays until it is released, or until the \
            instance leaves the group.",
    sections: &[("Options", &[GROUP_OPTION, MOVE_OPTIONS, DURATION, REASON_OPTION]), CONNECTION],
    rules: &[
        NEEDS_GROUP,
        ExactlyOne(&[TO, RELEASE], "Give either --to NAME or --release"),
        Requires(TO, &[TASK], "Missing required TASK, such as 0_3"),
        Conflicts(RELEASE, &[FOR, REASON]),
    ],
    examples: &[("Move a task", "counts 0_3 --to 10.0.0.7"), ("Let the assignor place it again", "counts 0_3 --release")],
    read_operands: |options| group_and(options, TASK),
    operands: "<GROUP> <TASK> --to <NAME>",
    main_options: &[TO, RELEASE, FOR, REASON],
    ..group_tool("move", "Move a task to an instance", |invocation| run(invocation, move_task::run))
};

pub(crate) const REMOVE_MEMBER: CommandSpec = CommandSpec {
    about: "End a stuck member's session now, so that the others get its work. If it is still running, it joins again.

NAME is a member id, an instance id, a client id, a host or the process id of a Kafka Streams instance. It must name one \
            member or one such instance.",
    sections: &[("Options", &[GROUP_OPTION, MEMBER_OPTION]), CONNECTION],
    rules: &[NEEDS_GROUP, NEEDS_MEMBER],
    examples: &[("Remove a member", "billing worker-3")],
    read_operands: |options| group_and(options, MEMBER),
    operands: "<GROUP> <NAME>",
    ..group_tool("remove-member", "End a stuck member's session", |invocation| run(invocation, remove_member))
};

fn group_and(options: &mut Options, second: Name) -> Result<(), ToolError> {
    if !options.has(GROUP) && !options.positional.is_empty() {
        let group_id = options.positional.remove(0);
        options.add(GROUP, [group_id]);
    }
    single_operand(options, second)
}
