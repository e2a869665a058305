//! Remote write 2.0. Its series refer to labels in a symbol table; with the labels expanded they are those of 1.0.

use crate::protobuf::wire::{Broken, Value, Wire, put_bytes};

/// Why a request of remote write 2.0 cannot be read.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum V2Error {
    #[error("not an io.prometheus.write.v2.Request: {0}")]
    Malformed(String),
    /// Its labels are too long together.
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

/// Turns an `io.prometheus.write.v2.Request` into a `prometheus.WriteRequest` of at most `max_bytes`, without metadata and exemplars.
///
/// # Errors
/// It is malformed, or too large.
pub fn v2_to_v1(request: &[u8], max_bytes: usize) -> Result<Vec<u8>, V2Error> {
    let (mut symbols, mut wire) = (Vec::new(), Wire::new(request));
    while let Some(field) = wire.next()? {
        match field {
            (4, Value::Bytes(symbol)) => symbols.push(symbol),
            (1, _) => return Err(V2Error::Malformed("this is remote write 1.0".into())),
            _ => {}
        }
        if symbols.len() * size_of::<&[u8]>() > max_bytes {
            return Err(V2Error::TooLarge(max_bytes));
        }
    }
    let (mut out, mut wire) = (Vec::new(), Wire::new(request));
    while let Some(field) = wire.next()? {
        if let (5, Value::Bytes(message)) = field {
            let cells_left = max_bytes.saturating_sub(out.len());
            let series =
                series(message, &symbols, cells_left)?.ok_or(V2Error::TooLarge(max_bytes))?;
            put_bytes(&mut out, 1, &series);
        }
    }
    Ok(out)
}

/// `None` if it has more than `max_bytes`.
fn series(message: &[u8], symbols: &[&[u8]], max_bytes: usize) -> Result<Option<Vec<u8>>, V2Error> {
    let (mut labels, mut samples, mut name) = (Vec::new(), Vec::new(), None);
    // References come in pairs: a name and a value.
    let mut add = |reference: u64| {
        let symbol = usize::try_from(reference).ok().and_then(|at| symbols.get(at));
        let symbol =
            symbol.ok_or_else(|| V2Error::Malformed(format!("there is no symbol {reference}")))?;
        match name.take() {
            None => name = Some(*symbol),
            Some(_) if labels.len() > max_bytes => {}
            Some(name) => {
                let mut label = Vec::new();
                put_bytes(&mut label, 1, name);
                put_bytes(&mut label, 2, symbol);
                put_bytes(&mut labels, 1, &label);
            }
        }
        Ok::<(), V2Error>(())
    };
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next()? {
        match field {
            (1, Value::Varint(reference)) => add(reference)?,
            (1, Value::Bytes(packed)) => {
                let mut references = Wire::new(packed);
                while references.at < packed.len() {
                    add(references.varint()?)?;
                }
            }
            (2, Value::Bytes(sample)) => put_bytes(&mut samples, 2, sample),
            // The reader refuses and counts histograms.
            (3, Value::Bytes(_)) => put_bytes(&mut samples, 4, &[]),
            _ => {}
        }
    }
    if name.is_some() {
        return Err(V2Error::Malformed("a label has no value".into()));
    }
    labels.extend(samples);
    Ok((labels.len() <= max_bytes).then_some(labels))
}
