//! Detects values that an import would overwrite.

use std::collections::{HashMap, HashSet};
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Cells, Kind, Piece, Rows, TableView, Value, Want};
use tidewire_table::timestamp_text;

/// A decimal with up to this many digits is the shortest one of its float.
pub const FLOAT_DIGITS: u8 = 15;

/// Rows of a file that a recording has with other values.
#[derive(Debug, Default)]
pub struct Conflicts {
    /// How many.
    pub rows: u64,
    /// The difference in the first one.
    pub first: Option<String>,
}

impl Conflicts {
    /// Looks up rows in the table's earlier contents. Returns how many existed, and how many with all their values.
    pub fn look(
        &mut self,
        rows: &Rows,
        before: &TableView,
        times: &RangeInclusive<i64>,
    ) -> (u64, u64) {
        let mut series = series_of(rows, before, times);
        if series.is_empty() {
            return (0, 0);
        }
        // In file order each block is opened once.
        before.all_series().sort(&mut series);
        // Of rows with equal series and time, the last one wins.
        let indices: HashMap<(u32, i64), usize> =
            rows.places().enumerate().map(|(row, place)| (place, row)).collect();
        let fields = before.fields();
        let mut columns = Vec::new();
        for (column, about) in rows.columns().enumerate() {
            let own = about.field_kind();
            let fits = |kind: Kind| kind == own || kind.is_number() && own.is_number();
            let field = fields.binary_search_by(|it| (*it.name).cmp(about.field())).ok();
            let field = field.filter(|field| fits(fields[*field].kind));
            columns.extend(field.map(|field| (column, field)));
        }
        let decimals: Vec<_> = rows.columns().map(|about| about.decimal()).collect();
        let decimal = |column: usize, row: usize| decimals[column]?.read(rows.get(column, row)?);
        let timestamps = timestamp_texts(rows);
        let value = |column: usize, row: usize| {
            if let Some(texts) = &timestamps[column] {
                return texts.get(row);
            }
            decimal(column, row)
                .map(|it| Value::Float(it.to_f64()))
                .or_else(|| rows.get(column, row))
        };
        let wanted: Vec<usize> = columns.iter().map(|(_, field)| *field).collect();
        let want = Want { times: times.clone(), ..Want::new(&series, &wanted) };
        let (mut known, mut whole, width) = (0, 0, rows.columns().len());
        let mut take = |series: u32, piece: &Piece<'_>| {
            for (time, at) in piece.times.iter().zip(piece.rows.clone()) {
                let Some(row) = indices.get(&(series, *time)) else { continue };
                known += 1;
                let pairs =
                    columns.iter().zip(piece.cells).filter_map(|((column, field), cells)| {
                        Some((field, cells.as_ref()?.get(at)?, value(*column, *row)?))
                    });
                let values = (0..width).filter(|column| rows.get(*column, *row).is_some()).count();
                let differs = pairs.clone().find(|(_, was, is)| !is_same(was, is));
                // Longer decimals may differ where their floats do not.
                let is_long = |column| {
                    decimal(column, *row).is_some_and(|it| it.trimmed().digits() > FLOAT_DIGITS)
                };
                whole += u64::from(
                    differs.is_none() && pairs.count() == values && !(0..width).any(is_long),
                );
                if let Some((field, was, is)) = differs {
                    self.rows += 1;
                    self.first.get_or_insert_with(|| {
                        let (time, name) = (shown_time(*time), &fields[*field].name);
                        format!(
                            "`{name}` at {time} was {}, and here it is {}",
                            shown(&was),
                            shown(&is)
                        )
                    });
                }
            }
            ControlFlow::Continue(())
        };
        before.read_past_damage(&want, &mut take, &mut |_| {});
        (known, whole)
    }
}

/// For each column of timestamps, the strings that a view has of them.
fn timestamp_texts(rows: &Rows) -> Vec<Option<Cells>> {
    let texts = |column: usize| {
        let mut texts = Cells::new(Kind::Text);
        for row in 0..rows.places().len() {
            match rows.get(column, row) {
                Some(Value::Integer(time)) => texts.push(Value::Text(&timestamp_text(time))),
                _ => texts.fill_to(row + 1),
            }
        }
        texts
    };
    rows.columns().enumerate().map(|(at, it)| it.is_timestamp().then(|| texts(at))).collect()
}

/// The series of some rows that a table may have in a time range, ascending.
pub fn series_of(rows: &Rows, table: &TableView, times: &RangeInclusive<i64>) -> Vec<u32> {
    let mut series = table.series_in(times);
    if !series.is_empty() {
        let own: HashSet<u32> = rows.places().map(|(series, _)| series).collect();
        series.retain(|series| own.contains(series));
    }
    series
}

pub fn shown_time(time: i64) -> String {
    let own = jiff::Timestamp::from_nanosecond(time.into());
    own.map_or_else(|_| time.to_string(), |own| own.to_string())
}

/// Whether two values are equal. A field may have been converted to floats.
fn is_same(one: &Value<'_>, other: &Value<'_>) -> bool {
    let number = |value: &Value<'_>| match value {
        Value::Float(number) => Some(*number),
        Value::Integer(number) => Some(*number as f64),
        Value::Unsigned(number) => Some(*number as f64),
        Value::Boolean(_) | Value::Text(_) => None,
    };
    match (number(one), number(other)) {
        _ if one == other => true,
        (Some(one), Some(other)) => one == other || one.is_nan() && other.is_nan(),
        _ => false,
    }
}

fn shown(value: &Value<'_>) -> String {
    match value {
        Value::Float(number) => number.to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Unsigned(number) => number.to_string(),
        Value::Boolean(flag) => flag.to_string(),
        Value::Text(text) => format!("`{}`", text.chars().take(40).collect::<String>()),
    }
}
