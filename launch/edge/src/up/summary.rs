//! The summary of a run: whether the sample counts match, and which injected faults were detected.
//!
//! For each topic at each site four counts must agree: samples handed to the bus by the writers of
//! that site (a bridge's re-publishing included), samples its recorder received, samples it
//! acknowledged on disk, and rows a SQL count finds in the recording.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidewire_qos::names::ros_topic;

/// What `tidewire up --json` prints last.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Summary {
    /// One entry per site and topic.
    pub topics: Vec<TopicCounts>,
    /// How the detectors did.
    pub anomalies: Score,
    /// Size of the recordings over the samples in them.
    pub bytes_per_sample: f64,
    /// Samples recorded per second of the run, all sites together.
    pub samples_per_s: f64,
}

impl Summary {
    /// Whether this run has added nothing to its recordings. They may hold the samples of earlier
    /// runs.
    pub fn is_empty(&self) -> bool {
        self.topics
            .iter()
            .all(|counts| counts.written == 0 && counts.received == 0 && !counts.has_uploads)
    }
}

/// One topic at one site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TopicCounts {
    /// The name of the site in the launch file.
    pub site: String,
    pub topic: String,
    /// The samples that all writers of the site have handed to the bus.
    pub written: u64,
    /// The samples that the site's recorder has taken from the bus.
    pub received: u64,
    /// The samples that the recorder has acknowledged as on disk.
    pub recorded: u64,
    /// The rows that `SELECT count(*)` finds.
    pub queried: u64,
    /// The topic is stored as a table, where lines that share time and tags become one row.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub table: bool,
    /// A recorder has rules, which may have rejected some rows.
    #[serde(skip)]
    pub ruled: bool,
    /// It was recorded in snapshot mode, so only the samples of snapshots are on disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub snapshots: bool,
    /// The recording is older than the run, so `queried` includes earlier samples.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub continued: bool,
    /// `queried` includes samples that other sites have uploaded, which were never on the bus.
    #[serde(skip)]
    pub has_uploads: bool,
    /// The samples that a bridge has handed over to the recording but not written onto the bus,
    /// since they had expired or arrived while it stopped. `queried` may include them.
    #[serde(skip_serializing_if = "crate::base::control::is_zero")]
    pub unpublished: u64,
}

impl TopicCounts {
    /// Whether all four counts match. A topic that only programs outside the launch file write has
    /// no count of written samples.
    pub fn counts_match(&self) -> bool {
        // ROS 2 nodes may write the same topic as a bridge or a detector does, such as
        // /diagnostics.
        let has_other_writers = self.written == 0 || ros_topic(&self.topic).is_some();
        let is_received =
            self.written == self.received || (has_other_writers && self.written < self.received);
        let is_recorded =
            self.received == self.recorded || (self.snapshots && self.recorded < self.received);
        is_received && is_recorded && self.is_found()
    }

    /// Whether a query finds what was recorded.
    pub fn is_found(&self) -> bool {
        let least = if self.ruled {
            0
        } else if self.table {
            // All lines may have merged into one row.
            self.recorded.min(1)
        } else {
            self.recorded
        };
        let may_have_more = self.continued || self.has_uploads;
        let most = self.recorded + self.unpublished;
        self.queried >= least && (self.queried <= most || may_have_more)
    }
}

/// How the announced anomalies compare with the injected faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Score {
    /// The faults that the simulators have injected.
    pub injected: usize,
    /// The faults for which an anomaly of the same point and topic was announced.
    pub found: usize,
    /// The faults without such an anomaly.
    pub missed: usize,
    /// Anomalies at a time when nothing was wrong at their point.
    #[serde(rename = "false")]
    pub false_alarms: usize,
    /// The median time from the start of a found fault to the announcement of its first anomaly.
    pub delay_ms_p50: Option<f64>,
}

/// A fault that a simulator has injected at a collection point. Times are in ns since the Unix
/// epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    pub point: String,
    /// The topic on which the fault shows.
    pub topic: String,
    /// What broke.
    pub kind: String,
    pub id: u64,
    pub start_ns: i64,
    /// This is 0 in the announcement of the fault's start.
    pub end_ns: i64,
}

/// An anomaly that a detector has announced. Times are in ns since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Anomaly {
    pub point: String,
    /// The topic on which the anomaly was seen.
    pub topic: String,
    pub start_ns: i64,
    pub end_ns: i64,
    /// When it was announced.
    pub said_ns: i64,
}

