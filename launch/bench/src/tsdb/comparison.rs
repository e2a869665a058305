//! Compares one quantity across the databases. Tidewire is set beside the best of the others.

use std::collections::BTreeMap;

use serde::Serialize;

use super::database::Database;
use crate::{Figure, median};

/// A measurement of Tidewire, and those of the other databases.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// Tidewire beside the better one of the others.
    #[serde(flatten)]
    pub figure: Figure,
    /// The median of each of the others.
    pub peers: BTreeMap<&'static str, f64>,
    /// Whether all returned the same results, if this measures a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agree: Option<bool>,
}

/// Which values are good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    Less,
    More,
}

impl Comparison {
    /// Compares the runs of each database, Tidewire first. A database without runs did not take
    /// part.
    pub fn of_runs(
        name: String,
        unit: &'static str,
        better: Better,
        runs: &[(Database, Vec<f64>)],
    ) -> Self {
        let ours: &[f64] = runs.first().map_or(&[], |(_, runs)| runs);
        let others = runs.iter().skip(1).filter(|(_, runs)| !runs.is_empty());
        let best = others.clone().min_by(|(_, a), (_, b)| {
            let order = median(a).total_cmp(&median(b));
            if better == Better::Less { order } else { order.reverse() }
        });
        let (peer, theirs) = best.map_or(("", &[][..]), |(peer, runs)| (peer.name(), runs));
        Self {
            figure: Figure::of_runs(name, unit, ours, peer, theirs),
            peers: others.map(|(peer, runs)| (peer.name(), median(runs))).collect(),
            agree: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_better_one_of_the_others_stands_beside_us() {
        let runs = [
            (Database::Tidewire, vec![4.0]),
            (Database::VictoriaMetrics, vec![2.0]),
            (Database::InfluxDb, vec![8.0]),
        ];
        let line = |better| Comparison::of_runs("x".into(), "ms", better, &runs);
        let (less, more) = (line(Better::Less), line(Better::More));
        assert_eq!((less.figure.peer, less.figure.ratio), ("VictoriaMetrics", 2.0));
        assert_eq!((more.figure.peer, more.figure.ratio), ("InfluxDB", 0.5));
        let json = serde_json::to_value(less).unwrap();
        assert_eq!(json["peers"], serde_json::json!({"InfluxDB": 8.0, "VictoriaMetrics": 2.0}));
        assert_eq!((&json["ours"], json.get("agree")), (&4.0.into(), None));
    }

    #[test]
    fn alone_there_is_nothing_to_compare_with() {
        let alone = [(Database::Tidewire, vec![4.0]), (Database::InfluxDb, vec![])];
        let line = Comparison::of_runs("x".into(), "ms", Better::Less, &alone);
        assert!(line.figure.ours == 4.0 && line.figure.ratio.is_nan() && line.peers.is_empty());
    }
}
