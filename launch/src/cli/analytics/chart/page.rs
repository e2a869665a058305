//! The report of `--html`: a self-contained page without scripts, with charts in SVG and a table.
//!
//! Writing to a `String` cannot fail, so the results of `write!` are ignored.

use std::fmt::Write;
use std::path::Path;

use anyhow::Context;

use super::{Axes, Chart, Mark, Prediction, format_time, short};

/// The size of a chart, and the margins for its labels.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 200.0;
const LEFT_MARGIN: f64 = 64.0;
const BOTTOM_MARGIN: f64 = 22.0;

/// The free space to the right of the curves, and above and below them.
const RIGHT_MARGIN: f64 = 4.0;
const PADDING: f64 = 6.0;

/// A mark on a single value gets this width, so that it stays visible.
const MIN_MARK_WIDTH: f64 = 3.0;

#[derive(Debug, Default)]
pub struct Page {
    pub title: String,
    /// Lines below the title.
    pub notes: Vec<String>,
    /// Charts, each with a caption that may be empty.
    pub charts: Vec<(Chart, String)>,
    /// The table below the charts. Without rows it is left out.
    pub headers: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

impl Page {
    pub fn save(&self, path: &Path) -> anyhow::Result<()> {
        tidewire_log::output::write(path, render(self))
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

const STYLE: &str = "
:root{color-scheme:light dark;--line:#1f6feb;--mark:#d1242f;--soft:#8883;--ahead:#1a7f64}
body{font:15px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:70rem;padding:0 1rem}
h1{font-size:1.4rem}h2{font-size:1rem;margin:1.6rem 0 .2rem}p{margin:.2rem 0;opacity:.8}
svg{width:100%;height:auto;display:block}text{font-size:11px;fill:currentColor;opacity:.7}
.line{fill:none;stroke:var(--line);stroke-width:1.3}.beside{fill:none;stroke:currentColor;opacity:.45;stroke-dasharray:4 3}
.ahead{fill:none;stroke:var(--ahead);stroke-width:1.6}.band{fill:var(--ahead);opacity:.18}
.mark{fill:var(--mark);opacity:.22;stroke:var(--mark);stroke-width:1}.grid{stroke:var(--soft)}
table{border-collapse:collapse;margin:1rem 0}td,th{padding:.2rem .8rem .2rem 0;text-align:left;border-bottom:1px solid var(--soft)}
";

fn render(page: &Page) -> String {
    let mut out = String::from("<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">");
    out += "<meta name=\"viewport\" content=\"width=device-width\">";
    let title = escape(&page.title);
    let _ = write!(
        out,
        "<title>{title}</title><style>{STYLE}</style></head><body>\n<h1>{title}</h1>\n"
    );

    for note in &page.notes {
        let _ = writeln!(out, "<p>{}</p>", escape(note));
    }
    for (chart, caption) in &page.charts {
        let _ = writeln!(out, "<h2>{}</h2>", escape(&chart.title));
        if !caption.is_empty() {
            let _ = writeln!(out, "<p>{}</p>", escape(caption));
        }
        draw(&mut out, chart);
    }
    if !page.rows.is_empty() {
        out += "<table>";
        out += &table_row(&page.headers, "th");
        for cells in &page.rows {
            out += &table_row(cells, "td");
        }
        out += "</table>";
    }
    out + "</body></html>\n"
}

fn table_row(cells: &[String], tag: &str) -> String {
    let cells: String =
        cells.iter().map(|cell| format!("<{tag}>{}</{tag}>", escape(cell))).collect();
    format!("<tr>{cells}</tr>\n")
}

/// Escapes text for HTML.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '&' => out += "&amp;",
            '"' => out += "&quot;",
            c if c.is_control() => out.push(' '),
            c => out.push(c),
        }
    }
    out
}

/// Appends a chart as SVG. Later elements cover earlier ones.
fn draw(out: &mut String, chart: &Chart) {
    let Some(axes) = chart.bounds() else { return };
    let _ = write!(
        out,
        "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"{}\">",
        escape(&chart.title)
    );

    let mut plot = SvgPlot { out, axes };
    plot.value_axis();
    plot.time_axis();
    plot.prediction_band(&chart.predictions);
    for mark in chart.marks.iter().filter(|mark| axes.shows(mark)) {
        plot.mark(mark);
    }
    plot.line("beside", &chart.reference);
    plot.line("line", &chart.points);
    plot.line("ahead", &chart.predicted_points().collect::<Vec<_>>());
    *out += "</svg>\n";
}

/// Appends the elements of one chart to a page.
struct SvgPlot<'a> {
    out: &'a mut String,
    axes: Axes,
}

impl SvgPlot<'_> {
    fn x(&self, time: i64) -> f64 {
        LEFT_MARGIN + self.axes.x_fraction(time) * (WIDTH - LEFT_MARGIN - RIGHT_MARGIN)
    }

    fn y(&self, value: f64) -> f64 {
        PADDING + self.axes.y_fraction(value) * (HEIGHT - BOTTOM_MARGIN - 2.0 * PADDING)
    }

