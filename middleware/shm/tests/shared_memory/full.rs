//! A full `/dev/shm`: errors instead of SIGBUS. In a mount namespace of its own, with 4 MB.

use std::io::Write;
use std::process::Command;
use std::time::Duration;

use tidewire_shm::{ShmDomain, ShmError, ShmOptions};
use tidewire_skip::ChildProgram;

use crate::support::*;

#[test]
fn writing_into_a_full_dev_shm_fails() {
    let program = ChildProgram::new(write_until_it_is_full);
    let mut unshare = Command::new("unshare");
    unshare.args(["--user", "--map-root-user", "--mount"]);
    let allowed =
        Command::new("unshare").args(["--user", "--map-root-user", "--mount", "true"]).status();
    if !allowed.is_ok_and(|status| status.success()) {
        tidewire_skip::skip!("this kernel refuses user namespaces (`unshare --user --mount`)");
        return;
    }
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

fn is_full<T>(result: Result<T, ShmError>) {
    let error = result.err().expect("there is no space");
    assert!(matches!(error, ShmError::NoMemory { .. }), "{error}");
    assert!(error.to_string().contains("enlarge /dev/shm"), "{error}");
}

fn write_until_it_is_full() {
    let options = ShmOptions { root: Some("/dev/shm/domains".into()), ..ShmOptions::default() };
    let join = |id: u8| ShmDomain::join(1, [id; 12], "p", &options);
    let domain = join(1).unwrap();
    let wait = Duration::from_millis(20);

    // A reader that takes nothing, until all memory is in its queue: first large samples, then small ones.
    for (topic, len) in [("large", 100_000), ("small", 64)] {
        let mut reader = domain.reader(&reliable(topic, wait), guid(2)).unwrap();
        let mut writer = domain.writer(&reliable(topic, wait), guid(1)).unwrap();
        let ballast = (topic == "small").then(Ballast::new);
        let mut sent = 0;
        let error = loop {
            match writer.send(&meta(1, sent + 1), &payload(sent + 1, len)) {
                Ok(delivered) => {
                    assert_eq!(delivered.readers, 1);
                    sent += 1;
                }
                Err(error) => break error,
            }
        };
        is_full::<()>(Err(error));
        assert!(sent > 16 && sent < 1_000, "{sent}");
        assert_eq!(drain(&mut reader), (1..=sent).collect::<Vec<_>>());
        // What was taken is written again.
        for sequence in sent + 1..sent + 100 {
            writer.send(&meta(1, sequence), &payload(sequence, len)).unwrap();
            assert_eq!(drain(&mut reader), [sequence]);
        }
        drop(ballast);
    }

    let ballast = Ballast::new();
    is_full(join(2));
    is_full(domain.reader(&best_effort("other"), guid(3)));
    drop(ballast);
    let mut reader = domain.reader(&best_effort("other"), guid(3)).unwrap();
    let ballast = Ballast::new();
    is_full(domain.writer(&best_effort("other"), guid(4)));
    drop(ballast);
    let mut writer = domain.writer(&best_effort("other"), guid(4)).unwrap();
    assert_eq!(send(&mut writer, 1).unwrap(), 1);
    assert_eq!(drain(&mut reader), [1]);
}
