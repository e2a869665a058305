//! An HTTP POST to a receiver.

use std::time::Duration;

use ureq::Agent;
use ureq::http::header::{HeaderName, HeaderValue};

use super::sender::{Reply, Transport};
use crate::rules::Endpoint;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How much of an error response is quoted in messages.
const MAX_ERROR_BODY_BYTES: u64 = 500;

/// Posts JSON to one URL.
pub(super) struct Post {
    agent: Agent,
    url: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    /// The receiver's name in messages.
    receiver: String,
}

impl Post {
    /// Appends `path` to the endpoint's URL, unless the URL already ends with it.
    pub fn to(endpoint: &Endpoint, path: &str) -> Self {
        let url = endpoint.url.to_string();
        let config = Agent::config_builder()
            .proxy(tidewire_proxy::for_url(&url))
            .http_status_as_error(false)
            // A redirected POST may arrive as a GET.
            .max_redirects(0)
            .timeout_global(Some(REQUEST_TIMEOUT))
            .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")));
        let url = match path.is_empty() || url.ends_with(path) {
            true => url,
            false => url.trim_end_matches('/').to_owned() + path,
        };
        let headers = endpoint.headers.clone();
        Self { agent: config.build().into(), url, headers, receiver: endpoint.origin() }
    }
}

impl Transport for Post {
    fn receiver(&self) -> String {
        self.receiver.clone()
    }

    fn send(&self, body: &[u8]) -> Reply {
        let request = self.agent.post(&self.url).content_type("application/json");
        let headers = self.headers.iter();
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        let mut response = match request.send(body) {
            Ok(response) => response,
            Err(error) => return Reply::Retry(error.to_string()),
        };
        let status = response.status();
        // Reading the body to its end lets the connection be reused.
        let detail = response
            .body_mut()
            .with_config()
            .limit(MAX_ERROR_BODY_BYTES)
            .lossy_utf8(true)
            .read_to_string();
        if status.is_success() {
            return Reply::Accepted;
        }
        let detail: String =
            detail.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        let why = format!("HTTP {status}{}{detail}", if detail.is_empty() { "" } else { ": " });
        match status.as_u16() {
            408 | 425 | 429 | 500.. => Reply::Retry(why),
            _ => Reply::Rejected(why),
        }
    }
}
