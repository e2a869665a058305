use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use super::{TextError, detect};

const CHUNK_BYTES: u64 = 64 * 1024;

/// Text of any size, decoded while it is read, by the rules of [`decode`](super::decode). Reading gives UTF-8 in which
/// every line ends in `\n`, the last one too, whatever the file has (CR LF, a lone CR).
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
    /// Bytes that were read to detect the encoding.
    first: Vec<u8>,
    /// The last bytes that the decoder took: a broken character may begin there.
    tail: [u8; 4],
    text: Vec<u8>,
    given: usize,
    lines: Position,
    ended: bool,
}

/// The current position in the text.
struct Position {
    line: usize,
    column: usize,
    after_cr: bool,
}

impl<R: Read> Stream<R> {
    /// `encoding` applies if the text has no byte-order mark.
    pub fn new(mut inner: R, encoding: Option<&str>) -> Result<Self, TextError> {
        let mut first = Vec::new();
        inner.by_ref().take(4).read_to_end(&mut first)?;
        let (encoding, mark) = detect(&first, encoding)?;
        first.drain(..mark);
        Ok(Self {
            inner,
            encoding,
            decoder: encoding.new_decoder_without_bom_handling(),
            first,
            tail: [0; 4],
            text: Vec::new(),
            given: 0,
            lines: Position { line: 1, column: 1, after_cr: false },
            ended: false,
        })
    }

    /// The encoding's name.
    pub fn encoding(&self) -> &'static str {
        self.encoding.name()
    }

    /// Decodes the next bytes into `text`.
    fn refill(&mut self) -> Result<(), TextError> {
        let mut bytes = std::mem::take(&mut self.first);
        self.inner.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        self.ended = bytes.is_empty();
        // Three bytes of UTF-8 for one byte is the most that any encoding gives.
        let mut text = vec![0; bytes.len() * 3 + 16];
        let (result, read, written) =
            self.decoder.decode_to_utf8_without_replacement(&bytes, &mut text, self.ended);
        text.truncate(written);
        self.lines.end_in_lf(&mut text);
        if let DecoderResult::Malformed(length, after) = result {
            let back = usize::from(length) + usize::from(after);
            let byte = match read.checked_sub(back) {
                Some(at) => bytes[at],
                None => self.tail[(self.tail.len() + read).saturating_sub(back)],
            };
            return Err(self.malformed(byte));
        }
        if self.ended && self.lines.column > 1 {
            text.push(b'\n');
        }
        for byte in &bytes[bytes.len().saturating_sub(self.tail.len())..] {
            self.tail.rotate_left(1);
            self.tail[3] = *byte;
        }
        (self.text, self.given) = (text, 0);
        Ok(())
    }

    fn malformed(&self, byte: u8) -> TextError {
        if self.encoding == UTF_8 {
            TextError::NotUtf8 { line: self.lines.line, column: self.lines.column, byte }
        } else {
            TextError::Malformed { encoding: self.encoding.name() }
        }
    }
}

impl Position {
    /// Normalises line ends to `\n`, and advances the position.
    fn end_in_lf(&mut self, text: &mut Vec<u8>) {
        if self.after_cr || text.contains(&b'\r') {
            text.retain_mut(|byte| {
                let second = *byte == b'\n' && self.after_cr;
                self.after_cr = *byte == b'\r';
                if self.after_cr {
                    *byte = b'\n';
                }
                !second
            });
        }
        self.line += text.iter().filter(|byte| **byte == b'\n').count();
        self.column = match text.iter().rposition(|byte| *byte == b'\n') {
            Some(at) => text.len() - at,
            None => self.column + text.len(),
        };
    }
}

impl<R: Read> Read for Stream<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.given == self.text.len() && !self.ended {
            self.refill().map_err(|error| match error {
                TextError::Io(error) => error,
                error => io::Error::new(io::ErrorKind::InvalidData, error),
            })?;
        }
        let length = out.len().min(self.text.len() - self.given);
        out[..length].copy_from_slice(&self.text[self.given..self.given + length]);
        self.given += length;
        Ok(length)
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
