//! `tidewire bench cluster`, at a small scale.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tidewire_bench::cluster::{Scale, run_at};
use tidewire_bench::tsdb::{Listener, Programs};

/// One run, where the command takes at least five. The benchmark itself checks that no row is missing.
#[test]
fn one_two_and_four_groups_are_measured() {
    let dir = tempfile::tempdir().unwrap();
    let run = |words: &[String]| {
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    };
    let programs = Programs { tidewire: Path::new(env!("CARGO_BIN_EXE_tidewire")), run: &run };
    let mut notes = Vec::new();
    let mut listener = Listener {
        progress: &mut |_| {},
        note: &mut |note| notes.push(note.to_owned()),
        stop: &AtomicBool::new(false),
    };
    let scale = Scale { rows: 20_000, rest: Duration::ZERO };
    let figures = run_at(scale, 1, "group", &programs, dir.path(), &mut listener).unwrap();
    let units: Vec<&str> = figures.iter().map(|figure| figure.unit).collect();
    assert_eq!(units, [["1/s"; 3], ["ms"; 3], ["MiB"; 3]].concat(), "{figures:?}");
    for three in figures.chunks(3) {
        for (figure, groups) in three.iter().zip([", 1 group", ", 2 groups", ", 4 groups"]) {
            assert!(figure.name.contains(groups) && figure.ours.is_finite(), "{figure:?}");
            assert_eq!(figure.theirs, three[0].ours, "{figure:?}");
        }
    }
    assert!(matches!(&notes[..], [note] if note.starts_with("CPU time is limited")), "{notes:?}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "it leaves no files");
}
