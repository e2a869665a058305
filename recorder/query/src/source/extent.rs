//! Statistics of a table that need no reading.

use tidewire_store::TableView;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    /// The exact row count. `None` if rows may overwrite each other, or a file is unreadable.
    pub(crate) rows: Option<u64>,
    pub(crate) times: Option<(i64, i64)>,
}

impl Extent {
    pub(crate) fn of(view: &TableView) -> Self {
        let mut layers = view.layer_extents();
        layers.sort_unstable();
        let is_disjoint = layers.windows(2).all(|pair| pair[0].1 < pair[1].0);
        let last = layers.iter().map(|layer| layer.1).max();
        Self {
            rows: is_disjoint.then(|| layers.iter().map(|layer| layer.2).sum()),
            times: layers.first().map(|layer| layer.0).zip(last),
        }
    }
}
