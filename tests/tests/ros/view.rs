//! What Rerun gets of a robot, read with its Python package.

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, cli, text, tidewire};

use super::{on, request, stop};

on_both_releases!(rerun_has_the_pixels_points_and_transforms_that_were_published);

fn rerun_has_the_pixels_points_and_transforms_that_were_published(release: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let path = |name: &str| text(&scratch.path().join(name)).to_owned();
    let [dir, bag, live, exported, viewed] =
        ["run", "run.mcap", "live.rrd", "exported.rrd", "viewed.rrd"].map(path);
    let rover = Peer::ros(release, domain, &["rover"]);
    let recorder = Child::spawn(&mut on(domain, &["record", "--ros", "-o", &dir]));
    let viewer = Child::spawn(&mut on(domain, &["view", "--ros", "--save", &live]));
    let published = request(&rover, "publish 2 10", "published")["last"].take();
    stop(recorder);
    stop(viewer);
    cli(&["export", "-d", &dir, "-o", &exported]).succeeds();
    cli(&["export", "-d", &dir, "-o", &bag]).succeeds();
    let mut view = on(domain, &["view", &bag, "--save", &viewed]);
    CommandOutput::of(view.env("XDG_CACHE_HOME", scratch.path())).succeeds();
    for file in [live, exported, viewed] {
        let shown = Peer::run_python("rerun_peer.py", &["last", &file]).remove(0);
        for (component, value) in published.as_object().unwrap() {
            assert_eq!(shown[component], *value, "{component} in {file}");
        }
    }

    // Most bytes are of point clouds.
    let ours = cli(&["compact", &dir, "--json"]).succeeds().json()["bytes_after"].as_u64().unwrap();
    let theirs = std::fs::metadata(&bag).unwrap().len();
    assert!(ours < theirs * 13 / 10, "{ours} bytes, and {theirs} as MCAP with zstd");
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
