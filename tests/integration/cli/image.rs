//! The container image keeps its data on a volume. These tests run its start script without a container engine: the
//! script's paths are moved below a temporary directory, which has a mount table like a container's.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const DOCKERFILE: &str = include_str!("../../../packaging/image/Dockerfile");
const SCRIPT: &str = include_str!("../../../packaging/image/run");

fn instructions(name: &str) -> impl Iterator<Item = &'static str> {
    DOCKERFILE.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
}

/// Returns the default data directory of a container with these mounts, files and variables, or the script's error.
fn data_dir(mounts: &[&'static str], files: &[&str], variables: &[(&str, &str)]) -> Result<String, String> {
    let temp_dir = tempfile::tempdir().expect("a temporary directory");
    let root = temp_dir.path().canonicalize().expect("the directory exists").display().to_string();
    let write = |path: &str, text: &str| fs::write(format!("{root}{path}"), text).expect("the file is writable");

    let mut table = Vec::new();
    for mount in mounts.iter().copied().chain(instructions("VOLUME")) {
        fs::create_dir_all(format!("{root}{mount}")).expect("a directory can be created");
        table.push(format!("/dev/sda {root}{mount} ext4 rw 0 0\n"));
    }
    write("/mounts", &table.concat());
    for file in files {
        write(file, "");
    }
    write("/streamkeeper", "#!/bin/sh\necho \"$PWD/data\"\n");
    fs::set_permissions(format!("{root}/streamkeeper"), fs::Permissions::from_mode(0o700))
        .expect("the mode can be set");

    let mut script = SCRIPT.replace("/proc/self/mounts", &format!("{root}/mounts"));
    for path in ["/var/lib/kafka", "/bitnami", "/kafka"] {
        script = script.replace(&format!(" {path}"), &format!(" {root}{path}"));
    }
    let working_dir = instructions("WORKDIR").last().expect("the image has a working directory");
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &script]).current_dir(format!("{root}{working_dir}"));
    command.env_clear().env("PATH", format!("{root}:/usr/bin:/bin")).envs(variables.iter().copied());
    let output = command.output().expect("sh starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().replace(&root, "");
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[test]
fn default_data_directory_is_a_declared_volume() {
    let dir = data_dir(&[], &[], &[]).expect("the broker starts");
    assert_eq!(dir, "/var/lib/kafka/data");
    assert_eq!(instructions("VOLUME").collect::<Vec<_>>(), [dir]);
}

#[test]
fn volume_at_the_path_of_another_image_is_preferred_to_an_empty_declared_one() {
    for mount in ["/bitnami", "/bitnami/kafka", "/bitnami/kafka/data"] {
        assert_eq!(data_dir(&[mount], &[], &[]).as_deref(), Ok("/bitnami/kafka/data"), "{mount}");
    }
    assert_eq!(data_dir(&["/kafka"], &[], &[]).as_deref(), Ok("/kafka/data"));
}

#[test]
fn existing_data_in_the_declared_volume_stays_in_use() {
    assert_eq!(data_dir(&["/bitnami"], &["/var/lib/kafka/data/FORMAT"], &[]).as_deref(), Ok("/var/lib/kafka/data"));
}

#[test]
fn volume_whose_data_the_declared_one_would_hide_is_rejected() {
    let error = data_dir(&["/var/lib/kafka"], &[], &[]).expect_err("the broker does not start");
    assert!(error.contains("mount it at /kafka instead"), "{error}");
    assert!(data_dir(&["/var/lib/kafka"], &[], &[("KAFKA_LOG_DIRS", "/var/lib/kafka/logs")]).is_ok());
}
