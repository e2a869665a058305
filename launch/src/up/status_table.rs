//! The status of a run: a table redrawn in place on a terminal, a line every few seconds elsewhere.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tidewire_resources::Step;

use super::run::Display;
use super::supervisor::{Host, Node, State, Supervisor};
use crate::base::output::{bytes, columns, count, micros, paint, plain, table};
use crate::base::wrap::wrap;
use crate::base::{Screen, TopicReport};
use crate::kinds::kind::{NodeRole, StopPhase};

pub struct StatusTable {
    screen: Screen,
    display: Display,
    drawn: Instant,
    every: Duration,
    before: BTreeMap<(String, String), u64>,
    begun: Instant,
    /// Steps that have been printed.
    changes: u64,
}

/// One topic at one site, all nodes together.
#[derive(Clone, Debug, Default)]
struct Row {
    written: u64,
    kept: TopicReport,
}

impl StatusTable {
    /// A table on standard output, unless the display is quiet.
    pub fn new(display: Display) -> Self {
        let screen = Screen::new();
        let every = Duration::from_millis(if screen.live() { 500 } else { 5000 });
        let now = Instant::now();
        Self { screen, display, drawn: now, every, before: BTreeMap::new(), begun: now, changes: 0 }
    }

    /// Time counts from here.
    pub fn begin(&mut self) {
        self.begun = Instant::now();
    }

    /// Draws, if it is time.
    pub fn draw(&mut self, supervisor: &Supervisor, limit: Duration) {
        let nodes = &supervisor.nodes;
        let since = self.drawn.elapsed();
        if self.display.quiet || since < self.every {
            return;
        }
        self.drawn = Instant::now();
        let rows = rows(nodes);
        let rates: BTreeMap<_, f64> = rows
            .iter()
            .map(|(key, row)| {
                let now = row.written.max(row.kept.received);
                let before = self.before.insert(key.clone(), now).unwrap_or(0);
                (key.clone(), now.saturating_sub(before) as f64 / since.as_secs_f64())
            })
            .collect();
        let new = (supervisor.changes - std::mem::replace(&mut self.changes, supervisor.changes))
            as usize;
        let last = |count| {
            let count = if self.display.steps { count } else { 0 };
            supervisor.steps.iter().take(count).rev().map(step).collect::<String>()
        };
        let text = if self.screen.live() {
            let hosts: String = supervisor.hosts.iter().map(host).collect();
            let below = paint("2", &[hosts, last(3)].concat());
            [full(nodes, &rows, &rates, self.begun, limit), below].concat()
        } else {
            wrap(&[last(new), brief(nodes, &rows, &rates, self.begun)].concat(), columns())
        };
        self.screen.put(&text);
    }

    pub fn clear(&mut self) {
        if !self.display.quiet {
            self.screen.clear();
        }
    }
}

fn rows(nodes: &[Node]) -> BTreeMap<(String, String), Row> {
    let mut rows: BTreeMap<(String, String), Row> = BTreeMap::new();
    for node in nodes {
        let mut topics: Vec<_> = node.topics().collect();
        topics.sort();
        topics.dedup();
        for topic in topics {
            let row = rows.entry((node.plan.site.clone(), topic.clone())).or_default();
            let report = node.topic(topic);
            row.written += report.written;
            if node.plan.phase == StopPhase::Recorder {
                row.kept = report;
            }
        }
    }
    // Rows of windows carry the time of their window, so their age is not a latency.
    for node in nodes.iter().filter(|node| node.has_role(NodeRole::WritesWindows)) {
        for topic in node.topics() {
            if let Some(row) = rows.get_mut(&(node.plan.site.clone(), topic.clone())) {
                row.kept.latency_us = None;
            }
        }
    }
    rows
}

fn host(host: &Host) -> String {
    let Some(load) = host.reading.as_ref().map(|it| it.load) else {
        return format!("{}: unreachable\n", host.name);
    };
    format!(
        "{}: {:.1} of {} CPUs free, {} available\n",
        host.name,
        load.free,
        load.processors,
        bytes(load.available)
    )
}

