//! Converts a request of Prometheus remote write 2.0 to 1.0, which the reader understands.
//!
//! In 2.0, each string occurs once in a table of *symbols*, and labels refer to it by index. A
//! small request can thus expand enormously, so the conversion has a size limit.

use super::schema::{label, request_v2, time_series, time_series_v2, write_request};
use crate::protobuf::wire::{Broken, Wire, WireValue, put_bytes};

/// Why a request of remote write 2.0 cannot be read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum V2Error {
    #[error("not an io.prometheus.write.v2.Request: {0}")]
    Malformed(String),
    /// The converted request would exceed this many bytes.
    #[error(
        "with its labels written out, the request has more than {0} bytes: lower max_samples_per_send"
    )]
    TooLarge(usize),
}

impl From<Broken> for V2Error {
    fn from(broken: Broken) -> Self {
        Self::Malformed(broken.to_string())
    }
}

/// Turns an `io.prometheus.write.v2.Request` into a `prometheus.WriteRequest` of at most
/// `max_bytes`, without metadata and exemplars.
///
/// # Errors
/// It is malformed, or too large.
pub fn v2_to_v1(request: &[u8], max_bytes: usize) -> Result<Vec<u8>, V2Error> {
    // The symbols may come after the series that use them, so they take a pass of their own.
    let symbols = read_symbols(request, max_bytes)?;

    let mut converted = Vec::new();
    let mut wire = Wire::new(request);
    while let Some(field) = wire.next()? {
        if let (request_v2::SERIES, WireValue::Bytes(message)) = field {
            let bytes_left = max_bytes.saturating_sub(converted.len());
            let Some(series) = convert_series(message, &symbols, bytes_left)? else {
                return Err(V2Error::TooLarge(max_bytes));
            };
            put_bytes(&mut converted, write_request::SERIES, &series);
        }
    }
    Ok(converted)
}

fn read_symbols(request: &[u8], max_bytes: usize) -> Result<Vec<&[u8]>, V2Error> {
    let mut symbols = Vec::new();
    let mut wire = Wire::new(request);
    while let Some(field) = wire.next()? {
        match field {
            (request_v2::SYMBOL, WireValue::Bytes(symbol)) => symbols.push(symbol),
            (write_request::SERIES, _) => {
                return Err(V2Error::Malformed("this is remote write 1.0".into()));
            }
            _ => {}
        }
        // A short symbol takes more memory in this list than in the request.
        if symbols.len() * size_of::<&[u8]>() > max_bytes {
            return Err(V2Error::TooLarge(max_bytes));
        }
    }
    Ok(symbols)
}

/// Returns a series in the encoding of 1.0, or `None` if that has more than `max_bytes`.
fn convert_series(
    message: &[u8],
    symbols: &[&[u8]],
    max_bytes: usize,
) -> Result<Option<Vec<u8>>, V2Error> {
    let mut labels = LabelExpander { symbols, max_bytes, pending_name: None, encoded: Vec::new() };
    let mut samples = Vec::new();
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next()? {
        match field {
            (time_series_v2::LABEL_REFERENCES, WireValue::Varint(reference)) => {
                labels.add(reference)?
            }
            (time_series_v2::LABEL_REFERENCES, WireValue::Bytes(packed)) => {
                let mut references = Wire::new(packed);
                while !references.is_at_end() {
                    labels.add(references.varint()?)?;
                }
            }
            (time_series_v2::SAMPLE, WireValue::Bytes(sample)) => {
                put_bytes(&mut samples, time_series::SAMPLE, sample)
            }
            // The reader only refuses and counts histograms, so an empty one is enough.
            (time_series_v2::HISTOGRAM, WireValue::Bytes(_)) => {
                put_bytes(&mut samples, time_series::HISTOGRAM, &[])
            }
            _ => {}
        }
    }
    if labels.pending_name.is_some() {
        return Err(V2Error::Malformed("a label has no value".into()));
    }

    let mut series = labels.encoded;
    series.extend(samples);
    Ok((series.len() <= max_bytes).then_some(series))
}

/// Turns references to symbols into labels. References come in pairs: a name, then a value.
struct LabelExpander<'r> {
    symbols: &'r [&'r [u8]],
    /// Once `encoded` is longer, references are still checked, but no longer expanded.
    max_bytes: usize,
    pending_name: Option<&'r [u8]>,
    encoded: Vec<u8>,
}

impl LabelExpander<'_> {
    fn add(&mut self, reference: u64) -> Result<(), V2Error> {
        let index = usize::try_from(reference).ok();
        let Some(&symbol) = index.and_then(|index| self.symbols.get(index)) else {
            return Err(V2Error::Malformed(format!("there is no symbol {reference}")));
        };
        let Some(name) = self.pending_name.take() else {
            self.pending_name = Some(symbol);
            return Ok(());
        };

        if self.encoded.len() <= self.max_bytes {
            let mut message = Vec::new();
            put_bytes(&mut message, label::NAME, name);
            put_bytes(&mut message, label::VALUE, symbol);
            put_bytes(&mut self.encoded, time_series::LABEL, &message);
        }
        Ok(())
    }
}
