//! What every step of reading shares: the options, the problems so far, and the file's scope.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tidewire_yaml::{Problems, Span};

use super::Options;
use crate::deployment::{Host, Placement};
use crate::graph::{Arg, Node, Site};

pub(super) struct Context<'a> {
    pub options: Options<'a>,
    pub problems: Problems,
    pub warnings: Problems,
    /// The domain of nodes that have neither a site nor a domain.
    pub default_domain: u16,
    pub sites: Vec<(Site, Span)>,
    pub hosts: Vec<Host>,
    /// Names of hosts whose errors have been reported.
    pub wrong_hosts: Vec<String>,
    pub nodes: Vec<PendingNode>,
    /// Names of nodes that a condition leaves out.
    pub disabled: Vec<String>,
    pub args: Vec<Arg>,
    pub files: Vec<PathBuf>,
    /// The files being read, outermost first, to detect include cycles.
    pub stack: Vec<PathBuf>,
}

/// A node whose references to sites and nodes are not looked up yet.
pub(super) struct PendingNode {
    pub node: Node,
    pub site: Option<(String, Span)>,
    pub domain: Option<(u16, Span)>,
    /// Its namespace, without that of its site.
    pub namespace: String,
    pub needs: Vec<Need>,
    /// The name prefix of its include, where `needs` look first.
    pub prefix: String,
    pub topics: Option<TopicHints>,
    pub wishes: Placement,
    pub hosts: Vec<(String, Span)>,
}

pub(super) struct Need {
    pub name: String,
    pub optional: bool,
    pub span: Span,
}

/// Topic names as the node says them: what it reads and what it writes.
pub(super) struct TopicHints {
    pub reads: Vec<String>,
    pub writes: Vec<String>,
}

/// What one file's values are read in: its arguments, and what it inherits from its include.
#[derive(Clone, Default)]
pub(super) struct Scope {
    pub args: BTreeMap<String, ArgText>,
    pub folder: PathBuf,
    /// Prefix of node names.
    pub prefix: String,
    /// Prefix of topics.
    pub namespace: String,
    pub site: Option<(String, Span)>,
    pub domain: Option<(u16, Span)>,
    pub qos: Option<String>,
    pub env: Vec<(String, String)>,
}

/// An argument's value as text, and whether `1` in it is a number.
#[derive(Clone, Debug)]
pub(super) struct ArgText {
    pub text: String,
    pub plain: bool,
}

impl<'a> Context<'a> {
    pub(super) fn new(options: Options<'a>, default_domain: u16) -> Self {
        Self {
            options,
            default_domain,
            problems: Problems::default(),
            warnings: Problems::default(),
            sites: Vec::new(),
            hosts: Vec::new(),
            wrong_hosts: Vec::new(),
            nodes: Vec::new(),
            disabled: Vec::new(),
            args: Vec::new(),
            files: Vec::new(),
            stack: Vec::new(),
        }
    }

    pub(super) fn problem(
        &mut self,
        span: &Span,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.problems.add(span, what, remedy);
    }
}

/// Joins two parts of a namespace, either of which may be empty.
pub(super) fn join(outer: &str, inner: &str) -> String {
    let inner = inner.trim_matches('/');
    match (outer.is_empty(), inner.is_empty()) {
        (true, _) => inner.to_owned(),
        (_, true) => outer.to_owned(),
        _ => format!("{outer}/{inner}"),
    }
}
