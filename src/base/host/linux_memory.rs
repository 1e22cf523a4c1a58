//! Determines the memory limit of this process on Linux.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The minimum of the host's memory, the cgroup limits, and `ulimit -d` and `-v`.
pub(crate) fn memory_limit() -> Option<usize> {
    let system = system_limit(&|path| std::fs::read_to_string(path).ok());
    let limit = memory_ulimit().into_iter().chain(system).min()?;
    usize::try_from(limit).ok()
}

/// The minimum of `ulimit -d` and `-v`. Unlike a cgroup, they also count memory that is mapped but never used.
pub fn memory_ulimit() -> Option<u64> {
    [Resource::Data, Resource::As].into_iter().filter_map(|resource| getrlimit(resource).current).min()
}

fn system_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let host = read(Path::new("/proc/meminfo")).and_then(|meminfo| host_memory(&meminfo));
    let cgroups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    cgroups.lines().filter_map(|line| cgroup_limit(line, read)).chain(host).min()
}

fn host_memory(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.trim().strip_suffix(" kB")?.parse().ok()?;
    kib.checked_mul(1024)
}

/// The limit of the cgroup in one line of `/proc/self/cgroup`.
///
/// The limits of ancestor cgroups apply too, so this checks every directory up to the root of the cgroup mount. That
/// also covers a container without a cgroup namespace. There, `line` holds the host's path, which does not exist in the
/// container's mount, and the container's limit is at the root of the mount.
fn cgroup_limit(line: &str, read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let (_hierarchy, rest) = line.split_once(':')?;
    let (controllers, path) = rest.split_once(':')?;
    let (mount, file_names): (_, &[_]) = if controllers.is_empty() {
        ("/sys/fs/cgroup", &["memory.max", "memory.high"])
    } else if controllers.split(',').any(|controller| controller == "memory") {
        ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
    } else {
        return None;
    };
    let directories = Path::new(path.trim_start_matches('/')).ancestors().map(|cgroup| Path::new(mount).join(cgroup));
    let files = directories.flat_map(|directory| file_names.iter().map(move |name| directory.join(name)));
    // An unlimited cgroup does not lower the minimum. In version 2 it reads "max", which does not parse. In version 1
    // it reads as a huge number.
    files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(cgroup: &str, files: &[(&str, &str)]) -> Option<u64> {
        let system = [("/proc/meminfo", "MemTotal:        1000 kB\nMemFree: 5 kB\n"), ("/proc/self/cgroup", cgroup)];
        system_limit(&|path| {
            system.iter().chain(files).find(|(name, _)| Path::new(name) == path).map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn host_memory_applies_without_a_cgroup_limit() {
        assert_eq!(limit("0::/\n", &[("/sys/fs/cgroup/memory.max", "max\n")]), Some(1_024_000));
        let unlimited = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n")];
        assert_eq!(limit("4:memory:/\n", &unlimited), Some(1_024_000));
        assert_eq!(system_limit(&|_| None), None);
    }

    #[test]
    fn smallest_limit_of_a_cgroup_and_its_ancestors_applies() {
        let files = [
            ("/sys/fs/cgroup/system.slice/a.service/memory.max", "900\n"),
            ("/sys/fs/cgroup/system.slice/memory.high", "700\n"),
        ];
        assert_eq!(limit("0::/system.slice/a.service\n", &files), Some(700));
    }

    #[test]
    fn a_container_that_sees_the_hosts_path_finds_its_limit_at_the_root() {
        let files = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n")];
        assert_eq!(limit("5:cpu:/docker/1\n4:memory:/docker/1\n0::/\n", &files), Some(500));
    }
}
