//! Copies and compares one measurement, a time window at a time.

use std::ops::RangeInclusive;

use tidewire_store::{Batch, Kind, Store, TableName, Value};

use super::response::{LISTED_ROWS, NOT_FINITE, Series, is_garbled, query, unexpected};
use super::schema::Measurement;
use super::tally::{self, Tally};
use super::{Compared, CopiedTable, CopyError, Source, names};
use crate::rows::influx::{Databases, quote};

/// The times that InfluxDB accepts.
const MIN_TIME: i64 = i64::MIN + 2;
const MAX_TIME: i64 = i64::MAX - 1;

/// The width of the first window, and of the first after a gap.
const FIRST_WIDTH: i64 = 86_400_000_000_000;
/// A query opens all shards of its window, so that InfluxDB's memory grows with their number.
const MAX_WIDTH: i64 = 365 * FIRST_WIDTH;
/// Widths adapt so that a window has about this many values. An interruption loses at most one window.
const WINDOW_VALUES: u64 = 1 << 20;

const CHUNK_CELLS: usize = 100_000;
/// A string has up to 64 KiB.
const CHUNK_STRINGS: usize = 1_000;
const BATCH_CELLS: usize = 1 << 19;
const BATCH_STRING_BYTES: usize = 16 << 20;

const RECODE: &str =
    "export with `influx_inspect export`, convert that file with `iconv`, and import it";

type Window = RangeInclusive<i64>;

pub struct Table<'a, 'd> {
    pub source: &'a dyn Source,
    /// On the server.
    pub database: &'a str,
    pub measurement: &'a Measurement,
    pub store: &'a Store,
    pub name: TableName,
    pub replace: bool,
    pub databases: &'a mut Databases<'d>,
    /// Receives the start of the window, and the rows fetched so far.
    pub progress: &'a mut dyn FnMut(i64, u64),
}

/// Where the walk through time is.
struct Walk {
    /// All before it is done; `None` at the end.
    from: Option<i64>,
    width: i64,
    /// Lowered when the server refuses a window as too large.
    max_width: i64,
    /// The next window reaches from `from` to one width beyond the next point.
    is_in_gap: bool,
}

