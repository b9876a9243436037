//! The memory limit of the process's control group, in versions 1 and 2 of the interface.

use std::path::Path;

/// Returns the lowest limit of the process's group and its ancestors. `membership` is the content of
/// `/proc/self/cgroup`. A container may see its own group as the root, so missing files are ignored.
pub(super) fn memory_limit(
    membership: &str,
    read: impl Fn(&Path) -> Option<String>,
) -> Option<u64> {
    let lowest_limit = |controller: &str, mount_point: &str, file: &str| {
        let groups = group_of(membership, controller).unwrap_or(Path::new("")).ancestors();
        let contents =
            groups.filter_map(|group| read(&Path::new(mount_point).join(group).join(file)));
        contents.filter_map(|content| content.trim().parse::<u64>().ok()).min()
    };

    let version_2 = lowest_limit("", "/sys/fs/cgroup", "memory.max");
    version_2.or_else(|| lowest_limit("memory", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"))
}

/// Finds the relative path in a line such as `4:cpu,memory:/a/b`. Version 2 has an empty list of controllers.
fn group_of<'m>(membership: &'m str, controller: &str) -> Option<&'m Path> {
    membership.lines().find_map(|line| {
        let (_, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(":/")?;
        controllers.split(',').any(|listed| listed == controller).then_some(Path::new(group))
    })
}

#[cfg(test)]
mod tests {
    use super::memory_limit;
    use std::path::Path;

    fn limit(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        memory_limit(membership, |path| {
            let file =
                files.iter().find(|(name, _)| Path::new("/sys/fs/cgroup").join(name) == path);
            file.map(|(_, content)| format!("{content}\n"))
        })
    }

    #[test]
    fn lowest_limit_of_all_ancestors_applies() {
        let files = [
            ("pod/app:1/main/memory.max", "max"),
            ("pod/app:1/memory.max", "900"),
            ("pod/memory.max", "500"),
            ("other/memory.max", "100"),
        ];
        assert_eq!(limit("0::/pod/app:1/main\n", &files), Some(500));
        assert_eq!(limit("0::/unlimited\n", &files), None);
    }

    #[test]
    fn version_1_uses_the_memory_controller() {
        let files = [
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/app/memory.limit_in_bytes", "500"),
            ("memory/other/memory.limit_in_bytes", "100"),
        ];
        assert_eq!(limit("5:pids:/other\n4:cpu,memory:/app\n0::/other\n", &files), Some(500));
    }

    #[test]
    fn container_sees_its_group_as_the_root() {
        assert_eq!(limit("0::/\n", &[("memory.max", "500")]), Some(500));
        assert_eq!(
            limit("4:memory:/docker/1f\n", &[("memory/memory.limit_in_bytes", "500")]),
            Some(500)
        );
    }
}
