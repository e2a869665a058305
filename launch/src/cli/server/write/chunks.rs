//! Reads the input of `tidewire write`, also compressed, in chunks of whole lines of line protocol.
//!
//! A thread reads ahead while the command sends. A quoted string may hold line feeds, so the ends
//! of lines are found by [`Search`], which knows the quoting.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use anyhow::Context;
use tidewire_line::{Found, Search};

const READ_BYTES: usize = 256 << 10;
/// Available lines are merged into chunks up to this size.
const MAX_CHUNK_BYTES: usize = 1 << 20;
/// A longer line has an unclosed quote.
const MAX_LINE_BYTES: usize = 16 << 20;

/// The thread reads at most this many chunks ahead.
const READ_AHEAD_CHUNKS: usize = 4;

/// Chunks that a thread reads ahead.
pub struct ChunkReader {
    receiver: Receiver<anyhow::Result<Chunk>>,
    /// The chunk after the last one, if it could not be merged with it.
    held_back: Option<anyhow::Result<Chunk>>,
}

/// Whole lines of one source.
pub struct Chunk {
    /// The file's name. Two chunks are of the same input if these are the same allocation.
    pub source: Arc<str>,
    /// The number of the first line, from 1.
    pub line: u64,
    pub bytes: Vec<u8>,
}

/// A file, or standard input.
struct NamedInput {
    name: Arc<str>,
    reader: Box<dyn Read + Send>,
}

impl NamedInput {
    fn standard() -> Self {
        Self { name: "standard input".into(), reader: Box::new(std::io::stdin()) }
    }

    fn open(path: &Path) -> anyhow::Result<Self> {
        if path.as_os_str() == "-" {
            return Ok(Self::standard());
        }
        let name = path.display().to_string();
        let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
        Ok(Self { name: name.into(), reader: Box::new(file) })
    }
}

impl ChunkReader {
    /// Opens all files before anything is read; `-` or none is standard input.
    pub fn open(files: &[PathBuf]) -> anyhow::Result<Self> {
        let mut inputs =
            files.iter().map(|path| NamedInput::open(path)).collect::<anyhow::Result<Vec<_>>>()?;
        if inputs.is_empty() {
            inputs.push(NamedInput::standard());
        }

        let (sender, receiver) = sync_channel(READ_AHEAD_CHUNKS);
        std::thread::Builder::new().name("read lines".into()).spawn(move || {
            for input in inputs {
                let name = input.name.clone();
                if let Err(error) = send_lines(input, &sender) {
                    // If the error is that the receiver is gone, this is lost too.
                    let _ = sender.send(Err(error.context(format!("cannot read {name}"))));
                    return;
                }
            }
        })?;
        Ok(Self { receiver, held_back: None })
    }

    /// The next lines; waits for the first of them.
    pub fn next(&mut self) -> anyhow::Result<Option<Chunk>> {
        let first = self.held_back.take().or_else(|| self.receiver.recv().ok());
        let Some(mut chunk) = first.transpose()? else { return Ok(None) };
        while chunk.bytes.len() < MAX_CHUNK_BYTES
            && let Ok(more) = self.receiver.try_recv()
        {
            match more {
                Ok(more) if Arc::ptr_eq(&more.source, &chunk.source) => {
                    chunk.bytes.extend_from_slice(&more.bytes);
                }
                other => {
                    self.held_back = Some(other);
                    break;
                }
            }
        }
        Ok(Some(chunk))
    }
}

