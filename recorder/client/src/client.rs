//! The HTTP client: writes line protocol, and runs queries.

use std::borrow::Cow;
use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use parking_lot::Mutex;
use tidewire_proxy::is_loopback;
use tidewire_text::duration::system_time_ns;
use ureq::http::header::{
    ACCEPT_ENCODING, AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, EXPECT, HeaderName,
    HeaderValue, LOCATION, RETRY_AFTER,
};
use ureq::http::{Response, Uri};
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Body, BodyReader, RequestBuilder};

use crate::key::IdempotencyKey;
use crate::response::{LineError, Outcome, Prerequisite, Refusal, Reply, Retryable};
use crate::retry::RetryDelay;
use crate::{ClientError, ClientOptions, Packing};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// More of a response is not read.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;
/// Smaller bodies are not worth compressing.
const MIN_COMPRESSED_BYTES: usize = 512;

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
    /// Its address, without a slash at the end.
    server: String,
    options: ClientOptions,
    token: Mutex<Option<HeaderValue>>,
    /// Set when the server rejected a compressed body.
    plain: AtomicBool,
    /// Set when a connection broke: the next request has `Expect: 100-continue`.
    expect_continue: AtomicBool,
    /// Set when lines that overwrite each other have been reported.
    has_warned: AtomicBool,
    /// Set when a warning of the server has been passed on.
    has_relayed: AtomicBool,
    /// The last time that was given to a line.
    last: Mutex<i64>,
}

/// The outcome of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Lines that are stored.
    pub stored: u64,
    /// Lines that the server rejects permanently.
    pub refused: u64,
    /// The errors that the server lists.
    #[doc(alias = "errors")]
    pub mistakes: Vec<LineError>,
}

/// The result of a query, read as it arrives.
pub struct QueryResult {
    /// The server's notes on the result.
    pub notes: Option<String>,
    body: BodyReader<'static>,
}

impl Read for QueryResult {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Arrow's reader would take an unexpected end between two batches for the end of the result.
        self.body.read(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::new(io::ErrorKind::ConnectionAborted, error),
            _ => error,
        })
    }
}

impl Client {
    /// Checks the options. Nothing is sent yet.
    ///
    /// # Errors
    /// An invalid address, or a file that cannot be read.
    pub fn new(options: ClientOptions) -> Result<Self, ClientError> {
        let server = options.server.trim_end_matches('/').to_owned();
        host(&server)?;
        let mut config = Agent::config_builder()
            .proxy(tidewire_proxy::for_url(&server))
            .http_status_as_error(false)
            // A POST that is sent elsewhere becomes a GET.
            .max_redirects(0)
            .max_redirects_will_error(false)
            .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")))
            .timeout_resolve(Some(CONNECT_TIMEOUT.min(options.timeout)))
            .timeout_connect(Some(CONNECT_TIMEOUT.min(options.timeout)))
            .timeout_per_read(Some(options.timeout))
            .timeout_per_write(Some(options.timeout))
            .timeout_recv_response(Some(options.timeout));
        if let Some(path) = &options.ca_file {
            let roots = RootCerts::from(certificates(path)?);
            config = config.tls_config(TlsConfig::builder().root_certs(roots).build());
        }
        let client = Self {
            agent: config.build().into(),
            server,
            token: Mutex::default(),
            plain: AtomicBool::new(options.packing == Packing::Plain),
            expect_continue: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
            has_relayed: AtomicBool::new(false),
            last: Mutex::default(),
            options,
        };
        *client.token.lock() = client.read_token()?;
        Ok(client)
    }

    /// Writes to another database and retention policy. An empty policy is the database's default.
    #[must_use]
    pub fn with_destination(mut self, database: &str, policy: &str) -> Self {
        (self.options.database, self.options.policy) = (database.to_owned(), policy.to_owned());
        self
    }

    /// Authenticates with a user and a password in place of a token, as InfluxDB 1 requires.
    #[must_use]
    pub fn with_password(self, user: &str, password: &str) -> Self {
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
        *self.token.lock() = HeaderValue::try_from(basic).ok().map(|mut header| {
            header.set_sensitive(true);
            header
        });
        self
    }

