//! `tidewire bench footprint`: measures what Tidewire takes from a small machine.

use std::path::Path;

use tidewire_bench::Figure;
use tidewire_bench::footprint::{self, Options};
use tidewire_edge::base::output;

use super::bench;
use super::harness::{format_measurement, print_json_lines, run_with_programs};

const COLUMNS: [&str; 5] = ["WHAT", "UNIT", ">OURS", "PEER", ">THEIRS"];

/// `tidewire` is the path of this executable.
pub fn run(args: &bench::Args, tidewire: &Path, json: bool) -> anyhow::Result<()> {
    let mut options = Options::default();
    options.runs = args.runs;
    options.seconds = args.flow.seconds;
    options.only.clone_from(&args.only);

    let mut figures = Vec::new();
    let result = run_with_programs(tidewire, json, |programs, listener| {
        footprint::run(&options, programs, &args.dir, listener, &mut figures)
    });

    // What was measured before a failure took minutes, and still holds.
    if json {
        print_json_lines(&figures)?;
    } else if !figures.is_empty() {
        output::print(&output::table(&COLUMNS, figures.iter().map(row)));
    }
    result
}

fn row(figure: &Figure) -> Vec<String> {
    let theirs = if figure.peer.is_empty() { String::new() } else { format(figure.theirs) };
    vec![
        figure.name.clone(),
        figure.unit.to_owned(),
        format(figure.ours),
        figure.peer.to_owned(),
        theirs,
    ]
}

fn format(value: f64) -> String {
    format_measurement(value, if value < 10.0 { 3 } else { 1 })
}
