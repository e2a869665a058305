//! The registry: types by name, from IDL, from ROS 2's interface files and from recordings.
//!
//! Definitions may arrive in any order. A struct or union gets its *handle*, a descriptor with all
//! that it refers to, as soon as all of that is there. Until then it is *incomplete*.
//!
//! ```
//! use tidewire_idl::TypeRegistry;
//!
//! let mut types = TypeRegistry::new();
//! types.add_str("plant.idl", "module plant { struct Tank { @key string name; double level; }; };")?;
//! assert!(types.get("plant::Tank").is_some());
//!
//! let error = types.add_str("bad.idl", "struct Pump { flot speed; };").unwrap_err();
//! assert_eq!(error.to_string(), "\
//! error: unknown type `flot`
//!  --> bad.idl:1:15
//!   |
//! 1 | struct Pump { flot speed; };
//!   |               ^^^^
//!   = help: did you mean `float`?");
//! # Ok::<(), tidewire_idl::IdlError>(())
//! ```

mod files;
mod load;
mod unusable;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use load::Loaded;

use crate::descriptor::{Definition, TypeHandle};
use crate::error::IdlError;
use crate::fixed::FixedType;
use crate::parse::nesting::NestingCheck;
use crate::parse::ros::{self, InterfaceFile};
use crate::parse::{self, ParseContext, ParsedSource, SourceText, read};

/// A set of types that may refer to each other.
#[derive(Clone, Debug, Default)]
pub struct TypeRegistry {
    types: BTreeMap<String, Definition>,
    /// The types that are only parts of others, and are not listed as topic types.
    nested: BTreeSet<String>,
    /// The types that other vendors announce with another hash. Descriptors record them.
    inexact: BTreeSet<String>,
    /// Structs and unions without a handle: new, or they refer to something not here yet.
    incomplete: BTreeSet<String>,
    include_dirs: Vec<PathBuf>,
    handles: BTreeMap<String, TypeHandle>,
    /// The types that a later definition replaces; see [`Self::may_be_replaced`].
    replaceable: BTreeSet<String>,
    /// `#pragma keylist` chose their keys, which another file may not know.
    keyed_by_pragma: BTreeSet<String>,
    /// Typedefs of named types, and those types.
    aliases: BTreeMap<String, String>,
}

impl TypeRegistry {
    /// An empty registry.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a directory to search for `#include`.
    pub fn include_dir(&mut self, dir: impl Into<PathBuf>) -> &mut Self {
        self.include_dirs.push(dir.into());
        self
    }

    /// Adds the types of an IDL text, or of a ROS 2 message, service or action if `name` ends in
    /// `.msg`, `.srv` or `.action` (then `package/msg/Name.msg`). `name` stands in error messages,
    /// and quoted includes are searched beside it.
    ///
    /// # Errors
    /// Wrong IDL, every place with its remedy; a type that is already defined differently. The
    /// registry is then as before.
    pub fn add_str(&mut self, name: &str, text: &str) -> Result<(), IdlError> {
        let path = Path::new(name);
        let parsed = self.parse(path, &InterfaceFile::of(path), text.into())?;
        self.merge(parsed, path)?;
        self.build_handles();
        Ok(())
    }

    /// Adds the types of one file, as [`Self::add_str`] does, and of those it includes. A ROS 2
    /// file belongs to the package that the nearest `package.xml` upward names.
    ///
    /// # Errors
    /// A file that cannot be read, is wrong, or defines a known type differently.
    pub fn add_file(&mut self, path: impl AsRef<Path>) -> Result<(), IdlError> {
        let path = path.as_ref();
        let interface = ros::Packages::below(path.parent().unwrap_or(path)).interface_file(path);
        let parsed = self.parse(path, &interface, read(path)?)?;
        self.merge(parsed, path)?;
        self.build_handles();
        Ok(())
    }

    /// Adds all type files of a directory and those below it, see [`Self::load`], and requires all
    /// of them to be valid.
    ///
    /// # Errors
    /// A file that [`Self::add_file`] refuses, or a message that refers to a missing one. The valid
    /// types were added.
    pub fn add_dir(&mut self, dir: impl AsRef<Path>) -> Result<(), IdlError> {
        let loaded = self.load(dir)?;
        loaded.unusable.into_iter().reduce(IdlError::and).map_or(Ok(()), Err)
    }

    /// Adds a type made elsewhere, a recording's for example, with all it refers to. Definitions
    /// already here are replaced.
    pub fn insert(&mut self, handle: TypeHandle) {
        for (name, definition) in &handle.types {
            self.types.insert(name.clone(), definition.clone());
        }
        self.nested.remove(&handle.name);
        self.inexact.retain(|name| !handle.types.contains_key(name));
        self.inexact.extend(handle.inexact.iter().cloned());
        self.drop_handles();
        self.build_handles();
    }

    /// A struct or union by its DDS type name: `a::b::C`, `a/b/C`, or ROS's `a::msg::dds_::C_` by
    /// `a/msg/C` and `a/C` too. A typedef gives the type that it stands for. `None` if there is
    /// none or something it refers to is missing.
    pub fn get(&self, type_name: &str) -> Option<TypeHandle> {
        if let Some(handle) = self.handles.get(type_name) {
            return Some(handle.clone());
        }
        let name = type_name.trim_start_matches("::").replace(['/', '.'], "::");
        if let Some(handle) = self.handles.get(&name) {
            return Some(handle.clone());
        }
        if let Some(ros_name) = ros::alternative_name(&name)
            && let Some(handle) = self.handles.get(&ros_name)
        {
            return Some(handle.clone());
        }
        let aliased = self.aliases.get(&name)?;
        self.handles.get(aliased).cloned()
    }

