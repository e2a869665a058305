//! Turns the YAML of a launch file into a [`Deployment`], collecting every problem on the way.
//!
//! There are two passes. `file` reads the top file and, through `include`, all others. `finish`
//! then resolves the names of sites, hosts and nodes, which any file may have declared. The other
//! modules each read one part of the format, as methods of [`LaunchReader`].

mod args;
mod command;
mod condition;
mod fields;
mod file;
mod finish;
mod hosts;
mod include;
mod lifecycle;
mod needs;
mod node;
mod params;
mod reader;
mod resources;
mod shell;
mod sites;
mod substitute;
mod topics;
mod words;

use std::path::Path;
use std::sync::Arc;

use tidewire_yaml::{Source, Unreadable};

use crate::schema::KindSchema;
use crate::{Deployment, Graph, GraphError};

use reader::{FileScope, LaunchReader};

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
    Deployment::load(path, options).map(|deployment| deployment.graph)
}

/// Reads launch file text; `name` stands for the file in errors, and relative paths start at its
/// folder.
///
/// # Errors
/// [`GraphError::Invalid`] with every problem found.
pub fn parse(name: &str, text: &str, options: &Options) -> Result<Graph, GraphError> {
    Deployment::parse(name, text, options).map(|deployment| deployment.graph)
}

impl Deployment {
    /// Reads a launch file like [`load`], and keeps its hosts and resources.
    ///
    /// # Errors
    /// The errors are those of [`load`].
    pub fn load(path: impl AsRef<Path>, options: &Options) -> Result<Self, GraphError> {
        Self::load_in_domain(path, options, 0)
    }

    /// Works like [`load`](Self::load), but nodes without a site or a domain are put in `domain`.
    ///
    /// # Errors
    /// The errors are those of [`load`].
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

    /// Reads launch file text like [`parse`], and keeps its hosts and resources.
    ///
    /// # Errors
    /// The errors are those of [`parse`].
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
    let mut reader = LaunchReader::new(*options, default_domain);
    let given_args = reader.read_command_line();
    reader.read_file(path, source, given_args, FileScope::default(), None);
    reader.finish()
}
