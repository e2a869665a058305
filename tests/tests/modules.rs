//! The module tree of crates, read from their sources, and name resolution in it. Test code is left
//! out.
//!
//! This file has no tests. The checks of the public API (`api`) and of the layers (`imports`) use
//! it to find out where a name is defined.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use syn::{Attribute, Item, UseTree, Visibility};

/// The segments of a path. A resolved path begins with the name of its crate.
pub type ItemPath = Vec<String>;

/// A name may lead through this many `use` declarations. The limit ends cycles of imports.
pub const MAX_HOPS: usize = 12;

/// A glob import counts as several hops, which keeps the branching search through globs shallow.
const HOPS_PER_GLOB: usize = 4;

/// The modules of all crates that were added, by their resolved paths.
#[derive(Default)]
pub struct Modules {
    pub modules: BTreeMap<ItemPath, Module>,
}

#[derive(Default)]
pub struct Module {
    pub file: PathBuf,
    /// The items of the module, other than its submodules.
    pub items: Vec<Item>,
    /// For each name in the module: whether it is public, and its path as written if it is
    /// imported.
    pub names: BTreeMap<String, (bool, Option<ItemPath>)>,
    /// For each `use path::*`: whether it is public, and the path as written.
    pub globs: Vec<(bool, ItemPath)>,
}

/// Returns the path of `name` inside `path`.
pub fn child(path: &[String], name: &(impl ToString + ?Sized)) -> ItemPath {
    path.iter().cloned().chain([name.to_string()]).collect()
}

fn parse(file: &Path) -> Vec<Item> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
    syn::parse_file(&text).unwrap_or_else(|error| panic!("{file:?}: {error}")).items
}

impl Modules {
    /// Adds the crate whose `lib.rs` is in `src`.
    pub fn add_crate(&mut self, name: &str, src: &Path) {
        let file = src.join("lib.rs");
        self.add(parse(&file), &file, src, &[name.to_owned()]);
    }

    /// Adds the module `path`, whose `items` are from `file`, and its submodules, whose files are
    /// in `folder`.
    fn add(&mut self, items: Vec<Item>, file: &Path, folder: &Path, path: &[String]) {
        let mut module = Module { file: file.to_owned(), ..Module::default() };
        for item in items {
            let (attributes, name) = header(&item);
            if has(attributes, "cfg", "test") {
                continue;
            }
            // A module and a function may share a name.
            if let Some((visibility, name)) = name {
                let (is_exported, _) = module.names.entry(name.to_string()).or_default();
                *is_exported |= is_public(visibility);
            }
            if let Item::Use(declaration) = &item {
                module.import(&declaration.tree, &[], is_public(&declaration.vis));
            }
            let Item::Mod(submodule) = item else {
                module.items.push(item);
                continue;
            };

            let subfolder = folder.join(submodule.ident.to_string());
            let subpath = child(path, &submodule.ident);
            let candidates = [subfolder.with_extension("rs"), subfolder.join("mod.rs")];
            match (submodule.content, candidates.iter().find(|file| file.exists())) {
                (Some((_, inline_items)), _) => self.add(inline_items, file, &subfolder, &subpath),
                (None, Some(subfile)) => self.add(parse(subfile), subfile, &subfolder, &subpath),
                (None, None) => self.add(Vec::new(), file, &subfolder, &subpath),
            }
        }
        self.modules.insert(path.to_vec(), module);
    }

    /// Follows a path as it is `written` in `module` to its definition, through at most `hops`
    /// imports. Returns `None` for a definition outside the workspace.
    pub fn resolve(&self, module: &[String], written: &[String], hops: usize) -> Option<ItemPath> {
        let mut resolved = module.to_vec();
        for (position, name) in written.iter().enumerate() {
            let is_last = position + 1 == written.len();
            resolved = match name.as_str() {
                "crate" => resolved[..1].to_vec(),
                "self" => resolved,
                "super" => resolved[..resolved.len() - 1].to_vec(),
                // The segment names a submodule.
                _ if !is_last && self.modules.contains_key(&child(&resolved, name)) => {
                    child(&resolved, name)
                }
                // The segment names a crate.
                _ if position == 0 && self.modules.contains_key(&vec![name.clone()]) => {
                    vec![name.clone()]
                }
                _ => self.find(&resolved, name, hops.checked_sub(1)?)?,
            };
        }
        Some(resolved)
    }

    /// Follows a single name of the module `path` to its definition, as [`Self::resolve`] does.
    pub fn find(&self, path: &[String], name: &str, hops: usize) -> Option<ItemPath> {
        let module = self.modules.get(path)?;
        match module.names.get(name) {
            Some((_, None)) => Some(child(path, name)),
            Some((_, Some(written))) => self.resolve(path, written, hops),
            None => module.globs.iter().find_map(|(_, glob)| {
                let hops = hops.checked_sub(HOPS_PER_GLOB)?;
                self.find(&self.resolve(path, glob, hops)?, name, hops)
            }),
        }
    }
}

impl Module {
    /// Adds the names and globs of a `use` tree. `prefix` is the part of the path before the tree.
    pub fn import(&mut self, tree: &UseTree, prefix: &[String], is_public: bool) {
        match tree {
            UseTree::Path(path) => self.import(&path.tree, &child(prefix, &path.ident), is_public),
            UseTree::Group(group) => {
                for subtree in &group.items {
                    self.import(subtree, prefix, is_public);
                }
            }
            UseTree::Glob(_) => self.globs.push((is_public, prefix.to_vec())),
            UseTree::Name(leaf) => {
                let name = if leaf.ident == "self" {
                    prefix[prefix.len() - 1].clone()
                } else {
                    leaf.ident.to_string()
                };
                self.names.insert(name, (is_public, Some(child(prefix, &leaf.ident))));
            }
            UseTree::Rename(leaf) => {
                let original = child(prefix, &leaf.ident);
                self.names.insert(leaf.rename.to_string(), (is_public, Some(original)));
            }
        }
    }
}

/// The attributes of an item, and the name that it defines.
pub fn header(item: &Item) -> (&[Attribute], Option<(&Visibility, &syn::Ident)>) {
    match item {
        Item::Mod(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Fn(item) => (&item.attrs, Some((&item.vis, &item.sig.ident))),
        Item::Const(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Static(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Type(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Struct(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Enum(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Trait(item) => (&item.attrs, Some((&item.vis, &item.ident))),
        Item::Use(item) => (&item.attrs, None),
        Item::Impl(item) => (&item.attrs, None),
        _ => (&[], None),
    }
}

pub fn segments(path: &syn::Path) -> ItemPath {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

pub fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// Returns the words in the brackets of the attributes called `name`. A path is cut to its last
/// segment.
pub fn arguments(attributes: &[Attribute], name: &str) -> Vec<String> {
    let mut words = Vec::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident(name)) {
        let Ok(list) = attribute.meta.require_list() else { continue };
        for path in list.tokens.to_string().split(',') {
            let word = path.rsplit(':').next().unwrap().trim();
            if !word.is_empty() {
                words.push(word.to_owned());
            }
        }
    }
    words
}

/// Whether there is an attribute `#[name(word)]`, possibly with further words.
pub fn has(attributes: &[Attribute], name: &str, word: &str) -> bool {
    arguments(attributes, name).iter().any(|argument| argument == word)
}