    /// Its server's address.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// Sends lines and returns when the server has stored them. If it does not accept them now, they are retried for
    /// [`patience`](ClientOptions::patience). The server counts them once.
    ///
    /// # Errors
    /// The server has not accepted all lines. A text that was too large for one request may be stored in part.
    pub fn write(&self, lines: impl AsRef<[u8]>) -> Result<Written, ClientError> {
        let text = self.stamped(lines.as_ref());
        let mut written = Written::default();
        // A stack: the next part is the last.
        let mut parts = Vec::new();
        parts.push(0..text.len());
        let until = Instant::now() + self.options.patience;
        while let Some(part) = parts.pop() {
            let lines = &text[part.clone()];
            if count(lines) == 0 {
                continue;
            }
            let refusal = match (self.send_with_retries(lines, until)?, middle(lines)) {
                (Ok(refusal), _) => refusal,
                (Err(_), Some(middle)) => {
                    let middle = part.start + middle;
                    parts.extend([middle..part.end, part.start..middle]);
                    continue;
                }
                (Err(reason), None) => Some(Refusal::all(reason)),
            };
            let before = text[..part.start].iter().filter(|byte| **byte == b'\n').count();
            written.add(count(lines), refusal, before as u64);
        }
        Ok(written)
    }

    /// Sends a GET request to a path of the server, such as `/api/v1/cluster`.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn get(&self, path: &str) -> Result<String, ClientError> {
        self.body_of(self.authorized(self.agent.get(format!("{}{path}", self.server))).call())
    }

    /// Sends a DELETE request with parameters to a path of the server.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn delete(&self, path: &str, parameters: &[(&str, &str)]) -> Result<String, ClientError> {
        let request = self.authorized(self.agent.delete(format!("{}{path}", self.server)));
        self.body_of(request.query_pairs(parameters.iter().copied()).call())
    }

    /// Posts parameters to a path of the server.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn post(&self, path: &str, parameters: &[(&str, &str)]) -> Result<String, ClientError> {
        let request = self.authorized(self.agent.post(format!("{}{path}", self.server)));
        self.body_of(request.query_pairs(parameters.iter().copied()).send_empty())
    }

    /// Posts a body that may be sent twice. While the server is busy or away, it is sent again for as long as `patience` lasts.
    #[doc(hidden)]
    pub fn post_bytes(
        &self,
        path: &str,
        body: &[u8],
        patience: Duration,
    ) -> Result<(), ClientError> {
        let until = Instant::now() + patience;
        let mut delay = RetryDelay::default();
        loop {
            let request = self.authorized(self.agent.post(format!("{}{path}", self.server)));
            let request = request.header(CONTENT_TYPE, "application/octet-stream");
            let error = match request.send(body).and_then(reply) {
                Ok(reply) if (200..300).contains(&reply.status) => return Ok(()),
                Ok(reply) if [429, 503].contains(&reply.status) => {
                    ClientError::Away { server: self.server.clone(), why: reply.summary() }
                }
                Ok(reply) => return Err(ClientError::Refused(reply.summary())),
                Err(error) => self.unreachable(&error),
            };
            let pause = delay.next(None);
            if Instant::now() + pause > until {
                return Err(error);
            }
            std::thread::sleep(pause);
        }
    }

    /// Runs an SQL query. `format` is one that the server supports, such as `csv` or `arrow`.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn sql(&self, query: &str, format: &str) -> Result<QueryResult, ClientError> {
        self.sql_with(query, &[("format", format)])
    }

    /// As [`Self::sql`], but leaves out groups of a cluster that are unavailable. The notes of the result name them.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn partial_sql(&self, query: &str, format: &str) -> Result<QueryResult, ClientError> {
        self.sql_with(query, &[("format", format), ("partial", "true")])
    }

    /// Runs InfluxQL. `parameters` are those of `/query`, such as `db` and `epoch`. The result is JSON, which also holds the errors
    /// of statements.
    ///
    /// # Errors
    /// The server rejects the request, or is unavailable.
    pub fn influxql(
        &self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<QueryResult, ClientError> {
        let mut request = self.authorized(self.agent.post(format!("{}/query", self.server)));
        if self.options.packing == Packing::Plain
            || host(&self.server).is_ok_and(|it| is_loopback(&it))
        {
            request = request.header(ACCEPT_ENCODING, "identity");
        }
        match request.query_pairs(parameters.iter().copied()).send_form([("q", query)]) {
            Ok(response) if response.status().is_success() => {
                Ok(QueryResult { notes: None, body: response.into_body().into_reader() })
            }
            response => Err(match response.and_then(reply) {
                Ok(reply) if reply.status < 500 && reply.status != 429 => {
                    ClientError::Refused(reply.summary())
                }
                Ok(reply) => {
                    ClientError::Away { server: self.server.clone(), why: reply.summary() }
                }
                Err(error) => self.unreachable(&error),
            }),
        }
    }

    fn sql_with(
        &self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<QueryResult, ClientError> {
        let request = self.authorized(self.agent.post(format!("{}/api/v1/sql", self.server)));
        let request = request.query_pairs(parameters.iter().copied());
        match request.header(CONTENT_TYPE, "text/plain; charset=utf-8").send(query) {
            Ok(response) if response.status().is_success() => {
                let notes = response.headers().get("tidewire-notes");
                let notes =
                    notes.map(|notes| String::from_utf8_lossy(notes.as_bytes()).into_owned());
                Ok(QueryResult { notes, body: response.into_body().into_reader() })
            }
            response => Err(match response.and_then(reply) {
                Ok(reply) => ClientError::Refused(reply.reason()),
                Err(error) => self.unreachable(&error),
            }),
        }
    }

    fn authorized<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match self.token.lock().clone() {
            Some(token) => request.header(AUTHORIZATION, token),
            None => request,
        }
    }

    fn body_of(
        &self,
        response: Result<Response<Body>, ureq::Error>,
    ) -> Result<String, ClientError> {
        let why = match response.and_then(reply) {
            Ok(reply) if (200..300).contains(&reply.status) => return Ok(reply.body),
            Ok(reply) => reply.summary(),
            Err(error) => return Err(self.unreachable(&error)),
        };
        Err(ClientError::Away { server: self.server.clone(), why })
    }

    fn unreachable(&self, error: &ureq::Error) -> ClientError {
        ClientError::Away { server: self.server.clone(), why: self.unreached(error).why }
    }

    /// Retries until the lines are accepted, or rejected as too large.
    fn send_with_retries(
        &self,
        part: &[u8],
        until: Instant,
    ) -> Result<Result<Option<Refusal>, String>, ClientError> {
        let (key, destination, mut pause) =
            (IdempotencyKey::new(), self.destination(), RetryDelay::default());
        loop {
            let Retryable { why, after } = match self.send(&destination, key, part) {
                Outcome::Accepted(refusal) => return Ok(Ok(refusal)),
                Outcome::TooLarge(why) => return Ok(Err(why)),
                Outcome::Retry(trouble) => trouble,
            };
            let pause = pause.next(after);
            if Instant::now() + pause > until {
                return Err(ClientError::Away { server: self.server.clone(), why });
            }
            std::thread::sleep(pause);
        }
    }

    /// With `stamp`, adds the current time to lines that have none.
    pub(crate) fn stamped<'a>(&self, text: &'a [u8]) -> Cow<'a, [u8]> {
        if !self.options.stamp {
            return text.into();
        }
        let unit = self.options.precision.nanos();
        let mut out = Vec::with_capacity(text.len() + 32);
        // Comments and empty lines stay, so that the line numbers in errors are right.
        for line in tidewire_line::lines(text) {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            out.extend_from_slice(line);
            // Malformed lines are left for the server to reject.
            let text = std::str::from_utf8(line).ok();
            let parsed = text.and_then(|line| tidewire_line::parse(line).ok()).flatten();
            if parsed.is_some_and(|line| line.timestamp.is_none()) {
                let time = self.now() / unit;
                out.extend_from_slice(format!(" {time}").as_bytes());
            }
            out.push(b'\n');
        }
        out.into()
    }

    /// Strictly increasing ns since the Unix epoch: of two points with the same tags and time one would be lost.
    fn now(&self) -> i64 {
        let now = system_time_ns();
        let mut last = self.last.lock();
        *last = now.max(*last + 1);
        *last
    }

    /// The destination of lines, as a query string.
    pub(crate) fn destination(&self) -> String {
        let mut destination = form_urlencoded::Serializer::new(String::new());
        destination.append_pair("db", &self.options.database);
        if !self.options.policy.is_empty() {
            destination.append_pair("rp", &self.options.policy);
        }
        destination.append_pair("precision", self.options.precision.name()).finish()
    }

    /// Sends lines once. If their database is missing, it is created first.
    pub(crate) fn send(&self, destination: &str, key: IdempotencyKey, lines: &[u8]) -> Outcome {
        let (mut created, mut is_plain) = (false, false);
        loop {
            let why = match self.post_lines(destination, key, lines) {
                Ok(response) => return response,
                Err(Prerequisite::Database(_)) if !created => match self.create(destination) {
                    Ok(()) => {
                        created = true;
                        continue;
                    }
                    Err(trouble) => return Outcome::Retry(trouble),
                },
                Err(Prerequisite::Plain(_)) if !is_plain => {
                    is_plain = true;
                    self.plain.store(true, Ordering::Relaxed);
                    continue;
                }
                Err(Prerequisite::Database(why) | Prerequisite::Plain(why)) => why,
            };
            return Outcome::Retry(Retryable::new(why));
        }
    }

    /// Aborts all requests; no more can be sent.
    pub(crate) fn disconnect(&self) {
        self.agent.clone().shutdown();
    }

    fn post_lines(
        &self,
        destination: &str,
        key: IdempotencyKey,
        lines: &[u8],
    ) -> Result<Outcome, Prerequisite> {
        let (body, packing) = self.compress(lines);
        let mut request = self
            .agent
            .post(format!("{}/write?{destination}", self.server))
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
            .header("idempotency-key", key.to_string());
        if let Some(packing) = packing {
            request = request.header(CONTENT_ENCODING, packing);
        }
        // A server that rejects a large body early may close the connection before its response is read.
        if self.expect_continue.load(Ordering::Relaxed) {
            request = request.header(EXPECT, "100-continue");
        }
        match self.authorized(request).send(&body[..]).and_then(reply) {
            Ok(reply) => {
                self.expect_continue.store(false, Ordering::Relaxed);
                self.reload_token(&reply);
                if reply.has_overwritten && !self.has_warned.swap(true, Ordering::Relaxed) {
                    tracing::warn!(
                        "some lines overwrite others with the same tags and time: to keep them all, name their table in the server's --events"
                    );
                }
                if let Some(warning) = reply.warning()
                    && !self.has_relayed.swap(true, Ordering::Relaxed)
                {
                    tracing::warn!("{warning}");
                }
                reply.outcome()
            }
            Err(error) => {
                self.expect_continue.store(true, Ordering::Relaxed);
                Ok(Outcome::Retry(self.unreached(&error)))
            }
        }
    }

    /// Creates the database of a destination.
    fn create(&self, destination: &str) -> Result<(), Retryable> {
        let database =
            form_urlencoded::parse(destination.as_bytes()).find(|(name, _)| name == "db");
        let database = database.map(|(_, database)| database.into_owned()).unwrap_or_default();
        let name = database.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let request = self.authorized(self.agent.post(format!("{}/query", self.server)));
        let statement = format!("CREATE DATABASE \"{name}\"");
        let reply = request.send_form([("q", statement.as_str())]).and_then(reply);
        let reply = reply.map_err(|error| self.unreached(&error))?;
        let failed = serde_json::from_str::<serde_json::Value>(&reply.body)
            .ok()
            .and_then(|response| Some(response["results"][0]["error"].as_str()?.to_owned()));
        match failed {
            None if reply.status == 200 => {
                tracing::info!(server = self.server, database, "created the database");
                Ok(())
            }
            None => {
                let mut trouble = reply.trouble();
                trouble.why = format!("cannot create database `{database}`: {}", trouble.why);
                Err(trouble)
            }
            Some(error) => {
                Err(Retryable::new(format!("cannot create database `{database}`: {error}")))
            }
        }
    }

    /// A token may have been replaced since it was read.
    fn reload_token(&self, reply: &Reply) {
        if matches!(reply.status, 401 | 403)
            && let Ok(Some(token)) = self.read_token()
        {
            *self.token.lock() = Some(token);
        }
    }

    fn read_token(&self) -> Result<Option<HeaderValue>, ClientError> {
        let token = match (&self.options.token_file, &self.options.token) {
            (Some(path), _) => read(path)?,
            (None, Some(token)) => token.clone(),
            (None, None) => return Ok(None),
        };
        let mut header = HeaderValue::try_from(format!("Token {}", token.trim()))
            .map_err(|_| ClientError::Token)?;
        header.set_sensitive(true);
        Ok(Some(header))
    }

    fn compress<'a>(&self, lines: &'a [u8]) -> (Cow<'a, [u8]>, Option<&'static str>) {
        if lines.len() < MIN_COMPRESSED_BYTES || self.plain.load(Ordering::Relaxed) {
            return (lines.into(), None);
        }
        let compressed = match self.options.packing {
            Packing::Plain => None,
            Packing::Gzip => {
                let level = flate2::Compression::fast();
                let mut compressed = Vec::with_capacity(lines.len() / 4);
                let read = flate2::read::GzEncoder::new(lines, level).read_to_end(&mut compressed);
                read.ok().map(|_| (compressed, "gzip"))
            }
            Packing::Zstd => {
                zstd::bulk::compress(lines, 1).ok().map(|compressed| (compressed, "zstd"))
            }
        };
        match compressed {
            Some((compressed, name)) => (compressed.into(), Some(name)),
            None => (lines.into(), None),
        }
    }

    /// Why there is no response.
    fn unreached(&self, error: &ureq::Error) -> Retryable {
        use std::io::ErrorKind::{ConnectionRefused, TimedOut};
        Retryable::new(match error {
            ureq::Error::Io(error) if error.kind() == ConnectionRefused => {
                "connection refused: start the server, or give its address".to_owned()
            }
            ureq::Error::Io(error) if error.kind() == TimedOut => "it does not respond".to_owned(),
            ureq::Error::HostNotFound => "cannot resolve the host name".to_owned(),
            ureq::Error::Timeout(what) => format!("it does not respond ({what})"),
            ureq::Error::ConnectProxyFailed(why) => {
                format!(
                    "the proxy opens no tunnel to it ({why}): to go there directly, add its host to NO_PROXY"
                )
            }
            other => certificate(&other.to_string()),
        })
    }
}