impl Table<'_, '_> {
    pub fn copy(mut self) -> Result<CopiedTable, CopyError> {
        let fields = self.measurement.fields.iter().map(|(name, kind)| {
            let (source, recording) = Default::default();
            Compared {
                name: name.clone(),
                kind: *kind,
                source,
                recording,
                differs: None,
                is_only_counted: false,
            }
        });
        let name = self.store.catalog().title(&self.name);
        let mut copied = CopiedTable { name, fields: fields.collect(), ..CopiedTable::default() };
        if self.store.tables().table(&self.name).is_some_and(|table| table.is_events()) {
            let why = "it is an event table here, so repeated rows would double: choose another database with `--db`";
            return Ok(CopiedTable { error: Some(why.to_owned()), ..copied });
        }
        let mut walk = Walk {
            from: Some(MIN_TIME),
            width: FIRST_WIDTH,
            max_width: MAX_WIDTH,
            is_in_gap: true,
        };
        let mut failures = 0;
        while let Some(from) = walk.from {
            match self.step(from, &mut walk, &mut copied) {
                Ok(()) => failures = 0,
                Err(CopyError::Unreachable(why)) => {
                    failures += 1;
                    if !self.source.retry(failures, &why) {
                        return Err(CopyError::Unreachable(why));
                    }
                    // A link may break again before a whole window is through.
                    walk.width = (walk.width / 4).max(1);
                }
                Err(CopyError::Refused(why)) if is_limit(&why) && walk.width > 1 => {
                    walk.width = (walk.width / 4).max(1);
                    walk.max_width = walk.width;
                }
                Err(CopyError::Refused(why)) => {
                    copied.error = Some(why);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        copied.error = copied.error.or_else(|| left_out(&self.measurement.name, &copied.fields));
        self.note_names(&mut copied)?;
        Ok(copied)
    }

    /// Reports the names and texts that read differently here.
    fn note_names(&mut self, copied: &mut CopiedTable) -> Result<(), CopyError> {
        let times = MIN_TIME..=MAX_TIME;
        let Some(view) = self.store.tables().view_past_damage(&self.name, &times, &mut |_| {})?
        else {
            return Ok(());
        };
        copied.has_garbled_text |= is_garbled(&self.measurement.name)
            || copied.fields.iter().any(|field| is_garbled(&field.name))
            || names::has_garbled_tags(&view);
        if copied.has_garbled_text {
            self.databases.note(format!(
                "`{}` has names, tags or strings that are not UTF-8. InfluxDB sends U+FFFD for such bytes, so they are \
                 not compared, and those that differ only in them become one. To keep them, {RECODE}",
                self.measurement.name
            ));
        }
        for note in names::renamed_fields(&view, &copied.name) {
            self.databases.note(note);
        }
        Ok(())
    }

    /// Handles the next window, or narrows it.
    fn step(
        &mut self,
        mut from: i64,
        walk: &mut Walk,
        copied: &mut CopiedTable,
    ) -> Result<(), CopyError> {
        let start = if walk.is_in_gap { self.first_time(from)? } else { Some(from) };
        if from == MIN_TIME && self.measurement.duration > 0 {
            // The recording may still have what InfluxDB has expired.
            let kept = self.store.now().saturating_sub(self.measurement.duration);
            from = start.unwrap_or(MAX_TIME).min(kept).max(MIN_TIME);
        }
        let end =
            start.map_or(MAX_TIME, |start| start.saturating_add(walk.width - 1).min(MAX_TIME));
        let window = from..=end;
        (self.progress)(start.unwrap_or(from), copied.rows);
        let expected = self.tallies(&window)?;
        let values = expected.iter().fold(0, |sum: u64, it| sum.saturating_add(it.count));
        if values <= 4 * WINDOW_VALUES || walk.width == 1 || start.is_none() {
            self.reconcile(&window, expected, copied)?;
            (walk.from, walk.is_in_gap) = ((end < MAX_TIME).then(|| end + 1), values == 0);
        }
        let factor = (WINDOW_VALUES as f64 / values as f64).min(32.0);
        let width = if values == 0 { FIRST_WIDTH } else { (walk.width as f64 * factor) as i64 };
        walk.width = width.clamp(1, walk.max_width);
        Ok(())
    }

    /// Copies a window unless the recording has it, and adds its comparison.
    fn reconcile(
        &mut self,
        window: &Window,
        mut expected: Vec<Tally>,
        copied: &mut CopiedTable,
    ) -> Result<(), CopyError> {
        let (fields, store, name) = (&self.measurement.fields, self.store, self.name.clone());
        let read = || tally::of_recording(store, &name, fields, window);
        let is_equal = |one: &[Tally], other: &[Tally]| {
            one.iter()
                .zip(other)
                .zip(fields)
                .all(|((one, other), (_, kind))| one.matches(other, *kind))
        };
        let mut found = read()?;
        let has_values = expected.iter().any(|it| it.count > 0);
        let is_fetched = has_values && (self.replace || !is_equal(&expected, &found));
        if is_fetched {
            let received = self.fetch(window, copied)?;
            found = read()?;
            if !is_equal(&expected, &found) {
                let later = self.tallies(window)?;
                let is_between = |((one, other), own): ((&Tally, &Tally), &Tally)| {
                    (one.count.min(other.count)..=one.count.max(other.count)).contains(&own.count)
                };
                let has_changed = !is_equal(&expected, &later)
                    && expected.iter().zip(&later).zip(&received).all(is_between);
                expected = later;
                // No count of the server is of the same moment as its rows.
                if has_changed && !is_equal(&expected, &found) {
                    expected = received;
                    self.databases.note(format!(
                        "`{}` was written to during the copy: repeat the command for the newest points",
                        copied.name
                    ));
                }
            }
        }
        for ((field, expected), found) in copied.fields.iter_mut().zip(&expected).zip(&found) {
            field.source.merge(expected);
            field.recording.merge(found);
            let has_sums = expected.sum(field.kind).is_some() && found.sum(field.kind).is_some();
            field.is_only_counted |= !is_fetched && !has_sums && expected.count > 0;
            if !expected.matches(found, field.kind) {
                field.differs.get_or_insert((*window.start(), *window.end()));
            }
        }
        Ok(())
    }

    /// A statement on a window. `column` gets each field, such as `"flow"::float`.
    fn select(&self, window: &Window, column: impl Fn(&str, Kind) -> String) -> String {
        let Measurement { policy, name, fields, .. } = self.measurement;
        let typed = |(name, kind): &(String, Kind)| {
            column(&format!("{}::{}", quote(name), kind.name()), *kind)
        };
        format!(
            "SELECT {} FROM {}.{} WHERE time >= {} AND time <= {}",
            fields.iter().map(typed).collect::<Vec<_>>().join(","),
            quote(policy),
            selector(name),
            window.start(),
            window.end()
        )
    }

    /// The time of the first point from `from` on.
    fn first_time(&self, from: i64) -> Result<Option<i64>, CopyError> {
        let statement = self.select(&(from..=MAX_TIME), |field, _| field.to_owned()) + " LIMIT 1";
        let mut first = None;
        query(self.source, (self.database, &statement), LISTED_ROWS, &mut |series| {
            let time = series.values.first().and_then(|row| row.first()?.integer());
            first = Some(
                time.filter(|time| *time >= from)
                    .ok_or_else(|| unexpected("a row has no valid time"))?,
            );
            Ok(())
        })?;
        Ok(first)
    }

    /// InfluxDB's counts and sums of a window.
    fn tallies(&self, window: &Window) -> Result<Vec<Tally>, CopyError> {
        match self.aggregate(window, Kind::is_number) {
            Err(CopyError::Refused(why)) if why == NOT_FINITE => {
                self.aggregate(window, |kind| kind.is_number() && kind != Kind::Float)
            }
            tallies => tallies,
        }
    }

    fn aggregate(
        &self,
        window: &Window,
        has_sum: fn(Kind) -> bool,
    ) -> Result<Vec<Tally>, CopyError> {
        let statement = self.select(window, |field, kind| match has_sum(kind) {
            true => format!("count({field}),sum({field})"),
            false => format!("count({field})"),
        });
        let mut tallies = vec![Tally::default(); self.measurement.fields.len()];
        let mut is_answered = false;
        query(self.source, (self.database, &statement), LISTED_ROWS, &mut |series| {
            if std::mem::replace(&mut is_answered, true) {
                let what = format!(
                    "several measurements differ only in bytes that are not UTF-8: {RECODE}"
                );
                return Err(CopyError::Refused(what));
            }
            let mut cells = series.values.iter().flatten().skip(1);
            let mut next = || cells.next().ok_or_else(|| unexpected("a count or sum is missing"));
            for (tally, (_, kind)) in tallies.iter_mut().zip(&self.measurement.fields) {
                let count = next()?.integer().unwrap_or(0).unsigned_abs();
                *tally =
                    Tally::of(count, if has_sum(*kind) { next()?.value(*kind)? } else { None });
            }
            Ok(())
        })?;
        Ok(tallies)
    }

    /// Writes the rows of a window, and returns their tallies once they are on disk.
    fn fetch(
        &mut self,
        window: &Window,
        copied: &mut CopiedTable,
    ) -> Result<Vec<Tally>, CopyError> {
        let statement = self.select(window, |field, _| field.to_owned()) + " GROUP BY *";
        let (fields, store) = (&self.measurement.fields, self.store);
        let strings = fields.iter().filter(|(_, kind)| *kind == Kind::Text).count();
        let chunk_rows = (CHUNK_CELLS / fields.len())
            .min(CHUNK_STRINGS.checked_div(strings).unwrap_or(LISTED_ROWS));
        let mut tallies = vec![Tally::default(); fields.len()];
        let (mut batch, mut cells, mut bytes, mut written) = (store.batch(), 0, 0, None);
        let mut write = |batch: Batch, databases: &mut Databases<'_>| {
            databases.before_write(&batch)?;
            // One batch reaches the disk while the next arrives.
            written.map_or(Ok(()), |seq| store.wait(seq))?;
            if !batch.is_empty() {
                written = Some(store.write(batch)?);
            }
            Ok::<_, CopyError>(())
        };
        query(self.source, (self.database, &statement), chunk_rows.max(1), &mut |series| {
            copied.has_garbled_text |= has_garbled_strings(series);
            bytes += add(&mut batch, &self.name, self.measurement, series, &mut tallies)?;
            cells += series.values.len() * fields.len();
            copied.rows += series.values.len() as u64;
            (self.progress)(*window.start(), copied.rows);
            if cells >= BATCH_CELLS || bytes >= BATCH_STRING_BYTES {
                (cells, bytes) = (0, 0);
                write(std::mem::replace(&mut batch, store.batch()), self.databases)?;
            }
            Ok(())
        })?;
        write(batch, self.databases)?;
        write(store.batch(), self.databases)?;
        Ok(tallies)
    }
}

/// A measurement as `FROM` takes it. Only a regular expression finds a name that is not UTF-8.
fn selector(name: &str) -> String {
    if !is_garbled(name) {
        return quote(name);
    }
    let pattern = name.chars().map(|c| match c {
        // Go matches an invalid byte as U+FFFD in a class, but may compare a literal byte by byte.
        char::REPLACEMENT_CHARACTER => r"[\x{FFFD}\x{FFFF}]".to_owned(),
        c => format!(r"\x{{{:X}}}", u32::from(c)),
    });
    format!("/^{}$/", pattern.collect::<String>())
}

fn has_garbled_strings(series: &Series<'_>) -> bool {
    series.values.iter().flatten().filter_map(|cell| cell.text()).any(is_garbled)
}

/// Says what InfluxDB lists, but does not find under the name that it has sent. No values on either side prove nothing then.
fn left_out(measurement: &str, fields: &[Compared]) -> Option<String> {
    let is_empty = |field: &Compared| field.source.count == 0;
    let name = if is_garbled(measurement) && fields.iter().all(is_empty) {
        measurement
    } else {
        &fields.iter().find(|field| is_garbled(&field.name) && is_empty(field))?.name
    };
    Some(format!(
        "`{name}` is not copied, since its name is not UTF-8 and no query can ask for it: {RECODE}"
    ))
}

/// Adds rows to a batch, and returns the bytes of their strings.
fn add(
    batch: &mut Batch,
    table: &TableName,
    Measurement { fields, mixed, .. }: &Measurement,
    series: &Series<'_>,
    tallies: &mut [Tally],
) -> Result<usize, CopyError> {
    let rows = batch.rows(table);
    let tags = series.tags.iter().filter(|(_, tag)| !tag.is_empty());
    let tags = tags.map(|(name, tag)| (name.as_str(), tag.as_str()));
    let is_invalid =
        |(name, tag): (&str, &str)| name == "time" || name.contains('\0') || tag.contains('\0');
    if tags.clone().any(is_invalid) || !rows.table().takes(tags.clone().map(|(name, _)| name)) {
        let what =
            "a table cannot have more than 1,024 tags, a tag named `time`, or a NUL in a tag";
        return Err(CopyError::Refused(what.to_owned()));
    }
    let columns: Vec<usize> = fields.iter().map(|(name, kind)| rows.column(name, *kind)).collect();
    // With a column of each type, the table accepts whichever the writers send now.
    for at in mixed {
        rows.column(&fields[*at].0, Kind::Integer);
    }
    let (number, mut bytes) = (rows.series(tags), 0);
    for row in &series.values {
        let time =
            row.first().and_then(|time| time.integer()).filter(|_| row.len() == fields.len() + 1);
        let time = time.ok_or_else(|| unexpected("a row has other columns than its query"))?;
        for (at, cell) in row[1..].iter().enumerate() {
            let Some(value) = cell.value(fields[at].1)? else { continue };
            if let Value::Text(text) = value {
                bytes += text.len();
            }
            rows.set(columns[at], value);
            tallies[at].add(value);
        }
        rows.end(number, time);
    }
    Ok(bytes)
}

/// Whether a narrower window may avoid an error of the server.
fn is_limit(error: &str) -> bool {
    ["max-select-point", "query-timeout"].iter().any(|limit| error.contains(limit))
}
