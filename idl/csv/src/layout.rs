//! Detects a table's layout: its first row, its delimiter and its column names.

use std::path::Path;

use crate::cell::{Appearance, look};
use crate::source::{Dialect, Records};
use crate::time::names::mentions_time;
use crate::{CsvError, Options};

/// The candidates if no delimiter is given.
pub(crate) const SEPARATORS: [u8; 4] = [b';', b',', b'\t', b'|'];

const SAMPLED_ROWS: usize = 500;

/// The first cell of a file in Campbell Scientific's format.
const TOA5: &str = "TOA5";

/// The first cell of the line on which WinCC ends a log.
const WINCC_COUNT: &str = "$RT_COUNT$";

/// The layout, detected from the beginning of a file.
#[derive(Debug)]
pub(crate) struct Layout {
    pub dialect: Dialect,
    /// One for each column; empty where the file has none.
    pub names: Vec<String>,
    /// From a row of units below the header.
    pub units: Vec<String>,
    /// The header's line, if there is one.
    pub header: Option<u64>,
    /// All lines above the first row, as they are written.
    pub titles: Vec<String>,
    /// Further lines of the header, which concatenated files repeat.
    pub preamble: Vec<Vec<String>>,
    /// The first rows of data.
    pub rows: Vec<Vec<String>>,
}

struct Row {
    line: u64,
    cells: Vec<String>,
    looks: Vec<Appearance>,
}

impl Row {
    fn filled(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }

    /// The number of cells up to the last non-empty one.
    fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |at| at + 1)
    }

    fn count(&self, wanted: &[Appearance]) -> usize {
        self.looks.iter().filter(|look| wanted.contains(look)).count()
    }
}

impl Layout {
    /// The cells of a column in the first rows, without the empty ones.
    pub fn cells(&self, column: usize) -> impl Iterator<Item = &str> {
        let cells = self.rows.iter().filter_map(move |row| row.get(column));
        cells.map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// How many cells a row needs: those up to the last one with a name, or all if none has one.
    pub fn required_cells(&self) -> usize {
        let last_named = self.names.iter().rposition(|name| !name.is_empty());
        let named = last_named.map_or(self.names.len(), |at| at + 1);
        // Loggers that number their rows under `#` leave out the last cells, which are for rare events.
        let is_numbered = self.titles.iter().any(|line| {
            let first = line.split(char::from(self.dialect.separator)).next();
            first != Some(line) && matches!(first, Some("#" | "\"#\""))
        });
        if !is_numbered {
            return named;
        }
        let mut lengths: Vec<usize> = self.rows.iter().map(Vec::len).collect();
        lengths.sort_unstable();
        lengths.get(lengths.len() / 2).map_or(named, |usual| named.min(*usual))
    }

    /// What messages call a column.
    pub fn label(&self, column: usize) -> String {
        match self.names[column].as_str() {
            "" => format!("column {}", column + 1),
            name => name.to_owned(),
        }
    }

    /// The names of all columns, for messages.
    pub fn list(&self) -> String {
        let names = self.names.iter().enumerate();
        let names = names
            .map(|(at, name)| if name.is_empty() { (at + 1).to_string() } else { name.clone() });
        names.collect::<Vec<_>>().join("`, `")
    }

    /// The lines of its header.
    pub fn heading(&self) -> Heading {
        let names = self.header.map(|_| self.names.clone());
        Heading(names.into_iter().chain(self.preamble.iter().cloned()).collect())
    }
}

/// The lines that are no rows wherever they stand, each by its first cells.
#[derive(Clone, Debug)]
pub(crate) struct Heading(Vec<Vec<String>>);

impl Heading {
    /// Whether a row repeats one of them, as in concatenated files.
    pub fn has<'r>(&self, cell: &dyn Fn(usize) -> Option<&'r str>) -> bool {
        let is_same = |(at, name): (usize, &String)| cell(at).is_some_and(|it| it.trim() == name);
        self.0.iter().any(|line| !line.is_empty() && line.iter().enumerate().all(is_same))
    }
}

/// Reads the layout from the first lines of a file, each of which ends in `\n`.
pub(crate) fn find(path: &Path, head: &str, options: &Options) -> Result<Layout, CsvError> {
    let found = read(path, head, options, true);
    if found.is_err() && head.contains("\n#") {
        // Where `#` begins every row, it is data.
        return read(path, head, options, false).or(found);
    }
    found
}

