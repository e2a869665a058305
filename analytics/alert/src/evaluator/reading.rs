//! What one evaluation reads from the recording, and whether that lets its rule do its job.
//!
//! A device with a wrong clock may date a row tomorrow. A window such as "the last five minutes"
//! has no end, so that row would be its series' last one for a day. Where the queries have met such
//! rows, they run again without them.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use tidewire_bus::now_ns;

use super::evaluation::{Evaluation, WatchedSubjects};
use crate::alert::{Labels, local_time, timestamp};
use crate::details::mark_details;
use crate::error::EvaluationError;
use crate::result::ResultSet;
use crate::rules::QueryLanguage;
use crate::subject::Subject;

/// A row that is dated later than this is from the future. Clocks that work differ by less.
const MAX_AHEAD_NS: i64 = 60_000_000_000;

/// Each series of a subject with the time of its latest row, or why they are not known.
pub(super) type Listing = Result<Vec<(Labels, String)>, String>;

pub(super) struct Reading {
    pub result: ResultSet,
    /// The series of each watched subject, by the query that lists them.
    pub listings: BTreeMap<String, Listing>,
    /// The same with the rows from the future, if there are any.
    pub with_future: Option<Box<Reading>>,
}

impl Reading {
    fn series(&self) -> impl Iterator<Item = &(Labels, String)> {
        self.listings.values().flatten().flatten()
    }

    pub fn lists(&self, query: &str, series: &Labels) -> bool {
        self.listings[query].iter().flatten().any(|(listed, _)| listed == series)
    }
}

