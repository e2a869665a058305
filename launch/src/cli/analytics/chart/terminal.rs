//! Charts of Braille dots.

use super::{Chart, format_time, short};
use crate::base::output::{paint, plain};

/// The width of the value labels, in characters.
const MARGIN: usize = 9;

/// What a column of characters stands for.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Usual,
    Marked,
    Prediction,
}

/// Draws a chart that is `width` characters wide and, without its labels, `height` lines high.
pub fn terminal(chart: &Chart, width: usize, height: usize) -> String {
    let Some(((first, last), (low, high))) = chart.bounds() else { return String::new() };
    let columns = width.saturating_sub(MARGIN + 1).max(20);
    let height = height.max(2);
    let (dots, lines) = (2 * columns, 4 * height);
    let span = last.saturating_sub(first);
    let across = |time: i64| {
        let part = time.saturating_sub(first) as f64 / span as f64;
        ((part * (dots - 1) as f64).round() as usize).min(dots - 1)
    };
    let down = |value: f64| {
        let part = (high - value) / (high - low);
        ((part * (lines - 1) as f64).round() as usize).min(lines - 1)
    };
    let mut cells = vec![0u8; columns * height];
    let mut dot = |x: usize, y: usize| {
        const DOTS: [[u8; 2]; 4] = [[0x01, 0x08], [0x02, 0x10], [0x04, 0x20], [0x40, 0x80]];
        cells[y / 4 * columns + x / 2] |= DOTS[y % 4][x % 2];
    };
    let values = chart.predictions.iter().map(|it| (it.time, it.value));
    let mut before: Option<(usize, usize)> = None;
    for (time, value) in chart.points.iter().copied().chain(values) {
        if !value.is_finite() {
            before = None;
            continue;
        }
        let (x, y) = (across(time), down(value));
        let from = before.replace((x, y)).unwrap_or((x, y));
        // A straight line between neighbours.
        let steps = x.abs_diff(from.0).max(y.abs_diff(from.1)).max(1);
        for step in 0..=steps {
            let between = |from: usize, to: usize| {
                (from as f64 + (to as f64 - from as f64) * step as f64 / steps as f64).round()
                    as usize
            };
            dot(between(from.0, x), between(from.1, y));
        }
    }
    for (at, it) in chart.predictions.iter().enumerate() {
        let (x, ends) = (across(it.time), [it.low, it.high]);
        // Dotted, to distinguish the interval from values.
        if at % 2 == 0 && ends.iter().all(|end| end.is_finite()) {
            ends.iter().for_each(|end| dot(x, down(*end)));
        }
    }
    let mut kinds = vec![Kind::Usual; columns];
    if let Some(start) = chart.predictions.first() {
        kinds[across(start.time) / 2..].fill(Kind::Prediction);
    }
    for mark in &chart.marks {
        if mark.end >= first && mark.start <= last {
            kinds[across(mark.start.max(first)) / 2..=across(mark.end) / 2].fill(Kind::Marked);
        }
    }
    let mut out = format!("{}\n", paint("1", &plain(&chart.title)));
    for (line, cells) in cells.chunks(columns).enumerate() {
        let label = match line {
            0 => short(high),
            _ if line == height - 1 => short(low),
            _ => String::new(),
        };
        out += &format!("{label:>MARGIN$} ");
        let whole: Vec<(Kind, u8)> = kinds.iter().copied().zip(cells.iter().copied()).collect();
        for part in whole.chunk_by(|one, other| one.0 == other.0) {
            let dots = part.iter().map(|(_, dots)| char::from_u32(0x2800 + u32::from(*dots)));
            let text: String = dots.flatten().collect();
            out += &match part[0].0 {
                Kind::Usual => text,
                Kind::Marked => paint("31", &text),
                Kind::Prediction => paint("36", &text),
            };
        }
        out.push('\n');
    }
    if kinds.contains(&Kind::Marked) {
        // Marks must be visible without colours, too.
        let signs = kinds.iter().map(|kind| if *kind == Kind::Marked { '▲' } else { ' ' });
        let signs: String = signs.collect();
        out += &format!("{:MARGIN$} {}\n", "", paint("31", signs.trim_end()));
    }
    let (first, last) = (format_time(first, span), format_time(last, span));
    let padding = columns.saturating_sub(first.len());
    out += &format!("{:MARGIN$} {}\n", "", paint("2", &format!("{first}{last:>padding$}")));
    out
}

#[cfg(test)]
mod tests {
    use super::super::{Mark, Prediction};
    use super::*;

    #[test]
    fn a_peak_stands_where_it_is() {
        let points =
            (0..200).map(|at| (at * 1_000_000_000, if at == 100 { 9.0 } else { 0.0 })).collect();
        let mark = Mark { start: 99_000_000_000, end: 101_000_000_000, text: String::new() };
        let predictions = Prediction { time: 201_000_000_000, value: 0.0, low: -1.0, high: 1.0 };
        let chart = Chart {
            title: "level".into(),
            points,
            marks: vec![mark],
            predictions: vec![predictions],
            ..Chart::default()
        };
        let drawn = terminal(&chart, 50, 4);
        let lines: Vec<&str> = drawn.lines().collect();
        assert_eq!((lines.len(), lines[0]), (7, "level"));
        let row: Vec<char> = lines[1].chars().collect();
        assert_eq!(row.iter().filter(|c| **c > '\u{2800}').count(), 1, "{drawn}");
        let at = row.iter().position(|c| *c > '\u{2800}').unwrap();
        assert_eq!(lines[5].chars().nth(at), Some('▲'), "{drawn}");
        assert!(
            lines[1].trim_start().starts_with("9.000") && lines[6].ends_with("00:03:21"),
            "{drawn}"
        );
        assert_eq!(terminal(&Chart::default(), 50, 4), "");
    }
}
