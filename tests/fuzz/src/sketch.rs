//! Fuzzes the text form of a rollup window's quantile sketch.

use tidewire_influxql::Sketch;

use crate::memory::bounded;

/// A sketch that parses has monotonic percentiles and round-trips.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    bounded(data.len(), || {
        let mut sketch = Sketch::default();
        if !sketch.merge_text(&text, f64::NEG_INFINITY, f64::INFINITY) {
            assert_eq!(sketch, Sketch::default());
            return;
        }

        let percentiles = [0.1, 0.5, 0.9].map(|part| sketch.percentile(part));
        assert!(
            percentiles.is_sorted() || percentiles.iter().flatten().any(|value| value.is_nan()),
            "{percentiles:?}"
        );

        let mut copy = Sketch::default();
        assert!(copy.merge_text(&sketch.to_string(), f64::NEG_INFINITY, f64::INFINITY));
        assert_eq!(copy, sketch);
    });
}

pub fn seeds() -> Vec<Vec<u8>> {
    let text = |numbers: &[f64]| {
        let mut sketch = Sketch::default();
        sketch.extend(numbers.iter().copied());
        sketch.to_string().into_bytes()
    };
    let many: Vec<f64> = (-500..500).map(|number| f64::from(number) / 7.0).collect();
    vec![text(&[]), text(&[0.0]), text(&[-1e300, f64::INFINITY, 1e-300]), text(&many)]
}
