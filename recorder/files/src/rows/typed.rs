//! Converts the values of timestamp fields and list fields for the sink.
//!
//! Readers give the sink only numbers, booleans and strings. If they declare a field as one of
//! these types, its values go to a special column of the batch: timestamps as nanoseconds, lists as
//! JSON.

use std::collections::BTreeMap;
use std::io;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};
use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};
use tidewire_store::{Decimal, DecimalType, LogicalType, Rows, Value};
use tidewire_table::{Column as StoredColumn, Table};

use super::conflicts::MAX_QUOTED_CHARS;
use super::sink::FileColumn;

/// Readers declare this for exact decimals of unknown size. The scale grows with the values.
pub const WIDEST_DECIMAL: DecimalType = DecimalType { precision: Decimal::MAX_DIGITS, scale: 0 };

/// The type of a field, and how a reader gives its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclaredType {
    /// Timestamps as ISO 8601 text.
    TimeTexts,
    /// Timestamps as nanoseconds since 1970, or as text.
    TimeCounts,
    /// Lists of this type, as JSON text.
    List(String),
}

impl DeclaredType {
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

    fn column(&self, field: &str) -> StoredColumn {
        match self {
            Self::TimeTexts | Self::TimeCounts => StoredColumn::of_timestamps(field),
            Self::List(ty) => StoredColumn::of_lists(field, ty),
        }
    }
}

#[derive(Debug)]
struct TypedTarget {
    batch_column: usize,
    ty: DeclaredType,
}

#[derive(Debug, Default)]
pub struct TypedFields {
    /// The zone of times that name none, unless it is UTC.
    pub zone: Option<TimeZone>,
    /// The zones that the file states for fields, which `zone` overrides.
    pub stated_zones: BTreeMap<String, TimeZone>,
    /// The declared fields of the current table, by name.
    declared: BTreeMap<String, DeclaredType>,
    /// For each column of the file, where its values go if it is such a field.
    targets: Vec<Option<TypedTarget>>,
    /// For each timestamp field, the first text that is no time.
    misfits: BTreeMap<String, String>,
}

impl TypedFields {
    pub fn new(zone: Option<TimeZone>) -> Self {
        Self { zone, ..Self::default() }
    }

    pub fn declare(&mut self, field: &str, ty: DeclaredType) {
        self.declared.insert(field.to_owned(), ty);
    }

    /// Prepares for the rows of another table.
    pub fn forget_declarations(&mut self) {
        self.declared.clear();
    }

    /// Prepares for reading the file again.
    pub fn restart(&mut self) {
        self.misfits.clear();
    }

    /// Adds the typed fields among some columns to a batch. A timestamp field of the `stored` table
    /// needs no declaration.
    pub fn prepare(&mut self, columns: &[FileColumn], stored: Option<&Table>, rows: &mut Rows) {
        self.targets.clear();
        for column in columns {
            let Some(ty) = self.type_of(column, stored) else {
                self.targets.push(None);
                continue;
            };
            let StoredColumn { name, kind } = ty.column(&column.name);
            self.targets.push(Some(TypedTarget { batch_column: rows.column(&name, kind), ty }));
        }
    }

    fn type_of(&self, column: &FileColumn, stored: Option<&Table>) -> Option<DeclaredType> {
        if column.is_tag {
            return None;
        }
        if let Some(declared) = self.declared.get(&column.name) {
            return Some(declared.clone());
        }
        let stored = stored?.schema.read().logical_type(&column.name)?;
        (stored == LogicalType::Timestamp).then_some(DeclaredType::TimeTexts)
    }

    /// Returns the batch's column and the stored form for a value in the file's column at `index`,
    /// or `None` if it is stored as an ordinary value.
    pub fn convert<'v>(
        &mut self,
        index: usize,
        column: &FileColumn,
        value: Value<'v>,
        row_time: i64,
    ) -> Option<(usize, Value<'v>)> {
        let TypedTarget { batch_column, ty } = self.targets.get(index)?.as_ref()?;
        match (ty, value) {
            (DeclaredType::List(_), Value::Text(_))
            | (DeclaredType::TimeCounts, Value::Integer(_)) => Some((*batch_column, value)),
            (DeclaredType::TimeTexts | DeclaredType::TimeCounts, Value::Text(text)) => {
                let zone = self.zone.as_ref().or_else(|| self.stated_zones.get(&column.name));
                let time = parse_time(text, zone, Some(row_time));
                if time.is_none() && !self.misfits.contains_key(&column.name) {
                    let example = text.chars().take(MAX_QUOTED_CHARS).collect();
                    self.misfits.insert(column.name.clone(), example);
                }
                Some((*batch_column, Value::Integer(time?)))
            }
            _ => None,
        }
    }

    /// Returns a note for each timestamp field with other texts.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.misfits.iter().map(|(field, text)| {
            format!(
                "`{text}` in the timestamp field `{field}` is no ISO 8601 time from 1677 to 2262: \
                 such values are stored as strings, and are NULL in SQL"
            )
        })
    }
}

/// The JSON text of a list field. Lists of numbers keep the text that they had as strings:
/// `[1, 2]`.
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

/// Returns the nanoseconds since 1970 of an ISO 8601 time. Without an offset it is in `zone`, or
/// else in UTC. A local time that comes twice when summer time ends is the one closer to `near`, or
/// else the earlier one.
pub fn parse_time(text: &str, zone: Option<&TimeZone>, near: Option<i64>) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let time = match (pieces.to_numeric_offset(), zone) {
        (Some(offset), _) => offset.to_timestamp(local).ok()?,
        (None, Some(zone)) => resolve_local_time(local, zone, near)?,
        (None, None) => Offset::UTC.to_timestamp(local).ok()?,
    };
    time.as_nanosecond().try_into().ok()
}

fn resolve_local_time(local: DateTime, zone: &TimeZone, near: Option<i64>) -> Option<Timestamp> {
    let candidates = zone.to_ambiguous_timestamp(local);
    let usual = candidates.compatible().ok()?;
    let later = candidates.later().ok()?;
    let Some(near) = near else { return Some(usual) };
    let distance = |time: Timestamp| time.as_nanosecond().abs_diff(near.into());
    Some(if distance(later) < distance(usual) { later } else { usual })
}