fn step(Step { node, setting, before, after, reason, .. }: &Step) -> String {
    format!("{}\n", plain(&format!("{node} {setting}: {before} → {after} ({reason})")))
}

fn states(nodes: &[Node]) -> String {
    let mut parts = Vec::new();
    let ready = nodes.iter().filter(|n| n.state == State::Ready).count();
    parts.push(format!("{ready} of {} nodes up", nodes.len()));
    for node in nodes {
        match node.state {
            State::Failed => parts.push(paint("31", &format!("{} failed", node.plan.name))),
            State::Backoff(_) => parts.push(paint("33", &format!("{} restarts", node.plan.name))),
            _ => {}
        }
    }
    parts.join(", ")
}

fn anomalies(nodes: &[Node]) -> u64 {
    let detectors = nodes.iter().filter(|node| node.has_role(NodeRole::WritesAnomalies));
    detectors.filter_map(|node| node.report.details["anomalies"].as_u64()).sum()
}

fn anomalies_text(nodes: &[Node]) -> String {
    match anomalies(nodes) {
        1 => "1 anomaly".to_owned(),
        number => format!("{number} anomalies"),
    }
}

fn lag_ms(nodes: &[Node]) -> f64 {
    nodes.iter().map(|n| n.report.lag_ms).fold(0.0, f64::max)
}

fn disk(nodes: &[Node]) -> u64 {
    nodes.iter().map(|n| n.report.bytes_on_disk).sum()
}

fn clock(begun: Instant, limit: Duration) -> String {
    let now = begun.elapsed().as_secs_f64();
    if limit.is_zero() {
        format!("{now:.0} s, Ctrl-C stops")
    } else {
        format!("{now:.0} of {:.0} s", limit.as_secs_f64())
    }
}

fn full(
    nodes: &[Node],
    rows: &BTreeMap<(String, String), Row>,
    rates: &BTreeMap<(String, String), f64>,
    begun: Instant,
    limit: Duration,
) -> String {
    let cells = rows.iter().map(|(key, row)| {
        let (p50, p99) =
            row.kept.latency_us.map_or(("-".into(), "-".into()), |[a, b]| (micros(a), micros(b)));
        vec![
            key.0.clone(),
            key.1.clone(),
            format!("{:.0}/s", rates.get(key).copied().unwrap_or(0.0)),
            p50,
            p99,
            count(row.kept.recorded),
            bytes(row.kept.bytes),
            count(row.written.saturating_sub(row.kept.recorded)),
        ]
    });
    let headers =
        ["SITE", "TOPIC", ">RATE", ">P50?", ">P99?", ">RECORDED", ">PAYLOAD?", ">TO DISK"];
    let mut text = table(&headers, cells);
    text.push_str(&format!(
        "\n{}  {}\n{:.0} samples/s  {} on disk  lag {:.0} ms  {}\n",
        clock(begun, limit),
        states(nodes),
        rates.values().fold(0.0, |sum, rate| sum + rate),
        bytes(disk(nodes)),
        lag_ms(nodes),
        anomalies_text(nodes),
    ));
    for node in nodes.iter().filter(|n| !n.report.note.is_empty()) {
        let line = format!("{}: {}", node.plan.name, plain(&node.report.note));
        text.push_str(&paint("2", &format!("{line}\n")));
    }
    text
}

fn brief(
    nodes: &[Node],
    rows: &BTreeMap<(String, String), Row>,
    rates: &BTreeMap<(String, String), f64>,
    begun: Instant,
) -> String {
    let worst = rows
        .values()
        .filter_map(|r| r.kept.latency_us)
        .fold([0.0f64; 2], |a, b| [a[0].max(b[0]), a[1].max(b[1])]);
    format!(
        "{:4.0} s  {}  {:.0} samples/s  recorded {} ({})\n        \
         latency p50 {} p99 {}  lag {:.0} ms  {}\n",
        begun.elapsed().as_secs_f64(),
        states(nodes),
        rates.values().fold(0.0, |sum, rate| sum + rate),
        count(rows.values().map(|r| r.kept.recorded).sum()),
        bytes(disk(nodes)),
        micros(worst[0]),
        micros(worst[1]),
        lag_ms(nodes),
        anomalies_text(nodes),
    )
}
