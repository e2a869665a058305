//! File import: MCAP, ROS bags, Parquet, Arrow, MDF 4 and Rerun.

use tidewire_files::rows::{self, Kind, Options};
use tidewire_store::{Store, StoreOptions};

/// A file is imported or rejected with a message, and the recording stays usable.
pub fn run(data: &[u8]) {
    crate::memory::allow_lengths_of_32_bits();
    // In memory, where a sync costs nothing.
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a folder");
    let file = dir.path().join("file");
    std::fs::write(&file, data).expect("the directory is writable");
    let store = Store::open(dir.path().join("run"), StoreOptions::default()).expect("it is new");
    let refusal = match Kind::of(&file) {
        Ok(None) => {
            tidewire_files::import(&file, &store, None, &mut |_| {}).err().map(|it| it.to_string())
        }
        _ => rows::import(&file, &store, &Options::default(), None, &mut |_| {})
            .err()
            .map(|it| it.to_string()),
    };
    assert_ne!(refusal.as_deref(), Some(""));
    store.close().expect("no file harms a recording");
}

pub const WORDS: &[&str] =
    &["##DT", "##DZ", "##DL", "##HL", "##SD", "##CC", "##CA", "##CN", "##TX", "UnFinMF "];

/// Files written by the programs in `tests/interop`, and mutations of them that found a bug.
pub fn seeds() -> Vec<Vec<u8>> {
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/seeds"));
    let mut files: Vec<_> =
        folder.expect("it is there").flatten().map(|file| file.path()).collect();
    files.sort();
    files.iter().map(|file| std::fs::read(file).expect("it is there")).collect()
}
