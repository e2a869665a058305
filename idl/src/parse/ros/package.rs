//! Finds the ROS 2 package that a file belongs to. The package is part of every type's name, and
//! its folder may be called otherwise (`crane-2.1`), so a `package.xml` takes precedence over the
//! path.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::name::{InterfaceFile, package_dir};
use crate::parse::read::read;

/// Packages of the files below one folder.
#[derive(Debug)]
pub(crate) struct Packages {
    /// The folder as the caller named it, with which the paths of its files begin.
    top: PathBuf,
    /// The same folder with links and `..` resolved, so that its ancestors can be searched.
    canonical_top: PathBuf,
    /// What the `package.xml` of a folder says, if it has one.
    names_by_dir: HashMap<PathBuf, Option<String>>,
}

impl Packages {
    pub fn below(top: &Path) -> Self {
        let top = if top.as_os_str().is_empty() { Path::new(".") } else { top };
        let canonical_top = top.canonicalize().unwrap_or_else(|_| top.to_owned());
        Self { top: top.to_owned(), canonical_top, names_by_dir: HashMap::new() }
    }

    /// The package, kind and name of a file. The nearest `package.xml` upward names the package.
    pub fn interface_file(&mut self, file: &Path) -> InterfaceFile {
        let relative = file.strip_prefix(&self.top).unwrap_or(file);
        let path = self.canonical_top.join(relative);
        let mut interface = InterfaceFile::of(&path);

        // A folder of packages may lie anywhere, even inside another package. So if the file's
        // package folder is below the top, a `package.xml` above the top does not count.
        let canonical_top = self.canonical_top.clone();
        let is_package_below_top = package_dir(&path)
            .is_some_and(|dir| dir != canonical_top && dir.starts_with(&canonical_top));
        for dir in path.ancestors().skip(1) {
            if is_package_below_top && !dir.starts_with(&canonical_top) {
                break;
            }
            if let Some(name) = self.package_name(dir) {
                interface.package = name;
                break;
            }
        }
        interface
    }

    fn package_name(&mut self, dir: &Path) -> Option<String> {
        if let Some(name) = self.names_by_dir.get(dir) {
            return name.clone();
        }
        let file = dir.join("package.xml");
        let name = if file.is_file() { read_package_name(&file) } else { None };
        self.names_by_dir.insert(dir.to_owned(), name.clone());
        name
    }
}

/// The `<name>` of a `<package>`.
fn read_package_name(manifest: &Path) -> Option<String> {
    let xml = read(manifest).ok()?.text;
    let document = roxmltree::Document::parse(&xml).ok()?;
    let package = document.root_element();
    let name = package.children().find(|node| node.has_tag_name("name"))?.text()?.trim();
    (package.has_tag_name("package") && !name.is_empty()).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_is_named_by_its_file_wherever_one_stands() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("crane-2.1");
        std::fs::create_dir_all(root.join("msg/load")).unwrap();
        std::fs::create_dir_all(root.join("vendor/hoist/msg")).unwrap();
        let xml = "<?xml version=\"1.0\"?>\n<?xml-model href=\"x\"?>\n<package format=\"3\">\
                   <!-- it lifts --><name> crane_msgs </name><version>2.1.0</version></package>";
        std::fs::write(root.join("package.xml"), xml).unwrap();
        let package =
            |top: &Path, file: &str| Packages::below(top).interface_file(&top.join(file)).package;
        assert_eq!(package(dir.path(), "crane-2.1/msg/Hook.msg"), "crane_msgs");
        assert_eq!(package(&root, "msg/load/Hook.msg"), "crane_msgs");
        assert_eq!(package(&root.join("msg"), "Hook.msg"), "crane_msgs");
        assert_eq!(package(&root.join("msg/../msg"), "load/Hook.msg"), "crane_msgs");
        // A folder of packages inside another package.
        assert_eq!(package(&root.join("vendor"), "hoist/msg/Drum.msg"), "hoist");
    }
}
