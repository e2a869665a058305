//! Reads the `hosts` of a file and the `host` of a node.
//!
//! A host is another computer that runs nodes. The launcher reaches it either through `ssh`, or
//! through a `tidewire agent` that already runs there. Any file may declare a host, so a node's
//! `host` is resolved only after all files are read. Mistakes are reported and reading goes on.

use std::ops::RangeInclusive;
use std::time::Duration;

use tidewire_yaml::{Fields, Key, Node, suggest};

use super::fields::{ScalarText, list_items};
use super::reader::{FileScope, LaunchReader, Spanned, is_name_char};
use crate::deployment::{Host, LOCAL, Reach};

const HOST_KEYS: [&str; 7] = ["ssh", "options", "program", "dir", "agent", "key", "timeout"];
const SSH_ONLY_KEYS: [&str; 3] = ["options", "program", "dir"];
const MAX_NAME_LENGTH: usize = 63;

/// How long a host may be silent before it counts as dead.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const VALID_TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_secs(2)..=Duration::from_secs(86_400);

/// `host: any` lets a node run on every host, the local one included.
const ANY: &str = "any";

impl LaunchReader<'_> {
    pub(super) fn read_hosts(&mut self, file: &Fields, scope: &FileScope) {
        for (key, node) in self.map_entries(file, "hosts", "`hosts`") {
            let Some(host) = self.read_host(&key, &node, scope) else {
                self.invalid_hosts.push(key.text);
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
                    self.report(&key.span, what, "make them the same, or rename one of them");
                }
                None => self.hosts.push(host),
            }
        }
    }

    fn read_host(&mut self, key: &Key, node: &Node, scope: &FileScope) -> Option<Host> {
        let name = key.text.clone();
        if !is_valid_host_name(&name) {
            let remedy =
                "use up to 63 letters, digits, `_`, `-` and `.`; `local` and `any` are reserved";
            self.report(&key.span, format!("`{name}` is not a valid host name"), remedy);
        }

        let fields = self.problems.fields(node, &format!("the host `{name}`"), &HOST_KEYS)?;
        let timeout = self.read_host_timeout(&fields, scope).unwrap_or(DEFAULT_TIMEOUT);
        let reach = match (fields.get("ssh"), fields.get("agent")) {
            (Some(ssh), None) => self.read_ssh(ssh, &fields, scope)?,
            (None, Some(agent)) => self.read_agent(agent, &fields, scope)?,
            _ => {
                let what = format!("the host `{name}` needs either `ssh` or `agent`");
                let remedy = "write `{ssh: user@host}`, or `{agent: ADDRESS, key: FILE}`";
                self.report(&key.span, what, remedy);
                return None;
            }
        };
        Some(Host { name, reach, timeout, origin: key.span.clone() })
    }

    fn read_host_timeout(&mut self, fields: &Fields, scope: &FileScope) -> Option<Duration> {
        let node = fields.get("timeout")?;
        let timeout = self.duration(node, "`timeout`", scope)?;
        if !VALID_TIMEOUTS.contains(&timeout) {
            let what = "a host's timeout must be from 2s to 24h";
            self.report(&node.span, what, "write one such as 10s");
        }
        Some(timeout)
    }

    fn read_ssh(&mut self, node: &Node, fields: &Fields, scope: &FileScope) -> Option<Reach> {
        if let Some((key, _)) = fields.entry("key") {
            let remedy = "give ssh its key with `options: [-i, FILE]`";
            self.report(&key.span, "`key` is for an `agent`", remedy);
        }

        let destination = self.string(node, "`ssh`", scope)?;
        // `ssh` would take a destination that starts with `-` for an option.
        if destination.is_empty() || destination.starts_with('-') || destination.contains(' ') {
            let remedy =
                "write `user@host` or `ssh://user@host:2222`; put other arguments in `options`";
            self.report(&node.span, format!("`{destination}` is not an ssh destination"), remedy);
        }

        let options = self.strings(fields, "options", "an option of ssh", scope);
        let program = self.optional_string(fields, "program", scope);
        let dir = self.optional_string(fields, "dir", scope);
        Some(Reach::Ssh {
            destination,
            options,
            program: program.unwrap_or("tidewire".into()),
            dir,
        })
    }

    fn read_agent(&mut self, node: &Node, fields: &Fields, scope: &FileScope) -> Option<Reach> {
        for (key, _) in SSH_ONLY_KEYS.iter().filter_map(|name| fields.entry(name)) {
            let what = format!("`{}` is for a host that `ssh` reaches", key.text);
            self.report(&key.span, what, "remove it: `tidewire agent` has options of its own");
        }

        let address = self.string(node, "`agent`", scope)?;
        if !is_valid_address(&address) {
            self.report(
                &node.span,
                format!("`{address}` is not an address"),
                "write HOST, or HOST:PORT with a port up to 65535",
            );
        }

        let Some(key) = fields.get("key") else {
            let remedy = "add `key: FILE`, a copy of the file that `tidewire agent --key` names";
            self.report(&node.span, "an agent accepts only launchers that hold its key", remedy);
            return None;
        };
        let key_file = self.string(key, "`key`", scope)?;
        Some(Reach::Agent { address, key: scope.folder.join(key_file) })
    }

    /// Reads the `host` of a node: one name or a list.
    pub(super) fn read_host_names(
        &mut self,
        node: &Fields,
        scope: &FileScope,
    ) -> Vec<Spanned<String>> {
        let items = list_items(node, "host");
        let names = items.iter().filter_map(|item| self.text(item, "`host`", scope));
        names.map(ScalarText::into_spanned).collect()
    }

    /// Returns the hosts that a node's `host` allows: the local one first, then in file order.
    pub(super) fn resolve_hosts(&mut self, names: &[Spanned<String>]) -> Vec<String> {
        let mut hosts = vec![LOCAL.to_owned()];
        hosts.extend(self.hosts.iter().map(|host| host.name.clone()));

        for Spanned { value: name, span } in names {
            // An invalid host has been reported at its declaration.
            if name == ANY || hosts.contains(name) || self.invalid_hosts.contains(name) {
                continue;
            }
            let remedy = if self.hosts.is_empty() {
                format!("declare it: `hosts: {{{name}: {{ssh: user@{name}}}}}`")
            } else {
                let known: Vec<&str> = hosts.iter().map(String::as_str).chain([ANY]).collect();
                suggest::remedy(name, &known)
            };
            self.report(span, format!("no host `{name}`"), remedy);
        }

        hosts.retain(|host| names.iter().any(|name| name.value == *host || name.value == ANY));
        hosts
    }
}

fn is_valid_host_name(name: &str) -> bool {
    let is_reserved = name == LOCAL || name == ANY;
    (1..=MAX_NAME_LENGTH).contains(&name.len()) && name.chars().all(is_name_char) && !is_reserved
}

/// Whether the text has the form `HOST` or `HOST:PORT`.
fn is_valid_address(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return !address.is_empty() };
    // The last colon may be part of an IPv6 address, which has a port only as `[…]:PORT`.
    let is_ipv6_without_port = host.contains(':') && !host.ends_with(']');
    is_ipv6_without_port || port.parse::<u16>().is_ok()
}
