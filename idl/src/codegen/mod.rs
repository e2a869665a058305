//! Generates Rust types from IDL, in build scripts.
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

/// Appends a formatted line to a `String`: `writeln!` without a result that cannot be an error.
macro_rules! emit_line {
    ($out:expr, $($format:tt)*) => {{
        $out.push_str(&format!($($format)*));
        $out.push('\n');
    }};
}

mod defaults;
mod input;
mod name;
mod scalar;
mod struct_cdr;
mod structs;
mod topic;
mod tree;
mod types;
mod union_cdr;
mod unions;
mod value_cdr;

use std::path::PathBuf;

use crate::error::IdlError;
use input::CodegenInput;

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
    /// A builder that has no files yet.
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
        let (code, source_files) = self.generate()?;
        for file in source_files {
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
    /// Files that cannot be read or are wrong.
    pub fn generate(&self) -> Result<(String, Vec<PathBuf>), IdlError> {
        let input = CodegenInput::load(&self.files, &self.include_dirs)?;
        let code = tree::render(&input)?;
        Ok((code, input.files.into_iter().collect()))
    }
}
