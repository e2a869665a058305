//! Takes the CSV of a Flux query from the blocking thread that produces it.
//!
//! The result is buffered at first, so that an error can still get its own status. Once it is
//! large, the writer signals the handler to begin the response, and streams everything in chunks.

use std::io::{self, Write};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::sync::{mpsc, oneshot};

use crate::response::{MAX_BUFFERED_BYTES, MIN_COMPRESSED_BYTES};

pub struct ResultWriter {
    /// The bytes that were written since the last chunk.
    pending: Vec<u8>,
    /// This is used up when streaming begins.
    streaming_signal: Option<oneshot::Sender<()>>,
    chunks: mpsc::Sender<io::Result<Bytes>>,
    /// All chunks are parts of one gzip stream.
    compressor: Option<GzEncoder<Vec<u8>>>,
    uses_gzip: bool,
}

impl ResultWriter {
    pub fn new(
        streaming_signal: oneshot::Sender<()>,
        chunks: mpsc::Sender<io::Result<Bytes>>,
        accepts_gzip: bool,
    ) -> Self {
        Self {
            pending: Vec::new(),
            streaming_signal: Some(streaming_signal),
            chunks,
            compressor: None,
            uses_gzip: accepts_gzip,
        }
    }

    fn is_streaming(&self) -> bool {
        self.streaming_signal.is_none()
    }

    /// Takes the bytes written since the last chunk, compressed if requested.
    fn take_chunk(&mut self, is_last: bool) -> io::Result<Vec<u8>> {
        let bytes = std::mem::take(&mut self.pending);
        if !self.uses_gzip {
            return Ok(bytes);
        }
        let new_compressor = || GzEncoder::new(Vec::new(), Compression::fast());
        let mut compressor = self.compressor.take().unwrap_or_else(new_compressor);
        compressor.write_all(&bytes)?;
        if is_last {
            return compressor.finish();
        }
        compressor.flush()?;
        let chunk = std::mem::take(compressor.get_mut());
        self.compressor = Some(compressor);
        Ok(chunk)
    }

    fn send(&self, chunk: Vec<u8>) -> io::Result<()> {
        let disconnected = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        self.chunks.blocking_send(Ok(chunk.into())).map_err(disconnected)
    }

    /// Returns the whole of a small result. Of a streamed one, it sends the last chunk and returns
    /// no bytes.
    pub fn end(mut self) -> io::Result<Vec<u8>> {
        if self.is_streaming() {
            let last_chunk = self.take_chunk(true)?;
            self.send(last_chunk)?;
            return Ok(Vec::new());
        }
        if self.pending.len() <= MIN_COMPRESSED_BYTES {
            return Ok(self.pending);
        }
        self.take_chunk(true)
    }
}

impl Write for ResultWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        if self.is_streaming() || self.pending.len() >= MAX_BUFFERED_BYTES {
            if let Some(signal) = self.streaming_signal.take() {
                let _ = signal.send(());
            }
            let chunk = self.take_chunk(false)?;
            self.send(chunk)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
