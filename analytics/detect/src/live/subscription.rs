//! One live input of the detector: its samples in order, with every gap either filled or reported.
//!
//! A gap is a jump in a writer's sequence numbers. The samples after it are held back while the
//! missing ones are read from the recording.

use std::collections::{HashMap, HashSet, VecDeque};

use tidewire_bus::{RawReader, now_ns};
use tidewire_idl::{Guid, KeyHash, Sample};
use tidewire_qos::names::ros_topic;

use super::catch_up::{Archive, Counts, Cursor, Item, Range};
use super::node_names::NodeNames;
use super::table_tail::TableTail;
use crate::arrivals::{Delivery, InputState, Loss, Route};

/// If more time passes between two polls, the detector was held up, ns.
pub(super) const MAX_PASS_NS: i64 = 250_000_000;

/// Samples of one input that are processed before the next input is served.
const MAX_SAMPLES_PER_TURN: usize = 1024;

/// Limits the samples that are held back. Further ones wait in the reader, which may drop them.
const MAX_HELD_BYTES: usize = 16 << 20;

/// Limits the remembered writers. Forgetting them costs each series one window.
const MAX_WRITERS: usize = 20_000;

/// After a restart, the recording is read from this long before the last delivered sample, since
/// the clocks of writers differ, ns.
const RESTART_OVERLAP_NS: i64 = 10_000_000_000;

/// How far each writer has been read.
pub(super) type Positions = Vec<([u8; 16], Cursor)>;

pub(super) struct Subscription<'a> {
    topic: String,
    reader: RawReader,
    archive: Option<Archive<'a>>,
    /// For a topic of lines with a recording, the series that have come over the bus.
    on_bus: Option<HashSet<KeyHash>>,
    /// It delivers the other series.
    pub tail: Option<TableTail>,
    cursors: HashMap<Guid, Cursor>,
    batch: Vec<Sample>,
    held: VecDeque<Sample>,
    held_bytes: usize,
    /// The recording was already asked for the gaps before this many of the held samples.
    asked: usize,
    has_writers: bool,
    /// The last poll has processed all that had arrived.
    is_current: bool,
    /// The time of the last such poll.
    current_at: i64,
    /// The source time of the last delivered sample.
    last_time: i64,
    counts: Counts,
}

fn size(sample: &Sample) -> usize {
    size_of::<Sample>() + sample.payload.len()
}

