//! The items that other crates can name, read from the sources: one line for each, under each path
//! that leads to it.
//!
//! Stable Rust has no tool for this. Items that macros generate are not seen. A type that has a
//! deprecated alias keeps that name in signatures, so that renaming it changes no line.
//!
//! A line is a path and a suffix, such as `a::Pump.bar: f64`, `a::Pump impl Clone` or
//! `a::Pump::run(&self, u32) -> bool`. The item itself has the empty suffix.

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

/// Lists the public items of `crates`, which maps folders below `root` to package names.
pub fn of_crates(root: &Path, crates: BTreeMap<String, String>) -> BTreeSet<String> {
    let mut tree = Modules::default();
    for (folder, name) in crates {
        if !UNUSED.iter().any(|unused| folder.starts_with(unused)) {
            tree.add_crate(&name.replace('-', "_"), &root.join(folder).join("src"));
        }
    }

    let index = ApiIndex::of(&tree);
    let mut found = BTreeSet::new();
    for path in tree.modules.keys().filter(|path| path.len() == 1) {
        index.list(path, &path[0], &mut found);
    }
    found
}

/// What is known of each item, by the path at which it is defined.
struct ApiIndex<'a> {
    tree: &'a Modules,
    /// What follows the path of an item in its lines.
    lines: BTreeMap<ItemPath, Vec<String>>,
    /// What type aliases stand for.
    aliases: BTreeMap<ItemPath, ItemPath>,
    /// The released name of each item that has been renamed or moved.
    released: BTreeMap<ItemPath, String>,
}

impl<'a> ApiIndex<'a> {
    fn of(tree: &'a Modules) -> Self {
        let mut index = Self {
            tree,
            lines: BTreeMap::new(),
            aliases: BTreeMap::new(),
            released: BTreeMap::new(),
        };
        // All aliases come first, because signatures are spelled with released names.
        for (path, module) in &tree.modules {
            for item in &module.items {
                index.add_aliases(path, item);
            }
        }
        for (path, module) in &tree.modules {
            for item in &module.items {
                index.add_lines(path, item.clone());
            }
        }
        index
    }

    fn add_aliases(&mut self, module: &[String], item: &Item) {
        let mut imports = Module::default();
        match item {
            Item::Use(import) => imports.import(&import.tree, &[], true),
            Item::Type(alias) => {
                imports.names.insert(alias.ident.to_string(), (true, type_path(&alias.ty)));
            }
            _ => return,
        }

        for (name, (_, written)) in imports.names {
            let Some(target) =
                written.and_then(|written| self.tree.resolve(module, &written, MAX_HOPS))
            else {
                continue;
            };
            if matches!(item, Item::Type(_)) {
                self.aliases.insert(child(module, &name), target.clone());
            }
            let (attributes, _) = header(item);
            if attributes.iter().any(|attribute| attribute.path().is_ident("deprecated")) {
                self.released.insert(target, name);
            }
        }
    }

    /// The path under which an item is listed: that of its type for an `impl`, and `None` if it is
    /// private.
    fn owner_path(&self, module: &[String], item: &Item) -> Option<ItemPath> {
        if let Item::Impl(block) = item {
            return self.tree.resolve(module, &type_path(&block.self_ty)?, MAX_HOPS);
        }
        let (_, declaration) = header(item);
        let (visibility, name) = declaration?;
        is_public(visibility).then(|| child(module, name))
    }

    fn add_lines(&mut self, module: &[String], mut item: Item) {
        let Some(path) = self.owner_path(module, &item) else { return };
        ReleasedNames { index: self, module }.visit_item_mut(&mut item);

        let lines = match &item {
            Item::Impl(block) => impl_lines(block),
            Item::Fn(function) => vec![signature(&function.sig)],
            Item::Const(constant) => vec![format!(": {}", short_type(&constant.ty))],
            Item::Static(variable) => vec![format!(": {}", short_type(&variable.ty))],
            Item::Struct(definition) => {
                let fields = field_lines(&definition.fields, "", |field| is_public(&field.vis));
                [derive_lines(&definition.attrs), fields].concat()
            }
            Item::Enum(definition) => {
                let variants = definition.variants.iter().flat_map(|variant| {
                    let name = format!("::{}", variant.ident);
                    field_lines(&variant.fields, &name, |_| true).into_iter().chain([name])
                });
                variants.chain(derive_lines(&definition.attrs)).collect()
            }
            Item::Trait(definition) => trait_lines(definition),
            _ => vec![String::new()],
        };
        self.lines.entry(path).or_default().extend(lines);
    }

