//! Delivers notifications by HTTP POST: to webhooks, Slack, Teams and Alertmanager.

use std::io::Read;
use std::time::Duration;

use tidewire_client::parse_retry_after;
use ureq::http::header::{HeaderName, HeaderValue, RETRY_AFTER};
use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};

use super::secrets::Secrets;
use super::sender::{DeliveryOutcome, Transport};
use crate::rules::Endpoint;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How much of a response is read. An access token fits into this.
const MAX_BODY_BYTES: u64 = 64 << 10;

/// How much of an error response is quoted in messages.
const MAX_QUOTED_BYTES: usize = 500;

/// Posts JSON to one URL.
pub(super) struct HttpPost {
    agent: Agent,
    url: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    /// The receiver's name in messages.
    receiver: String,
    secrets: Secrets,
}

impl HttpPost {
    /// Appends `path` to the endpoint's URL, unless the URL already ends with it.
    pub fn to(endpoint: &Endpoint, path: &str) -> Self {
        let url = endpoint.url.to_string();
        let is_complete = path.is_empty() || url.ends_with(path);
        Self {
            agent: agent_for(&url),
            url: if is_complete { url } else { url.trim_end_matches('/').to_owned() + path },
            headers: endpoint.headers.clone(),
            receiver: endpoint.origin(),
            secrets: Secrets::of(endpoint),
        }
    }
}

pub(super) fn agent_for(url: &str) -> Agent {
    let config = Agent::config_builder()
        .proxy(tidewire_proxy::for_url(url))
        .tls_config(tidewire_tls::for_url(url))
        .http_status_as_error(false)
        // A redirected POST may arrive as a GET.
        .max_redirects(0)
        .timeout_global(Some(REQUEST_TIMEOUT))
        .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")));
    config.build().into()
}

impl Transport for HttpPost {
    fn receiver(&self) -> String {
        self.receiver.clone()
    }

    fn send(&mut self, body: &[u8]) -> DeliveryOutcome {
        let mut request = self.agent.post(&self.url).content_type("application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let mut response = match request.send(body) {
            Ok(response) => response,
            Err(error) => {
                return DeliveryOutcome::Retry {
                    why: self.secrets.hide_in(&error.to_string()),
                    after: None,
                };
            }
        };

        // Reading a short body to its end lets the connection be reused.
        let (status, detail) = (response.status(), body_of(&mut response));
        if status.is_success() {
            return DeliveryOutcome::Accepted;
        }

        let why = describe_failure(status, &self.secrets.hide_in(&detail));
        let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        let after = header.and_then(parse_retry_after);
        // Request Timeout, Too Early, Too Many Requests and the server's own errors say nothing
        // about the message.
        if after.is_some() || matches!(status.as_u16(), 408 | 425 | 429 | 500..) {
            DeliveryOutcome::Retry { why, after }
        } else {
            DeliveryOutcome::Rejected(why)
        }
    }
}

/// The status alone decides the outcome, so a body that breaks off is taken as far as it came.
pub(super) fn body_of(response: &mut Response<Body>) -> String {
    let mut body = Vec::new();
    let _ = response.body_mut().as_reader().take(MAX_BODY_BYTES).read_to_end(&mut body);
    String::from_utf8_lossy(&body).into_owned()
}

/// The status and the start of the body of a response, on one line.
pub(super) fn describe_failure(status: StatusCode, body: &str) -> String {
    let line = Vec::from_iter(body.split_whitespace()).join(" ");
    if line.is_empty() {
        format!("HTTP {status}")
    } else {
        format!("HTTP {status}: {}", &line[..line.floor_char_boundary(MAX_QUOTED_BYTES)])
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    /// The outcome of a request to a path, which gets a response with this start and this body.
    fn outcome(path: &str, head: &str, body: &str) -> DeliveryOutcome {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}{path}", listener.local_addr().unwrap()).parse().unwrap();
        let response = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let receiver = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            // The only closing brace ends the request.
            BufReader::new(&stream).skip_until(b'}').unwrap();
            stream.write_all(response.as_bytes()).unwrap();
        });
        let outcome = HttpPost::to(&Endpoint::at(url), "").send(b"{}");
        receiver.join().unwrap();
        outcome
    }

    fn rejection(path: &str, body: &str) -> String {
        let DeliveryOutcome::Rejected(why) = outcome(path, "400 Bad Request", body) else {
            panic!("it was not rejected")
        };
        why
    }

    #[test]
    fn the_start_of_a_long_error_is_quoted() {
        let why = rejection("/", &"x".repeat(600));
        assert_eq!(why, format!("HTTP 400 Bad Request: {}", "x".repeat(500)));
    }

    #[test]
    fn an_error_does_not_repeat_the_secret_of_the_url() {
        let why = rejection("/in/s3cr3t-path?sig=a%2Bb%2Bc", "no hook s3cr3t-path; a+b+c is wrong");
        assert_eq!(why, "HTTP 400 Bad Request: no hook …; … is wrong");
    }

    #[test]
    fn a_receiver_may_say_when_to_try_again() {
        let outcome = outcome("/", "429 Too Many Requests\r\nRetry-After: 20", "");
        let DeliveryOutcome::Retry { after, .. } = outcome else { panic!("it is not retried") };
        assert_eq!(after, Some(Duration::from_secs(20)));
    }
}
