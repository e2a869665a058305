//! The items that other crates can name, read from the sources: one line for each, under each path that leads to it.
//!
//! Stable Rust has no tool for this. Items that macros generate are not seen. A type that has a deprecated alias keeps that name
//! in signatures, so that renaming it changes no line.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quote::ToTokens;
use syn::visit_mut::VisitMut;
use syn::{Attribute, Fields, ImplItem, Item, Signature, TraitItem, Type};

use crate::modules::{
    ItemPath, MAX_HOPS, Module, Modules, arguments, child, has, header, is_public, segments,
};

/// Crates that no program depends on.
const UNUSED: [&str; 3] = ["tests", ".ci", "launch/python"];

/// Whether a path is in a crate that the manual teaches.
pub fn is_supported(path: &str) -> bool {
    let name = path.split(':').next().unwrap_or_default();
    crate::architecture::SUPPORTED.contains(&name.replace('_', "-").as_str())
}

pub fn of_crates(root: &Path, crates: BTreeMap<String, String>) -> BTreeSet<String> {
    let mut tree = Modules::default();
    for (folder, name) in crates {
        if !UNUSED.iter().any(|it| folder.starts_with(it)) {
            tree.add_crate(&name.replace('-', "_"), &root.join(folder).join("src"));
        }
    }
    let (index, mut found) = (Index::of(&tree), BTreeSet::new());
    for path in tree.modules.keys().filter(|path| path.len() == 1) {
        index.list(path, &path[0], &mut found);
    }
    found
}

struct Index<'a> {
    tree: &'a Modules,
    /// What follows the path of an item in its lines.
    lines: BTreeMap<ItemPath, Vec<String>>,
    /// What type aliases stand for.
    aliases: BTreeMap<ItemPath, ItemPath>,
    /// The released name of each item that has been renamed or moved.
    released: BTreeMap<ItemPath, String>,
}

impl<'a> Index<'a> {
    fn of(tree: &'a Modules) -> Self {
        let (lines, aliases, released) = Default::default();
        let mut index = Self { tree, lines, aliases, released };
        let items =
            || tree.modules.iter().flat_map(|(path, it)| it.items.iter().map(move |it| (path, it)));
        items().for_each(|(module, item)| index.add_aliases(module, item));
        items().for_each(|(module, item)| index.add_lines(module, item.clone()));
        index
    }

    fn add_aliases(&mut self, module: &[String], item: &Item) {
        let mut imports = Module::default();
        match item {
            Item::Use(it) => imports.import(&it.tree, &[], true),
            Item::Type(it) => _ = imports.names.insert(it.ident.to_string(), (true, named(&it.ty))),
            _ => return,
        }
        for (name, (_, written)) in imports.names {
            let Some(target) = written.and_then(|it| self.tree.resolve(module, &it, MAX_HOPS))
            else {
                continue;
            };
            if matches!(item, Item::Type(_)) {
                self.aliases.insert(child(module, &name), target.clone());
            }
            if header(item).0.iter().any(|it| it.path().is_ident("deprecated")) {
                self.released.insert(target, name);
            }
        }
    }

    fn add_lines(&mut self, module: &[String], mut item: Item) {
        let path = match (&item, header(&item).1) {
            (Item::Impl(it), _) => {
                named(&it.self_ty).and_then(|it| self.tree.resolve(module, &it, MAX_HOPS))
            }
            (_, name) => name.filter(|it| is_public(it.0)).map(|it| child(module, it.1)),
        };
        let Some(path) = path else { return };
        ReleasedNames { index: self, module }.visit_item_mut(&mut item);
        let lines = match &item {
            Item::Impl(it) => of_impl(it),
            Item::Fn(it) => vec![signature(&it.sig)],
            Item::Const(it) => vec![format!(": {}", shown(&it.ty))],
            Item::Static(it) => vec![format!(": {}", shown(&it.ty))],
            Item::Struct(it) => {
                let fields = fields(&it.fields, "", |field| is_public(&field.vis));
                [of_type(&it.attrs), fields].concat()
            }
            Item::Enum(it) => {
                let variants = it.variants.iter().flat_map(|variant| {
                    let name = format!("::{}", variant.ident);
                    fields(&variant.fields, &name, |_| true).into_iter().chain([name])
                });
                variants.chain(of_type(&it.attrs)).collect()
            }
            Item::Trait(it) => of_trait(it),
            _ => vec![String::new()],
        };
        self.lines.entry(path).or_default().extend(lines);
    }

