//! A self-contained HTML page, without scripts.

use std::fmt::Write;

use super::{Chart, format_time, short};

/// The size of a chart, and the margins for its labels.
const WIDTH: f64 = 1000.0;
const HEIGHT: f64 = 200.0;
const LEFT: f64 = 64.0;
const BOTTOM: f64 = 22.0;

#[derive(Debug, Default)]
pub struct Page {
    pub title: String,
    /// Lines below the title.
    pub notes: Vec<String>,
    /// Charts, each with a caption that may be empty.
    pub charts: Vec<(Chart, String)>,
    pub table: (Vec<String>, Vec<Vec<String>>),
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

pub fn page(page: &Page) -> String {
    let mut out = String::from("<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">");
    out += "<meta name=\"viewport\" content=\"width=device-width\">";
    let title = text(&page.title);
    let _ = write!(
        out,
        "<title>{title}</title><style>{STYLE}</style></head><body>\n<h1>{title}</h1>\n"
    );
    for note in &page.notes {
        let _ = writeln!(out, "<p>{}</p>", text(note));
    }
    for (chart, about) in &page.charts {
        let _ = writeln!(out, "<h2>{}</h2>", text(&chart.title));
        if !about.is_empty() {
            let _ = writeln!(out, "<p>{}</p>", text(about));
        }
        draw(&mut out, chart);
    }
    let (headers, rows) = &page.table;
    if !rows.is_empty() {
        let row = |cells: &[String], tag: &str| {
            let cells: String =
                cells.iter().map(|cell| format!("<{tag}>{}</{tag}>", text(cell))).collect();
            format!("<tr>{cells}</tr>\n")
        };
        out += "<table>";
        out += &row(headers, "th");
        rows.iter().for_each(|cells| out += &row(cells, "td"));
        out += "</table>";
    }
    out + "</body></html>\n"
}

/// Escapes text for HTML.
fn text(text: &str) -> String {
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

fn draw(out: &mut String, chart: &Chart) {
    let Some(((first, last), (low, high))) = chart.bounds() else { return };
    let span = last.saturating_sub(first);
    let x =
        |time: i64| LEFT + time.saturating_sub(first) as f64 / span as f64 * (WIDTH - LEFT - 4.0);
    let y = |value: f64| 6.0 + (high - value) / (high - low) * (HEIGHT - BOTTOM - 12.0);
    let _ = write!(
        out,
        "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"{}\">",
        text(&chart.title)
    );
    for part in 0..=2 {
        let value = low + (high - low) * f64::from(part) / 2.0;
        let (at, end) = (y(value), WIDTH - 4.0);
        let _ = write!(
            out,
            "<line class=\"grid\" x1=\"{LEFT}\" x2=\"{end}\" y1=\"{at:.1}\" y2=\"{at:.1}\"/>"
        );
        let _ = write!(
            out,
            "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            LEFT - 6.0,
            at + 4.0,
            short(value)
        );
    }
    for part in 0..=4 {
        let time = first.saturating_add((span as f64 * f64::from(part) / 4.0) as i64);
        let anchor = ["start", "middle", "middle", "middle", "end"][part as usize];
        let _ = write!(
            out,
            "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"{anchor}\">{}</text>",
            x(time),
            HEIGHT - 6.0,
            format_time(time, span)
        );
    }
    let band: Vec<_> =
        chart.predictions.iter().filter(|it| it.low.is_finite() && it.high.is_finite()).collect();
    if !band.is_empty() {
        let upper = band.iter().map(|it| (it.time, it.high));
        let lower = band.iter().rev().map(|it| (it.time, it.low));
        let points: Vec<String> = upper
            .chain(lower)
            .map(|(time, value)| format!("{:.1},{:.1}", x(time), y(value)))
            .collect();
        let _ = write!(out, "<polygon class=\"band\" points=\"{}\"/>", points.join(" "));
    }
    for mark in &chart.marks {
        if mark.end < first || mark.start > last {
            continue;
        }
        let (from, to) = (x(mark.start.max(first)), x(mark.end.min(last)));
        // A mark on a single value stays visible.
        let (from, width) =
            if to - from < 3.0 { ((from + to) / 2.0 - 1.5, 3.0) } else { (from, to - from) };
        let _ = write!(
            out,
            "<rect class=\"mark\" x=\"{from:.1}\" y=\"4\" width=\"{width:.1}\" height=\"{}\"><title>{}</title></rect>",
            HEIGHT - BOTTOM - 6.0,
            text(&mark.text)
        );
    }
    line(out, "beside", &chart.reference, &x, &y);
    line(out, "line", &chart.points, &x, &y);
    let predictions: Vec<(i64, f64)> =
        chart.predictions.iter().map(|it| (it.time, it.value)).collect();
    line(out, "ahead", &predictions, &x, &y);
    *out += "</svg>\n";
}

/// Draws a line. Of the points in one pixel column, only the first, minimum, maximum and last are drawn.
fn line(
    out: &mut String,
    class: &str,
    points: &[(i64, f64)],
    x: &dyn Fn(i64) -> f64,
    y: &dyn Fn(f64) -> f64,
) {
    if points.is_empty() {
        return;
    }
    let _ = write!(out, "<path class=\"{class}\" d=\"");
    let mut pen = 'M';
    for near in points.chunk_by(|one, other| {
        x(one.0).floor() == x(other.0).floor() && one.1.is_finite() == other.1.is_finite()
    }) {
        if !near[0].1.is_finite() {
            pen = 'M';
            continue;
        }
        let place = |least: bool| {
            let order = |one: &usize, other: &usize| near[*one].1.total_cmp(&near[*other].1);
            let places = 0..near.len();
            (if least { places.min_by(order) } else { places.max_by(order) }).unwrap_or_default()
        };
        let mut places = [0, place(true), place(false), near.len() - 1];
        places.sort_unstable();
        for (nth, at) in places.into_iter().enumerate() {
            if nth == 0 || at != places[nth - 1] {
                let _ = write!(out, "{pen}{:.1} {:.1}", x(near[at].0), y(near[at].1));
                pen = 'L';
            }
        }
    }
    *out += "\"/>";
}

#[cfg(test)]
mod tests {
    use super::super::Mark;
    use super::*;

    #[test]
    fn text_stays_text_and_peaks_stay() {
        let points = (0..100_000).map(|at| (at, if at == 500 { 7.0 } else { 0.0 })).collect();
        let mark = Mark { start: 400, end: 600, text: "<b>".into() };
        let chart = Chart { title: "a\"b".into(), points, marks: vec![mark], ..Chart::default() };
        let about = Page {
            title: "<script>alert(1)</script>".into(),
            charts: vec![(chart, String::new())],
            table: (vec!["A".into()], vec![vec!["<td>".into()]]),
            ..Page::default()
        };
        let page = page(&about);
        assert!(
            !page.contains("<script>")
                && page.contains("&lt;script&gt;")
                && page.contains("&lt;b&gt;")
        );
        assert!(page.len() < 60_000 && page.contains(" 6.0L"), "{} bytes", page.len());
    }
}
