//! The items that other crates can name, read from the sources: one line for each, under each path that leads to it.
//!
//! Stable Rust has no tool for this. Items that macros generate are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quote::ToTokens;
use syn::visit_mut::VisitMut;
use syn::{Attribute, Fields, ImplItem, Item, Signature, TraitItem, Type, UseTree, Visibility};

/// From the crate's name on.
type ItemPath = Vec<String>;

/// Crates that no program depends on.
const INTERNAL: [&str; 3] = ["tests", ".ci", "launch/python"];

/// `use` declarations that one name may lead through.
const MAX_HOPS: usize = 12;

#[derive(Default)]
struct Index {
    modules: BTreeMap<ItemPath, Module>,
    /// What follows the path of an item in its lines.
    lines: BTreeMap<ItemPath, Vec<String>>,
    /// The same of `impl` blocks, by their module and the type as written there.
    impls: Vec<(ItemPath, ItemPath, Vec<String>)>,
    /// Type aliases, likewise.
    aliases: BTreeMap<ItemPath, ItemPath>,
}

#[derive(Default)]
struct Module {
    /// Whether each is public, and the path as written if it is imported.
    names: BTreeMap<String, (bool, Option<ItemPath>)>,
    globs: Vec<(bool, ItemPath)>,
}

pub fn of_workspace() -> BTreeSet<String> {
    let (mut index, mut crates) = (Index::default(), Vec::new());
    for (folder, name) in crate::architecture::workspace() {
        if !INTERNAL.iter().any(|it| folder.starts_with(it)) {
            let (src, name) =
                (tidewire_tests::root().join(folder).join("src"), name.replace('-', "_"));
            index.read(&parse(&src.join("lib.rs")), &src, std::slice::from_ref(&name));
            crates.push(name);
        }
    }
    index.public(&crates)
}

fn parse(file: &Path) -> Vec<Item> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
    syn::parse_file(&text).unwrap_or_else(|error| panic!("{file:?}: {error}")).items
}

fn child(path: &[String], name: &(impl ToString + ?Sized)) -> ItemPath {
    path.iter().cloned().chain([name.to_string()]).collect()
}

impl Index {
    fn read(&mut self, items: &[Item], folder: &Path, path: &[String]) {
        self.modules.entry(path.to_vec()).or_default();
        for item in items {
            let (visibility, name, lines) = match item {
                Item::Mod(it) if has(&it.attrs, "cfg", "test") => continue,
                Item::Mod(it) => {
                    let inner = folder.join(it.ident.to_string());
                    let file = [inner.with_extension("rs"), inner.join("mod.rs")]
                        .into_iter()
                        .find(|it| it.exists());
                    let items = it.content.as_ref().map(|(_, items)| items.clone());
                    let items = items.or_else(|| file.as_deref().map(parse)).unwrap_or_default();
                    self.read(&items, &inner, &child(path, &it.ident));
                    (&it.vis, &it.ident, Vec::new())
                }
                Item::Use(it) => {
                    self.modules.get_mut(path).unwrap().import(&it.tree, &[], is_public(&it.vis));
                    continue;
                }
                Item::Impl(it) if has(&it.attrs, "cfg", "test") => continue,
                Item::Impl(it) => {
                    self.impls
                        .extend(named(&it.self_ty).map(|ty| (path.to_vec(), ty, of_impl(it))));
                    continue;
                }
                Item::Fn(it) => (&it.vis, &it.sig.ident, vec![signature(&it.sig)]),
                Item::Const(it) => (&it.vis, &it.ident, vec![format!(": {}", shown(&it.ty))]),
                Item::Static(it) => (&it.vis, &it.ident, vec![format!(": {}", shown(&it.ty))]),
                Item::Type(it) => {
                    self.aliases.extend(named(&it.ty).map(|ty| (child(path, &it.ident), ty)));
                    (&it.vis, &it.ident, vec![String::new()])
                }
                Item::Struct(it) => {
                    let fields = fields(&it.fields, "", |field| is_public(&field.vis));
                    (&it.vis, &it.ident, [of_type(&it.attrs), fields].concat())
                }
                Item::Enum(it) => {
                    let variants = it.variants.iter().flat_map(|variant| {
                        let name = format!("::{}", variant.ident);
                        fields(&variant.fields, &name, |_| true).into_iter().chain([name])
                    });
                    (&it.vis, &it.ident, variants.chain(of_type(&it.attrs)).collect())
                }
                Item::Trait(it) => (&it.vis, &it.ident, of_trait(it)),
                _ => continue,
            };
            // A module and a function may share a name.
            let module = self.modules.get_mut(path).unwrap();
            module.names.entry(name.to_string()).or_default().0 |= is_public(visibility);
            if is_public(visibility) {
                self.lines.entry(child(path, name)).or_default().extend(lines);
            }
        }
    }