    /// The typedefs of structs, unions, enumerations and bitmasks, each with the name of its type.
    pub fn aliases(&self) -> impl Iterator<Item = (&str, &str)> {
        let aliases = self.aliases.iter().filter(|(alias, _)| !self.types.contains_key(*alias));
        aliases.map(|(alias, name)| (alias.as_str(), name.as_str()))
    }

    /// Names of the types that can be topics (structs and unions not `@nested`), sorted.
    pub fn names(&self) -> Vec<String> {
        self.handles.keys().filter(|name| self.is_topic(name)).cloned().collect()
    }

    fn is_topic(&self, name: &str) -> bool {
        self.handles.contains_key(name)
            && !self.nested.contains(name)
            && !self.is_ros_duplicate(name)
    }

    /// A ROS 2 type may be there twice, from its own file and from IDL made of that. The one with
    /// the name on the wire counts.
    fn is_ros_duplicate(&self, name: &str) -> bool {
        ros::idl_to_wire_name(name).is_some_and(|wire_name| self.handles.contains_key(&wire_name))
    }

    /// Lets later definitions replace the current ones instead of conflicting with them, so that a
    /// user's own type overrides a shipped one of the same name.
    ///
    /// ```
    /// use tidewire_idl::TypeRegistry;
    ///
    /// let mut types = TypeRegistry::new();
    /// types.add_str("ours.idl", "struct Range { float range; };")?;
    /// types.may_be_replaced();
    /// types.add_str("yours.idl", "struct Range { float range; float variance; };")?;
    /// assert!(types.add_str("third.idl", "struct Range { double range; };").is_err());
    /// # Ok::<(), tidewire_idl::IdlError>(())
    /// ```
    pub fn may_be_replaced(&mut self) {
        self.replaceable = self.types.keys().cloned().collect();
    }

    fn parse(
        &self,
        path: &Path,
        interface: &InterfaceFile,
        text: SourceText<'_>,
    ) -> Result<ParsedSource, IdlError> {
        if !ros::is_interface_file(path) {
            let context = ParseContext { include_dirs: &self.include_dirs, known: &self.types };
            return parse::idl(path, text, &context);
        }
        let mut parsed = ros::parse(path, interface, text)?;
        let new_names: BTreeSet<String> = parsed.types.keys().cloned().collect();
        parsed.resolve_ros_names(&|name| new_names.contains(name) || self.types.contains_key(name));
        Ok(parsed)
    }

    /// Takes all new definitions in, or none of them. [`Self::build_handles`] makes them usable.
    fn merge(&mut self, mut parsed: ParsedSource, file: &Path) -> Result<(), IdlError> {
        // Only this step can fail, and it leaves the registry as it is.
        let replaces_any = self.reconcile(&mut parsed, file)?;

        for (name, definition) in parsed.types {
            // From now on the type is the user's, and another definition of it is a conflict.
            let was_replaceable = self.replaceable.remove(&name);
            if was_replaceable && self.types.get(&name) != Some(&definition) {
                self.nested.remove(&name);
                self.inexact.remove(&name);
            }
            self.incomplete.insert(name.clone());
            self.types.insert(name, definition);
        }

        self.nested.extend(parsed.nested);
        self.inexact.extend(parsed.inexact);
        self.keyed_by_pragma.extend(parsed.keyed_by_pragma);
        self.aliases.extend(parsed.aliases);
        if replaces_any {
            self.drop_handles();
        }
        Ok(())
    }

    /// Checks the new definitions that differ from known ones, and returns whether there are any. A
    /// difference is allowed in a replaceable type, and in keys from pragmas, which are merged.
    fn reconcile(&self, parsed: &mut ParsedSource, file: &Path) -> Result<bool, IdlError> {
        let mut replaces_any = false;
        for (name, definition) in &mut parsed.types {
            let Some(known) = self.types.get(name) else { continue };
            if known == definition {
                continue;
            }

            let keyed_by_pragma =
                parsed.keyed_by_pragma.contains(name) || self.keyed_by_pragma.contains(name);
            if keyed_by_pragma && let Some(merged) = parse::merge_keys(known, definition) {
                *definition = merged;
            } else if !self.replaceable.contains(name) {
                let file = file.display().to_string();
                return Err(IdlError::Conflict { name: name.clone(), file });
            }
            replaces_any = true;
        }
        Ok(replaces_any)
    }

    /// Drops all handles: a redefined type may be part of any other.
    fn drop_handles(&mut self) {
        self.handles.clear();
        self.incomplete = self.types.keys().cloned().collect();
    }

    /// Makes the handles of new types, and of old ones that become complete by them.
    fn build_handles(&mut self) {
        let mut nesting = NestingCheck::new(&self.types);
        for name in std::mem::take(&mut self.incomplete) {
            let definition = self.types.get(&name);
            if !matches!(definition, Some(Definition::Struct { .. } | Definition::Union { .. }))
                || FixedType::named(&name).is_some()
            {
                continue;
            }

            // Each descriptor copies all its parts, so those of a long chain would take gigabytes.
            if nesting.check(&name).is_err() {
                self.handles.remove(&name);
                continue;
            }

            let descriptor =
                parse::collect_descriptor(&name, &self.types, &BTreeMap::new(), &self.inexact);
            let Some(descriptor) = descriptor else {
                self.incomplete.insert(name);
                continue;
            };
            // A handle that did not change stays the same allocation.
            if self.handles.get(&name).is_none_or(|old| **old != descriptor) {
                self.handles.insert(name, Arc::new(descriptor));
            }
        }
    }
}
