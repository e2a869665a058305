//! Builds a quantile sketch of each window, for later percentiles.

use crate::run::fold::{Accumulator, Part, Point, state};
use crate::sketch::Sketch;
use crate::value::Value;

/// A sketch of each window.
#[derive(Default)]
pub(super) struct Sketched {
    windows: Vec<Sketch>,
}

impl Accumulator for Sketched {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let sketch = state(&mut self.windows, window);
        sketch.extend(part.present().filter_map(|row| part.column.get(row).as_f64()));
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let sketch = self.windows.get(window).filter(|sketch| sketch.count() > 0);
        let text = |sketch: &Sketch| Value::Text(sketch.to_string().into());
        out.extend(sketch.map(|sketch| Point::new(start, text(sketch))));
    }
}
