//! Damage to any one file of the KV store or of its second copy loses nothing, and needs no command.

use streamkeeper_base::types::{Rng, seeds};

use super::*;

const BLOCK_BYTES: usize = 4096;

/// Every damage of the file or directory `path`, with a description.
fn damaged_versions(files: &Files, path: &Path, rng: &mut Rng) -> Vec<(String, Files)> {
    let mut deleted = files.clone();
    deleted.retain(|other, _| !other.starts_with(path));
    let mut versions = vec![("deleted".to_owned(), deleted)];
    let Some(used_bytes) = files.get(path).and_then(|bytes| bytes.iter().rposition(|byte| *byte != 0)) else {
        return versions;
    };

    let random = (0..seeds::sample_size(4)).map(|_| usize::try_from(rng.below(used_bytes as u64)).unwrap());
    for position in [0, used_bytes].into_iter().chain(random) {
        let (mut zeroed, mut truncated) = (files.clone(), files.clone());
        zeroed.get_mut(path).unwrap().chunks_mut(BLOCK_BYTES).nth(position / BLOCK_BYTES).unwrap().fill(0);
        truncated.get_mut(path).unwrap().truncate(position);
        versions.push((format!("zeroed around byte {position}"), zeroed));
        versions.push((format!("truncated to {position} bytes"), truncated));
    }
    versions
}

fn assert_no_damage_loses_data(shutdown: ShutdownMode) {
    let mut rng = Rng::from_seed(1);
    let original = fill(&[], shutdown);
    let intact = power_loss::read(original.path());
    let expected = observe(original.path()).unwrap();
    let of_state = intact.keys().filter(|path| path.starts_with("state") || path.starts_with("state-copy"));
    let paths: Vec<&Path> = of_state.map(AsRef::as_ref).chain(["state", "state-copy"].map(Path::new)).collect();
    assert!(paths.len() >= 6, "{paths:?}");

    for path in paths {
        for (damage, files) in damaged_versions(&intact, path, &mut rng) {
            let case = format!("{} {damage}", path.display());
            let dir = temp_dir();
            power_loss::write(dir.path(), &files);
            let (corruption_count, output) = run_verify(dir.path());
            assert_eq!(corruption_count, 0, "{case}: {output}");
            assert!(observe(dir.path()).expect(&case) == expected, "{case}");

            // The startup has mended the damaged copy, so the other one may now be lost.
            let other = if path.starts_with("state") { "state-copy" } else { "state" };
            fs::remove_dir_all(dir.path().join(other)).unwrap();
            assert!(observe(dir.path()).expect(&case) == expected, "{case}, then without {other}");
        }
    }
}

#[test]
fn damaged_state_loses_nothing_after_a_clean_stop() {
    assert_no_damage_loses_data(ShutdownMode::Stop);
}

#[test]
fn damaged_state_loses_nothing_after_a_crash() {
    assert_no_damage_loses_data(ShutdownMode::Crash);
}

#[test]
fn damage_to_both_copies_fails_the_startup_and_changes_nothing() {
    for second_copy_bytes in [0, 100] {
        let dir = fill(&[], ShutdownMode::Stop);
        corrupt_kv_store(dir.path());
        let second_copy = dir.path().join("state-copy/checkpoints");
        fs::File::options().write(true).open(second_copy).unwrap().set_len(second_copy_bytes).unwrap();
        let before = files(dir.path());
        let error = observe(dir.path()).unwrap_err();
        assert!(error.contains("second copy") && error.contains("from a backup"), "{error}");
        assert!(files(dir.path()) == before, "nothing was changed");
        assert_eq!(run_verify(dir.path()).0, 1);
    }
}
