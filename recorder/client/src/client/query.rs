//! Runs SQL and InfluxQL queries. Their results are streamed, and a failed query is not retried.

use std::io::{self, Read};

use tidewire_proxy::is_loopback;
use ureq::http::header::{ACCEPT_ENCODING, CONTENT_TYPE};
use ureq::http::{Response, StatusCode};
use ureq::{Body, BodyReader};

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
        self.influxql_result(request.send_form([("q", query)]))
    }

    /// Asks what a statement would change, with a result like that of [`Self::influxql`].
    ///
    /// # Errors
    /// The server rejects the request, or is unavailable.
    #[doc(hidden)]
    pub fn dry_run(
        &self,
        statement: &str,
        parameters: &[(&str, &str)],
    ) -> Result<QueryResult, ClientError> {
        // IMPORTANT: an earlier release ignores `dry_run`. It changes nothing only because this is
        // a GET request.
        let request = self
            .authorized(self.agent.get(self.url("/query")))
            .query_pairs(parameters.iter().copied())
            .query_pairs([("q", statement), ("dry_run", "true")]);
        match request.call() {
            Ok(response) if response.status() == StatusCode::METHOD_NOT_ALLOWED => {
                let reason = "the server cannot say what the statement would change: upgrade it, \
                              or send the statement with POST /query";
                Err(ClientError::Refused(reason.to_owned()))
            }
            response => self.influxql_result(response),
        }
    }

    fn influxql_result(
        &self,
        response: Result<Response<Body>, ureq::Error>,
    ) -> Result<QueryResult, ClientError> {
        let response = response.map_err(|error| self.no_response(&error))?;
        if response.status().is_success() {
            let notes = notes_header(&response);
            return Ok(QueryResult { notes, body: response.into_body().into_reader() });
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
