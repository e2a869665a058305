//! Reads a type file into text, whichever encoding and line ends its editor used.

use std::borrow::Cow;
use std::path::Path;

use tidewire_text::TextError;

use crate::error::IdlError;

/// A type file's text.
#[derive(Clone, Debug)]
pub(crate) struct SourceText<'a> {
    pub text: Cow<'a, str>,
    /// It was in an unnamed legacy code page: characters beyond ASCII are a guess, good enough for
    /// comments and strings, not for names.
    pub encoding_is_guessed: bool,
}

impl<'a> From<&'a str> for SourceText<'a> {
    fn from(text: &'a str) -> Self {
        Self { text: text.into(), encoding_is_guessed: false }
    }
}

/// Reads a type file, whatever editor saved it.
pub(crate) fn read(path: &Path) -> Result<SourceText<'static>, IdlError> {
    let bytes =
        std::fs::read(path).map_err(|source| IdlError::Read { path: path.to_owned(), source })?;
    decode(&bytes)
        .map_err(|error| IdlError::NoText { path: path.to_owned(), reason: error.to_string() })
}

#[derive(Debug, thiserror::Error)]
enum NotText {
    #[error(transparent)]
    Encoding(#[from] TextError),
    #[error("it contains NUL bytes, like a binary file")]
    Binary,
}

/// Decodes UTF-8, UTF-16, or else Windows-1252.
fn decode(bytes: &[u8]) -> Result<SourceText<'static>, NotText> {
    let (text, encoding_is_guessed) = match tidewire_text::decode(bytes, None) {
        Ok(text) => (text, false),
        Err(TextError::NotUtf8 { .. }) => {
            (tidewire_text::decode(bytes, Some("windows-1252"))?, true)
        }
        Err(error) => return Err(error.into()),
    };
    if text.contains('\0') {
        return Err(NotText::Binary);
    }

    // Some editors end a file with DOS's Ctrl-Z, and lines with a lone CR.
    let text = text.strip_suffix('\u{1a}').unwrap_or(&text);
    let lines_end_in_cr = text.contains('\r') && !text.contains('\n');
    let text = if lines_end_in_cr { text.replace('\r', "\n") } else { text.to_owned() };
    Ok(SourceText { text: text.into(), encoding_is_guessed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_editors_text_is_read_and_a_binary_file_is_named() {
        let of = |bytes: &[u8]| {
            decode(bytes)
                .map(|text| (text.text.into_owned(), text.encoding_is_guessed))
                .map_err(|error| error.to_string())
        };
        assert_eq!(of(b"\xef\xbb\xbfa\r\nb\x1a"), Ok(("a\r\nb".into(), false)));
        assert_eq!(of(b"a\rb\r"), Ok(("a\nb\n".into(), false)));
        assert_eq!(of(b"// 5 \xb0C"), Ok(("// 5 °C".into(), true)));
        assert_eq!(of("// 5 °C".as_bytes()), Ok(("// 5 °C".into(), false)));
        assert!(of(b"\xd0\xcf\x11\xe0\0\0").unwrap_err().contains("NUL bytes"));
    }
}
