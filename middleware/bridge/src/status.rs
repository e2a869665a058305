//! A bridge's status: which site lags by how much, since when, and why.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;

use crate::Error;
use crate::context::{Context, LinkState};
use crate::log::Cursor;
use crate::log::disk::folder::{FORGET, is_taken};
use crate::log::disk::{MANIFEST, load};
use crate::log::feed::Feed;

const FILE: &str = "status.json";

/// The file is padded to a multiple of this.
const PADDING_BYTES: usize = 8 << 10;

/// How long a sample may be in flight before its consumer counts as lagging.
const MAX_IN_FLIGHT_NS: i64 = 3_000_000_000;

/// A bridge's status. Times are ns since 1970.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Status {
    /// Its site.
    pub site: String,
    /// Whether it is running. If not, this is its last status.
    pub running: bool,
    /// When that was.
    pub time: i64,
    /// The log's size, on disk or in memory.
    pub log_bytes: u64,
    /// Its neighbours, and those that are expected.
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
    /// Its name.
    pub site: String,
    /// Whether samples can go there now.
    pub joined: bool,
    /// When it last responded; `None` if never.
    pub heard: Option<i64>,
    /// Its backlog: all that is not in its log yet.
    pub behind: Behind,
    /// The same by topic, of those that have some.
    pub topics: BTreeMap<String, Behind>,
    /// Why it lags; `None` if it only lacks samples in flight.
    pub why: Option<String>,
    /// The current send rate, including packet headers.
    pub bytes_per_second: u64,
    /// Without queueing delay.
    pub round_trip_ms: Option<f64>,
    /// Its backlog for this site, as it last reported.
    pub to_come: u64,
    /// How far its clock is ahead of this site's, as far as that is certain.
    pub clock_offset_ms: f64,
}

/// A consumer's backlog.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Behind {
    /// How many.
    pub samples: u64,
    /// Their approximate size in the log.
    pub bytes: u64,
    /// When the oldest of them came to this bridge.
    pub since: Option<i64>,
}

/// A topic of one site.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Flow {
    /// Its name.
    pub topic: String,
    /// The site where it is written.
    pub from: String,
    /// Its name on this site's bus, if that is in the other site's namespace.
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
    /// How many.
    pub samples: u64,
    /// The cause.
    pub why: String,
}

impl Status {
    /// The status of the bridge with this folder, or its last one if it is not running.
    ///
    /// # Errors
    /// It is no folder of a bridge, or cannot be read.
    pub fn read(dir: &Path) -> Result<Self, Error> {
        if !dir.join(MANIFEST).exists() {
            let what = "this is not a bridge log: name the folder that `--durable` was given; \
                        a bridge without one shows its status itself";
            return Err(Error::folder(dir, what));
        }
        // After a power cut it may be empty.
        let last = load::<Self>(&dir.join(FILE)).or_else(|error| match error {
            Error::Folder { .. } => Ok(None),
            error => Err(error),
        });
        let mut status = Self { running: is_taken(dir), ..last?.unwrap_or_default() };
        if !status.running {
            for site in &mut status.sites {
                (site.joined, site.bytes_per_second) = (false, 0);
                site.why = Some("the bridge of this site is not running".to_owned());
            }
        }
        Ok(status)
    }

    pub(crate) fn write(&self, dir: &Path) -> std::io::Result<()> {
        let temp = dir.join("status.tmp");
        let (path, mut bytes) = (dir.join(FILE), serde_json::to_vec(self)?);
        // The padding lets a longer status be written in place when the disk is full.
        bytes.resize(bytes.len().next_multiple_of(PADDING_BYTES), b' ');
        fs::write(&temp, &bytes).and_then(|()| fs::rename(temp, &path)).or_else(|_| {
            let mut file = fs::File::options().write(true).open(&path)?;
            file.write_all(&bytes)?;
            file.set_len(bytes.len() as u64)
        })
    }
}

/// Makes the bridge with this folder drop a site's backlog: at once if it is running, else when it starts.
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
            let marks = dir.join(FORGET);
            fs::create_dir_all(&marks)
                .and_then(|()| fs::write(marks.join(site), ""))
                .map_err(Error::io("write", &marks))
        }
        None => {
            let known: Vec<_> = status.sites.iter().map(|it| format!("`{}`", it.site)).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            Err(Error::folder(dir, format!("its bridge knows no site `{site}`; it knows {known}")))
        }
    }
}

/// Computes the status, and caches what the next one needs.
#[derive(Default)]
pub struct Watch {
    /// The oldest entry that each consumer lacks of each feed, and when it was appended.
    oldest: HashMap<(String, String), (Cursor, Option<i64>)>,
    /// Bytes sent to each site as of the last status.
    sent: HashMap<String, (Instant, u64)>,
}

