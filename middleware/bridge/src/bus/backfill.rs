//! Backfill of what was written while the bridge was not running.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_idl::Sample;

use crate::log::disk::{load, save};
use crate::{Error, Failure, Topic};

const MAX_RUNS: usize = 256;

/// A recording of this site's bus, which another process writes.
pub trait Past {
    /// Passes on the samples of the `wanted` topics from a source time on (ns since 1970): topic by topic, in time order, in
    /// chunks. It stops when `take` returns false.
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
    /// The GUID prefixes of its writers. A recording has their samples too, which came from other sites.
    pub prefixes: Vec<[u8; 12]>,
}

impl Runs {
    pub fn load(dir: &Path) -> Result<Self, Error> {
        let path = dir.join("runs.json");
        Ok(Self { path: path.clone(), ..load(&path)?.unwrap_or_default() })
    }

    /// Before a participant writes anything onto the bus.
    pub fn begin(&mut self, prefix: [u8; 12]) -> Result<(), Error> {
        self.prefixes.insert(0, prefix);
        self.prefixes.truncate(MAX_RUNS);
        self.until.get_or_insert_with(now_ns);
        save(&self.path, self)
    }

    /// The log has what was written until then.
    pub fn reach(&mut self, time: i64) -> Result<(), Error> {
        self.until = Some(time);
        save(&self.path, self)
    }
}
