//! The package that a file belongs to: what its `package.xml` says.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::name::{InterfaceFile, holder};
use crate::parse::read::read;

/// Packages of the files below one folder.
#[derive(Debug)]
pub(crate) struct Packages {
    /// As the paths of the files begin.
    top: PathBuf,
    /// The same, canonicalised.
    real: PathBuf,
    /// What the `package.xml` of a folder says, if it has one.
    known: HashMap<PathBuf, Option<String>>,
}

impl Packages {
    pub fn below(top: &Path) -> Self {
        let top = if top.as_os_str().is_empty() { Path::new(".") } else { top };
        let real = top.canonicalize().unwrap_or_else(|_| top.to_owned());
        Self { top: top.to_owned(), real, known: HashMap::new() }
    }

    /// Where a file belongs. The nearest `package.xml` upward has the package's name. One above the
    /// top folder counts only if that is, or lies in, the package's own folder: a folder of
    /// packages may lie anywhere.
    pub fn place(&mut self, file: &Path) -> InterfaceFile {
        let inner = file.strip_prefix(&self.top).unwrap_or(file);
        let path = self.real.join(inner);
        let mut place = InterfaceFile::of(&path);
        let real = self.real.clone();
        let below = holder(&path).is_some_and(|dir| dir != real && dir.starts_with(&real));
        for dir in path.ancestors().skip(1) {
            if below && !dir.starts_with(&real) {
                break;
            }
            if let Some(name) = self.name(dir) {
                place.package = name;
                break;
            }
        }
        place
    }

    fn name(&mut self, dir: &Path) -> Option<String> {
        if let Some(name) = self.known.get(dir) {
            return name.clone();
        }
        let file = dir.join("package.xml");
        let name = file.is_file().then(|| name(&read(&file).ok()?.text)).flatten();
        self.known.insert(dir.to_owned(), name.clone());
        name
    }
}

/// The `<name>` of a `<package>`.
fn name(xml: &str) -> Option<String> {
    let document = roxmltree::Document::parse(xml).ok()?;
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
        let package = |top: &Path, file: &str| Packages::below(top).place(&top.join(file)).package;
        assert_eq!(package(dir.path(), "crane-2.1/msg/Hook.msg"), "crane_msgs");
        assert_eq!(package(&root, "msg/load/Hook.msg"), "crane_msgs");
        assert_eq!(package(&root.join("msg"), "Hook.msg"), "crane_msgs");
        assert_eq!(package(&root.join("msg/../msg"), "load/Hook.msg"), "crane_msgs");
        // A folder of packages inside another package.
        assert_eq!(package(&root.join("vendor"), "hoist/msg/Drum.msg"), "hoist");
    }
}
