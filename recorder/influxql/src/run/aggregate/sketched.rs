//! `sketch()`: returns the quantile sketch of each window as text, from which percentiles can be
//! estimated later.

use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::sketch::Sketch;
use crate::value::Value;

/// A sketch of each window.
#[derive(Default)]
pub(super) struct SketchAccumulator {
    windows: Vec<Sketch>,
}

impl Accumulator for SketchAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let sketch = window_state(&mut self.windows, window);
        sketch.extend(rows.present().filter_map(|row| rows.column.get(row).as_f64()));
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        if let Some(sketch) = self.windows.get(window)
            && sketch.count() > 0
        {
            out.push(Point::new(start, Value::Text(sketch.to_string().into())));
        }
    }
}
