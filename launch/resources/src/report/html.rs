//! Renders the latency report as one self-contained HTML page.
//!
//! The page is a table with a section per stage and a row per topic and node. Each row has a bar
//! from the median to the slowest sample, and all bars share one logarithmic time axis.

use super::{Line, PERCENTILES, Report, meaning};

// The axis starts at 1 µs, and reaches at least 10 ms and at most what an `i64` holds. These are
// the powers of ten, in ns.
const START_EXPONENT: i32 = 3;
const MIN_END_EXPONENT: i32 = 7;
const MAX_END_EXPONENT: i32 = 18;

const AXIS_PIXELS: f64 = 420.0;

/// A bar stays visible even if all its samples took the same time.
const MIN_BAR_PIXELS: f64 = 1.5;

const STYLE: &str = "
body { font: 15px system-ui, sans-serif; margin: 2rem; color: #1d2733; background: #fff }
table { border-collapse: collapse }
th, td { padding: 2px 10px; text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums }
th:nth-child(-n+2), td:nth-child(-n+2) { text-align: left }
tbody tr:nth-child(even) { background: #f3f6f9 }
tbody th { padding-top: 1.4rem; font-weight: normal; background: #fff }
svg { display: block; margin: 0 1em; overflow: visible }
i { display: inline-block; width: 1.6em; height: .8em; margin: 0 .4em 0 1em }
";

/// The colours of a bar up to p90, p99, p99.9, p99.99 and the slowest sample.
const COLOURS: [&str; 5] = ["#0b4f8a", "#2f86c9", "#8fc1e6", "#f2b134", "#d9dee4"];

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

struct TimeAxis {
    end_exponent: i32,
}

impl TimeAxis {
    fn covering(lines: &[Line]) -> Self {
        let slowest_ns = lines.iter().filter_map(|line| line.max_ns).max().unwrap_or(0);
        let exponent = (slowest_ns.max(1) as f64).log10().ceil() as i32;
        Self { end_exponent: exponent.clamp(MIN_END_EXPONENT, MAX_END_EXPONENT) }
    }

    /// Returns the position of a time, in pixels from the left.
    fn x(&self, ns: i64) -> f64 {
        let decades = (ns.max(1) as f64).log10() - f64::from(START_EXPONENT);
        let fraction = decades / f64::from(self.end_exponent - START_EXPONENT);
        fraction.clamp(0.0, 1.0) * AXIS_PIXELS
    }

    fn ticks_ns(&self) -> impl Iterator<Item = i64> {
        (START_EXPONENT..=self.end_exponent).map(|exponent| 10i64.pow(exponent as u32))
    }
}

pub(super) fn page(report: &Report, title: &str) -> String {
    let lines = report.lines();
    let axis = TimeAxis::covering(&lines);

    let mut html = heading_and_legend(title);
    html += &table_head(&axis);
    for section in lines.chunk_by(|line, next| line.stage == next.stage) {
        let stage = section[0].stage;
        html += &format!("<tr><th colspan=\"11\"><b>{}</b>: {}", stage.name(), meaning(stage));
        for line in section {
            html += &table_row(line, report.deadline_ns(&line.node, stage), &axis);
        }
    }
    html += "</table><p>A red line is a deadline. \
             A dash means too few samples for a percentile.</p></html>\n";
    html
}

fn heading_and_legend(title: &str) -> String {
    let title = escaped(title);
    let mut html = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
         <title>Latency of {title}</title><style>{STYLE}</style>\
         <h1>Latency of {title}</h1><p>Each bar begins at the median."
    );
    let ends = PERCENTILES[1..].iter().chain(&["the slowest"]);
    for (colour, end) in COLOURS.iter().zip(ends) {
        html += &format!("<i style=\"background:{colour}\"></i>to {end}");
    }
    html + "</p>"
}

fn table_head(axis: &TimeAxis) -> String {
    let mut html = format!(
        "<table><thead><tr><th>topic<th>node<th><svg width=\"{AXIS_PIXELS}\" height=\"16\">"
    );
    for tick in axis.ticks_ns() {
        html += &format!(
            "<text x=\"{:.0}\" y=\"12\" font-size=\"11\" text-anchor=\"middle\">{}</text>",
            axis.x(tick),
            crate::time(tick)
        );
    }
    let percentiles = PERCENTILES.join("<th>");
    html + &format!("</svg><th>samples<th>{percentiles}<th>slowest<th>too late</thead><tbody>")
}

fn table_row(line: &Line, deadline_ns: Option<i64>, axis: &TimeAxis) -> String {
    let topic = if line.topic.is_empty() { "all".to_owned() } else { escaped(&line.topic) };
    let node = escaped(&line.node);
    let chart = bar_chart(line, deadline_ns, axis);
    let times = line.cells().join("<td>");
    let missed = line.missed.map(|count| count.to_string()).unwrap_or_default();
    format!("<tr><td>{topic}<td>{node}<td>{chart}<td>{}<td>{times}<td>{missed}", line.samples)
}

fn bar_chart(line: &Line, deadline_ns: Option<i64>, axis: &TimeAxis) -> String {
    let mut svg = format!("<svg width=\"{AXIS_PIXELS}\" height=\"20\" aria-hidden=\"true\">");
    for tick in axis.ticks_ns() {
        svg += &format!("<path d=\"M{:.0} -2v24\" stroke=\"#c9d1da\"/>", axis.x(tick));
    }

    if let Some(median_ns) = line.p50_ns {
        let x = axis.x(median_ns);
        let ends_ns = [line.p90_ns, line.p99_ns, line.p999_ns, line.p9999_ns, line.max_ns];
        // All parts start at the median. The longest comes first, and the others cover it.
        for (colour, end_ns) in COLOURS.into_iter().zip(ends_ns).rev() {
            let Some(end_ns) = end_ns else { continue };
            let width = (axis.x(end_ns) - x).max(MIN_BAR_PIXELS);
            svg += &format!(
                "<rect x=\"{x:.1}\" y=\"4\" width=\"{width:.1}\" height=\"12\" fill=\"{colour}\"/>"
            );
        }
    }

    if let Some(deadline_ns) = deadline_ns {
        let x = axis.x(deadline_ns);
        svg += &format!("<path d=\"M{x:.0} 0v20\" stroke=\"#c62828\" stroke-width=\"2\"/>");
    }
    svg + "</svg>"
}

#[cfg(test)]
mod tests {
    use tidewire_transport::latency::{Histogram, Measured, Stage};

    use super::*;

    #[test]
    fn names_stay_text() {
        let mut times = Histogram::default();
        times.record(i64::MAX);
        let mut report = Report::default();
        report.add("<script>", &Measured { stage: Stage::Bus, topic: "<script>".into(), times });
        let page = report.html("<script>");
        assert!(!page.contains("<script") && page.matches("&lt;script&gt;").count() == 4);
    }
}
