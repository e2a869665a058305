//! Reads `send:` of a rules file, which names the receivers of notifications.
//!
//! The readers add each mistake to `problems`, and go on where they can. A file with any problem is
//! refused as a whole, so what they return after one is never used.

use std::collections::BTreeMap;
use std::fmt;

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tidewire_yaml::{Fields, Node, Problems, Value};
use ureq::http::header::{HeaderName, HeaderValue};
use ureq::http::uri::{Scheme, Uri};

use super::email::{self, EmailSettings};
use super::env::{expanded_text, written_text};
use crate::alert::{Labels, has_label};

/// Where `tidewire serve` listens unless it is told otherwise.
const DEFAULT_DASHBOARD: &str = "http://127.0.0.1:8080";

#[derive(Clone, Debug, Default)]
pub(crate) struct Destinations {
    pub emails: Vec<EmailSettings>,
    pub slack: Vec<Endpoint>,
    pub teams: Vec<Endpoint>,
    pub webhooks: Vec<Endpoint>,
    pub alertmanagers: Vec<Endpoint>,
    /// The address at which the readers of notifications reach the dashboard.
    pub dashboard: Option<String>,
    /// The zone of the times in messages, if it is not the system's.
    zone: Option<TimeZone>,
}

impl Destinations {
    pub fn is_empty(&self) -> bool {
        self.emails.is_empty()
            && [&self.slack, &self.teams, &self.webhooks, &self.alertmanagers]
                .iter()
                .all(|endpoints| endpoints.is_empty())
    }

    pub fn zone(&self) -> TimeZone {
        self.zone.clone().unwrap_or_else(TimeZone::system)
    }

    /// The start of links, which ends with a slash.
    pub fn dashboard_url(&self) -> String {
        format!("{}/", self.dashboard.as_deref().unwrap_or(DEFAULT_DASHBOARD).trim_end_matches('/'))
    }
}

/// The alerts that a receiver gets: those that have one of the listed values for each label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LabelMatcher(pub BTreeMap<String, Vec<String>>);

impl LabelMatcher {
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0
            .iter()
            .all(|(name, values)| values.iter().any(|value| has_label(labels, name, value)))
    }

    /// Reads the key `match` of a receiver.
    pub(super) fn read(receiver: &Fields, problems: &mut Problems) -> Self {
        let labels = receiver.get("match").and_then(|node| problems.map(node, "`match`"));
        let mut matcher = Self::default();
        for (key, node) in labels.map(|labels| labels.entries).unwrap_or_default() {
            let listed = node.list();
            if listed.is_empty() {
                let remedy = "write a value or a list: `match: {severity: [page, warning]}`";
                problems.add(&key.span, format!("no alert can match `{}`", key.text), remedy);
            }
            let values = listed.iter().filter_map(|node| expanded_text(node, "a label", problems));
            matcher.0.insert(key.text, values.collect());
        }
        matcher
    }
}

/// A URL to post to.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub url: Uri,
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub matcher: LabelMatcher,
}

/// This leaves out what may be secret.
impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("origin", &self.origin()).finish_non_exhaustive()
    }
}

impl Endpoint {
    pub fn at(url: Uri) -> Self {
        Self { url, headers: Vec::new(), matcher: LabelMatcher::default() }
    }

    /// Scheme, host and port. The rest of a URL may be a secret.
    pub fn origin(&self) -> String {
        let scheme = self.url.scheme_str().unwrap_or_default();
        let port = self.url.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
        format!("{scheme}://{}{port}", self.url.host().unwrap_or_default())
    }
}

