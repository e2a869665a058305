//! Answers as JSON: in one document or in many, tidy, and packed.

use std::io::Write;

use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tidewire_influxql::QueryError;
use tidewire_influxql::answer::{Answer, Epoch, chunks, json};
use tokio::sync::mpsc::{Sender, channel};

use crate::asked::Patience;
use crate::reply::{self, Body, Problem};
use crate::request::Parameters;

/// Shorter answers are not packed: they fit into one packet anyway.
const SHORT: usize = 1400;

/// Longer documents are not indented: that takes ten times their memory.
const MAX_PRETTY_BYTES: usize = 16 << 20;

/// Rows of a document, if the request does not say.
const CHUNK: usize = 10_000;

/// Takes the answers to statements one after the other, and says whether it wants more.
pub type Take<'t> = dyn FnMut(Result<Answer, QueryError>) -> bool + 't;

/// How the answers to a request are written.
#[derive(Clone, Debug)]
pub struct Output {
    epoch: Epoch,
    /// Rows of each document, if there are to be many.
    pub chunk: Option<usize>,
    pretty: bool,
    packed: bool,
}

impl Output {
    /// As the parameters say; `packed` if the client can unpack gzip.
    pub fn new(parameters: &Parameters, packed: bool) -> Result<Self, Problem> {
        let wrong = |text: String| Problem::new(400, text);
        let size = parameters.get("chunk_size").map(|size| {
            let rows = size.parse().ok().filter(|rows| *rows > 0);
            rows.ok_or_else(|| wrong(format!("chunk_size is {size:?}: write 1 or more rows")))
        });
        let size = size.transpose()?.unwrap_or(CHUNK);
        let epoch = parameters.get("epoch").unwrap_or_default().parse();
        Ok(Self {
            epoch: epoch.map_err(|error: QueryError| wrong(error.to_string()))?,
            chunk: parameters.is_on("chunked").then_some(size),
            pretty: parameters.is_on("pretty"),
            packed,
        })
    }

    /// All answers in one document.
    pub fn whole(&self, ask: impl FnOnce(&mut Take<'_>)) -> Result<Response, Problem> {
        let mut answers = Vec::new();
        ask(&mut |answer| {
            answers.push(answer);
            true
        });
        let mut text = self.text(json(&answers, self.epoch));
        let packed = self.packed && text.len() > SHORT;
        if packed {
            let mut packer = packer();
            let done = packer.write_all(&text).and_then(|()| packer.finish());
            text = done.map_err(|error| Problem::new(500, error.to_string()))?;
        }
        Ok(reply::json(Body::Whole(Some(text.into())), packed))
    }

    /// A reply whose documents go out while others are being written by [`Documents::send`].
    pub fn stream(&self, most: usize, query: Patience) -> (Response, Documents) {
        let (pieces, body) = channel(4);
        let reply = reply::json(Body::Pieces { pieces: body, _query: Some(query) }, self.packed);
        (reply, Documents { output: self.clone(), most, pieces })
    }

    /// A document as it goes out, with a line feed.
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

fn packer() -> GzEncoder<Vec<u8>> {
    GzEncoder::new(Vec::new(), Compression::fast())
}

/// Where documents go.
#[derive(Debug)]
pub struct Documents {
    output: Output,
    /// Rows of each.
    most: usize,
    pieces: Sender<std::io::Result<Bytes>>,
}

impl Documents {
    /// Sends each document when it is written. It ends early if nobody listens any more.
    pub fn send(self, ask: impl FnOnce(&mut Take<'_>)) {
        let Self { output, most, pieces } = self;
        let mut packer = output.packed.then(packer);
        let mut number = 0;
        ask(&mut |answer| {
            let mut documents = chunks(number, &answer, output.epoch, most);
            number += 1;
            documents.all(|document| {
                let mut text = output.text(document);
                if let Some(packer) = &mut packer {
                    // Writing to memory does not fail.
                    let _ = packer.write_all(&text).and_then(|()| packer.flush());
                    text = std::mem::take(packer.get_mut());
                }
                pieces.blocking_send(Ok(text.into())).is_ok()
            })
        });
        if let Some(Ok(end)) = packer.map(GzEncoder::finish) {
            let _ = pieces.blocking_send(Ok(end.into()));
        }
    }
}
