//! Request bodies: received in chunks, decompressed, and parsed without being concatenated.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, BufRead, Read};
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use bytes::{Buf, Bytes};
use flate2::bufread::MultiGzDecoder;
use hyper::HeaderMap;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, EXPECT};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::{Instant, timeout, timeout_at};

use crate::admission::Reservation;
use crate::response::ApiError;

/// How long the next bytes of a body may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The same for a streaming write, whose sender may be idle for a while.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Chunks of a streaming write that wait to be parsed.
const QUEUE_CHUNKS: usize = 8;

/// Base-2 logarithm of the largest zstd window (RFC 9659).
const ZSTD_MAX_WINDOW_LOG: u32 = 23;

/// How long the rest of an oversized body is drained. Many clients read the response only after sending it all.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Smaller chunks are concatenated, so that their handles take no more memory than their bytes.
const MIN_CHUNK_BYTES: usize = 1024;

/// Bytes decompressed at once: few enough to stay in the CPU cache.
const DECOMPRESS_BYTES: usize = 256 << 10;

/// A body, in the chunks in which it arrives.
#[derive(Debug)]
pub struct RequestBody {
    chunks: Chunks,
    compressed: Compression,
    /// The maximum decompressed size; for a stream, the maximum size of one point.
    limit: usize,
    is_stream: bool,
    reservation: Reservation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Compression {
    No,
    Gzip,
    Zstd,
    /// One block without framing, as Prometheus sends it.
    Snappy,
}

impl RequestBody {
    /// Receives a body of at most `limit` bytes.
    pub async fn read(
        request: Request,
        limit: usize,
        mut reservation: Reservation,
    ) -> Result<Self, ApiError> {
        let (head, mut body) = request.into_parts();
        let compressed = Compression::of(&head.headers)?;
        if body.size_hint().lower() > limit as u64 {
            if !head.headers.contains_key(EXPECT) {
                discard_rest(&mut body).await;
            }
            return Err(ApiError::too_large(limit));
        }
        let (mut chunks, mut small, mut len) = (VecDeque::new(), Vec::new(), 0);
        let join = |small: &mut Vec<u8>, chunks: &mut VecDeque<Bytes>| {
            if !small.is_empty() {
                chunks.push_back(std::mem::take(small).into());
            }
        };
        loop {
            let Some(chunk) = next_with_timeout(&mut body, READ_TIMEOUT).await? else {
                join(&mut small, &mut chunks);
                let chunks = Chunks { here: chunks, incoming: None, problem: None };
                return Ok(Self { chunks, compressed, limit, is_stream: false, reservation });
            };
            len += chunk.len();
            let refused = match len > limit {
                true => Err(ApiError::too_large(limit)),
                false => reservation.grow(chunk.len()),
            };
            if let Err(problem) = refused {
                drop((chunks, small));
                discard_rest(&mut body).await;
                return Err(problem);
            }
            if chunk.len() < MIN_CHUNK_BYTES {
                small.extend_from_slice(&chunk);
            } else {
                join(&mut small, &mut chunks);
                chunks.push_back(chunk);
            }
        }
    }

    /// An unbounded body, parsed while it arrives, with backpressure on the sender. It is aborted when `ended` returns.
    pub fn stream(
        request: Request,
        limit: usize,
        reservation: Reservation,
        ended: impl Future<Output = ApiError> + Send + 'static,
    ) -> Result<Self, ApiError> {
        let (head, mut body) = request.into_parts();
        let compressed = Compression::of(&head.headers)?;
        let (sender, incoming) = channel(QUEUE_CHUNKS);
        tokio::spawn(async move {
            let mut ended = std::pin::pin!(ended);
            loop {
                let next = tokio::select! {
                    biased;
                    problem = &mut ended => Err(problem),
                    () = sender.closed() => return,
                    next = next_with_timeout(&mut body, STREAM_IDLE_TIMEOUT) => next,
                };
                let last = !matches!(next, Ok(Some(_)));
                if sender.send(next.transpose()).await.is_err() || last {
                    return;
                }
            }
        });
        let chunks = Chunks { here: VecDeque::new(), incoming: Some(incoming), problem: None };
        Ok(Self { chunks, compressed, limit, is_stream: true, reservation })
    }

    /// A body that is already in memory.
    pub fn of(bytes: Bytes, reservation: Reservation) -> Self {
        let chunks = Chunks { here: [bytes].into(), incoming: None, problem: None };
        Self {
            chunks,
            compressed: Compression::No,
            limit: usize::MAX,
            is_stream: false,
            reservation,
        }
    }

