//! `send:`, the receivers.

use tidewire_yaml::{Node, Problems, Span, Value};
use ureq::http::header::{HeaderName, HeaderValue};
use ureq::http::uri::{Scheme, Uri};

use super::email::{self, Email};

/// Where `tidewire serve` listens unless it is told otherwise.
const DEFAULT_DASHBOARD: &str = "http://127.0.0.1:8080";

#[derive(Clone, Debug, Default)]
pub(crate) struct Destinations {
    pub emails: Vec<Email>,
    pub slack: Vec<Endpoint>,
    pub teams: Vec<Endpoint>,
    pub webhooks: Vec<Endpoint>,
    pub alertmanagers: Vec<Endpoint>,
    /// The address at which the readers of notifications reach the dashboard.
    pub dashboard: Option<String>,
}

impl Destinations {
    pub fn is_empty(&self) -> bool {
        self.emails.is_empty()
            && [&self.slack, &self.teams, &self.webhooks, &self.alertmanagers]
                .iter()
                .all(|it| it.is_empty())
    }

    /// The start of links, which ends with a slash.
    pub fn dashboard_url(&self) -> String {
        format!("{}/", self.dashboard.as_deref().unwrap_or(DEFAULT_DASHBOARD).trim_end_matches('/'))
    }
}

/// A URL to post to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub url: Uri,
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

impl Endpoint {
    /// Scheme, host and port. The rest of a URL may be a secret.
    pub fn origin(&self) -> String {
        let scheme = self.url.scheme_str().unwrap_or_default();
        let port = self.url.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
        format!("{scheme}://{}{port}", self.url.host().unwrap_or_default())
    }
}

pub(super) fn read(node: &Node, problems: &mut Problems) -> Destinations {
    let keys = ["email", "slack", "teams", "webhook", "alertmanager", "dashboard"];
    let Some(fields) = problems.fields(node, "`send`", &keys) else {
        return Destinations::default();
    };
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
    }
}

/// `URL`, or `{url, headers}`.
fn endpoint(node: &Node, name: &str, problems: &mut Problems) -> Option<Endpoint> {
    if !matches!(node.value, Value::Map(_)) {
        return Some(Endpoint { url: url(node, name, problems)?, headers: Vec::new() });
    }
    let fields = problems.fields(node, &format!("`{name}`"), &["url", "headers"])?;
    let Some(address) = fields.get("url") else {
        problems.add(&node.span, format!("`{name}` has no URL"), "add `url: http://…`");
        return None;
    };
    let headers = fields.get("headers").and_then(|node| problems.map(node, "`headers`"));
    let mut read = Vec::new();
    for (key, node) in headers.map(|headers| headers.entries).unwrap_or_default() {
        let Some(text) = text(&node, "a header", problems) else { continue };
        match (HeaderName::try_from(&key.text), HeaderValue::try_from(text)) {
            (Ok(name), Ok(value)) => read.push((name, value)),
            (Err(_), _) => {
                let what = format!("`{}` is not a valid header name", key.text);
                problems.add(&key.span, what, "write it as in `Authorization: Bearer …`");
            }
            (_, Err(_)) => {
                problems.add(&node.span, "invalid header value", "write it on one line");
            }
        }
    }
    Some(Endpoint { url: url(address, name, problems)?, headers: read })
}

fn url(node: &Node, name: &str, problems: &mut Problems) -> Option<Uri> {
    let text = text(node, &format!("`{name}`"), problems)?;
    let url: Option<Uri> = text.parse().ok();
    let is_http = |url: &Uri| {
        let scheme = url.scheme();
        let known = scheme == Some(&Scheme::HTTP) || scheme == Some(&Scheme::HTTPS);
        // `Uri` silently drops an invalid port.
        let whole = url.authority().is_some_and(|it| {
            it.as_str().contains('@') || it.as_str() == it.host() || it.port_u16().is_some()
        });
        known && whole && url.host().is_some_and(|host| !host.is_empty())
    };
    let url = url.filter(is_http);
    match &url {
        None => {
            let what = format!("`{text}` is not a valid receiver URL");
            problems.add(&node.span, what, "write a full URL: http://127.0.0.1:9000/hook");
        }
        Some(url) if url.authority().is_some_and(|authority| authority.as_str().contains('@')) => {
            let remedy = "write `{url: …, headers: {Authorization: Basic …}}`";
            problems.add(&node.span, "the URL must not contain a user name or password", remedy);
        }
        Some(_) => {}
    }
    url
}

/// Reads a value and expands environment variables, so that secrets stay out of the file.
pub(super) fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    let text = &problems.scalar(node, what)?.text;
    let (mut out, mut rest) = (String::new(), text.as_str());
    while let Some((before, after)) = rest.split_once("${") {
        out.push_str(before);
        let Some((name, after)) = after.split_once('}') else {
            problems.add(&node.span, "`${` without its `}`", "close it: `${env:NAME}`");
            return None;
        };
        out.push_str(&variable(name, &node.span, problems)?);
        rest = after;
    }
    Some(out + rest)
}

fn variable(name: &str, span: &Span, problems: &mut Problems) -> Option<String> {
    let Some(variable) = name.strip_prefix("env:") else {
        problems.add(span, format!("`${{{name}}}` is undefined here"), "write `${env:NAME}`");
        return None;
    };
    let (variable, usual) = match variable.split_once(":-") {
        Some((variable, usual)) => (variable, Some(usual)),
        None => (variable, None),
    };
    let value = std::env::var(variable).ok().or_else(|| usual.map(str::to_owned));
    if value.is_none() {
        let remedy = format!("set it, or give a default: `${{env:{variable}:-…}}`");
        problems.add(span, format!("the environment has no variable `{variable}`"), remedy);
    }
    value
}
