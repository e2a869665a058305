//! The topics and tables of the recordings, merged by name.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use tidewire_store::{TableName, TopicSummary};

use crate::damage::Damage;
use crate::error::ReplayError;
use crate::recordings::Recordings;
use crate::reviews::is_review_table;
use crate::rows::bounds;

/// A topic or table, of one recording or of several.
pub(crate) struct RecordedSource {
    pub(crate) name: String,
    pub(crate) first: Option<i64>,
    pub(crate) last: Option<i64>,
    /// The index of each recording that has it, and what it is there. Never empty.
    pub(crate) from: Vec<(usize, Origin)>,
}

#[derive(Clone)]
pub(crate) enum Origin {
    Topic(Arc<TopicSummary>),
    Table(TableName),
}

impl Origin {
    /// A description of its type, for messages.
    fn ty(&self) -> String {
        match self {
            Self::Topic(topic) => {
                let key = if topic.meta.keyed { "" } else { ", without a key" };
                format!("of type {}{key}", topic.meta.type_name)
            }
            Self::Table(_) => "a table".to_owned(),
        }
    }
}

/// First topics, then tables, each in the order of its recording.
pub(crate) fn recorded(recordings: &Recordings, damage: &mut Damage) -> Vec<RecordedSource> {
    let mut all = Names::default();
    for (i, (_, reader)) in recordings.iter().enumerate() {
        for topic in reader.topics() {
            let (name, times) = (topic.meta.name.clone(), (topic.first, topic.last));
            all.add(name, times, (i, Origin::Topic(Arc::new(topic))));
        }
    }
    // One bus topic cannot carry two types, so a table with the name of a topic gets its qualified name.
    let taken: Vec<String> = all.recorded.iter().map(|topic| topic.name.clone()).collect();
    for (i, (_, reader)) in recordings.iter().enumerate() {
        let tables = reader.tables();
        for named in tables.catalog().named(taken.iter().map(String::as_str)) {
            let times = i64::MIN..=i64::MAX;
            let view = tables.view_past_damage(&named.name, &times, &mut |e| damage.report(&e));
            let view = view.unwrap_or_else(|error| {
                damage.report(&error);
                None
            });
            if let Some((first, last)) = view.as_ref().and_then(bounds) {
                all.add(named.title, (Some(first), Some(last)), (i, Origin::Table(named.name)));
            }
        }
    }
    all.recorded
}

/// The sources, and their indices by name.
#[derive(Default)]
struct Names {
    recorded: Vec<RecordedSource>,
    indices: HashMap<String, usize>,
}

impl Names {
    fn add(
        &mut self,
        name: String,
        (first, last): (Option<i64>, Option<i64>),
        from: (usize, Origin),
    ) {
        let place = *self.indices.entry(name.clone()).or_insert(self.recorded.len());
        let Some(known) = self.recorded.get_mut(place) else {
            self.recorded.push(RecordedSource { name, first, last, from: vec![from] });
            return;
        };
        known.first = [known.first, first].into_iter().flatten().min();
        known.last = known.last.max(last);
        known.from.push(from);
    }
}

impl RecordedSource {
    pub(crate) fn holds_reviews(&self) -> bool {
        matches!(&self.from[0].1, Origin::Table(table) if is_review_table(&table.database, &table.name))
    }

    /// Whether any recording got it from another site.
    pub(crate) fn is_bridged(&self) -> bool {
        self.topics().any(|topic| topic.meta.is_bridged())
    }

    /// Whether all recorded writers have announced the recorded type. `None` if a recording does not say.
    pub(crate) fn is_type_announced(&self) -> Option<bool> {
        if self.topics().any(|topic| topic.meta.is_type_announced() == Some(false)) {
            return Some(false);
        }
        self.topics().all(|topic| topic.meta.is_type_announced().is_some()).then_some(true)
    }

    /// The collection points of a topic in all recordings, ascending.
    pub(crate) fn points(&self) -> Vec<String> {
        let points: BTreeSet<&String> = self.topics().flat_map(|topic| &topic.points).collect();
        points.into_iter().cloned().collect()
    }

    fn topics(&self) -> impl Iterator<Item = &TopicSummary> {
        self.from.iter().filter_map(|(_, found)| match found {
            Origin::Topic(topic) => Some(&**topic),
            Origin::Table(_) => None,
        })
    }

    /// Checks that it has the same type in all recordings.
    ///
    /// # Errors
    /// [`ReplayError::Types`].
    pub(crate) fn check_types(&self, recordings: &Recordings) -> Result<(), ReplayError> {
        let (one, first) = &self.from[0];
        let Some((other, second)) = self.from.iter().find(|(_, found)| found.ty() != first.ty())
        else {
            return Ok(());
        };
        Err(ReplayError::Types {
            topic: self.name.clone(),
            one: first.ty(),
            dir: recordings.dir(*one).to_owned(),
            other: second.ty(),
            other_dir: recordings.dir(*other).to_owned(),
        })
    }
}
