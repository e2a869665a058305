//! Reads the top-level keys of one launch file, whether it is the top file or an included one.
//!
//! The file's arguments and the defaults for its nodes go into its [`FileScope`]. Its sites, hosts
//! and nodes go into the reader, which all files share. Mistakes are reported and reading goes on.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_yaml::{Content, Fields, Node, Source, Span, read, suggest};

use super::args::GivenArg;
use super::reader::{FileScope, LaunchReader, join_names};

const FILE_KEYS: [&str; 12] = [
    "version",
    "help",
    "args",
    "sites",
    "hosts",
    "site",
    "domain",
    "namespace",
    "qos",
    "env",
    "nodes",
    "include",
];
/// What to do about an empty file.
const EMPTY_FILE_REMEDY: &str = "write at least `nodes:` with one node in it";

impl LaunchReader<'_> {
    /// Reads a file and all that it includes. `scope` holds what the file inherits, and
    /// `included_at` is the location of its include, or `None` for the top file.
    pub(super) fn read_file(
        &mut self,
        path: &Path,
        source: &Arc<Source>,
        given_args: Vec<GivenArg>,
        mut scope: FileScope,
        included_at: Option<&Span>,
    ) {
        self.files.push(path.to_owned());
        let Some(fields) = self.parse_top_level(source) else { return };
        scope.folder = base_folder(path);
        self.check_version(&fields, &scope);

        // The arguments come first, since all other values may refer to them.
        self.resolve_args(&fields, given_args, included_at, &mut scope);
        self.read_node_defaults(&fields, &mut scope);
        self.read_sites(&fields, &scope);
        self.read_hosts(&fields, &scope);

        if fields.get("nodes").is_none() && fields.get("include").is_none() {
            let remedy = "add `nodes:` with a node in it, or `include:`";
            self.report(&fields.span, "the file has no nodes", remedy);
            return;
        }
        self.read_nodes(&fields, &scope);
        self.read_includes(path, &fields, &scope);
    }

    /// Parses the file into its top-level map, and reports unknown keys.
    fn parse_top_level(&mut self, source: &Arc<Source>) -> Option<Fields> {
        let root = match read(source, Content::Settings(EMPTY_FILE_REMEDY)) {
            Ok(root) => root,
            Err(problems) => {
                self.problems.extend(problems);
                return None;
            }
        };

        let mut fields = self.problems.map(&root, "a launch file")?;
        // Keys that start with `x-` are free for users to define YAML anchors under.
        fields.entries.retain(|(key, _)| !key.text.starts_with("x-"));
        for (key, _) in &fields.entries {
            if !FILE_KEYS.contains(&key.text.as_str()) {
                let what = format!("a launch file has no key `{}`", key.text);
                self.report(&key.span, what, suggest::remedy(&key.text, &FILE_KEYS));
            }
        }
        Some(fields)
    }

    fn check_version(&mut self, fields: &Fields, scope: &FileScope) {
        if let Some(node) = fields.get("version")
            && let Some(version) = self.string(node, "`version`", scope)
            && version != "1"
        {
            let what = format!("unsupported launch file version `{version}`");
            self.report(&node.span, what, "write `version: 1`, or use a newer Tidewire");
        }
    }

    /// Adds the file's defaults for all its nodes to those that it inherits.
    fn read_node_defaults(&mut self, fields: &Fields, scope: &mut FileScope) {
        if let Some(namespace) = self.optional_string(fields, "namespace", scope) {
            scope.namespace = join_names(&scope.namespace, &namespace);
        }
        // An inherited `site` or `domain` takes precedence over both keys of the file.
        if !scope.network.is_given() {
            scope.network = self.read_network(fields, scope);
        }
        if let Some(node) = fields.get("qos")
            && let Some(qos) = self.read_qos(node, scope)
        {
            scope.qos = Some(qos);
        }
        scope.env = self.read_env(fields, scope);
    }

    /// Reads the `qos` of a file or a node: `FILE[::PROFILE]`, or the name of a shipped profile.
    pub(super) fn read_qos(&mut self, node: &Node, scope: &FileScope) -> Option<String> {
        let given = self.text(node, "`qos`", scope)?;
        let qos = qos_in_folder(&given.text, &scope.folder).unwrap_or_else(|| given.text.clone());
        if let Some(check) = self.options.check_qos
            && let Err(reason) = check(&qos)
        {
            self.report(&given.span, format!("`{}` gives no QoS", given.text), reason);
        }
        Some(qos)
    }

    /// Returns the inherited environment with the `env` of a file or a node laid over it.
    /// A variable that is set again keeps its position.
    pub(super) fn read_env(&mut self, fields: &Fields, scope: &FileScope) -> Vec<(String, String)> {
        let mut env = scope.env.clone();
        for (name, value) in self.scalar_map(fields, "env", scope) {
            match env.iter_mut().find(|(known, _)| *known == name.text) {
                Some((_, old_value)) => *old_value = value.text,
                None => env.push((name.text, value.text)),
            }
        }
        env
    }
}

/// Rewrites `FILE[::PROFILE]` to start at `folder`, if the file exists there.
fn qos_in_folder(qos: &str, folder: &Path) -> Option<String> {
    let file_end = qos.find(".xml")? + ".xml".len();
    let (file, profile) = qos.split_at(file_end);
    let path = folder.join(file);
    path.is_file().then(|| format!("{}{profile}", path.display()))
}

/// Returns the folder at which the relative paths in a launch file start.
fn base_folder(path: &Path) -> PathBuf {
    // A file from standard input has no folder, so its paths start in the current one.
    if path == Path::new("/dev/stdin") {
        return PathBuf::new();
    }
    path.parent().map_or_else(PathBuf::new, Path::to_owned)
}
