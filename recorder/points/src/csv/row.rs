//! The last step for a CSV row, on both the fast and the slow path: resolving its series and
//! accepting it.

use tidewire_table::SeriesRefusal;

use crate::heads::HeadCache;
use crate::protobuf::wire::{Wire, put_varint};
use crate::row_builder::{NeedsSlowPath, RowBuilder, SeriesError};

/// The tag values of one row, each prefixed with its length. This is the row's key in the series
/// cache.
#[derive(Debug, Default)]
pub struct TagKey(Vec<u8>);

impl TagKey {
    #[inline]
    pub fn clear(&mut self) {
        self.0.clear();
    }

    #[inline]
    pub fn push(&mut self, value: &[u8]) {
        put_varint(&mut self.0, value.len() as u64);
        self.0.extend_from_slice(value);
    }

    /// Pairs the values with their names. Returns `None` if a value is not UTF-8.
    fn decode(&self, names: &[String]) -> Option<Vec<(String, String)>> {
        let mut values = Wire::new(&self.0);
        let mut tags = Vec::new();
        for name in names {
            let value = std::str::from_utf8(values.delimited().ok()?).ok()?;
            tags.push((name.clone(), value.to_owned()));
        }
        Some(tags)
    }
}

/// A row whose values are already set in the row builder.
pub struct PendingRow {
    pub time: i64,
    pub value_count: usize,
}

pub enum RowRejection {
    TooOld,
    /// The table would have too many tags, or a tag is not UTF-8.
    Tags,
    TooManySeries,
}

impl PendingRow {
    /// Accepts the row for the measurement `shape`, or leaves it out if it has no values. After an
    /// error, the caller must roll back the values.
    pub fn commit(
        self,
        builder: &mut RowBuilder<'_>,
        cache: &HeadCache,
        shape: usize,
        tag_names: &[String],
        tag_key: &TagKey,
    ) -> Result<(), RowRejection> {
        if self.time < builder.target.since {
            return Err(RowRejection::TooOld);
        }
        if self.value_count == 0 {
            builder.report.left_out += 1;
            return Ok(());
        }

        builder.admit_fields(shape).map_err(|_| RowRejection::TooManySeries)?;
        let decode = || tag_key.decode(tag_names).ok_or(NeedsSlowPath);
        let series =
            builder.resolve_series(cache, shape, &tag_key.0, decode).map_err(
                |error| match error {
                    SeriesError::InvalidTags(_)
                    | SeriesError::Refused(SeriesRefusal::TooManyTags) => RowRejection::Tags,
                    SeriesError::Refused(SeriesRefusal::TooManySeries) => {
                        RowRejection::TooManySeries
                    }
                },
            )?;
        builder.end_point(shape, series, self.time);
        Ok(())
    }
}