    /// The whole body, decompressed.
    pub fn whole(mut self) -> Result<Bytes, ApiError> {
        if self.chunks.here.len() == 1 && self.compressed == Compression::No {
            return Ok(self.chunks.here.pop_front().unwrap_or_default());
        }
        let mut whole = Vec::new();
        self.for_each_chunk(|chunk, _| {
            whole.extend_from_slice(chunk);
            Ok(chunk.len())
        })?;
        Ok(whole.into())
    }

    /// Passes the decompressed body to `take` chunk by chunk, and flags the last one. `take` returns how many bytes it
    /// has consumed; the remainder is passed again with the bytes that follow.
    pub fn for_each_chunk(
        mut self,
        mut take: impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        let mut rest = Remainder::default();
        if self.compressed == Compression::Snappy {
            let bytes = self.snappy()?;
            rest.next(&bytes, &mut take)?;
            return rest.last(&mut take);
        }
        let Self { limit, is_stream, .. } = self;
        // Of a stream, only the incomplete point stays in memory.
        let mut hold = |rest: &Remainder| match rest.bytes.len() {
            _ if !is_stream => Ok(()),
            bytes if bytes <= limit => self.reservation.resize(bytes),
            _ => Err(ApiError::new(
                413,
                format!(
                    "a point of a stream may have at most {limit} bytes: does each line end with a line feed?"
                ),
            )),
        };
        // Some clients declare compression even for an empty body.
        let empty = self.chunks.fill_buf().map_or(true, <[u8]>::is_empty);
        let mut unpacked: Box<dyn Read + '_> = match self.compressed {
            Compression::Gzip if !empty => Box::new(MultiGzDecoder::new(&mut self.chunks)),
            Compression::Zstd if !empty => {
                let mut unpacked = zstd::stream::read::Decoder::with_buffer(&mut self.chunks)
                    .map_err(|error| ApiError::new(500, error.to_string()))?;
                let _ = unpacked.window_log_max(ZSTD_MAX_WINDOW_LOG);
                Box::new(unpacked)
            }
            _ => {
                while let Some(chunk) = self.chunks.next() {
                    rest.next(&chunk, &mut take).and_then(|()| hold(&rest))?;
                }
                self.chunks.problem.map_or(Ok(()), Err)?;
                return rest.last(&mut take);
            }
        };
        let (mut chunk, mut len) = (vec![0; DECOMPRESS_BYTES], 0);
        let invalid = loop {
            match unpacked.read(&mut chunk) {
                Ok(0) => break None,
                Ok(read) => {
                    len += read;
                    if len > limit && !is_stream {
                        return Err(ApiError::too_large(limit));
                    }
                    rest.next(&chunk[..read], &mut take).and_then(|()| hold(&rest))?;
                }
                Err(error) => break Some(error),
            }
        };
        drop(unpacked);
        if let Some(problem) = self.chunks.problem {
            return Err(problem);
        }
        match invalid {
            None => rest.last(&mut take),
            Some(error) => {
                let name = if self.compressed == Compression::Gzip { "gzip" } else { "zstd" };
                let text =
                    format!("the body is declared as {name}, but cannot be decompressed: {error}");
                Err(ApiError::new(400, text))
            }
        }
    }
}

impl RequestBody {
    fn snappy(&mut self) -> Result<Vec<u8>, ApiError> {
        let mut compressed = Vec::new();
        while let Some(chunk) = self.chunks.next() {
            compressed.extend_from_slice(&chunk);
            if compressed.len() > self.limit {
                return Err(ApiError::too_large(self.limit));
            }
            if self.is_stream {
                self.reservation.resize(compressed.len())?;
            }
        }
        let invalid = |error: snap::Error| {
            ApiError::new(400, format!("the body is not compressed with snappy: {error}"))
        };
        if snap::raw::decompress_len(&compressed).map_err(invalid)? > self.limit {
            return Err(ApiError::too_large(self.limit));
        }
        snap::raw::Decoder::new().decompress_vec(&compressed).map_err(invalid)
    }
}

/// The bytes that `take` has not consumed yet.
#[derive(Default)]
struct Remainder {
    bytes: Vec<u8>,
    /// Parsing is not retried before this length is reached.
    retry_at_len: usize,
}

