//! The declaration of `streamkeeper users`.

use crate::common_options::{ALTER, CONNECTION, CREATE, DELETE};
use crate::rules::Rule::Requires;
use crate::spec::{CommandSpec, options, page, tool};

pub(crate) const NATIVE: CommandSpec = CommandSpec {
    about: "Manage the SCRAM users of any Kafka cluster.

The password is read from --password-file, or else from stdin. A terminal prompts for it twice.",
    sections: &[("User and credentials", &[CREDENTIALS]), CONNECTION],
    rules: &[
        Requires(PASSWORD_FILE, &[CREATE, ALTER], "--password-file can be used only with create or alter"),
        Requires(ITERATIONS, &[CREATE, ALTER], "--iterations can be used only with create or alter"),
        Requires(MECHANISM, &[CREATE, ALTER, DELETE], "--mechanism can be used only with create or alter or delete"),
        Requires(IF_NOT_EXISTS, &[CREATE], "--if-not-exists can be used only with create"),
        Requires(IF_EXISTS, &[DELETE], "--if-exists can be used only with delete"),
    ],
    examples: &[
        ("Create a user, with a prompt for the password", "create alice"),
        ("Change the password from a script", "alter alice --password-file /run/secrets/alice"),
    ],
    subcommands: SUBCOMMANDS,
    read_operands: super::action_and_user,
    client_id: "streamkeeper-users",
    ..tool("users", "List, create, alter or delete SCRAM users", super::run)
};

const SUBCOMMANDS: &[CommandSpec] = &[
    page("list", "List users and their mechanisms (default)").takes("[NAME]", &[]).examples(&[("List all users", "")]),
    page("create", "Create a user")
        .takes("<NAME>", &[PASSWORD_FILE, MECHANISM, ITERATIONS, IF_NOT_EXISTS])
        .examples(&[("Read the password from a prompt or stdin", "alice")]),
    page("alter", "Change a user's password")
        .takes("<NAME>", &[PASSWORD_FILE, MECHANISM, ITERATIONS])
        .examples(&[("Read the password from a file", "alice --password-file password.txt")]),
    page("delete", "Delete a user's credentials")
        .takes("<NAME>", &[MECHANISM, IF_EXISTS])
        .examples(&[("Delete a user", "alice")]),
];

options! {
    CREDENTIALS {
        /// In place of NAME, for a name that contains a colon.
        USER = "user": One("name");
        /// Read the password from this one-line file.
        PASSWORD_FILE = "password-file": One("file");
        /// SCRAM-SHA-256 or SCRAM-SHA-512. The default is both for create, and otherwise those that the user has. With
        /// alter, the other one gets the new password too, if the user has it.
        MECHANISM = "mechanism": One("name");
        /// The iteration count, from 4096 to 16384. The default is the current count, or 4096.
        ITERATIONS = "iterations": One("count");
        /// With create, do nothing if the user exists.
        IF_NOT_EXISTS = "if-not-exists": Flag;
        /// With delete, do not fail if the user does not exist.
        IF_EXISTS = "if-exists": Flag;
        PASSWORD = "password": Unsupported("other users can see arguments; use stdin or --password-file");
    }
}
