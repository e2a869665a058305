//! *Floors* are the times before which a replica may lack data that others have.
//!
//! Retention removes whole files, and the files of replicas differ. So replicas are compared only
//! from their floors on.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use crate::catalog::Table;

/// A table, or a topic as a table of the default database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source {
    pub name: TableName,
    pub is_topic: bool,
}

/// A time for each table and topic, in ns since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Floor>", into = "Vec<Floor>")]
pub struct Floors(BTreeMap<Source, i64>);

/// An element of the list as which [`Floors`] is serialised, since JSON has only strings as keys.
#[derive(Serialize, Deserialize)]
struct Floor {
    table: Table,
    is_topic: bool,
    time: i64,
}

impl Floors {
    /// The floor of a table or topic, or `i64::MIN` if it has none.
    pub(crate) fn of(&self, source: &Source) -> i64 {
        self.0.get(source).copied().unwrap_or(i64::MIN)
    }

    /// Raises each floor to that of `other`, and returns whether one was lower.
    pub fn raise_to(&mut self, other: &Self) -> bool {
        let mut has_risen = false;
        for (source, time) in &other.0 {
            if *time > self.of(source) {
                self.0.insert(source.clone(), *time);
                has_risen = true;
            }
        }
        has_risen
    }

    /// Collects floors. If a source has several times, the latest counts.
    pub(crate) fn new(times: impl Iterator<Item = (Source, i64)>) -> Self {
        let mut floors = BTreeMap::new();
        for (source, time) in times {
            let floor = floors.entry(source).or_insert(time);
            *floor = time.max(*floor);
        }
        Self(floors)
    }
}

impl From<Vec<Floor>> for Floors {
    fn from(floors: Vec<Floor>) -> Self {
        Self::new(floors.into_iter().map(|Floor { table, is_topic, time }| {
            let source = Source { name: table.into(), is_topic };
            (source, time)
        }))
    }
}

impl From<Floors> for Vec<Floor> {
    fn from(floors: Floors) -> Self {
        let floor = |(source, time): (Source, i64)| Floor {
            table: (&source.name).into(),
            is_topic: source.is_topic,
            time,
        };
        floors.0.into_iter().map(floor).collect()
    }
}
