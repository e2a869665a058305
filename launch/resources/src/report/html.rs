//! The report as a page: for each path a bar from its median to its slowest sample, on one scale.

use super::{Line, PERCENTILES, Report, meaning};

/// The scale is logarithmic, and starts at 10 to this power in ns.
const MIN_EXPONENT: i32 = 3;
const WIDTH: f64 = 420.0;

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

/// From p50 to p90, on to p99, and so on to the slowest.
const COLOURS: [&str; 5] = ["#0b4f8a", "#2f86c9", "#8fc1e6", "#f2b134", "#d9dee4"];

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

pub(super) fn page(report: &Report, title: &str) -> String {
    let lines = report.lines();
    let slowest = lines.iter().filter_map(|it| it.max_ns).max().unwrap_or(0);
    let last = ((slowest.max(1) as f64).log10().ceil() as i32).clamp(MIN_EXPONENT + 4, 18);
    let x = |ns: i64| {
        (((ns.max(1) as f64).log10() - f64::from(MIN_EXPONENT)) / f64::from(last - MIN_EXPONENT))
            .clamp(0.0, 1.0)
            * WIDTH
    };
    let marks: Vec<i64> = (MIN_EXPONENT..=last).map(|power| 10i64.pow(power as u32)).collect();
    let title = escaped(title);
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Latency of {title}</title><style>{STYLE}</style>\
         <h1>Latency of {title}</h1><p>Each bar begins at the median."
    );
    let mut put = |text: std::fmt::Arguments| page.push_str(&text.to_string());
    for (colour, end) in COLOURS.iter().zip(PERCENTILES[1..].iter().chain(&["the slowest"])) {
        put(format_args!("<i style=\"background:{colour}\"></i>to {end}"));
    }
    put(format_args!(
        "</p><table><thead><tr><th>topic<th>node<th><svg width=\"{WIDTH}\" height=\"16\">"
    ));
    for mark in &marks {
        put(format_args!(
            "<text x=\"{:.0}\" y=\"12\" font-size=\"11\" text-anchor=\"middle\">{}</text>",
            x(*mark),
            crate::time(*mark)
        ));
    }
    put(format_args!(
        "</svg><th>samples<th>{}<th>slowest<th>too late</thead><tbody>",
        PERCENTILES.join("<th>")
    ));
    for stage in lines.chunk_by(|one, other| one.stage == other.stage) {
        let name = stage[0].stage;
        put(format_args!("<tr><th colspan=\"11\"><b>{}</b>: {}", name.name(), meaning(name)));
        for line in stage {
            let topic = if line.topic.is_empty() { "all".to_owned() } else { escaped(&line.topic) };
            put(format_args!(
                "<tr><td>{topic}<td>{}<td><svg width=\"{WIDTH}\" height=\"20\" aria-hidden=\"true\">",
                escaped(&line.node)
            ));
            for mark in &marks {
                put(format_args!("<path d=\"M{:.0} -2v24\" stroke=\"#c9d1da\"/>", x(*mark)));
            }
            for (colour, [from, to]) in bars(line) {
                let (from, width) = (x(from), (x(to) - x(from)).max(1.5));
                put(format_args!(
                    "<rect x=\"{from:.1}\" y=\"4\" width=\"{width:.1}\" height=\"12\" fill=\"{colour}\"/>"
                ));
            }
            if let Some(deadline) =
                report.deadlines.get(&line.node).filter(|_| line.missed.is_some())
            {
                put(format_args!(
                    "<path d=\"M{:.0} 0v20\" stroke=\"#c62828\" stroke-width=\"2\"/>",
                    x(*deadline)
                ));
            }
            let missed = line.missed.map(|count| count.to_string()).unwrap_or_default();
            put(format_args!(
                "</svg><td>{}<td>{}<td>{missed}",
                line.samples,
                line.cells().join("<td>")
            ));
        }
    }
    put(format_args!(
        "</table><p>A red line is a deadline. A dash means too few samples for a percentile.</p></html>\n"
    ));
    page
}

/// The slowest first: the others are drawn over it.
fn bars(line: &Line) -> Vec<(&'static str, [i64; 2])> {
    let ends = [line.p90_ns, line.p99_ns, line.p999_ns, line.p9999_ns, line.max_ns];
    COLOURS
        .into_iter()
        .zip(ends)
        .rev()
        .filter_map(|(colour, end)| Some((colour, [line.p50_ns?, end?])))
        .collect()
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
