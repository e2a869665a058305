//! The path of a sample through `tidewire record`, `replay` and `bridge`, with another vendor's
//! programs at both ends.
//!
//! Each result is a ratio to the *direct* route of the same round, on which the writer reaches the
//! reader without Tidewire. All endpoints are RELIABLE and KEEP_ALL, and all processes share all
//! CPUs. There are three loads:
//!
//! - **Throughput:** Cyclone DDS's `ddsperf` writes 100 instances as fast as it can. A rate counts
//!   what reaches the ddsperf reader, or the recorder's disk, while the writer runs. Stalls lower
//!   it, and a backlog that arrives later does not raise it.
//! - **Latency:** ddsperf writes 1,000 samples of 64 bytes a second. The latency is the time of
//!   reception, by the ddsperf reader or the recorder, minus the source time. ddsperf reports
//!   percentiles for each second, so every route has the median over its seconds.
//! - **500 topics:** 50 participants of plain Cyclone DDS write ten topics each, slowly until all
//!   flow and then as fast as they can.
//!
//! A sample is *lost* if it never arrives although an earlier one did, and *out of order* if it
//! arrives after a later one of its instance. ddsperf does not tell how many it wrote, so only the
//! 500 topics also count losses after the last sample that arrived.
//!
//! Not measured: two machines, network cards, several readers.
//!
//! ```
//! use tidewire_bench::flow::Options;
//!
//! let options = Options { runs: 3, only: "bridge".into(), ..Options::default() };
//! assert_eq!(options.sizes, [64, 1 << 10, 1 << 16, 1 << 20]);
//! ```

mod bridges;
mod ddsperf;
mod outcome;
pub(crate) mod program;
mod recorder;
pub(crate) mod rig;
mod route;
mod stream;
mod tally;
mod topics;

use std::path::{Path, PathBuf};

use crate::dds::ddsperf::{Ddsperf, HOW_TO_INSTALL};
use crate::figure::rotated;
use crate::tsdb::{Listener, Programs};
use crate::{BenchError, disk};
use ddsperf::Load;
use outcome::{LATENCY, MANY_TOPICS, Quantity, Run, THROUGHPUT};
use rig::Rig;
use route::Route;
use stream::Stream;

pub use outcome::Outcome;
pub use topics::far_end;

/// What is measured.
#[derive(Clone, Debug)]
pub struct Options {
    pub runs: usize,
    /// How long a writer writes in each run: at least 2, since a reader's first second does not
    /// count.
    pub seconds: u32,
    /// The sample sizes for throughput, in bytes: at least 16.
    pub sizes: Vec<usize>,
    /// Only the measurements whose name contains this are run, with their baselines.
    pub only: String,
    /// Without it, ddsperf is looked for as by [`crate::dds::run`].
    pub ddsperf: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            runs: 5,
            seconds: 4,
            sizes: vec![64, 1 << 10, 1 << 16, 1 << 20],
            only: String::new(),
            ddsperf: None,
        }
    }
}

/// Measures in a temporary folder below `scratch`. `tidewire bench flow --far-end JOB` must call
/// [`far_end`]. The results of each load are added to `outcomes`, so that a later failure leaves
/// them to the caller.
///
/// # Errors
/// ddsperf is missing, `only` selects nothing, a program fails, no sample arrives, or `stop` was
/// set. Losses are results, not errors.
pub fn run(
    options: &Options,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
    outcomes: &mut Vec<Outcome>,
) -> Result<(), BenchError> {
    let ddsperf = find_ddsperf(options.ddsperf.as_deref())?;
    (listener.note)(&format!("ddsperf is {}", ddsperf.path().display()));
    let scratch = disk::temp_dir(scratch).map_err(|error| {
        fail(format!("cannot create a folder in {}: {error}", scratch.display()))
    })?;
    let rig =
        Rig { programs, scratch: scratch.path(), seconds: options.seconds, stop: listener.stop };
    let mut rounds = Rounds { options, progress: listener.progress, outcomes };

    for &bytes in &options.sizes {
        let mut stream = Stream::new(&rig, &ddsperf, Load::unthrottled(bytes));
        let load = format!("throughput, {}", size_name(bytes));
        rounds.compare(&load, &Route::ALL, &THROUGHPUT, |route| stream.measure(route))?;
    }
    let summaries = outcome::summaries(rounds.outcomes);
    rounds.outcomes.extend(summaries);

    let mut stream = Stream::new(&rig, &ddsperf, Load::LATENCY);
    rounds.compare("latency", &Route::LIVE, &LATENCY, |route| stream.measure(route))?;

    if cfg!(feature = "cyclone") {
        let load = format!("{} topics", topics::TOPICS);
        rounds.compare(&load, &Route::LIVE, &MANY_TOPICS, |route| topics::measure(&rig, route))?;
    } else {
        (listener.note)(topics::NEEDS_CYCLONE);
    }

    if outcomes.is_empty() {
        let examples = "try `record`, `bridge`, `64 B`, `latency` or `topics`";
        return Err(fail(format!("no measurement has `{}` in its name: {examples}", options.only)));
    }
    Ok(())
}

fn find_ddsperf(given: Option<&Path>) -> Result<Ddsperf, BenchError> {
    Ddsperf::find(given).ok_or_else(|| match given {
        Some(given) => fail(format!("there is no program {}", given.display())),
        None => {
            fail(format!("it needs Cyclone DDS's ddsperf, which is not here: {HOW_TO_INSTALL}"))
        }
    })
}

fn size_name(bytes: usize) -> String {
    if bytes.is_multiple_of(1 << 20) {
        format!("{} MB", bytes >> 20)
    } else if bytes.is_multiple_of(1 << 10) {
        format!("{} KB", bytes >> 10)
    } else {
        format!("{bytes} B")
    }
}

/// Alternates the routes, so that a busy machine slows all of them.
struct Rounds<'a> {
    options: &'a Options,
    progress: &'a mut dyn FnMut(&str),
    outcomes: &'a mut Vec<Outcome>,
}

impl Rounds<'_> {
    /// Measures the selected routes under one load. One run of the direct route is the baseline for
    /// all others of its round.
    fn compare(
        &mut self,
        load: &str,
        routes: &[Route],
        quantities: &[Quantity],
        mut measure: impl FnMut(Route) -> Result<Run, BenchError>,
    ) -> Result<(), BenchError> {
        let mut selected = routes.to_vec();
        selected.retain(|route| {
            quantities
                .iter()
                .any(|quantity| quantity.name(load, *route).contains(&self.options.only))
        });
        match selected.first() {
            None => return Ok(()),
            Some(Route::Direct) => {}
            Some(_) => selected.insert(0, Route::Direct),
        }

        let mut runs = vec![Vec::new(); selected.len()];
        for (round, index) in rotated(self.options.runs, selected.len()) {
            let route = selected[index];
            let step =
                format!("{load}, run {} of {}: {}", round + 1, self.options.runs, route.name());
            (self.progress)(&step);
            let run = measure(route).map_err(|error| fail(format!("{step}: {}", error.what)))?;
            runs[index].push(run);
        }

        for quantity in quantities {
            for (route, of_route) in selected.iter().zip(&runs) {
                self.outcomes.push(Outcome::of_runs(load, *route, quantity, of_route, &runs[0]));
            }
        }
        Ok(())
    }
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "flow", what: what.to_string() }
}
