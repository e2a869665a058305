//! Decodes a payload, which may be compressed into the body of another, as Eclipse Tahu does it.

use std::io::Read;

use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use prost::Message;

use super::proto::{Payload, Value};
use crate::{Reason, Reject};

const COMPRESSED_UUID: &[u8] = b"SPBV1.0_COMPRESSED";

/// A payload may expand to this multiple of `max_frame`. Decoding takes many times that memory again.
const MAX_EXPANSION: usize = 4;

pub(super) fn unpack(bytes: &[u8], max_frame: usize) -> Result<Payload, Reject> {
    let outer = decode(bytes)?;
    if outer.uuid != COMPRESSED_UUID {
        return Ok(outer);
    }
    let limit = max_frame.saturating_mul(MAX_EXPANSION);
    let mut expanded = Vec::new();
    decompressor(&outer)?.take(limit as u64 + 1).read_to_end(&mut expanded).map_err(|error| {
        Reject::new(Reason::Malformed, format!("its compressed body is damaged: {error}"))
    })?;
    if expanded.len() > limit {
        let text =
            format!("its compressed body expands to more than {limit} bytes: raise --max-frame");
        return Err(Reject::new(Reason::TooLarge, text));
    }
    let mut inner = decode(&expanded)?;
    if inner.uuid == COMPRESSED_UUID {
        return Err(Reject::new(Reason::Malformed, "it is compressed twice: compress it once"));
    }
    inner.seq = inner.seq.or(outer.seq);
    inner.timestamp = inner.timestamp.or(outer.timestamp);
    Ok(inner)
}

fn decode(bytes: &[u8]) -> Result<Payload, Reject> {
    Payload::decode(bytes)
        .map_err(|error| Reject::new(Reason::Malformed, format!("not Sparkplug B: {error}")))
}

fn decompressor(outer: &Payload) -> Result<Box<dyn Read + '_>, Reject> {
    let metric = outer.metrics.iter().find(|metric| metric.name.as_deref() == Some("algorithm"));
    let algorithm = match metric.and_then(|metric| metric.value.as_ref()) {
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
            Err(Reject::new(Reason::Malformed, text))
        }
    }
}

/// Libraries differ in whether DEFLATE has this header (RFC 1950, 2.2).
fn has_zlib_header(body: &[u8]) -> bool {
    body.first_chunk().is_some_and(|head: &[u8; 2]| {
        head[0] & 0x0f == 8 && u16::from_be_bytes(*head).is_multiple_of(31)
    })
}
