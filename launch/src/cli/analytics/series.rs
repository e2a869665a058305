//! Reads the numeric time series of a CSV file, for commands that analyse them without a bus.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::Context;
use tidewire_csv::{Cell, CsvError, Kind, Line};
use tidewire_detect::is_measurement;
use tidewire_files::rows::{Imported, Rejected};
use tidewire_forecast::Zone;

use super::machines::{self, MachineColumns};
use crate::base::output;
use crate::kinds::csv::CsvFormat;
use crate::kinds::forecast::time_zone;

/// The numeric columns of a CSV file.
pub struct Table {
    columns: Vec<String>,
    /// Names of the collection points: each has fields of its own.
    points: Vec<String>,
    /// For each collection point, the indices of its rows.
    places: Vec<Vec<usize>>,
    /// For each collection point, the time zone of its rows.
    zones: Vec<Zone>,
    /// In order of time.
    pub rows: Vec<Row>,
    /// What was guessed, and what is ignored.
    pub notes: Vec<String>,
}

pub struct Row {
    /// In ns since the Unix epoch.
    pub time: i64,
    /// The index of its collection point.
    pub point: usize,
    /// A value for each column; NaN where there is none.
    pub values: Vec<f64>,
}

const MAX_REPORTED_ROWS: usize = 10;

const POINT: &str = "point";

/// Whether a path is that of a table, not of a model.
pub fn is_table(path: &Path) -> bool {
    let extension = path.extension().and_then(|it| it.to_str()).unwrap_or_default();
    let known = ["csv", "tsv", "txt"].iter().any(|known| extension.eq_ignore_ascii_case(known));
    // Reading from a pipe would consume its data.
    let is_pipe = path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
    let mut head = [0; 8];
    let read = |mut file: File| file.read(&mut head).map(|_| ());
    known
        || is_pipe
        || extension != "twm" && File::open(path).and_then(read).is_ok() && head != *b"TWMODEL\n"
}

/// Refuses an HTML report that would overwrite its input.
pub fn keep_apart(file: &Path, page: Option<&Path>) -> anyhow::Result<()> {
    let place = |path: &Path| path.canonicalize().ok();
    if page.is_some_and(|page| place(page).is_some() && place(page) == place(file)) {
        anyhow::bail!("--html would overwrite {}: give another file", file.display());
    }
    Ok(())
}

/// Refuses a file where a recording is meant.
pub fn is_folder(dir: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(!dir.is_file(), "{} is a file, not a recording: leave out -d", dir.display());
    Ok(())
}

/// The column `point`, or that of a historian's tag names.
pub(super) fn point_column(source: &tidewire_csv::Reading) -> Option<usize> {
    let named = source.columns().iter().position(|it| it.name.eq_ignore_ascii_case(POINT));
    named.or(source.series_column())
}

