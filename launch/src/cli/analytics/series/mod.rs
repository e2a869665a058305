//! Reads the numeric time series of a CSV file, for commands that analyse them without a bus.
//!
//! Some columns say which *collection point* (machine) a row is of; their values, joined by `/`,
//! are its name. The other numeric columns are *measurements*, unless their names mark them as
//! *labels*.

mod offsets;
mod table;

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use anyhow::Context;
use tidewire_csv::{Cell, CsvError, Kind, Line, Reading};
use tidewire_detect::is_measurement;
use tidewire_edge::base::output;
use tidewire_files::rows::{Imported, Rejected, series_note};
use tidewire_forecast::Zone;

use self::offsets::UtcOffsets;
use self::table::SeriesRow;
pub use self::table::SeriesTable;
use super::input::point_column;
use super::machines;
use crate::cli::recording::file_options::FileOptions;
use crate::kinds::csv::CsvFormat;
use crate::kinds::forecast::time_zone;

/// This many invalid rows are reported with their reasons, and the others only counted.
const MAX_REPORTED_ROWS: usize = 10;

/// Reads a file. Empty `wanted_columns` select all measurements, and empty `wanted_points` all
/// collection points. Invalid rows are reported and skipped.
pub fn read(
    file: &Path,
    options: &FileOptions,
    wanted_columns: &[String],
    wanted_points: &[String],
) -> anyhow::Result<SeriesTable> {
    anyhow::ensure!(
        !file.is_dir(),
        "{0} is a folder: for a recording write -d {0}",
        file.display()
    );
    let failed = || format!("cannot scan {}", file.display());
    let format = &options.reading;
    let mut source =
        Reading::open_with_header(file, &format.options(), options.header).with_context(failed)?;
    let machine_names = machines::in_csv(&source, options, wanted_columns).with_context(failed)?;
    let roles = ColumnRoles::assign(&mut source, &machine_names, wanted_columns, file)?;

    let mut collector = RowCollector {
        point_columns: &roles.points,
        value_columns: &roles.values,
        time_cell: source.time_cells().last().copied(),
        wanted_points,
        ..RowCollector::default()
    };
    let read = source.each(&mut |line| {
        collector.add(line);
        Ok::<_, CsvError>(())
    });
    let trailing_notes = read.with_context(failed)?;
    for note in collector.invalid.rejected_notes(output::number) {
        output::note(&note);
    }
    collector.require_rows(file)?;

    let mut notes = source.guesses().to_vec();
    notes.extend(source.notes().into_iter().chain(trailing_notes));
    if !machine_names.is_empty() {
        notes.push(series_note(&machine_names));
    }
    notes.extend(roles.notes());
    notes.extend(note_on_empty_cells(&collector.rows));

    let zones = zones(format, &source, collector.offsets)?;
    Ok(SeriesTable::new(
        roles.names_of(&roles.values),
        collector.points,
        zones,
        collector.rows,
        notes,
    ))
}

/// What becomes of each column. All lists but `names` hold indices of columns.
struct ColumnRoles {
    names: Vec<String>,
    /// The columns that name the collection point.
    points: Vec<usize>,
    /// The columns that become series.
    values: Vec<usize>,
    /// The labels that are left out because the user has named no columns.
    omitted_labels: Vec<usize>,
    ignored_texts: Vec<usize>,
}

impl ColumnRoles {
    /// This also makes `source` read the columns of the collection point as text.
    fn assign(
        source: &mut Reading,
        machine_names: &[String],
        wanted: &[String],
        file: &Path,
    ) -> anyhow::Result<Self> {
        let mut points = Vec::from_iter(point_column(source));
        points.extend(machine_names.iter().filter_map(|name| source.column(name)));
        points.sort_unstable();
        points.dedup();
        for &index in &points {
            source.take_as_tag(index);
        }

        let columns = source.columns();
        let (mut ignored_texts, numeric): (Vec<usize>, Vec<usize>) =
            (0..columns.len()).partition(|&index| columns[index].kind == Kind::Text);
        ignored_texts.retain(|index| !points.contains(index));
        let (values, omitted_labels) =
            numeric.into_iter().partition(|&index| is_measurement(&columns[index].name));
        let names = columns.iter().map(|column| column.name.clone()).collect();

        let mut roles = Self { names, points, values, omitted_labels, ignored_texts };
        if !wanted.is_empty() {
            roles.select(wanted, file)?;
        }
        anyhow::ensure!(!roles.values.is_empty(), "{} has no numeric column", file.display());
        Ok(roles)
    }

    /// Takes the `wanted` columns as the values, in the file's order. They may be labels.
    fn select(&mut self, wanted: &[String], file: &Path) -> anyhow::Result<()> {
        let mut numeric = std::mem::take(&mut self.values);
        numeric.append(&mut self.omitted_labels);
        for name in wanted {
            let Some(&index) = numeric.iter().find(|&&index| self.names[index] == *name) else {
                let choices = self.names_of(&numeric).join(", ");
                anyhow::bail!(
                    "{} has no numeric column `{name}`; choose from: {choices}",
                    file.display()
                );
            };
            self.values.push(index);
        }
        self.values.sort_unstable();
        self.values.dedup();
        Ok(())
    }

