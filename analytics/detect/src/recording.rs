//! Reads a model's input from a recording: topics and tables.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::names;
use tidewire_replay::{Damage, Selection, Source, Timeline};
use tidewire_store::replication::shards::INTERNAL_DATABASE;
use tidewire_store::rollups::Rollup;
use tidewire_store::{DATABASE, Kind, StoreReader, TableName};
use tidewire_stream::RecordedPoints;
use tidewire_types::line::Row;

use crate::DetectError;
use crate::discovery::is_data;
use crate::fields::{is_measurement, say_left_out};

/// An open recording, and the damage found in it.
pub(crate) struct Recording<'a> {
    pub reader: StoreReader,
    pub damage: Damage,
    types: &'a TypeRegistry,
    sources: Vec<Source>,
}

/// Recorded samples, each with the index of its source.
pub(crate) struct RecordedSamples {
    timeline: Timeline,
    /// By source.
    points: Vec<RecordedPoints>,
}

impl Iterator for RecordedSamples {
    type Item = <Timeline as Iterator>::Item;

    fn next(&mut self) -> Option<Self::Item> {
        let mut item = self.timeline.next()?;
        if let Ok((source, sample)) = &mut item {
            self.points[*source].restore(sample);
        }
        Some(item)
    }
}

impl<'a> Recording<'a> {
    pub fn open(dir: &Path, types: &'a TypeRegistry) -> Result<Self, DetectError> {
        let reader = StoreReader::open(dir)?;
        if let Some(lacks) = tidewire_store::replication::shards::Share::lacks(dir) {
            tracing::warn!("{lacks}");
        }
        let sources = Source::all(&reader);
        Ok(Self { reader, damage: Damage::default(), types, sources })
    }

    /// Finds a topic or table by name. A topic wins, unless the type is that of rows.
    pub fn find(&self, name: &str, type_name: Option<&str>) -> Result<&Source, DetectError> {
        let rows_first = type_name == Some(Row::TYPE_NAME);
        let mut found = self.sources.iter().filter(|source| is_called(source, name));
        let first = found.next();
        let found = match rows_first {
            true => found.next_back().or(first),
            false => first,
        };
        found.ok_or_else(|| DetectError::UnknownTopic {
            dir: self.reader.dir().into(),
            topic: name.into(),
            known: self.sources.iter().map(Source::name).collect(),
        })
    }

    /// The type of a topic, from the recording or else from the registry.
    pub fn type_of(&self, name: &str, type_name: &str) -> Option<TypeHandle> {
        if let Ok(Source::Table(_)) = self.find(name, Some(type_name)) {
            return Some(Row::descriptor());
        }
        let recorded =
            self.reader.topics().into_iter().find(|t| names::is_called(&t.meta.name, name));
        let recorded = recorded.and_then(|t| t.meta.descriptor.clone().map(Arc::new));
        recorded.or_else(|| self.types.get(type_name))
    }

    /// Calls `open` with name, type and fields of each topic and table that the patterns match.
    pub fn chosen<T>(
        &mut self,
        topics: &[String],
        fields: &[String],
        mut open: impl FnMut(&str, TypeHandle, &[String]) -> Result<T, DetectError>,
    ) -> Result<Vec<(Source, T)>, DetectError> {
        let mut found: Vec<(Source, T)> = Vec::new();
        for wanted in topics.iter().filter(|wanted| !has_wildcard(wanted)) {
            let source = self.find(wanted, None)?.clone();
            let (ty, fields) = self.describe(&source, fields)?;
            let name = if wanted.starts_with('/') { source.name() } else { wanted.clone() };
            found.push((source, open(&name, ty, &fields)?));
        }
        let mut failed = None;
        let patterns = || topics.iter().filter(|wanted| has_wildcard(wanted));
        for source in self.sources.clone() {
            let name = source.name();
            let is_known = found.iter().any(|(known, _)| *known == source);
            if is_known || !patterns().any(|pattern| names::matches(pattern, &name)) {
                continue;
            }
            let opened = self.describe(&source, fields).and_then(|(ty, fields)| {
                let is_data = is_data(&ty.name);
                is_data.then(|| open(&name, ty, &fields)).transpose()
            });
            match opened {
                Ok(opened) => found.extend(opened.map(|opened| (source, opened))),
                Err(error) => {
                    tracing::info!(%error, topic = name, "topic skipped");
                    failed.get_or_insert(error);
                }
            }
        }
        match failed.filter(|_| found.is_empty()) {
            Some(error) => Err(error),
            None => Ok(found),
        }
    }

