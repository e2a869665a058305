//! `hosts` of a file, and `host` of a node.

use std::time::Duration;

use tidewire_yaml::{Fields, Key, Node, Span, suggest};

use super::context::{Context, Scope};
use crate::deployment::{Host, LOCAL, Reach};

const SSH_KEYS: [&str; 3] = ["options", "program", "dir"];
const KEYS: [&str; 7] = ["ssh", "options", "program", "dir", "agent", "key", "timeout"];
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

const ANY: &str = "any";

impl Context<'_> {
    pub(super) fn hosts(&mut self, node: &Node, scope: &Scope) {
        let Some(hosts) = self.problems.map(node, "`hosts`") else { return };
        for (key, node) in &hosts.entries {
            let Some(host) = self.host(key, node, scope) else {
                self.wrong_hosts.push(key.text.clone());
                continue;
            };
            match self.hosts.iter().find(|known| known.name == host.name) {
                // An included file may repeat its includer's host, as long as they agree.
                Some(known) if known.reach == host.reach => {}
                Some(known) => {
                    let what = format!(
                        "the host `{}` is defined differently at {}",
                        key.text, known.origin
                    );
                    self.problem(&key.span, what, "make them the same, or rename one of them");
                }
                None => self.hosts.push(host),
            }
        }
    }

    fn host(&mut self, key: &Key, node: &Node, scope: &Scope) -> Option<Host> {
        let name = key.text.clone();
        let fits = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        if !(1..64).contains(&name.len())
            || !name.chars().all(fits)
            || [LOCAL, ANY].contains(&&*name)
        {
            let remedy =
                "use up to 63 letters, digits, `_`, `-` and `.`; `local` and `any` are reserved";
            self.problem(&key.span, format!("`{name}` is not a valid host name"), remedy);
        }
        let fields = self.problems.fields(node, &format!("the host `{name}`"), &KEYS)?;
        let timeout = fields.get("timeout").and_then(|node| {
            let timeout = self.duration(node, "`timeout`", scope)?;
            if !(Duration::from_secs(2)..=Duration::from_secs(86_400)).contains(&timeout) {
                self.problem(
                    &node.span,
                    "a host's timeout must be from 2s to 24h",
                    "write one such as 10s",
                );
            }
            Some(timeout)
        });
        let reach = match (fields.get("ssh"), fields.get("agent")) {
            (Some(ssh), None) => self.ssh(ssh, &fields, scope),
            (None, Some(agent)) => self.agent(agent, &fields, scope),
            _ => {
                let what = format!("the host `{name}` needs either `ssh` or `agent`");
                let remedy = "write `{ssh: user@host}`, or `{agent: ADDRESS, key: FILE}`";
                self.problem(&key.span, what, remedy);
                None
            }
        };
        Some(Host {
            name,
            reach: reach?,
            timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
            origin: key.span.clone(),
        })
    }

    fn ssh(&mut self, node: &Node, fields: &Fields, scope: &Scope) -> Option<Reach> {
        if let Some((key, _)) = fields.entry("key") {
            let remedy = "give ssh its key with `options: [-i, FILE]`";
            self.problem(&key.span, "`key` is for an `agent`", remedy);
        }
        let destination = self.string(node, "`ssh`", scope)?;
        if destination.is_empty() || destination.starts_with('-') || destination.contains(' ') {
            let remedy =
                "write `user@host` or `ssh://user@host:2222`; put other arguments in `options`";
            self.problem(&node.span, format!("`{destination}` is not an ssh destination"), remedy);
        }
        let options = self.strings(fields, "options", "an option of ssh", scope);
        let program = fields.get("program").and_then(|it| self.string(it, "`program`", scope));
        let dir = fields.get("dir").and_then(|it| self.string(it, "`dir`", scope));
        Some(Reach::Ssh {
            destination,
            options,
            program: program.unwrap_or("tidewire".into()),
            dir,
        })
    }

    fn agent(&mut self, node: &Node, fields: &Fields, scope: &Scope) -> Option<Reach> {
        for (key, _) in SSH_KEYS.iter().filter_map(|name| fields.entry(name)) {
            let what = format!("`{}` is for a host that `ssh` reaches", key.text);
            self.problem(&key.span, what, "remove it: `tidewire agent` has options of its own");
        }
        let address = self.string(node, "`agent`", scope)?;
        let port =
            address.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
        if address.is_empty() || port.is_some_and(|(_, port)| port.parse::<u16>().is_err()) {
            self.problem(
                &node.span,
                format!("`{address}` is not an address"),
                "write HOST, or HOST:PORT with a port up to 65535",
            );
        }
        let Some(key) = fields.get("key") else {
            let remedy = "add `key: FILE`, a copy of the file that `tidewire agent --key` names";
            self.problem(&node.span, "an agent accepts only launchers that hold its key", remedy);
            return None;
        };
        Some(Reach::Agent { address, key: scope.folder.join(self.string(key, "`key`", scope)?) })
    }

    /// The names that a node's `host` has, with their places.
    pub(super) fn host_names(&mut self, node: &Fields, scope: &Scope) -> Vec<(String, Span)> {
        let items = node.get("host").map(|node| node.list()).unwrap_or_default();
        let texts = items.iter().filter_map(|item| self.text(item, "`host`", scope));
        texts.map(|text| (text.text, text.span)).collect()
    }

    /// The hosts that these names stand for.
    pub(super) fn hosts_named(&mut self, names: &[(String, Span)]) -> Vec<String> {
        let others = self.hosts.iter().map(|host| host.name.clone());
        let all: Vec<String> = [LOCAL.to_owned()].into_iter().chain(others).collect();
        for (name, span) in names {
            if name != ANY && !all.contains(name) && !self.wrong_hosts.contains(name) {
                let known: Vec<&str> = all.iter().map(String::as_str).chain([ANY]).collect();
                let remedy = match self.hosts.is_empty() {
                    true => format!("declare it: `hosts: {{{name}: {{ssh: user@{name}}}}}`"),
                    false => suggest::remedy(name, &known),
                };
                self.problem(span, format!("no host `{name}`"), remedy);
            }
        }
        let is_named = |host: &String| names.iter().any(|(name, _)| name == host || name == ANY);
        all.into_iter().filter(is_named).collect()
    }
}
