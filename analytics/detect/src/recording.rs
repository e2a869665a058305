//! Reads the input of training, detection and forecasts from a recording.
//!
//! A *source* is a recorded topic or a table. The rows of a table are read as lines of line
//! protocol ([`Row`]), so that both give samples. A topic and a table may have the same name.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::names;
use tidewire_replay::{Damage, Selection, Source, Timeline};
use tidewire_store::description::Descriptions;
use tidewire_store::replication::shards::{INTERNAL_DATABASE, Share};
use tidewire_store::rollups::Rollup;
use tidewire_store::{DATABASE, Kind, StoreReader, TableName, TopicMeta};
use tidewire_stream::RecordedPoints;
use tidewire_tiers::TIERS;
use tidewire_types::line::Row;

use crate::DetectError;
use crate::discovery::is_data;
use crate::fields::{is_measurement, warn_left_out};
use crate::machines::apply_declaration;
use crate::versions::{Conversion, common_type};

/// An open recording, and the damage found in it.
pub(crate) struct Recording<'a> {
    pub reader: StoreReader,
    pub damage: Damage,
    types: &'a TypeRegistry,
    /// The topics, and after them the tables.
    sources: Vec<Source>,
    /// The type in which a topic's samples are returned, where that is not its newest version.
    read_as: HashMap<String, TypeHandle>,
}

/// Recorded samples, each with the index of its source.
pub(crate) struct RecordedSamples {
    timeline: Timeline,
    /// For each source, what gives its samples the collection points that they had on the bus.
    points: Vec<RecordedPoints>,
    /// For each source, what it has declared to identify its machines.
    declarations: Vec<Option<Declaration>>,
}

struct Declaration {
    columns: Vec<String>,
    is_table: bool,
}

impl Iterator for RecordedSamples {
    type Item = <Timeline as Iterator>::Item;

    fn next(&mut self) -> Option<Self::Item> {
        let mut item = self.timeline.next()?;
        if let Ok((source, sample)) = &mut item {
            self.points[*source].restore(sample);
            if let Some(Declaration { columns, is_table }) = &self.declarations[*source] {
                apply_declaration(sample, columns, *is_table);
            }
        }
        Some(item)
    }
}

impl<'a> Recording<'a> {
    pub fn open(dir: &Path, types: &'a TypeRegistry) -> Result<Self, DetectError> {
        let reader = StoreReader::open_tiered(dir, TIERS)?;
        // In a sharded cluster, this folder may hold only a part of the data.
        if let Some(lacks) = Share::lacks(dir) {
            tracing::warn!("{lacks}");
        }
        let sources = Source::all(&reader);
        Ok(Self { reader, damage: Damage::default(), types, sources, read_as: HashMap::new() })
    }

