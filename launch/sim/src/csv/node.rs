//! Publishes the rows of a CSV file on the bus, at the pace of their times.
//!
//! Each row becomes one sample. Each of its *labels*, the cells of columns such as `anomaly`,
//! becomes a `Reading` on a second topic, with the same source time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawWriter, now_ns};
use tidewire_csv::Row;
use tidewire_idl::{Encoding, KeyReader, TypeRegistry, encode};
use tidewire_qos::Qos;
use tidewire_types::sensor::Reading;

use super::feed::CsvFeed;
use super::{Options, Stamp};
use crate::error::SimError;
use crate::pace::MAX_SLEEP;
use crate::source::{ACKNOWLEDGMENT_TIMEOUT, Count, Out, Stats, Wiring, wait_for_followers};

/// Publishes the file's rows on its topic, and their labels on `<topic>_label`, until the end of
/// the file (returns) or until `stop` is set.
pub fn run(
    participant: &Participant,
    options: &Options,
    registry: &TypeRegistry,
    wiring: &Wiring,
    stop: &AtomicBool,
    stats: &Stats,
) -> Result<(), SimError> {
    if !(options.speed >= 0.0 && options.speed.is_finite()) {
        let remedy = "give a playback speed factor, or 0 for maximum speed".to_owned();
        return Err(SimError::Option { option: "speed", value: options.speed.to_string(), remedy });
    }
    let feed = CsvFeed::open(options, registry)?;
    for guess in feed.table().guesses() {
        tracing::warn!("{}: {guess}", options.file.display());
    }

    let publisher = RowPublisher::new(participant, options, &feed, wiring, stats)?;
    publisher.wait_for_readers(participant, wiring, stop)?;
    stats.set_ready();

    publisher.play(stop)?;
    publisher.finish();
    Ok(())
}

struct RowPublisher<'a> {
    options: &'a Options,
    feed: &'a CsvFeed,
    keys: Option<KeyReader>,
    label_writer: Option<Out<Reading>>,
    row_count: Arc<Count>,
    row_writer: RawWriter,
}

impl<'a> RowPublisher<'a> {
    fn new(
        participant: &Participant,
        options: &'a Options,
        feed: &'a CsvFeed,
        wiring: &Wiring,
        stats: &Stats,
    ) -> Result<Self, SimError> {
        let (row_writer, row_count) =
            wiring.raw_writer_of(participant, &options.topic, &feed.desc, stats)?;
        let label_writer = if feed.has_labels() {
            let topic = format!("{}_label", options.topic);
            Some(wiring.writer(participant, &topic, Qos::reliable(), stats)?)
        } else {
            None
        };
        let keys = KeyReader::new(&feed.desc);
        Ok(Self { options, feed, keys, label_writer, row_count, row_writer })
    }

    fn wait_for_readers(
        &self,
        participant: &Participant,
        wiring: &Wiring,
        stop: &AtomicBool,
    ) -> Result<(), SimError> {
        let writer = &self.row_writer;
        let matched = || writer.matched_readers();
        wiring.wait_for_readers(participant, writer.topic(), writer.qos(), matched, stop)?;
        wait_for_followers(|| writer.is_followed(), stop);

        if let Some(label_writer) = &self.label_writer {
            label_writer.wait(wiring, participant, stop)?;
        }
        Ok(())
    }

    /// Plays the file once, or again and again if the options say so, unless `stop` is set.
    fn play(&self, stop: &AtomicBool) -> Result<(), SimError> {
        loop {
            let start = Instant::now();
            for row in self.feed.rows()? {
                let row = row?;
                let since_first_ns = row.time_ns.saturating_sub(self.feed.first_ns());
                if !sleep_until(start, since_first_ns, self.options.speed, stop) {
                    return Ok(());
                }
                self.publish(&row)?;
            }
            if !self.options.repeat {
                return Ok(());
            }
        }
    }

    fn publish(&self, row: &Row) -> Result<(), SimError> {
        let desc = &self.feed.desc;
        let encode_error = |source| SimError::Encode { type_name: desc.name.clone(), source };
        let payload =
            encode(desc, &self.feed.value(row), Encoding::default()).map_err(encode_error)?;
        let key_hash = match &self.keys {
            Some(keys) => Some(keys.key_hash(&payload).map_err(encode_error)?),
            None => None,
        };

        let time_ns = if self.options.stamp == Stamp::File { row.time_ns } else { now_ns() };
        let outcome = self.row_writer.write(&payload, time_ns, key_hash);
        self.row_count.note(&self.options.topic, outcome);

        if let Some(label_writer) = &self.label_writer {
            for (name, value) in self.feed.labels(row) {
                let point = self.options.point.clone();
                label_writer.write_at(&Reading { point, channel: name.to_owned(), value }, time_ns);
            }
        }
        Ok(())
    }

    /// Waits briefly for acknowledgments, since a closed writer cannot retransmit.
    fn finish(&self) {
        self.row_count.add_unread(self.row_writer.unread());
        if !self.row_writer.wait_for_acknowledgments(ACKNOWLEDGMENT_TIMEOUT) {
            tracing::warn!(
                topic = self.options.topic,
                "not every reader has acknowledged the last samples"
            );
        }
        if let Some(label_writer) = &self.label_writer {
            label_writer.finish();
        }
    }
}

/// Sleeps until a row is due, which at speed 0 is at once. Returns `false` if `stop` is set.
fn sleep_until(start: Instant, since_first_ns: i64, speed: f64, stop: &AtomicBool) -> bool {
    let due = if speed > 0.0 {
        let seconds = since_first_ns.max(0) as f64 * 1e-9 / speed;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    } else {
        Duration::ZERO
    };
    loop {
        if stop.load(Ordering::Relaxed) {
            return false;
        }
        let time_left = due.saturating_sub(start.elapsed());
        if time_left.is_zero() {
            return true;
        }
        std::thread::sleep(time_left.min(MAX_SLEEP));
    }
}
