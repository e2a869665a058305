//! `tidewire serve` beside VictoriaMetrics and InfluxDB, on the devops load of the Time Series
//! Benchmark Suite (TSBS).
//!
//! Each database runs on loopback in a folder of its own, with its defaults. One after the other
//! ingests the same rows and settles. Then all run the same queries in turn, each in its own
//! language, and the results are compared. A row counts as written once it is acknowledged:
//! Tidewire has it on disk then, the others in memory. Not measured: networks, many concurrent
//! users.
//!
//! ```
//! use tidewire_bench::tsdb::{Load, SHAPES};
//!
//! let load = Load { hosts: 2, hours: 1.0, ..Load::default() };
//! assert_eq!(load.rows(), 720);
//! let line = String::from_utf8(load.lines().take(1))?;
//! assert!(line.starts_with("cpu,hostname=host_0,region="));
//! assert_eq!(SHAPES[0].name, "single-groupby-1-1-1");
//! # Ok::<(), std::string::FromUtf8Error>(())
//! ```

mod client;
mod comparison;
mod database;
mod influxql;
mod load;
mod metricsql;
mod query;
mod read;
mod result;
mod server;
mod write;

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::{BenchError, disk};

pub use client::Client;
pub use comparison::Comparison;
pub(crate) use database::Database;
pub use load::{Lines, Load};
pub use query::{Query, SHAPES, Shape};
pub(crate) use server::Server;

/// What is measured.
#[derive(Clone, Debug)]
pub struct Options {
    pub load: Load,
    /// Rows of a write; the writes of each size take turns.
    pub batches: Vec<usize>,
    /// Concurrent writing connections.
    pub clients: usize,
    /// Queries of each shape.
    pub questions: usize,
    /// How long files must be unchanged for a database to count as settled.
    pub rest: Duration,
    /// Only the measurements whose name contains this are run.
    pub only: String,
}

/// The programs of this machine.
pub struct Programs<'a> {
    /// `tidewire` itself.
    pub tidewire: &'a Path,
    /// A command that runs a program with its arguments and ends it when this process ends.
    pub run: &'a dyn Fn(&[String]) -> Command,
}

/// Receives progress, and can interrupt.
pub struct Listener<'a> {
    /// The current step.
    pub progress: &'a mut dyn FnMut(&str),
    /// A note to show at the end, too.
    pub note: &'a mut dyn FnMut(&str),
    /// Set to end the benchmark early, with an error.
    pub stop: &'a AtomicBool,
}

/// Measures in a temporary folder below `scratch`. A database that is not installed is left out.
///
/// # Errors
/// A database does not start or refuses the rows, or `stop` was set.
pub fn run(
    options: &Options,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
) -> Result<Vec<Comparison>, BenchError> {
    let scratch = disk::temp_dir(scratch).map_err(fail)?;
    let mut servers = Vec::new();
    let mut written = Vec::new();
    for database in Database::ALL {
        if let Some(why) = database.missing() {
            (listener.note)(&why);
            continue;
        }
        (listener.progress)(&format!("{} starts", database.name()));
        let mut server =
            Server::start(database, programs, scratch.path(), options.clients, listener.stop)?;
        written.push((database, write::measure(&mut server, options, listener)?));
        servers.push(server);
    }

    let mut comparisons = write::comparisons(&written, options);
    comparisons.retain(|comparison| comparison.figure.name.contains(&options.only));
    comparisons.extend(read::measure(&mut servers, options, listener)?);
    Ok(comparisons)
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "tsdb", what: what.to_string() }
}

pub(crate) fn interrupted(stop: &AtomicBool) -> Result<(), BenchError> {
    if stop.load(Ordering::Relaxed) { Err(fail("interrupted")) } else { Ok(()) }
}

#[doc(hidden)]
#[deprecated(note = "use `Query`")]
pub type Question = Query;
