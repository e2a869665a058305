//! Writes InfluxQL results as JSON: whole or chunked, optionally indented and compressed.

use std::io::Write;

use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tidewire_influxql::QueryError;
use tidewire_influxql::result::{Epoch, QueryResult, chunks, json};
use tokio::sync::mpsc::{Sender, channel};

use crate::query_registry::CancelOnDrop;
use crate::request::Parameters;
use crate::response::{self, ApiError, Body, MIN_COMPRESSED_BYTES};

/// Longer documents are not indented: that takes ten times their memory.
const MAX_PRETTY_BYTES: usize = 16 << 20;

const DEFAULT_CHUNK_ROWS: usize = 10_000;

/// Receives the result of each statement in turn, and returns whether to continue.
pub type ResultSink<'t> = dyn FnMut(Result<QueryResult, QueryError>) -> bool + 't;

/// The output options of a request.
#[derive(Clone, Debug)]
pub struct Output {
    epoch: Epoch,
    /// Rows per document, if the response is chunked.
    pub chunk: Option<usize>,
    pretty: bool,
    compressed: bool,
}

impl Output {
    /// From the parameters; `compressed` if the client accepts gzip.
    pub fn new(parameters: &Parameters, compressed: bool) -> Result<Self, ApiError> {
        let invalid = |text: String| ApiError::new(400, text);
        let size = parameters.get("chunk_size").map(|size| {
            let rows = size.parse().ok().filter(|rows| *rows > 0);
            rows.ok_or_else(|| invalid(format!("chunk_size is {size:?}: write 1 or more rows")))
        });
        let size = size.transpose()?.unwrap_or(DEFAULT_CHUNK_ROWS);
        let epoch = parameters.get("epoch").unwrap_or_default().parse();
        Ok(Self {
            epoch: epoch.map_err(|error: QueryError| invalid(error.to_string()))?,
            chunk: parameters.is_on("chunked").then_some(size),
            pretty: parameters.is_on("pretty"),
            compressed,
        })
    }

    /// All results in one document, or status 503 if a statement needs a group that is unavailable.
    pub fn whole(&self, execute: impl FnOnce(&mut ResultSink<'_>)) -> Result<Response, ApiError> {
        let mut results = Vec::new();
        execute(&mut |result| {
            results.push(result);
            true
        });
        let unavailable = |result: &Result<_, _>| match result {
            Err(QueryError::Read(error) | QueryError::Write(error)) => {
                ApiError::unavailable(&**error)
            }
            _ => None,
        };
        if let Some(problem) = results.iter().find_map(unavailable) {
            return Err(problem);
        }
        let mut text = self.text(json(&results, self.epoch));
        let compressed = self.compressed && text.len() > MIN_COMPRESSED_BYTES;
        if compressed {
            let mut compressor = compressor();
            let done = compressor.write_all(&text).and_then(|()| compressor.finish());
            text = done.map_err(|error| ApiError::new(500, error.to_string()))?;
        }
        Ok(response::json(Body::Whole(Some(text.into())), compressed))
    }

    /// A streamed response, whose documents are written by [`Documents::send`].
    pub fn stream(&self, limit: usize, query: CancelOnDrop) -> (Response, Documents) {
        let (sender, body) = channel(4);
        let reply =
            response::json(Body::Chunks { chunks: body, _query: Some(query) }, self.compressed);
        (reply, Documents { output: self.clone(), limit, sender })
    }

    /// The final bytes of a document, with a line feed.
    fn text(&self, mut json: Vec<u8>) -> Vec<u8> {
        if self.pretty && json.len() <= MAX_PRETTY_BYTES {
            let tidy = serde_json::from_slice::<serde_json::Value>(&json)
                .and_then(|value| serde_json::to_vec_pretty(&value));
            json = tidy.unwrap_or(json);
        }
        json.push(b'\n');
        json
    }
}

fn compressor() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), Compression::fast())
}

/// The sending side of a chunked response.
#[derive(Debug)]
pub struct Documents {
    output: Output,
    /// Rows per document.
    limit: usize,
    sender: Sender<std::io::Result<Bytes>>,
}

impl Documents {
    /// Sends each document as it is written. Stops early if the client disconnects.
    pub fn send(self, execute: impl FnOnce(&mut ResultSink<'_>)) {
        let Self { output, limit, sender } = self;
        let mut compressor = output.compressed.then(compressor);
        let mut number = 0;
        execute(&mut |result| {
            let mut documents = chunks(number, &result, output.epoch, limit);
            number += 1;
            documents.all(|document| {
                let mut text = output.text(document);
                if let Some(compressor) = &mut compressor {
                    // Writing to memory does not fail.
                    let _ = compressor.write_all(&text).and_then(|()| compressor.flush());
                    text = std::mem::take(compressor.get_mut());
                }
                sender.blocking_send(Ok(text.into())).is_ok()
            })
        });
        if let Some(Ok(end)) = compressor.map(GzEncoder::finish) {
            let _ = sender.blocking_send(Ok(end.into()));
        }
    }
}
