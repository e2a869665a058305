//! The dashboard in Chromium. Each test runs one of the scripts in `tests/dashboard`.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Peer, binary};

/// Skips the test where Chromium is not installed.
fn run_script(script: &str) {
    if Peer::program("chromium").is_none() {
        return;
    }

    let mut python = Peer::python(&format!("../dashboard/{script}.py"));
    python.env("DOMAINS", format!("{} {}", free_domain(), free_domain()));
    let output = python.env("TIDEWIRE", binary()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn overview() {
    run_script("overview");
}

#[test]
fn upload() {
    run_script("upload");
}

#[test]
fn explore() {
    run_script("explore");
}

#[test]
fn boards() {
    run_script("boards");
}

#[test]
fn analysis() {
    run_script("analysis");
}

#[test]
fn alerts() {
    run_script("alerts");
}

#[test]
fn notifications() {
    run_script("notifications");
}

#[test]
fn trust() {
    run_script("trust");
}

#[test]
fn troubles() {
    run_script("troubles");
}

#[test]
fn charts() {
    run_script("charts");
}

#[test]
fn incidents() {
    run_script("incidents");
}

#[test]
fn query() {
    run_script("query");
}

#[test]
fn server() {
    run_script("server");
}