/// How long after a fault its anomaly may still begin: the last window that holds part of it.
const GRACE_NS: i64 = 2_000_000_000;

/// Compares anomalies with faults. Both may hold repeats: a fault is announced at its start and its
/// end, an anomaly is bridged to other sites and updated while it lasts.
pub fn score(faults: &[Fault], anomalies: &[Anomaly]) -> Score {
    let faults = merge_announcements(faults);
    let delays: Vec<f64> =
        faults.iter().filter_map(|fault| detection_delay_ms(fault, anomalies)).collect();

    // An anomaly on any topic of a faulty point may be a side effect, and is not a false alarm.
    let false_alarms: BTreeSet<_> = anomalies
        .iter()
        .filter(|anomaly| !faults.iter().any(|fault| coincide(anomaly, fault)))
        .map(|anomaly| (&anomaly.point, &anomaly.topic, anomaly.start_ns))
        .collect();

    Score {
        injected: faults.len(),
        found: delays.len(),
        missed: faults.len() - delays.len(),
        false_alarms: false_alarms.len(),
        delay_ms_p50: median(delays),
    }
}

/// Returns each fault once. One whose end was never announced lasts for ever.
fn merge_announcements(announcements: &[Fault]) -> Vec<Fault> {
    let mut faults = BTreeMap::new();
    for announced in announcements {
        let identity = (&announced.point, &announced.topic, &announced.kind, announced.id);
        let fault = faults.entry(identity).or_insert_with(|| announced.clone());
        fault.start_ns = fault.start_ns.min(announced.start_ns);
        fault.end_ns = fault.end_ns.max(announced.end_ns);
    }
    for fault in faults.values_mut() {
        if fault.end_ns == 0 {
            fault.end_ns = i64::MAX;
        }
    }
    faults.into_values().collect()
}

/// Whether an anomaly is at the point and the time of a fault, on any topic.
fn coincide(anomaly: &Anomaly, fault: &Fault) -> bool {
    anomaly.point == fault.point
        && anomaly.end_ns >= fault.start_ns
        && anomaly.start_ns <= fault.end_ns.saturating_add(GRACE_NS)
}

