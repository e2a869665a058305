//! The HTTP client: its state, and plain requests to any path of the server.
//!
//! `write` and `send` write line protocol, `query` runs queries, `token` authenticates requests,
//! and `transport` sets up the connection.

mod query;
mod send;
mod token;
mod transport;
mod write;

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use ureq::http::Response;
use ureq::http::header::{CONTENT_TYPE, HeaderValue};
use ureq::typestate::WithBody;
use ureq::{Agent, Body, RequestBuilder};

use crate::retry::RetryDelay;
use crate::{ClientError, ClientOptions, Compression};
use token::token_header;
use transport::{explain, new_agent, parse_host, read_reply};

pub use query::QueryResult;
pub use write::Written;

/// A connection to a server that takes line protocol: Tidewire, or one that understands InfluxDB 1.
///
/// ```
/// use tidewire_client::{Client, ClientError, ClientOptions};
///
/// let options = ClientOptions { server: "plant.example:8080".into(), ..ClientOptions::default() };
/// let Err(error) = Client::new(options) else { panic!("it has no http://") };
/// assert!(error.to_string().ends_with("write http://HOST:8080"), "{error}");
/// ```
pub struct Client {
    agent: Agent,
    /// The server's address, without a slash at the end.
    server: String,
    options: ClientOptions,
    /// The value of the `Authorization` header.
    authorization: Mutex<Option<HeaderValue>>,
    /// Set if the options ask for no compression, or once the server has rejected a compressed
    /// body.
    is_compression_off: AtomicBool,
    /// Set when a connection broke: the next request has `Expect: 100-continue`.
    expect_continue: AtomicBool,
    /// Set when lines that overwrite each other have been reported.
    has_warned_of_overwrites: AtomicBool,
    /// Set when a warning of the server has been passed on.
    has_relayed_warning: AtomicBool,
    /// The last time that was given to a line.
    last_timestamp: Mutex<i64>,
}

impl Client {
    /// Checks the options. Nothing is sent yet.
    ///
    /// # Errors
    /// An invalid address, or a file that cannot be read.
    pub fn new(options: ClientOptions) -> Result<Self, ClientError> {
        let server = options.server.trim_end_matches('/').to_owned();
        parse_host(&server)?;
        Ok(Self {
            agent: new_agent(&server, &options)?,
            server,
            authorization: Mutex::new(token_header(&options)?),
            is_compression_off: AtomicBool::new(options.packing == Compression::Plain),
            expect_continue: AtomicBool::new(false),
            has_warned_of_overwrites: AtomicBool::new(false),
            has_relayed_warning: AtomicBool::new(false),
            last_timestamp: Mutex::default(),
            options,
        })
    }

    /// Writes to another database and retention policy. An empty policy is the database's default.
    #[must_use]
    pub fn with_destination(mut self, database: &str, policy: &str) -> Self {
        self.options.database = database.to_owned();
        self.options.policy = policy.to_owned();
        self
    }

    /// The server's address.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Sends a GET request to a path of the server, such as `/api/v1/cluster`.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn get(&self, path: &str) -> Result<String, ClientError> {
        let request = self.authorized(self.agent.get(self.url(path)));
        self.successful_body(request.call())
    }

    /// Sends a DELETE request with parameters to a path of the server.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn delete(&self, path: &str, parameters: &[(&str, &str)]) -> Result<String, ClientError> {
        let request = self.authorized(self.agent.delete(self.url(path)));
        self.successful_body(request.query_pairs(parameters.iter().copied()).call())
    }

    /// Posts parameters to a path of the server.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn post(&self, path: &str, parameters: &[(&str, &str)]) -> Result<String, ClientError> {
        let request = self.post_request(path).query_pairs(parameters.iter().copied());
        self.successful_body(request.send_empty())
    }

    /// Posts a body that may be sent twice. While the server is busy or away, it is sent again for
    /// as long as `patience` lasts.
    #[doc(hidden)]
    pub fn post_bytes(
        &self,
        path: &str,
        body: &[u8],
        patience: Duration,
    ) -> Result<(), ClientError> {
        let deadline = Instant::now() + patience;
        let mut delays = RetryDelay::default();
        loop {
            let request = self.post_request(path).header(CONTENT_TYPE, "application/octet-stream");
            let error = match request.send(body).and_then(read_reply) {
                Ok(reply) => match reply.status {
                    200..300 => return Ok(()),
                    429 | 503 => self.unavailable(reply.summary()),
                    _ => return Err(ClientError::Refused(reply.summary())),
                },
                Err(error) => self.no_response(&error),
            };

            let delay = delays.next(None);
            if Instant::now() + delay > deadline {
                return Err(error);
            }
            std::thread::sleep(delay);
        }
    }

    /// Aborts all requests; no more can be sent.
    pub(crate) fn disconnect(&self) {
        self.agent.clone().shutdown();
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.server)
    }

    fn post_request(&self, path: &str) -> RequestBuilder<WithBody> {
        self.authorized(self.agent.post(self.url(path)))
    }

    /// The body of a response with a 2xx status. Any other status is [`ClientError::Away`].
    fn successful_body(
        &self,
        response: Result<Response<Body>, ureq::Error>,
    ) -> Result<String, ClientError> {
        match response.and_then(read_reply) {
            Ok(reply) if (200..300).contains(&reply.status) => Ok(reply.body),
            Ok(reply) => Err(self.unavailable(reply.summary())),
            Err(error) => Err(self.no_response(&error)),
        }
    }

    fn no_response(&self, error: &ureq::Error) -> ClientError {
        self.unavailable(explain(error))
    }

    fn unavailable(&self, why: String) -> ClientError {
        ClientError::Away { server: self.server.clone(), why }
    }
}
