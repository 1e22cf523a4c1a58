//! Decides whether a build runs the slow assertions. `ARCHITECTURE.md` has the rules for assertions.

/// Whether the compiler does not optimize this build.
pub const IS_UNOPTIMIZED: bool = matches!(env!("STREAMKEEPER_OPT_LEVEL").as_bytes(), b"0");

/// Whether this is an unoptimized build, a fuzz target, or a test with a profile that inherits from `dev`, such as an
/// optimized simulation. A checked build also runs the assertions that are too slow for production, and treats every
/// failed assertion as fatal.
///
/// `cfg!(test)` alone would not do, because it is false in every crate below the one under test.
pub const IS_CHECKED_BUILD: bool = IS_UNOPTIMIZED
    || cfg!(fuzzing)
    || cfg!(any(test, feature = "test-support")) && matches!(env!("STREAMKEEPER_PROFILE").as_bytes(), b"debug");