    fn list(&self, path: &[String], shown: &str, found: &mut BTreeSet<String>) {
        let module = &self.tree.modules[path];
        for (name, _) in module.names.iter().filter(|(_, (is_public, _))| *is_public) {
            let seen_as = format!("{shown}::{name}");
            found.insert(seen_as.clone());
            let Some(item) = self.tree.find(path, name, MAX_HOPS) else { continue };
            let lines = [Some(&item), self.aliases.get(&item)].into_iter().flatten();
            let lines: Vec<&String> = lines.filter_map(|it| self.lines.get(it)).flatten().collect();
            // A supported crate's types and modules are listed there.
            let is_function = lines.first().is_some_and(|line| line.starts_with('('));
            if shown.split(':').next() != Some(&item[0]) && is_supported(&item[0]) && !is_function {
                continue;
            }
            found.extend(lines.iter().map(|line| format!("{seen_as}{line}")));
            if lines.is_empty() && self.tree.modules.contains_key(&item) {
                self.list(&item, &seen_as, found);
            }
        }
        for (_, glob) in module.globs.iter().filter(|(is_public, _)| *is_public) {
            match self
                .tree
                .resolve(path, glob, MAX_HOPS)
                .filter(|it| self.tree.modules.contains_key(it))
            {
                Some(other) => self.list(&other, shown, found),
                None => _ = found.insert(format!("{shown}::* of {}", glob.join("::"))),
            }
        }
    }
}

struct ReleasedNames<'a> {
    index: &'a Index<'a>,
    module: &'a [String],
}

impl VisitMut for ReleasedNames<'_> {
    fn visit_block_mut(&mut self, _: &mut syn::Block) {}

    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        let item = self.index.tree.resolve(self.module, &segments(path), MAX_HOPS);
        if let Some(name) = item.and_then(|it| self.index.released.get(&it)) {
            let last = &mut path.segments.last_mut().unwrap().ident;
            *last = syn::Ident::new(name, last.span());
        }
        syn::visit_mut::visit_path_mut(self, path);
    }
}

fn named(ty: &Type) -> Option<ItemPath> {
    let Type::Path(ty) = ty else { return None };
    Some(segments(&ty.path))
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

#[cfg(test)]
fn of_source(source: &str) -> BTreeSet<String> {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("a/src")).unwrap();
    std::fs::write(root.path().join("a/src/lib.rs"), source).unwrap();
    of_crates(root.path(), [("a".to_owned(), "a".to_owned())].into())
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
    let pump = ["", " impl Clone", ".bar: f64", "::run(&self, u32) -> bool"];
    let mut expected =
        BTreeSet::from(["a::Kind", "a::Kind::Big", "a::Kind::Big.0: u8"].map(String::from));
    expected
        .extend(pump.iter().flat_map(|line| [format!("a::Pump{line}"), format!("a::Old{line}")]));
    assert_eq!(of_source(source), expected);
}

#[test]
fn a_renamed_type_keeps_its_lines_only_through_an_alias() {
    let before = of_source("pub struct Old; pub fn make() -> Option<Old> { None }");
    let renamed = "pub struct New; pub fn make() -> Option<New> { None }";
    assert!(!before.is_subset(&of_source(renamed)));
    for alias in ["pub type Old = New;", "pub use New as Old;"] {
        assert!(
            before.is_subset(&of_source(&format!("{renamed} #[deprecated] {alias}"))),
            "{alias}"
        );
    }
}
