//! Renders the result of a query for a terminal: as a table, with one value per line (`\x`), or as
//! charts (`\chart`).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io::{self, IsTerminal};

use serde_json::Value;
use tidewire_edge::base::output::{plain, plain_lines};
use tidewire_edge::base::table::Column;
use tidewire_edge::base::wrap::{width, wrap};
use tidewire_edge::base::{Usage, output};
use tidewire_query::arrow::datatypes::DataType;
use tidewire_query::{Format, Table};

use crate::cli::analytics::chart::{self, Chart, terminal};

/// The most charts that are drawn for one result.
const MAX_CHARTS: usize = 6;

/// The height of a chart, in lines.
const CHART_HEIGHT: usize = 8;

/// What [`Table::to_text`] puts between two columns.
const COLUMN_GAP: &str = "  ";

/// Writes a result; on a terminal a table is [`aligned`].
pub fn write(table: &Table, format: Format, out: &mut dyn io::Write) -> io::Result<()> {
    if format == Format::Table && io::stdout().is_terminal() {
        return out.write_all(aligned(table, None).as_bytes());
    }
    table.write(format, out)
}

/// A result as a table. One that is wider than the terminal is laid out as Tidewire's own tables
/// are; a pipe gets one line for each row.
pub fn aligned(table: &Table, max_rows: Option<usize>) -> String {
    let text = table.to_text(max_rows);
    if !io::stdout().is_terminal() {
        return text;
    }

    // The text has a header, a rule and the rows, and then a footer of one line and the notes.
    let lines: Vec<&str> = text.lines().collect();
    let (grid, footer) = lines.split_at(lines.len().saturating_sub(1 + table.notes().len()));
    let terminal_width = output::columns();
    let is_too_wide = grid.iter().any(|line| width(line) > terminal_width);
    let grid = match grid {
        [_header, rule, rows @ ..] if is_too_wide => fit_to_terminal(table, rule, rows),
        _ => grid.iter().flat_map(|line| [*line, "\n"]).collect(),
    };
    format!("{grid}{}\n", wrap(&footer.join("\n"), terminal_width))
}

/// Takes the formatted `rows` apart, and lays their cells out again within the terminal's width.
fn fit_to_terminal(table: &Table, rule: &str, rows: &[&str]) -> String {
    let names: Vec<_> = table.columns().iter().map(|name| plain(name)).collect();
    let titles: Vec<_> = names
        .iter()
        .zip(table.schema().fields())
        .map(|(name, field)| Column::named(name, field.data_type().is_numeric()))
        .collect();
    let rows: Vec<_> = rows.iter().map(|row| cells(row, rule, table)).collect();
    output::table_of(&titles, &rows)
}

/// The cells in a line of [`Table::to_text`], whose `rule` underlines each column.
fn cells(line: &str, rule: &str, table: &Table) -> Vec<String> {
    let mut rest = line.chars();
    let mut cells = Vec::new();
    for (dashes, field) in rule.split(COLUMN_GAP).zip(table.schema().fields()) {
        let padded: String =
            rest.by_ref().take(dashes.chars().count() + COLUMN_GAP.len()).collect();
        // Strings keep their indentation, as the lines of a plan do.
        let cell = if field.data_type().is_numeric() { padded.trim() } else { padded.trim_end() };
        cells.push(cell.to_owned());
    }
    cells
}

/// Each row as lines of a name and a value.
pub fn expanded(table: &Table) -> String {
    let width = table.columns().iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let mut out = String::new();
    for (index, row) in table.rows().enumerate() {
        let _ = writeln!(out, "─[ row {} ]{}", index + 1, "─".repeat(width));
        for (name, value) in table.columns().iter().zip(&row) {
            let _ = writeln!(out, "{:width$} │ {}", plain(name), plain_lines(&value_text(value)));
        }
    }
    let _ = writeln!(out, "({})", output::number(table.len() as u64, "row"));
    out
}

