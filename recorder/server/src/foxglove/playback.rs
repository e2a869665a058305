//! Playback mode of a Foxglove session: plays a snapshot of the recording at the speed and from the
//! time that the client requests.
//!
//! Each step moves the position by the real time that has passed, times the speed, and sends the
//! samples up to there. Times are in ns since the Unix epoch.

use std::iter::Peekable;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::{Merged, Store, StoreReader, TopicMeta};

use super::protocol::{self, PlaybackControl, PlaybackStatus};
use super::session::{FoxgloveSession, SessionEnd, SessionEvent, open_snapshot};

/// The interval at which playback time advances.
const TICK: Duration = Duration::from_millis(20);

/// The longest step. A client that takes longer for the samples of one slows the playback.
const MAX_STEP: Duration = Duration::from_millis(100);

const MIN_SPEED: f32 = 0.01;
const MAX_SPEED: f32 = 100.0;

/// A client without playback control gets the recording this long after its first subscription.
const AUTOPLAY_DELAY: Duration = Duration::from_millis(500);

/// After a seek, each topic shows its last sample within this time.
const LOOKBACK_NS: i64 = 1_000_000_000;

struct Player {
    reader: StoreReader,
    first_time: i64,
    last_time: i64,
    /// The samples before this time have been sent.
    position: i64,
    speed: f32,
    status: PlaybackStatus,
    /// This is dropped after a seek or a change of subscriptions, and opened by the next step.
    scan: Option<PlaybackScan>,
}

/// The samples of the subscribed topics from the position on, in the order of time.
struct PlaybackScan {
    /// Each sample comes with an index into `topics`.
    samples: Peekable<Merged>,
    topics: Vec<Arc<TopicMeta>>,
}

impl PlaybackScan {
    fn open(
        reader: &StoreReader,
        topics: Vec<Arc<TopicMeta>>,
        from: i64,
    ) -> Result<Self, SessionEnd> {
        let names: Vec<&str> = topics.iter().map(|meta| &*meta.name).collect();
        let samples = reader.merged_at(&names, None, Some(from), None)?.peekable();
        Ok(Self { samples, topics })
    }
}

pub(super) fn run(store: &Store, session: &mut FoxgloveSession) -> Result<(), SessionEnd> {
    let mut player = Player::new(store, session)?;
    let mut first_subscription = None;
    let mut may_autoplay = true;
    let mut last_step = Instant::now();
    loop {
        let timeout = if player.status == PlaybackStatus::Playing {
            TICK.saturating_sub(last_step.elapsed())
        } else {
            TICK
        };
        match session.receive(timeout)? {
            Some(SessionEvent::Subscriptions(added)) => {
                player.scan = None;
                player.send_current_samples(&added, session)?;
                first_subscription.get_or_insert_with(Instant::now);
            }
            Some(SessionEvent::PlaybackControl(control)) => {
                may_autoplay = false;
                player.control(&control, session)?;
            }
            None => {}
        }

        if may_autoplay && first_subscription.is_some_and(|time| time.elapsed() >= AUTOPLAY_DELAY) {
            may_autoplay = false;
            player.status = PlaybackStatus::Playing;
            player.report(None, session)?;
        }

        let now = Instant::now();
        let step = (now - last_step).min(MAX_STEP);
        last_step = now;
        if player.status == PlaybackStatus::Playing {
            player.advance(step, session)?;
        }
    }
}

impl Player {
    fn new(store: &Store, session: &mut FoxgloveSession) -> Result<Self, SessionEnd> {
        let mut reader = open_snapshot(store)?;
        reader.set_order(reader.usual_order(|_| true));
        let mut topics = reader.topics();
        topics.retain(|topic| session.can_show(&topic.meta));

        // Latched samples, such as a map, may be far older than the others. They determine the
        // start only if there are no others.
        let unlatched = topics.iter().filter(|topic| !topic.meta.is_latched());
        let first_unlatched = unlatched.filter_map(|topic| topic.first).min();
        let first_overall = topics.iter().filter_map(|topic| topic.first).min();
        let first_time = first_unlatched.or(first_overall).unwrap_or(0);
        let last_time = topics.iter().filter_map(|topic| topic.last).max().unwrap_or(0);

        session.send(protocol::server_info(Some((first_time, last_time))))?;
        session.advertise(topics.iter().map(|topic| &topic.meta))?;
        let player = Self {
            reader,
            first_time,
            last_time,
            position: first_time,
            speed: 1.0,
            status: PlaybackStatus::Paused,
            scan: None,
        };
        player.report(None, session)?;
        Ok(player)
    }

    /// Sends the last samples before the position, so that the client can show the state there.
    fn send_current_samples(
        &self,
        topics: &[Arc<TopicMeta>],
        session: &FoxgloveSession,
    ) -> Result<(), SessionEnd> {
        let lookback = self.position.saturating_sub(LOOKBACK_NS)..self.position;
        session.deliver_latest(&self.reader, topics, lookback)?;
        Ok(())
    }

    /// Tells the client the state of the playback, in response to a request or unasked.
    fn report(
        &self,
        request: Option<&PlaybackControl>,
        session: &FoxgloveSession,
    ) -> Result<(), SessionEnd> {
        let time = self.position.min(self.last_time);
        session.send(protocol::playback_state(self.status, time, self.speed, request))?;
        session.send(protocol::current_time(time))
    }

    fn control(
        &mut self,
        control: &PlaybackControl,
        session: &FoxgloveSession,
    ) -> Result<(), SessionEnd> {
        if control.speed.is_finite() {
            self.speed = control.speed.clamp(MIN_SPEED, MAX_SPEED);
        }
        if let Some(time) = control.seek {
            self.position = time.max(self.first_time).min(self.last_time);
            self.scan = None;
        }
        self.status = if self.position > self.last_time {
            PlaybackStatus::Ended
        } else if control.plays {
            PlaybackStatus::Playing
        } else {
            PlaybackStatus::Paused
        };

        self.report(Some(control), session)?;
        if control.seek.is_some() {
            self.send_current_samples(&session.subscribed(), session)?;
        }
        Ok(())
    }

    fn advance(
        &mut self,
        real_time: Duration,
        session: &FoxgloveSession,
    ) -> Result<(), SessionEnd> {
        let end = self.position.saturating_add(real_time.mul_f32(self.speed).as_nanos() as i64);
        self.send_samples_before(end, session)?;
        self.position = end;

        if end <= self.last_time {
            return session.send(protocol::current_time(end));
        }
        self.status = PlaybackStatus::Ended;
        self.report(None, session)
    }

    fn send_samples_before(
        &mut self,
        end: i64,
        session: &FoxgloveSession,
    ) -> Result<(), SessionEnd> {
        let scan = match &mut self.scan {
            Some(scan) => scan,
            None => {
                let scan = PlaybackScan::open(&self.reader, session.subscribed(), self.position)?;
                self.scan.insert(scan)
            }
        };

        let order = self.reader.order();
        let is_due = |item: &<Merged as Iterator>::Item| match item {
            Ok((_, sample)) => order.time(&sample.info) < end,
            Err(_) => true,
        };
        while let Some(item) = scan.samples.next_if(is_due) {
            match item {
                Ok((topic, sample)) => {
                    session.deliver(&scan.topics[topic].name, order.time(&sample.info), &sample)?;
                }
                Err(error) => {
                    tracing::warn!(%error, "a part of the recording is not played");
                    session.warn("a damaged part of the recording is left out")?;
                }
            }
        }
        Ok(())
    }
}
