//! Reads the `nodes` of a file into [`PendingNode`]s.
//!
//! A node stays pending until all files are read, because it may refer to sites, hosts and nodes
//! of other files. Where it does not set a key, it takes the default from its file's scope.
//! Mistakes are reported and reading goes on.

use std::time::Duration;

use tidewire_yaml::{self as yaml, Fields, Span, Value};

use super::reader::{FileScope, LaunchReader, PendingNode, is_name_char, join_names};
use crate::deployment::Placement;
use crate::graph::{Command, Node};

const NODE_KEYS: [&str; 21] = [
    "kind",
    "params",
    "run",
    "cwd",
    "site",
    "domain",
    "namespace",
    "remap",
    "qos",
    "needs",
    "ready",
    "respawn",
    "if",
    "unless",
    "env",
    "cpu",
    "nice",
    "stop_timeout",
    "resources",
    "host",
    "help",
];
const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(5);

impl LaunchReader<'_> {
    /// Reads `nodes:`, which is a map by name or a list with `name:` in each item.
    pub(super) fn read_nodes(&mut self, file: &Fields, scope: &FileScope) {
        let Some(nodes) = file.get("nodes") else { return };
        if let Value::List(items) = &nodes.value {
            for item in items {
                self.read_listed_node(item, scope);
            }
            return;
        }

        for (key, node) in self.map_entries(file, "nodes", "`nodes`") {
            let what = format!("the node `{}`", key.text);
            if let Some(fields) = self.problems.fields(&node, &what, &NODE_KEYS) {
                self.add_node(&key.text, &key.span, &fields, scope);
            }
        }
    }

    fn read_listed_node(&mut self, item: &yaml::Node, scope: &FileScope) {
        let mut keys = NODE_KEYS.to_vec();
        keys.push("name");
        let Some(fields) = self.problems.fields(item, "a node", &keys) else { return };

        let Some(name) = fields.get("name") else {
            let remedy = "add `name: …`, or write the nodes as a map by name";
            self.report(&item.span, "the node has no name", remedy);
            return;
        };
        if let Some(name) = self.text(name, "`name`", scope) {
            self.add_node(&name.text, &name.span, &fields, scope);
        }
    }

    fn add_node(&mut self, name: &str, name_span: &Span, fields: &Fields, scope: &FileScope) {
        if name.is_empty() || !name.chars().all(is_name_char) {
            let what = format!("`{name}` is not a valid node name");
            self.report(name_span, what, "use letters, digits, `_`, `-` and `.`");
        }
        let full_name = join_names(&scope.name_prefix, name);

        // A node that its condition leaves out is read all the same, so that its mistakes show.
        let is_enabled = self.is_enabled(fields, scope).unwrap_or(false);
        let pending = self.read_node(&full_name, name_span, fields, scope);
        if !is_enabled {
            self.disabled_nodes.push(full_name);
        } else if let Some(pending) = pending {
            self.nodes.push(pending);
        }
    }

    /// Checks all keys of a node. Returns `None` if it has no valid command.
    fn read_node(
        &mut self,
        full_name: &str,
        name_span: &Span,
        fields: &Fields,
        scope: &FileScope,
    ) -> Option<PendingNode> {
        let command = self.read_command(name_span, fields, scope);
        let is_builtin = matches!(command, Some((Command::Builtin { .. }, _)));

        let remaps = self.read_remaps(fields, scope);
        let namespace = self.optional_string(fields, "namespace", scope).unwrap_or_default();
        let mut network = self.read_network(fields, scope);
        if !network.is_given() {
            network = scope.network.clone();
        }
        let qos = match fields.get("qos") {
            Some(node) => self.read_qos(node, scope),
            None => scope.qos.clone(),
        };

        let env = self.read_env(fields, scope);
        let readiness = self.read_readiness(fields, is_builtin, scope);
        let respawn = self.read_respawn(fields, scope);
        let needs = self.read_needs(fields, scope);

        let (resources, pinned_cpus) = self.read_resources(fields, scope);
        let host_names = self.read_host_names(fields, scope);
        let nice = self.read_nice(fields, scope);
        let stop_timeout = self.optional_duration(fields, "stop_timeout", scope);
        // `help` is for those who read the file, so it is only checked.
        self.optional_string(fields, "help", scope);

        let (command, topics) = command?;
        let node = Node {
            name: full_name.to_owned(),
            command,
            remaps,
            qos,
            readiness,
            respawn,
            env,
            cpu: pinned_cpus,
            nice: nice.unwrap_or(0),
            stop_timeout: stop_timeout.unwrap_or(DEFAULT_STOP_TIMEOUT),
            origin: name_span.clone(),
            // The remaining fields are completed when all files are read.
            namespace: join_names(&scope.namespace, &namespace),
            site: None,
            domain: self.default_domain,
            interfaces: Vec::new(),
            peers: Vec::new(),
            needs: Vec::new(),
            reads: Vec::new(),
            writes: Vec::new(),
        };
        let placement = Placement {
            resources,
            hosts: Vec::new(),
            origin: fields.entry("resources").map_or(name_span, |(key, _)| &key.span).clone(),
            names_domain: network.is_given(),
        };
        let name_prefix = scope.name_prefix.clone();
        Some(PendingNode { node, placement, network, needs, name_prefix, topics, host_names })
    }

    fn read_remaps(&mut self, fields: &Fields, scope: &FileScope) -> Vec<(String, String)> {
        let remaps = self.scalar_map(fields, "remap", scope);
        remaps.into_iter().map(|(from, to)| (from.text, to.text)).collect()
    }

    fn read_nice(&mut self, fields: &Fields, scope: &FileScope) -> Option<i8> {
        self.integer(fields.get("nice")?, "`nice`", scope, -20, 19)
    }
}
