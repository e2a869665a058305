//! Encodes the rows of a table's series as samples of `tidewire::line::Row`.
//!
//! A *series* is the rows that have the same tags. On the bus it is an instance: its key is the tag
//! `point`, which is the collection point, and all other tags as one string.

use std::sync::Arc;

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_idl::{CdrError, Encoding, KeyHash, SampleInfo};
use tidewire_store::{Cells, Series, TableView, Value};
use tidewire_types::line::{RowRef, ScalarRef, TagsError, write_tags};

/// The tag of a series' collection point.
const POINT_TAG: &str = "point";

/// Why a row fits no sample.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnfitRow<'a> {
    #[error("{0}")]
    Tags(&'a TagsError),
    #[error("{0}")]
    Invalid(CdrError),
}

/// The tags of all series of a table.
pub(super) struct TableTags<'a> {
    series: &'a Series,
    point_tag: Option<usize>,
    /// The name and index of every other tag, sorted by name.
    other_tags: Vec<(&'a str, usize)>,
}

impl<'a> TableTags<'a> {
    pub fn new(series: &'a Series) -> Self {
        let mut other_tags: Vec<(&str, usize)> =
            series.tags().enumerate().map(|(index, name)| (&**name, index)).collect();
        other_tags.retain(|(name, _)| *name != POINT_TAG);
        other_tags.sort_unstable();
        Self { series, point_tag: series.tag(POINT_TAG), other_tags }
    }

    /// The collection point of a series, which is empty if it has none.
    pub fn point_of(&self, series: u32) -> &'a str {
        self.point_tag.map_or("", |tag| self.series.value(series, tag))
    }

    /// The names and values of a series' other tags. The table has an empty value for a tag that
    /// the series lacks.
    fn other_tags_of(&self, series: u32) -> Vec<(&'a str, &'a str)> {
        self.other_tags
            .iter()
            .map(|(name, tag)| (*name, self.series.value(series, *tag)))
            .filter(|(_, value)| !value.is_empty())
            .collect()
    }
}

/// One row among columns that were read.
pub(super) struct StoredRow<'a> {
    pub view: &'a TableView,
    /// The cells of each field of the view and then, in an event table, the arrival numbers.
    pub columns: &'a [Option<&'a Cells>],
    pub index: usize,
}

impl StoredRow<'_> {
    pub fn has_any_field(&self) -> bool {
        let fields = &self.columns[..self.view.fields().len()];
        fields.iter().flatten().any(|cells| cells.get(self.index).is_some())
    }

    /// The number that keeps rows of the same series and time apart in an event table.
    #[inline]
    pub fn arrival(&self) -> i64 {
        let column = self.columns.get(self.view.fields().len()).copied().flatten();
        tidewire_store::arrival(column, self.index)
    }
}

/// A series as the bus knows it.
pub(super) struct SeriesEncoder {
    /// The number that the reader of the rows has given the table.
    pub source: usize,
    point: Arc<str>,
    /// The encoded tags, or why they cannot be encoded.
    tags: Result<String, TagsError>,
    key: KeyHash,
}

impl SeriesEncoder {
    pub fn new(source: usize, table_tags: &TableTags<'_>, series: u32) -> Self {
        let point = table_tags.point_of(series);
        let tags = write_tags(table_tags.other_tags_of(series));
        let tags_text = tags.as_deref().unwrap_or_default();
        let key =
            RowRef { point: point.into(), tags: tags_text.into(), fields: Vec::new() }.key_hash();
        Self { source, point: point.into(), tags, key }
    }

    /// Appends the payload of a row to `out`, or nothing if it fails.
    #[inline]
    pub fn encode(&self, row: &StoredRow<'_>, out: &mut Vec<u8>) -> Result<(), UnfitRow<'_>> {
        let tags = self.tags.as_deref().map_err(UnfitRow::Tags)?;

        let mut fields = Vec::new();
        for (cells, field) in row.columns.iter().zip(row.view.fields()) {
            if let Some(cells) = cells
                && let Some(value) = cells.get(row.index)
            {
                fields.push(((&*field.name).into(), to_scalar(value)));
            }
        }
        // With the arrival numbers, a recorder of the replay keeps every row of an event table,
        // too.
        if row.view.arrival().is_some() {
            fields.push((ARRIVAL_FIELD.into(), ScalarRef::Integer(row.arrival())));
        }

        let sample = RowRef { point: (&*self.point).into(), tags: tags.into(), fields };
        sample.validate().map_err(UnfitRow::Invalid)?;
        sample.encode(Encoding::XCDR1, out);
        Ok(())
    }

    /// The metadata of a row's sample. A table keeps no writer, sequence number or reception time.
    #[inline]
    pub fn sample_info(&self, time: i64) -> SampleInfo {
        SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Default::default(),
            sequence: 0,
            key: self.key,
            state: Default::default(),
            point: self.point.clone(),
        }
    }
}

#[inline]
fn to_scalar(value: Value<'_>) -> ScalarRef<'_> {
    match value {
        Value::Float(number) => ScalarRef::Number(number),
        Value::Integer(number) => ScalarRef::Integer(number),
        Value::Unsigned(number) => ScalarRef::UnsignedInteger(number),
        Value::Boolean(flag) => ScalarRef::Flag(flag),
        Value::Text(text) => ScalarRef::Text(text.into()),
    }
}