/// Returns `None` if the fault was missed.
fn detection_delay_ms(fault: &Fault, anomalies: &[Anomaly]) -> Option<f64> {
    let detections =
        anomalies.iter().filter(|anomaly| anomaly.topic == fault.topic && coincide(anomaly, fault));
    let first_ns = detections.map(|anomaly| anomaly.said_ns).min()?;
    Some(first_ns.saturating_sub(fault.start_ns).max(0) as f64 / 1e6)
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.len() {
        0 => None,
        n if n % 2 == 1 => Some(values[middle]),
        _ => Some((values[middle - 1] + values[middle]) / 2.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_ros_topic_may_have_more_samples_than_the_nodes_wrote() {
        let counts = |topic: &str, received| TopicCounts {
            topic: topic.into(),
            written: 2,
            received,
            recorded: received,
            queried: received,
            ..TopicCounts::default()
        };
        assert!(counts("rt/diagnostics", 3).counts_match());
        assert!(!counts("rt/diagnostics", 1).counts_match());
        assert!(!counts("anomaly", 3).counts_match());
    }

    #[test]
    fn a_query_may_find_uploaded_samples_that_the_recorder_never_received() {
        let counts = TopicCounts { queried: 5, ..TopicCounts::default() };
        assert!(!counts.counts_match());
        assert!(TopicCounts { has_uploads: true, ..counts }.counts_match());
    }

    #[test]
    fn a_query_may_find_no_more_than_a_bridge_has_handed_over() {
        let counts = TopicCounts { queried: 2, unpublished: 2, ..TopicCounts::default() };
        assert!(counts.counts_match());
        assert!(!TopicCounts { queried: 3, ..counts }.counts_match());
    }

    fn fault(id: u64, start_s: i64, end_s: i64) -> Fault {
        Fault {
            point: "plant/pump1".into(),
            topic: "vibration".into(),
            kind: "bearing".into(),
            id,
            start_ns: start_s * 1_000_000_000,
            end_ns: end_s * 1_000_000_000,
        }
    }

    fn anomaly(topic: &str, start_s: i64, end_s: i64) -> Anomaly {
        Anomaly {
            point: "plant/pump1".into(),
            topic: topic.into(),
            start_ns: start_s * 1_000_000_000,
            end_ns: end_s * 1_000_000_000,
            said_ns: end_s * 1_000_000_000 + 5_000_000,
        }
    }

    #[test]
    fn a_fault_announced_twice_counts_once() {
        let score = score(&[fault(1, 10, 0), fault(1, 10, 20)], &[anomaly("vibration", 10, 11)]);
        assert_eq!((score.injected, score.found, score.missed, score.false_alarms), (1, 1, 0, 0));
        assert_eq!(score.delay_ms_p50, Some(1005.0));
    }

    #[test]
    fn anomalies_outside_any_fault_are_false() {
        let strays = [
            anomaly("vibration", 30, 31),
            anomaly("vibration", 30, 32),
            anomaly("vibration", 50, 51),
        ];
        let score = score(&[fault(1, 10, 20)], &strays);
        assert_eq!((score.injected, score.found, score.missed, score.false_alarms), (1, 0, 1, 2));
        assert_eq!(score.delay_ms_p50, None);
    }

    #[test]
    fn a_side_effect_on_another_topic_is_neither_found_nor_false() {
        let score = score(&[fault(1, 10, 20)], &[anomaly("current", 12, 13)]);
        assert_eq!((score.found, score.missed, score.false_alarms), (0, 1, 0));
    }

    #[test]
    fn a_fault_that_outlives_the_run_can_be_found() {
        let score = score(&[fault(1, 10, 0)], &[anomaly("vibration", 14, 15)]);
        assert_eq!(score.found, 1);
    }

    #[test]
    fn any_times_can_be_compared() {
        let fault = Fault { start_ns: i64::MIN, end_ns: i64::MAX, ..fault(1, 0, 0) };
        let anomaly = Anomaly { said_ns: i64::MAX, ..anomaly("vibration", 14, 15) };
        assert_eq!(score(&[fault], &[anomaly]).found, 1);
    }

    #[test]
    fn counts_must_match_exactly() {
        let counts = TopicCounts {
            written: 5,
            received: 5,
            recorded: 5,
            queried: 5,
            ..TopicCounts::default()
        };
        assert!(
            counts.counts_match() && TopicCounts { written: 0, ..counts.clone() }.counts_match()
        );
        assert!(!TopicCounts { written: counts.written + 1, ..counts.clone() }.counts_match());
        assert!(!TopicCounts { queried: 4, ..counts.clone() }.counts_match());
        assert!(TopicCounts { queried: 0, ruled: true, ..counts.clone() }.counts_match());
        let part = TopicCounts { recorded: 3, queried: 3, ..counts.clone() };
        assert!(!part.counts_match());
        assert!(TopicCounts { snapshots: true, ..part.clone() }.counts_match());
        assert!(!TopicCounts { snapshots: true, queried: 2, ..part }.counts_match());
        let again = TopicCounts { continued: true, ..counts.clone() };
        assert!(TopicCounts { queried: 9, ..again.clone() }.counts_match());
        assert!(!TopicCounts { queried: 4, ..again }.counts_match());
        let lines = TopicCounts { table: true, ..counts };
        assert!(TopicCounts { queried: 4, ..lines.clone() }.counts_match());
        assert!(!TopicCounts { queried: 0, ..lines.clone() }.counts_match());
        assert!(!TopicCounts { queried: 6, ..lines }.counts_match());
    }

    #[test]
    fn the_json_is_what_scripts_rely_on() {
        let summary = Summary {
            topics: vec![TopicCounts {
                site: "plant".into(),
                topic: "vibration".into(),
                ..TopicCounts::default()
            }],
            anomalies: Score::default(),
            bytes_per_sample: 12.5,
            samples_per_s: 9000.0,
        };
        assert_eq!(
            serde_json::to_string(&summary).unwrap(),
            concat!(
                r#"{"topics":[{"site":"plant","topic":"vibration","written":0,"received":0,"recorded":0,"queried":0}],"#,
                r#""anomalies":{"injected":0,"found":0,"missed":0,"false":0,"delay_ms_p50":null},"#,
                r#""bytes_per_sample":12.5,"samples_per_s":9000.0}"#
            )
        );
    }
}