fn read(path: &Path, head: &str, options: &Options, comments: bool) -> Result<Layout, CsvError> {
    // A spreadsheet's `sep=` line names the delimiter.
    let (given, above) = match head.lines().next().and_then(|line| line.trim().strip_prefix("sep="))
    {
        Some(separator) if separator.len() == 1 => (Some(separator.as_bytes()[0]), 1),
        Some("") if head.starts_with("sep=\t") => (Some(b'\t'), 1),
        _ => (None, 0),
    };
    let head = if above == 1 { &head[head.find('\n').map_or(0, |at| at + 1)..] } else { head };
    // The lines of its header differ in width, so they are not scored.
    let campbell = head.trim_start_matches('"').strip_prefix(TOA5);
    let campbell = campbell.and_then(|rest| rest.trim_start_matches('"').bytes().next());
    let named = options.separator()?.or(given).or(campbell.filter(|it| SEPARATORS.contains(it)));
    let mut best: Option<(f64, u8, Vec<Row>, usize)> = None;
    for separator in named.map_or(SEPARATORS.to_vec(), |one| vec![one]) {
        let dialect = Dialect { separator, comments, skip: above };
        let rows = rows(path, head, &dialect, options);
        let Some((score, width)) = score(&rows) else { continue };
        if best.as_ref().is_none_or(|(highest, ..)| score > *highest) {
            best = Some((score, separator, rows, width));
        }
    }
    let (_, separator, rows, width) = best.unwrap_or_else(|| {
        let separator = named.unwrap_or(SEPARATORS[0]);
        let dialect = Dialect { separator, comments, skip: above };
        (0.0, separator, self::rows(path, head, &dialect, options), 1)
    });
    let dialect = Dialect { separator, comments, skip: above };
    if rows.first().is_some_and(|row| row.cells[0] == TOA5) {
        return toa5(path, dialect, &rows);
    }
    let start = first_data(&rows, width);
    let Some(first) = rows.get(start) else {
        let line = rows.last().map_or(1, |row| row.line);
        let what = if rows.is_empty() {
            "the file is empty"
        } else if rows.len() == 1 {
            "no rows below the header"
        } else {
            "no row has a number or a time in a cell; if something other than `;`, `,`, tab or `|` separates the cells, \
             name it with `--separator`"
        };
        return Err(CsvError::at(path, line, what));
    };
    // `#7` is data where the first column holds words; else it begins a comment.
    let words = |row: &&Row| row.looks.first() == Some(&Appearance::Words);
    let comments = comments && rows[start..].iter().filter(words).count() * 2 < rows.len() - start;
    let mut layout = Layout {
        dialect: Dialect { skip: first.line - 1, comments, ..dialect },
        names: vec![String::new(); width],
        units: Vec::new(),
        header: None,
        titles: head.lines().take((first.line - 1 - above) as usize).map(str::to_owned).collect(),
        preamble: Vec::new(),
        rows: Vec::new(),
    };
    // Narrow rows are a footer.
    let wide = rows[start..].iter().filter(|row| row.width() * 2 > width).take(SAMPLED_ROWS);
    layout.rows = wide.map(|row| row.cells.clone()).collect();
    // Titles fill a few cells, a header most of them.
    let above = &rows[..start];
    let is_full = |row: &Row| row.filled() * 2 > width;
    let units = (1..above.len()).find(|at| is_units(&above[*at]) && is_full(&above[at - 1]));
    if let Some(units) = units {
        layout.units = above[units].cells.clone();
    }
    let header = units.map(|at| at - 1).or_else(|| {
        above.iter().rposition(|row| is_full(row) && row.count(&[Appearance::Words]) > 0)
    });
    let header = header.map(|at| &above[at]);
    let comments = commented_rows(path, &layout, options, dialect.skip);
    let header = match commented_header(&comments, header, width, first.cells.len()) {
        Some(commented) => {
            let below = comments.iter().chain(above).find(|row| row.line == commented.line + 1);
            layout.units =
                below.filter(|row| is_units(row)).map(|row| row.cells.clone()).unwrap_or_default();
            Some(commented)
        }
        None => header,
    };
    if let Some(row) = header {
        layout.names = row.cells.clone();
        layout.names.truncate(row.width().max(width));
        layout.header = Some(row.line);
    } else {
        // The last columns may be empty in most rows.
        let filled = rows[start..].iter().map(Row::width).max().unwrap_or(width);
        let present = layout.rows.iter().map(Vec::len).min().unwrap_or(width);
        layout.names.resize(filled.min(present).max(width), String::new());
    }
    if layout.names.first().is_some_and(|name| name == "VarName") {
        layout.preamble.push(vec![WINCC_COUNT.to_owned()]);
    }
    Ok(layout)
}

