//! Shared configuration for property tests. The seed is fixed, so a failure reproduces on every host.
//!
//! `PROPTEST_RNG_SEED` chooses another seed and `PROPTEST_CASES` another number of cases.

use proptest::test_runner::{Config, RngSeed};

const SEED: u64 = 11;

/// Runs a sample of `cases` cases from the fixed seed.
pub(crate) fn seeded(cases: u32) -> Config {
    // `Config::default()` has already applied the environment variables.
    let mut config = Config { failure_persistence: None, ..Config::default() };
    if std::env::var_os("PROPTEST_CASES").is_none() {
        config.cases = super::seeds::sample_size(cases.into()).try_into().expect("at most `cases`");
    }
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(SEED);
    }
    config
}