    /// Where what `module` calls `written` is defined; `None` outside the workspace.
    fn resolve(&self, module: &[String], written: &[String], hops: usize) -> Option<ItemPath> {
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

    fn find(&self, path: &[String], name: &str, hops: usize) -> Option<ItemPath> {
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

    fn public(mut self, crates: &[String]) -> BTreeSet<String> {
        for (module, ty, lines) in std::mem::take(&mut self.impls) {
            if let Some(ty) = self.resolve(&module, &ty, MAX_HOPS) {
                self.lines.entry(ty).or_default().extend(lines);
            }
        }
        let mut found = BTreeSet::new();
        for name in crates {
            self.list(std::slice::from_ref(name), name, &mut found);
        }
        found
    }

    fn list(&self, path: &[String], shown: &str, found: &mut BTreeSet<String>) {
        let module = &self.modules[path];
        for (name, _) in module.names.iter().filter(|(_, (is_public, _))| *is_public) {
            let seen_as = format!("{shown}::{name}");
            found.insert(seen_as.clone());
            // Another crate's items are listed there.
            let own = self
                .find(path, name, MAX_HOPS)
                .filter(|it| shown.split(':').next() == Some(&it[0]));
            let Some(item) = own else { continue };
            let aliased = self
                .aliases
                .get(&item)
                .and_then(|ty| self.resolve(&item[..item.len() - 1], ty, MAX_HOPS));
            let lines = [Some(&item), aliased.as_ref()]
                .into_iter()
                .flatten()
                .filter_map(|it| self.lines.get(it));
            let lines: Vec<&String> = lines.flatten().collect();
            found.extend(lines.iter().map(|line| format!("{seen_as}{line}")));
            if lines.is_empty() && self.modules.contains_key(&item) {
                self.list(&item, &seen_as, found);
            }
        }
        for (_, glob) in module.globs.iter().filter(|(is_public, _)| *is_public) {
            match self.resolve(path, glob, MAX_HOPS).filter(|it| self.modules.contains_key(it)) {
                Some(other) => self.list(&other, shown, found),
                None => _ = found.insert(format!("{shown}::* of {}", glob.join("::"))),
            }
        }
    }
}

impl Module {
    fn import(&mut self, tree: &UseTree, from: &[String], is_public: bool) {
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

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// The words in the brackets of the attributes called `name`.
fn arguments(attributes: &[Attribute], name: &str) -> Vec<String> {
    let lists = attributes.iter().filter(|it| it.path().is_ident(name));
    let lists = lists.filter_map(|it| Some(it.meta.require_list().ok()?.tokens.to_string()));
    let last = |path: &str| path.rsplit(':').next().unwrap().trim().to_owned();
    lists
        .flat_map(|list| list.split(',').map(last).collect::<Vec<_>>())
        .filter(|it| !it.is_empty())
        .collect()
}

fn has(attributes: &[Attribute], name: &str, word: &str) -> bool {
    arguments(attributes, name).iter().any(|it| it == word)
}

fn named(ty: &Type) -> Option<ItemPath> {
    let Type::Path(ty) = ty else { return None };
    Some(ty.path.segments.iter().map(|it| it.ident.to_string()).collect())
}

/// A type without the modules of its parts, which may move.
fn shown(ty: &Type) -> String {
    struct Shorten;
    impl VisitMut for Shorten {
        fn visit_type_path_mut(&mut self, ty: &mut syn::TypePath) {
            if ty.qself.is_none() {
                ty.path.leading_colon = None;
                ty.path.segments = ty.path.segments.last().cloned().into_iter().collect();
            }
            syn::visit_mut::visit_type_path_mut(self, ty);
        }
    }
    let mut ty = ty.clone();
    Shorten.visit_type_mut(&mut ty);
    compact(&ty)
}

fn compact(tokens: &impl ToTokens) -> String {
    let tight = [(" <", "<"), ("< ", "<"), (" >", ">"), ("& ", "&"), (" ,", ","), (" :: ", "::")];
    tight
        .iter()
        .fold(tokens.to_token_stream().to_string(), |text, (from, to)| text.replace(from, to))
}

fn signature(signature: &Signature) -> String {
    let inputs = signature.inputs.iter().map(|input| match input {
        syn::FnArg::Receiver(it) => shown(&it.ty).replace("Self", "self"),
        syn::FnArg::Typed(it) => shown(&it.ty),
    });
    let output = match &signature.output {
        syn::ReturnType::Default => String::new(),
        syn::ReturnType::Type(_, ty) => format!(" -> {}", shown(ty)),
    };
    let is_async = if signature.asyncness.is_some() { " async" } else { "" };
    format!("({}){is_async}{output}", inputs.collect::<Vec<_>>().join(", "))
}

fn fields(fields: &Fields, of: &str, is_seen: fn(&syn::Field) -> bool) -> Vec<String> {
    let seen = fields.iter().enumerate().filter(|(_, field)| is_seen(field));
    let name = |i: usize, field: &syn::Field| {
        field.ident.as_ref().map_or(i.to_string(), ToString::to_string)
    };
    seen.map(|(i, field)| format!("{of}.{}: {}", name(i, field), shown(&field.ty))).collect()
}

fn of_type(attributes: &[Attribute]) -> Vec<String> {
    let derived = arguments(attributes, "derive").into_iter().map(|name| format!(" impl {name}"));
    derived.chain([String::new()]).collect()
}

fn of_impl(block: &syn::ItemImpl) -> Vec<String> {
    if let Some((_, path, _)) = &block.trait_ {
        return vec![format!(" impl {}", compact(path.segments.last().unwrap()))];
    }
    let line = |item: &ImplItem| match item {
        ImplItem::Fn(it) if is_public(&it.vis) && !has(&it.attrs, "cfg", "test") => {
            Some(format!("::{}{}", it.sig.ident, signature(&it.sig)))
        }
        ImplItem::Const(it) if is_public(&it.vis) => {
            Some(format!("::{}: {}", it.ident, shown(&it.ty)))
        }
        _ => None,
    };
    block.items.iter().filter_map(line).collect()
}

fn of_trait(definition: &syn::ItemTrait) -> Vec<String> {
    let line = |item: &TraitItem| match item {
        TraitItem::Fn(it) => Some(format!("::{}{}", it.sig.ident, signature(&it.sig))),
        TraitItem::Const(it) => Some(format!("::{}: {}", it.ident, shown(&it.ty))),
        TraitItem::Type(it) => Some(format!("::{}", it.ident)),
        _ => None,
    };
    definition.items.iter().filter_map(line).chain([String::new()]).collect()
}

#[test]
fn items_are_listed_by_the_paths_that_lead_to_them() {
    let source = "
        mod inner {
            #[derive(Clone)] pub struct Pump { pub bar: std::primitive::f64, hidden: u8 }
            pub struct Unreachable;
            pub mod kinds { pub enum Kind { Big(u8) } }
        }
        mod other { use crate::Pump; impl Pump { pub fn run(&self, rpm: u32) -> bool { true } fn hidden() {} } }
        pub use inner::{Pump, kinds::*};
        pub type Old = Pump;";
    let mut index = Index::default();
    index.read(&syn::parse_file(source).unwrap().items, Path::new("/none"), &["a".to_owned()]);
    let pump = ["", " impl Clone", ".bar: f64", "::run(&self, u32) -> bool"];
    let mut expected =
        BTreeSet::from(["a::Kind", "a::Kind::Big", "a::Kind::Big.0: u8"].map(String::from));
    expected
        .extend(pump.iter().flat_map(|line| [format!("a::Pump{line}"), format!("a::Old{line}")]));
    assert_eq!(index.public(&["a".to_owned()]), expected);
}
