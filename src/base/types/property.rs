//! Shared configuration for property tests. The seed is fixed, so a failure reproduces on every host.
//!
//! `PROPTEST_RNG_SEED` chooses another seed and `PROPTEST_CASES` another number of cases.

/// The configuration that runs a sample of `$cases` cases from the fixed seed. It is a macro, so that only tests depend
/// on proptest.
#[macro_export]
macro_rules! seeded {
    ($cases:expr) => {{
        use proptest::test_runner::{Config, RngSeed};
        const SEED: u64 = 11;
        // `Config::default()` has already applied the environment variables.
        let mut config = Config { failure_persistence: None, ..Config::default() };
        if std::env::var_os("PROPTEST_CASES").is_none() {
            config.cases = $crate::types::seeds::sample_size($cases).try_into().expect("there are few cases");
        }
        if config.rng_seed == RngSeed::Random {
            config.rng_seed = RngSeed::Fixed(SEED);
        }
        config
    }};
}
