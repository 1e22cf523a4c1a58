//! Decides whether a build runs the slow assertions. `ARCHITECTURE.md` has the rules for assertions.

/// Whether this is a unit test, a simulation, a fuzz target or an unoptimized build. A checked build also runs the
/// assertions that are too slow for production, and treats every failed assertion as fatal.
pub(crate) const IS_CHECKED_BUILD: bool =
    cfg!(any(test, fuzzing)) || matches!(env!("STREAMKEEPER_OPT_LEVEL").as_bytes(), b"0");