    /// The type of a topic or table, and the selected fields; `None` means all.
    fn describe(
        &mut self,
        source: &Source,
        wanted: &[String],
    ) -> Result<(TypeHandle, Vec<String>), DetectError> {
        let topic = source.name();
        if let Source::Table(table) = source {
            return Ok((Row::descriptor(), self.fields(table, wanted)?));
        }
        let recorded = self.reader.topics().into_iter().find(|it| it.meta.name == topic);
        let type_name = recorded.map(|it| it.meta.type_name.clone()).unwrap_or_default();
        match self.type_of(&topic, &type_name) {
            Some(ty) => Ok((ty, wanted.to_vec())),
            None => Err(DetectError::UnknownType { topic, type_name }),
        }
    }

    /// The numeric fields of a table: the selected ones, or all measurements.
    pub fn fields(
        &mut self,
        table: &TableName,
        wanted: &[String],
    ) -> Result<Vec<String>, DetectError> {
        // No rows are needed.
        let never = RangeInclusive::new(i64::MAX, i64::MIN);
        let damage = &mut self.damage;
        let tables = self.reader.tables();
        let view = tables.view_past_damage(table, &never, &mut |error| damage.report(&error))?;
        let fields = view.iter().flat_map(|view| view.fields());
        let numeric = fields.filter(|field| field.kind != Kind::Text);
        let known: Vec<String> = numeric.map(|field| field.name.to_string()).collect();
        if let Some(field) = wanted.iter().find(|field| !known.contains(field)) {
            let (table, field) = (table.to_string(), field.clone());
            return Err(DetectError::UnknownField { table, field, known });
        }
        if !wanted.is_empty() {
            return Ok(wanted.to_vec());
        }
        let (measured, others): (Vec<_>, Vec<_>) =
            known.into_iter().partition(|name| is_measurement(name));
        if measured.is_empty() {
            return Ok(others);
        }
        say_left_out(&table.to_string(), &others);
        Ok(measured)
    }

    /// Catches up with its recorder, and returns the tables that clients write to.
    pub fn refresh_tables(&mut self) -> Result<Vec<Source>, DetectError> {
        self.reader.refresh()?;
        self.sources = Source::all(&self.reader);
        let topics = self.reader.topics();
        let is_written_table = |source: &&Source| match source {
            Source::Topic(_) => false,
            Source::Table(table)
                if table.database == INTERNAL_DATABASE || Rollup::is_one(table) =>
            {
                false
            }
            // A name that both have means the topic.
            Source::Table(table) => {
                table.database != DATABASE
                    || topics.iter().all(|topic| topic.meta.name != table.name)
            }
        };
        Ok(self.sources.iter().filter(is_written_table).cloned().collect())
    }

    /// The selected samples in time order, with the collection points that they had on the bus.
    pub fn samples(&self, selection: &Selection) -> Result<RecordedSamples, DetectError> {
        let points = selection.sources.iter().map(|source| self.points_of(source)).collect();
        Ok(RecordedSamples { timeline: Timeline::new(&self.reader, selection)?, points })
    }

    fn points_of(&self, source: &Source) -> RecordedPoints {
        // The key of a table's row has its whole point.
        let Source::Topic(topic) = source else { return RecordedPoints::default() };
        let types = self.reader.types(topic);
        RecordedPoints::new(types.iter().rev().find_map(|meta| meta.descriptor.as_ref()))
    }

    /// Visits all readable data samples in time order.
    pub fn each(
        &mut self,
        selection: &Selection,
        mut take: impl FnMut(&Sample),
    ) -> Result<(), DetectError> {
        for item in self.samples(selection)? {
            match item {
                Ok((_, sample)) if sample.info.state == InstanceState::Alive => take(&sample),
                Ok(_) => {}
                Err(error) => self.damage.report(&error),
            }
        }
        Ok(())
    }
}

/// A table of the default database may be qualified, as in SQL, if a topic has the same name.
fn is_called(source: &Source, name: &str) -> bool {
    let short = name.strip_prefix(DATABASE).and_then(|rest| rest.strip_prefix('.'));
    let is_table = matches!(source, Source::Table(table) if table.database == DATABASE);
    names::is_called(&source.name(), name) || is_table && short == Some(&source.name())
}
