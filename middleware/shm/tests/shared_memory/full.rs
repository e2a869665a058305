//! A full `/dev/shm` gives errors instead of SIGBUS. The checks run in a child process, whose mount
//! namespace has a `/dev/shm` of 4 MB.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use tidewire_shm::{ShmDomain, ShmError, ShmOptions};
use tidewire_skip::ChildProgram;

use crate::support::*;

#[test]
fn writing_into_a_full_dev_shm_fails() {
    let program = ChildProgram::new(write_until_it_is_full);
    let allowed =
        Command::new("unshare").args(["--user", "--map-root-user", "--mount", "true"]).status();
    if !allowed.is_ok_and(|status| status.success()) {
        tidewire_skip::skip!("this kernel refuses user namespaces (`unshare --user --mount`)");
        return;
    }
    let mut unshare = Command::new("unshare");
    unshare.args(["--user", "--map-root-user", "--mount"]);
    let mount = "mount -t tmpfs -o size=4m tmpfs /dev/shm && exec \"$0\" \"$@\"";
    unshare.args(["sh", "-c", mount]).arg(std::env::current_exe().unwrap());
    let status = program.append_to(&mut unshare).status().unwrap();
    assert!(status.success(), "{status}");
}

/// Fills the file system until it is dropped.
struct Ballast(&'static str);

impl Ballast {
    fn new() -> Self {
        let path = "/dev/shm/ballast";
        let mut file = std::fs::File::create(path).unwrap();
        while file.write_all(&[1; 4096]).is_ok() {}
        Self(path)
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        std::fs::remove_file(self.0).unwrap();
    }
}

fn assert_no_memory<T>(result: Result<T, ShmError>) {
    let error = result.err().expect("there is no space");
    assert!(matches!(error, ShmError::NoMemory { .. }), "{error}");
    assert!(error.to_string().contains("enlarge /dev/shm"), "{error}");
}

fn join(id: u8) -> Result<ShmDomain, ShmError> {
    let options = ShmOptions { root: Some("/dev/shm/domains".into()), ..ShmOptions::default() };
    ShmDomain::join(1, prefix(id), "p", &options)
}

/// The program of the child process.
fn write_until_it_is_full() {
    let domain = join(1).unwrap();
    writes_fail_and_recover(&domain);
    new_participants_and_endpoints_fail_and_recover(&domain);
}

/// A reader takes nothing until all memory is in its queue. Large samples fill the file system by
/// themselves, and small ones with the help of ballast.
fn writes_fail_and_recover(domain: &ShmDomain) {
    let wait = Duration::from_millis(20);
    for (topic, len) in [("large", 100_000), ("small", 64)] {
        let mut reader = domain.reader(&reliable(topic, wait), guid(2)).unwrap();
        let mut writer = domain.writer(&reliable(topic, wait), guid(1)).unwrap();
        let ballast = (topic == "small").then(Ballast::new);

        let mut sent = 0;
        let error = loop {
            match writer.send(&meta(guid(1), sent + 1), &payload(sent + 1, len)) {
                Ok(delivered) => {
                    assert_eq!(delivered.readers, 1);
                    sent += 1;
                }
                Err(error) => break error,
            }
        };

        assert_no_memory::<()>(Err(error));
        assert!(sent > 16 && sent < 1_000, "{sent}");
        assert_eq!(drain_sequences(&mut reader), (1..=sent).collect::<Vec<_>>());

        // The memory of the samples that were taken is used again.
        for sequence in sent + 1..sent + 100 {
            writer.send(&meta(guid(1), sequence), &payload(sequence, len)).unwrap();
            assert_eq!(drain_sequences(&mut reader), [sequence]);
        }
        drop(ballast);
    }
}

fn new_participants_and_endpoints_fail_and_recover(domain: &ShmDomain) {
    let ballast = Ballast::new();
    assert_no_memory(join(2));
    assert_no_memory(domain.reader(&best_effort("other"), guid(3)));
    drop(ballast);

    let mut reader = domain.reader(&best_effort("other"), guid(3)).unwrap();
    let ballast = Ballast::new();
    assert_no_memory(domain.writer(&best_effort("other"), guid(4)));
    drop(ballast);

    let mut writer = domain.writer(&best_effort("other"), guid(4)).unwrap();
    assert_eq!(send_small(&mut writer, 1).unwrap(), 1);
    assert_eq!(drain_sequences(&mut reader), [1]);
}
