//! The time-weighted totals `increase`, `integral`, `time_weighted_avg` and `time_in_state`.
//!
//! `cases` has small examples. `property` compares random statements on the machines of `plant`
//! with the results of `model`. This file has the helpers that they share.

mod cases;
mod model;
mod plant;
mod property;

use std::sync::Arc;
use std::time::Duration;

use tidewire_query::rollup::{Builder, Spec};
use tidewire_store::{Rollup, Store, TableName};

use crate::common::{NOON, SECOND};

/// A time in SQL, from seconds after noon.
fn sql_time(second: i64) -> String {
    format!("to_timestamp_nanos({})", NOON + second * SECOND)
}

/// Builds rollups of all tables. The builder that it returns can update them later.
fn roll_up(store: &Arc<Store>, window_seconds: u64) -> Builder {
    let spec = Spec { tables: "*".into(), every: Duration::from_secs(window_seconds), keep: None };
    let mut builder = Builder::new(store.clone(), vec![spec]);
    builder.run_once().unwrap();
    builder
}

/// Leaves only the rollups of the rows of `plant` before a second.
fn expire(store: &Store, second: i64) {
    let until = NOON + second * SECOND;

    // Without its replicator, the store of a cluster changes only itself.
    let replicator = store.replicator();
    store.set_replicator(None);
    let rollups = store.rollups().into_iter().map(|rollup| Rollup { fixed: until, ..rollup });
    store.set_rollups(rollups.collect()).unwrap();
    let table = TableName::new("plant");
    let times = i64::MIN..=until - 1;
    if let Some(view) = store.tables().view(&table, &times).unwrap() {
        store.delete(&table, &view.series_in(&times), &times).unwrap();
    }
    store.sync().unwrap();
    store.set_replicator(replicator);
}
