//! Decodes text chunk by chunk, for files that are too large to be held in memory.
//!
//! A chunk may end within a character or between CR and LF, so some state carries over to the next.

use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use crate::decode::{TextError, detect};

const CHUNK_BYTES: u64 = 64 * 1024;

/// This is enough for any byte-order mark, and for two characters of UTF-16.
const DETECTION_BYTES: u64 = 4;

/// No character has more bytes than this.
const TAIL_BYTES: usize = 4;

/// Text of any size, decoded while it is read, by the rules of [`decode`](crate::decode()). Reading
/// gives UTF-8 in which every line ends in `\n`, the last one too, whatever the file has (CR LF, a
/// lone CR).
///
/// Invalid text is an [`io::Error`] that holds a [`TextError`].
///
/// ```
/// use std::io::Read;
///
/// let mut text = String::new();
/// tidewire_text::Stream::new(&b"t;\xb0C\r1;20"[..], Some("windows-1252"))?.read_to_string(&mut text)?;
/// assert_eq!(text, "t;°C\n1;20\n");
/// # Ok::<(), tidewire_text::TextError>(())
/// ```
pub struct Stream<R> {
    inner: R,
    encoding: &'static Encoding,
    decoder: Decoder,
    /// The bytes that were read to detect the encoding. They begin the first chunk.
    head: Vec<u8>,
    /// The last bytes of the previous chunks: a broken character may begin there.
    tail: [u8; TAIL_BYTES],
    /// The current chunk, decoded.
    text: Vec<u8>,
    /// How many bytes of `text` the caller has read.
    consumed: usize,
    lines: LineTracker,
    is_input_exhausted: bool,
}

impl<R: Read> Stream<R> {
    /// `encoding` applies if the text has no byte-order mark.
    pub fn new(mut inner: R, encoding: Option<&str>) -> Result<Self, TextError> {
        let mut head = Vec::new();
        inner.by_ref().take(DETECTION_BYTES).read_to_end(&mut head)?;
        let (encoding, mark_length) = detect(&head, encoding)?;
        head.drain(..mark_length);
        Ok(Self {
            inner,
            encoding,
            decoder: encoding.new_decoder_without_bom_handling(),
            head,
            tail: [0; TAIL_BYTES],
            text: Vec::new(),
            consumed: 0,
            lines: LineTracker { line: 1, column: 1, after_cr: false },
            is_input_exhausted: false,
        })
    }

    /// The encoding's name.
    pub fn encoding(&self) -> &'static str {
        self.encoding.name()
    }

    /// Decodes the next chunk into `text`. An empty last chunk makes the decoder finish.
    fn refill(&mut self) -> Result<(), TextError> {
        let mut chunk = std::mem::take(&mut self.head);
        self.inner.by_ref().take(CHUNK_BYTES).read_to_end(&mut chunk)?;
        self.is_input_exhausted = chunk.is_empty();

        // Three bytes of UTF-8 for one byte is the most that any encoding gives. The rest is room
        // for a character that began in the previous chunk.
        let mut text = vec![0; chunk.len() * 3 + 16];
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(
            &chunk,
            &mut text,
            self.is_input_exhausted,
        );
        text.truncate(written);

        // The valid text is counted first, so that an error has the position of the broken byte.
        self.lines.normalize_line_ends(&mut text);
        self.lines.advance(&text);
        if let DecoderResult::Malformed(broken_length, read_beyond) = result {
            let distance = usize::from(broken_length) + usize::from(read_beyond);
            return Err(self.malformed(self.byte_before_end(&chunk[..read], distance)));
        }

        if self.is_input_exhausted && self.lines.column > 1 {
            text.push(b'\n');
        }
        self.remember_tail(&chunk);
        self.text = text;
        self.consumed = 0;
        Ok(())
    }

    /// The input byte that lies `distance` before the end of `read`, perhaps in the previous chunk.
    fn byte_before_end(&self, read: &[u8], distance: usize) -> u8 {
        match read.len().checked_sub(distance) {
            Some(index) => read[index],
            None => self.tail[(TAIL_BYTES + read.len()).saturating_sub(distance)],
        }
    }

    fn remember_tail(&mut self, chunk: &[u8]) {
        for byte in &chunk[chunk.len().saturating_sub(TAIL_BYTES)..] {
            self.tail.rotate_left(1);
            self.tail[TAIL_BYTES - 1] = *byte;
        }
    }

    fn malformed(&self, byte: u8) -> TextError {
        if self.encoding == UTF_8 {
            TextError::NotUtf8 { line: self.lines.line, column: self.lines.column, byte }
        } else {
            TextError::Malformed { encoding: self.encoding.name() }
        }
    }
}

