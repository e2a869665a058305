//! What the small binary is built from, according to Cargo.

use std::collections::BTreeSet;
use std::process::Command;

use tidewire_tests::{CommandOutput, root};

/// The starts of the names of crates that only the full program may link.
const HEAVY: [&str; 9] = [
    "arrow",
    "burn",
    "datafusion",
    "object_store",
    "openraft",
    "parquet",
    "re_",
    "rerun",
    "sqlparser",
];

/// A line for each crate that building `package` compiles, with its version and features.
fn compiled_crates(package: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(root()).args(["tree", "--frozen", "--edges", "normal,build"]);
    cargo.args(["--prefix", "none", "--format", "{p} {f}", "--package", package]);
    let tree = CommandOutput::of(&mut cargo).succeeds().out;

    let crates: BTreeSet<String> = tree.lines().map(|line| line.replace(" (*)", "")).collect();
    assert!(crates.iter().any(|line| line.starts_with("zenoh ")), "{tree}");
    crates
}

#[test]
fn it_links_no_heavy_crate() {
    let mut heavy = compiled_crates("tidewire-edge");
    heavy.retain(|line| HEAVY.iter().any(|name| line.starts_with(name)));
    assert!(heavy.is_empty(), "only the full program may link {heavy:#?}");
}

#[test]
fn the_full_build_reuses_all_its_dependencies() {
    let small = compiled_crates("tidewire-edge");
    let full = compiled_crates("tidewire");
    let differing: Vec<_> = small.difference(&full).collect();
    assert!(
        differing.is_empty(),
        "give these the features of the full program in .ci/unify/edge/Cargo.toml: {differing:#?}"
    );
}
