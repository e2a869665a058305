//! The native half of `tidewire.Participant`: membership of a DDS domain, which creates readers and
//! writers.
//!
//! `tidewire/_bus.py` wraps it, and the two exchange structured values as JSON. Calls that may
//! block run inside `py.detach`, which releases the GIL.

mod policies;
mod reader;
mod writer;

use std::time::Duration;

use parking_lot::Mutex;
use pyo3::prelude::*;
use serde_json::json;
use tidewire_bus::{Backend, RawTopic, TopicFollower, why};
use tidewire_qos::Profile;

use self::policies::QosOverrides;
pub use self::reader::Reader;
pub use self::writer::Writer;
use crate::error::{BusError, Raise, TypesError};
use crate::fork_safe::ForkSafe;
use crate::sample::Type;
use crate::wait;

/// Whether a name or a pattern selects a topic, as in every command.
#[pyfunction]
pub fn selects(pattern: &str, topic: &str) -> bool {
    tidewire_bus::select::selects(pattern, topic)
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct Participant(ForkSafe<ParticipantState>);

struct ParticipantState {
    /// A follower has its effect for as long as it is kept.
    followers: Mutex<Vec<TopicFollower>>,
    bus: tidewire_bus::Participant,
    /// The QoS profile of those readers and writers that name none themselves.
    profile: Option<Profile>,
}

#[pymethods]
impl Participant {
    #[new]
    fn new(
        py: Python<'_>,
        domain: u16,
        name: &str,
        dds: Option<&str>,
        interfaces: Vec<String>,
        peers: Vec<String>,
        qos: Option<&str>,
    ) -> PyResult<Self> {
        tidewire::embed::prepare();
        let join = || -> anyhow::Result<_> {
            let backend = dds.map_or_else(Backend::chosen, str::parse)?;
            let builder = tidewire_bus::Participant::builder().dds(backend);
            let network = tidewire::embed::Network { interfaces, peers };
            let bus = tidewire::embed::join(builder, domain, name, &network, qos)?;
            let profile = qos.map(tidewire_qos::load).transpose()?;
            Ok(ParticipantState { followers: Mutex::default(), bus, profile })
        };
        let state = py.detach(join).raise::<BusError>()?;
        Ok(Self(ForkSafe::new("participant", state)))
    }

    /// Each topic's name, type and numbers of writers and readers, as JSON.
    fn topics(&self) -> PyResult<String> {
        let topics = self.0.get()?.bus.topics().into_iter();
        let topics_json = topics.map(|topic| {
            json!([topic.name, topic.type_name, topic.writers.len(), topic.readers.len()])
        });
        Ok(topics_json.collect::<serde_json::Value>().to_string())
    }

    /// The descriptor that another participant has announced for a topic, as JSON. It waits only
    /// briefly, so the caller retries.
    fn announced(&self, py: Python<'_>, topic: &str) -> PyResult<String> {
        let state = self.0.get()?;
        let ty = py.detach(|| state.bus.discovered_type(topic, wait::SIGNAL_CHECK_INTERVAL / 2));
        serde_json::to_string(&*ty.raise::<TypesError>()?).raise::<TypesError>()
    }

    fn reads_types(&self) -> PyResult<bool> {
        Ok(self.0.get()?.bus.reads_types())
    }

    /// The mismatches between our endpoints on a topic and others', each with its remedy.
    fn mismatches(&self, topic: &str) -> PyResult<Vec<String>> {
        let state = self.0.get()?;
        let mut mismatches = Vec::new();
        for info in state.bus.topics().iter().filter(|info| info.name == topic) {
            for pair in why::pairs_with_types(&state.bus, info, Duration::ZERO) {
                if pair.reader.own || pair.writer.own {
                    let reasons = pair.reasons.iter();
                    mismatches
                        .extend(reasons.map(|reason| format!("{reason}; {}", reason.remedy())));
                }
            }
        }
        Ok(mismatches)
    }

    /// Makes new writers of these topics wait until we read them.
    fn follow(&self, take: Vec<String>, leave: Vec<String>) -> PyResult<()> {
        let state = self.0.get()?;
        let follower = state.bus.follow_topics(&take, &leave).raise::<BusError>()?;
        state.followers.lock().push(follower);
        Ok(())
    }

    // Returns whether one of the participant's readers may have a sample within `timeout` seconds.
    fn wait(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<bool> {
        wait::until_true(py, timeout, |limit| Ok(self.0.get()?.bus.wait(limit)))
    }

    // `wishes` are the `QosOverrides` as JSON, and `only` is a content filter.
    fn reader(
        &self,
        py: Python<'_>,
        topic: &str,
        ty: Py<Type>,
        wishes: &str,
        only: Option<&str>,
    ) -> PyResult<Reader> {
        let state = self.0.get()?;
        let Type { handle, keys, .. } = ty.get();
        let qos = QosOverrides::parse(wishes)?.reader_qos(state.profile.as_ref(), topic)?;
        let raw_topic = RawTopic::new(topic, &handle.name, keys.is_some());

        let created = py.detach(|| match only {
            Some(only) => state.bus.raw_reader_filtered(&raw_topic, handle, &qos, only, &[]),
            None => state.bus.raw_reader_of(&raw_topic, handle, &qos),
        });
        Reader::new(py, created.raise::<BusError>()?, ty)
    }

    // `wishes` are the `QosOverrides` as JSON.
    fn writer(&self, py: Python<'_>, topic: &str, ty: Py<Type>, wishes: &str) -> PyResult<Writer> {
        let state = self.0.get()?;
        let Type { handle, keys, .. } = ty.get();
        let qos = QosOverrides::parse(wishes)?.writer_qos(state.profile.as_ref(), topic, handle)?;
        let raw_topic = RawTopic::new(topic, &handle.name, keys.is_some());

        let created = py.detach(|| state.bus.raw_writer_of(&raw_topic, handle, &qos));
        Ok(Writer::new(created.raise::<BusError>()?, ty))
    }

    fn close(&self, py: Python<'_>) {
        self.0.close_and_wait(py);
    }
}