/// Campbell Scientific's TOA5: lines on the station, the names, the units and the processing, then the rows.
fn toa5(path: &Path, dialect: Dialect, rows: &[Row]) -> Result<Layout, CsvError> {
    let is_row =
        |row: &Row| row.count(&[Appearance::Time]) > 0 || row.looks[0] == Appearance::Number;
    // The line of the processing may be empty.
    let start = rows.iter().skip(2).position(is_row).map(|at| at + 2);
    let Some(start) = start else {
        return Err(CsvError::at(path, rows.len() as u64, "no rows below the header"));
    };
    let (header, below) = (&rows[1], &rows[2..start.min(4)]);
    let mut preamble: Vec<_> = below.iter().map(|row| row.cells.clone()).collect();
    let mut units = preamble.first().cloned().unwrap_or_default();
    units.iter_mut().filter(|unit| matches!(unit.as_str(), "TS" | "RN")).for_each(String::clear);
    preamble.push(vec![TOA5.to_owned()]);
    let data = rows[start..].iter().filter(|row| is_row(row)).take(SAMPLED_ROWS);
    Ok(Layout {
        dialect: Dialect { skip: rows[start.min(4)].line - 1, ..dialect },
        names: header.cells[..header.width()].to_vec(),
        units,
        header: Some(header.line),
        titles: Vec::new(),
        preamble,
        rows: data.map(|row| row.cells.clone()).collect(),
    })
}

fn rows(path: &Path, head: &str, dialect: &Dialect, options: &Options) -> Vec<Row> {
    let mut records = Records::new(path, head.as_bytes(), dialect);
    let mut rows = Vec::new();
    // Errors below the first rows are reported when the whole file is read.
    while let Ok(Some((line, record))) = records.next() {
        let cells: Vec<String> = record.iter().map(|cell| cell.trim().to_owned()).collect();
        let looks = cells.iter().map(|cell| look(cell, &options.missing)).collect();
        rows.push(Row { line, cells, looks });
    }
    rows
}

/// Scores a delimiter by how regular the rows become, and returns their width. `None` if it
/// separates nothing.
fn score(rows: &[Row]) -> Option<(f64, usize)> {
    let mut widths = std::collections::BTreeMap::<usize, usize>::new();
    for row in rows.iter().filter(|row| row.width() > 1) {
        *widths.entry(row.width()).or_default() += 1;
    }
    let (width, count) = widths.into_iter().max_by_key(|(width, count)| (*count, *width))?;
    let table = rows.iter().filter(|row| row.width() == width);
    let (mut data, mut words) = (0, 0);
    for row in table {
        data += row.count(&[Appearance::Number, Appearance::Time]);
        words += row.count(&[Appearance::Words]);
    }
    let typed = (data + 1) as f64 / (data + words + 1) as f64;
    Some((typed * count as f64 / rows.len() as f64, width))
}

/// The index of the first row of data.
fn first_data(rows: &[Row], width: usize) -> usize {
    // The type of a column further down shows what is data.
    let lower: Vec<&Row> = rows.iter().filter(|row| row.cells.len() * 2 > width).collect();
    let lower = &lower[lower.len() / 2..];
    let mostly = |column: usize, wanted: &[Appearance]| {
        let looks = || lower.iter().filter_map(|row| row.looks.get(column));
        let count = |any: &[Appearance]| looks().filter(|look| any.contains(look)).count();
        count(wanted) > 0 && count(wanted) >= count(&[Appearance::Words])
    };
    let times: Vec<usize> =
        (0..width).filter(|column| mostly(*column, &[Appearance::Time])).collect();
    let data: Vec<usize> = (0..width)
        .filter(|column| mostly(*column, &[Appearance::Time, Appearance::Number]))
        .collect();
    let looks = |row: &Row, columns: &[usize], any: &[Appearance]| {
        columns
            .iter()
            .filter(|at| row.looks.get(**at).is_some_and(|look| any.contains(look)))
            .count()
    };
    let is_data = |row: &Row| {
        if !times.is_empty() {
            return looks(row, &times, &[Appearance::Time]) > 0;
        }
        let typed = looks(row, &data, &[Appearance::Number, Appearance::Time]);
        let words = looks(row, &data, &[Appearance::Words]);
        typed > words
            || typed > 0 && typed == words && row.looks.first() == Some(&Appearance::Number)
    };
    let is_header = |row: &Row| !is_data(row) && row.filled() * 2 > width && row.cells.len() > 1;
    (0..rows.len())
        .find(|at| {
            let row = &rows[*at];
            // A date in a title above the header is no data yet.
            let mut below = rows[at + 1..].iter().take(3);
            let is_names =
                |row: &Row| is_header(row) && row.count(&[Appearance::Words]) == row.filled();
            let title = match row.filled() * 2 <= width {
                true => below.any(&is_header),
                false => {
                    row.looks[0] == Appearance::Words
                        && below.find(|it| it.filled() > 0).is_some_and(is_names)
                }
            };
            row.cells.len() > width / 2 && is_data(row) && !title
        })
        .unwrap_or(rows.len())
}

