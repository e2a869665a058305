//! The state that all steps of reading a launch file share.
//!
//! [`LaunchReader`] collects what all files declare, and [`FileScope`] holds what applies within
//! one file. Reading does not stop at a mistake, so that the user sees all of them at once: a
//! method reports the problem, returns `None` or a default, and its caller goes on.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tidewire_yaml::{Problems, Span, typed};

use super::Options;
use crate::deployment::{Host, Placement};
use crate::graph::{Arg, Node, Site};

pub(super) struct LaunchReader<'a> {
    pub options: Options<'a>,
    /// Any problem makes the launch file invalid, while a warning does not.
    pub problems: Problems,
    pub warnings: Problems,
    /// The domain of nodes that have neither a site nor a domain.
    pub default_domain: u16,
    pub sites: Vec<Spanned<Site>>,
    pub hosts: Vec<Host>,
    /// Hosts whose declaration is wrong. A node that names one causes no second problem.
    pub invalid_hosts: Vec<String>,
    pub nodes: Vec<PendingNode>,
    /// Names of nodes that a condition leaves out.
    pub disabled_nodes: Vec<String>,
    /// The arguments of the top file.
    pub args: Vec<Arg>,
    /// Every file read so far, once for each time that it is included.
    pub files: Vec<PathBuf>,
    /// The files being read, outermost first, to detect include cycles.
    pub include_stack: Vec<PathBuf>,
}

/// A value and where the file has it, for problems that are found later.
#[derive(Clone)]
pub(super) struct Spanned<T> {
    pub value: T,
    pub span: Span,
}

/// A node whose references to sites, hosts and other nodes are not resolved yet.
pub(super) struct PendingNode {
    /// The second pass completes this and `placement` from the other fields.
    pub node: Node,
    pub placement: Placement,
    pub network: NetworkChoice,
    pub needs: Vec<NeededNode>,
    /// The prefix that the node's include gives to names. `needs` are looked up under it first.
    pub name_prefix: String,
    pub topics: NodeTopics,
    pub host_names: Vec<Spanned<String>>,
}

/// The keys `site` and `domain`, which together decide the DDS domain of a node.
#[derive(Clone, Default)]
pub(super) struct NetworkChoice {
    pub site: Option<Spanned<String>>,
    pub domain: Option<Spanned<u16>>,
}

impl NetworkChoice {
    pub fn is_given(&self) -> bool {
        self.site.is_some() || self.domain.is_some()
    }
}

/// One item of a node's `needs`.
pub(super) struct NeededNode {
    pub name: String,
    /// The item is written `name?`, so the node's condition may leave it out.
    pub is_optional: bool,
    pub span: Span,
}

/// The topics of a node, before remaps and the namespace apply. Those of a program are unknown.
#[derive(Default)]
pub(super) struct NodeTopics {
    pub reads: Vec<String>,
    pub writes: Vec<String>,
}

/// The arguments of one file and the defaults of its nodes. An included file inherits the defaults.
#[derive(Clone, Default)]
pub(super) struct FileScope {
    pub args: BTreeMap<String, ArgValue>,
    /// The folder at which the file's relative paths start.
    pub folder: PathBuf,
    /// The prefix of node names.
    pub name_prefix: String,
    /// The prefix of topic names.
    pub namespace: String,
    pub network: NetworkChoice,
    pub qos: Option<String>,
    pub env: Vec<(String, String)>,
}

/// The value of an argument, or of anything else that `${…}` can refer to.
#[derive(Clone, Debug)]
pub(super) struct ArgValue {
    pub text: String,
    /// Whether the text counts as unquoted YAML, in which `1` is a number and not a string.
    pub plain: bool,
}

impl ArgValue {
    pub fn to_json(&self) -> serde_json::Value {
        if self.plain { typed(&self.text) } else { self.text.clone().into() }
    }
}

impl<'a> LaunchReader<'a> {
    pub(super) fn new(options: Options<'a>, default_domain: u16) -> Self {
        Self {
            options,
            default_domain,
            problems: Problems::default(),
            warnings: Problems::default(),
            sites: Vec::new(),
            hosts: Vec::new(),
            invalid_hosts: Vec::new(),
            nodes: Vec::new(),
            disabled_nodes: Vec::new(),
            args: Vec::new(),
            files: Vec::new(),
            include_stack: Vec::new(),
        }
    }

    /// Records what is wrong at `span`, and what the user can do about it.
    pub(super) fn report(
        &mut self,
        span: &Span,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.problems.add(span, what, remedy);
    }
}

/// Joins two parts of a namespace, either of which may be empty.
pub(super) fn join_names(outer: &str, inner: &str) -> String {
    let inner = inner.trim_matches('/');
    if outer.is_empty() {
        inner.to_owned()
    } else if inner.is_empty() {
        outer.to_owned()
    } else {
        format!("{outer}/{inner}")
    }
}

/// Whether a character may be part of the name of a node or a host.
pub(super) fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}
