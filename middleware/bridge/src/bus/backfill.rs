//! Adds to the logs what was written while the bridge was not running, from a recording of the bus.
//!
//! [`Runs`] remembers until when the bridge has read the bus, [`Past`] reads the recording from
//! about then on, and [`Backfill`] appends those samples that are of this site and not in a log
//! yet.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_bus::origin::Origin;
use tidewire_idl::{Guid, Sample};

use super::inlet::{Inlet, TopicEvidence, feed_of_writer};
use super::is_bridge;
use super::writer::Assignment;
use crate::context::BridgeContext;
use crate::log::disk::{load, save};
use crate::{Error, Failure, Topic};

/// How many of its own participants a bridge remembers. Each run has one or two.
const MAX_PREFIXES: usize = 256;

/// A recording of this site's bus, which another process writes.
pub trait Past {
    /// Passes on the samples of the `wanted` topics from a source time on (ns since 1970): topic by
    /// topic, in time order, in chunks. It stops when `take` returns false.
    ///
    /// # Errors
    /// The recording cannot be read.
    fn since(
        &mut self,
        time: i64,
        wanted: &dyn Fn(&str) -> bool,
        take: &mut dyn FnMut(&Topic, Vec<Sample>) -> bool,
    ) -> Result<(), Failure>;
}

/// What a bridge remembers of its own runs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Runs {
    #[serde(skip)]
    path: PathBuf,
    /// Until when the bridge has read the bus, in ns since 1970. It is `None` before the first run.
    pub until: Option<i64>,
    /// The GUID prefixes of the bridge's writers, newest first. A recording has their samples too,
    /// which came from other sites.
    pub prefixes: Vec<[u8; 12]>,
}

impl Runs {
    pub fn load(dir: &Path) -> Result<Self, Error> {
        let path = dir.join("runs.json");
        let saved: Self = load(&path)?.unwrap_or_default();
        Ok(Self { path, ..saved })
    }

    /// Remembers a participant of the bridge. Call it before that writes anything onto the bus.
    pub fn add_participant(&mut self, prefix: [u8; 12]) -> Result<(), Error> {
        self.prefixes.insert(0, prefix);
        self.prefixes.truncate(MAX_PREFIXES);
        self.until.get_or_insert_with(now_ns);
        save(&self.path, self)
    }

    /// Notes that the logs have all that was written until this time.
    pub fn save_until(&mut self, time: i64) -> Result<(), Error> {
        self.until = Some(time);
        save(&self.path, self)
    }
}

/// One pass over a recording.
pub struct Backfill<'a> {
    context: &'a BridgeContext,
    runs: &'a Runs,
    inlets: Vec<Inlet>,
    /// Where the samples go, by topic and writer.
    assignments: HashMap<(String, Guid), Assignment>,
}

impl<'a> Backfill<'a> {
    pub fn new(context: &'a BridgeContext, runs: &'a Runs) -> Self {
        Self { context, runs, inlets: Vec::new(), assignments: HashMap::new() }
    }

    /// Appends those samples of a chunk that the logs lack.
    pub fn append(&mut self, topic: &Topic, samples: Vec<Sample>) -> Result<(), Error> {
        for sample in samples {
            let info = &sample.info;
            let is_of_other_site =
                is_bridge(&info.point) || self.runs.prefixes.contains(&info.writer.prefix());
            if is_of_other_site {
                continue;
            }
            let assignment = self.assignment_of(topic, info.writer)?;
            if !assignment.was_logged(info) {
                self.inlets[assignment.inlet].offer(sample);
            }
        }
        self.inlets.iter_mut().try_for_each(|inlet| inlet.flush(self.context))
    }

    /// Appends what the rate limits still hold back.
    pub fn finish(&mut self) -> Result<(), Error> {
        self.inlets.iter_mut().try_for_each(|inlet| inlet.finish(self.context))
    }

    fn assignment_of(&mut self, topic: &Topic, writer: Guid) -> Result<Assignment, Error> {
        let key = (topic.name.clone(), writer);
        if let Some(known) = self.assignments.get(&key) {
            return Ok(*known);
        }

        let mut topic = topic.clone();
        // The recorded QoS may be that of a proxy, which names another site as its origin.
        Origin::remove(&mut topic.qos);
        let (feed, logged) =
            feed_of_writer(self.context, &writer, topic, TopicEvidence::Recording)?;

        let inlet = Inlet::find_or_add(&mut self.inlets, feed);
        let assignment = Assignment { inlet, logged, is_outdated: false };
        self.assignments.insert(key, assignment);
        Ok(assignment)
    }
}
