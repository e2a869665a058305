//! Draws a chart for a terminal, in Braille characters.
//!
//! Each character is a *cell* of 2 × 4 dots. Positions `x` and `y` count dots from the top left. A
//! cell has only one colour, so whole columns of cells are coloured.

use tidewire_edge::base::output::{BOLD, CYAN, DIM, RED, paint, plain};

use super::{Axes, Chart, format_time, short};

/// The width of the value labels, in characters.
const MARGIN: usize = 9;

const MIN_COLUMNS: usize = 20;

/// The highest and the lowest value each need a line for their label.
const MIN_LINES: usize = 2;

const CELL_WIDTH: usize = 2;
const CELL_HEIGHT: usize = 4;

/// The code of a Braille character is that of the blank one, plus a bit for each dot.
const BLANK_BRAILLE: u32 = 0x2800;
const DOT_BITS: [[u8; CELL_WIDTH]; CELL_HEIGHT] =
    [[0x01, 0x08], [0x02, 0x10], [0x04, 0x20], [0x40, 0x80]];

/// What a column of characters stands for.
#[derive(Clone, Copy, PartialEq)]
enum ColumnKind {
    Usual,
    Marked,
    Prediction,
}

/// Draws a chart that is `width` characters wide and, without its labels, `height` lines high.
pub fn terminal(chart: &Chart, width: usize, height: usize) -> String {
    let Some(axes) = chart.bounds() else { return String::new() };
    let columns = width.saturating_sub(MARGIN + 1).max(MIN_COLUMNS);
    let lines = height.max(MIN_LINES);
    let mut canvas = BrailleCanvas { axes, columns, lines, cells: vec![0; columns * lines] };
    canvas.draw_curve(chart);
    canvas.draw_prediction_intervals(chart);
    let kinds = canvas.column_kinds(chart);

    let mut out = format!("{}\n", paint(BOLD, &plain(&chart.title)));
    for (line, cells) in canvas.cells.chunks(columns).enumerate() {
        let label = if line == 0 {
            short(axes.high)
        } else if line == lines - 1 {
            short(axes.low)
        } else {
            String::new()
        };
        out += &format!("{label:>MARGIN$} {}\n", render_line(cells, &kinds));
    }
    if kinds.contains(&ColumnKind::Marked) {
        // Marks must be visible without colours, too.
        let signs = kinds.iter().map(|kind| if *kind == ColumnKind::Marked { '▲' } else { ' ' });
        let signs: String = signs.collect();
        out += &format!("{:MARGIN$} {}\n", "", paint(RED, signs.trim_end()));
    }

    let first = format_time(axes.first, axes.span_ns());
    let last = format_time(axes.last, axes.span_ns());
    let padding = columns.saturating_sub(first.len());
    out += &format!("{:MARGIN$} {}\n", "", paint(DIM, &format!("{first}{last:>padding$}")));
    out
}

/// A line of cells as characters, with one colour for each run of columns of the same kind.
fn render_line(cells: &[u8], kinds: &[ColumnKind]) -> String {
    let mut characters =
        cells.iter().filter_map(|dots| char::from_u32(BLANK_BRAILLE + u32::from(*dots)));
    let mut line = String::new();
    for run in kinds.chunk_by(|one, other| one == other) {
        let text: String = characters.by_ref().take(run.len()).collect();
        line += &match run[0] {
            ColumnKind::Usual => text,
            ColumnKind::Marked => paint(RED, &text),
            ColumnKind::Prediction => paint(CYAN, &text),
        };
    }
    line
}

#[derive(Clone, Copy)]
struct Dot {
    x: usize,
    y: usize,
}

struct BrailleCanvas {
    axes: Axes,
    columns: usize,
    lines: usize,
    /// The bits of each cell's dots, line by line.
    cells: Vec<u8>,
}

impl BrailleCanvas {
    fn x(&self, time: i64) -> usize {
        nearest_dot(self.axes.x_fraction(time), CELL_WIDTH * self.columns)
    }

    fn dot_at(&self, time: i64, value: f64) -> Dot {
        Dot {
            x: self.x(time),
            y: nearest_dot(self.axes.y_fraction(value), CELL_HEIGHT * self.lines),
        }
    }

    fn set(&mut self, Dot { x, y }: Dot) {
        let cell = y / CELL_HEIGHT * self.columns + x / CELL_WIDTH;
        self.cells[cell] |= DOT_BITS[y % CELL_HEIGHT][x % CELL_WIDTH];
    }

    /// Connects the values, and after them the predictions. A value that is not finite leaves a
    /// gap.
    fn draw_curve(&mut self, chart: &Chart) {
        let mut previous = None;
        for (time, value) in chart.points.iter().copied().chain(chart.predicted_points()) {
            if !value.is_finite() {
                previous = None;
                continue;
            }
            let dot = self.dot_at(time, value);
            self.draw_line(previous.unwrap_or(dot), dot);
            previous = Some(dot);
        }
    }

    fn draw_line(&mut self, from: Dot, to: Dot) {
        let steps = to.x.abs_diff(from.x).max(to.y.abs_diff(from.y)).max(1);
        for step in 0..=steps {
            let interpolate = |from: usize, to: usize| {
                let offset = (to as f64 - from as f64) * step as f64 / steps as f64;
                (from as f64 + offset).round() as usize
            };
            self.set(Dot { x: interpolate(from.x, to.x), y: interpolate(from.y, to.y) });
        }
    }

    /// Draws the bounds of every second prediction, so that they look unlike the values.
    fn draw_prediction_intervals(&mut self, chart: &Chart) {
        for prediction in chart.predictions.iter().step_by(2) {
            if prediction.low.is_finite() && prediction.high.is_finite() {
                self.set(self.dot_at(prediction.time, prediction.low));
                self.set(self.dot_at(prediction.time, prediction.high));
            }
        }
    }

    fn column_kinds(&self, chart: &Chart) -> Vec<ColumnKind> {
        let column = |time| self.x(time) / CELL_WIDTH;
        let mut kinds = vec![ColumnKind::Usual; self.columns];
        if let Some(first) = chart.predictions.first() {
            kinds[column(first.time)..].fill(ColumnKind::Prediction);
        }
        for mark in chart.marks.iter().filter(|mark| self.axes.shows(mark)) {
            kinds[column(mark.start.max(self.axes.first))..=column(mark.end)]
                .fill(ColumnKind::Marked);
        }
        kinds
    }
}

/// The index of the dot at a `fraction` of an axis that has `dots` of them.
fn nearest_dot(fraction: f64, dots: usize) -> usize {
    ((fraction * (dots - 1) as f64).round() as usize).min(dots - 1)
}

#[cfg(test)]
mod tests {
    use super::super::{Mark, Prediction};
    use super::*;

    #[test]
    fn a_peak_stands_where_it_is() {
        let points = (0..200)
            .map(|index| (index * 1_000_000_000, if index == 100 { 9.0 } else { 0.0 }))
            .collect();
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
        let index = row.iter().position(|c| *c > '\u{2800}').unwrap();
        assert_eq!(lines[5].chars().nth(index), Some('▲'), "{drawn}");
        assert!(
            lines[1].trim_start().starts_with("9.000") && lines[6].ends_with("00:03:21"),
            "{drawn}"
        );
        assert_eq!(terminal(&Chart::default(), 50, 4), "");
    }
}
