//! The dashboard in Chromium. Each test runs one of the scripts in `tests/dashboard`.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Peer, binary};

fn run(script: &str) {
    if Peer::program("chromium").is_some() {
        let mut python = Peer::python(&format!("../dashboard/{script}.py"));
        python.env("DOMAINS", format!("{} {}", free_domain(), free_domain()));
        let output = python.env("TIDEWIRE", binary()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
fn overview() {
    run("overview");
}

#[test]
fn upload() {
    run("upload");
}

#[test]
fn explore() {
    run("explore");
}

#[test]
fn boards() {
    run("boards");
}

#[test]
fn analysis() {
    run("analysis");
}

#[test]
fn alerts() {
    run("alerts");
}

#[test]
fn notifications() {
    run("notifications");
}

#[test]
fn incidents() {
    run("incidents");
}

#[test]
fn query() {
    run("query");
}

#[test]
fn server() {
    run("server");
}
