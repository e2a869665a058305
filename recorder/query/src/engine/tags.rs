//! Searches the tag values of all tables for a text. The tags of a topic are its collection point
//! and its key members.

use std::collections::{BTreeSet, HashSet};
use std::ops::RangeInclusive;

use tidewire_store::TopicSummary;

use super::Engine;
use super::schema::{topic_summaries, user_tables};
use crate::error::QueryError;
use crate::source::{ReadScope, TableId, TableSource};

/// The keys of a topic are in no index. They are read from about this many of its latest samples.
const MAX_KEY_SAMPLES: u64 = 1_000_000;

/// The only tag of a topic whose values the index has.
const POINT: &str = "point";

/// Which tag values to find.
#[derive(Clone, Copy, Debug)]
pub struct TagSearch<'a> {
    /// What a value contains, ignoring case.
    pub text: &'a str,
    /// The only table to search, by its SQL name or its ROS 2 name.
    pub table: Option<&'a str>,
    /// The only tag to search.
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

/// The best matches so far. It keeps one beyond the limit, to know whether there are more.
struct BestMatches<'a> {
    search: TagSearch<'a>,
    lowercase_text: String,
    found: BTreeSet<TagMatch>,
}

/// The order of the fields sorts exact matches first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TagMatch {
    is_partial: bool,
    value: TagValue,
}

impl Engine {
    /// Matching tag values, exact matches first, and whether there are more. It skips the remaining
    /// tables once `stop` returns `true`.
    #[doc(hidden)]
    pub fn tag_values(
        &self,
        scope: &ReadScope,
        search: TagSearch<'_>,
        stop: &dyn Fn() -> bool,
    ) -> Result<(Vec<TagValue>, bool), QueryError> {
        self.state.retrying(scope, |catalog| {
            let topics =
                topic_summaries(&catalog).map_err(|error| self.state.store_error(error))?;
            let ros_topic = search.table.and_then(|name| catalog.ros_topic(name));
            let wanted = ros_topic.as_deref().or(search.table);
            let mut matches = BestMatches {
                search,
                lowercase_text: search.text.to_lowercase(),
                found: BTreeSet::new(),
            };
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
                matches
                    .add_table(&*table, topic)
                    .map_err(|error| self.state.source_error(error))?;
            }

            let has_more = is_stopped || matches.found.len() > search.limit;
            let best = matches.found.into_iter().take(search.limit);
            Ok((best.map(|found| found.value).collect(), has_more))
        })
    }
}

impl BestMatches<'_> {
    fn add_table(
        &mut self,
        table: &dyn TableSource,
        topic: Option<&TopicSummary>,
    ) -> Result<(), tidewire_influxql::SourceError> {
        let Some(reader) = table.series(0)? else { return Ok(()) };
        let mut tags: Vec<(usize, &String)> = reader.tags().iter().enumerate().collect();
        tags.retain(|(_, tag)| self.search.tag.is_none_or(|wanted| wanted == *tag));

        // The points come from the index, so a topic without keys needs no sample to be read.
        if let Some(topic) = topic
            && let Some(index) = tags.iter().position(|(_, tag)| *tag == POINT)
        {
            tags.remove(index);
            for point in &topic.points {
                self.add(table.name(), POINT, point);
            }
        }
        if tags.is_empty() {
            return Ok(());
        }

        reader.prepare(&topic.map_or(i64::MIN..=i64::MAX, recent_range))?;
        let series = reader.alive();
        for (index, tag) in tags {
            let values: HashSet<&str> =
                series.iter().map(|series| reader.tag(*series, index)).collect();
            for value in values {
                self.add(table.name(), tag, value);
            }
        }
        Ok(())
    }

    fn add(&mut self, table: &str, tag: &str, value: &str) {
        let lowercase = value.to_lowercase();
        if value.is_empty() || !lowercase.contains(&self.lowercase_text) {
            return;
        }
        let value = TagValue { table: table.into(), tag: tag.into(), value: value.into() };
        self.found.insert(TagMatch { is_partial: lowercase != self.lowercase_text, value });
        if self.found.len() > self.search.limit.saturating_add(1) {
            self.found.pop_last();
        }
    }
}

/// The time range of about [`MAX_KEY_SAMPLES`] samples at the end of a topic, if their rate is
/// even.
fn recent_range(topic: &TopicSummary) -> RangeInclusive<i64> {
    match topic.first.zip(topic.last) {
        Some((first, last)) if topic.samples > MAX_KEY_SAMPLES => {
            let fraction = MAX_KEY_SAMPLES as f64 / topic.samples as f64;
            last.saturating_sub((last.abs_diff(first) as f64 * fraction) as i64)..=i64::MAX
        }
        _ => i64::MIN..=i64::MAX,
    }
}
