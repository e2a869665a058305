//! Finding live topics by name or pattern, as they come.

use std::time::Duration;

use tidewire_bus::select::selects;
use tidewire_bus::{Participant, RawReader, RawTopic};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::{History, Profile, Qos};
use tidewire_types::event::{Alert, Anomaly, FaultTruth, Forecast, Step};

use crate::DetectError;

/// How long, and how often, a type is asked for that nobody here knows.
const ASKING: Duration = Duration::from_millis(250);
const ASKED: u32 = 12;

/// Looks for topics that somebody writes.
pub(crate) struct Search<'a> {
    /// Names and patterns.
    pub topics: &'a [String],
    /// Samples that a reader holds.
    pub depth: u32,
    pub types: &'a TypeRegistry,
    pub profile: Option<&'a Profile>,
    /// Those that were looked at, with how often their type was asked for in vain.
    known: Vec<(String, u32)>,
}

impl<'a> Search<'a> {
    pub fn new(
        topics: &'a [String],
        depth: u32,
        types: &'a TypeRegistry,
        profile: Option<&'a Profile>,
    ) -> Self {
        Self { topics, depth, types, profile, known: Vec::new() }
    }

    /// Those that have come, as `open` makes them of name and type, each with its reader. One that was named and cannot be
    /// opened is an error.
    pub fn look<T>(
        &mut self,
        participant: &Participant,
        mut open: impl FnMut(&str, TypeHandle) -> Result<T, DetectError>,
    ) -> Result<Vec<(T, RawReader)>, DetectError> {
        let (mut found, mut asked_one) = (Vec::new(), false);
        if self.topics.is_empty() {
            return Ok(found);
        }
        for info in participant.topics() {
            let named =
                self.topics.iter().any(|name| tidewire_qos::names::is_called(&info.name, name));
            let like = || self.topics.iter().any(|it| selects(it, &info.name));
            let asked = self.known.iter().position(|(name, _)| *name == info.name);
            let over = asked.is_some_and(|at| self.known[at].1 >= ASKED);
            if over || info.writers.is_empty() || !(named || is_data(&info.type_name) && like()) {
                continue;
            }
            let ty = self.types.get(&info.type_name);
            // Samples of others wait meanwhile.
            if ty.is_none() && std::mem::replace(&mut asked_one, true) {
                continue;
            }
            let ty = ty.or_else(|| participant.discovered_type(&info.name, ASKING).ok());
            let at = asked.unwrap_or_else(|| {
                self.known.push((info.name.clone(), 0));
                self.known.len() - 1
            });
            let opened = match &ty {
                Some(ty) => open(&info.name, ty.clone()),
                // Who writes it may tell its type a little later.
                None if self.known[at].1 + 1 < ASKED && participant.reads_types() => {
                    self.known[at].1 += 1;
                    continue;
                }
                None => Err(DetectError::UnknownType {
                    topic: info.name.clone(),
                    type_name: info.type_name.clone(),
                }),
            };
            self.known[at].1 = ASKED;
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
            let qos = match self.profile {
                Some(profile) => profile.reader_qos(&info.name),
                None => Qos {
                    history: History::KeepLast(self.depth),
                    ownership: info.writers[0].qos.ownership,
                    ..Qos::sensor_data()
                },
            };
            tracing::info!(topic = info.name, "watching");
            found.push((opened, participant.raw_reader_of(&topic, &ty, &qos)?));
        }
        Ok(found)
    }
}

/// Whether samples of a type are measured, not found out.
pub(crate) fn is_data(type_name: &str) -> bool {
    let found_out = [
        Anomaly::TYPE_NAME,
        Forecast::TYPE_NAME,
        FaultTruth::TYPE_NAME,
        Alert::TYPE_NAME,
        Step::TYPE_NAME,
    ];
    !found_out.contains(&type_name)
}
