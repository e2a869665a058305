//! A bridge's status: which site lags by how much, since when, and why.
//!
//! This file has the public report. A bridge with a log on disk also writes it to a `file`, which
//! other processes read. `collect` computes it.

pub(crate) mod collect;
pub(crate) mod file;

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_log::output;

use crate::Error;
use crate::log::disk::MANIFEST;
use crate::log::disk::folder::{FORGET, is_in_use};

/// A bridge's status. Times are ns since 1970.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Status {
    /// The name of the bridge's site.
    pub site: String,
    /// Whether it is running. If not, this is its last status.
    pub running: bool,
    /// When the status was taken.
    pub time: i64,
    /// The log's size, on disk or in memory.
    pub log_bytes: u64,
    /// The bridge's neighbours, and those that are expected.
    pub sites: Vec<Site>,
    /// What is in its log, by topic and the site where that is written.
    pub topics: Vec<Flow>,
    /// Errors that keep samples from the log or the recording.
    pub troubles: Vec<String>,
    /// Samples of plain zenoh programs that were not valid, or came too fast.
    pub refused: u64,
}

/// A neighbour.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Site {
    /// The name of the site.
    pub site: String,
    /// Whether samples can go there now.
    pub joined: bool,
    /// When it last responded; `None` if never.
    pub heard: Option<i64>,
    /// The site's backlog: all that is not in its log yet.
    pub behind: Behind,
    /// The backlog of each topic that has one.
    pub topics: BTreeMap<String, Behind>,
    /// Why it lags; `None` if it only lacks samples in flight.
    pub why: Option<String>,
    /// The current send rate, including packet headers.
    pub bytes_per_second: u64,
    /// The time of a round trip without queueing delay, once that is measured.
    pub round_trip_ms: Option<f64>,
    /// How many samples the site has yet to send here, as it last reported.
    pub to_come: u64,
    /// How far its clock is ahead of this site's, as far as that is certain.
    pub clock_offset_ms: f64,
    /// Its release. Those before 0.3 do not tell it.
    pub version: Option<String>,
    /// The free space on the disk of its log, as it last reported.
    pub free_bytes: Option<u64>,
    /// The bytes of samples that it has sent here since midnight in UTC, including packet headers.
    pub received_today: u64,
    /// How many further bridges use its name, and are refused.
    pub twins: usize,
}

/// The backlog of a consumer, which is another site or this site's bus.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Behind {
    /// The number of samples.
    pub samples: u64,
    /// The approximate size of those samples in the log.
    pub bytes: u64,
    /// When the oldest of them came to this bridge.
    pub since: Option<i64>,
}

/// A topic of one site.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Flow {
    /// The topic's name at the site where it is written.
    pub topic: String,
    /// The site where it is written.
    pub from: String,
    /// The topic's name on this site's bus, if that is in the other site's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published_as: Option<String>,
    /// Samples that have ever come into the log.
    pub samples: u64,
    /// Those that were written onto this site's bus since the bridge started.
    pub written: u64,
    /// Those that have yet to be written onto it.
    pub waiting: Behind,
    /// Why they wait.
    pub why: Option<String>,
    /// Samples that the topic's rate limit replaced by later ones, since the bridge started.
    pub thinned: u64,
    /// Samples that did not cross because a site had no reader, since the bridge started.
    pub undemanded: u64,
    /// Samples that some consumer will never get, since the bridge started.
    pub dropped: Vec<Dropped>,
}

/// Samples that are lost for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Dropped {
    /// The number of samples.
    pub samples: u64,
    /// The cause.
    pub why: String,
}

impl Status {
    /// This status without the times and rates that change even on an idle link.
    #[doc(hidden)]
    pub fn news(&self) -> Self {
        file::news(self)
    }

    /// The status of the bridge with this folder, or its last one if it is not running. An idle
    /// bridge takes up to half a second to answer.
    ///
    /// # Errors
    /// It is no folder of a bridge, or cannot be read.
    pub fn read(dir: &Path) -> Result<Self, Error> {
        if !dir.join(MANIFEST).exists() {
            let what = "this is not a bridge log: name the folder that `--durable` was given; \
                        a bridge without one shows its status itself";
            return Err(Error::folder(dir, what));
        }

        let running = is_in_use(dir);
        let last = if running { file::read_current(dir)? } else { file::read_last(dir)? };
        let mut status = Self { running, ..last };
        if !status.running {
            for site in &mut status.sites {
                site.joined = false;
                site.bytes_per_second = 0;
                site.why = Some("the bridge of this site is not running".to_owned());
            }
        }
        Ok(status)
    }
}

/// Makes the bridge with this folder drop a site's backlog: at once if it is running, else when it
/// starts.
///
/// # Errors
/// The bridge knows no such site, or the folder cannot be written.
pub fn forget(dir: &Path, site: &str) -> Result<(), Error> {
    let status = Status::read(dir)?;
    match status.sites.iter().find(|known| known.site == site) {
        Some(known) if known.joined => {
            Err(Error::folder(dir, format!("site `{site}` is connected: stop its bridge first")))
        }
        Some(_) => {
            // Only the bridge may change its state, so this leaves a marker file for it.
            let markers = dir.join(FORGET);
            output::create_dir_all(&markers)
                .and_then(|()| output::write(&markers.join(site), ""))
                .map_err(Error::io("write", &markers))
        }
        None => {
            let known: Vec<_> =
                status.sites.iter().map(|known| format!("`{}`", known.site)).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            Err(Error::folder(dir, format!("its bridge knows no site `{site}`; it knows {known}")))
        }
    }
}
