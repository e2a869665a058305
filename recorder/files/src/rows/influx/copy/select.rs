//! The `SELECT` statements with which a copy reads one measurement from InfluxDB: the time of its
//! next point, the *tallies* (counts and sums) of its fields in a time window, and the rows of a
//! window.

use std::ops::RangeInclusive;

use tidewire_store::Kind;

use super::names::{RECODE_HINT, is_garbled};
use super::response::{LISTED_ROWS, QueryError, SeriesVisitor, query, unexpected};
use super::schema::{RemoteField, RemoteMeasurement};
use super::{CopyError, Source, Tally};
use crate::rows::influx::quote;

/// InfluxDB accepts only these times.
pub const MIN_TIME: i64 = i64::MIN + 2;
pub const MAX_TIME: i64 = i64::MAX - 1;

/// A chunk of an answer is parsed as a whole, so it may have only so many cells.
const CHUNK_CELLS: usize = 100_000;
/// A string has up to 64 KiB, so a chunk may have far fewer of those.
const CHUNK_STRINGS: usize = 1_000;

pub type TimeWindow = RangeInclusive<i64>;

pub struct MeasurementQueries<'a> {
    pub source: &'a dyn Source,
    /// The name of the database on the server.
    pub database: &'a str,
    pub measurement: &'a RemoteMeasurement,
}

impl MeasurementQueries<'_> {
    /// Returns the time of the first point from `from` on.
    pub fn first_time(&self, from: i64) -> Result<Option<i64>, CopyError> {
        let statement = self.select(&(from..=MAX_TIME), typed_field) + " LIMIT 1";
        let mut first = None;
        query(self.source, self.database, &statement, LISTED_ROWS, &mut |series| {
            first = series.values.first().and_then(|row| row.first()?.integer());
            if first.is_none_or(|time| time < from) {
                return Err(unexpected("a row has no valid time"));
            }
            Ok(())
        })?;
        Ok(first)
    }

    /// Returns a tally for each field.
    pub fn tallies(&self, window: &TimeWindow) -> Result<Vec<Tally>, CopyError> {
        let tallies = match self.aggregate(window, Kind::is_number) {
            // Some sum cannot be sent, so floats are only counted.
            Err(QueryError::NotFinite) => {
                self.aggregate(window, |kind| kind.is_number() && kind != Kind::Float)
            }
            tallies => tallies,
        };
        Ok(tallies?)
    }

    /// Streams the rows of a window, series by series. Each has its time, and a cell for each
    /// field.
    pub fn rows(
        &self,
        window: &TimeWindow,
        visit: &mut SeriesVisitor<'_>,
    ) -> Result<(), CopyError> {
        let fields = &self.measurement.fields;
        let string_fields = fields.iter().filter(|field| field.kind == Kind::Text).count();
        let rows_by_cells = CHUNK_CELLS / fields.len();
        let rows_by_strings = CHUNK_STRINGS.checked_div(string_fields).unwrap_or(LISTED_ROWS);
        let chunk_rows = rows_by_cells.min(rows_by_strings).max(1);

        let statement = self.select(window, typed_field) + " GROUP BY *";
        Ok(query(self.source, self.database, &statement, chunk_rows, visit)?)
    }

    fn aggregate(
        &self,
        window: &TimeWindow,
        has_sum: fn(Kind) -> bool,
    ) -> Result<Vec<Tally>, QueryError> {
        let statement = self.select(window, |field| {
            let typed = typed_field(field);
            if has_sum(field.kind) {
                format!("count({typed}),sum({typed})")
            } else {
                format!("count({typed})")
            }
        });

        let mut tallies = vec![Tally::default(); self.measurement.fields.len()];
        let mut is_answered = false;
        query(self.source, self.database, &statement, LISTED_ROWS, &mut |series| {
            // A second series means that the regular expression has matched a second measurement.
            if is_answered {
                return Err(CopyError::Refused(format!(
                    "several measurements differ only in bytes that are not UTF-8: {RECODE_HINT}"
                )));
            }
            is_answered = true;

            // The only row begins with a time.
            let mut cells = series.values.iter().flatten().skip(1);
            let mut next_cell =
                || cells.next().ok_or_else(|| unexpected("a count or sum is missing"));
            for (tally, field) in tallies.iter_mut().zip(&self.measurement.fields) {
                let count = next_cell()?.integer().unwrap_or(0).unsigned_abs();
                let sum = if has_sum(field.kind) { next_cell()?.value(field.kind)? } else { None };
                *tally = Tally::from_aggregates(count, sum);
            }
            Ok(())
        })?;
        Ok(tallies)
    }

    /// Builds a statement on a window that selects an `expression` for each field.
    fn select(&self, window: &TimeWindow, expression: impl Fn(&RemoteField) -> String) -> String {
        let RemoteMeasurement { policy, name, fields, .. } = self.measurement;
        format!(
            "SELECT {} FROM {}.{} WHERE time >= {} AND time <= {}",
            fields.iter().map(expression).collect::<Vec<_>>().join(","),
            quote(policy),
            selector(name),
            window.start(),
            window.end()
        )
    }
}

/// Spells a field with its type, such as `"flow"::float`.
fn typed_field(field: &RemoteField) -> String {
    format!("{}::{}", quote(&field.name), field.kind.name())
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
