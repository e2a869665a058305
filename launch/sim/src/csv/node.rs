use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, now_ns};
use tidewire_idl::{Encoding, KeyReader, TypeRegistry, encode};
use tidewire_qos::Qos;
use tidewire_types::sensor::Reading;

use super::feed::Feed;
use super::{Options, Stamp};
use crate::error::SimError;
use crate::source::{Stats, Wiring, wait_for_followers};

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
    let feed = Feed::open(options, registry)?;
    for guess in feed.table().guesses() {
        tracing::warn!("{}: {guess}", options.file.display());
    }
    let desc = &feed.desc;
    let (rows, count) = wiring.raw_writer_of(participant, &options.topic, desc, stats)?;
    let labels = if !feed.has_labels() {
        None
    } else {
        let topic = format!("{}_label", options.topic);
        Some(wiring.writer::<Reading>(participant, &topic, Qos::reliable(), stats)?)
    };
    wiring.wait_for_readers(
        participant,
        rows.topic(),
        rows.qos(),
        || rows.matched_readers(),
        stop,
    )?;
    wait_for_followers(|| rows.is_followed(), stop);
    if let Some(labels) = &labels {
        labels.wait(wiring, participant, stop)?;
    }
    stats.set_ready();

    let keys = KeyReader::new(desc);
    let end = || {
        count.add_unread(rows.unread());
        let acknowledged = rows.wait_for_acknowledgments(Duration::from_secs(1));
        if !acknowledged {
            tracing::warn!(
                topic = options.topic,
                "not every reader has acknowledged the last samples"
            );
        }
        if let Some(labels) = &labels {
            labels.finish();
        }
        Ok(())
    };
    let encode_error = |source| SimError::Encode { type_name: desc.name.clone(), source };
    loop {
        let begun = Instant::now();
        for row in feed.rows()? {
            let row = row?;
            if !sleep_until(begun, row.time_ns.saturating_sub(feed.first_ns()), options.speed, stop)
            {
                return end();
            }
            let payload =
                encode(desc, &feed.value(&row), Encoding::default()).map_err(encode_error)?;
            let key =
                keys.as_ref().map(|k| k.key_hash(&payload)).transpose().map_err(encode_error)?;
            let time = if options.stamp == Stamp::File { row.time_ns } else { now_ns() };
            count.note(&options.topic, rows.write(&payload, time, key));
            if let Some(labels) = &labels {
                for (channel, value) in feed.labels(&row) {
                    let (point, channel) = (options.point.clone(), channel.to_owned());
                    let reading = Reading { point, channel, value };
                    labels.write_at(&reading, time);
                }
            }
        }
        if !options.repeat {
            return end();
        }
    }
}

/// Sleeps until a row's time has come; `false` once `stop` is set.
fn sleep_until(begun: Instant, since_first_ns: i64, speed: f64, stop: &AtomicBool) -> bool {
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
        let left = due.saturating_sub(begun.elapsed());
        if left.is_zero() {
            return true;
        }
        std::thread::sleep(left.min(Duration::from_millis(50)));
    }
}