/// Whether a row below the header holds units.
fn is_units(row: &Row) -> bool {
    const UNITS: [&str; 44] = [
        "s", "ms", "us", "ns", "min", "h", "hz", "khz", "mhz", "v", "mv", "kv", "a", "ma", "w",
        "kw", "mw", "kwh", "mwh", "va", "var", "k", "c", "degc", "deg", "f", "pa", "hpa", "kpa",
        "mpa", "bar", "mbar", "psi", "m", "mm", "cm", "km", "kg", "g", "n", "nm", "rpm", "l",
        "ppm",
    ];
    let known = |cell: &&String| {
        let text = cell.trim_matches(['[', ']', '(', ')', ' ']).to_lowercase();
        UNITS.contains(&text.as_str())
            || text.chars().count() <= 12
                && text.contains(['°', '%', '/', '²', '³', 'µ', 'μ', 'ω', '^'])
            || cell.len() > 2 && (cell.starts_with('[') && cell.ends_with(']'))
            || cell.len() > 2 && (cell.starts_with('(') && cell.ends_with(')'))
    };
    const TIMES: [&str; 4] = ["time", "date", "timestamp", "datetime"];
    if row.cells.iter().any(|cell| TIMES.contains(&cell.to_lowercase().as_str())) {
        return false;
    }
    let filled = row.cells.iter().filter(|cell| !matches!(cell.as_str(), "" | "-" | "TS" | "RN"));
    let units = filled.clone().filter(known).count();
    units > 0 && units * 2 >= filled.count()
}

/// The last comments above the data, without their `#`. `skipped` lines precede the layout's titles.
fn commented_rows(path: &Path, layout: &Layout, options: &Options, skipped: u64) -> Vec<Row> {
    /// A header may be followed by units and a rule.
    const MAX_LINES: usize = 3;
    let comments = layout.titles.iter().enumerate().filter(|(_, line)| line.starts_with('#'));
    let mut all = Vec::new();
    for (at, line) in comments.rev().take(MAX_LINES) {
        let text = format!("{}\n", line.trim_start_matches(['#', ' ']));
        let dialect = Dialect { comments: false, skip: skipped + at as u64, ..layout.dialect };
        let Some(mut row) = rows(path, &text, &dialect, options).pop() else { continue };
        // A tab after the `#` is mere spacing, unless `#` is the name of the first column.
        if text.starts_with('\t') && layout.rows.iter().all(|data| data.len() < row.width()) {
            row.cells.remove(0);
            row.looks.remove(0);
        }
        all.push(row);
    }
    all
}

/// The header among `comments`, which are ordered last first, unless the `plain` row is a better one.
/// Most rows of data fill `width` of their `cells`.
fn commented_header<'r>(
    comments: &'r [Row],
    plain: Option<&Row>,
    width: usize,
    cells: usize,
) -> Option<&'r Row> {
    let fits = |row: &&Row| {
        row.cells.len() >= width
            && (row.width() <= cells.max(width) || row.cells[0].is_empty())
            && row.count(&[Appearance::Time]) == 0
    };
    let names_time = |row: &Row| row.cells.iter().any(|cell| mentions_time(cell));
    let with_time = comments.iter().filter(fits).find(|row| names_time(row));
    match plain {
        None => with_time.or(comments.first().filter(fits)),
        // It is a title above the header, or the units below it.
        Some(row) if row.cells.len() < width || is_units(row) && !names_time(row) => with_time,
        Some(_) => None,
    }
}
