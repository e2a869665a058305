//! Fuzzes the import of files: MCAP, ROS bags, Parquet, Arrow, MDF 4 and Rerun. The importer tells
//! the format from the content, so targets for other formats use [`run`] with their own seeds.

use tidewire_files::{Job, TempSpace, import_all};
use tidewire_store::{Store, StoreOptions};

/// A file is imported or rejected with a message, and the recording stays usable.
pub fn run(data: &[u8]) {
    crate::memory::allow_lengths_of_32_bits();
    let dir = crate::fixtures::temporary_folder();
    let file = dir.path().join("file");
    std::fs::write(&file, data).expect("the directory is writable");

    let store = Store::open(dir.path().join("run"), StoreOptions::default()).expect("it is new");
    let job = Job {
        store: &store,
        rows: &Default::default(),
        messages: &Default::default(),
        access: &Default::default(),
        space: &TempSpace::new(dir.path().to_owned()),
    };
    let report = import_all(&file, &job, None, &mut |_, _| {});

    assert!(!report.parts.is_empty());
    for error in report.parts.into_iter().filter_map(|part| part.result.err()) {
        assert_ne!(error.to_string(), "");
    }
    store.close().expect("no file harms a recording");
}

pub const WORDS: &[&str] =
    &["##DT", "##DZ", "##DL", "##HL", "##SD", "##CC", "##CA", "##CN", "##TX", "UnFinMF "];

/// Files written by the programs in `tests/interop`, and mutations of them that found a bug.
pub fn seeds() -> Vec<Vec<u8>> {
    read_all("seeds")
}

/// The files in a folder of this crate.
pub fn read_all(folder: &str) -> Vec<Vec<u8>> {
    let folder = std::fs::read_dir(format!("{}/{folder}", env!("CARGO_MANIFEST_DIR")));
    let mut files: Vec<_> =
        folder.expect("it is there").flatten().map(|file| file.path()).collect();
    files.sort();
    files.iter().map(|file| std::fs::read(file).expect("it is there")).collect()
}
