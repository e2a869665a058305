//! From YAML trees to the graph, collecting every problem on the way.

mod args;
mod condition;
mod context;
mod fields;
mod file;
mod finish;
mod hosts;
mod node;
mod params;
mod resources;
mod shell;
mod substitute;
mod words;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_yaml::{Source, Unreadable};

use crate::schema::KindSchema;
use crate::{Deployment, Graph, GraphError};

use context::{Context, Scope};

/// Checks a `qos:` value: `Err` says what is wrong with it.
pub type QosCheck<'a> = &'a dyn Fn(&str) -> Result<(), String>;

/// What a launch file is read against.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// The built-in kinds.
    pub kinds: &'a [KindSchema],
    /// Arguments as the command line has them: `name:=value`.
    pub args: &'a [String],
    /// Called with every `qos:` value, relative paths resolved.
    pub check_qos: Option<QosCheck<'a>>,
}

/// Reads a launch file and what it includes.
///
/// # Errors
/// [`GraphError::Read`], or [`GraphError::Invalid`] with every problem found.
pub fn load(path: impl AsRef<Path>, options: &Options) -> Result<Graph, GraphError> {
    Deployment::load(path, options).map(|all| all.graph)
}

/// Reads launch file text; `name` stands for the file in errors, and relative paths start at its
/// folder.
///
/// # Errors
/// [`GraphError::Invalid`] with every problem found.
pub fn parse(name: &str, text: &str, options: &Options) -> Result<Graph, GraphError> {
    Deployment::parse(name, text, options).map(|all| all.graph)
}

impl Deployment {
    /// As [`load`], with hosts and resources.
    ///
    /// # Errors
    /// As [`load`].
    pub fn load(path: impl AsRef<Path>, options: &Options) -> Result<Self, GraphError> {
        Self::load_in_domain(path, options, 0)
    }

    /// As [`load`](Self::load), with `domain` for the nodes for which the file names none.
    ///
    /// # Errors
    /// As [`load`].
    pub fn load_in_domain(
        path: impl AsRef<Path>,
        options: &Options,
        domain: u16,
    ) -> Result<Self, GraphError> {
        let path = path.as_ref();
        let source = Source::read(path).map_err(|error| match error {
            Unreadable::System(source) => GraphError::Read { path: path.to_owned(), source },
            Unreadable::Text(problem) => GraphError::Invalid { problems: vec![*problem] },
        })?;
        read(path, &source, options, domain)
    }

    /// As [`parse`], with hosts and resources.
    ///
    /// # Errors
    /// As [`parse`].
    pub fn parse(name: &str, text: &str, options: &Options) -> Result<Self, GraphError> {
        read(Path::new(name), &Source::new(name, text), options, 0)
    }
}

fn read(
    path: &Path,
    source: &Arc<Source>,
    options: &Options,
    default_domain: u16,
) -> Result<Deployment, GraphError> {
    let mut context = Context::new(*options, default_domain);
    let given = context.command_line();
    context.file(path, source, given, Scope::default(), None);
    context.finish()
}

/// The folder relative paths of a file start at.
fn folder(path: &Path) -> PathBuf {
    // A file from standard input has no folder, so its paths start in the current one.
    if path == Path::new("/dev/stdin") {
        return PathBuf::new();
    }
    path.parent().map_or_else(PathBuf::new, Path::to_owned)
}
