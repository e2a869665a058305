//! Test support for all crates: skipping a test that cannot run on this machine, free ports, polling and child processes.
//!
//! On a developer's machine [`skip!`] prints the reason, and the test returns. Where the variable `CI` is set it fails the test,
//! unless `tests/support/allowed.txt` lists it.

mod child;
mod port;
mod process;
mod wait;

use std::path::PathBuf;

pub use child::ChildProgram;
pub use port::free_port;
pub use process::{KillOnDrop, kill_after, test_command};
pub use wait::{poll, until, until_within};

const ALLOWED: &str = include_str!("../allowed.txt");

/// Reports why the test, or a part of it, is skipped. Takes the arguments of `format!`.
#[macro_export]
macro_rules! skip {
    ($($reason:tt)*) => {
        $crate::skipped(&format!($($reason)*))
    };
}

/// What [`skip!`] calls.
///
/// # Panics
/// In CI, unless the test is listed.
#[track_caller]
pub fn skipped(reason: &str) {
    let of_thread = || std::thread::current().name().unwrap_or_default().to_owned();
    let test = std::env::var("NEXTEST_TEST_NAME").unwrap_or_else(|_| of_thread());
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    assert!(
        !is_ci || is_listed(ALLOWED, &test),
        "{test} cannot run: {reason}\nGive CI what it needs, or list it in tests/support/allowed.txt with the reason."
    );
    eprintln!("skipped: {reason}");
}

/// Skips the test for lack of a program, if this system does not offer its package.
///
/// # Panics
/// The package is offered, and so should have been installed.
#[track_caller]
pub fn skip_without_package(package: &str) {
    let shown = std::process::Command::new("apt-cache").args(["show", "--quiet", package]).output();
    let is_offered = shown.is_ok_and(|output| output.status.success());
    assert!(!is_offered, "{package} is not installed; run deploy/setup.sh test (make test does)");
    skip!("this system has no package {package}");
}

/// The folder of a public data set, below the one that `TIDEWIRE_DATA` names. Without it, the test is
/// skipped.
#[track_caller]
pub fn public_data(name: &str) -> Option<PathBuf> {
    let folder = std::env::var_os("TIDEWIRE_DATA").map(|root| PathBuf::from(root).join(name));
    let folder = folder.filter(|folder| folder.is_dir());
    if folder.is_none() {
        skip!("TIDEWIRE_DATA does not name a folder that has {name}/");
    }
    folder
}

/// The Python environment in which `deploy/setup.sh test` installs what tests need.
pub fn venv() -> PathBuf {
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap_or_default());
    std::env::var_os("TIDEWIRE_VENV")
        .map_or_else(|| home().join(".cache/tidewire/venv"), PathBuf::from)
}

fn is_listed(list: &str, test: &str) -> bool {
    let mut entries = list.lines().filter_map(|line| line.trim().split_once(' '));
    entries.any(|(name, _reason)| name == test)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_needs_the_whole_name_and_a_reason() {
        let list = "# a::b comment\nudp::xdp no driver\nudp::bare \n";
        assert!(is_listed(list, "udp::xdp"));
        assert!(["udp", "xdp", "udp::bare", "a::b", ""].iter().all(|test| !is_listed(list, test)));
    }

    #[test]
    fn a_skip_fails_in_ci_only() {
        let program = ChildProgram::new(|| skip!("no {} here", "camera"));
        for (ci, passes) in [("", true), ("true", false)] {
            let output = program.command().env("CI", ci).output().unwrap();
            assert_eq!(output.status.success(), passes, "CI={ci}");
            assert!(String::from_utf8_lossy(&output.stderr).contains("no camera here"));
        }
    }
}
