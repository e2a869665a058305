//! Discovers live topics by name or pattern, and subscribes to them.
//!
//! A topic can be read only once its type is known. If the local registry lacks it, it is looked up
//! on the bus, where the topic's writers announce it.

use std::collections::HashMap;
use std::time::Duration;

use tidewire_bus::select::selects;
use tidewire_bus::{Participant, RawReader, RawTopic, TopicInfo};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::names::is_called;
use tidewire_qos::{History, Profile, Qos};
use tidewire_types::event::{
    Alert, Anomaly, FaultTruth, Forecast, Incident, IncidentExplanation, IncidentReview, Step,
};
use tidewire_types::line::Row;

use crate::DetectError;

/// What detectors publish for ROS 2.
pub(crate) const DIAGNOSTICS_TYPE: &str = "diagnostic_msgs::msg::dds_::DiagnosticArray_";

/// Timeout and number of attempts for looking up a type that is not known locally.
const TYPE_LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);
const MAX_TYPE_LOOKUPS: u32 = 12;

#[derive(Clone, Copy, PartialEq, Eq)]
enum TopicProgress {
    AwaitingType {
        failed_lookups: u32,
    },
    /// The topic has a reader or was given up, and is not looked at again.
    Settled,
}

/// Subscribes to matching topics as their writers appear.
pub(crate) struct Discovery<'a> {
    /// The wanted names and patterns.
    topics: &'a [String],
    /// History depth of each reader, unless there is a QoS profile.
    depth: u32,
    types: &'a TypeRegistry,
    profile: Option<&'a Profile>,
    known: HashMap<String, TopicProgress>,
}

impl<'a> Discovery<'a> {
    pub fn new(
        topics: &'a [String],
        depth: u32,
        types: &'a TypeRegistry,
        profile: Option<&'a Profile>,
    ) -> Self {
        Self { topics, depth, types, profile, known: HashMap::new() }
    }

    /// Subscribes to the lines of a table that the recording has, if it is wanted and has had no
    /// writer.
    pub fn table_reader(
        &mut self,
        participant: &Participant,
        table: &str,
    ) -> Result<Option<RawReader>, DetectError> {
        let is_wanted = self.topics.iter().any(|topic| topic == table || selects(topic, table));
        if !is_wanted || self.known.contains_key(table) {
            return Ok(None);
        }
        self.known.insert(table.to_owned(), TopicProgress::Settled);

        let topic = RawTopic::new(table, Row::TYPE_NAME, true);
        let qos = self.reader_qos(table, Qos::sensor_data());
        tracing::info!(table, "watching");
        Ok(Some(participant.raw_reader_of(&topic, &Row::descriptor(), &qos)?))
    }

    /// The QoS of a topic's reader: that of the profile, or else `default` with the chosen depth.
    pub fn reader_qos(&self, topic: &str, default: Qos) -> Qos {
        match self.profile {
            Some(profile) => profile.reader_qos(topic),
            None => Qos { history: History::KeepLast(self.depth), ..default },
        }
    }

    /// Calls `open` with name and type of each new topic, and returns the results with their
    /// readers. A topic that was named explicitly and cannot be opened is an error.
    pub fn poll<T>(
        &mut self,
        participant: &Participant,
        mut open: impl FnMut(&str, TypeHandle) -> Result<T, DetectError>,
    ) -> Result<Vec<(T, RawReader)>, DetectError> {
        let mut found = Vec::new();
        if self.topics.is_empty() {
            return Ok(found);
        }

        let mut has_looked_up = false;
        for info in participant.topics() {
            if !self.should_open(&info) {
                continue;
            }

            let mut ty = self.types.get(&info.type_name);
            if ty.is_none() {
                // A lookup holds up the samples of other topics, so a call makes at most one.
                if has_looked_up {
                    continue;
                }
                has_looked_up = true;
                ty = participant.discovered_type(&info.name, TYPE_LOOKUP_TIMEOUT).ok();
            }
            if ty.is_none() {
                let failed_lookups = self.failed_lookups(&info.name) + 1;
                // The writer may announce the type a little later.
                if failed_lookups < MAX_TYPE_LOOKUPS && participant.reads_types() {
                    self.known.insert(info.name, TopicProgress::AwaitingType { failed_lookups });
                    continue;
                }
            }

            self.known.insert(info.name.clone(), TopicProgress::Settled);
            let opened = match ty {
                Some(ty) => open(&info.name, ty.clone()).map(|opened| (opened, ty)),
                None => Err(DetectError::UnknownType {
                    topic: info.name.clone(),
                    type_name: info.type_name.clone(),
                }),
            };
            match opened {
                Ok((opened, ty)) => found.push((opened, self.subscribe(participant, &info, &ty)?)),
                Err(error) if self.is_named(&info.name) => return Err(error),
                Err(error) => tracing::warn!(%error, topic = info.name, "not watched"),
            }
        }
        Ok(found)
    }

    /// Whether a topic is new, written and wanted. A pattern matches only topics of measurements,
    /// so that `*` does not make a detector watch its own results.
    fn should_open(&self, info: &TopicInfo) -> bool {
        if info.writers.is_empty() || self.known.get(&info.name) == Some(&TopicProgress::Settled) {
            return false;
        }
        if self.is_named(&info.name) {
            return true;
        }
        is_data(&info.type_name) && self.topics.iter().any(|pattern| selects(pattern, &info.name))
    }

    fn is_named(&self, topic: &str) -> bool {
        self.topics.iter().any(|name| is_called(topic, name))
    }

    fn failed_lookups(&self, topic: &str) -> u32 {
        match self.known.get(topic) {
            Some(TopicProgress::AwaitingType { failed_lookups }) => *failed_lookups,
            _ => 0,
        }
    }

    fn subscribe(
        &self,
        participant: &Participant,
        info: &TopicInfo,
        ty: &TypeHandle,
    ) -> Result<RawReader, DetectError> {
        let topic = RawTopic::new(&info.name, &info.type_name, info.keyed);
        // In DDS, a reader matches only writers with the same kind of ownership.
        let ownership = info.writers[0].qos.ownership;
        let qos = self.reader_qos(&info.name, Qos { ownership, ..Qos::sensor_data() });
        tracing::info!(topic = info.name, "watching");
        Ok(participant.raw_reader_of(&topic, ty, &qos)?)
    }
}

/// Whether a type holds measurements, rather than results such as anomalies.
pub(crate) fn is_data(type_name: &str) -> bool {
    let result_types = [
        Anomaly::TYPE_NAME,
        Incident::TYPE_NAME,
        IncidentExplanation::TYPE_NAME,
        IncidentReview::TYPE_NAME,
        Forecast::TYPE_NAME,
        FaultTruth::TYPE_NAME,
        Alert::TYPE_NAME,
        Step::TYPE_NAME,
        DIAGNOSTICS_TYPE,
    ];
    !result_types.contains(&type_name)
}
