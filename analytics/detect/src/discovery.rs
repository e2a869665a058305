//! Discovers live topics by name or pattern.

use std::time::Duration;

use tidewire_bus::select::selects;
use tidewire_bus::{Participant, RawReader, RawTopic};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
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

/// Subscribes to matching topics as their writers appear.
pub(crate) struct Discovery<'a> {
    /// Names and patterns.
    pub topics: &'a [String],
    /// History depth of each reader.
    pub depth: u32,
    pub types: &'a TypeRegistry,
    pub profile: Option<&'a Profile>,
    /// Topics seen so far, each with its number of failed type lookups.
    known: Vec<(String, u32)>,
}

impl<'a> Discovery<'a> {
    pub fn new(
        topics: &'a [String],
        depth: u32,
        types: &'a TypeRegistry,
        profile: Option<&'a Profile>,
    ) -> Self {
        Self { topics, depth, types, profile, known: Vec::new() }
    }

    /// Subscribes to the lines of a table that the recording has, if it is wanted and has had no writer.
    pub fn table_reader(
        &mut self,
        participant: &Participant,
        table: &str,
    ) -> Result<Option<RawReader>, DetectError> {
        let is_wanted = self.topics.iter().any(|topic| topic == table || selects(topic, table));
        if !is_wanted || self.known.iter().any(|(name, _)| name == table) {
            return Ok(None);
        }
        self.known.push((table.to_owned(), MAX_TYPE_LOOKUPS));
        let topic = RawTopic::new(table, Row::TYPE_NAME, true);
        let qos = self.reader_qos(table, Qos::sensor_data());
        tracing::info!(table, "watching");
        Ok(Some(participant.raw_reader_of(&topic, &Row::descriptor(), &qos)?))
    }

    fn reader_qos(&self, topic: &str, default: Qos) -> Qos {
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
        let (mut found, mut looked_up) = (Vec::new(), false);
        if self.topics.is_empty() {
            return Ok(found);
        }
        for info in participant.topics() {
            let named =
                self.topics.iter().any(|name| tidewire_qos::names::is_called(&info.name, name));
            let like = || self.topics.iter().any(|it| selects(it, &info.name));
            let index = self.known.iter().position(|(name, _)| *name == info.name);
            let over = index.is_some_and(|at| self.known[at].1 >= MAX_TYPE_LOOKUPS);
            if over || info.writers.is_empty() || !(named || is_data(&info.type_name) && like()) {
                continue;
            }
            let ty = self.types.get(&info.type_name);
            // A lookup blocks the samples of other topics: at most one per call.
            if ty.is_none() && std::mem::replace(&mut looked_up, true) {
                continue;
            }
            let ty =
                ty.or_else(|| participant.discovered_type(&info.name, TYPE_LOOKUP_TIMEOUT).ok());
            let at = index.unwrap_or_else(|| {
                self.known.push((info.name.clone(), 0));
                self.known.len() - 1
            });
            let opened = match &ty {
                Some(ty) => open(&info.name, ty.clone()),
                // Its writer may announce the type a little later.
                None if self.known[at].1 + 1 < MAX_TYPE_LOOKUPS && participant.reads_types() => {
                    self.known[at].1 += 1;
                    continue;
                }
                None => Err(DetectError::UnknownType {
                    topic: info.name.clone(),
                    type_name: info.type_name.clone(),
                }),
            };
            self.known[at].1 = MAX_TYPE_LOOKUPS;
            let (opened, ty) = match (opened, ty) {
                (Ok(opened), Some(ty)) => (opened, ty),
                (Err(error), _) if named => return Err(error),
                (Err(error), _) => {
                    tracing::warn!(%error, topic = info.name, "not watched");
                    continue;
                }
                (Ok(_), None) => continue,
            };
            let topic = RawTopic::new(&info.name, &info.type_name, info.keyed);
            let ownership = info.writers[0].qos.ownership;
            let qos = self.reader_qos(&info.name, Qos { ownership, ..Qos::sensor_data() });
            tracing::info!(topic = info.name, "watching");
            found.push((opened, participant.raw_reader_of(&topic, &ty, &qos)?));
        }
        Ok(found)
    }
}

/// Whether a type holds measurements, rather than results such as anomalies.
pub(crate) fn is_data(type_name: &str) -> bool {
    let found_out = [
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
    !found_out.contains(&type_name)
}