impl Remainder {
    fn next(
        &mut self,
        mut chunk: &[u8],
        take: &mut impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        if !self.bytes.is_empty() {
            // Usually the remainder is the start of a line: complete it.
            let end = memchr::memchr(b'\n', chunk).map_or(chunk.len(), |end| end + 1);
            self.bytes.extend_from_slice(&chunk[..end]);
            chunk = &chunk[end..];
            if self.bytes.len() >= self.retry_at_len && self.bytes.ends_with(b"\n") {
                let used = take(&self.bytes, false)?;
                self.bytes.drain(..used);
                // A point that spans many lines is retried when its length has doubled.
                self.retry_at_len = 2 * self.bytes.len();
            }
            if !self.bytes.is_empty() {
                self.bytes.extend_from_slice(chunk);
                return Ok(());
            }
        }
        let used = take(chunk, false)?;
        self.bytes.shrink_to(DECOMPRESS_BYTES);
        self.bytes.extend_from_slice(&chunk[used..]);
        self.retry_at_len = 0;
        Ok(())
    }

    fn last(
        self,
        take: &mut impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        take(&self.bytes, true).map(drop)
    }
}

async fn next(body: &mut Body) -> Result<Option<Bytes>, axum::Error> {
    loop {
        match poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await {
            None => return Ok(None),
            Some(Err(error)) => return Err(error),
            Some(Ok(frame)) => {
                // Trailers are ignored.
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}

async fn next_with_timeout(body: &mut Body, cancel: Duration) -> Result<Option<Bytes>, ApiError> {
    match timeout(cancel, next(body)).await {
        Ok(Ok(chunk)) => Ok(chunk),
        Ok(Err(error)) => Err(ApiError::new(400, format!("the body ended early: {error}"))),
        Err(_) => Err(ApiError::new(408, "the rest of the body did not arrive")),
    }
}

async fn discard_rest(body: &mut Body) {
    let until = Instant::now() + DRAIN_TIMEOUT;
    while let Ok(Ok(Some(_))) = timeout_at(until, next(body)).await {}
}

impl Compression {
    fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        match headers.get(CONTENT_ENCODING).map(|value| value.as_bytes()) {
            None | Some(b"" | b"identity") => Ok(Self::No),
            Some(b"gzip" | b"x-gzip") => Ok(Self::Gzip),
            Some(b"zstd") => Ok(Self::Zstd),
            Some(b"snappy") => Ok(Self::Snappy),
            Some(_) => Err(ApiError::new(
                415,
                "the body has an unknown Content-Encoding: send it plain, or as gzip, zstd or snappy",
            )),
        }
    }
}

/// Reads chunks as one stream, without a copy.
#[derive(Debug)]
struct Chunks {
    here: VecDeque<Bytes>,
    /// The source of further chunks.
    incoming: Option<Receiver<Option<Result<Bytes, ApiError>>>>,
    /// The error that ended the body.
    problem: Option<ApiError>,
}

impl Chunks {
    /// The next non-empty chunk.
    fn next(&mut self) -> Option<Bytes> {
        loop {
            match self.here.pop_front() {
                Some(chunk) if chunk.is_empty() => {}
                Some(chunk) => return Some(chunk),
                None => match self.incoming.as_mut()?.blocking_recv() {
                    Some(Some(Ok(chunk))) => self.here.push_back(chunk),
                    other => {
                        self.incoming = None;
                        self.problem = other.flatten().and_then(Result::err);
                        return None;
                    }
                },
            }
        }
    }
}

impl Read for Chunks {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for Chunks {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.here.front().is_none_or(Bytes::is_empty)
            && let Some(next) = self.next()
        {
            self.here.push_front(next);
        }
        Ok(self.here.front().map_or(&[], |chunk| &chunk[..]))
    }

    fn consume(&mut self, used: usize) {
        if let Some(chunk) = self.here.front_mut() {
            chunk.advance(used);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits a text at every position. The consumer takes whole sentences, which end with a full stop and a line feed.
    #[test]
    fn what_is_not_used_comes_again() {
        let text = b"one.\ntwo\nlines.\nx.\nand\nmany\nmore\nlines.\nlast";
        for size in 1..text.len() {
            let (mut rest, mut seen) = (Remainder::default(), Vec::new());
            let mut take = |bytes: &[u8], last: bool| {
                let end = bytes.windows(2).rposition(|pair| pair == b".\n").map_or(0, |at| at + 2);
                let used = if last { bytes.len() } else { end };
                seen.extend_from_slice(&bytes[..used]);
                Ok(used)
            };
            for chunk in text.chunks(size) {
                rest.next(chunk, &mut take).unwrap();
            }
            rest.last(&mut take).unwrap();
            assert_eq!(seen, text, "pieces of {size}");
        }
    }
}
