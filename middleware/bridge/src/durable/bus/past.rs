//! What was written while the bridge was not running.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_idl::Sample;

use crate::durable::disk::depot::Depot;
use crate::durable::disk::{load, save};
use crate::durable::{Error, Failure, Topic};

/// Starts of the bridge that are remembered.
const STARTS: usize = 256;

/// A recording of this site's bus, which somebody else writes.
pub trait Past {
    /// Hands out the samples of the topics that are `wanted`, from a source time on (ns since 1970). Those of one topic come together, in
    /// the order of their times, some at a time. It ends when `take` says false.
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
    /// Until when it has read the bus, in ns since 1970.
    pub until: Option<i64>,
    /// What the GUIDs of its writers began with. A recording has their samples, which are those of other sites.
    pub prefixes: Vec<[u8; 12]>,
}

impl Runs {
    pub fn load(depot: &Depot) -> Result<Self, Error> {
        let path = depot.path("runs.json");
        Ok(Self { path: path.clone(), ..load(&path)?.unwrap_or_default() })
    }

    /// Before it writes anything onto the bus.
    pub fn begin(&mut self, prefix: [u8; 12]) -> Result<(), Error> {
        self.prefixes.insert(0, prefix);
        self.prefixes.truncate(STARTS);
        self.until.get_or_insert_with(now_ns);
        save(&self.path, self)
    }

    /// The log has what was written until then.
    pub fn reach(&mut self, time: i64) -> Result<(), Error> {
        self.until = Some(time);
        save(&self.path, self)
    }
}
