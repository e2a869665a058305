//! What ROS 2 types are called, in files and on the wire.

use std::path::Path;

/// Kinds of interfaces: their folder, their file extension, and part of their names.
pub(crate) const KINDS: [&str; 3] = ["msg", "srv", "action"];

/// The name on the wire: `std_msgs::msg::dds_::Header_`.
pub(crate) fn wire(package: &str, kind: &str, name: &str) -> String {
    format!("{package}::{kind}::dds_::{name}_")
}

/// The other name of a ROS 2 type, if it is one: the one on the wire of `std_msgs::msg::Header` and
/// `std_msgs::Header`, and the one in IDL, `std_msgs::msg::Header`, of that on the wire.
pub(crate) fn other(name: &str) -> Option<String> {
    let parts: Vec<_> = name.split("::").collect();
    match parts.as_slice() {
        [package, kind, "dds_", name] if KINDS.contains(kind) => {
            Some([*package, *kind, name.strip_suffix('_').unwrap_or(name)].join("::"))
        }
        [package, kind, name] if KINDS.contains(kind) => Some(wire(package, kind, name)),
        [package, name] => Some(wire(package, "msg", name)),
        _ => None,
    }
}

/// The name on the wire of a ROS 2 type by the one it has in IDL, `std_msgs::msg::Header`.
pub(crate) fn on_wire(name: &str) -> Option<String> {
    let mut parts = name.split("::");
    let (package, kind, name) = (parts.next()?, parts.next()?, parts.next()?);
    (KINDS.contains(&kind) && parts.next().is_none()).then(|| wire(package, kind, name))
}

/// As people write it: `std_msgs/Header`, `std_srvs/srv/Trigger_Request`.
pub(crate) fn short(name: &str) -> String {
    let name = name.replace("::dds_::", "::");
    let name = name.strip_suffix('_').unwrap_or(&name);
    name.replace("::msg::", "/").replace("::", "/")
}

/// The type that an included file defines: `std_msgs/msg/Header.idl` has
/// `std_msgs::msg::dds_::Header_`.
pub(crate) fn included(file: &str) -> Option<String> {
    let parts: Vec<_> = file.strip_suffix(".idl")?.split('/').collect();
    match parts.as_slice() {
        [.., package, kind, name] if KINDS.contains(kind) => Some(wire(package, kind, name)),
        _ => None,
    }
}

/// The package, kind and name of a ROS 2 interface file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InterfaceFile {
    pub package: String,
    /// One of [`KINDS`].
    pub kind: &'static str,
    /// Its name without the extension.
    pub name: String,
}

impl InterfaceFile {
    /// By the path alone: `package/msg/Name.msg` or `package/Name.msg`, with any folders below
    /// `msg`.
    pub fn of(path: &Path) -> Self {
        let ends = path.extension().and_then(|end| kind(&end.to_string_lossy()));
        let holder = holder(path);
        let package = holder.and_then(Path::file_name);
        // Ready-made parts of services lie in `srv`, and end in `.msg` all the same.
        let folder = path.ancestors().skip(1).filter_map(Path::file_name);
        let folder = folder.map(|name| kind(&name.to_string_lossy())).find_map(|kind| kind);
        Self {
            package: package.map_or("ros".into(), |name| name.to_string_lossy().into_owned()),
            kind: match ends {
                Some("msg") | None => folder.unwrap_or("msg"),
                Some(kind) => kind,
            },
            name: path.file_stem().map_or("Type".into(), |s| s.to_string_lossy().into_owned()),
        }
    }

    /// The name of one of its types on the wire.
    pub fn wire(&self, suffix: &str) -> String {
        wire(&self.package, self.kind, &format!("{}{suffix}", self.name))
    }
}

/// Whether a file holds ROS 2 types in their own language.
pub(crate) fn is_ros(path: &Path) -> bool {
    path.extension().is_some_and(|end| kind(&end.to_string_lossy()).is_some())
}

/// The folder around that of the kind, else the one the file is in.
pub(crate) fn holder(path: &Path) -> Option<&Path> {
    let is_kind =
        |dir: &&Path| dir.file_name().is_some_and(|name| kind(&name.to_string_lossy()).is_some());
    match path.ancestors().skip(1).find(is_kind) {
        Some(dir) => dir.parent(),
        None => path.parent(),
    }
}

/// The folder around the packages, of a file that lies as `package/msg/Name.idl` does.
pub(crate) fn packages(path: &Path) -> Option<&Path> {
    let dir = path.parent()?;
    kind(&dir.file_name()?.to_string_lossy())?;
    dir.parent()?.parent()
}

fn kind(text: &str) -> Option<&'static str> {
    KINDS.into_iter().find(|kind| *kind == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_give_package_kind_and_name() {
        let of = |path: &str| {
            let place = InterfaceFile::of(Path::new(path));
            format!("{} {} {}", place.package, place.kind, place.name)
        };
        assert_eq!(of("share/crane/msg/Hook.msg"), "crane msg Hook");
        assert_eq!(of("crane/msg/load/heavy/Hook.msg"), "crane msg Hook");
        assert_eq!(of("crane/Hook.msg"), "crane msg Hook");
        assert_eq!(of("crane/srv/Lift_Response.msg"), "crane srv Lift_Response");
        assert_eq!(of("crane/Lift.srv"), "crane srv Lift");
        assert_eq!(of("Hook.msg"), "ros msg Hook");
    }

    #[test]
    fn a_type_has_a_name_in_idl_and_one_on_the_wire() {
        let wire = "crane::srv::dds_::Lift_Request_";
        assert_eq!(other("crane::srv::Lift_Request").as_deref(), Some(wire));
        assert_eq!(other(wire).as_deref(), Some("crane::srv::Lift_Request"));
        assert_eq!(other("crane::Hook").as_deref(), Some("crane::msg::dds_::Hook_"));
        assert_eq!(other("plant::line::pump::State"), None);
        assert_eq!(short(wire), "crane/srv/Lift_Request");
        assert_eq!(short("crane::msg::dds_::Hook_"), "crane/Hook");
        assert_eq!(included("crane/srv/Lift_Request.idl").as_deref(), Some(wire));
        assert_eq!(included("crane/Hook.idl"), None);
    }
}
