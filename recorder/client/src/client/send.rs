//! One attempt to send lines to `/write`. [`Client::write`] and the buffer's sender thread repeat
//! it until the server accepts the lines.
//!
//! A *destination* is the query string of that request: database, retention policy and precision.

use std::io::Read;
use std::sync::atomic::Ordering;

use ureq::http::header::{CONTENT_ENCODING, CONTENT_TYPE, EXPECT};

use super::Client;
use super::transport::{explain, read_reply};
use crate::Compression;
use crate::key::IdempotencyKey;
use crate::response::{HttpReply, Prerequisite, Retryable, SendOutcome};

/// Smaller bodies are not worth compressing.
const MIN_COMPRESSED_BYTES: usize = 512;

struct CompressedBody {
    bytes: Vec<u8>,
    content_encoding: &'static str,
}

impl Client {
    /// The destination that the client's options name.
    pub(crate) fn destination(&self) -> String {
        let mut destination = form_urlencoded::Serializer::new(String::new());
        destination.append_pair("db", &self.options.database);
        if !self.options.policy.is_empty() {
            destination.append_pair("rp", &self.options.policy);
        }
        destination.append_pair("precision", self.options.precision.name()).finish()
    }

    /// Sends lines without waiting for an unavailable server. Two obstacles are removed on the way,
    /// each at most once: a missing database, and a compression that the server does not support.
    pub(crate) fn send(&self, destination: &str, key: IdempotencyKey, lines: &[u8]) -> SendOutcome {
        let mut has_created_database = false;
        let mut has_stopped_compressing = false;
        loop {
            match self.post_lines(destination, key, lines) {
                Ok(outcome) => return outcome,
                Err(Prerequisite::Database(_)) if !has_created_database => {
                    if let Err(retryable) = self.create_database(destination) {
                        return SendOutcome::Retry(retryable);
                    }
                    has_created_database = true;
                }
                Err(Prerequisite::NoCompression(_)) if !has_stopped_compressing => {
                    self.is_compression_off.store(true, Ordering::Relaxed);
                    has_stopped_compressing = true;
                }
                Err(Prerequisite::Database(why) | Prerequisite::NoCompression(why)) => {
                    return SendOutcome::Retry(Retryable::new(why));
                }
            }
        }
    }

    fn post_lines(
        &self,
        destination: &str,
        key: IdempotencyKey,
        lines: &[u8],
    ) -> Result<SendOutcome, Prerequisite> {
        let compressed = self.compress(lines);
        let mut request = self
            .agent
            .post(format!("{}/write?{destination}", self.server))
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
            .header("idempotency-key", key.to_string());
        let mut body = lines;
        if let Some(compressed) = &compressed {
            request = request.header(CONTENT_ENCODING, compressed.content_encoding);
            body = &compressed.bytes;
        }
        // A server that rejects a large body early may close the connection before its response is
        // read. So after a broken connection, the client asks before it sends the body.
        if self.expect_continue.load(Ordering::Relaxed) {
            request = request.header(EXPECT, "100-continue");
        }

        match self.authorized(request).send(body).and_then(read_reply) {
            Ok(reply) => {
                self.expect_continue.store(false, Ordering::Relaxed);
                self.reload_token_if_refused(&reply);
                self.log_warnings_once(&reply);
                reply.outcome()
            }
            Err(error) => {
                self.expect_continue.store(true, Ordering::Relaxed);
                Ok(SendOutcome::Retry(Retryable::new(explain(&error))))
            }
        }
    }

    /// Returns `None` if the lines are to be sent as they are.
    fn compress(&self, lines: &[u8]) -> Option<CompressedBody> {
        if lines.len() < MIN_COMPRESSED_BYTES || self.is_compression_off.load(Ordering::Relaxed) {
            return None;
        }
        match self.options.packing {
            Compression::Plain => None,
            Compression::Gzip => {
                let mut bytes = Vec::with_capacity(lines.len() / 4);
                let mut encoder = flate2::read::GzEncoder::new(lines, flate2::Compression::fast());
                encoder.read_to_end(&mut bytes).ok()?;
                Some(CompressedBody { bytes, content_encoding: "gzip" })
            }
            Compression::Zstd => {
                let bytes = zstd::bulk::compress(lines, 1).ok()?;
                Some(CompressedBody { bytes, content_encoding: "zstd" })
            }
        }
    }

    fn log_warnings_once(&self, reply: &HttpReply) {
        if reply.has_overwritten && !self.has_warned_of_overwrites.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "some lines overwrite others with the same tags and time: to keep them all, name \
                 their table in the server's --events"
            );
        }
        if let Some(warning) = reply.warning()
            && !self.has_relayed_warning.swap(true, Ordering::Relaxed)
        {
            tracing::warn!("{warning}");
        }
    }

    fn create_database(&self, destination: &str) -> Result<(), Retryable> {
        // A buffer may still hold lines for another database than the one in the options.
        let database = database_of(destination);
        let name = database.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let statement = format!("CREATE DATABASE \"{name}\"");
        let response = self.post_request("/query").send_form([("q", statement.as_str())]);
        let reply =
            response.and_then(read_reply).map_err(|error| Retryable::new(explain(&error)))?;

        let mut failure = match statement_error(&reply.body) {
            Some(error) => Retryable::new(error),
            None if reply.status != 200 => reply.retryable(),
            None => {
                tracing::info!(server = self.server, database, "created the database");
                return Ok(());
            }
        };
        failure.why = format!("cannot create database `{database}`: {}", failure.why);
        Err(failure)
    }
}

fn database_of(destination: &str) -> String {
    let parameter = form_urlencoded::parse(destination.as_bytes()).find(|(name, _)| name == "db");
    parameter.map(|(_, database)| database.into_owned()).unwrap_or_default()
}

/// `/query` reports a failed statement in its JSON body, under status 200.
fn statement_error(body: &str) -> Option<String> {
    let response: serde_json::Value = serde_json::from_str(body).ok()?;
    response["results"][0]["error"].as_str().map(str::to_owned)
}
