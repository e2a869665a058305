//! Schema inference: scans every row of a file once, to find its column types and time format.

use std::collections::HashSet;
use std::path::Path;

use csv::StringRecord;

use crate::column::ColumnStats;
use crate::error::counted;
use crate::historian::LongForm;
use crate::layout::{Heading, Layout};
use crate::options::normal;
use crate::source::Source;
use crate::time::{FormatDetector, TimeColumns, choice, columns, interval, parse};
use crate::{Column, CsvError, Kind, Options, Table};

/// Which rows are scanned, and what an invalid one means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scan {
    /// All; it is an error.
    Strict,
    /// All; it is left to the caller that reads the rows.
    Lenient,
    /// The same, but only the first rows.
    Head,
}

pub(crate) struct Inference<'a> {
    path: &'a Path,
    layout: &'a Layout,
    options: &'a Options,
    heading: Heading,
    required_cells: usize,
    place: TimeColumns,
    /// What the user should know about the choice of these columns.
    notes: Vec<String>,
    long_form: Option<LongForm>,
    detector: FormatDetector,
    column_stats: Vec<ColumnStats>,
    count: u64,
    /// Repeated headers, in concatenated files.
    headers: u64,
    /// The first invalid line. It is an error, unless only such lines follow it (a footer).
    below: Option<(u64, String)>,
    left_out: u64,
    scan: Scan,
}

impl<'a> Inference<'a> {
    pub fn new(
        path: &'a Path,
        layout: &'a Layout,
        options: &'a Options,
        scan: Scan,
    ) -> Result<Self, CsvError> {
        let line = layout.dialect.skip + 1;
        let (place, mut notes) = if options.time.is_empty() {
            let choice = choice::find(layout).map_err(|what| CsvError::at(path, line, what))?;
            (choice.place, choice.notes)
        } else {
            let place = columns::named(layout, options).map_err(|name| CsvError::Option {
                option: "time",
                value: name,
                remedy: format!(
                    "give one column, or several from the largest part to the smallest, such as date and time; there \
                     are `{}`",
                    layout.list()
                ),
            })?;
            (place, Vec::new())
        };
        let mut place = place.with_unpadded_milliseconds(layout);
        if !options.time_format.contains('%') {
            place = interval::settle(layout, place, &mut notes);
        }
        for name in &options.text {
            if columns::column(&layout.names, name).is_none() {
                let remedy = format!("there are `{}`", layout.list());
                return Err(CsvError::Option { option: "text", value: name.clone(), remedy });
            }
        }
        let long_form = LongForm::find(layout, &place.columns());
        let point = layout.names.iter().position(|name| name.eq_ignore_ascii_case("point"));
        let series = long_form.map(|form| form.series).into_iter().chain(point).collect();
        Ok(Self {
            path,
            layout,
            options,
            heading: layout.heading(),
            required_cells: layout.required_cells(),
            detector: FormatDetector::new(layout, place.clone(), series, options)?,
            place,
            notes,
            long_form,
            column_stats: vec![ColumnStats::default(); layout.names.len()],
            count: 0,
            headers: 0,
            below: None,
            left_out: 0,
            scan,
        })
    }

    pub fn has_rows(&self) -> bool {
        self.count > 0
    }

    pub fn take(&mut self, line: u64, row: &StringRecord) -> Result<(), CsvError> {
        let names = &self.layout.names;
        if self.heading.has(&|at| row.get(at)) {
            self.headers += 1;
            return Ok(());
        }
        let text = self.place.text(&|at| row.get(at));
        let named = self.required_cells;
        let is_wide = row.iter().skip(names.len()).any(|cell| !cell.trim().is_empty());
        let lenient = self.scan != Scan::Strict;
        let wrong = if row.len() < named || is_wide {
            let has = match self.layout.header {
                Some(line) => format!("the header on line {line} has"),
                None => "the first rows have".to_owned(),
            };
            Some(format!("{} cells, where {has} {}", row.len(), names.len()))
        } else {
            let column = || self.layout.label(self.place.columns()[0]);
            match self.detector.take(line, &text, &|at| row.get(at)) {
                Ok(()) => None,
                Err(_) if text.is_empty() => Some(format!("no time in column `{}`", column())),
                Err(why) => Some(format!("`{text}` in column `{}` {why}", column())),
            }
        };
        match (wrong, &self.below) {
            (Some(what), _) if lenient => {
                self.below.get_or_insert((line, what));
                return Ok(());
            }
            (None, None) => {}
            (None, _) if lenient => {}
            (Some(what), None) => {
                if row.len() >= named && self.place.has_digits(&|at| row.get(at)) {
                    return Err(CsvError::at(self.path, line, what));
                }
                self.below = Some((line, what));
                self.left_out = 1;
                return Ok(());
            }
            (None, Some((line, what))) => return Err(CsvError::at(self.path, *line, what)),
            (Some(_), Some(_)) => {
                self.left_out += 1;
                return Ok(());
            }
        }
        self.count += 1;
        for (stats, cell) in self.column_stats.iter_mut().zip(row) {
            stats.take(line, cell, &self.options.missing);
        }
        Ok(())
    }

