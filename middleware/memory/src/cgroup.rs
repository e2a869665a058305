//! Finds the control group (cgroup) of this process, with version 1 or 2 of the kernel's interface.
//!
//! A *controller* is the kernel's part that manages one resource, such as `cpu` or `memory`. In v1
//! each has a hierarchy of its own, and in v2 they share one.

use std::path::{Path, PathBuf};

use crate::host::read;

/// Where this process's cgroup is in the hierarchy of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CgroupLocation {
    pub dir: PathBuf,
    /// The highest cgroup that this process can see. It is `dir` or one of its ancestors.
    pub mount_point: PathBuf,
    pub is_v2: bool,
}

impl CgroupLocation {
    pub fn of(controller: &str) -> Option<Self> {
        Self::find(controller, &read("/proc/self/cgroup"), &read("/proc/self/mountinfo"))
    }

    /// Takes the texts of `/proc/self/cgroup` and `/proc/self/mountinfo`.
    pub fn find(controller: &str, memberships: &str, mounts: &str) -> Option<Self> {
        let membership = Membership::find(controller, memberships)?;
        // A later mount hides an earlier one at the same place.
        mounts.lines().rev().find_map(|line| Self::in_mount(controller, &membership, line))
    }

    /// Locates our cgroup in one mount, if that is of the right hierarchy and contains it.
    fn in_mount(controller: &str, membership: &Membership, line: &str) -> Option<Self> {
        // proc_pid_mountinfo(5): `ID PARENT DEVICE ROOT MOUNT_POINT … - TYPE SOURCE OPTIONS`.
        let (mount, filesystem) = line.split_once(" - ")?;
        let mount: Vec<&str> = mount.split(' ').collect();
        let filesystem: Vec<&str> = filesystem.split(' ').collect();
        let [_, _, _, root, mount_point, ..] = mount[..] else { return None };

        let is_v2 = membership.is_v2;
        let has_controller = match filesystem[..] {
            ["cgroup2", ..] => is_v2,
            ["cgroup", _, options, ..] => !is_v2 && comma_list_has(options, controller),
            _ => false,
        };
        if !has_controller {
            return None;
        }

        let relative = Path::new(membership.path).strip_prefix(root).ok()?;
        // A cgroup outside of our cgroup namespace cannot be reached through the mount.
        if relative.starts_with("..") {
            return None;
        }
        let mount_point = PathBuf::from(mount_point);
        Some(Self { dir: mount_point.join(relative), mount_point, is_v2 })
    }

    /// The folders of the cgroup and of its ancestors, whose limits apply to it too.
    pub(crate) fn lineage(&self) -> impl Iterator<Item = &Path> {
        self.dir.ancestors().take_while(|dir| dir.starts_with(&self.mount_point))
    }
}

/// A line of `/proc/self/cgroup`, which has the form `ID:CONTROLLERS:PATH`: see cgroups(7).
struct Membership<'a> {
    controllers: &'a str,
    path: &'a str,
    is_v2: bool,
}

impl<'a> Membership<'a> {
    /// A host may have both versions. A controller that a v1 hierarchy has is then missing in v2.
    fn find(controller: &str, text: &'a str) -> Option<Self> {
        let mut lines = text.lines().filter_map(Self::parse);
        let v1 = lines.clone().find(|line| comma_list_has(line.controllers, controller));
        v1.or_else(|| lines.find(|line| line.is_v2))
    }

    fn parse(line: &'a str) -> Option<Self> {
        let (_id, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        Some(Self { controllers, path, is_v2: controllers.is_empty() })
    }
}

fn comma_list_has(list: &str, word: &str) -> bool {
    list.split(',').any(|item| item == word)
}