impl<'a> Subscription<'a> {
    pub fn new(topic: &str, reader: RawReader, archive: Option<Archive<'a>>) -> Self {
        Self {
            topic: topic.to_owned(),
            reader,
            on_bus: archive.as_ref().is_some_and(Archive::has_lines).then(HashSet::new),
            tail: None,
            archive,
            cursors: HashMap::new(),
            batch: Vec::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            asked: 0,
            has_writers: true,
            is_current: false,
            current_at: now_ns(),
            last_time: i64::MIN,
            counts: Counts::default(),
        }
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Whether the recording may have rows of it that are not on the bus.
    pub fn can_have_tail(&self) -> bool {
        self.on_bus.is_some()
    }

    pub fn positions(&self) -> Positions {
        self.cursors.iter().map(|(writer, cursor)| (writer.0, *cursor)).collect()
    }

    /// Continues after a restart: first with what the recording has after these positions.
    pub fn resume(&mut self, positions: Positions) {
        self.cursors = positions.into_iter().map(|(writer, it)| (Guid(writer), it)).collect();
        let newest = self.cursors.values().map(|cursor| cursor.time).max();
        if let (Some(archive), Some(newest)) = (&mut self.archive, newest) {
            let now = now_ns();
            let ranges = self.cursors.iter().map(|(writer, it)| (*writer, Range::new(*it, now)));
            let start = newest.min(now).saturating_sub(RESTART_OVERLAP_NS);
            archive.begin(ranges.collect(), Some((start, now)), now);
        }
    }

    pub fn count_writers(&mut self) {
        self.has_writers = self.reader.matched_writers() > 0;
    }

    /// As of the last poll.
    pub fn state(&self) -> InputState {
        if let Some(tail) = self.tail.as_ref().filter(|tail| tail.has_series()) {
            let is_current = self.is_current && tail.is_current(self.current_at);
            return if is_current { InputState::Live } else { InputState::Behind };
        }
        match (self.is_current, self.has_writers) {
            (false, _) => InputState::Behind,
            (true, false) => InputState::Gone,
            (true, true) => InputState::Live,
        }
    }

    /// All that arrived before this time on the host's clock has been processed.
    pub fn processed_until(&self) -> i64 {
        // A source time from another clock says nothing about that.
        let is_plausible = !self.is_current && self.last_time <= now_ns();
        self.current_at.max(if is_plausible { self.last_time } else { i64::MIN })
    }

    /// Samples that were neither received nor read from the recording.
    pub fn lost(&self) -> u64 {
        // The reader also counts losses that no sample has followed yet.
        let unfilled = self.reader.lost().saturating_sub(self.counts.recovered);
        self.counts.lost.max(if self.is_current { unfilled } else { 0 })
    }

    /// Samples read from the recording.
    pub fn recovered(&self) -> u64 {
        self.counts.recovered
    }

    /// Delivers the next samples and losses, and returns the number of samples read. `polled` is a
    /// time before the call. With `node_names`, ROS 2 messages get the point of their node.
    pub fn poll(
        &mut self,
        polled: i64,
        node_names: Option<&mut NodeNames>,
        deliver: &mut dyn FnMut(Item<'_>),
    ) -> usize {
        let mut node_names = if ros_topic(&self.topic).is_some() { node_names } else { None };
        let max = MAX_SAMPLES_PER_TURN;
        let is_drained =
            self.held_bytes < MAX_HELD_BYTES && self.reader.take_into(&mut self.batch, max) < max;
        self.held_bytes += self.batch.iter().map(size).sum::<usize>();
        if let Some(on_bus) = &mut self.on_bus {
            on_bus.extend(self.batch.iter().map(|sample| sample.info.key));
        }
        self.held.extend(self.batch.drain(..));
        let now = now_ns();
        let is_direct = self.is_current && now.saturating_sub(self.current_at) <= MAX_PASS_NS;
        let delivery =
            Delivery { now, route: if is_direct { Route::Direct } else { Route::Backlog } };

        let mut read = 0;
        if let Some(archive) = &mut self.archive {
            let last_time = &mut self.last_time;
            read = archive.read(max, now, &mut self.cursors, &mut self.counts, &mut |item| {
                if let Item::Sample(sample, _) = &item {
                    *last_time = sample.info.source_time;
                }
                deliver(item);
            });
            archive.close_if_idle(now);
        }
        // More than a turn's worth, so that the held samples become fewer.
        while read < 2 * max && !self.is_catching_up() {
            if let (Some(names), Some(next)) = (&mut node_names, self.held.front_mut())
                && !names.assign(&mut next.info)
            {
                break;
            }
            if !self.deliver_next(delivery, deliver) {
                break;
            }
            read += 1;
        }
        self.is_current = is_drained && self.held.is_empty() && !self.is_catching_up();
        if self.is_current {
            self.current_at = polled;
            read += self.read_tail(delivery, deliver);
        }
        read
    }

    fn read_tail(&mut self, delivery: Delivery, deliver: &mut dyn FnMut(Item<'_>)) -> usize {
        let Some((tail, on_bus)) = self.tail.as_mut().zip(self.on_bus.as_ref()) else { return 0 };
        let (read, new) = tail.read(MAX_SAMPLES_PER_TURN, on_bus);
        for sample in &new {
            self.cursors.entry(sample.info.writer).or_insert(Cursor::UNKNOWN).advance(&sample.info);
            deliver(Item::Sample(sample, delivery));
        }
        read
    }

    fn is_catching_up(&self) -> bool {
        self.archive.as_ref().is_some_and(Archive::is_reading)
    }

    /// Returns false if no sample is held, or the first one has to wait for the recording.
    fn deliver_next(&mut self, delivery: Delivery, deliver: &mut dyn FnMut(Item<'_>)) -> bool {
        let Some(Sample { info, .. }) = self.held.front() else { return false };
        let cursor = self.cursors.get(&info.writer).unwrap_or(&Cursor::UNKNOWN);
        // A time-based filter skips samples on purpose.
        let is_filtered = || self.reader.qos().time_based_filter != tidewire_qos::Duration::ZERO;
        let missing = cursor.missing(info).filter(|_| !is_filtered());
        if missing.is_some()
            && cursor.sequence != 0
            && self.asked == 0
            && self.ask_recording(delivery.now)
        {
            return false;
        }
        let Some(sample) = self.held.pop_front() else { return false };
        self.held_bytes -= size(&sample);
        self.asked = self.asked.saturating_sub(1);
        if let Some(missing) = missing {
            self.counts.lost += missing;
            deliver(Item::Loss(Loss { next: &sample.info, now: delivery.now }));
        }
        if self.cursors.len() >= MAX_WRITERS {
            self.cursors.clear();
        }
        self.cursors.entry(sample.info.writer).or_insert(Cursor::UNKNOWN).advance(&sample.info);
        self.last_time = sample.info.source_time;
        deliver(Item::Sample(&sample, delivery));
        true
    }

    /// Begins to read all gaps among the held samples from the recording, if that is possible.
    fn ask_recording(&mut self, now: i64) -> bool {
        let Some(archive) = self.archive.as_mut().filter(|it| it.is_available(now)) else {
            return false;
        };
        let (mut ranges, mut ahead) = (HashMap::new(), HashMap::new());
        for Sample { info, .. } in &self.held {
            // What a new writer wrote before it was matched is not the detector's concern.
            let Some(delivered) = self.cursors.get(&info.writer) else { continue };
            let cursor: &mut Cursor = ahead.entry(info.writer).or_insert(*delivered);
            if cursor.missing(info).is_some() && info.source_time >= delivered.time {
                ranges.insert(info.writer, Range::new(*delivered, info.source_time));
            }
            cursor.advance(info);
        }
        if !ranges.is_empty() {
            self.asked = self.held.len();
            archive.begin(ranges, None, now);
        }
        archive.is_reading()
    }
}
