//! Programs that read the index through LMDB and are killed must not make it grow for ever.

use std::path::Path;
use std::process::Stdio;

use crate::common::*;
use tidewire_skip::ChildProgram;
use tidewire_store::{Store, TopicMeta};

const INDEX: &str = "TIDEWIRE_TEST_SHARD";

/// The child process holds a read transaction on the index until it is killed.
fn read_until_killed() {
    let dir = std::env::var_os(INDEX).unwrap();
    // SAFETY: only LMDB changes the index, and this process opens it once.
    let env =
        unsafe { heed::EnvOpenOptions::new().map_size(1 << 30).open(Path::new(&dir)) }.unwrap();
    let _reading = env.read_txn().unwrap();
    println!("\nreading");
    std::thread::sleep(std::time::Duration::from_secs(600));
}

#[test]
fn a_reader_that_was_killed_does_not_keep_old_pages() {
    let program = ChildProgram::new(read_until_killed);
    let grown = |with_reader: bool| {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), lazy()).unwrap();
        let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
        let seal = |range: std::ops::Range<u64>| {
            for i in range {
                store.append(topic, &sample("p", i as i64, i, &[i as u8; 10])).unwrap();
                store.seal().unwrap();
            }
        };
        seal(0..2);
        let shard = dir.path().join("index");
        if with_reader {
            let mut reader =
                program.command().env(INDEX, &shard).stdout(Stdio::piped()).spawn().unwrap();
            let out = std::io::BufReader::new(reader.stdout.take().unwrap());
            let mut lines = std::io::BufRead::lines(out);
            assert!(lines.any(|line| line.unwrap() == "reading"));
            reader.kill().unwrap();
            reader.wait().unwrap();
        }
        seal(2..150);
        let len = std::fs::metadata(shard.join("data.mdb")).unwrap().len();
        store.close().unwrap();
        len
    };
    let (alone, beside) = (grown(false), grown(true));
    assert!(beside <= alone + 8 * 4096, "{beside} bytes, and {alone} without the reader");
}
