//! What Tidewire takes from a small machine with its defaults: CPU, wake-ups, memory, bytes on the
//! link and bytes written to the storage device.
//!
//! The *robot* is the launch file of `tidewire init fleet` with all of its processes, connected to
//! that command's office. Its peer is a *plain reader*: one participant of Cyclone DDS that takes
//! the samples of the same topics, and does nothing with them. `record` is compared with the `mcap`
//! crate, which writes the same samples with zstd and never syncs.
//!
//! Written bytes are those that the block layer counts for the device of the scratch folder, so they
//! include the file system's journal, and also what other programs write meanwhile. The office and
//! the programs' output are kept off that device. Not measured: what a flash card adds inside.
//!
//! ```
//! use tidewire_bench::footprint::Options;
//!
//! let mut options = Options::default();
//! options.only = "silent".into();
//! assert_eq!((options.runs, options.seconds), (1, 30));
//! ```

mod device;
mod family;
mod fleet;
mod mqtt;
mod nodes;
#[cfg(feature = "cyclone")]
mod plain;
mod wear;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use crate::flow::rig::Rig;
use crate::tsdb::{Listener, Programs};
use crate::{BenchError, Figure, disk};
use device::Device;

pub use nodes::far_end;

/// Programs write and compute more just after their start. They get this long to settle, or the
/// time of a measurement if that is shorter.
const SETTLING_TIME: Duration = Duration::from_secs(10);

/// What is measured.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    pub runs: usize,
    /// How long each measurement lasts. Linux writes data that nobody syncs after 30 s.
    pub seconds: u32,
    /// Only the figures whose name contains this are measured.
    pub only: String,
}

impl Default for Options {
    fn default() -> Self {
        Self { runs: 1, seconds: 30, only: String::new() }
    }
}

/// One set-up of programs, and the figures that it yields.
struct Scenario {
    name: &'static str,
    quantities: &'static [Quantity],
    /// Returns one reading for each of the quantities.
    measure: fn(&Lab<'_>) -> Result<Vec<Reading>, BenchError>,
}

struct Quantity {
    name: &'static str,
    unit: &'static str,
    /// Empty if there is nothing to compare with.
    peer: &'static str,
}

/// One run's value of a quantity. NaN stands for what could not be measured.
#[derive(Clone, Copy)]
struct Reading {
    ours: f64,
    theirs: f64,
}

impl Reading {
    const MISSING: Self = Self::alone(f64::NAN);

    const fn alone(ours: f64) -> Self {
        Self { ours, theirs: f64::NAN }
    }
}

const SCENARIOS: [Scenario; 6] = [
    fleet::NO_NODES,
    fleet::SILENT_TOPICS,
    fleet::ACTIVE_TOPICS,
    wear::RECORD,
    wear::BRIDGE,
    wear::MQTT,
];

impl Scenario {
    fn name_of(&self, quantity: &Quantity) -> String {
        format!("{}: {}", self.name, quantity.name)
    }

    fn is_selected(&self, only: &str) -> bool {
        self.quantities.iter().any(|quantity| self.name_of(quantity).contains(only))
    }

    fn figures(&self, runs: &[Vec<Reading>]) -> impl Iterator<Item = Figure> {
        self.quantities.iter().enumerate().map(move |(index, quantity)| {
            let ours: Vec<f64> = runs.iter().map(|run| run[index].ours).collect();
            let theirs: Vec<f64> = runs.iter().map(|run| run[index].theirs).collect();
            Figure::of_runs(self.name_of(quantity), quantity.unit, &ours, quantity.peer, &theirs)
        })
    }
}

/// What all scenarios share. The scratch folder of the rig is not on the measured device.
struct Lab<'a> {
    rig: Rig<'a>,
    /// The program that a robot would run.
    robot_program: PathBuf,
    broker: Option<PathBuf>,
    device: Device,
}

