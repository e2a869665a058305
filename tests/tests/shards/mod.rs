//! A cluster of several replica groups. The oracle in `recorder/server` compares the results of
//! queries in depth, and `cluster_recording` has the recorders on the bus.
//!
//! This file has the data that the submodules share: the table `load`, with 64 collection points.

mod faults;
mod membership;
mod outage;
mod protocols;
mod settings;

use tidewire_tests::{Node, until};

const HOUR: i64 = 3_600_000_000_000;

/// One row of `load` with the value 1 for each collection point. Without a time the server assigns
/// it.
fn load_lines(points: &[String], time: Option<i64>) -> String {
    let time = time.map_or(String::new(), |time| format!(" {time}"));
    points.iter().map(|point| format!("load,point={point} value=1{time}\n")).collect()
}

fn all_points() -> Vec<String> {
    (0..64).map(|index| format!("p{index}")).collect()
}

/// Waits until a recorder counts this many rows of `load`. More than that never go away, so they
/// fail at once.
#[track_caller]
fn await_rows(node: &Node<'_>, rows: usize) {
    until(&format!("{} has {rows} rows", node.http), || {
        let result = node.web().sql("SELECT count(value + 0) FROM load");
        let found = result.parse::<usize>().ok();
        assert!(found <= Some(rows), "{result} rows, not {rows}");
        let is_complete = found == Some(rows);
        if !is_complete {
            println!("{result} of {rows} rows");
        }
        is_complete
    });
}
