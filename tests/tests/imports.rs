//! Which files of a crate import which, by `use` or by path. A re-export counts as an import of the
//! file that has the item.
//!
//! `architecture.rs` checks the layers and the cycles of the large crates with this.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use syn::visit_mut::VisitMut;

use crate::modules::{ItemPath, MAX_HOPS, Module, Modules, segments};

/// The files that each file imports, relative to `src`.
pub struct Imports(BTreeMap<String, BTreeSet<String>>);

impl Imports {
    pub fn of(src: &Path) -> Self {
        let mut tree = Modules::default();
        tree.add_crate("this", src);
        let file = |module: &Module| module.file.strip_prefix(src).unwrap().display().to_string();

        let mut imports = BTreeMap::<String, BTreeSet<String>>::new();
        for (path, module) in &tree.modules {
            let mut paths = PathCollector::default();
            for mut item in module.items.clone() {
                paths.visit_item_mut(&mut item);
            }
            let imported = paths
                .0
                .iter()
                .filter_map(|written| defining_module(&tree, path, written))
                .map(file);
            imports.entry(file(module)).or_default().extend(imported);
        }
        Self(imports)
    }

    /// The imports of a later layer, and the files that are in no layer. A layer is a folder or
    /// file in `src`.
    pub fn violations(&self, layers: &[&str]) -> Vec<String> {
        let layer =
            |file: &str| layers.iter().position(|name| file.split(['/', '.']).next() == Some(name));

        let mut found = Vec::new();
        for (file, imported) in self.0.iter().filter(|(file, _)| *file != "lib.rs") {
            if layer(file).is_none() {
                found.push(format!("{file} is in no layer"));
            }
            let later =
                imported.iter().filter(|target| *target == "lib.rs" || layer(target) > layer(file));
            found.extend(later.map(|target| format!("{file} imports {target}")));
        }
        found
    }

    /// The sets of files that all reach each other through imports.
    pub fn cycles(&self) -> BTreeSet<Vec<&str>> {
        let reached: BTreeMap<&str, _> =
            self.0.keys().map(|file| (file.as_str(), self.reached(file))).collect();
        let cycle = |file: &str| -> Vec<&str> {
            reached[file].iter().copied().filter(|other| reached[other].contains(file)).collect()
        };
        reached.keys().map(|file| cycle(file)).filter(|files| files.len() > 1).collect()
    }

    /// The files that `file` imports, directly or through others.
    fn reached(&self, file: &str) -> BTreeSet<&str> {
        let mut reached = BTreeSet::new();
        let mut next = vec![&self.0[file]];
        while let Some(files) = next.pop() {
            for imported in files {
                if reached.insert(imported.as_str()) {
                    next.push(&self.0[imported]);
                }
            }
        }
        reached
    }
}

/// The module that defines the item that `written` names in the module at `path`.
fn defining_module<'a>(
    tree: &'a Modules,
    path: &[String],
    written: &[String],
) -> Option<&'a Module> {
    // The rest of a path may be a method or a variant.
    let mut prefixes = (1..=written.len()).rev();
    let item = prefixes.find_map(|end| tree.resolve(path, &written[..end], MAX_HOPS))?;
    // A module is imported through the paths that use it.
    let is_item = !tree.modules.contains_key(&item);
    is_item.then(|| &tree.modules[&item[..item.len() - 1]])
}

/// Collects every path in the items that it visits, as it is written.
#[derive(Default)]
struct PathCollector(Vec<ItemPath>);

impl VisitMut for PathCollector {
    fn visit_item_use_mut(&mut self, item: &mut syn::ItemUse) {
        let mut module = Module::default();
        module.import(&item.tree, &[], false);
        self.0.extend(module.names.into_values().filter_map(|(_, written)| written));
    }

    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        self.0.push(segments(path));
        syn::visit_mut::visit_path_mut(self, path);
    }
}

#[test]
fn imports_are_followed_through_re_exports_and_paths() {
    let src = tempfile::tempdir().unwrap();
    for (file, source) in [
        ("lib.rs", "mod high; mod low; pub use high::High;"),
        ("high.rs", "use crate::low; pub struct High; fn run() { low::Low::new(); }"),
        ("low.rs", "use crate::High; pub struct Low; #[cfg(test)] mod tests { use crate::other; }"),
    ] {
        std::fs::write(src.path().join(file), source).unwrap();
    }

    let imports = Imports::of(src.path());

    assert_eq!(imports.violations(&["low", "high"]), ["low.rs imports high.rs"]);
    assert_eq!(imports.cycles(), [vec!["high.rs", "low.rs"]].into());
}
