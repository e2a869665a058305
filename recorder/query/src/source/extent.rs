//! Statistics of a table that need no reading.

use serde::{Deserialize, Serialize};
use tidewire_store::TableView;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    /// The exact row count. `None` if rows may overwrite each other, or a file is unreadable.
    pub(crate) rows: Option<u64>,
    pub(crate) times: Option<(i64, i64)>,
}

impl Extent {
    /// That of tables without a common row.
    pub(crate) fn union(all: Vec<Self>) -> Self {
        let has_times = all.iter().all(|it| it.times.is_some() || it.rows == Some(0));
        let times = all.iter().filter_map(|it| it.times).reduce(Self::span);
        Self { rows: all.iter().map(|it| it.rows).sum(), times: times.filter(|_| has_times) }
    }

    /// The first and last time of both.
    pub(crate) fn span(one: (i64, i64), other: (i64, i64)) -> (i64, i64) {
        (one.0.min(other.0), one.1.max(other.1))
    }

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
