//! What all threads of a bridge share: the logs, the routes, the state of the links, and the
//! current errors.
//!
//! A *feed* is the log of one site's writers that share a topic, a type and a QoS. One of another
//! site is *consumed* here by an outlet, which publishes it on the bus, or by the inbox if it has
//! uploads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;
use serde_json::Value;
use tidewire_bus::origin::RecordingMark;

use crate::log::feed::Feed;
use crate::log::peer::{REVISION, Subscription};
use crate::log::position::ConsumerPosition;
use crate::log::store::LogStore;
use crate::points::PointNames;
use crate::signal::Listeners;
use crate::{BridgeOptions, Error, Options, Routes};

pub struct BridgeContext {
    pub routes: Arc<Routes>,
    pub store: LogStore,
    pub points: PointNames,
    pub consumers: LocalConsumers,
    syncs: SyncRounds,
    /// The state of each link, by the name of the other site.
    pub links: Mutex<BTreeMap<String, Arc<Mutex<LinkState>>>>,
    /// How far each feed of another site is consumed, by the feed's key.
    positions: Mutex<BTreeMap<String, Arc<ConsumerPosition>>>,
    /// Current errors that keep samples from the log or the recording, by activity.
    pub errors: Mutex<BTreeMap<&'static str, String>>,
    /// Samples of plain zenoh programs that were not valid.
    pub refused: AtomicU64,
    /// Whether each site that joins has proved its name.
    pub binds_names: AtomicBool,
    has_ended: AtomicBool,
    /// Nothing is ever sent. The channel closes with the end, which threads can select.
    pub ended: Receiver<()>,
    end_sender: Mutex<Option<Sender<()>>>,
}

/// What reads the logs at this site beside the bus.
#[derive(Clone, Debug, Default)]
pub struct LocalConsumers {
    pub has_recording: bool,
    /// Set if a recorder writes the recording, to which the bridge only hands what it receives.
    pub handed_to: Option<RecordingMark>,
    pub has_inbox: bool,
}

/// The state of the link to a site.
#[derive(Clone, Default)]
pub struct LinkState {
    /// Whether the site has accepted a session, so that samples can go there.
    pub is_joined: bool,
    /// Whether the bandwidth limit holds samples back, and not the link.
    pub is_at_limit: bool,
    /// Whether a message should have been acknowledged by now.
    pub is_unanswered: bool,
    /// Why the last session failed, until samples arrive again.
    pub error: Option<String>,
    /// Which start of the site's bridge this is. It is empty while none has the link.
    pub run: String,
    /// When the site last acknowledged a message.
    pub acknowledged_at: Option<Instant>,
    /// Later ones, which are refused. They have been given the same site name, or the end of the
    /// first has not been noticed yet.
    pub twin_runs: Vec<String>,
    /// The time of a round trip in seconds, or 0 until it is measured.
    pub round_trip: f64,
    /// The bytes sent to the site, including packet headers.
    pub sent: u64,
    pub sent_samples: u64,
    /// The site's backlog for this one, in samples.
    pub to_come: u64,
    /// What this site's inbox wants from that site, and whether a note has yet to tell it.
    pub own_requests: Vec<Value>,
    pub is_note_due: bool,
    /// What that site wants from this site's outbox.
    pub its_requests: Vec<Value>,
    /// Wakes the link's sender.
    pub sender: Arc<Listeners>,
}

/// Counts the rounds in which all logs are synced. A receiver notes the round that will cover a
/// message, and acknowledges the message as being on disk once that round is done.
#[derive(Default)]
struct SyncRounds {
    begun: AtomicU64,
    done: AtomicU64,
    /// The last round of which the recording has everything.
    recorded: AtomicU64,
}

impl BridgeContext {
    pub fn open(
        bridge: &BridgeOptions,
        options: &Options,
        consumers: LocalConsumers,
    ) -> Result<Self, Error> {
        let routes = Arc::new(Routes::new(bridge, options)?);
        for topic in routes.unused_ages() {
            tracing::warn!(
                "{topic:?} has a maximum age, but no topic of that name may cross: check its spelling"
            );
        }
        let store = LogStore::open(bridge, options, routes.clone())?;
        let (end_sender, ended) = crossbeam_channel::bounded(0);
        Ok(Self {
            ended,
            end_sender: Mutex::new(Some(end_sender)),
            points: PointNames::open(&bridge.site, options)?,
            routes,
            store,
            consumers,
            syncs: SyncRounds::default(),
            links: Mutex::default(),
            positions: Mutex::default(),
            errors: Mutex::default(),
            refused: AtomicU64::new(0),
            binds_names: AtomicBool::new(false),
            has_ended: AtomicBool::new(false),
        })
    }

    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// Sleeps for `pause`, or until the bridge ends.
    pub fn sleep(&self, pause: Duration) {
        let _ = self.ended.recv_timeout(pause);
    }

