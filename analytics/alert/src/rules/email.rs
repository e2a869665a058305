//! `send: {email: …}`: an SMTP server, and the addresses.

use std::fmt;
use std::net::IpAddr;

use tidewire_yaml::{Fields, Node, Problems, Value};
use url::Url;

use super::send::text;

const EXAMPLE: &str = "write `email: {to: ops@example.com, from: tidewire@example.com, smtp: \"smtp://mail.example.com:587\"}`";

/// Ports by RFC 8314 and RFC 6409. A relay that needs no login listens on the classic one.
const TLS_PORT: u16 = 465;
const SUBMISSION_PORT: u16 = 587;
const RELAY_PORT: u16 = 25;

#[derive(Clone, Debug)]
pub(crate) struct Email {
    pub to: Vec<Mailbox>,
    pub from: Mailbox,
    pub host: String,
    pub port: u16,
    pub encryption: Encryption,
    pub login: Option<Credentials>,
}

#[derive(Clone, Debug)]
pub(crate) struct Mailbox {
    pub name: Option<String>,
    pub email: String,
}

impl Mailbox {
    /// Reads `ops@example.com` or `Operators <ops@example.com>`.
    fn parse(text: &str) -> Option<Self> {
        let named = text.trim().strip_suffix('>').and_then(|rest| rest.split_once('<'));
        let email = named.map_or(text.trim(), |(_, email)| email);
        let name = named.map(|(name, _)| name.trim().trim_matches('"').to_owned());
        let is_part = |part: &str| {
            !part.is_empty() && part.chars().all(|c| c.is_ascii_graphic() && !"@<>,;:".contains(c))
        };
        let (user, domain) = email.split_once('@')?;
        let is_valid = is_part(user)
            && is_part(domain)
            && name.as_ref().is_none_or(|name| !name.contains(['@', '\r', '\n']));
        is_valid.then(|| Self { name, email: email.to_owned() })
    }
}

#[derive(Clone)]
pub(crate) struct Credentials {
    pub user: String,
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    None,
    IfOffered,
    StartTls,
    Tls,
}

pub(super) fn read(node: &Node, problems: &mut Problems) -> Option<Email> {
    if !matches!(node.value, Value::Map(_)) {
        problems.add(&node.span, "`email` needs a sender and a server, too", EXAMPLE);
        return None;
    }
    let fields =
        problems.fields(node, "`email`", &["to", "from", "smtp", "user", "password", "tls"])?;
    if let Some(key) = ["to", "from", "smtp"]
        .into_iter()
        .find(|key| fields.get(key).is_none_or(|it| it.list().is_empty()))
    {
        problems.add(&node.span, format!("`email` has no `{key}`"), EXAMPLE);
        return None;
    }
    let to = fields.get("to")?.list().iter().filter_map(|node| mailbox(node, problems)).collect();
    let from = mailbox(fields.get("from")?, problems);
    let login = login(&fields, problems);
    let url = server(fields.get("smtp")?, problems)?;
    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let (encryption, usual_port) = match wants_tls(&fields, problems) {
        _ if url.scheme() == "smtps" || url.port() == Some(TLS_PORT) => (Encryption::Tls, TLS_PORT),
        Some(false) => (Encryption::None, RELAY_PORT),
        Some(true) => (Encryption::StartTls, SUBMISSION_PORT),
        // A password crosses the network in the clear only if the file says so.
        None if login.is_some() && !is_local => (Encryption::StartTls, SUBMISSION_PORT),
        None => (Encryption::IfOffered, RELAY_PORT),
    };
    Some(Email { to, from: from?, host, port: url.port().unwrap_or(usual_port), encryption, login })
}

fn mailbox(node: &Node, problems: &mut Problems) -> Option<Mailbox> {
    let text = text(node, "an address", problems)?;
    let found = Mailbox::parse(&text);
    if found.is_none() {
        problems.add(
            &node.span,
            format!("`{text}` is not one e-mail address"),
            "write ops@example.com, and several as a list in [brackets]",
        );
    }
    found
}

fn server(node: &Node, problems: &mut Problems) -> Option<Url> {
    let text = text(node, "`smtp`", problems)?;
    if text.contains('@') {
        problems.add(
            &node.span,
            "`smtp` must not contain a user name or password",
            "write them as `user:` and `password:`",
        );
        return None;
    }
    let whole = if text.contains("://") { text.clone() } else { format!("smtp://{text}") };
    let is_server = |url: &Url| {
        ["smtp", "smtps"].contains(&url.scheme())
            && url.has_host()
            && url.path().len() <= 1
            && url.query().is_none()
    };
    let url = Url::parse(&whole).ok().filter(is_server);
    if url.is_none() {
        problems.add(
            &node.span,
            format!("`{text}` is not an SMTP server"),
            "write smtp://HOST:PORT, or smtps://HOST for TLS from the start",
        );
    }
    url
}

fn login(fields: &Fields, problems: &mut Problems) -> Option<Credentials> {
    match (fields.get("user"), fields.get("password")) {
        (Some(user), Some(password)) => Some(Credentials {
            user: text(user, "`user`", problems)?,
            password: text(password, "`password`", problems)?,
        }),
        (None, None) => None,
        _ => {
            problems.add(
                &fields.span,
                "a login needs both `user` and `password`",
                "add the other; `${env:NAME}` keeps it out of the file",
            );
            None
        }
    }
}

fn wants_tls(fields: &Fields, problems: &mut Problems) -> Option<bool> {
    let node = fields.get("tls")?;
    let text = text(node, "`tls`", problems)?;
    problems.choice(&text, &node.span, "value of `tls`", &[("true", true), ("false", false)])
}
