//! Writes InfluxQL results as JSON: whole or chunked, optionally indented and compressed.
//!
//! A chunked response is a sequence of JSON *documents*, each with a limited number of rows. In
//! both forms the caller passes a function `execute`, which runs the statements and gives each
//! result to a [`ResultSink`].

use std::io::Write;

use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tidewire_influxql::QueryError;
use tidewire_influxql::result::{Epoch, QueryResult, chunks, json};
use tidewire_memory::Share;
use tokio::sync::mpsc::{Sender, channel};

use crate::api_error::ApiError;
use crate::query_registry::RegisteredQuery;
use crate::request::Parameters;
use crate::response::{self, MIN_COMPRESSED_BYTES, ResponseBody};

/// Longer documents are not indented: that takes ten times their memory.
const MAX_PRETTY: Share = Share::one_in(256).at_most(16 << 20);

const DEFAULT_CHUNK_ROWS: usize = 10_000;

/// Receives the result of each statement in turn, and returns whether to continue.
pub type ResultSink<'t> = dyn FnMut(Result<QueryResult, QueryError>) -> bool + 't;

/// The output options of a request.
#[derive(Clone, Debug)]
pub struct OutputOptions {
    /// How times are written.
    epoch: Epoch,
    /// Rows per document, if the response is chunked.
    pub chunk_rows: Option<usize>,
    pretty: bool,
    accepts_gzip: bool,
}

impl OutputOptions {
    /// Reads the parameters `chunked`, `chunk_size`, `epoch` and `pretty`.
    pub fn new(parameters: &Parameters, accepts_gzip: bool) -> Result<Self, ApiError> {
        let chunk_rows = chunk_size(parameters)?;
        let epoch = parameters.get("epoch").unwrap_or_default();
        Ok(Self {
            epoch: epoch.parse::<Epoch>().map_err(ApiError::bad_request)?,
            chunk_rows: parameters.is_on("chunked").then_some(chunk_rows),
            pretty: parameters.is_on("pretty"),
            accepts_gzip,
        })
    }

    /// All results in one document, or status 503 if a statement needs a group that is unavailable.
    pub fn whole(&self, execute: impl FnOnce(&mut ResultSink<'_>)) -> Result<Response, ApiError> {
        let mut results = Vec::new();
        execute(&mut |result| {
            results.push(result);
            true
        });
        for result in &results {
            if let Err(QueryError::Read(error) | QueryError::Write(error)) = result
                && let Some(unavailable) = ApiError::unavailable(&**error)
            {
                return Err(unavailable);
            }
        }

        let mut text = self.finish_document(json(&results, self.epoch));
        let is_gzip = self.accepts_gzip && text.len() > MIN_COMPRESSED_BYTES;
        if is_gzip {
            let mut compressor = compressor();
            compressor.write_all(&text).map_err(ApiError::internal)?;
            text = compressor.finish().map_err(ApiError::internal)?;
        }
        Ok(response::encoded_json(ResponseBody::whole(text), is_gzip))
    }

    /// A streamed response, whose documents are written by [`DocumentSender::send`].
    pub fn stream(&self, chunk_rows: usize, query: RegisteredQuery) -> (Response, DocumentSender) {
        let (sender, body) = channel(4);
        let response = response::encoded_json(
            ResponseBody::Chunks { chunks: body, _query: Some(query) },
            self.accepts_gzip,
        );
        (response, DocumentSender { output: self.clone(), chunk_rows, sender })
    }

    /// The final bytes of a document, with a line feed.
    fn finish_document(&self, mut json: Vec<u8>) -> Vec<u8> {
        if self.pretty && json.len() <= MAX_PRETTY.bytes() {
            let indented = serde_json::from_slice::<serde_json::Value>(&json)
                .and_then(|value| serde_json::to_vec_pretty(&value));
            json = indented.unwrap_or(json);
        }
        json.push(b'\n');
        json
    }
}

fn chunk_size(parameters: &Parameters) -> Result<usize, ApiError> {
    let Some(size) = parameters.get("chunk_size") else { return Ok(DEFAULT_CHUNK_ROWS) };
    match size.parse() {
        Ok(rows @ 1..) => Ok(rows),
        _ => Err(ApiError::new(400, format!("chunk_size is {size:?}: write 1 or more rows"))),
    }
}

fn compressor() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), Compression::fast())
}

/// The sending side of a chunked response.
#[derive(Debug)]
pub struct DocumentSender {
    output: OutputOptions,
    /// Rows per document.
    chunk_rows: usize,
    sender: Sender<std::io::Result<Bytes>>,
}

impl DocumentSender {
    /// Sends each document as it is written. Stops early if the client disconnects.
    pub fn send(self, execute: impl FnOnce(&mut ResultSink<'_>)) {
        let Self { output, chunk_rows, sender } = self;
        let mut compressor = output.accepts_gzip.then(compressor);
        let mut statement_id = 0;
        execute(&mut |result| {
            let documents = chunks(statement_id, &result, output.epoch, chunk_rows);
            statement_id += 1;
            for document in documents {
                let mut text = output.finish_document(document);
                if let Some(compressor) = &mut compressor {
                    // Writing to memory does not fail.
                    let _ = compressor.write_all(&text).and_then(|()| compressor.flush());
                    text = std::mem::take(compressor.get_mut());
                }
                if sender.blocking_send(Ok(text.into())).is_err() {
                    return false;
                }
            }
            true
        });

        if let Some(Ok(end)) = compressor.map(GzEncoder::finish) {
            let _ = sender.blocking_send(Ok(end.into()));
        }
    }
}