/// Sends whole lines until the input ends. Fails if it cannot be read, or the receiver is gone.
fn send_lines(input: NamedInput, sender: &SyncSender<anyhow::Result<Chunk>>) -> anyhow::Result<()> {
    let mut reader = tidewire_text::unpack(input.reader)?;
    let mut buffer = vec![0; READ_BYTES];
    let mut pending = Vec::new();
    let mut search = Search::default();
    let mut line = 1;
    loop {
        let length = match reader.read(&mut buffer) {
            Ok(0) => break,
            Ok(length) => length,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error.into()),
        };
        pending.extend_from_slice(&buffer[..length]);

        let bytes = take_whole_lines(&mut pending, &mut search);
        if !bytes.is_empty() {
            let line_count = count_line_feeds(&bytes);
            sender.send(Ok(Chunk { source: input.name.clone(), line, bytes }))?;
            line += line_count;
        }
    }

    // The last line gets its line feed, so that the next file begins with a line of its own.
    if !pending.is_empty() {
        pending.push(b'\n');
        sender.send(Ok(Chunk { source: input.name, line, bytes: pending }))?;
    }
    Ok(())
}

/// Removes the whole lines from the front of `pending`. `search` keeps its place in the incomplete
/// line that stays.
fn take_whole_lines(pending: &mut Vec<u8>, search: &mut Search) -> Vec<u8> {
    let mut end = 0;
    while let Found::Whole(length) = search.line(&pending[end..], MAX_LINE_BYTES, false) {
        end += length + 1;
        *search = Search::default();
    }
    // An overlong line is passed on as it is, and the server rejects it.
    if pending.len() - end > MAX_LINE_BYTES {
        end = pending.len();
        *search = Search::default();
    }
    let incomplete = pending.split_off(end);
    std::mem::replace(pending, incomplete)
}

pub fn count_line_feeds(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Splits whole lines into pieces of at most `max_bytes`, unless a single line is longer.
pub fn pieces(text: &[u8], max_bytes: usize) -> Vec<&[u8]> {
    let mut pieces = Vec::new();
    let mut start = 0;
    let mut end = 0;
    while end < text.len() {
        let length = match Search::default().line(&text[end..], MAX_LINE_BYTES, true) {
            Found::Whole(length) => (length + 1).min(text.len() - end),
            _ => text.len() - end,
        };
        if end > start && end + length - start > max_bytes {
            pieces.push(&text[start..end]);
            start = end;
        }
        end += length;
    }
    pieces.push(&text[start..]);
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_whole_lines() {
        let text = b"a f=1\nb f=\"two\nlines\"\nc f=1\nd f=1\n";
        let cut =
            |max_bytes| pieces(text, max_bytes).iter().map(|piece| piece.len()).collect::<Vec<_>>();
        assert_eq!(cut(100), [text.len()]);
        assert_eq!(cut(1), [6, 16, 6, 6]);
        assert_eq!(cut(12), [6, 16, 12]);
        assert_eq!(pieces(text, 1).concat(), text);
    }

    #[test]
    fn lines_come_whole_however_they_are_read() {
        struct Slow(Vec<u8>, usize);
        impl Read for Slow {
            fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
                let count = self.1.min(self.0.len()).min(out.len());
                out[..count].copy_from_slice(&self.0[..count]);
                self.0.drain(..count);
                Ok(count)
            }
        }
        let text = "a f=1\nb f=\"two\nlines\"\n\nc f=\"three\n\nlines\",g=1 5\nd f=1";
        let ends = ["a f=1\n", "lines\"\n", "g=1 5\n", "\n\n", "d f=1\n"];
        for size in 1..text.len() {
            let (send, read) = sync_channel(100);
            let input =
                NamedInput { name: "test".into(), reader: Box::new(Slow(text.into(), size)) };
            send_lines(input, &send).unwrap();
            drop(send);
            let mut feeds = 0;
            let input: Vec<_> = (read.iter().map(Result::unwrap))
                .map(|text| {
                    assert_eq!(text.line, 1 + feeds, "size {size}");
                    let text = String::from_utf8(text.bytes).unwrap();
                    feeds += text.matches('\n').count() as u64;
                    text
                })
                .collect();
            assert_eq!(input.concat(), text.to_owned() + "\n");
            for text in &input {
                assert!(
                    ends.iter().any(|end| text.ends_with(end) || text == "\n"),
                    "{size} {text:?}"
                );
            }
        }
    }
}
