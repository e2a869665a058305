//! What the subcommands of `tidewire bench` share: running a benchmark that starts other programs,
//! and printing measurements.

use std::path::Path;
use std::process::Command;

use serde::Serialize;
use tidewire_bench::BenchError;
use tidewire_bench::tsdb::{Listener, Programs};
use tidewire_edge::base::{Progress, Stop, output};

/// Shells report this code, 128 + SIGINT, for a command that Ctrl-C has ended.
const INTERRUPTED_EXIT_CODE: i32 = 130;

/// Runs a benchmark that starts programs of this machine. `tidewire` is this executable.
///
/// If the user interrupts the benchmark, the process exits.
pub fn run_with_programs<T>(
    tidewire: &Path,
    json: bool,
    measure: impl FnOnce(&Programs<'_>, &mut Listener<'_>) -> Result<T, BenchError>,
) -> anyhow::Result<T> {
    // The programs start as nodes of `tidewire up` do, so that they end when this process does.
    let command_for = |words: &[String]| {
        let mut command = Command::new(tidewire);
        command.args(["node", "exec", "--"]).args(words);
        command
    };
    let stop = Stop::at_keyboard()?;
    let mut progress = Progress::new(json);
    let mut listener = Listener {
        progress: &mut |step: &str| progress.show(|| step.to_owned()),
        note: &mut print_note,
        stop: stop.flag(),
    };

    let result = measure(&Programs { tidewire, run: &command_for }, &mut listener);
    progress.clear();
    if stop.is_set() {
        // The benchmark has removed its scratch folders by now.
        std::process::exit(INTERRUPTED_EXIT_CODE);
    }
    Ok(result?)
}

pub fn print_note(text: &str) {
    output::note(&format!("note: {text}"));
}

/// Prints one line of JSON for each result.
pub fn print_json_lines(results: &[impl Serialize]) -> anyhow::Result<()> {
    for result in results {
        output::say(&serde_json::to_string(result)?);
    }
    Ok(())
}

/// Formats a measurement. NaN means that the software to compare with was not available.
pub fn format_measurement(value: f64, decimals: usize) -> String {
    if value.is_nan() { "not measured".into() } else { format!("{value:.decimals$}") }
}
