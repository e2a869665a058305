//! `tidewire idl`: checks files of IDL and ROS 2 types, and prints types.
//!
//! The *shipped* types are those that are built into Tidewire.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_idl::IdlError;

use super::type_outline::describe;
use crate::base::{AlreadyReported, Remedy, output};

/// The error for an unknown type names at most this many similar ones.
const MAX_SUGGESTIONS: usize = 3;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check IDL and ROS 2 .msg, .srv and .action files
    #[command(
        after_help = "Example:\n  tidewire idl check types/\n\nExit code 1 with file:line:column for each error."
    )]
    Check {
        /// Files or folders
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<PathBuf>,
    },
    /// Print a type, shipped or from --types
    #[command(
        after_help = "Examples:\n  tidewire idl print\n  tidewire idl print tidewire::sensor::Vibration\n  \
                  tidewire idl print skab::Row --types examples/skab --json"
    )]
    Print {
        /// Scoped name; without one, all names
        name: Option<String>,
        /// Folder with IDL or ROS 2 types (repeatable)
        #[arg(long, value_name = "DIR")]
        types: Vec<PathBuf>,
    },
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Check { paths } => check(paths, json),
        Command::Print { name, types } => print(name.as_deref(), types, json),
    }
}

fn check(paths: &[PathBuf], json: bool) -> anyhow::Result<()> {
    let mut results = Vec::new();
    let mut failed = false;
    let mut reported = HashSet::new();

    // The files of one folder may include those of another.
    let mut shipped = tidewire_types::registry();
    for folder in paths.iter().filter(|path| path.is_dir()) {
        shipped.include_dir(folder);
    }

    for path in paths {
        if json {
            // In JSON, each path has its own result.
            reported.clear();
        }
        let (types, errors) = match shipped.clone().load(path) {
            Ok(loaded) => (loaded.types, loaded.unusable),
            Err(error) => (Vec::new(), vec![error]),
        };
        let error = (!errors.is_empty()).then(|| render_errors(&errors, &mut reported));
        failed |= error.is_some();
        if !json {
            print_result(path, types.len(), error.as_deref());
        }
        results
            .push(json!({ "path": path, "ok": error.is_none(), "types": types, "error": error }));
    }

    if json {
        output::json(&results)?;
    }
    if failed { Err(AlreadyReported.into()) } else { Ok(()) }
}

fn print_result(path: &Path, type_count: usize, errors: Option<&str>) {
    match errors {
        // All its errors have been printed for an earlier path.
        Some("") => {}
        Some(errors) => output::note(errors),
        None => {
            let plural = if type_count == 1 { "" } else { "s" };
            output::say(&format!("{}: fine, {type_count} type{plural}", path.display()));
        }
    }
}

/// Identifies a diagnostic, by whichever path its file was reached.
#[derive(PartialEq, Eq, Hash)]
struct DiagnosticKey {
    file: PathBuf,
    line: usize,
    column: usize,
    message: String,
}

/// Renders each error once. An error in an included file is found again with every file that
/// includes it.
fn render_errors(errors: &[IdlError], reported: &mut HashSet<DiagnosticKey>) -> String {
    let mut texts = Vec::new();
    for error in errors {
        if error.diagnostics().is_empty() {
            texts.push(error.to_string());
        }
        for diagnostic in error.diagnostics() {
            // An included file has an absolute path, other files the path as given.
            let file = Path::new(&diagnostic.file);
            let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
            let key = DiagnosticKey {
                file,
                line: diagnostic.line,
                column: diagnostic.column,
                message: diagnostic.message.clone(),
            };
            if reported.insert(key) {
                texts.push(diagnostic.to_string());
            }
        }
    }
    texts.join("\n\n")
}

fn print(name: Option<&str>, types: &[PathBuf], json: bool) -> anyhow::Result<()> {
    let registry = crate::base::bus::registry(types)?;
    let Some(name) = name else {
        let mut names: Vec<String> =
            registry.names().into_iter().map(|name| name.to_string()).collect();
        names.sort();
        if json {
            return output::json(&names);
        }
        for name in &names {
            output::say(name);
        }
        return Ok(());
    };

    let descriptor = registry
        .get(name)
        .with_context(|| format!("no type `{name}`"))
        .remedy(suggest_types(name, &registry.names()))?;
    if json {
        return output::json(&*descriptor);
    }
    output::print(&describe(&descriptor));
    Ok(())
}

/// The remedy for an unknown type name. It suggests the types that have that name in any module,
/// also with a suffix such as `_Request`.
fn suggest_types(name: &str, known: &[String]) -> String {
    let wanted = base_name(name);
    let is_similar = |other: &&String| {
        base_name(other)
            .strip_prefix(&wanted)
            .is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('_'))
    };
    let similar: Vec<String> = known
        .iter()
        .filter(is_similar)
        .take(MAX_SUGGESTIONS)
        .map(|name| format!("`{name}`"))
        .collect();
    if similar.is_empty() {
        "`tidewire idl print` lists the names; give the folder of other types with --types".into()
    } else {
        format!("there is {}", similar.join(", "))
    }
}

/// A type's name without its modules, in lower case.
fn base_name(name: &str) -> String {
    name.rsplit([':', '/', '.']).next().unwrap_or_default().to_lowercase()
}