impl Watch {
    pub fn look(&mut self, context: &Context) -> Status {
        let (feeds, now) = (context.store.feeds(), now_ns());
        let mut sites = Vec::new();
        let names: Vec<String> = context.store.peers.lock().keys().cloned().collect();
        for name in names {
            let link =
                context.links.lock().get(&name).map(|link| link.lock().clone()).unwrap_or_default();
            let LinkState { is_joined: joined, to_come, .. } = link;
            let mut site = Site { site: name.clone(), joined, to_come, ..Site::default() };
            for feed in feeds.iter().filter(|feed| feed.is_sent) {
                let indexes = feed.log.indexes();
                let mut peers = context.store.peers.lock();
                let Some(peer) = peers.get_mut(&name) else { continue };
                if !peer.wants(&name, feed, &context.routes) {
                    continue;
                }
                let has = peer.of(&feed.key);
                let (first, samples) = (has.gaps(indexes.clone()).next(), has.lacks(indexes));
                drop(peers);
                let behind = self.behind(&name, feed, first.map_or(0, |gap| gap.start), samples);
                site.behind.add(behind);
                if samples > 0 {
                    site.topics.entry(feed.meta.topic.name.clone()).or_default().add(behind);
                }
            }
            if let Some(peer) = context.store.peers.lock().get(&name) {
                site.heard = peer.heard;
                site.clock_offset_ms = (peer.clock_offset / 1_000_000) as f64;
            }
            site.why = why(&site, &link, now);
            site.round_trip_ms = (link.round_trip > 0.0).then_some(link.round_trip * 1e3);
            if let Some((then, sent)) = self.sent.insert(name, (Instant::now(), link.sent)) {
                site.bytes_per_second =
                    ((link.sent - sent) as f64 / then.elapsed().as_secs_f64()) as u64;
            }
            sites.push(site);
        }
        let mut topics: BTreeMap<(&str, &str), Flow> = BTreeMap::new();
        for feed in &feeds {
            let flow = topics.entry((feed.meta.origin(), &feed.meta.topic.name)).or_default();
            self.add_to_flow(flow, context, feed, now);
        }
        Status {
            site: context.store.site.clone(),
            running: true,
            time: now,
            log_bytes: feeds.iter().map(|feed| feed.log.size()).sum(),
            sites,
            topics: topics.into_values().collect(),
            refused: context.refused.load(Ordering::Relaxed),
            troubles: context.troubles.lock().values().cloned().collect(),
        }
    }

    /// A topic has a feed for each type and QoS of its writers.
    fn add_to_flow(&mut self, flow: &mut Flow, context: &Context, feed: &Feed, now: i64) {
        flow.topic.clone_from(&feed.meta.topic.name);
        flow.from = feed.meta.origin().to_owned();
        flow.published_as = (feed.local_name != flow.topic).then(|| feed.local_name.clone());
        flow.samples += feed.log.next();
        flow.thinned += feed.thinned.load(Ordering::Relaxed);
        flow.undemanded += feed.undemanded.load(Ordering::Relaxed);
        for (loss, samples) in feed.losses.lock().iter() {
            match flow.dropped.iter_mut().find(|dropped| dropped.why == loss.why()) {
                Some(dropped) => dropped.samples += samples,
                None => {
                    flow.dropped.push(Dropped { samples: *samples, why: loss.why().to_owned() })
                }
            }
        }
        let Some(position) = context.positions.lock().get(&feed.key).cloned() else { return };
        let index = position.index();
        let indexes = feed.log.indexes();
        let waiting = self.behind("", feed, index, indexes.end - index.max(indexes.start));
        flow.written += position.written.load(Ordering::Relaxed);
        flow.waiting.add(waiting);
        let slow = "a RELIABLE reader here cannot keep up, or is not taking samples";
        let lag = waiting.is_late(now).then(|| slow.to_owned());
        flow.why = flow.why.take().or(position.trouble.lock().clone()).or(lag);
    }

    fn behind(&mut self, consumer: &str, feed: &Feed, first: u64, samples: u64) -> Behind {
        let key = (consumer.to_owned(), feed.key.clone());
        if samples == 0 {
            self.oldest.remove(&key);
            return Behind::default();
        }
        let (cursor, since) = self.oldest.entry(key).or_insert_with(|| (Cursor::new(first), None));
        if since.is_none() || cursor.index() != first {
            cursor.seek(first);
            *since = cursor.next_time(&feed.log);
        }
        let indexes = feed.log.indexes();
        let each = feed.log.size() as f64 / (indexes.end - indexes.start).max(1) as f64;
        Behind { samples, bytes: (each * samples as f64) as u64, since: *since }
    }
}

impl Behind {
    fn add(&mut self, other: Self) {
        let since = self.since.into_iter().chain(other.since).min();
        *self =
            Self { samples: self.samples + other.samples, bytes: self.bytes + other.bytes, since };
    }

    fn is_late(&self, now: i64) -> bool {
        self.since.is_some_and(|since| now - since > MAX_IN_FLIGHT_NS)
    }
}

fn why(site: &Site, link: &LinkState, now: i64) -> Option<String> {
    let is_silent = site.heard.is_some_and(|heard| now - heard > 2 * MAX_IN_FLIGHT_NS);
    let why = match link.trouble.as_deref() {
        Some(trouble) => trouble,
        None if site.heard.is_none() => "it has never been reached",
        None if !link.is_joined => "the link is down, or its bridge is not running",
        None if is_silent => "it does not respond: the link may be down",
        None if !site.behind.is_late(now) => return None,
        None if link.is_at_limit => "it is catching up, at the bandwidth limit",
        None => "it is catching up, as fast as the link allows",
    };
    Some(why.to_owned())
}
