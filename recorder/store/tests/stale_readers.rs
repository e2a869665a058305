//! Tests that a killed reader of the LMDB index does not make it grow for ever. LMDB reuses no page
//! that a registered reader may still see. The reader here is a child process.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use tidewire_skip::ChildProgram;
use tidewire_store::{Store, TopicMeta};

use crate::common::{lazy, sample};

const INDEX_VARIABLE: &str = "TIDEWIRE_TEST_SHARD";

/// The child process holds a read transaction on the index until it is killed.
fn read_until_killed() {
    let dir = std::env::var_os(INDEX_VARIABLE).unwrap();
    // SAFETY: only LMDB changes the index, and this process opens it once.
    let env =
        unsafe { heed::EnvOpenOptions::new().map_size(1 << 30).open(Path::new(&dir)) }.unwrap();
    let _reading = env.read_txn().unwrap();
    println!("\nreading");
    std::thread::sleep(std::time::Duration::from_secs(600));
}

fn kill_while_reading(program: &ChildProgram, index: &Path) {
    let mut reader =
        program.command().env(INDEX_VARIABLE, index).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(reader.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "reading"));
    reader.kill().unwrap();
    reader.wait().unwrap();
}

/// Returns the size of an index after 150 seals. `disturb` gets its folder after the first two.
fn grown_index_bytes(disturb: impl FnOnce(&Path)) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    let seal_each = |range: std::ops::Range<u64>| {
        for number in range {
            store.append(topic, &sample("p", number as i64, number, &[number as u8; 10])).unwrap();
            store.seal().unwrap();
        }
    };

    seal_each(0..2);
    let index = dir.path().join("index");
    disturb(&index);
    seal_each(2..150);

    let len = std::fs::metadata(index.join("data.mdb")).unwrap().len();
    store.close().unwrap();
    len
}

#[test]
fn a_reader_that_was_killed_does_not_keep_old_pages() {
    // LMDB's pages are those of the kernel.
    // SAFETY: the call has no preconditions.
    let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as u64;
    let program = ChildProgram::new(read_until_killed);

    let alone = grown_index_bytes(|_| {});
    let beside = grown_index_bytes(|index| kill_while_reading(&program, index));

    assert!(beside <= alone + 8 * page_bytes, "{beside} bytes, and {alone} without the reader");
}
