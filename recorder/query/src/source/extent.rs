//! What is known of a table's rows without reading them.

use tidewire_store::TableView;
use tidewire_table::Layer;

/// How many rows there are, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    /// `None` if some of them may have series and time in common, and are one row then.
    pub(crate) rows: Option<u64>,
    /// The first and the last time.
    pub(crate) times: Option<(i64, i64)>,
}

impl Extent {
    /// Of all rows that a view has.
    pub(crate) fn of(view: &TableView) -> Self {
        let mut places = Self::places(view);
        places.sort_unstable();
        let apart = places.windows(2).all(|pair| pair[0].1 < pair[1].0);
        let last = places.iter().map(|place| place.1).max();
        Self {
            rows: apart.then(|| places.iter().map(|place| place.2).sum()),
            times: places.first().map(|place| place.0).zip(last),
        }
    }

    /// First and last time of each place where rows are, and how many.
    pub(crate) fn places(view: &TableView) -> Vec<(i64, i64, u64)> {
        let places = view.layers().iter().filter_map(|layer| {
            let (times, rows) = match layer {
                Layer::Run(run) => (run.times(), run.len() as u64),
                Layer::Part(part) => (part.times(), part.rows()),
            };
            times.map(|(first, last)| (first, last, rows))
        });
        places.collect()
    }
}
