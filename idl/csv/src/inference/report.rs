//! Tells the user what the scan of a file has decided.
//!
//! *Facts* list the detected format, property by property. *Guesses* are sentences on what was
//! skipped or could be read in another way, with the option that changes it.

use super::Inference;
use crate::error::{LineProblem, counted};
use crate::time::{DetectedFormat, datetime};
use crate::{Column, Kind};

impl Inference<'_> {
    pub(super) fn facts(
        &self,
        detected: &DetectedFormat,
        columns: &[Column],
    ) -> Vec<(&'static str, String)> {
        let separator = match self.layout.dialect.separator {
            b'\t' => "tab".to_owned(),
            other => char::from(other).to_string(),
        };
        let header = match self.layout.header_line {
            Some(line) => format!("line {line}"),
            None => "none".to_owned(),
        };
        let time_cells = detected.spec.columns.indices();
        let time_labels: Vec<String> =
            time_cells.iter().map(|index| format!("`{}`", self.layout.label(*index))).collect();
        let time = format!("{}, {}", time_labels.join(" and "), detected.spec.format.name());

        let mut facts = vec![("separator", separator), ("header", header), ("time", time)];
        if let Some(zone) = &detected.zone {
            facts.push(("zone", zone.clone()));
        }
        if let Some(column) = self.decimal_comma_example(columns) {
            facts.push(("decimal sign", format!("comma, as in `{}`", column.name)));
        }
        facts
    }

    /// A column with a decimal comma, preferably one whose own cells prove it.
    fn decimal_comma_example<'c>(&self, columns: &'c [Column]) -> Option<&'c Column> {
        let mut with_comma = columns.iter().filter(|column| column.decimal == ',');
        let proven = with_comma.clone().find(|column| self.stats_of(column).proven_signs().comma);
        proven.or_else(|| with_comma.next())
    }

    pub(super) fn guesses(&self, detected: &DetectedFormat, columns: &[Column]) -> Vec<String> {
        let mut guesses = detected.guesses.clone();
        guesses.extend_from_slice(&self.time_column_notes);
        if self.layout.is_header_doubtful
            && let Some(line) = self.layout.header_line
        {
            guesses.push(format!("the names are those of line {line}; `--header` chooses another"));
        }
        // After a lenient scan, these are reported as the rows are read.
        if self.is_strict() {
            guesses.extend_from_slice(&detected.row_notes);
        }
        guesses.extend(self.time_order_guess(detected));

        for column in columns.iter().filter(|column| column.kind == Kind::Number) {
            guesses.extend(unit_suffix_guess(column));
            guesses.extend(self.lost_digits_guess(column));
        }
        guesses.extend(self.thousands_guess(columns));
        guesses.extend(self.other_time_column_guess(columns));

        if self.is_strict()
            && let Some(LineProblem { line, what }) = &self.first_invalid
        {
            let footer = counted(self.invalid_lines, "line");
            guesses.push(format!("skipped from line {line} on: {footer} ({what})"));
        }
        if self.repeated_headers > 0 {
            let lines = counted(self.repeated_headers, "line");
            guesses.push(format!("skipped: {lines} that repeat the header"));
        }
        guesses
    }

    fn time_order_guess(&self, detected: &DetectedFormat) -> Option<String> {
        let line = detected.first_unordered_line?;
        let has_local_times = detected.zone.is_some();
        let hint = if has_local_times && self.options.zone.is_empty() {
            "; if summer time ends there, name the zone with `--zone`"
        } else {
            ""
        };
        Some(format!("time goes back on line {line}: the rows are sorted by time{hint}"))
    }

    fn lost_digits_guess(&self, column: &Column) -> Option<String> {
        let name = &column.name;
        let stats = self.stats_of(column);
        // The callers of a lenient scan can keep all digits, and have `Column::rounded`.
        if self.is_strict()
            && let Some(cell) = stats.rounded_example()
        {
            return Some(format!(
                "`{cell}` in column `{name}` has more digits than a double keeps; \
                 `--text '{name}'` keeps them"
            ));
        }
        let cell = stats.padded_example()?;
        Some(format!(
            "`{cell}` in column `{name}` counts as a number; `--text '{name}'` keeps its zeros"
        ))
    }

    /// Between semicolons a comma could be the decimal sign, so `1.234` could be a thousand and
    /// more.
    fn thousands_guess(&self, columns: &[Column]) -> Option<String> {
        let is_sign_known = !self.options.decimal.is_empty() || self.proven_signs(columns).any();
        if self.layout.dialect.separator != b';' || is_sign_known {
            return None;
        }
        columns.iter().filter(|column| column.kind == Kind::Number).find_map(|column| {
            let cell = self.stats_of(column).ambiguous_point_example()?;
            Some(format!(
                "`{cell}` in column `{}` has a decimal point; `--decimal ,` reads it as more than \
                 a thousand",
                column.name
            ))
        })
    }

    fn other_time_column_guess(&self, columns: &[Column]) -> Option<String> {
        if !self.options.time.is_empty() {
            return None;
        }
        let other = columns
            .iter()
            .find(|column| column.kind == Kind::Text && self.is_mostly_dates(column))?;

        let is_found_by_name = self.layout.find_column(&other.name) == Some(other.cell_index);
        let option =
            if is_found_by_name { other.name.clone() } else { (other.cell_index + 1).to_string() };
        Some(format!(
            "column `{}` holds times, too; `--time '{option}'` takes the rows' times from it",
            other.name
        ))
    }

    fn is_mostly_dates(&self, column: &Column) -> bool {
        let cells = self.layout.rows.iter().filter_map(|row| row.get(column.cell_index));
        let parsed = cells.clone().filter_map(|cell| datetime::parse(cell));
        parsed.filter(|parts| parts.date.is_some()).count() * 2 > cells.count()
    }
}

fn unit_suffix_guess(column: &Column) -> Option<String> {
    let unit = column.unit_suffix.as_ref()?;
    let name = &column.name;
    Some(format!(
        "column `{name}` holds numbers in `{unit}`; `--text '{name}'` keeps them as they are \
         written"
    ))
}
