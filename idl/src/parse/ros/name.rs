//! Converts between the names of a ROS 2 type, and finds them from its file's path.
//!
//! One message is `std_msgs/Header` to people, `std_msgs::msg::Header` in IDL, and
//! `std_msgs::msg::dds_::Header_` *on the wire*, which is its DDS type name. The *kind* is the
//! middle part: `msg`, `srv` or `action`.

use std::path::Path;

/// Kinds of interfaces: their folder, their file extension, and part of their names.
pub(crate) const KINDS: [&str; 3] = ["msg", "srv", "action"];

/// The name on the wire: `std_msgs::msg::dds_::Header_`.
pub(crate) fn wire_name(package: &str, kind: &str, name: &str) -> String {
    format!("{package}::{kind}::dds_::{name}_")
}

/// Converts a name on the wire to the one in IDL, or the other way round. `std_msgs::Header` counts
/// as a message's name in IDL. `None` for a name of another shape.
pub(crate) fn alternative_name(name: &str) -> Option<String> {
    let parts: Vec<_> = name.split("::").collect();
    match parts.as_slice() {
        [package, kind, "dds_", name] if KINDS.contains(kind) => {
            Some([*package, *kind, name.strip_suffix('_').unwrap_or(name)].join("::"))
        }
        [package, kind, name] if KINDS.contains(kind) => Some(wire_name(package, kind, name)),
        [package, name] => Some(wire_name(package, "msg", name)),
        _ => None,
    }
}

/// Converts a name in IDL, with all three parts, to the one on the wire.
pub(crate) fn idl_to_wire_name(name: &str) -> Option<String> {
    let mut parts = name.split("::");
    let package = parts.next()?;
    let kind = parts.next()?;
    let name = parts.next()?;
    let is_ros_name = KINDS.contains(&kind) && parts.next().is_none();
    is_ros_name.then(|| wire_name(package, kind, name))
}

/// The name that people write: `std_msgs/Header`, `std_srvs/srv/Trigger_Request`.
pub(crate) fn display_name(name: &str) -> String {
    let name = name.replace("::dds_::", "::");
    let name = name.strip_suffix('_').unwrap_or(&name);
    name.replace("::msg::", "/").replace("::", "/")
}

/// The type that an included file defines: `std_msgs/msg/Header.idl` has
/// `std_msgs::msg::dds_::Header_`.
pub(crate) fn included_type(file: &str) -> Option<String> {
    let parts: Vec<_> = file.strip_suffix(".idl")?.split('/').collect();
    match parts.as_slice() {
        [.., package, kind, name] if KINDS.contains(kind) => Some(wire_name(package, kind, name)),
        _ => None,
    }
}

/// The package, kind and name of a ROS 2 interface file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InterfaceFile {
    pub package: String,
    /// One of [`KINDS`].
    pub kind: &'static str,
    /// The file's name without the extension.
    pub name: String,
}

impl InterfaceFile {
    /// Goes by the path alone: `package/msg/Name.msg`, with any folders below `msg`, or
    /// `package/Name.msg`.
    pub fn of(path: &Path) -> Self {
        let package = package_dir(path).and_then(Path::file_name);
        let kind = match extension_kind(path) {
            // Ready-made parts of services lie in `srv`, and end in `.msg` all the same.
            Some("msg") | None => path.ancestors().skip(1).find_map(folder_kind).unwrap_or("msg"),
            Some(kind) => kind,
        };
        Self {
            package: package.map_or("ros".into(), |name| name.to_string_lossy().into_owned()),
            kind,
            name: path
                .file_stem()
                .map_or("Type".into(), |stem| stem.to_string_lossy().into_owned()),
        }
    }

    /// The name of one of its types on the wire.
    pub fn wire_name(&self, suffix: &str) -> String {
        wire_name(&self.package, self.kind, &format!("{}{suffix}", self.name))
    }
}

/// Whether a file holds ROS 2 types in their own language.
pub(crate) fn is_interface_file(path: &Path) -> bool {
    extension_kind(path).is_some()
}

/// The folder of a file's package: the parent of the nearest `msg`, `srv` or `action` folder, or
/// else the file's own folder.
pub(crate) fn package_dir(path: &Path) -> Option<&Path> {
    match path.ancestors().skip(1).find(|dir| folder_kind(dir).is_some()) {
        Some(dir) => dir.parent(),
        None => path.parent(),
    }
}

/// The folder that holds all packages, if the path ends like `package/msg/Name.idl`.
pub(crate) fn packages_dir(path: &Path) -> Option<&Path> {
    let dir = path.parent()?;
    folder_kind(dir)?;
    dir.parent()?.parent()
}

fn extension_kind(path: &Path) -> Option<&'static str> {
    let extension = path.extension()?;
    KINDS.into_iter().find(|kind| extension == *kind)
}

fn folder_kind(dir: &Path) -> Option<&'static str> {
    let name = dir.file_name()?;
    KINDS.into_iter().find(|kind| name == *kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_give_package_kind_and_name() {
        let of = |path: &str| {
            let interface = InterfaceFile::of(Path::new(path));
            format!("{} {} {}", interface.package, interface.kind, interface.name)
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
        assert_eq!(alternative_name("crane::srv::Lift_Request").as_deref(), Some(wire));
        assert_eq!(alternative_name(wire).as_deref(), Some("crane::srv::Lift_Request"));
        assert_eq!(alternative_name("crane::Hook").as_deref(), Some("crane::msg::dds_::Hook_"));
        assert_eq!(alternative_name("plant::line::pump::State"), None);
        assert_eq!(display_name(wire), "crane/srv/Lift_Request");
        assert_eq!(display_name("crane::msg::dds_::Hook_"), "crane/Hook");
        assert_eq!(included_type("crane/srv/Lift_Request.idl").as_deref(), Some(wire));
        assert_eq!(included_type("crane/Hook.idl"), None);
    }
}
