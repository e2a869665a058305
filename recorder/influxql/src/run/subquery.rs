//! Turns the rows that a subquery has returned into a [`Table`] of columns in memory, which the
//! outer query reads like a stored one.

use std::ops::Range;

use crate::plan::SelectPlan;
use crate::result::Series;
use crate::source::{Cells, Chunk, Column, Field, Scan, SourceError, Table, Take};
use crate::value::{FieldType, Value};

/// The result of a subquery for one measurement. Several rows of a series may have the same time.
pub(super) struct SubqueryTable {
    tags: Vec<String>,
    fields: Vec<Field>,
    series: Vec<SubquerySeries>,
}

struct SubquerySeries {
    tags: Vec<String>,
    times: Vec<i64>,
    /// One column for each field of the table.
    columns: Vec<OwnedColumn>,
}

struct OwnedColumn {
    cells: OwnedCells,
    valid: Vec<bool>,
}

enum OwnedCells {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Unsigned(Vec<u64>),
    Boolean(Vec<bool>),
    /// These stay values, so that they share their strings with the result.
    String(Vec<Value>),
}

/// A column of the subquery as a field of the table.
struct ResultField {
    field: Field,
    /// Where the rows of the result have it. Position 0 is the time.
    position: usize,
}

impl SubqueryTable {
    /// Takes the series of one measurement, each of which has a value for each of the `tags`.
    pub fn new(plan: &SelectPlan<'_>, tags: &[String], result: Vec<Series>) -> Self {
        let fields = result_fields(plan);
        let series = result
            .into_iter()
            .map(|series| SubquerySeries::new(series, &fields, plan.descending))
            .collect();
        Self {
            tags: tags.to_vec(),
            series,
            fields: fields.into_iter().map(|column| column.field).collect(),
        }
    }
}

/// The columns sorted by name, as [`Table::fields`] requires. Among equal names the first wins.
fn result_fields(plan: &SelectPlan<'_>) -> Vec<ResultField> {
    let mut fields: Vec<ResultField> = Vec::new();
    for (index, column) in plan.columns.iter().enumerate() {
        if fields.iter().all(|earlier| earlier.field.name != column.name) {
            let kind = column.kind.map_or(FieldType::Float, |kind| kind.field_type());
            fields.push(ResultField { field: Field::new(&column.name, kind), position: index + 1 });
        }
    }
    fields.sort_by(|a, b| a.field.name.cmp(&b.field.name));
    fields
}

impl SubquerySeries {
    fn new(mut series: Series, fields: &[ResultField], is_descending: bool) -> Self {
        let width = series.columns.len();
        // The rows of a table ascend, whatever the order of the query.
        if is_descending {
            series.values = series.values.chunks(width).rev().flatten().cloned().collect();
        }

        let values_at = |position: usize| series.values.iter().skip(position).step_by(width);
        let times = values_at(0).map(|value| if let Value::Time(time) = value { *time } else { 0 });
        let columns = fields
            .iter()
            .map(|column| collect_column(values_at(column.position), column.field.kind));
        Self {
            times: times.collect(),
            columns: columns.collect(),
            tags: series.tags.into_iter().map(|(_, value)| value).collect(),
        }
    }
}

impl OwnedColumn {
    /// The strings of some rows, for [`Self::slice`] to borrow. Columns of other types have none.
    fn texts(&self, rows: Range<usize>) -> Vec<&str> {
        match &self.cells {
            OwnedCells::String(cells) => cells[rows].iter().map(text_or_empty).collect(),
            _ => Vec::new(),
        }
    }

    fn slice<'a>(&'a self, rows: Range<usize>, texts: &'a [&'a str]) -> Column<'a> {
        let valid = Some(&self.valid[rows.clone()]);
        let cells = match &self.cells {
            OwnedCells::Float(cells) => Cells::Float(&cells[rows]),
            OwnedCells::Integer(cells) => Cells::Integer(&cells[rows]),
            OwnedCells::Unsigned(cells) => Cells::Unsigned(&cells[rows]),
            OwnedCells::Boolean(cells) => Cells::Boolean(&cells[rows]),
            OwnedCells::String(_) => Cells::String(texts),
        };
        Column { cells, valid }
    }
}

/// Casts values to one type. Those that cannot be cast become null.
fn collect_column<'a>(values: impl Iterator<Item = &'a Value>, kind: FieldType) -> OwnedColumn {
    let values: Vec<Option<Value>> = values.map(|value| value.cast(kind)).collect();

    // This unwraps the values of one variant, with a placeholder for each null.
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
        FieldType::Float => OwnedCells::Float(cells!(Float)),
        FieldType::Integer => OwnedCells::Integer(cells!(Integer)),
        FieldType::Unsigned => OwnedCells::Unsigned(cells!(Unsigned)),
        FieldType::Boolean => OwnedCells::Boolean(cells!(Boolean)),
        FieldType::String => OwnedCells::String(
            values.into_iter().map(|value| value.unwrap_or(Value::Null)).collect(),
        ),
    };
    OwnedColumn { cells, valid }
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
        for &number in scan.series {
            let series = &self.series[number];
            let start = series.times.partition_point(|time| time < scan.times.start());
            let end = series.times.partition_point(|time| time <= scan.times.end());

            let scanned = scan.fields.iter().map(|field| &series.columns[*field]);
            let texts: Vec<_> = scanned.clone().map(|column| column.texts(start..end)).collect();
            let columns: Vec<_> = scanned
                .zip(&texts)
                .map(|(column, texts)| column.slice(start..end, texts))
                .collect();

            // The series has only this chunk, so a `Break` has nothing to skip.
            let _ = take(number, &Chunk { times: &series.times[start..end], columns: &columns });
        }
        Ok(())
    }
}

fn text_or_empty(value: &Value) -> &str {
    if let Value::Text(text) = value { text } else { "" }
}