    /// Returns the recording in `slot`, and opens it first if the slot is empty.
    pub fn get_or_open<'s>(
        slot: &'s mut Option<Self>,
        dir: &Path,
        types: &'a TypeRegistry,
    ) -> Result<&'s mut Self, DetectError> {
        match slot {
            Some(recording) => Ok(recording),
            None => Ok(slot.insert(Self::open(dir, types)?)),
        }
    }

    /// Finds a topic or table by name. A topic wins, unless the type is that of rows.
    pub fn find(&self, name: &str, type_name: Option<&str>) -> Result<&Source, DetectError> {
        let prefers_table = type_name == Some(Row::TYPE_NAME);
        let mut matches = self.sources.iter().filter(|source| is_called(source, name));
        let found = if prefers_table { matches.next_back() } else { matches.next() };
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
            self.reader.topics().into_iter().find(|topic| names::is_called(&topic.meta.name, name));
        let recorded = recorded.and_then(|topic| topic.meta.descriptor.clone().map(Arc::new));
        recorded.or_else(|| self.types.get(type_name))
    }

    /// Calls `open` with name, type and fields of each source that `topics` names or matches.
    ///
    /// A source that is named must open. One that a pattern matches is skipped if it fails, unless
    /// nothing opens at all.
    pub fn open_matching<T>(
        &mut self,
        topics: &[String],
        fields: &[String],
        mut open: impl FnMut(&str, TypeHandle, &[String]) -> Result<T, DetectError>,
    ) -> Result<Vec<(Source, T)>, DetectError> {
        let mut found: Vec<(Source, T)> = Vec::new();
        for wanted in topics.iter().filter(|wanted| !has_wildcard(wanted)) {
            let source = self.find(wanted, None)?.clone();
            let (ty, fields) = self.describe(&source, fields)?;
            // A ROS 2 name such as `/scan` is replaced by the recorded one.
            let name = if wanted.starts_with('/') { source.name() } else { wanted.clone() };
            found.push((source, open(&name, ty, &fields)?));
        }

        let mut first_error = None;
        let patterns = || topics.iter().filter(|wanted| has_wildcard(wanted));
        for source in self.sources.clone() {
            let name = source.name();
            let is_known = found.iter().any(|(known, _)| *known == source);
            if is_known || !patterns().any(|pattern| names::matches(pattern, &name)) {
                continue;
            }

            let opened = match self.describe(&source, fields) {
                // Patterns do not match results, such as the recorded anomalies.
                Ok((ty, _)) if !is_data(&ty.name) => continue,
                Ok((ty, fields)) => open(&name, ty, &fields),
                Err(error) => Err(error),
            };
            match opened {
                Ok(opened) => found.push((source, opened)),
                Err(error) => {
                    tracing::info!(%error, topic = name, "topic skipped");
                    first_error.get_or_insert(error);
                }
            }
        }

        match first_error {
            Some(error) if found.is_empty() => Err(error),
            _ => Ok(found),
        }
    }

    /// The type of a source, and the fields to read. For a topic, an empty list means all of them.
    fn describe(
        &mut self,
        source: &Source,
        wanted: &[String],
    ) -> Result<(TypeHandle, Vec<String>), DetectError> {
        match source {
            Source::Table(table) => Ok((Row::descriptor(), self.table_fields(table, wanted)?)),
            Source::Topic(topic) => Ok((self.topic_type(topic)?, wanted.to_vec())),
        }
    }

    /// The type in which a topic is read for training. Unless fields are chosen, it has only the
    /// members that all of the topic's versions have, so that no machine lacks one.
    pub fn type_for_fields(
        &mut self,
        topic: &str,
        fields: &[String],
    ) -> Result<TypeHandle, DetectError> {
        let mut ty = self.topic_type(topic)?;
        if fields.is_empty() {
            let versions = self.reader.types(topic);
            ty = common_type(&ty, versions.iter().filter_map(|meta| meta.descriptor.as_ref()));
        }
        self.read_as(topic, ty.clone());
        Ok(ty)
    }

    /// Returns the topic's samples in this version of its type from now on.
    pub fn read_as(&mut self, topic: &str, ty: TypeHandle) {
        self.read_as.insert(topic.to_owned(), ty);
    }

    /// The type of the topic that was recorded under exactly this name.
    fn topic_type(&self, name: &str) -> Result<TypeHandle, DetectError> {
        let recorded = self.reader.topics().into_iter().find(|topic| topic.meta.name == name);
        let type_name = recorded.map(|topic| topic.meta.type_name.clone()).unwrap_or_default();
        self.type_of(name, &type_name)
            .ok_or_else(|| DetectError::UnknownType { topic: name.to_owned(), type_name })
    }

    /// The fields to read of a table: the wanted ones, or else its measurements. A table without
    /// measurements gives its other numbers, such as time stamps.
    pub fn table_fields(
        &mut self,
        table: &TableName,
        wanted: &[String],
    ) -> Result<Vec<String>, DetectError> {
        let known = self.numeric_fields(table)?;
        if let Some(field) = wanted.iter().find(|field| !known.contains(field)) {
            return Err(DetectError::UnknownField {
                table: table.to_string(),
                field: field.clone(),
                known,
            });
        }
        if !wanted.is_empty() {
            return Ok(wanted.to_vec());
        }

        let (measured, others): (Vec<_>, Vec<_>) =
            known.into_iter().partition(|name| is_measurement(name));
        if measured.is_empty() {
            return Ok(others);
        }
        warn_left_out(&table.to_string(), &others);
        Ok(measured)
    }

    fn numeric_fields(&mut self, table: &TableName) -> Result<Vec<String>, DetectError> {
        // A view of an empty time range has the fields, and reads no rows.
        let no_time = RangeInclusive::new(i64::MAX, i64::MIN);
        let tables = self.reader.tables();
        let view =
            tables.view_past_damage(table, &no_time, &mut |error| self.damage.report(&error))?;

        let fields = view.iter().flat_map(|view| view.fields());
        let numeric = fields.filter(|field| field.kind != Kind::Text);
        Ok(numeric.map(|field| field.name.to_string()).collect())
    }

    /// Catches up with its recorder, and returns the tables that clients write to.
    pub fn refresh_tables(&mut self) -> Result<Vec<Source>, DetectError> {
        self.reader.refresh()?;
        self.sources = Source::all(&self.reader);

        let topics = self.reader.topics();
        let mut tables = Vec::new();
        for source in &self.sources {
            let Source::Table(table) = source else { continue };
            if table.database == INTERNAL_DATABASE || Rollup::is_one(table) {
                continue;
            }
            // A name that both a topic and a table have means the topic.
            let is_shadowed = table.database == DATABASE
                && topics.iter().any(|topic| topic.meta.name == table.name);
            if !is_shadowed {
                tables.push(source.clone());
            }
        }
        Ok(tables)
    }

    /// The selected samples in time order, with the collection points that they had on the bus.
    pub fn samples(&self, selection: &Selection) -> Result<RecordedSamples, DetectError> {
        let points = selection.sources.iter().map(|source| self.points_of(source)).collect();
        let conversions: Vec<_> =
            selection.sources.iter().map(|source| self.conversions_of(source)).collect();
        let timeline =
            Timeline::rewritten(&self.reader, selection, move |source, meta, sample| {
                let mut versions = conversions[source].iter();
                if let Some((_, conversion)) = versions.find(|(known, _)| Arc::ptr_eq(known, meta))
                {
                    conversion.apply(sample);
                }
            })?;
        Ok(RecordedSamples { timeline, points, declarations: self.declarations_of(selection) })
    }

    /// Detection goes on by the tags alone if the descriptions cannot be read.
    fn declarations_of(&self, selection: &Selection) -> Vec<Option<Declaration>> {
        let descriptions = Descriptions::read(self.reader.dir()).unwrap_or_default();
        let declaration_of = |source: &Source| {
            let (description, is_table) = match source {
                Source::Table(table) => (descriptions.of(&table.database, &table.name), true),
                Source::Topic(topic) => (descriptions.of(DATABASE, topic), false),
            };
            Some(Declaration { columns: description.machine?, is_table })
        };
        selection.sources.iter().map(declaration_of).collect()
    }

    /// The versions of a topic that differ from the type in which it is read.
    fn conversions_of(&self, source: &Source) -> Vec<(Arc<TopicMeta>, Conversion)> {
        let Source::Topic(topic) = source else { return Vec::new() };
        let chosen = self.read_as.get(topic).cloned();
        let Some(ty) = chosen.or_else(|| self.topic_type(topic).ok()) else { return Vec::new() };

        let with_conversion = |meta: Arc<TopicMeta>| {
            let conversion = Conversion::between(meta.descriptor.as_ref()?, &ty)?;
            Some((meta, conversion))
        };
        self.reader.types(topic).into_iter().filter_map(with_conversion).collect()
    }

    fn points_of(&self, source: &Source) -> RecordedPoints {
        // The key of a table's row has its whole point.
        let Source::Topic(topic) = source else { return RecordedPoints::default() };
        let types = self.reader.types(topic);
        RecordedPoints::new(types.iter().rev().find_map(|meta| meta.descriptor.as_ref()))
    }

    /// Visits all readable data samples in time order.
    pub fn for_each_sample(
        &mut self,
        selection: &Selection,
        mut visit: impl FnMut(&Sample),
    ) -> Result<(), DetectError> {
        for item in self.samples(selection)? {
            match item {
                Ok((_, sample)) if sample.info.state == InstanceState::Alive => visit(&sample),
                Ok(_) => {}
                Err(error) => self.damage.report(&error),
            }
        }
        Ok(())
    }
}

/// A table of the default database may be qualified, as in SQL, if a topic has the same name.
fn is_called(source: &Source, name: &str) -> bool {
    let unqualified = name.strip_prefix(DATABASE).and_then(|rest| rest.strip_prefix('.'));
    let is_default_table = matches!(source, Source::Table(table) if table.database == DATABASE);
    names::is_called(&source.name(), name)
        || (is_default_table && unqualified == Some(&source.name()))
}
