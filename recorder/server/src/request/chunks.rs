//! Receives the raw bytes of a request body, and keeps them in the chunks in which they arrive.
//!
//! A body is either received whole before it is parsed, or *streamed*: then a task passes each
//! chunk through a short queue to the blocking thread that parses it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, BufRead, Read};
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes};
use hyper::body::Body as _;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{Instant, timeout, timeout_at};

use crate::admission::Reservation;
use crate::api_error::ApiError;

/// How long the next bytes of a body may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A stream gets longer, since its sender may be idle for a while.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Chunks of a streaming write that wait to be parsed.
const QUEUE_CHUNKS: usize = 8;

/// How long the rest of an oversized body is drained. Many clients read the response only after
/// sending it all.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Smaller chunks are concatenated, so that their handles take no more memory than their bytes.
const MIN_CHUNK_BYTES: usize = 1024;

/// The next chunk of a body, or `None` at its end.
type NextChunk = Result<Option<Bytes>, ApiError>;

/// The chunks of a body. A decompressor reads them through [`BufRead`], without a copy.
#[derive(Debug, Default)]
pub struct BodyChunks {
    received: VecDeque<Bytes>,
    /// The further chunks of a stream that has not ended.
    incoming: Option<Receiver<NextChunk>>,
    /// The error that has ended a stream. To a reader, it looks like the end of the body.
    error: Option<ApiError>,
}

impl BodyChunks {
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self { received: [bytes].into(), ..Self::default() }
    }

    /// Receives a whole body of at most `limit` bytes, and reserves memory as it arrives.
    pub async fn receive(
        body: &mut Body,
        limit: usize,
        reservation: &mut Reservation,
    ) -> Result<Self, ApiError> {
        let mut chunks = Self::default();
        let mut small_chunks = Vec::new();
        let mut length = 0;
        while let Some(chunk) = next_with_timeout(body, READ_TIMEOUT).await? {
            length += chunk.len();
            let admitted = if length > limit {
                Err(ApiError::too_large(limit))
            } else {
                reservation.grow(chunk.len())
            };
            if let Err(error) = admitted {
                // Draining may take long, so the bytes are freed first.
                drop(chunks);
                drop(small_chunks);
                discard_rest(body).await;
                return Err(error);
            }

            if chunk.len() < MIN_CHUNK_BYTES {
                small_chunks.extend_from_slice(&chunk);
            } else {
                chunks.push_joined(&mut small_chunks);
                chunks.received.push_back(chunk);
            }
        }
        chunks.push_joined(&mut small_chunks);
        Ok(chunks)
    }

    fn push_joined(&mut self, small_chunks: &mut Vec<u8>) {
        if !small_chunks.is_empty() {
            self.received.push_back(std::mem::take(small_chunks).into());
        }
    }

    /// Streams a body. If `aborted` returns first, the stream ends with that error.
    pub fn stream(body: Body, aborted: impl Future<Output = ApiError> + Send + 'static) -> Self {
        let (sender, incoming) = channel(QUEUE_CHUNKS);
        tokio::spawn(forward_chunks(body, aborted, sender));
        Self { incoming: Some(incoming), ..Self::default() }
    }

    /// Takes a received body that is a single chunk.
    pub fn take_only_chunk(&mut self) -> Option<Bytes> {
        if self.received.len() == 1 { self.received.pop_front() } else { None }
    }

    /// The next chunk that is not empty. For a stream, this blocks.
    pub fn next(&mut self) -> Option<Bytes> {
        loop {
            let chunk = match self.received.pop_front() {
                Some(chunk) => chunk,
                None => self.wait_for_chunk()?,
            };
            if !chunk.is_empty() {
                return Some(chunk);
            }
        }
    }

    fn wait_for_chunk(&mut self) -> Option<Bytes> {
        match self.incoming.as_mut()?.blocking_recv() {
            Some(Ok(Some(chunk))) => return Some(chunk),
            Some(Err(error)) => self.error = Some(error),
            Some(Ok(None)) | None => {}
        }
        self.incoming = None;
        None
    }

    /// Fails if an error has cut the body short. Call it after the last chunk.
    pub fn check_complete(&mut self) -> Result<(), ApiError> {
        match self.error.take() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }
}

impl Read for BodyChunks {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for BodyChunks {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.received.front().is_none_or(Bytes::is_empty)
            && let Some(next) = self.next()
        {
            self.received.push_front(next);
        }
        Ok(self.received.front().map_or(&[], |chunk| &chunk[..]))
    }

    fn consume(&mut self, used: usize) {
        if let Some(chunk) = self.received.front_mut() {
            chunk.advance(used);
        }
    }
}

async fn forward_chunks(
    mut body: Body,
    aborted: impl Future<Output = ApiError>,
    sender: Sender<NextChunk>,
) {
    let mut aborted = std::pin::pin!(aborted);
    loop {
        let next = tokio::select! {
            biased;
            error = &mut aborted => Err(error),
            () = sender.closed() => return,
            next = next_with_timeout(&mut body, STREAM_IDLE_TIMEOUT) => next,
        };
        let is_last = !matches!(next, Ok(Some(_)));
        if sender.send(next).await.is_err() || is_last {
            return;
        }
    }
}

async fn next_data(body: &mut Body) -> Result<Option<Bytes>, axum::Error> {
    while let Some(frame) = poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await {
        // Trailers are ignored.
        if let Ok(data) = frame?.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

async fn next_with_timeout(body: &mut Body, max_wait: Duration) -> NextChunk {
    match timeout(max_wait, next_data(body)).await {
        Ok(Ok(chunk)) => Ok(chunk),
        Ok(Err(error)) => Err(ApiError::new(400, format!("the body ended early: {error}"))),
        Err(_) => Err(ApiError::new(408, "the rest of the body did not arrive")),
    }
}

/// Drains a body that is refused, for at most [`DRAIN_TIMEOUT`].
pub async fn discard_rest(body: &mut Body) {
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    while let Ok(Ok(Some(_))) = timeout_at(deadline, next_data(body)).await {}
}
