//! `tidewire bench cluster` at a small scale, called as a library that starts real recorders.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tidewire_bench::cluster::{Scale, run_at};
use tidewire_bench::tsdb::{Listener, Programs};

/// The command itself takes at least five runs.
const RUNS: usize = 1;

fn command_from_argv(argv: &[String]) -> Command {
    let mut command = Command::new(&argv[0]);
    command.args(&argv[1..]);
    command
}

/// The benchmark itself checks that no row is missing.
#[test]
fn one_two_and_four_groups_are_measured() {
    let dir = tempfile::tempdir().unwrap();
    let programs =
        Programs { tidewire: Path::new(env!("CARGO_BIN_EXE_tidewire")), run: &command_from_argv };
    let mut notes = Vec::new();
    let mut listener = Listener {
        progress: &mut |_| {},
        note: &mut |note| notes.push(note.to_owned()),
        stop: &AtomicBool::new(false),
    };
    let scale = Scale { rows: 20_000, rest: Duration::ZERO };

    let figures = run_at(scale, RUNS, "group", &programs, dir.path(), &mut listener).unwrap();

    // Each of three quantities has a figure for one, two and four groups.
    let units: Vec<&str> = figures.iter().map(|figure| figure.unit).collect();
    assert_eq!(units, [["1/s"; 3], ["ms"; 3], ["MiB"; 3]].concat(), "{figures:?}");

    for quantity in figures.chunks(3) {
        for (figure, groups) in quantity.iter().zip([", 1 group", ", 2 groups", ", 4 groups"]) {
            assert!(figure.name.contains(groups) && figure.ours.is_finite(), "{figure:?}");

            // Each is compared with the figure of one group.
            assert_eq!(figure.theirs, quantity[0].ours, "{figure:?}");
        }
    }

    assert!(matches!(&notes[..], [note] if note.starts_with("CPU time is limited")), "{notes:?}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "it leaves no files");
}
