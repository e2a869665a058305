//! The result of a subquery as a table for the outer query.

use std::ops::ControlFlow;

use crate::plan::Query;
use crate::result::Series;
use crate::source::{Cells, Chunk, Column, Field, Scan, SourceError, Table, Take};
use crate::value::{FieldType, Value};

/// Rows in memory. Several may have one time.
pub(super) struct SubqueryTable {
    tags: Vec<String>,
    fields: Vec<Field>,
    series: Vec<Rows>,
}

struct Rows {
    tags: Vec<String>,
    times: Vec<i64>,
    /// In the order of the fields.
    columns: Vec<Stored>,
}

struct Stored {
    cells: Owned,
    valid: Vec<bool>,
}

enum Owned {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
    Boolean(Vec<bool>),
    String(Vec<Value>),
}

impl SubqueryTable {
    /// The series of one measurement. Each has the same tags.
    pub fn new(query: &Query<'_>, tags: &[String], result: Vec<Series>) -> Self {
        // Of columns with equal names the first wins.
        let mut columns: Vec<(usize, Field)> = Vec::new();
        for (i, column) in query.columns.iter().enumerate() {
            let kind = column.kind.map_or(FieldType::Float, |kind| kind.field_type());
            if columns.iter().all(|(_, known)| known.name != column.name) {
                columns.push((i + 1, Field::new(&column.name, kind)));
            }
        }
        columns.sort_by(|(_, a), (_, b)| a.name.cmp(&b.name));
        let series = result.into_iter().map(|mut series| {
            let width = series.columns.len();
            if query.descending {
                let rows = series.values.chunks(width).rev().flatten().cloned();
                series.values = rows.collect();
            }
            let column = |at: usize| series.values.iter().skip(at).step_by(width);
            let time = |value: &Value| if let Value::Time(time) = value { *time } else { 0 };
            Rows {
                times: column(0).map(time).collect(),
                columns: columns.iter().map(|(at, field)| store(column(*at), field.kind)).collect(),
                tags: series.tags.into_iter().map(|(_, value)| value).collect(),
            }
        });
        Self {
            tags: tags.to_vec(),
            series: series.collect(),
            fields: columns.into_iter().map(|(_, field)| field).collect(),
        }
    }
}

fn store<'a>(values: impl Iterator<Item = &'a Value>, kind: FieldType) -> Stored {
    let values: Vec<Option<Value>> = values.map(|value| value.cast(kind)).collect();
    macro_rules! cells {
        ($variant:ident) => {
            values
                .iter()
                .map(|value| match value {
                    Some(Value::$variant(value)) => *value,
                    _ => Default::default(),
                })
                .collect()
        };
    }
    let valid = values.iter().map(Option::is_some).collect();
    let cells = match kind {
        FieldType::Float => Owned::Float(cells!(Float)),
        FieldType::Integer => Owned::Integer(cells!(Integer)),
        FieldType::Unsigned => Owned::Unsigned(cells!(Unsigned)),
        FieldType::Boolean => Owned::Boolean(cells!(Boolean)),
        FieldType::String => {
            Owned::String(values.into_iter().map(|value| value.unwrap_or(Value::Null)).collect())
        }
    };
    Stored { cells, valid }
}

impl Table for SubqueryTable {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn series(&self) -> usize {
        self.series.len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.series[series].tags[tag]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        for series in scan.series {
            let rows = &self.series[*series];
            let range = rows.times.partition_point(|time| time < scan.times.start())
                ..rows.times.partition_point(|time| time <= scan.times.end());
            let texts: Vec<Vec<&str>> = scan
                .fields
                .iter()
                .map(|field| match &rows.columns[*field].cells {
                    Owned::String(cells) => cells[range.clone()].iter().map(text).collect(),
                    _ => Vec::new(),
                })
                .collect();
            let columns: Vec<Column<'_>> = scan
                .fields
                .iter()
                .zip(&texts)
                .map(|(field, texts)| {
                    let Stored { cells, valid } = &rows.columns[*field];
                    let cells = match cells {
                        Owned::Float(cells) => Cells::Float(&cells[range.clone()]),
                        Owned::Integer(cells) => Cells::Integer(&cells[range.clone()]),
                        Owned::Unsigned(cells) => Cells::Unsigned(&cells[range.clone()]),
                        Owned::Boolean(cells) => Cells::Boolean(&cells[range.clone()]),
                        Owned::String(_) => Cells::String(texts),
                    };
                    Column { cells, valid: Some(&valid[range.clone()]) }
                })
                .collect();
            let chunk = Chunk { times: &rows.times[range.clone()], columns: &columns };
            // There is one chunk, so nothing is left after `Break`.
            let (ControlFlow::Continue(()) | ControlFlow::Break(())) = take(*series, &chunk);
        }
        Ok(())
    }
}

fn text(value: &Value) -> &str {
    if let Value::Text(text) = value { text } else { "" }
}
