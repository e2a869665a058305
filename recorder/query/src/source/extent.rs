//! The row count and time range of a table, as far as the index knows them without reading rows.

use serde::{Deserialize, Serialize};
use tidewire_store::TableView;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    /// The exact row count. `None` if rows may overwrite each other, or a file is unreadable.
    pub(crate) rows: Option<u64>,
    /// The first and the last time. `None` if they are unknown or there are no rows.
    pub(crate) times: Option<(i64, i64)>,
}

impl Extent {
    /// Combines the extents of tables that have no row in common.
    pub(crate) fn union(parts: Vec<Self>) -> Self {
        let rows = parts.iter().map(|part| part.rows).sum();
        let knows_all_times = parts.iter().all(|part| part.times.is_some() || part.rows == Some(0));
        let times = if knows_all_times {
            parts.iter().filter_map(|part| part.times).reduce(Self::span)
        } else {
            None
        };
        Self { rows, times }
    }

    /// The shortest span that covers two others. Each is a first and a last time.
    pub(crate) fn span(
        (first, last): (i64, i64),
        (other_first, other_last): (i64, i64),
    ) -> (i64, i64) {
        (first.min(other_first), last.max(other_last))
    }

    /// The extent of a row table, from those of its layers: its files and its rows in memory.
    pub(crate) fn of(view: &TableView) -> Self {
        let mut layers = view.layer_extents();
        layers.sort_unstable();

        // Where layers overlap in time, a row of one may overwrite a row of another.
        let mut neighbours = layers.iter().zip(layers.iter().skip(1));
        let are_disjoint = neighbours.all(|((_, last, _), (next_first, ..))| last < next_first);
        Self {
            rows: are_disjoint.then(|| layers.iter().map(|(.., rows)| rows).sum()),
            times: layers.iter().map(|&(first, last, _)| (first, last)).reduce(Self::span),
        }
    }
}
