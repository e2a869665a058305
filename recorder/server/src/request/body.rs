//! A request body: decompresses it within its size limit, and hands it to a parser chunk by chunk,
//! without concatenating it.
//!
//! An ordinary body is received whole first. A *stream* may have any length, and is parsed while it
//! arrives, on a thread that may block.

use std::io::{BufRead, Read};

use axum::extract::Request;
use bytes::Bytes;
use flate2::bufread::MultiGzDecoder;
use hyper::HeaderMap;
use hyper::body::Body as _;
use hyper::header::{CONTENT_ENCODING, EXPECT};
use serde::de::DeserializeOwned;

use super::chunks::{BodyChunks, discard_rest};
use super::remainder::Remainder;
use crate::admission::Reservation;
use crate::api_error::ApiError;

/// Base-2 logarithm of the largest zstd window (RFC 9659).
const ZSTD_MAX_WINDOW_LOG: u32 = 23;

/// Bytes decompressed at once: few enough to stay in the CPU cache.
const DECOMPRESS_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub struct RequestBody {
    chunks: BodyChunks,
    encoding: ContentEncoding,
    budget: BodyBudget,
}

/// How much memory a body may take, and how much it has reserved.
#[derive(Debug)]
struct BodyBudget {
    /// The maximum decompressed size; for a stream, the maximum size of one point.
    limit: usize,
    is_stream: bool,
    reservation: Reservation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ContentEncoding {
    Identity,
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
        let encoding = ContentEncoding::from_headers(&head.headers)?;
        if body.size_hint().lower() > limit as u64 {
            // With `Expect: 100-continue`, the client has not begun to send the body.
            if !head.headers.contains_key(EXPECT) {
                discard_rest(&mut body).await;
            }
            return Err(ApiError::too_large(limit));
        }

        let chunks = BodyChunks::receive(&mut body, limit, &mut reservation).await?;
        Ok(Self { chunks, encoding, budget: BodyBudget { limit, is_stream: false, reservation } })
    }

    /// Begins a stream, with backpressure on the sender. It fails when `aborted` returns.
    pub fn stream(
        request: Request,
        limit: usize,
        reservation: Reservation,
        aborted: impl Future<Output = ApiError> + Send + 'static,
    ) -> Result<Self, ApiError> {
        let encoding = ContentEncoding::from_headers(request.headers())?;
        let chunks = BodyChunks::stream(request.into_body(), aborted);
        Ok(Self { chunks, encoding, budget: BodyBudget { limit, is_stream: true, reservation } })
    }

    /// A body that is already in memory, and is not compressed.
    pub fn from_bytes(bytes: Bytes, reservation: Reservation) -> Self {
        Self {
            chunks: BodyChunks::from_bytes(bytes),
            encoding: ContentEncoding::Identity,
            budget: BodyBudget { limit: usize::MAX, is_stream: false, reservation },
        }
    }

    /// The whole body, decompressed.
    pub fn whole(mut self) -> Result<Bytes, ApiError> {
        if self.encoding == ContentEncoding::Identity
            && let Some(chunk) = self.chunks.take_only_chunk()
        {
            return Ok(chunk);
        }
        let mut whole = Vec::new();
        self.for_each_chunk(|chunk, _| {
            whole.extend_from_slice(chunk);
            Ok(chunk.len())
        })?;
        Ok(whole.into())
    }

    /// Calls `consume(bytes, is_last)` for the decompressed body, chunk by chunk. It returns how
    /// many bytes it has used, and gets the others again with the bytes that follow.
    pub fn for_each_chunk(
        mut self,
        mut consume: impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        let mut remainder = Remainder::default();
        if self.encoding == ContentEncoding::Snappy {
            let bytes = self.decompress_snappy()?;
            remainder.feed(&bytes, &mut consume)?;
            return remainder.finish(&mut consume);
        }

        // Some clients declare compression even for an empty body.
        let is_empty = self.chunks.fill_buf().map_or(true, <[u8]>::is_empty);
        if is_empty || self.encoding == ContentEncoding::Identity {
            while let Some(chunk) = self.chunks.next() {
                remainder.feed(&chunk, &mut consume)?;
                self.budget.reserve_for(&remainder)?;
            }
            self.chunks.check_complete()?;
        } else {
            self.feed_decompressed(&mut remainder, &mut consume)?;
        }
        remainder.finish(&mut consume)
    }

