//! One live input of the detector: its samples in order, with every gap either filled or reported.
//!
//! A gap is a jump in a writer's sequence numbers. The samples after it are held back while the
//! missing ones are read from the recording. A gap that the recording cannot fill is delivered as a
//! loss.
//!
//! A table may also get rows that never were on the bus, as over HTTP. Its *tail* reads those from
//! the recording, whenever all samples from the bus have been delivered.

use std::collections::{HashMap, HashSet, VecDeque};

use tidewire_bus::{Participant, RawReader, now_ns};
use tidewire_idl::{Guid, KeyHash, Sample, TypeHandle};
use tidewire_qos::names::ros_topic;

use super::catch_up::{GapFiller, WriterGap};
use super::cursor::{InputItem, MissedSamples, WriterCursor};
use super::node_names::NodeNames;
use super::replays::ReplayFilter;
use super::table_tail::TableTail;
use crate::arrivals::{Delivery, InputState, Loss, Route};
use crate::versions::WriterVersions;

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

/// How far each writer has been read, by the bytes of its GUID.
pub(super) type Positions = Vec<([u8; 16], WriterCursor)>;

pub(super) struct Subscription<'a> {
    topic: String,
    reader: RawReader,
    versions: WriterVersions,
    replays: ReplayFilter,
    /// This is set if the detector has a recording.
    gap_filler: Option<GapFiller<'a>>,
    /// For a topic of lines with a recording, the series that have come over the bus.
    on_bus: Option<HashSet<KeyHash>>,
    /// The tail delivers the other series of that table.
    pub tail: Option<TableTail>,
    cursors: HashMap<Guid, WriterCursor>,
    /// A reused buffer for taking samples from the reader.
    batch: Vec<Sample>,
    /// The samples that were taken from the reader and are not delivered yet.
    held: VecDeque<Sample>,
    held_bytes: usize,
    /// The recording was already asked for the gaps before this many of the held samples.
    already_asked: usize,
    has_writers: bool,
    /// The last poll has processed all that had arrived.
    is_current: bool,
    /// The time of the last such poll.
    current_at: i64,
    /// The source time of the last delivered sample.
    last_time: i64,
    missed: MissedSamples,
}

fn memory_size(sample: &Sample) -> usize {
    size_of::<Sample>() + sample.payload.len()
}

