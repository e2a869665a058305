//! Reads and decodes type files.

use std::borrow::Cow;
use std::path::Path;

use tidewire_text::TextError;

use crate::error::IdlError;

/// A type file's text.
#[derive(Clone, Debug)]
pub(crate) struct Text<'a> {
    pub text: Cow<'a, str>,
    /// It was in an unnamed legacy code page: characters beyond ASCII are a guess, good enough for
    /// comments and strings, not for names.
    pub guessed: bool,
}

impl<'a> From<&'a str> for Text<'a> {
    fn from(text: &'a str) -> Self {
        Self { text: text.into(), guessed: false }
    }
}

/// Reads a type file, whatever editor saved it.
pub(crate) fn read(path: &Path) -> Result<Text<'static>, IdlError> {
    let bytes =
        std::fs::read(path).map_err(|source| IdlError::Read { path: path.to_owned(), source })?;
    decode(&bytes).map_err(|reason| IdlError::NoText { path: path.to_owned(), reason })
}

/// Decodes UTF-8, UTF-16, or else Windows-1252.
fn decode(bytes: &[u8]) -> Result<Text<'static>, String> {
    let (text, guessed) = match tidewire_text::decode(bytes, None) {
        Ok(text) => (text, false),
        Err(TextError::NotUtf8 { .. }) => {
            let text = tidewire_text::decode(bytes, Some("windows-1252"));
            (text.map_err(|error| error.to_string())?, true)
        }
        Err(error) => return Err(error.to_string()),
    };
    if text.contains('\0') {
        return Err("it contains NUL bytes, like a binary file".to_owned());
    }
    // Some editors end a file with DOS's Ctrl-Z, and lines with a lone CR.
    let text = text.strip_suffix('\u{1a}').unwrap_or(&text);
    let text = match text.contains('\r') && !text.contains('\n') {
        true => text.replace('\r', "\n"),
        false => text.to_owned(),
    };
    Ok(Text { text: text.into(), guessed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_editors_text_is_read_and_a_binary_file_is_named() {
        let of = |bytes: &[u8]| decode(bytes).map(|text| (text.text.into_owned(), text.guessed));
        assert_eq!(of(b"\xef\xbb\xbfa\r\nb\x1a"), Ok(("a\r\nb".into(), false)));
        assert_eq!(of(b"a\rb\r"), Ok(("a\nb\n".into(), false)));
        assert_eq!(of(b"// 5 \xb0C"), Ok(("// 5 °C".into(), true)));
        assert_eq!(of("// 5 °C".as_bytes()), Ok(("// 5 °C".into(), false)));
        assert!(of(b"\xd0\xcf\x11\xe0\0\0").unwrap_err().contains("NUL bytes"));
    }
}
