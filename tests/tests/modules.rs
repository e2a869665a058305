//! The module tree of crates, read from their sources, and name resolution in it. Test code is left out.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use syn::{Attribute, Item, UseTree, Visibility};

/// From the crate's name on.
pub type ItemPath = Vec<String>;

/// `use` declarations that one name may lead through.
pub const MAX_HOPS: usize = 12;

#[derive(Default)]
pub struct Modules {
    pub modules: BTreeMap<ItemPath, Module>,
}

#[derive(Default)]
pub struct Module {
    pub file: PathBuf,
    /// All but its modules.
    pub items: Vec<Item>,
    /// Whether each is public, and the path as written if it is imported.
    pub names: BTreeMap<String, (bool, Option<ItemPath>)>,
    pub globs: Vec<(bool, ItemPath)>,
}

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

    fn add(&mut self, items: Vec<Item>, file: &Path, folder: &Path, path: &[String]) {
        let mut module = Module { file: file.to_owned(), ..Module::default() };
        for item in items {
            let (attributes, name) = header(&item);
            if has(attributes, "cfg", "test") {
                continue;
            }
            // A module and a function may share a name.
            if let Some((visibility, name)) = name {
                module.names.entry(name.to_string()).or_default().0 |= is_public(visibility);
            }
            if let Item::Use(it) = &item {
                module.import(&it.tree, &[], is_public(&it.vis));
            }
            let Item::Mod(it) = item else {
                module.items.push(item);
                continue;
            };
            let (inner, path) = (folder.join(it.ident.to_string()), child(path, &it.ident));
            let files = [inner.with_extension("rs"), inner.join("mod.rs")];
            match (it.content, files.iter().find(|it| it.exists())) {
                (None, Some(file)) => self.add(parse(file), file, &inner, &path),
                (inline, _) => self.add(inline.unwrap_or_default().1, file, &inner, &path),
            }
        }
        self.modules.insert(path.to_vec(), module);
    }

    /// Where what `module` calls `written` is defined; `None` outside the workspace.
    pub fn resolve(&self, module: &[String], written: &[String], hops: usize) -> Option<ItemPath> {
        let mut at = module.to_vec();
        for (i, name) in written.iter().enumerate() {
            let is_last = i + 1 == written.len();
            at = match name.as_str() {
                "crate" => at[..1].to_vec(),
                "self" => at,
                "super" => at[..at.len() - 1].to_vec(),
                _ if !is_last && self.modules.contains_key(&child(&at, name)) => child(&at, name),
                _ if i == 0 && self.modules.contains_key(&vec![name.clone()]) => vec![name.clone()],
                _ => self.find(&at, name, hops.checked_sub(1)?)?,
            };
        }
        Some(at)
    }

    pub fn find(&self, path: &[String], name: &str, hops: usize) -> Option<ItemPath> {
        let module = self.modules.get(path)?;
        match module.names.get(name) {
            Some((_, None)) => Some(child(path, name)),
            Some((_, Some(written))) => self.resolve(path, written, hops),
            None => module.globs.iter().find_map(|(_, glob)| {
                let hops = hops.checked_sub(4)?;
                self.find(&self.resolve(path, glob, hops)?, name, hops)
            }),
        }
    }
}

impl Module {
    pub fn import(&mut self, tree: &UseTree, from: &[String], is_public: bool) {
        let (name, original) = match tree {
            UseTree::Path(it) => return self.import(&it.tree, &child(from, &it.ident), is_public),
            UseTree::Group(it) => {
                return it.items.iter().for_each(|it| self.import(it, from, is_public));
            }
            UseTree::Glob(_) => return self.globs.push((is_public, from.to_vec())),
            UseTree::Name(it) if it.ident == "self" => (from[from.len() - 1].clone(), &it.ident),
            UseTree::Name(it) => (it.ident.to_string(), &it.ident),
            UseTree::Rename(it) => (it.rename.to_string(), &it.ident),
        };
        self.names.insert(name, (is_public, Some(child(from, original))));
    }
}

/// The attributes of an item, and the name that it defines.
pub fn header(item: &Item) -> (&[Attribute], Option<(&Visibility, &syn::Ident)>) {
    match item {
        Item::Mod(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Fn(it) => (&it.attrs, Some((&it.vis, &it.sig.ident))),
        Item::Const(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Static(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Type(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Struct(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Enum(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Trait(it) => (&it.attrs, Some((&it.vis, &it.ident))),
        Item::Use(it) => (&it.attrs, None),
        Item::Impl(it) => (&it.attrs, None),
        _ => (&[], None),
    }
}

pub fn segments(path: &syn::Path) -> ItemPath {
    path.segments.iter().map(|it| it.ident.to_string()).collect()
}

pub fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// The words in the brackets of the attributes called `name`.
pub fn arguments(attributes: &[Attribute], name: &str) -> Vec<String> {
    let lists = attributes.iter().filter(|it| it.path().is_ident(name));
    let lists = lists.filter_map(|it| Some(it.meta.require_list().ok()?.tokens.to_string()));
    let last = |path: &str| path.rsplit(':').next().unwrap().trim().to_owned();
    lists
        .flat_map(|list| list.split(',').map(last).collect::<Vec<_>>())
        .filter(|it| !it.is_empty())
        .collect()
}

pub fn has(attributes: &[Attribute], name: &str, word: &str) -> bool {
    arguments(attributes, name).iter().any(|it| it == word)
}
