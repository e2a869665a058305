//! Playback mode: plays a recording at the speed and from the time that the client requests.

use std::iter::Peekable;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::{Merged, Store, StoreReader, TopicMeta};

use super::protocol::{self, Control, Status};
use super::session::{Change, End, Session, open};

/// The interval at which playback time advances.
const TICK: Duration = Duration::from_millis(20);

/// The longest step. A client that takes longer for the samples of one slows the playback.
const MAX_STEP: Duration = Duration::from_millis(100);

const SPEED_RANGE: (f32, f32) = (0.01, 100.0);

/// A client without playback control gets the recording this long after its first subscription.
const AUTOPLAY_DELAY: Duration = Duration::from_millis(500);

/// After a seek, each topic shows its last sample within this time.
const LOOKBACK_NS: i64 = 1_000_000_000;

struct Player {
    reader: StoreReader,
    first: i64,
    last: i64,
    /// The samples before this time are sent.
    next: i64,
    speed: f32,
    status: Status,
    /// From `next` on, with their topics.
    samples: Option<(Peekable<Merged>, Vec<Arc<TopicMeta>>)>,
}

pub(super) fn run(store: &Store, session: &mut Session) -> Result<(), End> {
    let mut player = Player::new(store, session)?;
    let (mut autoplay, mut is_controlled, mut stepped) = (None, false, Instant::now());
    loop {
        let timeout = if player.status == Status::Playing {
            TICK.saturating_sub(stepped.elapsed())
        } else {
            TICK
        };
        match session.receive(timeout)? {
            Some(Change::Subscriptions(new)) => {
                player.samples = None;
                session.deliver_latest(&player.reader, &new, player.before())?;
                autoplay.get_or_insert_with(Instant::now);
            }
            Some(Change::Control(control)) => {
                is_controlled = true;
                player.control(&control, session)?;
            }
            None => {}
        }
        if !is_controlled && autoplay.is_some_and(|since| since.elapsed() >= AUTOPLAY_DELAY) {
            (is_controlled, player.status) = (true, Status::Playing);
            player.report(None, session)?;
        }
        let elapsed = std::mem::replace(&mut stepped, Instant::now()).elapsed();
        if player.status == Status::Playing {
            player.advance(elapsed.min(MAX_STEP), session)?;
        }
    }
}

impl Player {
    fn new(store: &Store, session: &mut Session) -> Result<Self, End> {
        let mut reader = open(store)?;
        reader.set_order(reader.usual_order(|_| true));
        let mut topics = reader.topics();
        topics.retain(|topic| session.shows(&topic.meta));
        // Latched samples may be far older than the others.
        let first = |is_latched| {
            topics
                .iter()
                .filter(|it| it.meta.is_latched() == is_latched)
                .filter_map(|it| it.first)
                .min()
        };
        let first = first(false).or(first(true)).unwrap_or(0);
        let last = topics.iter().filter_map(|topic| topic.last).max().unwrap_or(0);
        session.send(protocol::server_info(Some((first, last))))?;
        session.advertise(topics.iter().map(|topic| &topic.meta))?;
        let player = Self {
            reader,
            first,
            last,
            next: first,
            speed: 1.0,
            status: Status::Paused,
            samples: None,
        };
        player.report(None, session).map(|()| player)
    }

    /// The time range whose last samples form the state at the current position.
    fn before(&self) -> (i64, i64) {
        (self.next.saturating_sub(LOOKBACK_NS), self.next)
    }

    fn report(&self, request: Option<&Control>, session: &Session) -> Result<(), End> {
        let time = self.next.min(self.last);
        session.send(protocol::state(self.status, time, self.speed, request))?;
        session.send(protocol::time(time))
    }

    fn control(&mut self, control: &Control, session: &Session) -> Result<(), End> {
        if control.speed.is_finite() {
            self.speed = control.speed.clamp(SPEED_RANGE.0, SPEED_RANGE.1);
        }
        if let Some(time) = control.seek {
            (self.next, self.samples) = (time.max(self.first).min(self.last), None);
        }
        self.status = match control.plays {
            _ if self.next > self.last => Status::Ended,
            true => Status::Playing,
            false => Status::Paused,
        };
        self.report(Some(control), session)?;
        match control.seek {
            Some(_) => {
                session.deliver_latest(&self.reader, &session.subscribed(), self.before()).map(drop)
            }
            None => Ok(()),
        }
    }

    fn advance(&mut self, by: Duration, session: &Session) -> Result<(), End> {
        let (samples, topics) = match &mut self.samples {
            Some(samples) => samples,
            none => {
                let topics = session.subscribed();
                let names: Vec<&str> = topics.iter().map(|meta| &*meta.name).collect();
                none.insert((
                    self.reader.merged_at(&names, None, Some(self.next), None)?.peekable(),
                    topics,
                ))
            }
        };
        let (order, until) = (
            self.reader.order(),
            self.next.saturating_add(by.mul_f32(self.speed).as_nanos() as i64),
        );
        while let Some(item) = samples.next_if(|it| {
            it.as_ref().ok().is_none_or(|(_, sample)| order.time(&sample.info) < until)
        }) {
            match item {
                Ok((topic, sample)) => {
                    session.deliver(&topics[topic].name, order.time(&sample.info), &sample)?
                }
                Err(error) => {
                    tracing::warn!(%error, "a part of the recording is not played");
                    session
                        .send(protocol::warning("a damaged part of the recording is left out"))?;
                }
            }
        }
        self.next = until;
        if until <= self.last {
            return session.send(protocol::time(until));
        }
        self.status = Status::Ended;
        self.report(None, session)
    }
}