impl Written {
    /// Counts lines that were sent, with `before` line feeds in front of them.
    fn add(&mut self, lines: u64, refusal: Option<Refusal>, before: u64) {
        let refusal = refusal.unwrap_or(Refusal { lines: Some(0), ..Refusal::default() });
        let refused = refusal.lines.unwrap_or(lines).min(lines);
        self.refused += refused;
        self.stored += lines - refused;
        self.mistakes.extend(refusal.mistakes.into_iter().map(|line_error| LineError {
            line: line_error.line.map(|line| line + before),
            ..line_error
        }));
    }
}

/// What went wrong with a connection, with what to do about a certificate.
fn certificate(error: &str) -> String {
    let remedy = if error.contains("UnknownIssuer") {
        "; name the file with the certificate of its issuer (--ca-file)"
    } else if error.contains("InvalidContentType") {
        "; it does not speak HTTPS: write http://"
    } else if error.contains("CaUsedAsEndEntity") {
        "; it is a CA certificate: create one with basicConstraints=critical,CA:FALSE"
    } else {
        ""
    };
    format!("{error}{remedy}")
}

/// Validates an address and returns its host.
fn host(server: &str) -> Result<String, ClientError> {
    let wrong = |what: &str| ClientError::Server { server: server.into(), what: what.into() };
    let uri: Uri = server.parse().map_err(|_| wrong("it cannot be read"))?;
    if !matches!(uri.scheme_str(), Some("http" | "https")) {
        return Err(wrong("http:// or https:// is missing"));
    }
    if uri.query().is_some() {
        return Err(wrong("it has parameters"));
    }
    let host = uri.host().filter(|host| !host.is_empty());
    host.map(str::to_owned).ok_or_else(|| wrong("the host is missing"))
}

