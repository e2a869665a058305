//! Lists what the recordings of a replay contain, before anything is selected.
//!
//! A *source* is a topic or a table. Several recordings can be played together, and their sources
//! are merged by name. So a source has an *occurrence* in each recording that contains it.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use tidewire_idl::TypeSupport;
use tidewire_store::{TableName, TopicMeta, TopicSummary};
use tidewire_types::line::Row;

use crate::damage::Damage;
use crate::error::ReplayError;
use crate::recordings::Recordings;
use crate::reviews::is_review_table;
use crate::rows::{readable_view, time_bounds};
use crate::track::Track;

/// A topic or table, of one recording or of several.
pub(crate) struct RecordedSource {
    pub(crate) name: String,
    /// The time of the first sample in ns since the Unix epoch, or `None` if there is no sample.
    pub(crate) first: Option<i64>,
    pub(crate) last: Option<i64>,
    /// This is never empty.
    pub(crate) occurrences: Vec<Occurrence>,
    /// All descriptions that a topic has had.
    pub(crate) descriptions: Vec<Arc<TopicMeta>>,
}

/// A source in one recording.
pub(crate) struct Occurrence {
    /// The index of the recording.
    pub(crate) recording: usize,
    pub(crate) kind: SourceKind,
}

pub(crate) enum SourceKind {
    Topic(Arc<TopicSummary>),
    Table(TableName),
}

impl SourceKind {
    fn has_type_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Topic(one), Self::Topic(other)) => {
                one.meta.type_name == other.meta.type_name && one.meta.keyed == other.meta.keyed
            }
            (Self::Table(_), Self::Table(_)) => true,
            _ => false,
        }
    }

    /// Completes the sentence "the source is …" in a message.
    fn describe_type(&self) -> String {
        match self {
            Self::Topic(topic) => {
                let key = if topic.meta.keyed { "" } else { ", without a key" };
                format!("of type {}{key}", topic.meta.type_name)
            }
            Self::Table(_) => "a table".to_owned(),
        }
    }
}

/// Lists first the topics and then the tables that have rows, each in the order of its recording.
pub(crate) fn recorded_sources(
    recordings: &Recordings,
    damage: &mut Damage,
) -> Vec<RecordedSource> {
    let mut catalog = SourceCatalog::default();
    catalog.add_topics(recordings);
    catalog.add_tables(recordings, damage);
    catalog.sources.retain_mut(|source| narrow_to_robot(source, recordings));
    catalog.sources
}

/// Gives a source the points and the first time of the selected robot, if there is one. Returns
/// whether it has anything to play then.
fn narrow_to_robot(source: &mut RecordedSource, recordings: &Recordings) -> bool {
    let Some(points) = recordings.points() else { return true };
    for occurrence in &mut source.occurrences {
        if let SourceKind::Topic(summary) = &mut occurrence.kind {
            Arc::make_mut(summary).points.retain(|point| points.contains(point));
        }
    }
    let first = recordings.first_sample(&Track::new(source, &[]), None, None);
    source.first = first.map(|sample| recordings.order().time(&sample.info));
    source.first.is_some()
}

#[derive(Default)]
struct SourceCatalog {
    sources: Vec<RecordedSource>,
    indices_by_name: HashMap<String, usize>,
}

impl SourceCatalog {
    fn add_topics(&mut self, recordings: &Recordings) {
        for (recording, reader) in recordings.readers().enumerate() {
            for topic in reader.topics() {
                self.merge(RecordedSource {
                    name: topic.meta.name.clone(),
                    first: topic.first,
                    last: topic.last,
                    descriptions: reader.types(&topic.meta.name),
                    occurrences: vec![Occurrence {
                        recording,
                        kind: SourceKind::Topic(Arc::new(topic)),
                    }],
                });
            }
        }
    }

    fn add_tables(&mut self, recordings: &Recordings, damage: &mut Damage) {
        // One bus topic cannot carry two types, so a table with the name of a topic gets its
        // qualified name as its title.
        let topic_names: Vec<String> =
            self.sources.iter().map(|topic| topic.name.clone()).collect();
        let all_times = i64::MIN..=i64::MAX;

        for (recording, reader) in recordings.readers().enumerate() {
            let tables = reader.tables();
            for table in tables.catalog().named(topic_names.iter().map(String::as_str)) {
                let view = readable_view(&tables, &table.name, &all_times, &mut |error| {
                    damage.report(&error)
                });
                let Some((first, last)) = view.as_ref().and_then(time_bounds) else { continue };
                self.merge(RecordedSource {
                    name: table.title,
                    first: Some(first),
                    last: Some(last),
                    descriptions: Vec::new(),
                    occurrences: vec![Occurrence {
                        recording,
                        kind: SourceKind::Table(table.name),
                    }],
                });
            }
        }
    }

    /// Adds a source, or extends the one that has its name.
    fn merge(&mut self, source: RecordedSource) {
        let Some(index) = self.indices_by_name.get(&source.name) else {
            self.indices_by_name.insert(source.name.clone(), self.sources.len());
            self.sources.push(source);
            return;
        };

        let known = &mut self.sources[*index];
        // `None` is less than any time, so it must be kept out of the minimum.
        known.first = [known.first, source.first].into_iter().flatten().min();
        known.last = known.last.max(source.last);
        known.occurrences.extend(source.occurrences);
        known.descriptions.extend(source.descriptions);
    }
}

impl RecordedSource {
    /// What the source is in the first recording that has it.
    pub(crate) fn kind(&self) -> &SourceKind {
        &self.occurrences[0].kind
    }

    /// The name of the type with which the source is played.
    pub(crate) fn type_name(&self) -> &str {
        match self.kind() {
            SourceKind::Topic(summary) => &summary.meta.type_name,
            SourceKind::Table(_) => Row::TYPE_NAME,
        }
    }

    /// Whether this is the table in which a server keeps people's reviews of incidents.
    pub(crate) fn holds_reviews(&self) -> bool {
        match self.kind() {
            SourceKind::Table(table) => is_review_table(&table.database, &table.name),
            SourceKind::Topic(_) => false,
        }
    }

    /// Whether any recording got it from another site.
    pub(crate) fn is_bridged(&self) -> bool {
        self.topics().any(|topic| topic.meta.is_bridged())
    }

    /// Whether all recorded writers have announced the recorded type. `None` if a recording does
    /// not say.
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

    /// The occurrences that are topics.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &TopicSummary> {
        self.occurrences.iter().filter_map(|occurrence| match &occurrence.kind {
            SourceKind::Topic(topic) => Some(&**topic),
            SourceKind::Table(_) => None,
        })
    }

    /// Fails with [`ReplayError::Types`] unless the source has the same type in all recordings.
    pub(crate) fn check_types(&self, recordings: &Recordings) -> Result<(), ReplayError> {
        let first = &self.occurrences[0];
        let differing = self.occurrences.iter().find(|other| !other.kind.has_type_of(&first.kind));
        let Some(other) = differing else { return Ok(()) };

        Err(ReplayError::Types {
            topic: self.name.clone(),
            one: first.kind.describe_type(),
            dir: recordings.dir(first.recording).to_owned(),
            other: other.kind.describe_type(),
            other_dir: recordings.dir(other.recording).to_owned(),
        })
    }
}
