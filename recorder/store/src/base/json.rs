//! Small JSON files with a checksum.
//!
//! The last member of the object is `"crc32"`: the CRC-32 of the text before its comma. Files
//! without it are read unchecked.
//!
//! ```
//! use tidewire_store::json;
//!
//! #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
//! struct Vote { term: u64 }
//!
//! let text = String::from_utf8(json::encode(&Vote { term: 7 }))?;
//! assert_eq!(json::decode(text.as_bytes()), Ok(Vote { term: 7 }));
//! assert!(json::decode::<Vote>(text.replacen('7', "6", 1).as_bytes()).is_err());
//! assert_eq!(json::decode(br#"{"term": 6}"#), Ok(Vote { term: 6 }));
//! # Ok::<(), std::string::FromUtf8Error>(())
//! ```

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The text between the object's own members and the checksum's digits.
const CRC_MEMBER: &str = ",\"crc32\":";

/// Why a file is not the JSON that was written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JsonError {
    #[error(transparent)]
    NotText(#[from] std::str::Utf8Error),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
    #[error("the checksum is wrong")]
    WrongChecksum,
}

/// Serialises a value. Only an object with members gets a checksum.
///
/// # Panics
/// If the value has a map whose keys JSON cannot express.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let text = serde_json::to_string(value).expect("plain data with string keys");
    match text.strip_suffix('}') {
        Some(members) if members != "{" => {
            let crc = crc32fast::hash(members.as_bytes());
            format!("{members}{CRC_MEMBER}{crc}}}").into()
        }
        _ => text.into(),
    }
}

/// Serialises a value with indentation. The checksum is that of the compact form.
pub(crate) fn encode_pretty(value: &impl Serialize) -> String {
    let value: Value =
        serde_json::from_slice(&encode(value)).expect("JSON, as it was just written");
    format!("{value:#}\n")
}

/// The inverse of [`encode_pretty`].
pub(crate) fn decode_pretty<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonError> {
    let value: Value = serde_json::from_slice(bytes)?;
    decode_compact(value.to_string().as_bytes())
}

/// Serialises an array in which each object has a line and a checksum of its own.
pub(crate) fn encode_each(values: &[impl Serialize]) -> Vec<u8> {
    let lines: Vec<Vec<u8>> = values.iter().map(encode).collect();
    [b"[\n", &lines.join(&b",\n"[..])[..], b"\n]\n"].concat()
}

/// The inverse of [`encode_each`]. It also accepts arrays without checksums.
pub(crate) fn decode_each<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>, JsonError> {
    let values: Vec<Value> = serde_json::from_slice(bytes)?;
    // Members keep their order, so this is the text that was written.
    values.iter().map(|value| decode_compact(value.to_string().as_bytes())).collect()
}

/// Parses a text and verifies its checksum.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    decode_compact(bytes).map_err(|error| error.to_string())
}

/// The inverse of [`encode`].
pub(crate) fn decode_compact<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonError> {
    let text = std::str::from_utf8(bytes)?;
    if let Some((members, crc)) = split_checksum(text)
        && u64::from(crc32fast::hash(members.as_bytes())) != crc
    {
        return Err(JsonError::WrongChecksum);
    }
    Ok(serde_json::from_str(text)?)
}

/// Splits a text into the part that its checksum covers and that checksum, if it has one.
fn split_checksum(text: &str) -> Option<(&str, u64)> {
    let (members, digits) = text.strip_suffix('}')?.rsplit_once(CRC_MEMBER)?;
    Some((members, digits.parse().ok()?))
}