fn read(path: &Path) -> Result<String, ClientError> {
    let file = |what: String| ClientError::File { path: path.to_owned(), what };
    let text =
        fs::read_to_string(path).map_err(|error| file(format!("cannot read it: {error}")))?;
    if text.trim().is_empty() {
        return Err(file("it is empty".into()));
    }
    Ok(text)
}

fn certificates(path: &Path) -> Result<Vec<Certificate<'static>>, ClientError> {
    let all = tidewire_tls::certificates(path)
        .map_err(|error| ClientError::File { path: error.file, what: error.what })?;
    Ok(all.iter().map(|der| Certificate::from_der(der).to_owned()).collect())
}

fn reply(mut response: Response<Body>) -> Result<Reply, ureq::Error> {
    let header = |name| {
        let value = response.headers().get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    let (retry_after, location) = (header(RETRY_AFTER), header(LOCATION));
    let notes = header(HeaderName::from_static("tidewire-notes"));
    let status = response.status().as_u16();
    let mut body = Vec::new();
    response.body_mut().as_reader().take(MAX_RESPONSE_BYTES).read_to_end(&mut body)?;
    let body = String::from_utf8_lossy(&body).into_owned();
    let has_overwritten = response.headers().contains_key("tidewire-overwritten");
    Ok(Reply { status, retry_after, location, has_overwritten, notes, body })
}

/// The number of points.
fn count(text: &[u8]) -> u64 {
    lines(text).count() as u64
}

/// The lines of a text that are points: neither empty nor comments.
pub(crate) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    tidewire_line::lines(text)
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
        .filter(|line| !matches!(line.trim_ascii_start().first(), None | Some(b'#')))
}

