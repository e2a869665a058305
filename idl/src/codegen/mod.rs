//! IDL to Rust, in build scripts.
//!
//! ```no_run
//! // build.rs
//! tidewire_idl::codegen::Builder::new().file("idl/plant.idl").compile()?;
//! # Ok::<(), tidewire_idl::IdlError>(())
//! ```
//!
//! writes `$OUT_DIR/idl.rs`, which a module of the crate includes:
//!
//! ```text
//! mod generated {
//!     #![allow(clippy::all, clippy::pedantic, dead_code, unused_imports)]
//!     include!(concat!(env!("OUT_DIR"), "/idl.rs"));
//! }
//! pub use generated::plant;
//! ```
//!
//! A struct becomes a struct with the same member names, an enumeration an enum (`UNDER_WAY` is
//! `State::UnderWay`, and `State::UNDER_WAY` too), a union an enum with a variant per member, a
//! bitmask a number with constants, strings `String`, sequences `Vec`, arrays arrays, optional
//! members `Option`, `fixed<10,2>` [`Fixed<10, 2>`](crate::Fixed), a typedef of a named type an
//! alias. All implement [`crate::CdrType`]; structs and unions [`crate::TypeSupport`], those
//! without strings, padding and the like [`crate::PlainCdr`].

mod name;
mod scalar;
mod structs;
mod tree;
mod types;
mod unions;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::descriptor::Definition;
use crate::error::IdlError;
use crate::parse::{self, NamedConstant, ParseContext, Parsed, read, ros};

/// Generates Rust from IDL files; see the module's page.
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    files: Vec<PathBuf>,
    include_dirs: Vec<PathBuf>,
    out_dir: Option<PathBuf>,
    output: String,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            files: Vec::new(),
            include_dirs: Vec::new(),
            out_dir: None,
            output: "idl.rs".to_owned(),
        }
    }
}

impl Builder {
    /// Without files.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds an `.idl`, `.msg`, `.srv` or `.action` file, relative to the working directory: in a
    /// build script, the crate's own.
    pub fn file(mut self, path: impl Into<PathBuf>) -> Self {
        self.files.push(path.into());
        self
    }

    /// Adds a directory to search for `#include`.
    pub fn include_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.include_dirs.push(dir.into());
        self
    }

    /// Where to write; `OUT_DIR` if not given.
    pub fn out_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.out_dir = Some(dir.into());
        self
    }

    /// Name of the file to write; `idl.rs` if not given.
    pub fn output(mut self, name: impl Into<String>) -> Self {
        self.output = name.into();
        self
    }

    /// Parses all files, writes one Rust file, and prints `cargo:rerun-if-changed` for its inputs.
    ///
    /// # Errors
    /// Files that cannot be read or are wrong, a directory that cannot be written.
    pub fn compile(&self) -> Result<(), IdlError> {
        let dir = match &self.out_dir {
            Some(dir) => dir.clone(),
            None => PathBuf::from(std::env::var_os("OUT_DIR").ok_or(IdlError::NoOutDir)?),
        };
        let (code, read) = self.generate()?;
        for file in read {
            println!("cargo::rerun-if-changed={}", file.display());
        }
        let path = dir.join(&self.output);
        // An unchanged file keeps its time, and whatever depends on it stays built.
        if std::fs::read(&path).is_ok_and(|old| old == code.as_bytes()) {
            return Ok(());
        }
        std::fs::write(&path, code).map_err(|source| IdlError::Write { path, source })
    }

    /// The Rust code and the files it was made from.
    ///
    /// # Errors
    /// As [`Self::compile`].
    pub fn generate(&self) -> Result<(String, Vec<PathBuf>), IdlError> {
        let mut all = Types::default();
        for file in &self.files {
            let parsed = all.parse(file, &self.include_dirs)?;
            all.add(parsed, file)?;
        }
        all.resolve_ros_names();
        let files = all.files.iter().cloned().collect();
        Ok((tree::render(&all)?, files))
    }
}

/// Everything to generate.
#[derive(Debug, Default)]
pub(crate) struct Types {
    pub types: BTreeMap<String, Definition>,
    pub inexact: BTreeSet<String>,
    pub docs: BTreeMap<String, String>,
    pub aliases: BTreeMap<String, String>,
    pub constants: Vec<NamedConstant>,
    files: BTreeSet<PathBuf>,
    bare_headers: BTreeSet<String>,
    derived: BTreeSet<String>,
    /// `#pragma keylist` chose their keys, which another file may not know.
    keyed_by_pragma: BTreeSet<String>,
}

impl Types {
    fn parse(&self, file: &Path, dirs: &[PathBuf]) -> Result<Parsed, IdlError> {
        let text = read(file)?;
        if ros::is_interface_file(file) {
            let place = ros::Packages::below(file.parent().unwrap_or(file)).interface_file(file);
            return ros::parse(file, &place, text);
        }
        parse::idl(file, text, &ParseContext { include_dirs: dirs, known: &self.types })
    }

    /// Resolves each `Header` without a package, and drops the types that ROS 2 derives from
    /// services and actions if the messages they need are not among the files.
    fn resolve_ros_names(&mut self) {
        let names: BTreeSet<String> = self.types.keys().cloned().collect();
        for (name, definition) in &mut self.types {
            let bare = self.bare_headers.contains(name);
            parse::resolve_ros_names(definition, bare, &|name| names.contains(name));
        }
        let nothing = BTreeMap::new();
        let lacks = |name: &String| {
            parse::collect_descriptor(name, &self.types, &nothing, &self.inexact).is_none()
        };
        let derived: Vec<String> =
            self.derived.iter().filter(|name| lacks(name)).cloned().collect();
        for name in derived {
            self.types.remove(&name);
        }
    }

    fn add(&mut self, parsed: Parsed, file: &Path) -> Result<(), IdlError> {
        self.inexact.extend(parsed.inexact);
        self.bare_headers.extend(parsed.bare_headers);
        self.derived.extend(parsed.derived);
        self.keyed_by_pragma.extend(parsed.keyed_by_pragma);
        for (name, definition) in parsed.types {
            let keyed_by_pragma = self.keyed_by_pragma.contains(&name);
            let definition = match self.types.get(&name) {
                Some(known) if *known != definition => {
                    let joined =
                        keyed_by_pragma.then(|| parse::merge_keys(known, &definition)).flatten();
                    let file = file.display().to_string();
                    joined.ok_or_else(|| IdlError::Conflict { name: name.clone(), file })?
                }
                _ => definition,
            };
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