    /// Decompresses gzip or zstd piece by piece.
    fn feed_decompressed(
        &mut self,
        remainder: &mut Remainder,
        consume: &mut impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        let is_gzip = self.encoding == ContentEncoding::Gzip;
        let mut decoder: Box<dyn Read + '_> = if is_gzip {
            Box::new(MultiGzDecoder::new(&mut self.chunks))
        } else {
            let mut decoder = zstd::stream::read::Decoder::with_buffer(&mut self.chunks)
                .map_err(ApiError::internal)?;
            let _ = decoder.window_log_max(ZSTD_MAX_WINDOW_LOG);
            Box::new(decoder)
        };

        let mut buffer = vec![0; DECOMPRESS_BYTES];
        let mut total_bytes = 0;
        let decoded = loop {
            let length = match decoder.read(&mut buffer) {
                Ok(0) => break Ok(()),
                Ok(length) => length,
                Err(error) => break Err(error),
            };
            total_bytes += length;
            if !self.budget.is_stream {
                self.budget.check_size(total_bytes)?;
            }
            remainder.feed(&buffer[..length], consume)?;
            self.budget.reserve_for(remainder)?;
        };
        drop(decoder);

        // A body that was cut short also fails to decompress, so the cause is reported first.
        self.chunks.check_complete()?;
        decoded.map_err(|error| {
            let name = if is_gzip { "gzip" } else { "zstd" };
            let text =
                format!("the body is declared as {name}, but cannot be decompressed: {error}");
            ApiError::new(400, text)
        })
    }

    /// A snappy block can only be decompressed whole, so here the limit also holds for a stream.
    fn decompress_snappy(&mut self) -> Result<Vec<u8>, ApiError> {
        let mut compressed = Vec::new();
        while let Some(chunk) = self.chunks.next() {
            compressed.extend_from_slice(&chunk);
            self.budget.check_size(compressed.len())?;
            if self.budget.is_stream {
                self.budget.reservation.resize(compressed.len())?;
            }
        }
        self.chunks.check_complete()?;

        let invalid = |error: snap::Error| {
            ApiError::new(400, format!("the body is not compressed with snappy: {error}"))
        };
        self.budget.check_size(snap::raw::decompress_len(&compressed).map_err(invalid)?)?;
        snap::raw::Decoder::new().decompress_vec(&compressed).map_err(invalid)
    }
}

impl BodyBudget {
    fn check_size(&self, bytes: usize) -> Result<(), ApiError> {
        if bytes > self.limit {
            return Err(ApiError::too_large(self.limit));
        }
        Ok(())
    }

    /// Accounts for the incomplete point of a stream, which is all that it keeps in memory. An
    /// ordinary body has made its reservation while it arrived.
    fn reserve_for(&mut self, remainder: &Remainder) -> Result<(), ApiError> {
        if !self.is_stream {
            return Ok(());
        }
        if remainder.pending_bytes() > self.limit {
            let text = format!(
                "a point of a stream may have at most {} bytes: \
                 does each line end with a line feed?",
                self.limit
            );
            return Err(ApiError::new(413, text));
        }
        self.reservation.resize(remainder.pending_bytes())
    }
}

impl ContentEncoding {
    fn from_headers(headers: &HeaderMap) -> Result<Self, ApiError> {
        match headers.get(CONTENT_ENCODING).map(|value| value.as_bytes()) {
            None | Some(b"" | b"identity") => Ok(Self::Identity),
            Some(b"gzip" | b"x-gzip") => Ok(Self::Gzip),
            Some(b"zstd") => Ok(Self::Zstd),
            Some(b"snappy") => Ok(Self::Snappy),
            Some(_) => Err(ApiError::new(
                415,
                "the body has an unknown Content-Encoding: send it plain, or as gzip, zstd or \
                 snappy",
            )),
        }
    }
}

/// Parses a JSON body. The error has status 400, and shows the client a valid `example`.
pub fn parse_json<T: DeserializeOwned>(body: &[u8], example: &str) -> Result<T, ApiError> {
    serde_json::from_slice(body)
        .map_err(|error| ApiError::new(400, format!("{error}; send an object such as {example}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::MemoryPool;

    #[test]
    fn an_aborted_stream_reports_the_cause_in_every_encoding() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        for encoding in ["identity", "gzip", "zstd", "snappy"] {
            let request = Request::builder().header(CONTENT_ENCODING, encoding);
            let request = request.body(axum::body::Body::empty()).unwrap();
            let reservation = MemoryPool::new(1024).reservation();
            let aborted = async { ApiError::busy("the server is shutting down") };
            let begin = async { RequestBody::stream(request, 1024, reservation, aborted) };

            let error = runtime.block_on(begin).unwrap().whole().unwrap_err();
            assert_eq!(error.status(), 503, "{encoding}");
        }
    }
}