/// A value as a user reads it: a string has no quotes, and NULL is empty.
pub fn value_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Charts the named numeric column, or the first, over time. Each combination of string values gets
/// its own chart.
pub fn chart(table: &Table, column: &str) -> Result<String, Usage> {
    let types: Vec<&DataType> =
        table.schema().fields().iter().map(|field| field.data_type()).collect();
    let time_column = types
        .iter()
        .position(|data_type| matches!(data_type, DataType::Timestamp(..)))
        .ok_or_else(|| Usage("a chart needs the time of each value: select time, too".into()))?;
    let value_column = find_value_column(table, &types, column)?;
    let series = split_into_series(table, &types, time_column, value_column);
    let series_count = series.len();

    // All charts get the same time axis.
    let shown_times = || series.values().take(MAX_CHARTS).flatten().map(|(time, _)| *time);
    let times = shown_times().min().zip(shown_times().max());

    let mut out = String::new();
    for (labels, mut points) in series.into_iter().take(MAX_CHARTS) {
        points.sort_by_key(|(time, _)| *time);
        let mut title = vec![table.columns()[value_column].clone()];
        title.extend(labels);
        let chart = Chart { title: title.join(", "), points, times, ..Chart::default() };
        out += &terminal(&chart, chart::width(), CHART_HEIGHT);
    }
    if series_count > MAX_CHARTS {
        let _ = writeln!(out, "({MAX_CHARTS} of {series_count} charts shown: filter with WHERE)");
    }
    Ok(out)
}

/// The index of the numeric column `name`, or of the first numeric column if `name` is empty.
fn find_value_column(table: &Table, types: &[&DataType], name: &str) -> Result<usize, Usage> {
    let numeric: Vec<usize> = (0..types.len()).filter(|&index| types[index].is_numeric()).collect();
    let Some(&first_numeric) = numeric.first() else {
        return Err(Usage("a chart needs a numeric column".into()));
    };
    if name.is_empty() {
        return Ok(first_numeric);
    }

    let columns = table.columns();
    match columns.iter().position(|column| column.eq_ignore_ascii_case(name.trim_matches('"'))) {
        Some(index) if numeric.contains(&index) => Ok(index),
        _ => {
            let names: Vec<&str> = numeric.iter().map(|&index| &*columns[index]).collect();
            Err(Usage(format!(
                "there is no numeric column {name:?}; there are {}",
                names.join(", ")
            )))
        }
    }
}

/// Groups the points (time in ns, value) by their labels: the values of all columns that are
/// neither numeric nor the time.
fn split_into_series(
    table: &Table,
    types: &[&DataType],
    time_column: usize,
    value_column: usize,
) -> BTreeMap<Vec<String>, Vec<(i64, f64)>> {
    let label_columns: Vec<usize> = (0..types.len())
        .filter(|&index| !types[index].is_numeric() && index != time_column)
        .collect();
    let mut series: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in table.float_rows() {
        let Some(time) = row[time_column].as_str().and_then(parse_time) else { continue };
        let labels = label_columns.iter().map(|&index| value_text(&row[index])).collect();
        let value = row[value_column].as_f64().unwrap_or(f64::NAN);
        series.entry(labels).or_default().push((time, value));
    }
    series
}

/// Parses a time of a result into ns.
fn parse_time(text: &str) -> Option<i64> {
    let timestamp: jiff::Timestamp = match text.parse() {
        Ok(time) => time,
        // A time without a zone is UTC.
        Err(_) => format!("{text}Z").parse().ok()?,
    };
    i64::try_from(timestamp.as_nanosecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn charts_of_several_series_have_the_same_times() {
        let dir = tempfile::tempdir().unwrap();
        let store = tidewire_store::Store::open(dir.path(), Default::default()).unwrap();
        store.close().unwrap();
        let rows = "(1, 'a', 1.0), (3600, 'a', 2.0), (1800, 'b', 1.0), (1801, 'b', 2.0)";
        let sql = format!(
            "SELECT to_timestamp(t) AS time, k, v FROM (VALUES {rows}) AS all_rows(t, k, v)"
        );
        let table = tidewire_query::Engine::open(dir.path()).unwrap().sql_blocking(&sql).unwrap();
        let drawn = chart(&table, "").unwrap();
        let axes: Vec<&str> = drawn.lines().filter(|line| line.contains("01:00:00")).collect();
        assert_eq!(axes.len(), 2, "{drawn}");
        assert_eq!(axes[0], axes[1], "{drawn}");
    }
}
