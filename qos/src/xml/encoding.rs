//! Decodes a profile file by its byte-order mark or its XML declaration, before the XML is parsed.

use std::borrow::Cow;

use tidewire_text::TextError;

use super::secrets::hide_secrets;
use crate::error::Problem;

/// The text of a file, or the place of its first invalid byte.
pub(crate) fn decode<'b>(file: &str, bytes: &'b [u8]) -> Result<Cow<'b, str>, Problem> {
    tidewire_text::decode(bytes, declared_encoding(bytes))
        .map_err(|error| encoding_problem(file, bytes, &error))
}

fn encoding_problem(file: &str, bytes: &[u8], error: &TextError) -> Problem {
    // Only an error in UTF-8 has a position. The others point at the beginning of the file.
    let (line, byte_column) = match error {
        TextError::NotUtf8 { line, column, .. } => (*line, *column),
        _ => (1, 1),
    };
    let text = bytes.split(|byte| *byte == b'\n').nth(line - 1).unwrap_or_default();
    // The error counts bytes, but a problem counts characters.
    let before = String::from_utf8_lossy(&text[..(byte_column - 1).min(text.len())]);
    let source = hide_secrets(&String::from_utf8_lossy(bytes));

    Problem {
        file: file.to_owned(),
        line: u32::try_from(line).unwrap_or(u32::MAX),
        column: u32::try_from(before.chars().count()).unwrap_or(u32::MAX - 1) + 1,
        width: 1,
        text: source.lines().nth(line - 1).unwrap_or_default().trim_end().to_owned(),
        what: match error {
            TextError::NotUtf8 { byte, .. } => format!("byte 0x{byte:02x} is not UTF-8"),
            other => other.to_string(),
        },
        remedy: "save the file as UTF-8, or name its encoding in the first line: \
                 <?xml version=\"1.0\" encoding=\"windows-1252\"?>"
            .to_owned(),
    }
}

/// The label in `<?xml … encoding="…"?>`.
fn declared_encoding(bytes: &[u8]) -> Option<&str> {
    let rest = bytes.strip_prefix(b"<?xml")?;
    let end = rest.windows(2).position(|pair| pair == b"?>")?;
    let declaration = std::str::from_utf8(&rest[..end]).ok()?;

    let (_, value) = declaration.split_once("encoding")?;
    let value = value.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next().filter(|quote| matches!(quote, '"' | '\''))?;
    let label = value[1..].split(quote).next()?;

    // A declaration that is readable as ASCII cannot be UTF-16, whatever it says.
    let is_impossible =
        tidewire_text::encoding(label).is_ok_and(|encoding| !encoding.is_ascii_compatible());
    (!is_impossible).then_some(label)
}
