//! Gets the access tokens with which mail signs in: by the client's credentials (RFC 6749, 4.4), or
//! by a refresh token (RFC 6749, 6).

use std::time::{Duration, Instant};

use serde_json::Value;
use thiserror::Error;
use ureq::Agent;

use super::post::{agent_for, body_of, describe_failure};
use super::secrets::Secrets;
use crate::rules::OAuthClient;

#[derive(Debug, Error)]
#[error("{origin} gives no access token: {why}; check `oauth`")]
pub(super) struct TokenError {
    origin: String,
    why: String,
}

pub(super) struct TokenSource {
    client: OAuthClient,
    agent: Agent,
    token: Option<AccessToken>,
}

struct AccessToken {
    text: String,
    received: Instant,
    lifetime: Duration,
}

impl TokenSource {
    pub fn new(client: &OAuthClient) -> Self {
        let agent = agent_for(&client.token_endpoint.url.to_string());
        Self { client: client.clone(), agent, token: None }
    }

    /// A token is used for half its lifetime, so that it cannot expire on its way.
    pub fn token(&mut self) -> Result<String, TokenError> {
        let known = self.token.take().filter(|token| token.received.elapsed() < token.lifetime / 2);
        let token = match known {
            Some(token) => token,
            None => self
                .request()
                .map_err(|why| TokenError { origin: self.client.token_endpoint.origin(), why })?,
        };
        Ok(self.token.insert(token).text.clone())
    }

    /// The mail server may have refused the token because it was revoked.
    pub fn forget_token(&mut self) {
        self.token = None;
    }

    fn request(&mut self) -> Result<AccessToken, String> {
        let OAuthClient { token_endpoint, client_id, client_secret, scope, refresh_token } =
            &self.client;
        let grant = if refresh_token.is_some() { "refresh_token" } else { "client_credentials" };
        let mut form = vec![("grant_type", grant), ("client_id", client_id.as_str())];
        for (name, value) in
            [("client_secret", client_secret), ("scope", scope), ("refresh_token", refresh_token)]
        {
            form.extend(value.as_deref().map(|value| (name, value)));
        }
        let mut secrets = Secrets::default();
        client_secret.iter().chain(refresh_token).for_each(|secret| secrets.add(secret));

        let request = self.agent.post(token_endpoint.url.clone());
        let mut response = request.send_form(form).map_err(|error| error.to_string())?;
        let (status, body) = (response.status(), body_of(&mut response));
        if !status.is_success() {
            return Err(describe_failure(status, &secrets.hide_in(&body)));
        }

        let reply: Value = serde_json::from_str(&body).unwrap_or_default();
        let text = reply["access_token"].as_str().ok_or("its reply has none")?.to_owned();
        // Some providers replace the refresh token with each use.
        if let (Some(current), Some(next)) =
            (&mut self.client.refresh_token, reply["refresh_token"].as_str())
        {
            next.clone_into(current);
        }
        let lifetime = Duration::from_secs(reply["expires_in"].as_u64().unwrap_or(0));
        Ok(AccessToken { text, received: Instant::now(), lifetime })
    }
}
