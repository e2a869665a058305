//! Shows the status of a run from the reports of its nodes: as a table that is redrawn in place on
//! a terminal, and as two lines every few seconds elsewhere.
//!
//! A "step" is a change that the resource manager has made to a node's setting.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidewire_resources::Step;

use super::display::RunDisplay;
use super::supervisor::{NodeState, SupervisedHost, SupervisedNode, Supervisor};
use crate::base::output::{DIM, RED, YELLOW, bytes, columns, count, micros, paint, plain, table};
use crate::base::wrap::wrap;
use crate::base::{Screen, TopicReport};
use crate::kinds::kind::{NodeRole, StopPhase};

// How often the status is shown, by where it goes.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// A terminal shows this many of the latest steps below the table.
const STEPS_BELOW_TABLE: usize = 3;

pub struct StatusTable {
    screen: Screen,
    display: RunDisplay,
    /// The run's time limit, or zero without one.
    limit: Duration,
    clock_start: Instant,
    drawn_at: Instant,
    /// The samples of each topic at the last drawing, from which the rates follow.
    drawn_samples: BTreeMap<SiteTopic, u64>,
    /// How many steps there had been at the last drawing.
    drawn_steps: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SiteTopic {
    site: String,
    topic: String,
}

impl SiteTopic {
    fn new(node: &SupervisedNode, topic: &str) -> Self {
        Self { site: node.plan.site.clone(), topic: topic.to_owned() }
    }
}

/// One topic at one site.
#[derive(Default)]
struct TopicRow {
    /// The samples that all nodes of the site have written.
    written: u64,
    /// The counts of the site's recorder, or of the last one if there are several.
    recorder: TopicReport,
    samples_per_s: f64,
}

type TopicRows = BTreeMap<SiteTopic, TopicRow>;

impl StatusTable {
    /// A table on standard output, unless the display is quiet.
    pub fn new(display: RunDisplay, limit: Duration) -> Self {
        let screen = Screen::new();
        let now = Instant::now();
        Self {
            screen,
            display,
            limit,
            clock_start: now,
            drawn_at: now,
            drawn_samples: BTreeMap::new(),
            drawn_steps: 0,
        }
    }

    /// The time that is shown counts from now.
    pub fn restart_clock(&mut self) {
        self.clock_start = Instant::now();
    }

    /// How often the status is drawn.
    pub fn interval(&self) -> Duration {
        if self.screen.live() { TERMINAL_INTERVAL } else { LOG_INTERVAL }
    }

    /// Draws the status, if that is due.
    pub fn draw(&mut self, supervisor: &Supervisor) {
        let elapsed = self.drawn_at.elapsed();
        if self.display.quiet || elapsed < self.interval() {
            return;
        }
        self.drawn_at = Instant::now();

        let nodes = &supervisor.nodes;
        let mut rows = topic_rows(nodes);
        self.update_rates(&mut rows, elapsed);
        let new_steps = (supervisor.changes - self.drawn_steps) as usize;
        self.drawn_steps = supervisor.changes;

        let text = if self.screen.live() {
            let mut footer: String = supervisor.hosts.iter().map(host_line).collect();
            footer += &self.step_lines(supervisor, STEPS_BELOW_TABLE);
            [self.full_status(nodes, &rows), paint(DIM, &footer)].concat()
        } else {
            let steps = self.step_lines(supervisor, new_steps);
            wrap(&[steps, self.brief_status(nodes, &rows)].concat(), columns())
        };
        self.screen.put(&text);
    }

    pub fn clear(&mut self) {
        if !self.display.quiet {
            self.screen.clear();
        }
    }

    fn update_rates(&mut self, rows: &mut TopicRows, elapsed: Duration) {
        for (key, row) in rows {
            // Only the recorder counts the samples of programs that do not report.
            let samples = row.written.max(row.recorder.received);
            let before = self.drawn_samples.insert(key.clone(), samples).unwrap_or(0);
            row.samples_per_s = samples.saturating_sub(before) as f64 / elapsed.as_secs_f64();
        }
    }

    /// The latest `count` steps, the oldest first, if steps are displayed.
    fn step_lines(&self, supervisor: &Supervisor, count: usize) -> String {
        if !self.display.steps {
            return String::new();
        }
        supervisor.steps.iter().take(count).rev().map(step_line).collect()
    }

    /// The status for a terminal: the topics, the totals, and the status line of each node.
    fn full_status(&self, nodes: &[SupervisedNode], rows: &TopicRows) -> String {
        let headers =
            ["SITE", "TOPIC", ">RATE", ">P50?", ">P99?", ">RECORDED", ">PAYLOAD?", ">TO DISK"];
        let mut text = table(&headers, rows.iter().map(|(key, row)| cells(key, row)));
        text += &format!(
            "\n{}  {}\n{:.0} samples/s  {} on disk  lag {:.0} ms  {}\n",
            self.clock_text(),
            states_text(nodes),
            total_rate(rows),
            bytes(disk_bytes(nodes)),
            worst_lag_ms(nodes),
            anomalies_text(nodes),
        );
        for node in nodes.iter().filter(|node| !node.report.note.is_empty()) {
            text += &paint(DIM, &format!("{}: {}\n", node.plan.name, plain(&node.report.note)));
        }
        text
    }