pub(super) fn read(node: &Node, problems: &mut Problems) -> Destinations {
    let keys = ["email", "slack", "teams", "webhook", "alertmanager", "dashboard", "zone"];
    let Some(fields) = problems.fields(node, "`send`", &keys) else {
        return Destinations::default();
    };

    // Each key takes one receiver or a list.
    let listed = |name: &str| fields.get(name).map(Node::list).unwrap_or_default();
    let mut endpoints = |name: &str| {
        listed(name).iter().filter_map(|node| endpoint(node, name, problems)).collect()
    };
    Destinations {
        slack: endpoints("slack"),
        teams: endpoints("teams"),
        webhooks: endpoints("webhook"),
        alertmanagers: endpoints("alertmanager"),
        emails: listed("email").iter().filter_map(|node| email::read(node, problems)).collect(),
        dashboard: fields
            .get("dashboard")
            .and_then(|node| url(node, "dashboard", problems))
            .map(|url| url.to_string()),
        zone: fields.get("zone").and_then(|node| zone(node, problems)),
    }
}

fn zone(node: &Node, problems: &mut Problems) -> Option<TimeZone> {
    let name = expanded_text(node, "`zone`", problems)?;
    let found = tidewire_csv::Options { zone: name, ..Default::default() }.time_zone();
    if found.is_err() {
        problems.add(&node.span, "there is no such time zone", "write a name such as Europe/Oslo");
    }
    found.ok()?
}

/// Reads `URL`, or `{url, headers, match}`. `name` is the key that it stands under.
fn endpoint(node: &Node, name: &str, problems: &mut Problems) -> Option<Endpoint> {
    if !matches!(node.value, Value::Map(_)) {
        return url(node, name, problems).map(Endpoint::at);
    }
    let fields = problems.fields(node, &format!("`{name}`"), &["url", "headers", "match"])?;
    let Some(address) = fields.get("url") else {
        problems.add(&node.span, format!("`{name}` has no URL"), "add `url: http://…`");
        return None;
    };

    let headers = match fields.get("headers") {
        Some(node) => headers(node, problems),
        None => Vec::new(),
    };
    let matcher = LabelMatcher::read(&fields, problems);
    Some(Endpoint { url: url(address, name, problems)?, headers, matcher })
}

fn headers(node: &Node, problems: &mut Problems) -> Vec<(HeaderName, HeaderValue)> {
    let Some(fields) = problems.map(node, "`headers`") else { return Vec::new() };
    let mut headers = Vec::new();
    for (key, node) in fields.entries {
        let Some(text) = expanded_text(&node, "a header", problems) else { continue };
        match (HeaderName::try_from(&key.text), HeaderValue::try_from(text)) {
            (Ok(name), Ok(value)) => headers.push((name, value)),
            (Err(_), _) => {
                let what = format!("`{}` is not a valid header name", key.text);
                problems.add(&key.span, what, "write it as in `Authorization: Bearer …`");
            }
            (_, Err(_)) => {
                problems.add(&node.span, "invalid header value", "write it on one line");
            }
        }
    }
    headers
}

pub(super) fn url(node: &Node, name: &str, problems: &mut Problems) -> Option<Uri> {
    let text = expanded_text(node, &format!("`{name}`"), problems)?;
    let Some(url) = text.parse().ok().filter(is_http) else {
        let what = format!("`{}` is not a valid receiver URL", written_text(node));
        problems.add(&node.span, what, "write a full URL: http://127.0.0.1:9000/hook");
        return None;
    };
    if has_credentials(&url) {
        let remedy = "write `{url: …, headers: {Authorization: Basic …}}`";
        problems.add(&node.span, "the URL must not contain a user name or password", remedy);
    }
    Some(url)
}

/// Whether this is a full HTTP or HTTPS URL. One with credentials passes, to get its own message.
fn is_http(url: &Uri) -> bool {
    let Some(authority) = url.authority() else { return false };
    let has_http_scheme =
        url.scheme() == Some(&Scheme::HTTP) || url.scheme() == Some(&Scheme::HTTPS);
    // `Uri` silently drops an invalid port.
    let is_port_valid = authority.as_str() == authority.host() || authority.port_u16().is_some();
    has_http_scheme && !authority.host().is_empty() && (is_port_valid || has_credentials(url))
}

fn has_credentials(url: &Uri) -> bool {
    url.authority().is_some_and(|authority| authority.as_str().contains('@'))
}
