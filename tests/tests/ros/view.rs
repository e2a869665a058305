//! What Rerun gets of a robot, read with its Python package.
//!
//! The data comes from a live rclpy rover, and from the bag of an arm that `robot_bag.py` writes
//! and also checks.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, cli, text, tidewire};

use super::{on_both_releases, request, stop, tidewire_in};

on_both_releases!(rerun_has_the_pixels_points_and_transforms_that_were_published);

fn rerun_has_the_pixels_points_and_transforms_that_were_published(release: &str) {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let path = |name: &str| text(&scratch.path().join(name)).to_owned();
    let [dir, bag, live, exported, viewed] =
        ["run", "run.mcap", "live.rrd", "exported.rrd", "viewed.rrd"].map(path);
    let rover = Peer::ros(release, domain, &["rover"]);

    // There are three ways to Rerun: a live view, the export of a recording, and the view of a bag.
    let recorder = Child::spawn(&mut tidewire_in(domain, &["record", "--ros", "-o", &dir]));
    let viewer = Child::spawn(&mut tidewire_in(domain, &["view", "--ros", "--save", &live]));
    let published = request(&rover, "publish 2 10", "published")["last"].take();
    stop(recorder);
    stop(viewer);
    cli(&["export", "-d", &dir, "-o", &exported]).succeeds();
    cli(&["export", "-d", &dir, "-o", &bag]).succeeds();
    let mut view = tidewire_in(domain, &["view", &bag, "--save", &viewed]);
    CommandOutput::of(view.env("XDG_CACHE_HOME", scratch.path())).succeeds();

    for file in [live, exported, viewed] {
        let shown = Peer::run_python("rerun_peer.py", &["last", &file]).remove(0);
        for (component, value) in published.as_object().unwrap() {
            assert_eq!(shown[component], *value, "{component} in {file}");
        }
    }

    // The recording is less than 30 % larger than the bag. Most bytes are of point clouds.
    let recording_bytes =
        cli(&["compact", &dir, "--json"]).succeeds().json()["bytes_after"].as_u64().unwrap();
    let bag_bytes = std::fs::metadata(&bag).unwrap().len();
    assert!(
        recording_bytes < bag_bytes * 13 / 10,
        "{recording_bytes} bytes, and {bag_bytes} as MCAP with zstd"
    );
}

#[test]
fn rerun_has_the_model_diagnostics_depth_and_video_of_a_bag() {
    let scratch = tempfile::tempdir().unwrap();
    let folder = text(scratch.path());
    let [bag, install, file] = ["bag", "install", "arm.rrd"].map(|name| format!("{folder}/{name}"));
    Peer::run_python("robot_bag.py", &["write", folder]);

    let mut export = tidewire(&["export", "-d", &bag, "-o", &file]);
    export.env("AMENT_PREFIX_PATH", install).env("XDG_CACHE_HOME", folder);
    let warning = ["2 of 6 visuals", "the package \"absent\" is not in AMENT_PREFIX_PATH"];
    CommandOutput::of(&mut export).succeeds().stderr_contains(&warning);

    Peer::run_python("robot_bag.py", &["check", folder, &file]);
}
