//! Scores a run's anomalies against the injected faults (the ground truth).
//!
//! An anomaly is a hit when it has the fault's point and topic and its time range overlaps the
//! fault's (plus a grace period at the end). It must not begin long before the fault, so that an
//! endless alarm finds one fault and no more. An anomaly on another topic of a faulty point counts
//! neither way: a worn bearing may well show in the motor's current. There is no point adjustment,
//! with which even random scores get high marks.
//!
//! ```
//! use tidewire_detect::score::{Seen, match_events};
//! use tidewire_types::event::{Anomaly, FaultTruth};
//!
//! let fault = FaultTruth {
//!     point: "pump1".into(),
//!     topic: "vibration".into(),
//!     kind: "bearing".into(),
//!     id: 1,
//!     start_ns: 10_000_000_000,
//!     end_ns: 15_000_000_000,
//!     ..Default::default()
//! };
//! let hit = Anomaly {
//!     point: "pump1".into(),
//!     topic: "vibration".into(),
//!     start_ns: 10_100_000_000,
//!     end_ns: 15_200_000_000,
//!     ..Default::default()
//! };
//! let alone = Anomaly { start_ns: 40_000_000_000, end_ns: 41_000_000_000, ..hit.clone() };
//! let seen = [
//!     Seen { anomaly: hit, noticed: 10_350_000_000 },
//!     Seen { anomaly: alone, noticed: 40_000_000_000 },
//! ];
//! let scorecard = match_events(&[fault], &seen, Default::default());
//! assert_eq!((scorecard.injected, scorecard.found, scorecard.false_alarms), (1, 1, 1));
//! assert_eq!(scorecard.missed, 0);
//! assert_eq!(scorecard.delay_ms_p50, Some(350.0));
//! ```

use std::collections::BTreeMap;

use serde::Serialize;
use tidewire_types::event::{Anomaly, FaultTruth};

/// An anomaly sample and when it was published.
#[derive(Clone, Debug, PartialEq)]
pub struct Seen {
    pub anomaly: Anomaly,
    /// When the detector published the sample, in ns.
    pub noticed: i64,
}

/// Tolerances for matching anomalies with faults, ns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// An anomaly may begin this long after a fault's end.
    pub grace: i64,
    /// An anomaly may begin this long before a fault: windows reach back.
    pub lead: i64,
}

impl Default for Tolerance {
    fn default() -> Self {
        Self { grace: 2_000_000_000, lead: 1_000_000_000 }
    }
}

/// Hits, misses and false alarms of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Scorecard {
    /// Injected faults.
    pub injected: usize,
    /// Faults with a matching anomaly.
    pub found: usize,
    /// Faults without one.
    pub missed: usize,
    /// Anomalies without a fault.
    #[serde(rename = "false")]
    pub false_alarms: usize,
    /// Anomalies on a faulty point but another topic: neither right nor wrong.
    pub aside: usize,
    /// Median time from a found fault's start to its first anomaly's publication, ms.
    pub delay_ms_p50: Option<f64>,
    /// The outcome for each fault.
    pub faults: Vec<FaultOutcome>,
    /// The anomalies without a fault.
    pub unexplained: Vec<String>,
}

/// Whether and how soon one injected fault was found.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultOutcome {
    pub point: String,
    pub topic: String,
    pub kind: String,
    /// The fault's number at that point.
    pub id: u32,
    /// Time to the first anomaly, ms; `None` when it was missed.
    pub delay_ms: Option<f64>,
}

/// All samples of one anomaly, with their latest end and their earliest publication.
struct ReportedEvent {
    point: String,
    topic: String,
    start: i64,
    end: i64,
    noticed: i64,
}

/// All announcements of one fault. `end` is `i64::MAX` if none has an end.
struct InjectedFault<'a> {
    truth: &'a FaultTruth,
    end: i64,
}

impl InjectedFault<'_> {
    /// Whether an anomaly has the fault's point and fits its time, whatever its topic.
    fn overlaps(&self, event: &ReportedEvent, tolerance: Tolerance) -> bool {
        self.truth.point == event.point
            && event.start <= self.end.saturating_add(tolerance.grace)
            && event.end >= self.truth.start_ns
            && event.start >= self.truth.start_ns.saturating_sub(tolerance.lead)
    }

    fn outcome(&self, events: &[ReportedEvent], tolerance: Tolerance) -> FaultOutcome {
        let truth = self.truth;
        let hits = events
            .iter()
            .filter(|event| event.topic == truth.topic && self.overlaps(event, tolerance));
        let first_noticed = hits.map(|event| event.noticed).min();
        let delay_ns = first_noticed.map(|time| time.saturating_sub(truth.start_ns).max(0));
        FaultOutcome {
            point: truth.point.clone(),
            topic: truth.topic.clone(),
            kind: truth.kind.clone(),
            id: truth.id,
            delay_ms: delay_ns.map(|delay| delay as f64 / 1e6),
        }
    }
}

