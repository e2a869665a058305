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
    /// Whether this run has added nothing to its recordings. They may hold the samples of earlier runs.
    pub fn is_empty(&self) -> bool {
        self.topics.iter().all(|it| it.written == 0 && it.received == 0 && !it.has_uploads)
    }
}

/// One topic at one site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TopicCounts {
    /// Namespace of the site in the launch file.
    pub site: String,
    pub topic: String,
    /// By all writers of the site.
    pub written: u64,
    /// By the site's recorder.
    pub received: u64,
    /// Acknowledged on disk.
    pub recorded: u64,
    /// Found by `SELECT count(*)`.
    pub queried: u64,
    /// It is a table of rows: lines that share time and tags are one row.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub table: bool,
    /// Rules may have rejected some of it.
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
}

impl TopicCounts {
    /// Whether all four counts match. A topic that only programs outside the launch file write has no count of written samples.
    pub fn counts_match(&self) -> bool {
        let kept =
            self.received == self.recorded || self.snapshots && self.recorded < self.received;
        // ROS 2 nodes may write the same topic as a bridge or a detector does, such as /diagnostics.
        let has_other_writers = self.written == 0 || ros_topic(&self.topic).is_some();
        let has_all =
            self.written == self.received || has_other_writers && self.written < self.received;
        has_all && kept && self.is_found()
    }

    /// Whether a query finds what was recorded.
    pub fn is_found(&self) -> bool {
        let least = match self.table {
            _ if self.ruled => 0,
            true => self.recorded.min(1),
            false => self.recorded,
        };
        let may_have_more = self.continued || self.has_uploads;
        self.queried >= least && (self.queried <= self.recorded || may_have_more)
    }
}

/// How the announced anomalies compare with the injected faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Score {
    pub injected: usize,
    /// Of these, on how many an anomaly of the same point and topic was announced.
    pub found: usize,
    /// Of these, on how many none was.
    pub missed: usize,
    /// Anomalies at a time when nothing was wrong at their point.
    #[serde(rename = "false")]
    pub false_alarms: usize,
    /// From the start of a fault to the announcement of its first anomaly, median over the found.
    pub delay_ms_p50: Option<f64>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fault {
    pub point: String,
    /// Topic it shows on.
    pub topic: String,
    /// What broke.
    pub kind: String,
    pub id: u64,
    /// ns since the Unix epoch.
    pub start_ns: i64,
    /// ns since the Unix epoch; 0 while it lasts.
    pub end_ns: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Anomaly {
    pub point: String,
    /// Topic it was seen on.
    pub topic: String,
    /// Start of the anomaly, ns since the Unix epoch.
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
    let mut merged: BTreeMap<(&str, &str, &str, u64), (i64, i64)> = BTreeMap::new();
    for f in faults {
        let times =
            merged.entry((&f.point, &f.topic, &f.kind, f.id)).or_insert((f.start_ns, f.end_ns));
        times.0 = times.0.min(f.start_ns);
        times.1 = times.1.max(f.end_ns);
    }
    let faults: Vec<Fault> = merged
        .into_iter()
        .map(|((point, topic, kind, id), (start_ns, end_ns))| Fault {
            point: point.into(),
            topic: topic.into(),
            kind: kind.into(),
            id,
            start_ns,
            end_ns: if end_ns == 0 { i64::MAX } else { end_ns },
        })
        .collect();
    let touches = |a: &Anomaly, f: &Fault| {
        a.point == f.point
            && a.end_ns >= f.start_ns
            && a.start_ns <= f.end_ns.saturating_add(GRACE_NS)
    };
    let mut delays = Vec::new();
    for fault in &faults {
        let reported = anomalies
            .iter()
            .filter(|a| a.topic == fault.topic && touches(a, fault))
            .map(|a| a.said_ns)
            .min();
        if let Some(reported) = reported {
            delays.push(reported.saturating_sub(fault.start_ns).max(0) as f64 / 1e6);
        }
    }
    let strays: BTreeSet<_> = anomalies
        .iter()
        .filter(|a| !faults.iter().any(|f| touches(a, f)))
        .map(|a| (&a.point, &a.topic, a.start_ns))
        .collect();
    let (injected, found) = (faults.len(), delays.len());
    Score {
        injected,
        found,
        missed: injected - found,
        false_alarms: strays.len(),
        delay_ms_p50: median(delays),
    }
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
