//! Clusters beside one recorder, as if each recorder had a machine of its own.
//!
//! Each gets the same quota of this machine's CPUs. `replicas` adds recorders to one replica group,
//! and `groups` adds groups. The rows are those of [`tsdb`](crate::tsdb). A row counts as written
//! once it is acknowledged: then a majority of its group has it on disk. Not measured: networks,
//! and separate disks.

mod groups;
mod recorders;
mod replicas;

use std::path::Path;
use std::time::Duration;

use crate::tsdb::{Listener, Programs};
use crate::{BenchError, Figure};
use recorders::ClusterBench;

/// The size of the measurements of several groups.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// A scan reads half as many rows. A run writes a twentieth for each group, or a 25th as new
    /// series.
    pub rows: usize,
    /// The pause before the scans, in which recorders flush and compact their files.
    pub rest: Duration,
}

impl Default for Scale {
    fn default() -> Self {
        Self { rows: 10_000_000, rest: Duration::from_secs(20) }
    }
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "cluster", what: what.to_string() }
}

/// Runs the measurements whose name contains `only`, in a temporary folder below `scratch`.
///
/// # Errors
/// A recorder does not start, refuses the rows or lacks some, or the run is interrupted.
pub fn run(
    runs: usize,
    only: &str,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
) -> Result<Vec<Figure>, BenchError> {
    run_at(Scale::default(), runs, only, programs, scratch, listener)
}

/// Works like [`run`] at another scale.
///
/// # Errors
/// It fails like [`run`].
pub fn run_at(
    scale: Scale,
    runs: usize,
    only: &str,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
) -> Result<Vec<Figure>, BenchError> {
    let mut bench = ClusterBench::new(programs, scratch, listener);
    let mut figures = Vec::new();
    if replicas::names().any(|name| name.contains(only)) {
        figures = replicas::measure(runs, &mut bench)?;
    }
    figures.extend(groups::measure(scale, runs, only, &mut bench)?);
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}