    fn names_of(&self, indices: &[usize]) -> Vec<String> {
        indices.iter().map(|&index| self.names[index].clone()).collect()
    }

    /// Tells the user which columns are not analysed.
    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.omitted_labels.is_empty() {
            let names = self.names_of(&self.omitted_labels).join(", ");
            notes.push(format!("left out unless --field names them: {names}"));
        }
        if !self.ignored_texts.is_empty() {
            let names = self.names_of(&self.ignored_texts).join(", ");
            notes.push(format!(
                "text columns are ignored: {names}; --tag takes one as the name of a machine"
            ));
        }
        notes
    }
}

/// Turns the lines of a file into rows, and numbers the collection points as they appear.
#[derive(Default)]
struct RowCollector<'a> {
    point_columns: &'a [usize],
    value_columns: &'a [usize],
    /// The index of the last raw cell of the time, which is where an offset from UTC would be.
    time_cell: Option<usize>,
    wanted_points: &'a [String],

    rows: Vec<SeriesRow>,
    points: Vec<String>,
    point_indices: HashMap<String, usize>,
    /// The offsets of each of `points`.
    offsets: Vec<UtcOffsets>,
    unwanted_points: BTreeSet<String>,
    /// The invalid rows are counted as an import counts them, so that the messages are the same.
    invalid: Imported,
}

impl RowCollector<'_> {
    fn add(&mut self, line: Line<'_>) {
        let (row, raw_cells) = match line {
            Line::Row(row, raw_cells) => (row, raw_cells),
            Line::Wrong { line, what, .. } => return self.reject(Rejected { line, reason: what }),
        };
        let Some(point) = self.point_of(&row.cells) else { return };

        let time_text = self.time_cell.and_then(|index| raw_cells.get(index));
        self.offsets[point].observe(row.time_ns, time_text.copied().unwrap_or_default());
        let values = self.value_columns.iter().map(|&index| match row.cells[index] {
            Cell::Number(number) => number,
            Cell::Flag(flag) => f64::from(u8::from(flag)),
            Cell::Text(_) => f64::NAN,
        });
        self.rows.push(SeriesRow { time: row.time_ns, point, values: values.collect() });
    }

    fn reject(&mut self, rejection: Rejected) {
        self.invalid.rejected += 1;
        if self.invalid.rejections.len() < MAX_REPORTED_ROWS {
            self.invalid.rejections.push(rejection);
        }
    }

    /// The index of a row's collection point, or `None` if the user has not selected it, by its
    /// whole name or by a part.
    fn point_of(&mut self, cells: &[Cell]) -> Option<usize> {
        let parts = self.point_columns.iter().map(|&index| match &cells[index] {
            Cell::Text(part) => part.as_str(),
            _ => "",
        });
        let parts: Vec<&str> = parts.collect();
        let name = parts.join("/");
        let selects = |wanted: &String| *wanted == name || parts.contains(&wanted.as_str());
        if !self.wanted_points.is_empty() && !self.wanted_points.iter().any(selects) {
            self.unwanted_points.insert(name);
            return None;
        }

        if let Some(&index) = self.point_indices.get(&name) {
            return Some(index);
        }
        let index = self.points.len();
        self.points.push(name.clone());
        self.offsets.push(UtcOffsets::default());
        self.point_indices.insert(name, index);
        Some(index)
    }

    fn require_rows(&self, file: &Path) -> anyhow::Result<()> {
        if !self.rows.is_empty() {
            return Ok(());
        }
        let file = file.display();
        anyhow::ensure!(
            !self.point_columns.is_empty(),
            "{file} has no column `point`: leave out --point"
        );
        let choices: Vec<&str> = self.unwanted_points.iter().map(String::as_str).collect();
        anyhow::bail!("{file} has no row of that point; choose from: {}", choices.join(", "))
    }
}

fn note_on_empty_cells(rows: &[SeriesRow]) -> Option<String> {
    let empty = rows.iter().flat_map(|row| &row.values).filter(|value| !value.is_finite()).count();
    (empty > 0)
        .then(|| format!("{} without a number skipped", output::number(empty as u64, "cell")))
}

/// The time zone of each collection point: that of `--zone`, else that of the offsets in its times,
/// else one that the file names.
fn zones(
    format: &CsvFormat,
    source: &Reading,
    offsets: Vec<UtcOffsets>,
) -> anyhow::Result<Vec<Zone>> {
    if let Some(given) = format.options().time_zone()? {
        return Ok(vec![given.into(); offsets.len()]);
    }
    let zone_fact = source.facts().iter().find(|(name, _)| *name == "zone");
    let named = zone_fact.and_then(|(_, name)| time_zone(name).ok().flatten());
    let fallback = named.map(Zone::from).unwrap_or_default();
    Ok(offsets
        .into_iter()
        .map(|offsets| offsets.into_zone().unwrap_or_else(|| fallback.clone()))
        .collect())
}
