//! Restoring into a running store: a recording is read as [`Part`]s, which that store adds to its
//! own data.
//!
//! Adding a part twice changes nothing, so an interrupted restore is simply run again.
//!
//! This file has the parts and their sender, the [`Exporter`]. Of a rollup it sends only the
//! windows whose rows have expired, together with the *marks* that say so.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use super::shards::batches::{send_rows, send_samples};
use super::shards::{INTERNAL_DATABASE, MovedMarks, Share};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::catalog::tables::Database;
use crate::index::{Ranges, TableEntry, rollup_table, source_of};
use crate::reader::{Scan, StoreReader};
use crate::rows::Tables;

/// Some of the data of a recording. It has no ids that are local to a store.
#[derive(Debug)]
pub enum Part {
    Description(Description),
    /// An encoded batch.
    Rows(Bytes),
    /// An encoded batch of a rollup. The receiver skips windows that it has, since its own may have
    /// more rows.
    Rollups(Bytes),
    /// An encoded batch of a topic's rollup, which a cluster divides by collection point.
    RollupsOfTopic(Bytes),
    /// Encoded [`Samples`](super::Samples).
    Samples(Bytes),
}

/// What has to be known before rows and samples arrive.
#[derive(Debug, Serialize, Deserialize)]
pub enum Description {
    Database {
        name: String,
        database: Database,
    },
    /// The types that a topic has had, the oldest first.
    Topic(Vec<TopicMeta>),
    Marks(Box<RestoredMarks>),
}

/// The columns of a table, and where only its rollups are left. A topic has no columns here.
#[derive(Debug, Serialize, Deserialize)]
pub struct RestoredMarks {
    pub marks: MovedMarks,
    /// The times at which the owners of rows must not change. A row of a rollup spans each, and has
    /// both expired and remaining rows.
    pub undivided: Ranges,
}

/// What is restored. Without any name it is everything.
#[derive(Debug, Default)]
pub struct Selection {
    /// Tables and topics, named as in SQL.
    pub tables: Vec<String>,
    pub databases: Vec<String>,
}

/// A table or topic of a recording.
#[derive(Clone, Debug)]
pub struct Source {
    /// The name in SQL.
    pub title: String,
    /// A topic counts as a table of the default database.
    pub name: TableName,
    is_topic: bool,
}

// The first byte of an encoded part.
const DESCRIPTION: u8 = 0;
const ROWS: u8 = 1;
const ROLLUPS_OF_TOPIC: u8 = 2;
const SAMPLES: u8 = 3;
const ROLLUPS: u8 = 4;

impl Part {
    /// A byte for its kind, and then its content.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, content) = match self {
            Self::Description(description) => {
                let json = serde_json::to_vec(description).expect("plain data with string keys");
                (DESCRIPTION, Bytes::from(json))
            }
            Self::Rows(bytes) => (ROWS, bytes.clone()),
            Self::Rollups(bytes) => (ROLLUPS, bytes.clone()),
            Self::RollupsOfTopic(bytes) => (ROLLUPS_OF_TOPIC, bytes.clone()),
            Self::Samples(bytes) => (SAMPLES, bytes.clone()),
        };
        [&[kind][..], &content[..]].concat()
    }

    pub fn decode(bytes: &Bytes) -> Result<Self, StoreError> {
        let content = || bytes.slice(1..);
        match bytes.first().copied() {
            Some(DESCRIPTION) => {
                serde_json::from_slice(&content()).map(Self::Description).map_err(invalid)
            }
            Some(ROWS) => Ok(Self::Rows(content())),
            Some(ROLLUPS) => Ok(Self::Rollups(content())),
            Some(ROLLUPS_OF_TOPIC) => Ok(Self::RollupsOfTopic(content())),
            Some(SAMPLES) => Ok(Self::Samples(content())),
            _ => Err(invalid("this is not what `tidewire restore` of this release sends")),
        }
    }
}

/// The error for a part that cannot be restored.
pub fn invalid(what: impl ToString) -> StoreError {
    StoreError::Option { option: "restore", what: what.to_string() }
}

impl Source {
    /// Whether this is its title, or its name with its database and retention policy.
    pub fn is_named(&self, wanted: &str) -> bool {
        let TableName { database, policy, name } = &self.name;
        wanted == self.title || (!self.is_topic && wanted == format!("{database}.{policy}.{name}"))
    }
}

impl Selection {
    pub fn includes(&self, source: &Source) -> bool {
        self.tables.iter().any(|name| source.is_named(name))
            || self.includes_database(&source.name.database)
    }

    fn includes_database(&self, name: &str) -> bool {
        let is_everything = self.tables.is_empty() && self.databases.is_empty();
        is_everything || self.databases.iter().any(|database| database == name)
    }
}

/// Reads a recording that nothing writes to.
pub struct Exporter<'a> {
    reader: &'a StoreReader,
    tables: Tables,
    /// The times at which the recording's series have changed their replica group. Its windows are
    /// stored in parts there.
    cuts: BTreeSet<i64>,
}

type SendPart<'a> = dyn FnMut(Part) -> Result<(), StoreError> + 'a;

impl<'a> Exporter<'a> {
    pub fn new(reader: &'a StoreReader) -> Result<Self, StoreError> {
        let cuts = Share::read(reader.dir())?.map(|share| share.map.cuts()).unwrap_or_default();
        Ok(Self { reader, tables: reader.tables(), cuts })
    }

