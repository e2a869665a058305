//! Decodes a Sparkplug payload, which may be compressed into the body of another, as Eclipse Tahu
//! does it.

use std::io::Read;

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use prost::Message;

use super::proto::{Payload, Value};
use crate::{Reason, Reject};

/// The `uuid` of a payload whose body is another, compressed payload.
const COMPRESSED_UUID: &[u8] = b"SPBV1.0_COMPRESSED";

/// A payload may expand to this multiple of `max_frame`. Decoding takes many times that memory
/// again.
const MAX_EXPANSION: usize = 4;

/// Decodes a payload, or the one inside it if it is compressed.
pub(super) fn unpack(bytes: &[u8], max_frame: usize) -> Result<Payload, Reject> {
    let outer = decode(bytes)?;
    if outer.uuid != COMPRESSED_UUID {
        return Ok(outer);
    }

    let expanded = expand_body(&outer, max_frame.saturating_mul(MAX_EXPANSION))?;
    let mut inner = decode(&expanded)?;
    if inner.uuid == COMPRESSED_UUID {
        return Err(Reject::malformed("it is compressed twice: compress it once"));
    }

    inner.seq = inner.seq.or(outer.seq);
    inner.timestamp = inner.timestamp.or(outer.timestamp);
    Ok(inner)
}

fn expand_body(outer: &Payload, limit: usize) -> Result<Vec<u8>, Reject> {
    // One byte beyond the limit shows that it is exceeded, without expanding the rest.
    let mut reader = decompressor(outer)?.take(limit as u64 + 1);
    let mut expanded = Vec::new();
    reader
        .read_to_end(&mut expanded)
        .map_err(|error| Reject::malformed(format!("its compressed body is damaged: {error}")))?;

    if expanded.len() > limit {
        let text =
            format!("its compressed body expands to more than {limit} bytes: raise --max-frame");
        return Err(Reject::new(Reason::TooLarge, text));
    }
    Ok(expanded)
}

fn decode(bytes: &[u8]) -> Result<Payload, Reject> {
    Payload::decode(bytes).map_err(|error| Reject::malformed(format!("not Sparkplug B: {error}")))
}

fn decompressor(outer: &Payload) -> Result<Box<dyn Read + '_>, Reject> {
    let algorithm = match outer.value_of("algorithm") {
        Some(Value::String(name)) => name.to_ascii_uppercase(),
        _ => "DEFLATE".to_owned(),
    };
    let body = outer.body.as_slice();
    match algorithm.as_str() {
        "GZIP" => Ok(Box::new(MultiGzDecoder::new(body))),
        "DEFLATE" if has_zlib_header(body) => Ok(Box::new(ZlibDecoder::new(body))),
        "DEFLATE" => Ok(Box::new(DeflateDecoder::new(body))),
        _ => {
            let text = format!(
                "it is compressed with `{algorithm:.40}`: set the edge node to DEFLATE or GZIP"
            );
            Err(Reject::malformed(text))
        }
    }
}

/// Libraries differ in whether DEFLATE has this header (RFC 1950, 2.2).
fn has_zlib_header(body: &[u8]) -> bool {
    let Some(&header) = body.first_chunk::<2>() else { return false };
    let is_method_deflate = header[0] & 0x0f == 8;
    let has_valid_check_bits = u16::from_be_bytes(header).is_multiple_of(31);
    is_method_deflate && has_valid_check_bits
}