/// Where to split a text in two: after the line in its middle.
fn middle(text: &[u8]) -> Option<usize> {
    let (mut at, mut last) = (0, 0);
    for line in tidewire_line::lines(text) {
        last = at;
        at += line.len() + 1;
        if at >= text.len() / 2 {
            break;
        }
    }
    // The last line may be longer than all others together.
    let at = if at >= text.len() { last } else { at };
    let has_lines = |part: &[u8]| lines(part).next().is_some();
    (has_lines(&text[..at]) && has_lines(&text[at..])).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_halved_between_lines() {
        let halves = |text: &str| {
            let at = middle(text.as_bytes())?;
            Some([&text[..at], &text[at..]].map(str::to_owned))
        };
        let pair = |a: &str, b: &str| Some([a.to_owned(), b.to_owned()]);
        assert_eq!(
            halves("a f=1\nb f=1\nc f=1\nd f=1\n"),
            pair("a f=1\nb f=1\n", "c f=1\nd f=1\n")
        );
        assert_eq!(halves("a f=1\nb f=\"much\nlonger\""), pair("a f=1\n", "b f=\"much\nlonger\""));
        assert_eq!(halves("b f=\"much\nlonger\"\na f=1"), pair("b f=\"much\nlonger\"\n", "a f=1"));
        assert_eq!(halves("a f=1\n"), None);
        assert_eq!(halves(""), None);
    }

    #[test]
    fn addresses_are_checked() {
        for (server, summary) in [
            ("plant:8080", "http:// or https://"),
            ("ftp://plant", "http:// or https://"),
            ("http://", ""),
            ("http://plant/?db=x", "parameters"),
            ("two words", ""),
        ] {
            let error = host(server).unwrap_err().to_string();
            assert!(error.contains(summary) && error.contains("http://HOST:8080"), "{error}");
        }
        assert_eq!(host("https://plant/tidewire").unwrap(), "plant");
        assert!(is_loopback(&host("http://[::1]:8080").unwrap()) && !is_loopback("plant"));
    }
}