    /// All tables and topics. Rollups are not listed, since they come with their sources.
    pub fn sources(&self) -> Vec<Source> {
        let topics = self.reader.topics();
        let topics: Vec<&str> = topics.iter().map(|topic| &*topic.meta.name).collect();
        let mut sources = Vec::new();
        for &topic in &topics {
            sources.push(Source {
                title: topic.into(),
                name: TableName::new(topic),
                is_topic: true,
            });
        }
        for table in self.tables.catalog().named(topics) {
            let is_rollup = source_of(&self.tables.marks, &table.name).is_some();
            if !is_rollup && table.name.database != INTERNAL_DATABASE {
                sources.push(Source { title: table.title, name: table.name, is_topic: false });
            }
        }
        sources
    }

    /// Sends the selected databases, and those of the selected tables, with their retention
    /// policies.
    pub fn send_databases(
        &self,
        selection: &Selection,
        send: &mut SendPart<'_>,
    ) -> Result<(), StoreError> {
        let selected = self.sources().into_iter().filter(|source| selection.includes(source));
        let needed: BTreeSet<String> = selected.map(|source| source.name.database).collect();
        for (name, database) in &self.tables.catalog().databases {
            let is_wanted = needed.contains(name) || selection.includes_database(name);
            if is_wanted && name != INTERNAL_DATABASE {
                let description =
                    Description::Database { name: name.clone(), database: database.clone() };
                send(Part::Description(description))?;
            }
        }
        Ok(())
    }

    /// Sends a table or topic. The receiver builds its rollups again, except where their rows have
    /// expired.
    pub fn send_source(&self, source: &Source, send: &mut SendPart<'_>) -> Result<(), StoreError> {
        if source.is_topic {
            self.reader.require_whole(&source.title)?;
            let types = self.reader.types(&source.title);
            let types = types.iter().map(|meta| TopicMeta::clone(meta)).collect();
            send(Part::Description(Description::Topic(types)))?;
        }

        // IMPORTANT: the order is marks, rollups, rows. Otherwise the receiver would remove windows
        // without rows, and rebuild windows from too few.
        if let Some(marks) = self.marks(source) {
            let undivided = self.undivided(source, &marks)?;
            let restored = RestoredMarks { marks: marks.clone(), undivided };
            send(Part::Description(Description::Marks(restored.into())))?;
            let to_part: fn(Bytes) -> Part =
                if source.is_topic { Part::RollupsOfTopic } else { Part::Rollups };
            for (every, marks) in &marks.rollups {
                let rollup = rollup_table(&source.name, *every);
                self.send_table(&rollup, &marks.gone().outward(*every), to_part, send)?;
            }
        }

        if source.is_topic {
            let send = &mut |bytes: Vec<u8>| send(Part::Samples(bytes.into()));
            send_samples(self.reader, &Scan::topic(source.title.clone()), send)
        } else {
            self.send_table(&source.name, &Ranges::all(), Part::Rows, send)
        }
    }

    /// The marks to send. A table without expired rows gets empty ones, which carry its columns.
    fn marks(&self, source: &Source) -> Option<MovedMarks> {
        let marks = MovedMarks::of(&self.tables, &source.name, &Ranges::all());
        // A table and a topic may have the same name. The marks are those of one of them.
        let marks = marks.filter(|marks| marks.topic().is_some() == source.is_topic);
        if marks.is_some() || source.is_topic {
            return marks;
        }
        let table = Some(TableEntry::of(&*self.tables.table(&source.name)?));
        Some(MovedMarks { source: (&source.name).into(), table, rollups: Vec::new() })
    }

    /// The insides of the windows that have both expired and remaining rows. Such a window cannot
    /// be built again in parts, so the receiver's owners must not change there.
    fn undivided(&self, source: &Source, marks: &MovedMarks) -> Result<Ranges, StoreError> {
        let mut insides = Vec::new();
        for (every, marks) in &marks.rollups {
            for times in marks.expired.outward(*every).iter() {
                let with_rows = if source.is_topic {
                    self.reader.windows(&source.title, *every, times)?
                } else {
                    self.tables.windows(&source.name, *every, times)?
                };
                insides
                    .extend(with_rows.iter().map(|start| start + 1..start.saturating_add(*every)));
            }
        }

        let own_cuts: Ranges = self.cuts.iter().map(|cut| *cut..cut.saturating_add(1)).collect();
        // A change of owners after the last row divides nothing.
        let until_last_row = Ranges::from(i64::MIN..=self.last_time(source)?);
        Ok(Ranges::from_iter(insides).within(&until_last_row).minus(&own_cuts))
    }

    fn last_time(&self, source: &Source) -> Result<i64, StoreError> {
        let last = if source.is_topic {
            let topics = self.reader.topics();
            topics.iter().find(|topic| topic.meta.name == source.title).and_then(|topic| topic.last)
        } else {
            let view = self.tables.view(&source.name, &(i64::MIN..=i64::MAX))?;
            view.and_then(|view| Ranges::of(&view).hull()).map(|times| times.end - 1)
        };
        Ok(last.unwrap_or(i64::MIN))
    }

    fn send_table(
        &self,
        name: &TableName,
        times: &Ranges,
        to_part: fn(Bytes) -> Part,
        send: &mut SendPart<'_>,
    ) -> Result<(), StoreError> {
        for times in times.iter() {
            // The greatest time stands for an open end, and is included.
            let last = if times.end == i64::MAX { times.end } else { times.end - 1 };
            let times = times.start..=last;
            let Some(view) = self.tables.view(name, &times)? else { continue };
            send_rows(&view, view.series_in(&times), &times, &mut |bytes| {
                send(to_part(bytes.into()))
            })?;
        }
        Ok(())
    }
}
