//! Searches the values of tags.

use std::collections::{BTreeSet, HashSet};
use std::ops::RangeInclusive;

use tidewire_store::{StoreError, TopicSummary};

use super::Engine;
use super::schema::{topics, user_tables};
use crate::error::QueryError;
use crate::source::{ReadScope, TableId, TableSource};

/// The keys of a topic are in no index. They are read from about this many of its latest samples.
const MAX_KEY_SAMPLES: u64 = 1_000_000;

/// The tag of topics that the index has.
const POINT: &str = "point";

/// Which tag values to find.
#[derive(Clone, Copy, Debug)]
pub struct TagSearch<'a> {
    /// What a value contains, ignoring case.
    pub text: &'a str,
    pub table: Option<&'a str>,
    pub tag: Option<&'a str>,
    pub limit: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[non_exhaustive]
pub struct TagValue {
    pub table: String,
    pub tag: String,
    pub value: String,
}

/// The best matches so far, and one more.
struct Matches<'a> {
    search: TagSearch<'a>,
    /// In lower case.
    text: String,
    /// Each with whether it has more than the text.
    found: BTreeSet<(bool, TagValue)>,
}

impl Engine {
    /// Matching tag values, exact matches first, and whether there are more. It skips the remaining tables once `stop` returns `true`.
    #[doc(hidden)]
    pub fn tag_values(
        &self,
        scope: &ReadScope,
        search: TagSearch<'_>,
        stop: &dyn Fn() -> bool,
    ) -> Result<(Vec<TagValue>, bool), QueryError> {
        self.shared.retrying(scope, |catalog| {
            let topics = topics(&catalog).map_err(|error| self.shared.failed(error))?;
            let ros = search.table.and_then(|name| catalog.ros_topic(name));
            let wanted = ros.as_deref().or(search.table);
            let mut matches =
                Matches { search, text: search.text.to_lowercase(), found: BTreeSet::new() };
            let mut tables = user_tables(&catalog);
            tables.retain(|table| wanted.is_none_or(|name| name == table.name()));
            let mut is_stopped = false;
            for table in tables {
                is_stopped = stop();
                if is_stopped {
                    break;
                }
                let topic = match table.id() {
                    TableId::Topic(name) => topics.get(&name),
                    TableId::Rows(_) => None,
                };
                matches.add_table(&*table, topic).map_err(|error| {
                    match error.downcast::<StoreError>() {
                        Ok(error) => self.shared.failed(*error),
                        Err(error) => QueryError::Plan(error.to_string()),
                    }
                })?;
            }
            let more = is_stopped || matches.found.len() > search.limit;
            Ok((matches.found.into_iter().take(search.limit).map(|it| it.1).collect(), more))
        })
    }
}

impl Matches<'_> {
    fn add_table(
        &mut self,
        table: &dyn TableSource,
        topic: Option<&TopicSummary>,
    ) -> Result<(), tidewire_influxql::SourceError> {
        let Some(reader) = table.series(0)? else { return Ok(()) };
        let mut tags: Vec<(usize, &String)> = reader.tags().iter().enumerate().collect();
        tags.retain(|(_, tag)| self.search.tag.is_none_or(|wanted| wanted == *tag));
        if let Some(topic) = topic
            && let Some(at) = tags.iter().position(|(_, tag)| *tag == POINT)
        {
            tags.remove(at);
            topic.points.iter().for_each(|point| self.add(table.name(), POINT, point));
        }
        if tags.is_empty() {
            return Ok(());
        }
        reader.prepare(&topic.map_or(i64::MIN..=i64::MAX, latest))?;
        let series = reader.alive();
        for (at, tag) in tags {
            let values: HashSet<&str> = series.iter().map(|it| reader.tag(*it, at)).collect();
            values.into_iter().for_each(|value| self.add(table.name(), tag, value));
        }
        Ok(())
    }

    fn add(&mut self, table: &str, tag: &str, value: &str) {
        let lower = value.to_lowercase();
        if value.is_empty() || !lower.contains(&self.text) {
            return;
        }
        let found = TagValue { table: table.into(), tag: tag.into(), value: value.into() };
        self.found.insert((lower != self.text, found));
        if self.found.len() > self.search.limit.saturating_add(1) {
            self.found.pop_last();
        }
    }
}

/// The time range of about [`MAX_KEY_SAMPLES`] samples at the end of a topic.
fn latest(topic: &TopicSummary) -> RangeInclusive<i64> {
    match topic.first.zip(topic.last) {
        Some((first, last)) if topic.samples > MAX_KEY_SAMPLES => {
            let share = MAX_KEY_SAMPLES as f64 / topic.samples as f64;
            last.saturating_sub((last.abs_diff(first) as f64 * share) as i64)..=i64::MAX
        }
        _ => i64::MIN..=i64::MAX,
    }
}
