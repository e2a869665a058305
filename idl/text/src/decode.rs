//! Detects the encoding of a text, and decodes it as a whole. Line ends stay as they are.

use std::borrow::Cow;
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Why bytes cannot be decoded as text.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The file could not be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// `label` is no name of an encoding.
    #[error(
        "`{label}` is no encoding; take a name such as utf-8, utf-16le, windows-1252 or shift_jis"
    )]
    UnknownEncoding { label: String },
    /// The bytes are not UTF-8, and no encoding was named.
    #[error("line {line}, column {column}: byte 0x{byte:02x} is not UTF-8; save the file as UTF-8")]
    NotUtf8 {
        /// The line, from 1.
        line: usize,
        /// The position in the line, in bytes from 1.
        column: usize,
        /// The first byte that is not UTF-8.
        byte: u8,
    },
    /// The bytes are invalid in the encoding that was named or detected.
    #[error("the text is not {encoding}, though its first bytes or an option say so")]
    Malformed { encoding: &'static str },
}

/// Reads a whole text file; see [`decode`].
pub fn read(path: &Path, encoding: Option<&str>) -> Result<String, TextError> {
    let bytes = std::fs::read(path)?;
    match decode(&bytes, encoding)? {
        Cow::Owned(text) => Ok(text),
        // The file is UTF-8 without a mark, so its buffer is reused rather than copied.
        Cow::Borrowed(text) if text.len() == bytes.len() => {
            String::from_utf8(bytes).map_err(|error| not_utf8(error.as_bytes()))
        }
        Cow::Borrowed(text) => Ok(text.to_owned()),
    }
}

/// Decodes text: by its byte-order mark if it has one, else by `encoding` (a label of the WHATWG
/// Encoding Standard), else as UTF-16 where every other one of the first bytes is zero, else as
/// UTF-8.
pub fn decode<'a>(bytes: &'a [u8], encoding: Option<&str>) -> Result<Cow<'a, str>, TextError> {
    let (encoding, mark_length) = detect(bytes, encoding)?;
    let text = &bytes[mark_length..];
    if encoding == UTF_8 {
        return std::str::from_utf8(text).map(Cow::Borrowed).map_err(|_| not_utf8(text));
    }
    encoding
        .decode_without_bom_handling_and_without_replacement(text)
        .ok_or(TextError::Malformed { encoding: encoding.name() })
}

/// Detects the encoding of a text that begins with `bytes`, and the length of its byte-order mark.
pub(crate) fn detect(
    bytes: &[u8],
    label: Option<&str>,
) -> Result<(&'static Encoding, usize), TextError> {
    // An unknown label is an error even where a mark overrides it.
    let named = label.map(encoding).transpose()?;
    Ok(match Encoding::for_bom(bytes) {
        Some(marked) => marked,
        None => (named.or_else(|| utf16(bytes)).unwrap_or(UTF_8), 0),
    })
}

/// The encoding that a user named.
pub fn encoding(label: &str) -> Result<&'static Encoding, TextError> {
    Encoding::for_label(label.as_bytes())
        .ok_or_else(|| TextError::UnknownEncoding { label: label.to_owned() })
}

/// Recognises UTF-16 without a byte-order mark by its first two characters: no other text has zero
/// bytes.
pub fn utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    match bytes {
        [first, 0, second, 0, ..] if *first != 0 && *second != 0 => Some(UTF_16LE),
        [0, first, 0, second, ..] if *first != 0 && *second != 0 => Some(UTF_16BE),
        _ => None,
    }
}

/// The error for the first byte that is not UTF-8.
fn not_utf8(bytes: &[u8]) -> TextError {
    let valid_length =
        std::str::from_utf8(bytes).map_or_else(|error| error.valid_up_to(), str::len);
    let before = &bytes[..valid_length];
    let line_start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |index| index + 1);
    TextError::NotUtf8 {
        line: before.iter().filter(|byte| **byte == b'\n').count() + 1,
        column: valid_length - line_start + 1,
        byte: bytes.get(valid_length).copied().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_decides_the_encoding_whatever_was_named() {
        let text = "Öl: 3 °C\r\n";
        let mut utf8 = b"\xef\xbb\xbf".to_vec();
        utf8.extend(text.as_bytes());
        let little: Vec<u8> = "\u{feff}"
            .encode_utf16()
            .chain(text.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect();
        let big: Vec<u8> = "\u{feff}"
            .encode_utf16()
            .chain(text.encode_utf16())
            .flat_map(u16::to_be_bytes)
            .collect();
        for saved in [text.as_bytes(), &utf8, &little, &big] {
            assert_eq!(decode(saved, None).unwrap(), text);
        }
        assert_eq!(decode(&little, Some("latin1")).unwrap(), text);
        assert_eq!(decode(&little[2..], None).unwrap(), text, "without a mark, too");
        let plain: Vec<u8> = "time;°C".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(decode(&plain, None).unwrap(), "time;°C");
    }

    #[test]
    fn what_is_not_utf8_is_named_by_its_place() {
        let error = decode(
            "time\nÖl ".as_bytes().iter().copied().chain([0xb0]).collect::<Vec<_>>().as_slice(),
            None,
        )
        .unwrap_err()
        .to_string();
        assert!(error.starts_with("line 2, column 5: byte 0xb0 is not UTF-8"), "{error}");
        assert!(decode(b"a", Some("ebcdic")).unwrap_err().to_string().contains("windows-1252"));
        assert!(decode(b"\xff\xfea", None).unwrap_err().to_string().contains("UTF-16LE"));
    }

    #[test]
    fn a_file_is_read_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.csv");
        std::fs::write(&path, "\u{feff}t,v").unwrap();
        assert_eq!(read(&path, None).unwrap(), "t,v");
        std::fs::write(&path, b"t,\xb0C").unwrap();
        assert_eq!(read(&path, Some("windows-1252")).unwrap(), "t,°C");
    }
}
