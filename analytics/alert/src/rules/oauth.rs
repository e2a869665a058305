//! Reads `oauth:` of an e-mail receiver: how to get the access token that signs in to its server.

use tidewire_yaml::{Node, Problems};
use ureq::http::uri::Scheme;

use super::email::is_loopback;
use super::env::expanded_text;
use super::send::{Endpoint, url};

const KEYS: [&str; 5] = ["token_url", "client_id", "client_secret", "scope", "refresh_token"];

const EXAMPLE: &str =
    "write `oauth: {token_url: https://…, client_id: …, client_secret: …, scope: …}`";

/// A client of OAuth 2 (RFC 6749). It has a secret, a refresh token, or both.
#[derive(Clone)]
pub(crate) struct OAuthClient {
    pub token_endpoint: Endpoint,
    pub client_id: String,
    pub client_secret: Option<String>,
    pub scope: Option<String>,
    pub refresh_token: Option<String>,
}

pub(super) fn read(node: &Node, problems: &mut Problems) -> Option<OAuthClient> {
    let fields = problems.fields(node, "`oauth`", &KEYS)?;
    let proof =
        if fields.get("refresh_token").is_some() { "refresh_token" } else { "client_secret" };
    for key in ["token_url", "client_id", proof] {
        if fields.get(key).is_none() {
            problems.add(&node.span, format!("`oauth` has no `{key}`"), EXAMPLE);
            return None;
        }
    }

    let address = fields.get("token_url")?;
    let token_url = url(address, "token_url", problems)?;
    if token_url.scheme() != Some(&Scheme::HTTPS) && !token_url.host().is_some_and(is_loopback) {
        problems.add(
            &address.span,
            "`token_url` would send the secret unencrypted",
            "use https://",
        );
    }
    let mut text = |key: &str| expanded_text(fields.get(key)?, &format!("`{key}`"), problems);
    Some(OAuthClient {
        token_endpoint: Endpoint::at(token_url),
        client_id: text("client_id")?,
        client_secret: text("client_secret"),
        scope: text("scope"),
        refresh_token: text("refresh_token"),
    })
}
