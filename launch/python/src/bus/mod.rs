//! Participants, and their readers and writers.

mod policies;
mod reader;
mod writer;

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
pub struct Participant(ForkSafe<Member>);

struct Member {
    followers: Mutex<Vec<TopicFollower>>,
    bus: tidewire_bus::Participant,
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
            Ok(Member { followers: Mutex::default(), bus, profile })
        };
        Ok(Self(ForkSafe::new("participant", py.detach(join).raise::<BusError>()?)))
    }

    /// Each topic's name, type and numbers of writers and readers, as JSON.
    fn topics(&self) -> PyResult<String> {
        let topics = self.0.get()?.bus.topics().into_iter();
        let topics_json =
            topics.map(|it| json!([it.name, it.type_name, it.writers.len(), it.readers.len()]));
        Ok(topics_json.collect::<serde_json::Value>().to_string())
    }

    /// The descriptor that another participant has announced for a topic, as JSON. It waits only
    /// briefly, so the caller retries.
    fn announced(&self, py: Python<'_>, topic: &str) -> PyResult<String> {
        let member = self.0.get()?;
        let ty = py.detach(|| member.bus.discovered_type(topic, wait::SIGNAL_CHECK_INTERVAL / 2));
        serde_json::to_string(&*ty.raise::<TypesError>()?).raise::<TypesError>()
    }

    fn reads_types(&self) -> PyResult<bool> {
        Ok(self.0.get()?.bus.reads_types())
    }

    /// The mismatches between our endpoints on a topic and others', each with its remedy.
    fn mismatches(&self, topic: &str) -> PyResult<Vec<String>> {
        let member = self.0.get()?;
        let topics = member.bus.topics();
        let named = topics.iter().filter(|it| it.name == topic);
        let pairs =
            named.flat_map(|it| why::pairs_with_types(&member.bus, it, std::time::Duration::ZERO));
        let reasons = pairs.filter(|it| it.reader.own || it.writer.own).flat_map(|it| it.reasons);
        Ok(reasons.map(|reason| format!("{reason}; {}", reason.remedy())).collect())
    }

    /// Makes new writers of these topics wait until we read them.
    fn follow(&self, take: Vec<String>, leave: Vec<String>) -> PyResult<()> {
        let member = self.0.get()?;
        let follower = member.bus.follow_topics(&take, &leave).raise::<BusError>()?;
        member.followers.lock().push(follower);
        Ok(())
    }

    fn wait(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<bool> {
        let attempt = |moment| Ok(self.0.get()?.bus.wait(moment).then_some(()));
        Ok(wait::until(py, timeout, attempt)?.is_some())
    }

    fn reader(
        &self,
        py: Python<'_>,
        topic: &str,
        ty: Py<Type>,
        wishes: &str,
        only: Option<&str>,
    ) -> PyResult<Reader> {
        let (member, own) = (self.0.get()?, ty.get());
        let qos = QosOverrides::parse(wishes)?.of_reader(member.profile.as_ref(), topic)?;
        let raw = RawTopic::new(topic, &own.handle.name, own.keys.is_some());
        let made = py.detach(|| match only {
            Some(only) => member.bus.raw_reader_filtered(&raw, &own.handle, &qos, only, &[]),
            None => member.bus.raw_reader_of(&raw, &own.handle, &qos),
        });
        Reader::new(py, made.raise::<BusError>()?, ty)
    }

    fn writer(&self, py: Python<'_>, topic: &str, ty: Py<Type>, wishes: &str) -> PyResult<Writer> {
        let (member, own) = (self.0.get()?, ty.get());
        let qos =
            QosOverrides::parse(wishes)?.of_writer(member.profile.as_ref(), topic, &own.handle)?;
        let raw = RawTopic::new(topic, &own.handle.name, own.keys.is_some());
        let made = py.detach(|| member.bus.raw_writer_of(&raw, &own.handle, &qos));
        Ok(Writer::new(made.raise::<BusError>()?, ty))
    }

    fn close(&self, py: Python<'_>) {
        self.0.end(py);
    }
}
