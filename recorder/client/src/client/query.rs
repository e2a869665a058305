//! Runs SQL and InfluxQL queries. Their results are streamed, and a failed query is not retried.

use std::io::{self, Read};

use tidewire_proxy::is_loopback;
use ureq::BodyReader;
use ureq::http::header::{ACCEPT_ENCODING, CONTENT_TYPE};

use super::Client;
use super::transport::{notes_header, parse_host, read_reply};
use crate::{ClientError, Compression};

/// The result of a query, read as it arrives.
pub struct QueryResult {
    /// The server's notes on the result.
    pub notes: Option<String>,
    body: BodyReader<'static>,
}

impl Read for QueryResult {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Arrow's reader would take an unexpected end between two batches for the end of the
        // result.
        self.body.read(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::new(io::ErrorKind::ConnectionAborted, error),
            _ => error,
        })
    }
}

impl Client {
    /// Runs an SQL query. `format` is one that the server supports, such as `csv` or `arrow`.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn sql(&self, query: &str, format: &str) -> Result<QueryResult, ClientError> {
        self.sql_with(query, &[("format", format)])
    }

    /// Runs a query like [`Self::sql`], but leaves out groups of a cluster that are unavailable.
    /// The notes of the result name them.
    ///
    /// # Errors
    /// The server returns an error, or does not respond.
    pub fn partial_sql(&self, query: &str, format: &str) -> Result<QueryResult, ClientError> {
        self.sql_with(query, &[("format", format), ("partial", "true")])
    }

    fn sql_with(
        &self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<QueryResult, ClientError> {
        let request = self
            .post_request("/api/v1/sql")
            .query_pairs(parameters.iter().copied())
            .header(CONTENT_TYPE, "text/plain; charset=utf-8");
        let response = request.send(query).map_err(|error| self.no_response(&error))?;
        if response.status().is_success() {
            let notes = notes_header(&response);
            return Ok(QueryResult { notes, body: response.into_body().into_reader() });
        }

        let reply = read_reply(response).map_err(|error| self.no_response(&error))?;
        Err(ClientError::Refused(reply.reason()))
    }

    /// Runs InfluxQL. `parameters` are those of `/query`, such as `db` and `epoch`. The result is
    /// JSON, which also holds the errors of statements.
    ///
    /// # Errors
    /// The server rejects the request, or is unavailable.
    pub fn influxql(
        &self,
        query: &str,
        parameters: &[(&str, &str)],
    ) -> Result<QueryResult, ClientError> {
        let mut request = self.post_request("/query").query_pairs(parameters.iter().copied());
        if !self.wants_compressed_results() {
            request = request.header(ACCEPT_ENCODING, "identity");
        }
        let response =
            request.send_form([("q", query)]).map_err(|error| self.no_response(&error))?;
        if response.status().is_success() {
            return Ok(QueryResult { notes: None, body: response.into_body().into_reader() });
        }

        let reply = read_reply(response).map_err(|error| self.no_response(&error))?;
        match reply.status {
            429 | 500.. => Err(self.unavailable(reply.summary())),
            _ => Err(ClientError::Refused(reply.summary())),
        }
    }

    /// Compression only costs time if the server is on the same machine.
    fn wants_compressed_results(&self) -> bool {
        self.options.packing != Compression::Plain
            && !parse_host(&self.server).is_ok_and(|host| is_loopback(&host))
    }
}