impl Evaluation<'_> {
    pub(super) fn read(
        &mut self,
        language: QueryLanguage,
        text: &str,
    ) -> Result<(Reading, WatchedSubjects), EvaluationError> {
        let result = self.read_result(language, text, None)?;
        let subjects = self.subjects_to_watch(language);
        // IMPORTANT: these queries run after the rule's own. A series that has left its window by
        // then is missing here, too, and a row from the future that the rule has seen is listed.
        let listings = self.list_series(language, &subjects, None);
        let whole = Reading { result, listings, with_future: None };

        let end = now_ns().saturating_add(MAX_AHEAD_NS);
        if looks_ahead(text) || !self.has_met_rows_from(end, &whole) {
            return Ok((whole, subjects));
        }
        let mut result = self.read_result(language, text, Some(end))?;
        result
            .notes
            .push("rows that are dated in the future are left out until their time".to_owned());
        let listings = self.list_series(language, &subjects, Some(end));
        Ok((Reading { result, listings, with_future: Some(whole.into()) }, subjects))
    }

    /// Runs the rule's query, and matches what it reads with the current tables. A table that cannot
    /// be found now keeps its former subject.
    fn read_result(
        &mut self,
        language: QueryLanguage,
        text: &str,
        end: Option<i64>,
    ) -> Result<ResultSet, EvaluationError> {
        let mut result = self.recording.execute(language, text, end)?;
        let mut tables = Vec::new();
        for (index, written) in self.rule.outlines.iter().enumerate() {
            for outline in self.recording.expand(written) {
                if let Some(table) = self.recording.table(&outline.table) {
                    mark_details(self.rule, &outline, &table, &mut result);
                    tables.push((index, outline, table));
                }
            }
        }
        for (index, outline, table) in tables {
            let subject = Subject::new(self.rule, &outline, &table, &result);
            self.progress.subjects.insert((index, outline.table), subject);
        }
        Ok(result)
    }

    /// Beside a table whose recent rows are read, one that is read whole holds names or limits.
    fn main_subjects(&self) -> impl Iterator<Item = &Subject> {
        let subjects = self.progress.subjects.values();
        let has_window = subjects.clone().any(|subject| subject.has_window);
        subjects.filter(move |subject| subject.has_window == has_window)
    }

    fn subjects_to_watch(&self, language: QueryLanguage) -> WatchedSubjects {
        let watched = self.main_subjects().filter(|subject| subject.expects_reports);
        watched.map(|subject| (subject.reports_query(language), subject.clone())).collect()
    }

    fn list_series(
        &mut self,
        language: QueryLanguage,
        subjects: &WatchedSubjects,
        end: Option<i64>,
    ) -> BTreeMap<String, Listing> {
        let mut listings = BTreeMap::new();
        for (query, subject) in subjects {
            let listing = match self.recording.execute(language, query, end) {
                Ok(ResultSet { lacks: Some(part), .. }) => Err(part),
                Ok(result) => Ok(subject.reports(&result)),
                Err(error) => Err(error.to_string()),
            };
            listings.insert(query.clone(), listing);
        }
        listings
    }

    fn has_met_rows_from(&self, end: i64, reading: &Reading) -> bool {
        let is_ahead =
            |time: &str| time.parse().is_ok_and(|time: Timestamp| time >= timestamp(end));
        let mut unwatched = self.main_subjects().filter(|subject| !subject.expects_reports);
        reading.series().any(|(_, time)| is_ahead(time))
            || unwatched.any(|subject| subject.last_time >= Some(end))
    }

    /// Why the rule may miss what it is meant to find, if it may. `sees_values` says that its result
    /// has some, whatever the listings say.
    pub(super) fn blindness(
        &self,
        reading: &Reading,
        subjects: &WatchedSubjects,
        sees_values: bool,
    ) -> Option<String> {
        if let Some(part) = &reading.result.lacks {
            return Some(format!("its result is incomplete: {part}"));
        }
        if let Some(why) = self.only_future(reading, subjects) {
            return Some(why);
        }
        if let Some(why) = self.unknown_series(reading) {
            return Some(format!("it cannot tell whether its series still report: {why}"));
        }

        // A series that was seen and has stopped has an alert of its own.
        let has_seen_nothing = self.watched.values().all(|reporters| reporters.is_empty());
        let is_blind =
            has_seen_nothing && !sees_values && reading.listings.values().all(Result::is_ok);
        let subject = subjects.values().next()?;
        is_blind.then(|| self.no_rows(subject))
    }

    /// Why the series that the rule has seen before cannot be listed now.
    pub(super) fn unknown_series<'r>(&self, reading: &'r Reading) -> Option<&'r String> {
        let known = reading.listings.iter().filter(|(query, _)| !self.watched[*query].is_empty());
        known.filter_map(|(_, listing)| listing.as_ref().err()).next()
    }

    fn only_future(&self, reading: &Reading, subjects: &WatchedSubjects) -> Option<String> {
        const REMEDY: &str = "check the clocks of its writer and of this machine";
        let with_future = reading.with_future.as_ref()?;
        for (query, listing) in &with_future.listings {
            let Ok(present) = &reading.listings[query] else { continue };
            let present: BTreeSet<&Labels> = present.iter().map(|(series, _)| series).collect();
            let mut listed = listing.iter().flatten();
            if let Some((series, _)) = listed.find(|(series, _)| !present.contains(series)) {
                let place = subjects[query].place_of(series);
                return Some(format!(
                    "it sees only rows from the future for {}; {REMEDY}",
                    place.name()
                ));
            }
        }
        let is_all_ahead = reading.result.rows.is_empty() && !with_future.result.rows.is_empty();
        (subjects.is_empty() && is_all_ahead)
            .then(|| format!("it sees only rows from the future; {REMEDY}"))
    }

    fn no_rows(&self, subject: &Subject) -> String {
        let mut text = format!("it sees no rows of {}", subject.table);
        if !subject.scope.is_empty() {
            text += &format!(" where {}", subject.scope.join(" AND "));
        }
        if let Some(last) = subject.last_time {
            text += &format!(
                "; the table's latest row is from {}",
                local_time(timestamp(last), self.zone)
            );
        }
        text + "; check the tags' values and the writer's clock, or add `missing: ignore`"
    }
}

/// Whether a query asks for rows from the future, as one on planned values does: it has `now() + …`
/// or `time > now()`.
fn looks_ahead(query: &str) -> bool {
    let mut text = query.to_lowercase();
    text.retain(|c| !c.is_whitespace() && c != '"');
    text.match_indices("now()").any(|(start, now)| {
        let before = &text[..start];
        let after = &text[start + now.len()..];
        let begins_range =
            ["time>", "time>=", "between"].iter().any(|start| before.ends_with(start));
        after.trim_start_matches(')').starts_with('+') || (begins_range && !after.starts_with('-'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_query_that_asks_for_the_future_gets_it() {
        for condition in
            ["time > now()", "p.time <= NOW() + 1h", "time < date_trunc('day', now()) + x"]
        {
            assert!(looks_ahead(condition), "{condition}");
        }
        for condition in
            ["time > now() - 5m", "time >= date_trunc('day', now())", "time + x > now()"]
        {
            assert!(!looks_ahead(condition), "{condition}");
        }
    }
}
