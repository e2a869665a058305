//! Two readings of line protocol, for tests and fuzzing to compare: [`read`] uses the fast reader
//! of this crate, and [`expected`] applies the same rules plainly to the output of the general
//! parser.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use tidewire_line::{FieldValue, lines, parse};
use tidewire_points::{Heads, Lines, Report, Target};
use tidewire_table::{Batch, Kind, Registry, Value};

/// Values by table, tags, time and field.
pub type Rows = BTreeMap<(String, Vec<(String, String)>, i64), BTreeMap<String, String>>;

/// The kind of each field so far, by measurement and field name.
pub type Kinds = HashMap<(String, String), Kind>;

/// The time of lines that have none.
const NOW: i64 = 5;
/// Timestamps are in microseconds.
const UNIT_NS: i64 = 1000;

/// Older lines are beyond the retention policy.
const OLDEST_NS: i64 = -7000;

pub fn target() -> Target<'static> {
    Target { unit: UNIT_NS, now: NOW, since: OLDEST_NS, ..Target::default() }
}

/// Reads lines with the fast reader, as if they arrived in pieces.
pub fn read(
    heads: &Heads,
    registry: &Arc<Registry>,
    text: &[u8],
    mut next_piece_len: impl FnMut() -> usize,
) -> (Rows, Report) {
    let mut lines = Lines::new(heads, Batch::new(registry.clone()), target());
    let mut consumed = 0;
    let mut arrived = 0;
    loop {
        arrived = (arrived + next_piece_len()).min(text.len());
        consumed += lines.read(&text[consumed..arrived], arrived == text.len());
        if arrived == text.len() {
            break;
        }
    }
    assert_eq!(consumed, text.len());

    let (batch, report) = lines.end();
    (rows_of(batch), report)
}

fn rows_of(batch: Batch) -> Rows {
    let mut found = Rows::new();
    for (table, run) in batch.into_runs() {
        let series = table.series.read();
        let schema = table.schema.read();
        for span in &run.spans {
            let mut tags: Vec<(String, String)> = (series.tags().enumerate())
                .map(|(tag, name)| (name.to_string(), series.value(span.series, tag).to_owned()))
                .filter(|(_, value)| !value.is_empty())
                .collect();
            tags.sort();
            for row in span.rows() {
                let fields = run.columns.iter().filter_map(|(column, cells)| {
                    let name = schema.columns()[*column as usize].name.to_string();
                    Some((name, format!("{:?}", cells.get(row)?)))
                });
                let key = (table.name.name.clone(), tags.clone(), run.times[row]);
                found.insert(key, fields.collect());
            }
        }
    }
    found
}

/// Reads lines with the general parser. Returns the rows, and the numbers of lines taken and
/// refused.
pub fn expected(text: &[u8], kinds: &mut Kinds) -> (Rows, u64, u64) {
    let mut rows = Rows::new();
    let mut taken = 0;
    let mut refused = 0;
    for bytes in lines(text) {
        match add_line(bytes, &mut rows, kinds) {
            LineOutcome::Blank => {}
            LineOutcome::Taken => taken += 1,
            LineOutcome::Refused => refused += 1,
        }
    }
    (rows, taken, refused)
}

enum LineOutcome {
    /// The line is empty or a comment.
    Blank,
    Taken,
    Refused,
}

fn add_line(bytes: &[u8], rows: &mut Rows, kinds: &mut Kinds) -> LineOutcome {
    let line = match std::str::from_utf8(bytes).ok().map(parse) {
        Some(Ok(None)) => return LineOutcome::Blank,
        Some(Ok(Some(line))) => line,
        _ => return LineOutcome::Refused,
    };
    let Some(time) = line.timestamp.map_or(Some(NOW), |time| time.checked_mul(UNIT_NS)) else {
        return LineOutcome::Refused;
    };
    let measurement = line.measurement.to_string();
    let fields: Vec<(String, Value<'_>)> =
        line.fields.iter().map(|(name, value)| (name.to_string(), table_value(value))).collect();

    let has_reserved_name = line.tags.iter().any(|(name, _)| name == "time")
        || fields.iter().any(|(name, _)| name == "time");
    let changes_kind = fields.iter().any(|(name, value)| {
        let known = kinds.get(&(measurement.clone(), name.clone()));
        known.is_some_and(|kind| *kind != value.kind())
    });
    if time < OLDEST_NS || has_reserved_name || changes_kind {
        return LineOutcome::Refused;
    }

    let mut tags: Vec<_> =
        line.tags.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    tags.sort();
    let row = rows.entry((measurement.clone(), tags, time)).or_default();
    for (name, value) in fields {
        kinds.insert((measurement.clone(), name.clone()), value.kind());
        row.insert(name, format!("{value:?}"));
    }
    LineOutcome::Taken
}

fn table_value<'a>(value: &'a FieldValue<'_>) -> Value<'a> {
    match value {
        FieldValue::Float(value) => Value::Float(*value),
        FieldValue::Integer(value) => Value::Integer(*value),
        FieldValue::Unsigned(value) => Value::Unsigned(*value),
        FieldValue::Boolean(value) => Value::Boolean(*value),
        FieldValue::String(value) => Value::Text(value),
    }
}
