//! A log of four frames, cut at every byte and flipped at every bit, and the file operations under
//! it.
//!
//! A frame is a length, a checksum and a body. An invalid tail is *torn* if an interrupted write
//! explains it. Otherwise it is damage.

use std::fs::{self, File};
use std::io;

use tidewire_log::files::{OsFiles, replace};
use tidewire_log::*;

const LAYOUT: Layout = Layout { lengths: 0..=1 << 20, uncounted: 2 };
const BODIES: [&[u8]; 4] = [b"first", b"ab", &[7; 600], b"last"];
/// Where each frame begins, and where the log ends.
const BOUNDARIES: [usize; 5] = [0, 13, 23, 631, 643];
const LAST_FRAME: usize = BODIES.len() - 1;
const LENGTH_BYTES: usize = 4;

/// Lets a [`Scanner`] read the bodies of a log, and search for the next frame after damage.
struct Bodies<'a>(&'a [u8]);

impl<'a> Framing for Bodies<'a> {
    type Record = &'a [u8];

    fn read(&self, offset: usize) -> Option<(&'a [u8], usize)> {
        LAYOUT.body(&self.0[offset..]).map(|body| (body, offset + PREFIX_BYTES + body.len()))
    }

    fn resync(&self, offset: usize) -> Option<usize> {
        (offset + 1..self.0.len()).find(|offset| self.read(*offset).is_some())
    }
}

fn intact_log() -> Vec<u8> {
    let mut bytes = Vec::new();
    for body in BODIES {
        LAYOUT.put(&mut bytes, |out| out.extend(body));
    }
    bytes
}

/// The index of the frame that holds `offset`, which is the number of whole frames before it.
fn frame_at(offset: usize) -> usize {
    BOUNDARIES.partition_point(|start| *start <= offset) - 1
}

#[derive(Debug, PartialEq)]
struct Scan<'a> {
    bodies: Vec<&'a [u8]>,
    /// The bytes skipped between valid frames.
    skipped: usize,
    /// Where the last valid frame ends.
    end: usize,
}

fn scan(bytes: &[u8]) -> Scan<'_> {
    let mut scanner = Scanner::new(Bodies(bytes), 0);
    let mut bodies = Vec::new();
    let mut skipped = 0;
    for found in scanner.by_ref() {
        bodies.push(found.record);
        skipped += found.skipped;
    }
    Scan { bodies, skipped, end: scanner.end() }
}

#[test]
fn every_cut_is_a_torn_tail_that_recovery_removes() {
    let dir = tempfile::tempdir().unwrap();
    let log = intact_log();
    let segments = Segments::new(dir.path(), "log");

    for len in 0..=log.len() {
        let whole_frames = frame_at(len);
        let end = BOUNDARIES[whole_frames];
        let expected = Scan { bodies: BODIES[..whole_frames].to_vec(), skipped: 0, end };

        // The file ends early, or its size reached the disk and its data did not.
        for bytes in [log[..len].to_vec(), [&log[..len], &[0; 1100]].concat()] {
            assert_eq!(scan(&bytes), expected, "cut at {len}");
            for rule in [TornWrite::Lenient, TornWrite::Strict] {
                assert!(LAYOUT.is_torn(&bytes, end, rule), "cut at {len}, {rule:?}");
            }
        }

        // Recovery cuts the tail off, and the log continues from there.
        let file = segments.create(1, &log[..len]).unwrap();
        truncate(&segments.path(1), end as u64).unwrap();
        assert_eq!(file.metadata().unwrap().len(), end as u64);
        append(&file, end as u64, &log[end..]).unwrap();
        assert_eq!(fs::read(segments.path(1)).unwrap(), log);
    }
}

#[test]
fn every_flipped_bit_costs_one_frame_and_is_reported_as_damage() {
    for offset in 0..BOUNDARIES[LAST_FRAME + 1] {
        for bit in 0..8 {
            assert_flip_costs_its_frame(offset, bit);
        }
    }
}

fn assert_flip_costs_its_frame(offset: usize, bit: u8) {
    let mut bytes = intact_log();
    bytes[offset] ^= 1 << bit;
    let frame = frame_at(offset);
    let mut bodies = BODIES.to_vec();
    bodies.remove(frame);

    if frame < LAST_FRAME {
        let skipped = BOUNDARIES[frame + 1] - BOUNDARIES[frame];
        let end = BOUNDARIES[LAST_FRAME + 1];
        assert_eq!(scan(&bytes), Scan { bodies, skipped, end }, "byte {offset}, bit {bit}");
        return;
    }

    // A damaged last frame is an invalid tail, which must not pass for a torn one.
    let end = BOUNDARIES[LAST_FRAME];
    assert_eq!(scan(&bytes), Scan { bodies, skipped: 0, end }, "byte {offset}, bit {bit}");
    assert!(!LAYOUT.is_torn(&bytes, end, TornWrite::Strict), "byte {offset}, bit {bit}");

    // The lenient rule cannot tell a damaged length from an incomplete frame.
    if offset >= end + LENGTH_BYTES {
        assert!(!LAYOUT.is_torn(&bytes, end, TornWrite::Lenient), "byte {offset}");
    }
}

#[test]
fn segments_are_listed_in_order_and_failed_appends_leave_nothing() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Segments::new(dir.path().join("missing"), "log").list().unwrap(), []);

    let segments = Segments::new(dir.path(), "log");
    let [file, ..] = [10, 9, 11].map(|number| segments.create(number, b"head").unwrap());

    for no_segment in ["1.tmp", "notes.log"] {
        File::create(dir.path().join(no_segment)).unwrap();
    }

    // Removing a segment twice is no error.
    segments.remove(11).unwrap();
    segments.remove(11).unwrap();
    assert_eq!(segments.list().unwrap(), [9, 10].map(|number| (number, segments.path(number))));

    // An append that fails halfway is rolled back.
    let len = b"head".len() as u64;
    let fail_halfway = || {
        append(&file, len, b"half")?;
        Err(io::ErrorKind::StorageFull.into())
    };
    let error = append_with(&file, len, fail_halfway).unwrap_err();

    assert_eq!(error.kind(), io::ErrorKind::StorageFull);

    let path = dir.path().join("00000000000000000010.log");
    assert_eq!(fs::read(&path).unwrap(), b"head");

    // If the rollback fails too, the error has another kind, since a retry would be unsafe.
    let read_only = File::open(&path).unwrap();
    let error = append_with(&read_only, len, fail_halfway).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::Other);

    // A stale temporary file does not keep a file from being replaced.
    fs::write(path.with_extension("tmp"), "left by a crash").unwrap();
    replace(&OsFiles, &path, b"new").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"new");
}

#[test]
fn a_lock_names_its_holder_and_ends_when_dropped() {
    let dir = tempfile::tempdir().unwrap();
    assert!(FolderLock::shared(dir.path()).unwrap().is_none());

    let lock = FolderLock::exclusive(dir.path()).unwrap().with_pid().unwrap();
    let own_pid = std::process::id().to_string();
    assert!(matches!(FolderLock::shared(dir.path()), Err(LockError::Held(pid)) if pid == own_pid));

    drop(lock);
    let _reader = FolderLock::shared(dir.path()).unwrap().unwrap();
    assert!(matches!(FolderLock::exclusive(dir.path()), Err(LockError::Held(_))));
}