impl<'a> Subscription<'a> {
    pub fn new(
        participant: &Participant,
        topic: &str,
        ty: &TypeHandle,
        reader: RawReader,
        gap_filler: Option<GapFiller<'a>>,
    ) -> Self {
        Self {
            topic: topic.to_owned(),
            reader,
            versions: WriterVersions::new(participant, topic, ty),
            replays: ReplayFilter::new(participant, topic),
            on_bus: gap_filler.as_ref().is_some_and(GapFiller::has_lines).then(HashSet::new),
            tail: None,
            gap_filler,
            cursors: HashMap::new(),
            batch: Vec::new(),
            held: VecDeque::new(),
            held_bytes: 0,
            already_asked: 0,
            has_writers: true,
            is_current: false,
            current_at: now_ns(),
            last_time: i64::MIN,
            missed: MissedSamples::default(),
        }
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Whether the recording may have rows of this topic that are not on the bus.
    pub fn can_have_tail(&self) -> bool {
        self.on_bus.is_some()
    }

    pub fn positions(&self) -> Positions {
        self.cursors.iter().map(|(writer, cursor)| (writer.0, *cursor)).collect()
    }

    /// Continues after a restart: first with what the recording has after these positions.
    pub fn resume(&mut self, positions: Positions) {
        self.cursors =
            positions.into_iter().map(|(writer, cursor)| (Guid(writer), cursor)).collect();
        let newest = self.cursors.values().map(|cursor| cursor.time).max();
        if let Some(gap_filler) = &mut self.gap_filler
            && let Some(newest) = newest
        {
            let now = now_ns();
            let gaps =
                self.cursors.iter().map(|(writer, cursor)| (*writer, WriterGap::new(*cursor, now)));
            let start = newest.min(now).saturating_sub(RESTART_OVERLAP_NS);
            gap_filler.begin(gaps.collect(), Some(start..now), now);
        }
    }

    /// Notes whether the topic has writers. Call this before the poll that [`Self::state`] follows.
    pub fn count_writers(&mut self) {
        self.has_writers = self.reader.matched_writers() > 0;
    }

    /// What the absence of samples meant at the last poll.
    pub fn state(&self) -> InputState {
        // The series of a tail have no writer that could leave.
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
        // While it is behind, the last delivered sample shows how far it has got. A source time in
        // the future is from another clock, and shows nothing.
        if !self.is_current && self.last_time <= now_ns() {
            return self.current_at.max(self.last_time);
        }
        self.current_at
    }

    /// Samples that were neither received nor read from the recording.
    pub fn lost(&self) -> u64 {
        // The reader also counts losses that no sample has followed yet.
        let unfilled = self.reader.lost().saturating_sub(self.missed.recovered);
        self.missed.lost.max(if self.is_current { unfilled } else { 0 })
    }

    /// Samples read from the recording.
    pub fn recovered(&self) -> u64 {
        self.missed.recovered
    }

    /// Delivers the next samples and losses, and returns the number of samples read. `polled` is a
    /// time before the call. With `node_names`, ROS 2 messages get the point of their node.
    pub fn poll(
        &mut self,
        polled: i64,
        node_names: Option<&mut NodeNames>,
        deliver: &mut dyn FnMut(InputItem<'_>),
    ) -> usize {
        let is_drained = self.take_from_reader();
        let now = now_ns();
        let is_direct = self.is_current && now.saturating_sub(self.current_at) <= MAX_PASS_NS;
        let route = if is_direct { Route::Direct } else { Route::Backlog };
        let delivery = Delivery { now, route };

        let mut read = self.read_recording(now, deliver);
        // More samples may leave than a turn takes in, so that the held ones become fewer.
        read += self.deliver_held(2 * MAX_SAMPLES_PER_TURN - read, delivery, node_names, deliver);

        self.is_current = is_drained && self.held.is_empty() && !self.is_catching_up();
        if self.is_current {
            self.current_at = polled;
            read += self.read_tail(delivery, deliver);
        }
        read
    }

    /// Moves a turn's worth of samples to the held ones. Returns whether the reader had no more.
    fn take_from_reader(&mut self) -> bool {
        if self.held_bytes >= MAX_HELD_BYTES {
            return false;
        }
        let taken = self.reader.take_into(&mut self.batch, MAX_SAMPLES_PER_TURN);

        self.held_bytes += self.batch.iter().map(memory_size).sum::<usize>();
        if let Some(on_bus) = &mut self.on_bus {
            on_bus.extend(self.batch.iter().map(|sample| sample.info.key));
        }
        self.held.extend(self.batch.drain(..));
        taken < MAX_SAMPLES_PER_TURN
    }

    /// Goes on filling gaps, and returns the number of samples read, which is at most a turn's
    /// worth.
    fn read_recording(&mut self, now: i64, deliver: &mut dyn FnMut(InputItem<'_>)) -> usize {
        let Self { gap_filler, cursors, missed, last_time, .. } = self;
        let Some(gap_filler) = gap_filler else { return 0 };
        let read = gap_filler.read(MAX_SAMPLES_PER_TURN, now, cursors, missed, &mut |item| {
            if let InputItem::Sample(sample, _) = &item {
                *last_time = sample.info.source_time;
            }
            deliver(item);
        });
        gap_filler.close_if_idle(now);
        read
    }

    /// Delivers up to `max` held samples, until one has to wait. Returns their number.
    fn deliver_held(
        &mut self,
        max: usize,
        delivery: Delivery,
        node_names: Option<&mut NodeNames>,
        deliver: &mut dyn FnMut(InputItem<'_>),
    ) -> usize {
        let mut node_names = if ros_topic(&self.topic).is_some() { node_names } else { None };
        let mut delivered = 0;
        while delivered < max && !self.is_catching_up() {
            if let Some(names) = &mut node_names
                && let Some(next) = self.held.front_mut()
                && !names.try_assign(&mut next.info)
            {
                break;
            }
            if self.held.front().is_some_and(|next| !self.versions.is_settled(next)) {
                break;
            }
            if !self.deliver_next(delivery, deliver) {
                break;
            }
            delivered += 1;
        }
        delivered
    }

    fn read_tail(&mut self, delivery: Delivery, deliver: &mut dyn FnMut(InputItem<'_>)) -> usize {
        let Some((tail, on_bus)) = self.tail.as_mut().zip(self.on_bus.as_ref()) else { return 0 };
        let batch = tail.read(MAX_SAMPLES_PER_TURN, on_bus);
        for sample in &batch.new_rows {
            self.advance_cursor(sample);
            deliver(InputItem::Sample(sample, delivery));
        }
        batch.rows_read
    }

    fn advance_cursor(&mut self, sample: &Sample) {
        self.cursors
            .entry(sample.info.writer)
            .or_insert(WriterCursor::UNKNOWN)
            .advance(&sample.info);
    }

    /// A reader with a time-based filter skips samples on purpose.
    fn skips_samples(&self) -> bool {
        self.reader.qos().time_based_filter != tidewire_qos::Duration::ZERO
    }

    fn is_catching_up(&self) -> bool {
        self.gap_filler.as_ref().is_some_and(GapFiller::is_reading)
    }

    /// Delivers the first held sample. Returns false if there is none, or it has to wait for the
    /// recording.
    fn deliver_next(&mut self, delivery: Delivery, deliver: &mut dyn FnMut(InputItem<'_>)) -> bool {
        let Some(Sample { info, .. }) = self.held.front() else { return false };
        let cursor = self.cursors.get(&info.writer).unwrap_or(&WriterCursor::UNKNOWN);
        let missing = match cursor.gap_before(info) {
            Some(_) if self.skips_samples() => None,
            missing => missing,
        };

        // The recording is asked once for a gap, and only if it is known where the gap begins.
        let should_ask = missing.is_some() && cursor.sequence != 0 && self.already_asked == 0;
        if should_ask && self.ask_recording(delivery.now) {
            return false;
        }

        let Some(mut sample) = self.held.pop_front() else { return false };
        self.held_bytes -= memory_size(&sample);
        self.already_asked = self.already_asked.saturating_sub(1);
        if self.replays.leaves_out(&sample.info.writer) {
            self.advance_cursor(&sample);
            return true;
        }

        self.versions.convert(&mut sample);
        if let Some(missing) = missing {
            self.missed.lost += missing;
            deliver(InputItem::Loss(Loss { next: &sample.info, now: delivery.now }));
        }

        if self.cursors.len() >= MAX_WRITERS {
            self.cursors.clear();
        }
        self.advance_cursor(&sample);
        self.last_time = sample.info.source_time;
        deliver(InputItem::Sample(&sample, delivery));
        true
    }

    /// Begins to read all gaps among the held samples from the recording. Returns whether that has
    /// begun.
    fn ask_recording(&mut self, now: i64) -> bool {
        let Some(gap_filler) = self.gap_filler.as_mut().filter(|filler| filler.is_available(now))
        else {
            return false;
        };

        // Copies of the cursors run ahead over the held samples. Each writer gets one gap, from its
        // last delivered sample to its last jump.
        let mut ahead = HashMap::new();
        let mut gaps = HashMap::new();
        for Sample { info, .. } in &self.held {
            // What a new writer wrote before it was matched is not the detector's concern.
            let Some(delivered) = self.cursors.get(&info.writer) else { continue };
            let cursor: &mut WriterCursor = ahead.entry(info.writer).or_insert(*delivered);
            if cursor.gap_before(info).is_some() && info.source_time >= delivered.time {
                gaps.insert(info.writer, WriterGap::new(*delivered, info.source_time));
            }
            cursor.advance(info);
        }

        if !gaps.is_empty() {
            self.already_asked = self.held.len();
            gap_filler.begin(gaps, None, now);
        }
        gap_filler.is_reading()
    }
}
