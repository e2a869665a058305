//! The Cyclone backend at full speed, beside Cyclone DDS's own `ddsperf`.
//!
//! Both run as a user runs them, in two processes; each process has half of the CPUs. Both sides
//! write and take the same type (a number, a key, a sequence of bytes), RELIABLE. Latency is half
//! the round trip of one sample (KEEP_LAST 1), throughput is what arrives while one process writes
//! unthrottled (KEEP_ALL), with small samples batched into packets. Readers are notified in the
//! same way on both sides: a listener is called on the receive thread, or a thread is woken. A run
//! takes three seconds.
//!
//! Not measured: several readers, two machines, network cards.

mod cyclone;
pub(crate) mod ddsperf;
mod job;

use std::path::Path;
use std::process::Command;

use tidewire_bus::Backend;

use crate::figure::{OURS, interleaved};
use crate::{BenchError, Figure};
use ddsperf::{Ddsperf, HOW_TO_INSTALL, ReadMode};
use job::{Job, Measure};

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "dds", what: what.to_string() }
}

/// Runs the far side.
///
/// # Errors
/// An endpoint cannot be created, or the other process stops responding.
pub fn far_end(job: &str) -> Result<(), BenchError> {
    job.parse::<Job>()?.run_far_side()
}

/// Runs both sides `runs` times, interleaved, for the measurements whose name contains `only`.
/// `far` starts the second process, which must call [`far_end`] with the text it is given. `note`
/// gets the path of the ddsperf in use; without one its results are NaN.
///
/// # Errors
/// A side cannot be set up, or samples are lost; the Cyclone backend is not built in.
pub fn run(
    runs: usize,
    only: &str,
    ddsperf: Option<&Path>,
    far: &dyn Fn(&str) -> Command,
    progress: &mut dyn FnMut(&str),
    note: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    if !Backend::Cyclone.is_built_in() {
        let remedy = "build it with `--features cyclone` (it takes cmake and a C++ compiler)";
        return Err(fail(format!("this program has no Cyclone backend: {remedy}")));
    }
    let peer = Ddsperf::find(ddsperf);
    if let (None, Some(given)) = (&peer, ddsperf) {
        return Err(fail(format!("there is no program {}", given.display())));
    }
    match &peer {
        Some(peer) => note(&format!("ddsperf is {}", peer.path().display())),
        None => note(&format!("ddsperf is not measured, as it is not here: {HOW_TO_INSTALL}")),
    }
    let mut figures = Vec::new();
    for DdsRow { name, unit, measure, mode, bytes } in rows() {
        if !name.contains(only) {
            continue;
        }
        let mut ours = Vec::new();
        let mut theirs = Vec::new();
        for (round, side) in interleaved(runs) {
            let contender = ["tidewire", "ddsperf"][side];
            let reservation = tidewire_bus::testing::Domain::borrow().map_err(fail)?;
            let domain = reservation.id();
            progress(&format!("{name}, run {} of {runs}: {contender}", round + 1));
            match (&peer, side) {
                (_, OURS) => ours.push(Job { measure, mode, bytes, domain }.measure(far)?),
                (Some(peer), _) if measure == Measure::Latency => {
                    theirs.push(peer.latency(domain, bytes, mode)?);
                }
                (Some(peer), _) => theirs.push(peer.throughput(domain, bytes, mode)?),
                (None, _) => {}
            }
        }
        figures.push(Figure::of_runs(name, unit, &ours, "ddsperf", &theirs));
    }
    Ok(figures)
}

/// One line of the results.
struct DdsRow {
    name: String,
    unit: &'static str,
    measure: Measure,
    mode: ReadMode,
    bytes: usize,
}

fn rows() -> Vec<DdsRow> {
    let sizes = [("64 B", 64), ("1 KB", 1 << 10), ("64 KB", 1 << 16), ("1 MB", 1 << 20)];
    let measures =
        [(Measure::Latency, "one-way latency", "ns"), (Measure::Throughput, "throughput", "1/s")];
    let mut rows = Vec::new();
    for (measure, quantity, unit) in measures {
        for (mode, mode_name) in [(ReadMode::Listener, "listener"), (ReadMode::WaitSet, "waiting")]
        {
            for (size, bytes) in sizes {
                let name = format!("{quantity}, Cyclone, {size}, {mode_name}");
                rows.push(DdsRow { name, unit, measure, mode, bytes });
            }
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_survives_the_command_line() {
        for DdsRow { measure, mode, bytes, .. } in rows() {
            let job = Job { measure, mode, bytes, domain: 77 };
            assert_eq!(job.to_string().parse::<Job>().unwrap(), job);
        }
        assert!("latency:listener:64".parse::<Job>().is_err());
    }
}