    /// The status for a log: the totals, and the worst latencies of any topic.
    fn brief_status(&self, nodes: &[SupervisedNode], rows: &TopicRows) -> String {
        let mut worst_p50 = 0.0_f64;
        let mut worst_p99 = 0.0_f64;
        for [p50, p99] in rows.values().filter_map(|row| row.recorder.latency_us) {
            worst_p50 = worst_p50.max(p50);
            worst_p99 = worst_p99.max(p99);
        }
        format!(
            "{:4.0} s  {}  {:.0} samples/s  recorded {} ({})\n        \
             latency p50 {} p99 {}  lag {:.0} ms  {}\n",
            self.clock_start.elapsed().as_secs_f64(),
            states_text(nodes),
            total_rate(rows),
            count(rows.values().map(|row| row.recorder.recorded).sum()),
            bytes(disk_bytes(nodes)),
            micros(worst_p50),
            micros(worst_p99),
            worst_lag_ms(nodes),
            anomalies_text(nodes),
        )
    }

    fn clock_text(&self) -> String {
        let seconds = self.clock_start.elapsed().as_secs_f64();
        if self.limit.is_zero() {
            format!("{seconds:.0} s, Ctrl-C stops")
        } else {
            format!("{seconds:.0} of {:.0} s", self.limit.as_secs_f64())
        }
    }
}

fn topic_rows(nodes: &[SupervisedNode]) -> TopicRows {
    let mut rows = TopicRows::new();
    for node in nodes {
        let distinct_topics: BTreeSet<&String> = node.topics().collect();
        for topic in distinct_topics {
            let row = rows.entry(SiteTopic::new(node, topic)).or_default();
            let counts = node.counts_on(topic);
            row.written += counts.written;
            if node.plan.phase == StopPhase::Recorder {
                row.recorder = counts;
            }
        }
    }

    // The rows of a continuous query carry the time of their window, so their age is not a latency.
    for node in nodes.iter().filter(|node| node.has_role(NodeRole::WritesWindows)) {
        for topic in node.topics() {
            if let Some(row) = rows.get_mut(&SiteTopic::new(node, topic)) {
                row.recorder.latency_us = None;
            }
        }
    }
    rows
}

fn cells(key: &SiteTopic, row: &TopicRow) -> Vec<String> {
    let [p50, p99] = match row.recorder.latency_us {
        Some(latencies) => latencies.map(micros),
        None => ["-".into(), "-".into()],
    };
    let on_the_way_to_disk = row.written.saturating_sub(row.recorder.recorded);
    vec![
        key.site.clone(),
        key.topic.clone(),
        format!("{:.0}/s", row.samples_per_s),
        p50,
        p99,
        count(row.recorder.recorded),
        bytes(row.recorder.bytes),
        count(on_the_way_to_disk),
    ]
}

fn host_line(host: &SupervisedHost) -> String {
    let Some(reading) = &host.reading else { return format!("{}: unreachable\n", host.name) };
    let load = reading.load;
    format!(
        "{}: {:.1} of {} CPUs free, {} available\n",
        host.name,
        load.free,
        load.processors,
        bytes(load.available)
    )
}

fn step_line(Step { node, setting, before, after, reason, .. }: &Step) -> String {
    format!("{}\n", plain(&format!("{node} {setting}: {before} → {after} ({reason})")))
}

fn states_text(nodes: &[SupervisedNode]) -> String {
    let ready = nodes.iter().filter(|node| node.state == NodeState::Ready).count();
    let mut parts = vec![format!("{ready} of {} nodes up", nodes.len())];
    for node in nodes {
        let name = &node.plan.name;
        match node.state {
            NodeState::Failed => parts.push(paint(RED, &format!("{name} failed"))),
            NodeState::Backoff(_) => parts.push(paint(YELLOW, &format!("{name} restarts"))),
            _ => {}
        }
    }
    parts.join(", ")
}

fn anomalies_text(nodes: &[SupervisedNode]) -> String {
    let detectors = nodes.iter().filter(|node| node.has_role(NodeRole::WritesAnomalies));
    let number: u64 = detectors.filter_map(|node| node.report.details["anomalies"].as_u64()).sum();
    if number == 1 { "1 anomaly".to_owned() } else { format!("{number} anomalies") }
}

fn total_rate(rows: &TopicRows) -> f64 {
    // `sum` would start at -0.0, which an empty table would print with its sign.
    rows.values().fold(0.0, |sum, row| sum + row.samples_per_s)
}

fn worst_lag_ms(nodes: &[SupervisedNode]) -> f64 {
    nodes.iter().map(|node| node.report.lag_ms).fold(0.0, f64::max)
}

fn disk_bytes(nodes: &[SupervisedNode]) -> u64 {
    nodes.iter().map(|node| node.report.bytes_on_disk).sum()
}
