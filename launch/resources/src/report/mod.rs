//! The latency report: from the sources to each reader, stage by stage.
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
    /// Sorted by stage, topic and node.
    paths: Vec<Path>,
    /// By node, ns.
    #[serde(default)]
    deadlines: BTreeMap<String, i64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Path {
    node: String,
    #[serde(flatten)]
    measured: Measured,
}

/// One stage of one topic at one node. A percentile is `None` where there are too few samples for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The source for the stage wake, else the reader.
    pub node: String,
    /// Empty for all topics of the node.
    pub topic: String,
    /// Which part of the path.
    pub stage: Stage,
    /// How many were timed.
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
        let all = [self.p50_ns, self.p90_ns, self.p99_ns, self.p999_ns, self.p9999_ns, self.max_ns];
        all.map(|ns| ns.map_or("-".to_owned(), crate::time))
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
        match self
            .paths
            .binary_search_by(|it| it.key().cmp(&(measured.stage, &measured.topic, node)))
        {
            Ok(at) => self.paths[at].measured.times.merge(&measured.times),
            Err(at) => {
                self.paths.insert(at, Path { node: node.to_owned(), measured: measured.clone() })
            }
        }
    }

    /// Sets a node's deadline, so that its misses are counted.
    pub fn expect(&mut self, node: &str, deadline: std::time::Duration) {
        self.deadlines.insert(node.to_owned(), deadline.as_nanos() as i64);
    }

    /// All times of a stage together, of the nodes and topics that are `wanted`.
    pub fn merged(&self, stage: Stage, wanted: impl Fn(&str, &str) -> bool) -> Histogram {
        let mut all = Histogram::default();
        let paths = self
            .paths
            .iter()
            .filter(|it| it.measured.stage == stage && wanted(&it.node, &it.measured.topic));
        paths.for_each(|it| all.merge(&it.measured.times));
        all
    }

    /// In the order of the stages.
    pub fn lines(&self) -> Vec<Line> {
        let line = |Path { node, measured }: &Path| {
            let Measured { stage, topic, times } = measured;
            let one_in = |count: u64| {
                times.quantile(1.0 - 1.0 / count as f64).filter(|_| times.count() >= count)
            };
            let deadline = self.deadlines.get(node).filter(|_| *stage <= Stage::Bus);
            Line {
                node: node.clone(),
                topic: topic.clone(),
                stage: *stage,
                samples: times.count(),
                p50_ns: times.quantile(0.5),
                p90_ns: one_in(10),
                p99_ns: one_in(100),
                p999_ns: one_in(1_000),
                p9999_ns: one_in(10_000),
                max_ns: times.max(),
                missed: deadline.map(|ns| times.above(*ns)),
                early: times.negative(),
            }
        };
        self.paths.iter().map(line).collect()
    }

    /// A page with a picture and a table for each stage. It loads nothing.
    pub fn html(&self, title: &str) -> String {
        html::page(self, title)
    }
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
