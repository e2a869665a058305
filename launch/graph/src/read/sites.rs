//! Reads the `sites` of a file, and puts nodes into their site or domain.
//!
//! A site is a named DDS domain with its own topic namespace and network settings. Any file may
//! declare one, so a node's `site` is resolved only after all files are read.

use std::net::IpAddr;

use tidewire_yaml::{self as yaml, Fields, Key, suggest};

use super::reader::{FileScope, LaunchReader, NetworkChoice, Spanned, join_names};
use crate::graph::{Node, Site};

const SITE_KEYS: &[&str] = &["domain", "namespace", "interfaces", "peers"];

/// DDSI-RTPS 2.5, 9.6.1.4: the ports of higher domains do not fit into 16 bits.
const MAX_DOMAIN: u16 = 232;

impl LaunchReader<'_> {
    pub(super) fn read_sites(&mut self, file: &Fields, scope: &FileScope) {
        for (key, node) in self.map_entries(file, "sites", "`sites`") {
            let Some(site) = self.read_site(&key, &node, scope) else { continue };
            match self.find_site(&site.name) {
                // An included file may repeat its includer's site, as long as they agree.
                Some(known) if known.value == site => {}
                Some(Spanned { span: first, .. }) => {
                    let what =
                        format!("the site `{}` is defined differently at {first}", site.name);
                    self.report(&key.span, what, "make them the same, or rename one of them");
                }
                None => self.sites.push(Spanned { value: site, span: key.span }),
            }
        }
    }

    fn read_site(&mut self, key: &Key, node: &yaml::Node, scope: &FileScope) -> Option<Site> {
        let what = format!("the site `{}`", key.text);
        let fields = self.problems.fields(node, &what, SITE_KEYS)?;
        if fields.get("domain").is_none() {
            let remedy = "add `domain: N`; sites need different domains to be isolated";
            self.report(&key.span, format!("{what} has no domain"), remedy);
        }

        // A site without a valid domain is still declared, so that its nodes find it.
        let domain = self.read_domain(&fields, scope).map_or(0, |domain| domain.value);
        let namespace = self.optional_string(&fields, "namespace", scope).unwrap_or_default();
        Some(Site {
            name: key.text.clone(),
            domain,
            namespace: namespace.trim_matches('/').to_owned(),
            interfaces: self.strings(&fields, "interfaces", "an interface", scope),
            peers: self.read_peers(&fields, scope),
        })
    }

    fn read_peers(&mut self, fields: &Fields, scope: &FileScope) -> Vec<String> {
        let peers = self.strings(fields, "peers", "a peer", scope);
        if let Some(peer) = peers.iter().find(|peer| peer.parse::<IpAddr>().is_err())
            && let Some(node) = fields.get("peers")
        {
            let what = format!("`{peer}` is not an IP address");
            self.report(&node.span, what, "write the address of the host, as 10.0.0.2");
        }
        peers
    }

    /// Reads the keys `site` and `domain` of a file, an include or a node.
    pub(super) fn read_network(&mut self, fields: &Fields, scope: &FileScope) -> NetworkChoice {
        let site = self.read_site_name(fields, scope);
        let domain = self.read_domain(fields, scope);
        NetworkChoice { site, domain }
    }

    fn read_site_name(&mut self, fields: &Fields, scope: &FileScope) -> Option<Spanned<String>> {
        let name = self.text(fields.get("site")?, "`site`", scope)?;
        Some(name.into_spanned())
    }

    fn read_domain(&mut self, fields: &Fields, scope: &FileScope) -> Option<Spanned<u16>> {
        let node = fields.get("domain")?;
        let domain = self.integer(node, "a DDS domain", scope, 0, MAX_DOMAIN)?;
        Some(Spanned { value: domain, span: node.span.clone() })
    }

    /// Gives a node the settings of the site that it chose, or else the domain that it chose.
    pub(super) fn resolve_network(&mut self, node: &mut Node, choice: &NetworkChoice) {
        let Some(name) = &choice.site else {
            if let Some(domain) = &choice.domain {
                node.domain = domain.value;
            }
            return;
        };
        let Some(Spanned { value: site, .. }) = self.find_site(&name.value) else {
            self.report_unknown_site(name);
            return;
        };

        node.namespace = join_names(&site.namespace, &node.namespace);
        node.domain = site.domain;
        node.site = Some(site.name.clone());
        node.interfaces = site.interfaces.clone();
        node.peers = site.peers.clone();

        if let Some(Spanned { value: domain, span }) = &choice.domain
            && *domain != site.domain
        {
            let what =
                format!("domain {domain}, but the site `{}` is domain {}", site.name, site.domain);
            self.report(span, what, "leave the domain to the site, or choose another site");
        }
    }

    fn find_site(&self, name: &str) -> Option<&Spanned<Site>> {
        self.sites.iter().find(|site| site.value.name == name)
    }

    fn report_unknown_site(&mut self, site: &Spanned<String>) {
        let name = &site.value;
        let known: Vec<&str> = self.sites.iter().map(|site| site.value.name.as_str()).collect();
        let remedy = if known.is_empty() {
            format!("declare it: `sites: {{{name}: {{domain: N}}}}`")
        } else {
            suggest::remedy(name, &known)
        };
        self.report(&site.span, format!("no site `{name}`"), remedy);
    }
}