/// Matches anomalies with faults. Several samples of one event (same point, topic and start) count
/// once, and so do several announcements of one fault (same point, topic, kind and id). A fault
/// without an end lasts for ever.
pub fn match_events(truths: &[FaultTruth], seen: &[Seen], tolerance: Tolerance) -> Scorecard {
    let faults = merge_announcements(truths);
    let events = merge_samples(seen);

    let outcomes: Vec<_> = faults.iter().map(|fault| fault.outcome(&events, tolerance)).collect();
    let mut delays: Vec<f64> = outcomes.iter().filter_map(|outcome| outcome.delay_ms).collect();
    delays.sort_unstable_by(f64::total_cmp);
    let mut scorecard = Scorecard {
        injected: faults.len(),
        found: delays.len(),
        missed: faults.len() - delays.len(),
        delay_ms_p50: delays.get(delays.len() / 2).copied(),
        faults: outcomes,
        ..Scorecard::default()
    };

    for event in &events {
        let overlapping: Vec<&InjectedFault<'_>> =
            faults.iter().filter(|fault| fault.overlaps(event, tolerance)).collect();
        if overlapping.is_empty() {
            scorecard.false_alarms += 1;
            let seconds = event.end.saturating_sub(event.start) as f64 / 1e9;
            let place = format!("{}@{}", event.topic, event.point);
            scorecard.unexplained.push(format!("{place} at {} ns for {seconds:.3} s", event.start));
        } else if overlapping.iter().all(|fault| fault.truth.topic != event.topic) {
            scorecard.aside += 1;
        }
    }
    scorecard
}

fn merge_announcements(truths: &[FaultTruth]) -> Vec<InjectedFault<'_>> {
    let mut merged: BTreeMap<(&str, &str, &str, u32), InjectedFault<'_>> = BTreeMap::new();
    for truth in truths {
        let key = (truth.point.as_str(), truth.topic.as_str(), truth.kind.as_str(), truth.id);
        let end = if truth.end_ns > 0 { truth.end_ns } else { i64::MAX };
        let fault = merged.entry(key).or_insert(InjectedFault { truth, end });
        fault.end = fault.end.min(end);
    }
    merged.into_values().collect()
}

fn merge_samples(seen: &[Seen]) -> Vec<ReportedEvent> {
    let mut merged: BTreeMap<(&str, &str, i64), ReportedEvent> = BTreeMap::new();
    for Seen { anomaly, noticed } in seen {
        let key = (anomaly.point.as_str(), anomaly.topic.as_str(), anomaly.start_ns);
        let event = merged.entry(key).or_insert_with(|| ReportedEvent {
            point: anomaly.point.clone(),
            topic: anomaly.topic.clone(),
            start: anomaly.start_ns,
            end: anomaly.end_ns,
            noticed: *noticed,
        });
        event.end = event.end.max(anomaly.end_ns);
        event.noticed = event.noticed.min(*noticed);
    }
    merged.into_values().collect()
}

#[doc(hidden)]
#[deprecated(note = "use `Scorecard`")]
pub type Books = Scorecard;

#[doc(hidden)]
#[deprecated(note = "use `FaultOutcome`")]
pub type FaultFate = FaultOutcome;

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000_000;

    fn fault(id: u32, topic: &str, start: i64, end: i64) -> FaultTruth {
        FaultTruth {
            point: "pump1".into(),
            topic: topic.into(),
            kind: "drift".into(),
            id,
            start_ns: start * S,
            end_ns: end * S,
            detail: String::new(),
        }
    }

    fn seen(topic: &str, start: i64, end: i64) -> Seen {
        let anomaly = Anomaly {
            point: "pump1".into(),
            topic: topic.into(),
            start_ns: start * S,
            end_ns: end * S,
            ..Anomaly::default()
        };
        Seen { anomaly, noticed: start * S + S / 2 }
    }

    #[test]
    fn announcements_and_phases_count_once() {
        let truths = [fault(1, "temperature", 10, 0), fault(1, "temperature", 10, 22)];
        let events = [seen("temperature", 12, 13), seen("temperature", 12, 23)];
        let scorecard = match_events(&truths, &events, Tolerance::default());
        assert_eq!((scorecard.injected, scorecard.found, scorecard.false_alarms), (1, 1, 0));
        assert_eq!(scorecard.delay_ms_p50, Some(2_500.0));
    }

    #[test]
    fn an_endless_alarm_is_no_detector() {
        let truths = [fault(1, "temperature", 10, 12), fault(2, "temperature", 50, 60)];
        let always = [seen("temperature", 1, 100)];
        let scorecard = match_events(&truths, &always, Tolerance::default());
        assert_eq!((scorecard.found, scorecard.missed, scorecard.false_alarms), (0, 2, 1));
    }

    #[test]
    fn another_topic_of_a_faulty_point_counts_neither_way() {
        let truths = [fault(1, "vibration", 10, 20)];
        let scorecard = match_events(&truths, &[seen("current", 11, 19)], Tolerance::default());
        assert_eq!(
            (scorecard.found, scorecard.missed, scorecard.false_alarms, scorecard.aside),
            (0, 1, 0, 1)
        );
        let late = match_events(&truths, &[seen("current", 23, 24)], Tolerance::default());
        assert_eq!((late.false_alarms, late.aside), (1, 0));
    }

    #[test]
    fn samples_may_say_any_time() {
        let endless =
            Anomaly { start_ns: i64::MIN, end_ns: i64::MAX, ..seen("vibration", 0, 0).anomaly };
        let elsewhere = Anomaly { point: "pump2".into(), ..endless.clone() };
        let events = [endless, elsewhere].map(|anomaly| Seen { anomaly, noticed: i64::MAX });
        let always = FaultTruth { start_ns: i64::MIN, ..fault(1, "vibration", 0, 0) };
        let scorecard = match_events(&[always], &events, Tolerance::default());
        assert_eq!((scorecard.found, scorecard.false_alarms), (1, 1), "{scorecard:?}");
        assert_eq!(scorecard.delay_ms_p50, Some(i64::MAX as f64 / 1e6));
    }

    #[test]
    fn a_fault_that_goes_on_is_still_found() {
        let scorecard = match_events(
            &[fault(1, "vibration", 10, 0)],
            &[seen("vibration", 500, 501)],
            Tolerance::default(),
        );
        assert_eq!((scorecard.found, scorecard.missed), (1, 0));
    }
}
