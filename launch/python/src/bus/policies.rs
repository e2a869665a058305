//! Works out the QoS of a Python reader or writer.
//!
//! The base is the endpoint's own profile, or else its participant's, or else a default. The
//! keyword arguments of `reader()` or `writer()` then override single policies.

use pyo3::prelude::*;
use tidewire_idl::{Definition, Extensibility, TypeDescriptor};
use tidewire_qos::DataRepresentation::{self, Xcdr1, Xcdr2};
use tidewire_qos::{Durability, History, Profile, Qos, Reliability};

use crate::error::{BusError, Raise};

/// The keyword arguments, which Python passes as JSON. `None` leaves the base as it is.
#[derive(serde::Deserialize)]
pub struct QosOverrides {
    /// The endpoint's own profile: `FILE[::PROFILE]`, or the name of a shipped one.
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
    pub fn reader_qos(self, profile: Option<&Profile>, topic: &str) -> PyResult<Qos> {
        let default = match self.reliable.or(self.durable) {
            Some(true) => Qos::reliable(),
            _ => Qos { history: History::KeepAll, ..Qos::sensor_data() },
        };
        let own_profile = self.load_profile()?;
        let base =
            own_profile.as_ref().or(profile).map_or(default, |profile| profile.reader_qos(topic));
        Ok(self.apply(base, &[Xcdr1, Xcdr2]))
    }

    pub fn writer_qos(
        self,
        profile: Option<&Profile>,
        topic: &str,
        ty: &TypeDescriptor,
    ) -> PyResult<Qos> {
        let default = if self.durable == Some(true) { Qos::event() } else { Qos::reliable() };
        let own_profile = self.load_profile()?;
        let base =
            own_profile.as_ref().or(profile).map_or(default, |profile| profile.writer_qos(topic));
        let representation = if ty.types.values().any(needs_xcdr2) { Xcdr2 } else { Xcdr1 };
        Ok(self.apply(base, &[representation]))
    }

    fn load_profile(&self) -> PyResult<Option<Profile>> {
        self.qos.as_deref().map(tidewire_qos::load).transpose().raise::<BusError>()
    }

    /// Overrides the policies of `qos`. It gets the `representations` only if it names none.
    fn apply(self, mut qos: Qos, representations: &[DataRepresentation]) -> Qos {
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
            qos.history = History::KeepLast(depth);
            // The limits of the base could contradict the new depth.
            qos.resource_limits = Default::default();
        }
        if let Some(partition) = self.partition {
            qos.partition = partition;
        }
        if qos.data_representation.is_empty() {
            qos.data_representation = representations.into();
        }
        qos
    }
}

/// Other vendors' readers need XCDR2 for extensible types and optional members.
fn needs_xcdr2(definition: &Definition) -> bool {
    match definition {
        Definition::Struct { extensibility, members, .. } => {
            *extensibility != Extensibility::Final || members.iter().any(|member| member.optional)
        }
        Definition::Union { extensibility, .. } => *extensibility != Extensibility::Final,
        Definition::Enum { .. } | Definition::Bitmask { .. } => false,
    }
}
