//! The QoS of an endpoint: a profile or the defaults, overridden by keyword arguments.

use pyo3::prelude::*;
use tidewire_idl::{Definition, Extensibility, TypeDescriptor};
use tidewire_qos::DataRepresentation::{Xcdr1, Xcdr2};
use tidewire_qos::{Durability, History, Profile, Qos, Reliability};

use crate::error::{BusError, Raise};

#[derive(serde::Deserialize)]
pub struct QosOverrides {
    qos: Option<String>,
    reliable: Option<bool>,
    durable: Option<bool>,
    depth: Option<u32>,
    partition: Option<Vec<String>>,
}

impl QosOverrides {
    pub fn parse(json: &str) -> PyResult<Self> {
        serde_json::from_str(json).raise::<BusError>()
    }

    /// A reader is BEST_EFFORT by default: one that is forgotten in a notebook must not block a
    /// plant. It is KEEP_ALL, so that samples beyond its capacity count as lost.
    pub fn of_reader(self, profile: Option<&Profile>, topic: &str) -> PyResult<Qos> {
        let usual = match self.reliable.or(self.durable) {
            Some(true) => Qos::reliable(),
            _ => Qos { history: History::KeepAll, ..Qos::sensor_data() },
        };
        self.apply(profile, usual, |profile| profile.reader_qos(topic), &[Xcdr1, Xcdr2])
    }

    pub fn of_writer(
        self,
        profile: Option<&Profile>,
        topic: &str,
        ty: &TypeDescriptor,
    ) -> PyResult<Qos> {
        let usual = if self.durable == Some(true) { Qos::event() } else { Qos::reliable() };
        // Other vendors' readers need XCDR2 for extensible types and optional members.
        let representation = if ty.types.values().any(varies) { Xcdr2 } else { Xcdr1 };
        self.apply(profile, usual, |profile| profile.writer_qos(topic), &[representation])
    }

    fn apply(
        self,
        profile: Option<&Profile>,
        usual: Qos,
        of_profile: impl Fn(&Profile) -> Qos,
        representations: &[tidewire_qos::DataRepresentation],
    ) -> PyResult<Qos> {
        let own = self.qos.as_deref().map(tidewire_qos::load).transpose().raise::<BusError>()?;
        let mut qos = own.as_ref().or(profile).map_or(usual, of_profile);
        match (self.reliable, qos.reliability) {
            (Some(true), Reliability::BestEffort) => qos.reliability = Qos::reliable().reliability,
            (Some(false), _) => qos.reliability = Reliability::BestEffort,
            _ => {}
        }
        match self.durable {
            Some(true) => qos.durability = qos.durability.max(Durability::TransientLocal),
            Some(false) => qos.durability = Durability::Volatile,
            None => {}
        }
        if let Some(depth) = self.depth {
            (qos.history, qos.resource_limits) = (History::KeepLast(depth), Default::default());
        }
        qos.partition = self.partition.unwrap_or(qos.partition);
        if qos.data_representation.is_empty() {
            qos.data_representation = representations.into();
        }
        Ok(qos)
    }
}

fn varies(definition: &Definition) -> bool {
    match definition {
        Definition::Struct { extensibility, members, .. } => {
            *extensibility != Extensibility::Final || members.iter().any(|it| it.optional)
        }
        Definition::Union { extensibility, .. } => *extensibility != Extensibility::Final,
        Definition::Enum { .. } | Definition::Bitmask { .. } => false,
    }
}
