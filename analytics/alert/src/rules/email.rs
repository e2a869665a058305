//! Reads `send: {email: …}` of a rules file: an SMTP server, and the addresses.
//!
//! The readers add each mistake to `problems`, and go on where they can, so that a user sees many
//! at once. They return `None` for what is absent or unusable.

use std::fmt;
use std::net::IpAddr;

use tidewire_yaml::{Fields, Node, Problems, Value};
use url::Url;

use super::env::{expanded_text, written_text};
use super::oauth::{self, OAuthClient};
use super::send::LabelMatcher;

const EXAMPLE: &str = "write `email: {to: ops@example.com, from: tidewire@example.com, smtp: \"smtp://mail.example.com:587\"}`";

/// Ports by RFC 8314 and RFC 6409. A relay that needs no login listens on the classic one.
const TLS_PORT: u16 = 465;
const SUBMISSION_PORT: u16 = 587;
const RELAY_PORT: u16 = 25;

#[derive(Clone, Debug)]
pub(crate) struct EmailSettings {
    pub to: Vec<Mailbox>,
    pub from: Mailbox,
    pub host: String,
    pub port: u16,
    pub encryption: Encryption,
    pub login: Option<Credentials>,
    pub matcher: LabelMatcher,
}

#[derive(Clone, Debug)]
pub(crate) struct Mailbox {
    pub name: Option<String>,
    pub email: String,
}

impl Mailbox {
    /// Reads `ops@example.com` or `Operators <ops@example.com>`.
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (name, email) = match text.strip_suffix('>').and_then(|rest| rest.split_once('<')) {
            Some((name, email)) => (Some(name.trim().trim_matches('"')), email),
            None => (None, text),
        };

        let (user, domain) = email.split_once('@')?;
        let is_valid = is_address_part(user)
            && is_address_part(domain)
            && name.is_none_or(|name| !name.contains(['@', '\r', '\n']));
        is_valid.then(|| Self { name: name.map(str::to_owned), email: email.to_owned() })
    }
}

/// An address goes into SMTP commands as it is, so it must have no space, line break or delimiter.
fn is_address_part(part: &str) -> bool {
    !part.is_empty() && part.chars().all(|c| c.is_ascii_graphic() && !"@<>,;:".contains(c))
}

#[derive(Clone)]
pub(crate) struct Credentials {
    pub user: String,
    pub secret: LoginSecret,
}

#[derive(Clone)]
pub(crate) enum LoginSecret {
    Password(String),
    OAuth(Box<OAuthClient>),
}

/// This leaves out the secret.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    None,
    /// STARTTLS is used if the server offers it.
    IfOffered,
    /// STARTTLS is required.
    StartTls,
    /// The connection is encrypted from the start.
    Tls,
}

impl Encryption {
    /// `tls` is the value of the key of that name, if the file has it.
    fn choose(server: &Url, tls: Option<bool>, has_remote_login: bool) -> Self {
        if server.scheme() == "smtps" || server.port() == Some(TLS_PORT) {
            return Self::Tls;
        }
        match tls {
            Some(false) => Self::None,
            Some(true) => Self::StartTls,
            // A password crosses the network in the clear only if the file says so.
            None if has_remote_login => Self::StartTls,
            None => Self::IfOffered,
        }
    }

    fn default_port(self) -> u16 {
        match self {
            Self::Tls => TLS_PORT,
            Self::StartTls => SUBMISSION_PORT,
            Self::None | Self::IfOffered => RELAY_PORT,
        }
    }
}

pub(super) fn read(node: &Node, problems: &mut Problems) -> Option<EmailSettings> {
    if !matches!(node.value, Value::Map(_)) {
        problems.add(&node.span, "`email` needs a sender and a server, too", EXAMPLE);
        return None;
    }
    let keys = ["to", "from", "smtp", "user", "password", "oauth", "tls", "match"];
    let fields = problems.fields(node, "`email`", &keys)?;
    for key in ["to", "from", "smtp"] {
        if fields.get(key).is_none_or(|value| value.list().is_empty()) {
            problems.add(&node.span, format!("`email` has no `{key}`"), EXAMPLE);
            return None;
        }
    }

    let to = fields.get("to")?.list().iter().filter_map(|node| mailbox(node, problems)).collect();
    let from = mailbox(fields.get("from")?, problems);
    let login = login(&fields, problems);
    let url = server(fields.get("smtp")?, problems)?;
    // A URL has an IPv6 address in brackets.
    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();

    let tls = wants_tls(&fields, problems);
    let encryption = Encryption::choose(&url, tls, login.is_some() && !is_loopback(&host));
    let port = url.port().unwrap_or(encryption.default_port());
    let matcher = LabelMatcher::read(&fields, problems);
    Some(EmailSettings { to, from: from?, host, port, encryption, login, matcher })
}

pub(super) fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse();
    host == "localhost" || address.is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn mailbox(node: &Node, problems: &mut Problems) -> Option<Mailbox> {
    let text = expanded_text(node, "an address", problems)?;
    let found = Mailbox::parse(&text);
    if found.is_none() {
        problems.add(
            &node.span,
            format!("`{}` is not one e-mail address", written_text(node)),
            "write ops@example.com, and several as a list in [brackets]",
        );
    }
    found
}

fn server(node: &Node, problems: &mut Problems) -> Option<Url> {
    let text = expanded_text(node, "`smtp`", problems)?;
    if text.contains('@') {
        problems.add(
            &node.span,
            "`smtp` must not contain a user name or password",
            "write them as `user:` and `password:`",
        );
        return None;
    }

    let with_scheme = if text.contains("://") { text.clone() } else { format!("smtp://{text}") };
    let url = Url::parse(&with_scheme).ok().filter(is_server);
    if url.is_none() {
        problems.add(
            &node.span,
            format!("`{}` is not an SMTP server", written_text(node)),
            "write smtp://HOST:PORT, or smtps://HOST for TLS from the start",
        );
    }
    url
}

/// Whether the URL names an SMTP server, without a path or a query.
fn is_server(url: &Url) -> bool {
    ["smtp", "smtps"].contains(&url.scheme())
        && url.has_host()
        && url.path().len() <= 1
        && url.query().is_none()
}

fn login(fields: &Fields, problems: &mut Problems) -> Option<Credentials> {
    let (user, secret) = match (fields.get("user"), fields.get("password"), fields.get("oauth")) {
        (None, None, None) => return None,
        (Some(user), Some(password), None) => {
            (user, LoginSecret::Password(expanded_text(password, "`password`", problems)?))
        }
        // The sender's own mailbox is the usual one to sign in to.
        (user, None, Some(client)) => {
            let client = LoginSecret::OAuth(oauth::read(client, problems)?.into());
            (user.or(fields.get("from"))?, client)
        }
        (_, Some(_), Some(client)) => {
            problems.add(&client.span, "a login has both `password` and `oauth`", "remove one");
            return None;
        }
        _ => {
            problems.add(
                &fields.span,
                "a login needs both `user` and `password`",
                "add the other; `${env:NAME}` keeps it out of the file",
            );
            return None;
        }
    };
    let mut user = expanded_text(user, "`user`", problems)?;
    if fields.get("user").is_none() {
        user = Mailbox::parse(&user)?.email;
    }
    Some(Credentials { user, secret })
}

fn wants_tls(fields: &Fields, problems: &mut Problems) -> Option<bool> {
    let node = fields.get("tls")?;
    let text = expanded_text(node, "`tls`", problems)?;
    problems.choice(&text, &node.span, "value of `tls`", &[("true", true), ("false", false)])
}
