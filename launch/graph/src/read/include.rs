//! Reads `include:`, which adds the nodes of other launch files.
//!
//! An included file inherits the node defaults of the file that includes it, but not its arguments.
//! The include may give it arguments, a namespace, and a site or a domain.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_yaml::{Fields, Node, Source, Span, Unreadable, Value};

use super::args::GivenArg;
use super::fields::{ScalarText, list_items};
use super::reader::{FileScope, LaunchReader, join_names};

const INCLUDE_KEYS: [&str; 7] = ["file", "args", "namespace", "site", "domain", "if", "unless"];

/// Without a limit, files that each include the next one twice would double with every level.
const MAX_FILES: usize = 1_000;

struct Include {
    /// The path, relative to the including file.
    file: ScalarText,
    /// What the included file inherits.
    scope: FileScope,
    args: Vec<GivenArg>,
}

impl Include {
    fn new(file: ScalarText, outer_scope: &FileScope) -> Self {
        let scope = FileScope { args: BTreeMap::new(), ..outer_scope.clone() };
        Self { file, scope, args: Vec::new() }
    }
}

impl LaunchReader<'_> {
    /// Reads the files that the file at `path` includes.
    pub(super) fn read_includes(&mut self, path: &Path, file: &Fields, scope: &FileScope) {
        self.include_stack.push(canonical(path));
        for item in list_items(file, "include") {
            if let Some(include) = self.parse_include(&item, scope) {
                self.follow_include(include, &scope.folder);
            }
        }
        self.include_stack.pop();
    }

    /// Parses a path, or a map with `file`. Returns `None` if it is wrong or its condition false.
    // This is not inlined, so that its locals stay out of the recursion through included files.
    #[inline(never)]
    fn parse_include(&mut self, node: &Node, scope: &FileScope) -> Option<Include> {
        if matches!(node.value, Value::Scalar(_)) {
            return Some(Include::new(self.text(node, "`file`", scope)?, scope));
        }

        let fields = self.problems.fields(node, "an include", &INCLUDE_KEYS)?;
        let Some(file) = fields.get("file") else {
            self.report(&node.span, "the include has no file", "add `file: other.yaml`");
            return None;
        };
        let mut include = Include::new(self.text(file, "`file`", scope)?, scope);
        if !self.is_enabled(&fields, scope)? {
            return None;
        }

        if let Some(namespace) = self.optional_string(&fields, "namespace", scope) {
            include.scope.name_prefix = join_names(&scope.name_prefix, &namespace);
            include.scope.namespace = join_names(&scope.namespace, &namespace);
        }

        let network = self.read_network(&fields, scope);
        if fields.get("site").is_some() {
            // A site has a domain of its own, so the inherited domain is dropped as well.
            include.scope.network = network;
        } else if fields.get("domain").is_some() {
            include.scope.network.domain = network.domain;
        }

        for (key, value) in self.scalar_map(&fields, "args", scope) {
            include.args.push(GivenArg {
                name: key.text,
                name_span: key.span,
                value_span: value.span.clone(),
                value: value.into_value(),
            });
        }
        Some(include)
    }

    fn follow_include(&mut self, include: Include, folder: &Path) {
        let path = folder.join(&include.file.text);
        let span = &include.file.span;
        if let Some(source) = self.open_included(&path, span) {
            self.read_file(&path, &source, include.args, include.scope, Some(span));
        }
    }

    /// Returns the text of an included file, or reports at `span` why it cannot be included.
    fn open_included(&mut self, path: &Path, span: &Span) -> Option<Arc<Source>> {
        if let Some(cycle) = self.include_cycle(path) {
            let what = format!("files include each other in a cycle: {}", cycle.join(" -> "));
            self.report(span, what, "remove one include of the cycle");
            return None;
        }
        if self.files.len() >= MAX_FILES {
            let what = format!("more than {MAX_FILES} files are included");
            self.report(span, what, "include each file fewer times");
            return None;
        }

        match Source::read(path) {
            Ok(source) => Some(source),
            Err(Unreadable::Text(problem)) => {
                self.problems.extend([*problem]);
                None
            }
            Err(Unreadable::System(error)) => {
                let what = format!("cannot read {}: {error}", path.display());
                self.report(span, what, "give a path relative to this file");
                None
            }
        }
    }

    /// Returns the file names along the cycle that including `path` would close, if any.
    fn include_cycle(&self, path: &Path) -> Option<Vec<String>> {
        let path = canonical(path);
        let start = self.include_stack.iter().position(|open| *open == path)?;
        let names = self.include_stack[start..]
            .iter()
            .chain([&path])
            .map(|path| path.file_name().unwrap_or_default().to_string_lossy().into_owned());
        Some(names.collect())
    }
}

/// Returns the path by which files are compared. The path of a missing file stays as it is.
fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}
