//! Types by name, from IDL, from `.msg` files, from recordings.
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

mod load;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use load::Loaded;

use crate::descriptor::{Definition, TypeHandle};
use crate::error::IdlError;
use crate::fixed::FixedType;
use crate::parse::ros::{self, InterfaceFile};
use crate::parse::{self, ParseContext, Parsed, SourceText, read};

/// A set of types that may refer to each other.
#[derive(Clone, Debug, Default)]
pub struct TypeRegistry {
    types: BTreeMap<String, Definition>,
    nested: BTreeSet<String>,
    inexact: BTreeSet<String>,
    /// Structs and unions without a handle: new, or they refer to something not here yet.
    incomplete: BTreeSet<String>,
    include_dirs: Vec<PathBuf>,
    handles: BTreeMap<String, TypeHandle>,
    /// May be redefined.
    shipped: BTreeSet<String>,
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
        self.complete();
        Ok(())
    }

    /// Adds the types of one file, as [`Self::add_str`] does, and of those it includes. A ROS 2
    /// file belongs to the package that the nearest `package.xml` upward names.
    ///
    /// # Errors
    /// As [`Self::add_str`], and a file that cannot be read.
    pub fn add_file(&mut self, path: impl AsRef<Path>) -> Result<(), IdlError> {
        let path = path.as_ref();
        let place = ros::Packages::below(path.parent().unwrap_or(path)).interface_file(path);
        let parsed = self.parse(path, &place, read(path)?)?;
        self.merge(parsed, path)?;
        self.complete();
        Ok(())
    }

    /// Adds all type files of a directory and those below it, see [`Self::load`], and requires all
    /// of them to be valid.
    ///
    /// # Errors
    /// As [`Self::add_file`]; messages that refer to messages not found. The valid types were
    /// added.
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
        self.renew();
        self.complete();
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
        let ros = ros::alternative_name(&name).and_then(|other| self.handles.get(&other));
        ros.or_else(|| self.handles.get(self.aliases.get(&name)?)).cloned()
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
        // A ROS 2 type may be there twice, from its own file and from IDL made of that.
        let twice =
            || ros::idl_to_wire_name(name).is_some_and(|wire| self.handles.contains_key(&wire));
        self.handles.contains_key(name) && !self.nested.contains(name) && !twice()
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
        self.shipped = self.types.keys().cloned().collect();
    }

    fn parse(
        &self,
        path: &Path,
        place: &InterfaceFile,
        text: SourceText<'_>,
    ) -> Result<Parsed, IdlError> {
        if !ros::is_interface_file(path) {
            let context = ParseContext { include_dirs: &self.include_dirs, known: &self.types };
            return parse::idl(path, text, &context);
        }
        let mut parsed = ros::parse(path, place, text)?;
        let own: BTreeSet<String> = parsed.types.keys().cloned().collect();
        parsed.resolve_ros_names(&|name| own.contains(name) || self.types.contains_key(name));
        Ok(parsed)
    }

    /// Takes new definitions in, or none of them; [`Self::complete`] makes them usable.
    fn merge(&mut self, mut parsed: Parsed, file: &Path) -> Result<(), IdlError> {
        let mut replaced = false;
        for (name, definition) in &mut parsed.types {
            let Some(known) = self.types.get(name).filter(|known| *known != definition) else {
                continue;
            };
            let keyed_by_pragma =
                parsed.keyed_by_pragma.contains(name) || self.keyed_by_pragma.contains(name);
            match keyed_by_pragma.then(|| parse::merge_keys(known, definition)).flatten() {
                Some(joined) => *definition = joined,
                None if self.shipped.contains(name) => {}
                None => {
                    let file = file.display().to_string();
                    return Err(IdlError::Conflict { name: name.clone(), file });
                }
            }
            replaced = true;
        }
        for (name, definition) in parsed.types {
            // From now on it is the user's.
            if self.shipped.remove(&name) && self.types.get(&name) != Some(&definition) {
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
        if replaced {
            self.renew();
        }
        Ok(())
    }

    /// Drops all handles: a redefined type may be part of any other.
    fn renew(&mut self) {
        self.handles.clear();
        self.incomplete = self.types.keys().cloned().collect();
    }

    /// Makes the handles of new types, and of old ones that become complete by them.
    fn complete(&mut self) {
        for name in std::mem::take(&mut self.incomplete) {
            let definition = self.types.get(&name);
            if !matches!(definition, Some(Definition::Struct { .. } | Definition::Union { .. }))
                || FixedType::named(&name).is_some()
            {
                continue;
            }
            match parse::collect_descriptor(&name, &self.types, &BTreeMap::new(), &self.inexact) {
                // A handle that did not change stays the same allocation.
                Some(made) if self.handles.get(&name).is_some_and(|old| **old == made) => {}
                Some(made) => drop(self.handles.insert(name, Arc::new(made))),
                None => drop(self.incomplete.insert(name)),
            }
        }
    }
}