/// Reads the `wanted` columns, or all measurements, of the collection points in `only`, or of all. Invalid rows are reported and skipped.
pub fn read(
    file: &Path,
    reading: &CsvFormat,
    machine_columns: &MachineColumns,
    wanted: &[String],
    only: &[String],
) -> anyhow::Result<Table> {
    anyhow::ensure!(
        !file.is_dir(),
        "{0} is a folder: for a recording write -d {0}",
        file.display()
    );
    let failed = || format!("cannot scan {}", file.display());
    let mut source = tidewire_csv::Reading::open(file, &reading.options()).with_context(failed)?;
    let name_columns = machine_columns.of(&source, wanted).with_context(failed)?;
    let mut of_points = Vec::from_iter(point_column(&source));
    of_points.extend(name_columns.iter().filter_map(|name| source.column(name)));
    of_points.sort_unstable();
    of_points.dedup();
    of_points.iter().for_each(|at| source.take_as_tag(*at));
    let columns = source.columns().to_vec();
    let numbers = (0..columns.len()).filter(|at| columns[*at].kind != Kind::Text);
    let (labels, mut fields): (Vec<usize>, Vec<usize>) =
        numbers.partition(|at| !is_measurement(&columns[*at].name));
    if !wanted.is_empty() {
        let all = [&fields[..], &labels].concat();
        let place = |name: &String| {
            let at = all.iter().find(|at| columns[**at].name == *name);
            at.copied().with_context(|| {
                let names = all.iter().map(|at| &*columns[*at].name).collect::<Vec<_>>();
                format!(
                    "{} has no numeric column `{name}`; choose from: {}",
                    file.display(),
                    names.join(", ")
                )
            })
        };
        fields = wanted.iter().map(place).collect::<anyhow::Result<Vec<_>>>()?;
        fields.sort_unstable();
        fields.dedup();
    }
    anyhow::ensure!(!fields.is_empty(), "{} has no numeric column", file.display());
    let (mut points, mut known): (Vec<String>, HashMap<String, usize>) = Default::default();
    let (mut rows, mut others, mut wrong) = (Vec::new(), BTreeSet::new(), Imported::default());
    let (time_cells, mut offsets) = (source.time_cells(), Vec::<Offsets>::new());
    let below = source.each(&mut |line| {
        let (row, cells) = match line {
            Line::Row(row, cells) => (row, cells),
            Line::Wrong { line, what, .. } => {
                wrong.rejected += 1;
                if wrong.rejections.len() < MAX_REPORTED_ROWS {
                    wrong.rejections.push(Rejected { line, reason: what });
                }
                return Ok(());
            }
        };
        let names = of_points.iter().map(|at| match &row.cells[*at] {
            Cell::Text(name) => name.as_str(),
            _ => "",
        });
        let names: Vec<&str> = names.collect();
        let point = &*names.join("/");
        if !only.is_empty()
            && !only.iter().any(|only| only == point || names.contains(&only.as_str()))
        {
            others.insert(point.to_owned());
            return Ok(());
        }
        let at = known.get(point).copied().unwrap_or_else(|| {
            points.push(point.to_owned());
            offsets.push(Offsets::default());
            known.insert(point.to_owned(), points.len() - 1);
            points.len() - 1
        });
        let time = time_cells.last().and_then(|at| cells.get(*at));
        offsets[at].take(row.time_ns, time.copied().unwrap_or_default());
        let values = fields.iter().map(|at| match row.cells[*at] {
            Cell::Number(number) => number,
            Cell::Flag(flag) => f64::from(u8::from(flag)),
            Cell::Text(_) => f64::NAN,
        });
        rows.push(Row { time: row.time_ns, point: at, values: values.collect() });
        Ok::<_, CsvError>(())
    });
    let below = below.with_context(failed)?;
    wrong.rejected_notes(output::number).iter().for_each(|note| output::note(note));
    if rows.is_empty() {
        let file = file.display();
        anyhow::ensure!(!of_points.is_empty(), "{file} has no column `point`: leave out --point");
        anyhow::bail!(
            "{file} has no row of that point; choose from: {}",
            Vec::from_iter(others).join(", ")
        );
    }
    rows.sort_by_key(|row| row.time);
    let mut places = vec![Vec::new(); points.len()];
    rows.iter().enumerate().for_each(|(at, row)| places[row.point].push(at));
    let mut notes = source.guesses().to_vec();
    notes.extend(source.notes().into_iter().chain(below));
    if !name_columns.is_empty() {
        notes.push(machines::note(&name_columns));
    }
    if wanted.is_empty() && !labels.is_empty() {
        let names: Vec<&str> = labels.iter().map(|at| &*columns[*at].name).collect();
        notes.push(format!("left out unless --field names them: {}", names.join(", ")));
    }
    let texts = columns.iter().enumerate().filter(|(at, _)| !of_points.contains(at));
    let texts = texts.filter(|(_, column)| column.kind == Kind::Text);
    let texts: Vec<&str> = texts.map(|(_, column)| &*column.name).collect();
    if !texts.is_empty() {
        let texts = texts.join(", ");
        notes.push(format!(
            "text columns are ignored: {texts}; --tag takes one as the name of a machine"
        ));
    }
    let empty = rows.iter().flat_map(|row| &row.values).filter(|value| !value.is_finite()).count();
    if empty > 0 {
        notes.push(format!("{} without a number skipped", output::number(empty as u64, "cell")));
    }
    let columns = fields.iter().map(|at| columns[*at].name.clone()).collect();
    let given = reading.options().time_zone()?;
    let named = source.facts().iter().find(|(name, _)| *name == "zone");
    let named = named.and_then(|(_, name)| time_zone(name).ok().flatten());
    let zones = offsets.into_iter().map(|offsets| match &given {
        Some(zone) => zone.clone().into(),
        None => offsets.zone().or_else(|| named.clone().map(Zone::from)).unwrap_or_default(),
    });
    Ok(Table { columns, points, places, zones: zones.collect(), rows, notes })
}

/// The UTC offsets with which the times of a collection point are written.
#[derive(Default)]
struct Offsets {
    /// The first and the last time of each run of rows with one offset, with that in seconds.
    runs: Vec<[(i64, i32); 2]>,
    /// The last offset, as written.
    text: String,
}

impl Offsets {
    fn take(&mut self, time: i64, cell: &str) {
        // A sign after the time of day begins an offset; one before it is part of the date.
        let Some((_, clock)) = cell.trim().split_once(':') else { return };
        let Some(text) = clock.find(['+', '-', '−', 'Z', 'z']).map(|at| &clock[at..]) else {
            return;
        };
        match self.runs.last_mut().filter(|_| text == self.text) {
            Some([_, last]) => last.0 = time,
            None => {
                let zone = time_zone(text).ok().flatten();
                if let Some(offset) = zone.and_then(|zone| zone.to_fixed_offset().ok()) {
                    self.runs.push([(time, offset.seconds()); 2]);
                    text.clone_into(&mut self.text);
                }
            }
        }
    }

    fn zone(self) -> Option<Zone> {
        (!self.runs.is_empty()).then(|| Zone::of_offsets(self.runs.into_flattened()))
    }
}

impl Table {
    /// How many series there are: each column of each collection point.
    pub fn fields(&self) -> usize {
        self.columns.len() * self.points.len()
    }

    /// The names of the columns and of the collection points.
    pub fn names(&self) -> (&[String], &[String]) {
        (&self.columns, &self.points)
    }

    pub fn name(&self, field: usize) -> String {
        let column = &self.columns[field % self.columns.len()];
        match &self.points[..] {
            [_] => column.clone(),
            points => format!("{}/{column}", points[field / self.columns.len()]),
        }
    }

    /// The time zone of a series: the one that was given, or else that of its times as written.
    pub fn zone(&self, field: usize) -> Zone {
        self.zones[field / self.columns.len()].clone()
    }

    /// A series over time.
    pub fn column(&self, field: usize) -> Vec<(i64, f64)> {
        let (point, column) = (field / self.columns.len(), field % self.columns.len());
        let own = self.places[point].iter().map(|place| &self.rows[*place]);
        own.map(|row| (row.time, row.values[column])).collect()
    }
}
