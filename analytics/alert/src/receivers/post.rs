//! Delivers notifications by HTTP POST: to webhooks, Slack, Teams and Alertmanager.

use std::io::Read;
use std::time::Duration;

use ureq::Agent;
use ureq::http::StatusCode;
use ureq::http::header::{HeaderName, HeaderValue};

use super::sender::{DeliveryOutcome, Transport};
use crate::rules::Endpoint;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How much of an error response is quoted in messages.
const MAX_ERROR_BODY_BYTES: u64 = 500;

/// Posts JSON to one URL.
pub(super) struct HttpPost {
    agent: Agent,
    url: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    /// The receiver's name in messages.
    receiver: String,
}

impl HttpPost {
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

        let is_complete = path.is_empty() || url.ends_with(path);
        let url = if is_complete { url } else { url.trim_end_matches('/').to_owned() + path };
        let headers = endpoint.headers.clone();
        Self { agent: config.build().into(), url, headers, receiver: endpoint.origin() }
    }
}

impl Transport for HttpPost {
    fn receiver(&self) -> String {
        self.receiver.clone()
    }

    fn send(&self, body: &[u8]) -> DeliveryOutcome {
        let mut request = self.agent.post(&self.url).content_type("application/json");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let mut response = match request.send(body) {
            Ok(response) => response,
            Err(error) => return DeliveryOutcome::Retry(error.to_string()),
        };

        let status = response.status();
        // Reading a short body to its end lets the connection be reused. The status alone decides
        // the outcome, so a body that breaks off is quoted as far as it came.
        let mut detail = Vec::new();
        let _ = response.body_mut().as_reader().take(MAX_ERROR_BODY_BYTES).read_to_end(&mut detail);
        if status.is_success() {
            return DeliveryOutcome::Accepted;
        }

        let why = describe_failure(status, &String::from_utf8_lossy(&detail));
        match status.as_u16() {
            // Request Timeout, Too Early, Too Many Requests and the server's own errors may pass.
            408 | 425 | 429 | 500.. => DeliveryOutcome::Retry(why),
            _ => DeliveryOutcome::Rejected(why),
        }
    }
}

/// The status and the body of a response, on one line.
fn describe_failure(status: StatusCode, body: &str) -> String {
    let words: Vec<&str> = body.split_whitespace().collect();
    if words.is_empty() {
        format!("HTTP {status}")
    } else {
        format!("HTTP {status}: {}", words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_start_of_a_long_error_is_quoted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap()).parse().unwrap();
        let receiver = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            // The only closing brace ends the request.
            BufReader::new(&stream).skip_until(b'}').unwrap();
            let body = "x".repeat(600);
            let response = format!("HTTP/1.1 400 Bad Request\r\nContent-Length: 600\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).unwrap();
        });

        let outcome = HttpPost::to(&Endpoint { url, headers: Vec::new() }, "").send(b"{}");
        let DeliveryOutcome::Rejected(why) = outcome else { panic!("it was not rejected") };
        assert_eq!(why, format!("HTTP 400 Bad Request: {}", "x".repeat(500)));
        receiver.join().unwrap();
    }
}