    /// Tells all threads to finish.
    pub fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
        *self.end_sender.lock() = None;
        self.store.senders.raise();
        for feed in self.store.feeds() {
            feed.events.raise();
        }
    }

    /// Syncs all logs. Only one thread may call it at a time.
    pub fn sync(&self) -> Result<(), Error> {
        self.store.check_folder()?;
        let round = self.syncs.begun.fetch_add(1, Ordering::SeqCst) + 1;
        self.store.sync()?;
        self.syncs.done.store(round, Ordering::SeqCst);
        Ok(())
    }

    /// Schedules the first round of syncs that covers everything appended so far, and returns its
    /// number.
    pub fn request_sync(&self) -> u64 {
        let round = self.syncs.begun.load(Ordering::SeqCst) + 1;
        if !self.store.is_in_memory() {
            self.store.sync_timer.note_write(0);
        }
        round
    }

    /// Whether what was appended before a round of [`SyncRounds`] is as safe as this site can make
    /// it. If samples are handed over, that is only so once the recording has them.
    pub fn is_synced(&self, round: u64) -> bool {
        let SyncRounds { done, recorded, .. } = &self.syncs;
        let safe = if self.consumers.handed_to.is_some() { recorded } else { done };
        self.store.is_in_memory() || safe.load(Ordering::SeqCst) >= round
    }

    pub fn synced_round(&self) -> u64 {
        self.syncs.done.load(Ordering::SeqCst)
    }

    pub fn note_recorded(&self, round: u64) {
        self.syncs.recorded.store(round, Ordering::SeqCst);
    }

    /// Whether the recording takes a feed. A recorder reads this site's own topics from the bus.
    pub fn records(&self, feed: &Feed) -> bool {
        let is_on_bus = feed.is_own && self.consumers.handed_to.is_some();
        self.consumers.has_recording && !feed.is_upload() && !is_on_bus
    }

    /// The only site that may get a feed, if that is so. A hub has such feeds for each site, and
    /// asking every site about all of them would cost the square of their number.
    pub fn addressee(&self, feed: &Feed) -> Option<String> {
        let may_be_namespaced = feed.is_own && !feed.is_upload();
        may_be_namespaced.then(|| self.routes.addressee(&feed.meta.topic.name))?
    }

    pub fn is_joined(&self, site: &str) -> bool {
        self.links.lock().get(site).is_some_and(|link| link.lock().is_joined)
    }

    /// Whether this site takes a topic that another one sends.
    pub fn receives(&self, topic: &str) -> bool {
        if topic == crate::log::topic::UPLOADS {
            return self.consumers.has_inbox;
        }
        self.routes.inwards().passes(topic)
    }

    /// Whether a feed goes to an outlet or to the inbox.
    pub fn consumes(&self, feed: &Feed) -> bool {
        feed.is_received && (!feed.is_upload() || self.consumers.has_inbox)
    }

    /// The position of a feed's consumer, which is opened on first use.
    pub fn position_of(&self, feed: &Feed) -> Result<Arc<ConsumerPosition>, Error> {
        let mut positions = self.positions.lock();
        if let Some(known) = positions.get(&feed.key) {
            return Ok(known.clone());
        }
        let position = Arc::new(ConsumerPosition::open(feed)?);
        positions.insert(feed.key.clone(), position.clone());
        Ok(position)
    }

    /// The position of a feed's consumer, if that has started.
    pub fn known_position(&self, feed: &Feed) -> Option<Arc<ConsumerPosition>> {
        self.positions.lock().get(&feed.key).cloned()
    }

    /// The index of the next entry for a feed's consumer, or 0 if that has not started.
    pub fn consumed_until(&self, feed: &Feed) -> u64 {
        self.positions.lock().get(&feed.key).map_or(0, |position| position.index())
    }

    /// What this site tells another one that opens a session.
    pub fn subscription(&self) -> Subscription {
        let peers = self.store.peers.lock();
        let neighbours = peers.iter().filter(|(_, peer)| peer.has_connected());
        let is_in_memory = self.store.is_in_memory();
        Subscription {
            // Given a new id, a bridge of an earlier release would send again what was published
            // here before the restart.
            store_id: if is_in_memory { 0 } else { self.store.id },
            memory_id: is_in_memory.then_some(self.store.id),
            allow: self.routes.inwards().allow.clone(),
            deny: self.routes.inwards().deny.clone(),
            neighbours: neighbours.map(|(site, _)| site.clone()).collect(),
            revision: REVISION,
            takes_uploads: self.consumers.has_inbox,
            on_demand: self.store.options.on_demand.clone(),
            keeps_history: true,
        }
    }

    /// Shows the outcome of a recurring activity in the status, and returns its value. A warning is
    /// logged only when the activity begins to fail. `activity` says what a failure means to the
    /// user.
    pub fn report<T, E: std::fmt::Display>(
        &self,
        activity: &'static str,
        outcome: Result<T, E>,
    ) -> Option<T> {
        let mut errors = self.errors.lock();
        match &outcome {
            Ok(_) => {
                errors.remove(activity);
            }
            Err(error) => {
                let previous = errors.insert(activity, format!("{activity}: {error}"));
                if previous.is_none() {
                    tracing::warn!("{activity}: {error}");
                }
            }
        }
        outcome.ok()
    }
}
