//! The timestamp fields and list fields of an import.

use std::collections::BTreeMap;
use std::io;

use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;
use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};
use tidewire_store::{LogicalType, Rows, Value};
use tidewire_table::{Column as Stored, Table};

use super::sink::Column;

/// The type of a field, and how a reader gives its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declared {
    /// Timestamps as ISO 8601 text.
    TimeTexts,
    /// Timestamps as nanoseconds since 1970, or as text.
    TimeCounts,
    /// Lists of this type, as JSON text.
    List(String),
}

impl Declared {
    /// What messages call such a field.
    pub fn name(&self) -> &'static str {
        match self {
            Self::TimeTexts | Self::TimeCounts => "timestamp",
            Self::List(_) => "list",
        }
    }

    /// Whether a field of the recording can take its values.
    pub fn fits(&self, stored: &LogicalType) -> bool {
        match self {
            Self::TimeTexts | Self::TimeCounts => *stored == LogicalType::Timestamp,
            Self::List(_) => matches!(stored, LogicalType::List(_)),
        }
    }

    fn column(&self, field: &str) -> Stored {
        match self {
            Self::TimeTexts | Self::TimeCounts => Stored::of_timestamps(field),
            Self::List(ty) => Stored::of_lists(field, ty),
        }
    }
}

#[derive(Debug, Default)]
pub struct TypedFields {
    /// The zone of times that name none, unless it is UTC.
    pub zone: Option<TimeZone>,
    /// The zones that the file states for fields, which `zone` overrides.
    pub stated_zones: BTreeMap<String, TimeZone>,
    /// Those of the current table, by name.
    declared: BTreeMap<String, Declared>,
    /// For each column of a row that is such a field, its index in the batch and its type.
    places: Vec<Option<(usize, Declared)>>,
    /// For each timestamp field, the first text that is no time.
    misfits: BTreeMap<String, String>,
}

impl TypedFields {
    pub fn declare(&mut self, field: &str, ty: Declared) {
        self.declared.insert(field.to_owned(), ty);
    }

    /// The next rows are of another table.
    pub fn forget_declarations(&mut self) {
        self.declared.clear();
    }

    /// The file is read again from its beginning.
    pub fn restart(&mut self) {
        self.misfits.clear();
    }

    /// Adds the fields among some columns to a batch. A timestamp field of the `stored` table needs no declaration.
    pub fn prepare(&mut self, columns: &[Column], stored: Option<&Table>, rows: &mut Rows) {
        self.places.clear();
        for column in columns {
            let place = self.type_of(column, stored).map(|ty| {
                let Stored { name, kind } = ty.column(&column.name);
                (rows.column(&name, kind), ty)
            });
            self.places.push(place);
        }
    }

    fn type_of(&self, column: &Column, stored: Option<&Table>) -> Option<Declared> {
        if column.is_tag {
            return None;
        }
        if let Some(declared) = self.declared.get(&column.name) {
            return Some(declared.clone());
        }
        let stored = stored?.schema.read().logical_type(&column.name)?;
        (stored == LogicalType::Timestamp).then_some(Declared::TimeTexts)
    }

    /// The index in the batch and the stored form of a value in the column `at` of a row. `None` if it is stored as it is.
    pub fn convert<'v>(
        &mut self,
        at: usize,
        column: &Column,
        value: Value<'v>,
        row_time: i64,
    ) -> Option<(usize, Value<'v>)> {
        let (place, ty) = self.places.get(at)?.as_ref()?;
        match (ty, value) {
            (Declared::List(_), Value::Text(_)) | (Declared::TimeCounts, Value::Integer(_)) => {
                Some((*place, value))
            }
            (Declared::TimeTexts | Declared::TimeCounts, Value::Text(text)) => {
                let zone = self.zone.as_ref().or_else(|| self.stated_zones.get(&column.name));
                let time = parse_time(text, zone, Some(row_time));
                if time.is_none() && !self.misfits.contains_key(&column.name) {
                    self.misfits.insert(column.name.clone(), text.chars().take(40).collect());
                }
                Some((*place, Value::Integer(time?)))
            }
            _ => None,
        }
    }

    /// What differs from the file.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.misfits.iter().map(|(field, text)| {
            format!(
                "`{text}` in the timestamp field `{field}` is no ISO 8601 time from 1677 to 2262: such values are stored as strings, and are NULL in SQL"
            )
        })
    }
}

/// The JSON text of a list field. Lists of numbers keep the text that they had as strings: `[1, 2]`.
pub fn list_text(list: &impl Serialize) -> serde_json::Result<String> {
    let mut text = Vec::new();
    list.serialize(&mut Serializer::with_formatter(&mut text, SpacedElements))?;
    String::from_utf8(text).map_err(serde::ser::Error::custom)
}

struct SpacedElements;

impl Formatter for SpacedElements {
    fn begin_array_value<W>(&mut self, out: &mut W, is_first: bool) -> io::Result<()>
    where
        W: io::Write + ?Sized,
    {
        if is_first { Ok(()) } else { out.write_all(b", ") }
    }
}

/// The nanoseconds since 1970 of an ISO 8601 time. Without an offset it is in `zone`, or else in UTC. A local time that comes twice
/// when summer time ends is the one closer to `near`, or else the earlier one.
pub fn parse_time(text: &str, zone: Option<&TimeZone>, near: Option<i64>) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let time = match (pieces.to_numeric_offset(), zone) {
        (None, Some(zone)) => {
            let candidates = zone.to_ambiguous_timestamp(local);
            let (usual, later) = (candidates.compatible().ok()?, candidates.later().ok()?);
            let distance =
                |time: jiff::Timestamp| near.map(|near| time.as_nanosecond().abs_diff(near.into()));
            if distance(later) < distance(usual) { later } else { usual }
        }
        (offset, _) => offset.unwrap_or(jiff::tz::Offset::UTC).to_timestamp(local).ok()?,
    };
    time.as_nanosecond().try_into().ok()
}
