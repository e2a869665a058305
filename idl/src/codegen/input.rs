//! Parses the generator's files, and merges what they define. Files may define the same type, as
//! they do if both include it, but only in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::descriptor::{Definition, TypeDescriptor};
use crate::error::IdlError;
use crate::parse::{self, NamedConstant, ParseContext, ParsedSource, read, ros};

/// Everything to generate, by scoped name.
#[derive(Debug, Default)]
pub(crate) struct CodegenInput {
    pub types: BTreeMap<String, Definition>,
    /// The types that other vendors announce with another hash. Descriptors record them.
    inexact: BTreeSet<String>,
    /// The documentation of types, and of members as `Type::member`.
    pub docs: BTreeMap<String, String>,
    /// The typedefs of named types, each with the type that it stands for.
    pub aliases: BTreeMap<String, String>,
    pub constants: Vec<NamedConstant>,
    /// Every file that was read, includes too.
    pub files: BTreeSet<PathBuf>,
    /// The ROS 2 types whose file has a `Header` without a package.
    bare_headers: BTreeSet<String>,
    /// The ROS 2 types that have no file, but follow from a service or an action.
    derived: BTreeSet<String>,
    /// `#pragma keylist` chose their keys, which another file may not know.
    keyed_by_pragma: BTreeSet<String>,
}

impl CodegenInput {
    pub fn load(files: &[PathBuf], include_dirs: &[PathBuf]) -> Result<Self, IdlError> {
        let mut input = Self::default();
        for file in files {
            let parsed = input.parse(file, include_dirs)?;
            input.add(parsed, file)?;
        }
        input.resolve_ros_names();
        input.drop_incomplete_derived_types();
        Ok(input)
    }

    /// `None` if the type refers to one that is missing.
    pub fn descriptor(&self, name: &str) -> Option<TypeDescriptor> {
        parse::collect_descriptor(name, &self.types, &BTreeMap::new(), &self.inexact)
    }

    fn parse(&self, file: &Path, dirs: &[PathBuf]) -> Result<ParsedSource, IdlError> {
        let text = read(file)?;
        if ros::is_interface_file(file) {
            let interface =
                ros::Packages::below(file.parent().unwrap_or(file)).interface_file(file);
            return ros::parse(file, &interface, text);
        }
        parse::idl(file, text, &ParseContext { include_dirs: dirs, known: &self.types })
    }

    /// Points references to undefined ROS 2 types at the names under which these do exist.
    fn resolve_ros_names(&mut self) {
        let names: BTreeSet<String> = self.types.keys().cloned().collect();
        for (name, definition) in &mut self.types {
            let has_bare_header = self.bare_headers.contains(name);
            parse::resolve_ros_names(definition, has_bare_header, &|name| names.contains(name));
        }
    }

    /// The types that ROS 2 derives from services and actions need messages that may not be among
    /// the files. That is no error: they are left out.
    fn drop_incomplete_derived_types(&mut self) {
        let incomplete: Vec<_> =
            self.derived.iter().filter(|name| self.descriptor(name).is_none()).collect();
        for name in incomplete {
            self.types.remove(name);
        }
    }

    fn add(&mut self, parsed: ParsedSource, file: &Path) -> Result<(), IdlError> {
        self.inexact.extend(parsed.inexact);
        self.bare_headers.extend(parsed.bare_headers);
        self.derived.extend(parsed.derived);
        self.keyed_by_pragma.extend(parsed.keyed_by_pragma);

        for (name, mut definition) in parsed.types {
            if let Some(known) = self.types.get(&name)
                && *known != definition
            {
                if self.keyed_by_pragma.contains(&name)
                    && let Some(merged) = parse::merge_keys(known, &definition)
                {
                    definition = merged;
                } else {
                    return Err(IdlError::Conflict { name, file: file.display().to_string() });
                }
            }
            self.types.insert(name, definition);
        }

        self.docs.extend(parsed.docs);
        self.aliases.extend(parsed.aliases);
        for constant in parsed.constants {
            if !self.constants.iter().any(|known| known.name == constant.name) {
                self.constants.push(constant);
            }
        }
        self.files.extend(parsed.files);
        Ok(())
    }
}