    /// Adds the lines of all that the module at `path` exports. Other crates call that module
    /// `prefix`.
    fn list(&self, path: &[String], prefix: &str, found: &mut BTreeSet<String>) {
        let module = &self.tree.modules[path];
        for (name, _) in module.names.iter().filter(|(_, (is_public, _))| *is_public) {
            let seen_as = format!("{prefix}::{name}");
            found.insert(seen_as.clone());
            let Some(item) = self.tree.find(path, name, MAX_HOPS) else { continue };
            let lines = [Some(&item), self.aliases.get(&item)].into_iter().flatten();
            let lines: Vec<&String> =
                lines.filter_map(|path| self.lines.get(path)).flatten().collect();

            // A supported crate's types and modules are listed there.
            let is_function = lines.first().is_some_and(|line| line.starts_with('('));
            let home_crate = &item[0];
            let is_from_another_crate = prefix.split(':').next() != Some(home_crate);
            if is_from_another_crate && is_supported(home_crate) && !is_function {
                continue;
            }

            found.extend(lines.iter().map(|line| format!("{seen_as}{line}")));
            if lines.is_empty() && self.tree.modules.contains_key(&item) {
                self.list(&item, &seen_as, found);
            }
        }

        for (_, glob) in module.globs.iter().filter(|(is_public, _)| *is_public) {
            let source = self.tree.resolve(path, glob, MAX_HOPS);
            match source.filter(|source| self.tree.modules.contains_key(source)) {
                Some(other) => self.list(&other, prefix, found),
                None => {
                    found.insert(format!("{prefix}::* of {}", glob.join("::")));
                }
            }
        }
    }
}

/// Replaces the name of each renamed type in an item by its released name.
struct ReleasedNames<'a> {
    index: &'a ApiIndex<'a>,
    module: &'a [String],
}

impl VisitMut for ReleasedNames<'_> {
    fn visit_block_mut(&mut self, _: &mut syn::Block) {}

    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        let item = self.index.tree.resolve(self.module, &segments(path), MAX_HOPS);
        if let Some(name) = item.and_then(|item| self.index.released.get(&item)) {
            let last = &mut path.segments.last_mut().unwrap().ident;
            *last = syn::Ident::new(name, last.span());
        }
        syn::visit_mut::visit_path_mut(self, path);
    }
}

fn type_path(ty: &Type) -> Option<ItemPath> {
    let Type::Path(ty) = ty else { return None };
    Some(segments(&ty.path))
}

/// A type without the modules of its parts, which may move.
fn short_type(ty: &Type) -> String {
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

/// Prints tokens without the spaces that `quote` puts around punctuation.
fn compact(tokens: &impl ToTokens) -> String {
    let tight = [(" <", "<"), ("< ", "<"), (" >", ">"), ("& ", "&"), (" ,", ","), (" :: ", "::")];
    tight
        .iter()
        .fold(tokens.to_token_stream().to_string(), |text, (from, to)| text.replace(from, to))
}

fn receiver_type(receiver: &syn::Receiver) -> syn::Type {
    match &receiver.kind {
        syn::ReceiverKind::Reference(_, lifetime, mutable) => {
            syn::parse_quote!(&#lifetime #mutable Self)
        }
        syn::ReceiverKind::Typed(_, ty) => (**ty).clone(),
        _ => syn::parse_quote!(Self),
    }
}

fn signature(signature: &Signature) -> String {
    let inputs = signature.inputs.iter().map(|input| match input {
        syn::FnArg::Receiver(receiver) => {
            short_type(&receiver_type(receiver)).replace("Self", "self")
        }
        syn::FnArg::Typed(argument) => short_type(&argument.ty),
    });
    let output = match &signature.output {
        syn::ReturnType::Default => String::new(),
        syn::ReturnType::Type(_, ty) => format!(" -> {}", short_type(ty)),
    };
    let is_async = if signature.asyncness.is_some() { " async" } else { "" };
    format!("({}){is_async}{output}", inputs.collect::<Vec<_>>().join(", "))
}

fn field_lines(fields: &Fields, owner: &str, is_seen: fn(&syn::Field) -> bool) -> Vec<String> {
    let seen = fields.iter().enumerate().filter(|(_, field)| is_seen(field));
    let name = |i: usize, field: &syn::Field| {
        field.ident.as_ref().map_or(i.to_string(), ToString::to_string)
    };
    seen.map(|(i, field)| format!("{owner}.{}: {}", name(i, field), short_type(&field.ty)))
        .collect()
}

fn derive_lines(attributes: &[Attribute]) -> Vec<String> {
    let derived = arguments(attributes, "derive").into_iter().map(|name| format!(" impl {name}"));
    derived.chain([String::new()]).collect()
}

fn impl_lines(block: &syn::ItemImpl) -> Vec<String> {
    if let Some((path, _)) = &block.trait_ {
        return vec![format!(" impl {}", compact(path.segments.last().unwrap()))];
    }
    let line = |item: &ImplItem| match item {
        ImplItem::Fn(method) if is_public(&method.vis) && !has(&method.attrs, "cfg", "test") => {
            Some(format!("::{}{}", method.sig.ident, signature(&method.sig)))
        }
        ImplItem::Const(constant) if is_public(&constant.vis) => {
            Some(format!("::{}: {}", constant.ident, short_type(&constant.ty)))
        }
        _ => None,
    };
    block.items.iter().filter_map(line).collect()
}

fn trait_lines(definition: &syn::ItemTrait) -> Vec<String> {
    let line = |item: &TraitItem| match item {
        TraitItem::Fn(method) => Some(format!("::{}{}", method.sig.ident, signature(&method.sig))),
        TraitItem::Const(constant) => {
            Some(format!("::{}: {}", constant.ident, short_type(&constant.ty)))
        }
        TraitItem::Type(associated) => Some(format!("::{}", associated.ident)),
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