    /// Draws a labelled grid line at the lowest, the middle and the highest value.
    fn value_axis(&mut self) {
        let Axes { low, high, .. } = self.axes;
        let right = WIDTH - RIGHT_MARGIN;
        for half in 0..=2 {
            let value = low + (high - low) * f64::from(half) / 2.0;
            let y = self.y(value);
            let _ = write!(
                self.out,
                "<line class=\"grid\" x1=\"{LEFT_MARGIN}\" x2=\"{right}\" y1=\"{y:.1}\" \
                 y2=\"{y:.1}\"/>"
            );
            let baseline = y + 4.0;
            let _ = write!(
                self.out,
                "<text x=\"{}\" y=\"{baseline:.1}\" text-anchor=\"end\">{}</text>",
                LEFT_MARGIN - PADDING,
                short(value)
            );
        }
    }

    /// Labels each quarter of the time. The outer labels are anchored so that they stay inside.
    fn time_axis(&mut self) {
        let span = self.axes.span_ns();
        for (quarter, anchor) in ["start", "middle", "middle", "middle", "end"].iter().enumerate() {
            let time = self.axes.first.saturating_add((span as f64 * quarter as f64 / 4.0) as i64);
            let x = self.x(time);
            let _ = write!(
                self.out,
                "<text x=\"{x:.1}\" y=\"{}\" text-anchor=\"{anchor}\">{}</text>",
                HEIGHT - PADDING,
                format_time(time, span)
            );
        }
    }

    /// Draws the prediction intervals as one polygon: along the upper bounds, and back along the
    /// lower.
    fn prediction_band(&mut self, predictions: &[Prediction]) {
        let band: Vec<_> = predictions
            .iter()
            .filter(|step| step.low.is_finite() && step.high.is_finite())
            .collect();
        if band.is_empty() {
            return;
        }
        let upper = band.iter().map(|step| (step.time, step.high));
        let lower = band.iter().rev().map(|step| (step.time, step.low));
        let corners: Vec<String> = upper
            .chain(lower)
            .map(|(time, value)| format!("{:.1},{:.1}", self.x(time), self.y(value)))
            .collect();
        let _ = write!(self.out, "<polygon class=\"band\" points=\"{}\"/>", corners.join(" "));
    }

    fn mark(&mut self, mark: &Mark) {
        let mut left = self.x(mark.start.max(self.axes.first));
        let right = self.x(mark.end.min(self.axes.last));
        let mut width = right - left;
        if width < MIN_MARK_WIDTH {
            left = (left + right) / 2.0 - MIN_MARK_WIDTH / 2.0;
            width = MIN_MARK_WIDTH;
        }
        let _ = write!(
            self.out,
            "<rect class=\"mark\" x=\"{left:.1}\" y=\"4\" width=\"{width:.1}\" \
             height=\"{}\"><title>{}</title></rect>",
            HEIGHT - BOTTOM_MARGIN - PADDING,
            escape(&mark.text)
        );
    }

    /// Draws a curve in a `class` of [`STYLE`]. A value that is not finite interrupts it.
    fn line(&mut self, class: &str, points: &[(i64, f64)]) {
        if points.is_empty() {
            return;
        }
        let pixel_columns = points.chunk_by(|&(time, value), &(next_time, next_value)| {
            self.x(time).floor() == self.x(next_time).floor()
                && value.is_finite() == next_value.is_finite()
        });

        // In an SVG path, `M` moves to a point and `L` draws a line to it.
        let mut path = String::new();
        let mut command = 'M';
        for column in pixel_columns {
            let (_, first_value) = column[0];
            if !first_value.is_finite() {
                command = 'M';
                continue;
            }
            for index in outline(column) {
                let (time, value) = column[index];
                let _ = write!(path, "{command}{:.1} {:.1}", self.x(time), self.y(value));
                command = 'L';
            }
        }
        let _ = write!(self.out, "<path class=\"{class}\" d=\"{path}\"/>");
    }
}

/// The indices of the first, lowest, highest and last point of a pixel column, in order and each
/// once. These look the same as all points, and keep the page small.
fn outline(column: &[(i64, f64)]) -> impl Iterator<Item = usize> {
    let by_value = |one: &usize, other: &usize| column[*one].1.total_cmp(&column[*other].1);
    let lowest = (0..column.len()).min_by(by_value).unwrap_or_default();
    let highest = (0..column.len()).max_by(by_value).unwrap_or_default();
    let last = column.len() - 1;
    (0..=last).filter(move |index| [0, lowest, highest, last].contains(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_and_peaks_stay() {
        let points = (0..100_000).map(|time| (time, if time == 500 { 7.0 } else { 0.0 })).collect();
        let mark = Mark { start: 400, end: 600, text: "<b>".into() };
        let chart = Chart { title: "a\"b".into(), points, marks: vec![mark], ..Chart::default() };
        let report = Page {
            title: "<script>alert(1)</script>".into(),
            charts: vec![(chart, String::new())],
            headers: vec!["A".into()],
            rows: vec![vec!["<td>".into()]],
            ..Page::default()
        };
        let page = render(&report);
        assert!(
            !page.contains("<script>")
                && page.contains("&lt;script&gt;")
                && page.contains("&lt;b&gt;")
        );
        assert!(page.len() < 60_000 && page.contains(" 6.0L"), "{} bytes", page.len());
    }
}
