//! Topics and tables of rows as the measurements of one database.

use std::sync::{Arc, Mutex, PoisonError};

use tidewire_influxql::answer::Series;
use tidewire_influxql::statement::{Measurement as From, Origin, Select, Show, Which};
use tidewire_influxql::{Policy, Source, SourceError};
use tidewire_store::tables::Named;
use tidewire_store::{DATABASE, TableName, Tables, TopicSummary};

use super::rows;
use super::table::Measurement;
use crate::error::QueryError;
use crate::influx::Database;
use crate::pool::Snapshot;
use crate::rollup::Rolled;
use crate::rows::Extent;
use crate::table::{Table, rfc3339};
use crate::topic::{Shape, Topic};

const DAY: i64 = 86_400_000_000_000;

/// What one snapshot of a recording has.
pub(super) struct Known {
    snapshot: Arc<Snapshot>,
    pub(super) topics: Vec<TopicSummary>,
    tables: Tables,
    /// The tables as SQL calls them.
    pub(super) named: Vec<Named>,
}

impl Known {
    pub(super) fn new(snapshot: &Arc<Snapshot>) -> Self {
        let (topics, tables) = (snapshot.topics(), snapshot.tables());
        let named = tables.catalog().named(topics.iter().map(|topic| &*topic.meta.name));
        Self { snapshot: snapshot.clone(), topics, tables, named }
    }

    /// Of all topics and tables.
    pub(super) fn names(&self) -> Vec<String> {
        let topics = self.topics.iter().map(|topic| topic.meta.name.clone());
        topics.chain(self.named.iter().map(|table| table.title.clone())).collect()
    }

    /// Answers `SHOW DATABASES`.
    pub(super) fn databases(&self) -> Result<Table, QueryError> {
        let databases = self.tables.catalog().databases.keys().cloned();
        let list = Series::list("databases", "name", databases);
        rows::table(&list.into(), Vec::new()).map_err(|error| QueryError::Plan(error.to_string()))
    }
}

/// One database of a recording. Topics belong to the default one.
pub(super) struct Recording {
    known: Known,
    database: Database,
    has_topics: bool,
    memory: usize,
    /// What the statement names.
    read: Mutex<Vec<Read>>,
}

enum Read {
    Topic(Arc<Topic>),
    /// By the name in the statement.
    Table(String, TableName),
}

impl Recording {
    pub(super) fn new(
        known: Known,
        database: Option<&str>,
        memory: usize,
    ) -> Result<Self, QueryError> {
        let name = database.unwrap_or(DATABASE);
        let database = Database::new(known.tables.clone(), name, known.snapshot.damage.clone())
            .map_err(|error| {
                let names = known.tables.catalog().databases.keys();
                let names: Vec<&str> = names.map(String::as_str).collect();
                QueryError::Plan(format!("{error}\n  hint: there are {}", names.join(", ")))
            })?;
        let has_topics = name == DATABASE;
        Ok(Self { known, database, has_topics, memory, read: Mutex::default() })
    }

    /// The last time of what a statement reads, where windows end that have no other end.
    pub(super) fn end(&self, select: &Select, now: i64) -> Option<i64> {
        let mut from = Vec::new();
        sources(select, &mut from);
        let (mut topics, mut last) = (false, None);
        for from in from {
            let policy = from.policy.as_deref();
            for name in self.measurements(policy).unwrap_or_default() {
                if from.which.matches(&name) {
                    match self.topic(policy, &name) {
                        Some(_) => topics = true,
                        None => last = last.max(self.last(&self.full(policy, &name), now)),
                    }
                }
            }
        }
        let all = self.known.topics.iter().filter_map(|topic| topic.last).max();
        if topics || last.is_none() { last.max(all) } else { last }
    }

    /// The last time of a table, which is most often a recent one: then few files are opened.
    fn last(&self, name: &TableName, now: i64) -> Option<i64> {
        [1, 30, 400]
            .map(|days| now.saturating_sub(days * DAY))
            .into_iter()
            .chain([i64::MIN])
            .find_map(|since| {
                let view = self.known.tables.view(name, &(since..=i64::MAX)).ok()??;
                let (_, last) = Extent::of(&view).times?;
                (last >= since).then_some(last)
            })
    }

