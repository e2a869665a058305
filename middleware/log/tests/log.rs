//! A small log, cut and flipped at every byte, and the file operations under it.

use std::fs::{self, File};
use std::io;

use tidewire_log::files::{OsFiles, replace};
use tidewire_log::*;

const LAYOUT: Layout = Layout { lengths: 0..=1 << 20, uncounted: 2 };
const BODIES: [&[u8]; 4] = [b"first", b"ab", &[7; 600], b"last"];
const ENDS: [usize; 5] = [0, 13, 23, 631, 643];

struct Bodies<'a>(&'a [u8]);

impl<'a> Framing for Bodies<'a> {
    type Record = &'a [u8];

    fn read(&self, at: usize) -> Option<(&'a [u8], usize)> {
        LAYOUT.body(&self.0[at..]).map(|body| (body, at + PREFIX_BYTES + body.len()))
    }

    fn resync(&self, at: usize) -> Option<usize> {
        (at + 1..self.0.len()).find(|at| self.read(*at).is_some())
    }
}

fn log() -> Vec<u8> {
    let mut bytes = Vec::new();
    BODIES.iter().for_each(|body| LAYOUT.put(&mut bytes, |out| out.extend(*body)));
    bytes
}

/// The bodies, the bytes skipped between them, and where the tail begins.
fn scan(bytes: &[u8]) -> (Vec<&[u8]>, usize, usize) {
    let mut scanner = Scanner::new(Bodies(bytes), 0);
    let (bodies, skipped): (_, Vec<_>) = scanner.by_ref().map(|it| (it.record, it.skipped)).unzip();
    (bodies, skipped.iter().sum(), scanner.end())
}

#[test]
fn every_cut_is_a_torn_tail_that_recovery_removes() {
    let (dir, log) = (tempfile::tempdir().unwrap(), log());
    let segments = Segments::new(dir.path(), "log");
    for len in 0..=log.len() {
        let whole = ENDS.partition_point(|end| *end <= len) - 1;
        // The file ends early, or its size reached the disk and its data did not.
        for bytes in [log[..len].to_vec(), [&log[..len], &[0; 1100]].concat()] {
            assert_eq!(scan(&bytes), (BODIES[..whole].to_vec(), 0, ENDS[whole]), "cut at {len}");
            for rule in [TornWrite::Lenient, TornWrite::Strict] {
                assert!(LAYOUT.is_torn(&bytes, ENDS[whole], rule), "cut at {len}, {rule:?}");
            }
        }
        let file = segments.create(1, &log[..len]).unwrap();
        truncate(&segments.path(1), ENDS[whole] as u64).unwrap();
        assert_eq!(file.metadata().unwrap().len(), ENDS[whole] as u64);
        append(&file, ENDS[whole] as u64, &log[ENDS[whole]..]).unwrap();
        assert_eq!(fs::read(segments.path(1)).unwrap(), log);
    }
}

#[test]
fn every_flipped_bit_costs_one_frame_and_is_reported_as_damage() {
    for (at, bit) in (0..ENDS[4]).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let (mut bytes, mut bodies) = (log(), BODIES.to_vec());
        let frame = ENDS.partition_point(|end| *end <= at) - 1;
        bytes[at] ^= 1 << bit;
        bodies.remove(frame);
        let (skipped, end) =
            if frame < 3 { (ENDS[frame + 1] - ENDS[frame], ENDS[4]) } else { (0, ENDS[3]) };
        assert_eq!(scan(&bytes), (bodies, skipped, end), "byte {at}, bit {bit}");
        if frame == 3 {
            assert!(!LAYOUT.is_torn(&bytes, end, TornWrite::Strict), "byte {at}, bit {bit}");
            assert!(at < end + 4 || !LAYOUT.is_torn(&bytes, end, TornWrite::Lenient), "byte {at}");
        }
    }
}

#[test]
fn segments_are_listed_in_order_and_failed_appends_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Segments::new(dir.path().join("missing"), "log").list().unwrap(), []);
    let segments = Segments::new(dir.path(), "log");
    let [file, ..] = [10, 9, 11].map(|number| segments.create(number, b"head").unwrap());
    ["1.tmp", "notes.log"].iter().for_each(|name| drop(File::create(dir.path().join(name))));
    (0..2).for_each(|_| segments.remove(11).unwrap());
    assert_eq!(segments.list().unwrap(), [9, 10].map(|number| (number, segments.path(number))));
    let half = || append(&file, 4, b"half").and(Err(io::ErrorKind::StorageFull.into()));
    assert_eq!(append_with(&file, 4, half).unwrap_err().kind(), io::ErrorKind::StorageFull);
    let path = dir.path().join("00000000000000000010.log");
    assert_eq!(fs::read(&path).unwrap(), b"head");
    let read_only = File::open(&path).unwrap();
    assert_eq!(append_with(&read_only, 4, half).unwrap_err().kind(), io::ErrorKind::Other);

    fs::write(path.with_extension("tmp"), "left by a crash").unwrap();
    replace(&OsFiles, &path, b"new").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"new");
}

#[test]
fn a_lock_names_its_holder_and_ends_when_dropped() {
    let dir = tempfile::tempdir().unwrap();
    assert!(FolderLock::shared(dir.path()).unwrap().is_none());
    let lock = FolderLock::exclusive(dir.path()).unwrap().with_pid().unwrap();
    let own = std::process::id().to_string();
    assert!(matches!(FolderLock::shared(dir.path()), Err(LockError::Held(pid)) if pid == own));
    drop(lock);
    let _reader = FolderLock::shared(dir.path()).unwrap().unwrap();
    assert!(matches!(FolderLock::exclusive(dir.path()), Err(LockError::Held(_))));
}
