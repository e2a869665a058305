//! Decodes the *head* of a Protobuf message, which is its measurement and tags, and resolves its
//! series.
//!
//! Tags are passed as `entries`: consecutive encoded map entries, each with its Protobuf key and
//! length. These bytes are looked up in the series cache as they are, and only decoded on a miss.
//! The labels of Prometheus have the same encoding.

use tidewire_table::{MAX_TAGS, SeriesRefusal};

use super::decode_string;
use super::error::Wrong;
use super::schema::map_entry;
use super::wire::{DELIMITED, Wire, WireValue, short_key};
use crate::heads::HeadCache;
use crate::row_builder::{RowBuilder, SeriesError, check_column_name, is_valid_measurement};

const NAME_KEY: u8 = short_key(map_entry::NAME, DELIMITED);

pub fn decode_measurement(bytes: &[u8]) -> Result<&str, Wrong> {
    let name = decode_string(WireValue::Bytes(bytes), "measurement")?;
    if !is_valid_measurement(name) {
        return Err(Wrong::new("measurement", "expected a name"));
    }
    Ok(name)
}

/// Returns the series with these tags in the measurement `shape`, and creates it if necessary.
pub fn resolve_series(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    shape: usize,
    entries: &[u8],
) -> Result<u32, Wrong> {
    if !entries.is_empty()
        && let Some(series) = builder.find_series(cache, shape, entries)
    {
        return Ok(series);
    }

    // Go encodes maps in a different order each time, so the tags are also cached in sorted order.
    let sorted = sort_entries(entries).filter(|sorted| sorted != entries);
    if let Some(sorted) = &sorted
        && let Some(series) = builder.find_series(cache, shape, sorted)
    {
        return Ok(series);
    }

    let series = match builder.resolve_series(cache, shape, entries, || decode_tags(entries)) {
        Ok(series) => series,
        Err(SeriesError::InvalidTags(error)) => return Err(error),
        Err(SeriesError::Refused(refusal @ SeriesRefusal::TooManySeries)) => {
            return Err(Wrong::new("tags", refusal.to_string()));
        }
        Err(SeriesError::Refused(SeriesRefusal::TooManyTags)) => {
            let reason =
                format!("at most {MAX_TAGS} different tags in all points of a measurement");
            return Err(Wrong::new("tags", reason));
        }
    };
    if let Some(sorted) = sorted {
        builder.add_alias(shape, &sorted, series);
    }
    Ok(series)
}

/// Returns the names and values of tags. The last entry of a name wins.
fn decode_tags(entries: &[u8]) -> Result<Vec<(&str, &str)>, Wrong> {
    let mut tags = Vec::with_capacity(16);
    let mut wire = Wire::new(entries);
    while let Some((_, entry)) = wire.next()? {
        let WireValue::Bytes(entry) = entry else { return Err(Wrong::wire_type("tags")) };
        tags.push(decode_tag(entry)?);
    }

    // The sort is stable and `dedup` keeps the first of a run, so reversing keeps the last entry.
    tags.reverse();
    tags.sort_by_key(|(name, _)| *name);
    tags.dedup_by_key(|(name, _)| *name);
    Ok(tags)
}

fn decode_tag(entry: &[u8]) -> Result<(&str, &str), Wrong> {
    let mut name = "";
    let mut value = "";
    let mut wire = Wire::new(entry);
    while let Some((field, encoded)) = wire.next()? {
        match field {
            map_entry::NAME => name = decode_string(encoded, "tags")?,
            map_entry::VALUE => value = decode_string(encoded, "tags")?,
            _ => {}
        }
    }
    check_column_name(name).map_err(|error| Wrong::name("tags", name, error))?;
    Ok((name, value))
}

/// Sorts entries by their encoded names. Returns `None` if an entry is not just a name and a value,
/// or if a name occurs twice, since the order matters then.
fn sort_entries(entries: &[u8]) -> Option<Vec<u8>> {
    let mut named_entries = Vec::with_capacity(16);
    let mut wire = Wire::new(entries);
    while !wire.is_at_end() {
        let start = wire.offset;
        let Ok(Some((_, WireValue::Bytes(entry)))) = wire.next() else { return None };
        let name = encoded_name(entry)?;
        let mut after_name = Wire { bytes: entry, offset: name.len() };
        let Ok(Some((map_entry::VALUE, _))) = after_name.next() else { return None };
        if !after_name.is_at_end() {
            return None;
        }
        named_entries.push((name, &entries[start..wire.offset]));
    }

    named_entries.sort_unstable();
    if named_entries.array_windows().any(|[(name, _), (next_name, _)]| name == next_name) {
        return None;
    }
    Some(named_entries.iter().flat_map(|(_, entry)| *entry).copied().collect())
}

/// Returns the name that a map entry begins with, including its key and length, if each of these
/// takes one byte.
#[inline]
pub fn encoded_name(entry: &[u8]) -> Option<&[u8]> {
    match entry {
        [NAME_KEY, len @ ..0x80, ..] => entry.get(..2 + usize::from(*len)),
        _ => None,
    }
}