    pub fn finish(mut self, source: Source) -> Result<Table, CsvError> {
        let at = |(line, what): (u64, String)| CsvError::at(self.path, line, what);
        if self.count == 0 {
            return Err(at(self.below.unwrap_or((1, "no rows below the header".into()))));
        }
        let units: Vec<Option<String>> =
            self.column_stats.iter_mut().map(ColumnStats::strip_unit).collect();
        let columns = self.columns(units)?;
        let detected = self.detector.finish(self.scan == Scan::Head);
        let detected = detected.map_err(at)?;
        let mut guesses = [detected.guesses, self.notes].concat();
        let is_strict = self.scan == Scan::Strict;
        // Otherwise these are reported as the rows are read.
        if is_strict {
            detected.invalid.map_or(Ok(()), |invalid| Err(at(invalid)))?;
            guesses.extend(detected.notes);
        }
        if let Some(line) = detected.back {
            let summer = match &detected.zone {
                Some(_) if self.options.zone.is_empty() => {
                    "; if summer time ends there, name the zone with `--zone`"
                }
                _ => "",
            };
            guesses.push(format!(
                "time goes back on line {line}: the rows are sorted by time{summer}"
            ));
        }
        for column in columns.iter().filter(|column| column.kind == Kind::Number) {
            let (name, stats) = (&column.name, &self.column_stats[column.at]);
            if let Some(unit) = &column.behind {
                guesses.push(format!(
                    "column `{name}` holds numbers in `{unit}`; `--text '{name}'` keeps them as they are written"
                ));
            }
            // Other readers can keep them, and have `Column::rounded`.
            if let Some(cell) = stats.rounded().filter(|_| is_strict) {
                guesses.push(format!(
                    "`{cell}` in column `{name}` has more digits than a double keeps; `--text '{name}'` keeps them"
                ));
            } else if let Some(cell) = stats.padded() {
                guesses.push(format!(
                    "`{cell}` in column `{name}` counts as a number; `--text '{name}'` keeps its zeros"
                ));
            }
        }
        // Where commas could be decimal signs, points can be thousands separators.
        let semicolons = self.layout.dialect.separator == b';' && self.options.decimal.is_empty();
        let numbers = columns.iter().filter(|column| column.kind == Kind::Number);
        let given =
            numbers.clone().any(|column| self.column_stats[column.at].signs() != (false, false));
        let thousands = |column: &&Column| self.column_stats[column.at].thousands().is_some();
        if let Some(column) = numbers.clone().find(thousands).filter(|_| semicolons && !given) {
            let cell = self.column_stats[column.at].thousands().unwrap_or_default();
            guesses.push(format!(
                "`{cell}` in column `{}` has a decimal point; `--decimal ,` reads it as more than a thousand",
                column.name
            ));
        }
        let is_time = |at: usize| {
            let cells = || self.layout.rows.iter().filter_map(|row| row.get(at));
            let times = cells().filter(|cell| parse::read(cell).is_some_and(|it| it.day.is_some()));
            times.count() * 2 > cells().count()
        };
        let texts = columns.iter().filter(|column| column.kind == Kind::Text);
        if let Some(other) = texts.clone().find(|c| self.options.time.is_empty() && is_time(c.at)) {
            let is_unique = columns::column(&self.layout.names, &other.name) == Some(other.at);
            let option = if is_unique { other.name.clone() } else { (other.at + 1).to_string() };
            guesses.push(format!(
                "column `{}` holds times, too; `--time '{option}'` takes the rows' times from it",
                other.name
            ));
        }
        if let Some((line, what)) = self.below.as_ref().filter(|_| is_strict) {
            guesses.push(format!(
                "skipped from line {line} on: {} ({what})",
                counted(self.left_out, "line")
            ));
        }
        if self.headers > 0 {
            guesses
                .push(format!("skipped: {} that repeat the header", counted(self.headers, "line")));
        }
        let names = |place: &TimeColumns| {
            let names =
                place.columns().into_iter().map(|at| format!("`{}`", self.layout.label(at)));
            names.collect::<Vec<_>>().join(" and ")
        };
        let separator = match self.layout.dialect.separator {
            b'\t' => "tab".to_owned(),
            other => char::from(other).to_string(),
        };
        let header = self.layout.header.map_or("none".to_owned(), |line| format!("line {line}"));
        let mut facts = vec![
            ("separator", separator),
            ("header", header),
            ("time", format!("{}, {}", names(&detected.clock.place), detected.clock.format.name())),
        ];
        if let Some(zone) = detected.zone {
            facts.push(("zone", zone));
        }
        let signs = self.column_stats.iter().map(ColumnStats::signs);
        let decimal = match signs.fold((false, false), |all, one| (all.0 | one.0, all.1 | one.1)) {
            (true, false) => Some('.'),
            (false, true) => Some(','),
            _ => None,
        };
        let has_comma = |c: &&Column| c.decimal == ',' && self.column_stats[c.at].signs().1;
        let any = || columns.iter().find(|column| column.decimal == ',');
        if let Some(column) = columns.iter().find(has_comma).or_else(any) {
            facts.push(("decimal sign", format!("comma, as in `{}`", column.name)));
        }
        Ok(Table {
            source,
            dialect: self.layout.dialect,
            clock: detected.clock,
            missing: self.options.missing.clone(),
            columns,
            heading: self.heading,
            long_form: self.long_form,
            width: self.layout.names.len(),
            named: self.required_cells,
            decimal: self.options.decimal()?.or(decimal),
            back: detected.back,
            count: self.count,
            span: detected.span,
            facts,
            guesses,
        })
    }