impl<R: Read> Read for Stream<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        // A chunk may decode to nothing, and returning 0 would mean the end of the text.
        while self.consumed == self.text.len() && !self.is_input_exhausted {
            self.refill().map_err(|error| match error {
                TextError::Io(error) => error,
                error => io::Error::new(io::ErrorKind::InvalidData, error),
            })?;
        }

        let length = out.len().min(self.text.len() - self.consumed);
        out[..length].copy_from_slice(&self.text[self.consumed..self.consumed + length]);
        self.consumed += length;
        Ok(length)
    }
}

/// The position behind the text that has been decoded. Both numbers count from 1.
struct LineTracker {
    line: usize,
    /// This counts bytes.
    column: usize,
    /// The last byte was a CR, so an LF that follows belongs to the same line end.
    after_cr: bool,
}

impl LineTracker {
    /// Turns each CR into an LF, and drops the LF of a CR LF.
    fn normalize_line_ends(&mut self, text: &mut Vec<u8>) {
        let Some(&last) = text.last() else { return };
        let mut read = usize::from(self.after_cr && text[0] == b'\n');
        let mut written = 0;
        self.after_cr = last == b'\r';

        while let Some(len) = memchr::memchr(b'\r', &text[read..]) {
            text.copy_within(read..read + len, written);
            read += len + 1;
            read += usize::from(text.get(read) == Some(&b'\n'));
            text[written + len] = b'\n';
            written += len + 1;
        }
        text.drain(written..read);
    }

    fn advance(&mut self, text: &[u8]) {
        self.line += memchr::memchr_iter(b'\n', text).count();
        self.column = match text.iter().rposition(|byte| *byte == b'\n') {
            Some(last_line_end) => text.len() - last_line_end,
            None => self.column + text.len(),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Yields one byte at a time, which splits characters and line ends.
    struct ByteByByte<'a>(&'a [u8]);

    impl Read for ByteByByte<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let length = self.0.len().min(1).min(out.len());
            out[..length].copy_from_slice(&self.0[..length]);
            self.0 = &self.0[length..];
            Ok(length)
        }
    }

    fn read(bytes: &[u8], encoding: Option<&str>) -> io::Result<String> {
        let mut text = String::new();
        Stream::new(ByteByByte(bytes), encoding).unwrap().read_to_string(&mut text)?;
        Ok(text)
    }

    #[test]
    fn a_long_text_is_the_same_in_every_encoding() {
        let text = "Füllstand;°C\r\n€ 5;日本\r".repeat(20_000);
        let right = text.replace("\r\n", "\n").replace('\r', "\n");
        let utf16 = || "\u{feff}".encode_utf16().chain(text.encode_utf16());
        let little: Vec<u8> = utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &little, &big] {
            assert!(read(bytes, None).unwrap() == right);
        }
    }

    #[test]
    fn every_line_ends() {
        for (text, right) in
            [("", ""), ("a", "a\n"), ("a\r", "a\n"), ("a\n\r\n\rb", "a\n\n\nb\n"), ("\n", "\n")]
        {
            assert_eq!(read(text.as_bytes(), None).unwrap(), right, "{text:?}");
        }
    }

    #[test]
    fn a_broken_character_is_named_by_its_place() {
        let before = "Öl\r\n".repeat(70_000);
        let error = read(&[before.as_bytes(), b"ab\xe2\x82"].concat(), None).unwrap_err();
        let message = error.to_string();
        assert!(message.starts_with("line 70001, column 3: byte 0xe2 is not UTF-8"), "{message}");
    }
}