impl Lab<'_> {
    fn settle(&self) -> Result<(), BenchError> {
        self.rig.pause(SETTLING_TIME.min(self.rig.writing_time()))
    }

    fn note_limits(&self, note: &mut dyn FnMut(&str)) -> Result<(), BenchError> {
        note(&format!("the robot runs {}", self.robot_program.display()));
        if self.robot_program == self.rig.programs.tidewire {
            note("there is no tidewire-edge beside it or on PATH, which would take less memory");
        }
        if self.broker.is_none() {
            note("MQTT is not measured: `apt-get install mosquitto` brings the broker");
        }

        let Some(device) = self.device.name() else {
            note("written bytes are not measured: no block device counts them for this --dir");
            return Ok(());
        };
        let meter = self.device.meter()?;
        self.settle()?;
        let others = meter.gigabytes_a_day()?;
        note(&format!(
            "written bytes are all that {device} gets. Other programs were writing {others:.3} GB \
             a day to it at the start; a --dir on a device of its own leaves them out"
        ));
        Ok(())
    }
}

/// Measures in a temporary folder below `scratch`. `tidewire bench footprint --far-end JOB` must
/// call [`far_end`]. The results of each scenario are added to `figures`, so that a later failure
/// leaves them to the caller.
///
/// # Errors
/// The Cyclone backend is not built in, `only` selects nothing, a program fails, samples do not
/// arrive, or `stop` was set.
pub fn run(
    options: &Options,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
    figures: &mut Vec<Figure>,
) -> Result<(), BenchError> {
    // The helpers of other benchmarks put their own names on errors.
    measure(options, programs, scratch, listener, figures).map_err(|error| fail(error.what))
}

fn measure(
    options: &Options,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
    figures: &mut Vec<Figure>,
) -> Result<(), BenchError> {
    let Options { runs, seconds, ref only } = *options;
    if !cfg!(feature = "cyclone") {
        return Err(fail(nodes::NEEDS_CYCLONE));
    }
    if !SCENARIOS.iter().any(|scenario| scenario.is_selected(only)) {
        let examples = "try `no nodes`, `silent`, `memory`, `written` or `MQTT`";
        return Err(fail(format!("no measurement has `{only}` in its name: {examples}")));
    }

    let device = Device::of(scratch)?;
    let elsewhere = device.folder_elsewhere()?;
    let lab = Lab {
        rig: Rig { programs, scratch: elsewhere.path(), seconds, stop: listener.stop },
        robot_program: robot_program(programs.tidewire),
        // Debian keeps the broker in a folder that is only on the PATH of root.
        broker: find_program("mosquitto", Path::new("/usr/sbin")),
        device,
    };
    (listener.progress)("what other programs write");
    lab.note_limits(listener.note)?;

    for scenario in SCENARIOS.iter().filter(|scenario| scenario.is_selected(only)) {
        let mut readings = Vec::new();
        for run in 1..=runs {
            let step = format!("{}, run {run} of {runs}", scenario.name);
            (listener.progress)(&step);
            let reading = (scenario.measure)(&lab);
            readings.push(reading.map_err(|error| fail(format!("{step}: {}", error.what)))?);
        }
        figures.extend(scenario.figures(&readings).filter(|figure| figure.name.contains(only)));
    }
    Ok(())
}

fn robot_program(tidewire: &Path) -> PathBuf {
    let edge = tidewire.parent().and_then(|folder| find_program("tidewire-edge", folder));
    edge.unwrap_or_else(|| tidewire.to_owned())
}

/// Looks in `first_folder`, and then on `PATH`.
fn find_program(name: &str, first_folder: &Path) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::iter::once(first_folder.to_owned()).chain(std::env::split_paths(&path));
    folders.map(|folder| folder.join(name)).find(|program| program.is_file())
}

fn temp_dir(parent: &Path) -> Result<TempDir, BenchError> {
    disk::temp_dir(parent)
        .map_err(|error| fail(format!("cannot create a folder in {}: {error}", parent.display())))
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "footprint", what: what.to_string() }
}