    /// The value columns. A column without name and values is dropped.
    fn columns(&self, mut behind: Vec<Option<String>>) -> Result<Vec<Column>, CsvError> {
        let Self { path, layout, options, place, column_stats, .. } = self;
        let text: Vec<usize> =
            options.text.iter().filter_map(|name| columns::column(&layout.names, name)).collect();
        let mut columns: Vec<Column> = Vec::new();
        let (mut taken, time) = (HashSet::new(), place.columns());
        let lenient = self.scan != Scan::Strict;
        for (at, stats) in column_stats.iter().enumerate() {
            let header = layout.names[at].split_whitespace().collect::<Vec<_>>().join(" ");
            if time.contains(&at) || header.is_empty() && stats.is_empty() {
                continue;
            }
            let plain =
                if header.is_empty() { format!("column {}", at + 1) } else { header.clone() };
            let mut name = plain.clone();
            let mut again = 2;
            while !taken.insert(normal(&name)) && !normal(&name).is_empty() {
                name = format!("{plain} {again}");
                again += 1;
            }
            let is_series = self.long_form.is_some_and(|form| form.series == at);
            let has_states = self.scan == Scan::Lenient
                && !is_series
                && !text.contains(&at)
                && match (self.long_form, stats.is_mixed()) {
                    // Also if this file happens to have no numbers: the next one of its feed will.
                    (Some(form), (is_mixed, _)) => is_mixed || form.value == at,
                    (None, (_, has_state)) => has_state,
                };
            let kind = match stats.kind() {
                _ if text.contains(&at) => Kind::Text,
                _ if has_states => Kind::Number,
                Err(_) if is_series => Kind::Text,
                _ if lenient && stats.is_flags() => Kind::Flag,
                Ok(kind) => kind,
                Err(_) if lenient => Kind::Number,
                Err((line, cell)) => return Err(CsvError::at(path, line, no_number(&cell, &name))),
            };
            let unit = layout.units.get(at).filter(|unit| !unit.is_empty());
            let unit = unit.map(|unit| unit.trim_matches(['[', ']', '(', ')']).to_owned());
            let behind = behind[at].take().filter(|_| kind == Kind::Number);
            columns.push(Column {
                name,
                unit: unit.or_else(|| unit_in(&header)).or_else(|| behind.clone()),
                kind,
                whole: stats.whole().filter(|_| kind == Kind::Number),
                at,
                decimal: '.',
                is_empty: stats.has_no_value(),
                behind,
                has_states,
                holds_times: stats.is_times() && !is_series && !text.contains(&at),
                rounded: stats.rounded().filter(|_| stats.whole().is_none()).map(str::to_owned),
            });
        }
        let given = options.decimal()?;
        let numbers = || columns.iter().filter(|column| column.kind == Kind::Number);
        let others = numbers().map(|column| column_stats[column.at].signs());
        let others = others.fold((false, false), |all, one| (all.0 | one.0, all.1 | one.1));
        for column in columns.iter_mut().filter(|column| column.kind == Kind::Number) {
            column.decimal = column_stats[column.at].decimal(given, others).map_err(|(line, what)| {
                let what = format!(
                    "{what} in column `{}`; pass `--decimal ,` or `--decimal .`, or `--text '{}'` if it is not a number",
                    column.name, column.name
                );
                CsvError::at(path, line, what)
            })?;
        }
        Ok(columns)
    }
}

/// The error message for a text among numbers.
pub(crate) fn no_number(cell: &str, column: &str) -> String {
    format!(
        "`{cell}` in column `{column}` is not a number; pass `--missing '{cell}'` if it marks a missing value, or \
         `--text '{column}'` if the column holds text"
    )
}

/// `bar` of `Pressure [bar]` and `Pressure (bar)`, but nothing of `f(x)`.
fn unit_in(name: &str) -> Option<String> {
    let open = match name.chars().next_back()? {
        ']' => name.rfind('[')?,
        ')' => name.rfind(" (")? + 1,
        _ => return None,
    };
    let unit = &name[open + 1..name.len() - 1];
    (open > 0 && !unit.is_empty()).then(|| unit.trim().to_owned())
}
