//! The latency report of a run, which sums up the histograms that its nodes have measured.
//!
//! The way of a sample from its source to the disk is divided into *stages*: see [`meaning`]. A
//! *path* is one stage of one topic at one node, and becomes one [`Line`] of the report.
//!
//! ```
//! use tidewire_resources::report::Report;
//! use tidewire_transport::latency::{Histogram, Measured, Stage};
//!
//! let mut times = Histogram::default();
//! times.record_times(39_936, 500);
//! let mut report = Report::default();
//! report.add("plant/recorder", &Measured { stage: Stage::Bus, topic: "vibration".into(), times });
//! let line = &report.lines()[0];
//! // 500 samples say nothing of one in a thousand.
//! assert_eq!((line.samples, line.p99_ns, line.p999_ns), (500, Some(39_936), None));
//! assert!(report.html("run1").contains("vibration"));
//! ```

mod html;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_transport::latency::{Histogram, Measured, Stage};

/// The percentiles of a [`Line`].
pub const PERCENTILES: [&str; 5] = ["p50", "p90", "p99", "p99.9", "p99.99"];

/// All that was measured in a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The paths are sorted by stage, topic and node.
    paths: Vec<Path>,
    /// The deadline of each node that has one, in ns.
    #[serde(default)]
    deadlines: BTreeMap<String, i64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Path {
    node: String,
    #[serde(flatten)]
    measured: Measured,
}

/// The figures of one path. A percentile is `None` where there are too few samples for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The source for the stage wake, else the reader.
    pub node: String,
    /// The topic is empty if the line covers all topics of the node.
    pub topic: String,
    pub stage: Stage,
    /// How many samples were timed.
    pub samples: u64,
    pub p50_ns: Option<i64>,
    pub p90_ns: Option<i64>,
    pub p99_ns: Option<i64>,
    pub p999_ns: Option<i64>,
    pub p9999_ns: Option<i64>,
    pub max_ns: Option<i64>,
    /// How many took longer than the node's deadline, if it has one. The stages wake and bus count.
    pub missed: Option<u64>,
    /// How many arrived before they were written: the clocks of two hosts are skewed.
    pub early: u64,
}

impl Line {
    /// The [`PERCENTILES`] and the maximum, formatted.
    pub fn cells(&self) -> [String; 6] {
        let times =
            [self.p50_ns, self.p90_ns, self.p99_ns, self.p999_ns, self.p9999_ns, self.max_ns];
        times.map(|ns| ns.map_or("-".to_owned(), crate::time))
    }
}

impl Path {
    fn key(&self) -> (Stage, &str, &str) {
        (self.measured.stage, &self.measured.topic, &self.node)
    }
}

impl Report {
    /// Adds what a node has measured.
    pub fn add(&mut self, node: &str, measured: &Measured) {
        let key = (measured.stage, measured.topic.as_str(), node);
        match self.paths.binary_search_by(|path| path.key().cmp(&key)) {
            Ok(index) => self.paths[index].measured.times.merge(&measured.times),
            Err(index) => {
                self.paths.insert(index, Path { node: node.to_owned(), measured: measured.clone() })
            }
        }
    }

    /// Sets a node's deadline, so that its misses are counted.
    pub fn expect(&mut self, node: &str, deadline: std::time::Duration) {
        self.deadlines.insert(node.to_owned(), deadline.as_nanos() as i64);
    }

    /// Merges the times of a stage, over the paths for which `wanted(node, topic)` holds.
    pub fn merged(&self, stage: Stage, wanted: impl Fn(&str, &str) -> bool) -> Histogram {
        let mut merged = Histogram::default();
        for Path { node, measured } in &self.paths {
            if measured.stage == stage && wanted(node, &measured.topic) {
                merged.merge(&measured.times);
            }
        }
        merged
    }

    /// Returns a line for each path, in the order of the stages.
    pub fn lines(&self) -> Vec<Line> {
        self.paths.iter().map(|path| self.line(path)).collect()
    }

    fn line(&self, path: &Path) -> Line {
        let Measured { stage, topic, times } = &path.measured;
        Line {
            node: path.node.clone(),
            topic: topic.clone(),
            stage: *stage,
            samples: times.count(),
            p50_ns: times.quantile(0.5),
            p90_ns: exceeded_by_one_in(10, times),
            p99_ns: exceeded_by_one_in(100, times),
            p999_ns: exceeded_by_one_in(1_000, times),
            p9999_ns: exceeded_by_one_in(10_000, times),
            max_ns: times.max(),
            missed: self.deadline_ns(&path.node, *stage).map(|ns| times.above(ns)),
            early: times.negative(),
        }
    }

    /// A deadline covers waking and taking a sample, but not the stages that follow.
    fn deadline_ns(&self, node: &str, stage: Stage) -> Option<i64> {
        if stage <= Stage::Bus { self.deadlines.get(node).copied() } else { None }
    }

    /// A page with a picture and a table for each stage. It loads nothing.
    pub fn html(&self, title: &str) -> String {
        html::page(self, title)
    }
}

/// Returns the time that one in `count` samples exceeds. Fewer samples than that cannot tell.
fn exceeded_by_one_in(count: u64, times: &Histogram) -> Option<i64> {
    if times.count() < count {
        return None;
    }
    times.quantile(1.0 - 1.0 / count as f64)
}

/// A description of a stage.
pub fn meaning(stage: Stage) -> &'static str {
    match stage {
        Stage::Wake => "from when a source was due until it ran",
        Stage::Bus => "from when a sample was written until a reader took it",
        Stage::Work => "from when a detector took a sample until it had scored it",
        Stage::Disk => "from when a recorder took a sample until it was on disk",
    }
}