    /// What `SHOW` says of nothing at all would be nothing.
    pub(super) fn check(&self, show: &Show) -> Result<(), QueryError> {
        let unknown = |from: &&From| match &from.which {
            Which::Name(name) => {
                let known = self.measurements(from.policy.as_deref()).unwrap_or_default();
                !known.contains(name)
            }
            Which::Pattern(_) => false,
        };
        match show.from.iter().find(unknown) {
            Some(From { which: Which::Name(name), policy, .. }) => {
                let known = self.measurements(policy.as_deref()).unwrap_or_default();
                Err(QueryError::unknown_table(name, known))
            }
            _ => Ok(()),
        }
    }

    /// What a user may want to know beside the rows, or in their place.
    pub(super) fn notes(&self, nothing: bool) -> Vec<String> {
        let read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        let time = |ns: i64| rfc3339(ns.into(), Some("UTC"));
        let mut notes = Vec::new();
        for read in read.iter() {
            match read {
                Read::Topic(topic) => {
                    notes.extend(topic.note());
                    let name = &topic.shape.topic;
                    match topic.times.filter(|_| nothing) {
                        Some((first, last)) => notes.push(format!(
                            "\"{name}\" has samples from {} to {}",
                            time(first),
                            time(last)
                        )),
                        None if nothing && topic.rows == Some(0) => {
                            notes.push(format!("\"{name}\" has no samples"));
                        }
                        None => {}
                    }
                }
                Read::Table(name, table) if nothing => {
                    let view = self.known.tables.view(table, &(i64::MIN..=i64::MAX)).ok().flatten();
                    if let Some((first, last)) = view.and_then(|view| Extent::of(&view).times) {
                        let (first, last) = (time(first), time(last));
                        notes.push(format!("\"{name}\" has rows from {first} to {last}"));
                    }
                }
                Read::Table(..) => {}
            }
        }
        notes.sort();
        notes.dedup();
        notes
    }

    fn topic(&self, policy: Option<&str>, name: &str) -> Option<&TopicSummary> {
        let here = self.has_topics && self.database.is_default(policy);
        self.known.topics.iter().find(|topic| here && topic.meta.name == name)
    }

    /// A table by its name here: one that is called as a topic is has the name that SQL gives it.
    fn full(&self, policy: Option<&str>, measurement: &str) -> TableName {
        let full = self.database.full(policy, measurement);
        let renamed = self.known.named.iter().find(|named| {
            (&named.name.database, &named.name.policy) == (&full.database, &full.policy)
                && self.topic(policy, &named.name.name).is_some()
                && named.title == measurement
        });
        renamed.map_or(full, |named| named.name.clone())
    }
}

/// The measurements that a statement names.
fn sources<'s>(select: &'s Select, into: &mut Vec<&'s From>) {
    for from in &select.from {
        match from {
            Origin::Measurement(measurement) => into.push(measurement),
            Origin::Select(inner) => sources(inner, into),
        }
    }
}

impl Source for Recording {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        self.database.policies()
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        let mut names = self.database.measurements(policy)?;
        for name in &mut names {
            if self.topic(policy, name).is_some() {
                let full = self.database.full(policy, name);
                let named = self.known.named.iter().find(|named| named.name == full);
                named.inspect(|named| name.clone_from(&named.title));
            }
        }
        if self.has_topics && self.database.is_default(policy) {
            names.extend(self.known.topics.iter().map(|topic| topic.meta.name.clone()));
        }
        names.sort_unstable();
        Ok(names)
    }

    fn table(
        &self,
        policy: Option<&str>,
        name: &str,
    ) -> Result<Option<Box<dyn tidewire_influxql::Table + '_>>, SourceError> {
        let mut read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(summary) = self.topic(policy, name) {
            let snapshot = &self.known.snapshot;
            let shape = Arc::new(Shape::new(&snapshot.types(name)));
            let topic = Arc::new(Topic::new(summary, shape, snapshot.clone()));
            read.push(Read::Topic(topic.clone()));
            let (rows, coverage) =
                (Box::new(Measurement::new(topic, self.memory / 4)), snapshot.coverage(name)?);
            return Rolled::with(rows, coverage, &self.database.unfiltered, &snapshot.damage)
                .map(Some);
        }
        let full = self.full(policy, name);
        match self.database.open(full.clone())? {
            Some(table) => {
                read.push(Read::Table(name.to_owned(), full));
                Ok(Some(table))
            }
            None => Err(QueryError::unknown_table(name, self.measurements(policy)?).into()),
        }
    }
}
