//! Joining and leaving a domain of shared memory, and the errors for unusable directories.
//!
//! Each test has a [`TestDomain`] of its own, in which participants are identified by small
//! numbers.

use std::time::Duration;

use tidewire_shm::{ShmDomain, ShmError, ShmOptions};

use crate::support::*;

#[test]
fn participants_see_each_other_come_and_go_at_once() {
    let shm = TestDomain::new();
    let here = shm.join(1, "plant/pump1");
    assert!(here.is_local(&prefix(1)) && !here.is_local(&prefix(2)));

    let there = shm.join(2, "plant/arm");
    assert!(here.is_local(&prefix(2)) && there.is_local(&prefix(1)));
    assert_eq!(here.name_of(&prefix(2)).as_deref(), Some("plant/arm"));
    let names: Vec<_> = here
        .locals()
        .into_iter()
        .map(|participant| (participant.name.to_string(), participant.pid))
        .collect();
    let pid = std::process::id();
    assert_eq!(names, [("plant/pump1".to_owned(), pid), ("plant/arm".to_owned(), pid)]);

    drop(there);
    assert_eq!(here.locals().len(), 1);

    // Its last samples may still come over DDS, and must still be recognised as duplicates.
    assert!(here.is_local(&prefix(2)));
}

#[test]
fn domains_and_roots_are_apart() {
    let one = TestDomain::new();
    let two = TestDomain::new();
    let here = one.join(1, "p");
    let _in_other_root = two.join(2, "q");
    let _in_other_domain =
        ShmDomain::join(one.domain + 1000, prefix(3), "r", &one.options()).unwrap();

    assert!(!here.is_local(&prefix(2)) && !here.is_local(&prefix(3)));
}

#[test]
fn a_clean_end_leaves_nothing_behind() {
    let shm = TestDomain::new();
    let here = shm.join(1, "p");
    let there = shm.join(2, "q");
    let spec = reliable("t", Duration::from_secs(1));
    let mut reader = there.reader(&spec, guid(2)).unwrap();
    let mut writer = here.writer(&spec, guid(1)).unwrap();
    send_small(&mut writer, 1).unwrap();
    let sample = reader.take().unwrap().unwrap();
    assert!(!shm.residue().is_empty());

    drop((writer, reader, here, there));
    assert!(!shm.residue().is_empty(), "a sample still needs its domain");
    drop(sample);
    shm.assert_no_residue();

    // The same directory can be used again, and an observer does not prevent its removal.
    let here = shm.join(1, "p");
    let watching = here.strengths(&spec);
    drop(here);
    shm.assert_no_residue();
    assert_eq!(watching.of(guid(1)), None);
}

#[test]
fn joining_and_leaving_at_the_same_time_never_fails() {
    let shm = TestDomain::new();
    std::thread::scope(|scope| {
        for id in 1..=4 {
            let shm = &shm;
            scope.spawn(move || {
                for _ in 0..25 {
                    let domain = shm.join(id, "p");
                    assert!(domain.is_local(&prefix(id)));
                }
            });
        }
    });

    shm.assert_no_residue();
}

#[test]
fn a_prefix_belongs_to_one_participant() {
    let shm = TestDomain::new();
    let _here = shm.join(1, "p");

    let error = ShmDomain::join(shm.domain, prefix(1), "q", &shm.options()).unwrap_err();
    assert!(matches!(error, ShmError::AlreadyJoined { .. }), "{error}");
}

#[test]
fn invalid_directories_and_names_are_reported_with_the_remedy() {
    let shm = TestDomain::new();
    let join_error = |root: &str, name: &str| {
        let options = ShmOptions { root: Some(root.into()), ..ShmOptions::default() };
        ShmDomain::join(shm.domain, prefix(1), name, &options).unwrap_err()
    };

    // The directory is relative, or its path is too long.
    let error = join_error("relative/dir", "p");
    assert!(matches!(error, ShmError::Place { .. }), "{error}");
    assert!(error.to_string().contains("TIDEWIRE_SHM_DIR"), "{error}");
    let error = join_error(&format!("/tmp/{}", "x".repeat(300)), "p");
    assert!(matches!(error, ShmError::Place { .. }), "{error}");

    // The participant's name is too long.
    let root = shm.root.to_str().unwrap();
    let error = join_error(root, &"n".repeat(257));
    assert!(matches!(error, ShmError::TooLong { len: 257, max: 256, .. }), "{error}");
    shm.assert_no_residue();

    // A file stands in the directory's place.
    std::fs::write(&shm.root, b"a file").unwrap();
    let error = join_error(root, "p");
    assert!(matches!(error, ShmError::Place { .. }), "{error}");
    std::fs::remove_file(&shm.root).unwrap();
}

#[test]
fn another_users_directory_is_refused_with_the_remedy() {
    let shm = TestDomain::new();
    std::fs::create_dir(&shm.root).unwrap();
    if std::os::unix::fs::chown(&shm.root, Some(12_345), None).is_err() {
        tidewire_skip::skip!("only root can give a directory to another user");
        return;
    }

    let error = ShmDomain::join(shm.domain, prefix(1), "p", &shm.options()).unwrap_err();
    assert!(matches!(error, ShmError::Permission { .. }), "{error}");
    let text = error.to_string();
    assert!(text.contains("12345") && text.contains("same user"), "{text}");
}

#[test]
fn wake_self_ends_a_wait() {
    let shm = TestDomain::new();
    let domain = shm.join(1, "p");
    let seen = domain.epoch();
    assert!(!domain.wait(seen, Duration::from_millis(1)));

    std::thread::scope(|scope| {
        let waker = domain.clone();
        scope.spawn(move || waker.wake_self());
        assert!(domain.wait(seen, Duration::from_secs(20)));
    });
}
