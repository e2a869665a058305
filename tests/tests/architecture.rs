//! The structure of the workspace, and that its description is true.
//!
//! The tests read the workspace's manifests, sources and manual; they run no program.

use std::collections::BTreeMap;

use tidewire_tests::root;
use toml::Table;

use crate::imports::Imports;

/// A crate may use only those before it.
const LAYERS: &str = "
    tidewire-skip tidewire-text tidewire-csv tidewire-yaml tidewire-line tidewire-idl tidewire-qos
    tidewire-types tidewire-tls tidewire-proxy tidewire-memory tidewire-log tidewire-filter
    tidewire-transport tidewire-dds tidewire-cyclone tidewire-shm tidewire-bus
    tidewire-ros tidewire-bridge tidewire-ingress tidewire-table tidewire-store tidewire-agent tidewire-cluster tidewire-points
    tidewire-influxql tidewire-files tidewire-tiers tidewire-backup tidewire-capture tidewire-replay tidewire-flux
    tidewire-trace tidewire-rules tidewire-novelty tidewire-forecast tidewire-query tidewire-client tidewire-server
    tidewire-stream tidewire-models tidewire-detect tidewire-alert tidewire-standing tidewire-graph
    tidewire-resources tidewire-sim tidewire-viewer tidewire-bench tidewire-unify-edge tidewire-edge tidewire-unify tidewire
    tidewire-python tidewire-tests tidewire-fuzz tidewire-soak";

/// The folders and files in `src` of the large crates. Each may import only those before it.
const FOLDER_LAYERS: [(&str, &str); 4] = [
    ("launch/edge", "base kinds up cli program small"),
    ("launch", "recording kinds cli edition embed"),
    (
        "recorder/store",
        "files base lock journal catalog index samples v1 rows recovery reader engine rollups maintenance
        deletion correction replication store load documents machine description identity backup_times fuzzing deprecated",
    ),
    ("recorder/query", "error output source sql rollup influxql continuous distributed engine deprecated"),
];

/// The most files of a crate in [`FOLDER_LAYERS`] that may all reach each other through imports.
const MAX_CYCLE_FILES: usize = 10;

/// The crates that the manual teaches. All others are internal.
pub const SUPPORTED: [&str; 9] = [
    "tidewire-bus",
    "tidewire-idl",
    "tidewire-types",
    "tidewire-qos",
    "tidewire-filter",
    "tidewire-client",
    "tidewire-store",
    "tidewire-capture",
    "tidewire-query",
];

fn manifest(folder: &str) -> Table {
    std::fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap().parse().unwrap()
}

/// The names in a manifest's tables of these kinds, including those under `[target.*]`.
fn declared_crates(manifest: &Table, kinds: &[&str]) -> Vec<String> {
    let mut sections = vec![manifest];
    if let Some(targets) = manifest.get("target") {
        let targets = targets.as_table().unwrap().values();
        sections.extend(targets.map(|target| target.as_table().unwrap()));
    }

    let mut names = Vec::new();
    for section in sections {
        for table in kinds.iter().filter_map(|kind| section.get(*kind)) {
            names.extend(table.as_table().unwrap().keys().cloned());
        }
    }
    names
}

/// The crates that it takes to build the one in `folder`, for any target.
fn dependencies(folder: &str) -> Vec<String> {
    declared_crates(&manifest(folder), &["dependencies", "build-dependencies"])
}

/// Package name by folder, read from the workspace's own manifests.
pub fn workspace() -> BTreeMap<String, String> {
    let top = manifest("");
    let folders = top["workspace"]["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member.as_str().unwrap());
    let name = |folder| manifest(folder)["package"]["name"].as_str().unwrap().to_owned();
    folders.map(|folder| (folder.to_owned(), name(folder))).collect()
}

/// The folder and the package name in a row of the crate table; `None` for any other line.
fn parse_crate_row(line: &str) -> Option<(String, String)> {
    let mut cells = line.strip_prefix("| `")?.split('|').map(|cell| cell.trim().trim_matches('`'));
    let name = cells.next()?.to_owned();
    let folder = cells.next()?.to_owned();
    Some((folder, name))
}

#[test]
fn dependencies_of_a_single_target_are_seen() {
    let manifest = "
        [dependencies]
        everywhere = '1'
        [target.'cfg(unix)'.dependencies]
        on-unix = '1'
        [target.'cfg(unix)'.dev-dependencies]
        in-tests = '1'";

    let names = declared_crates(&manifest.parse().unwrap(), &["dependencies"]);

    assert_eq!(names, ["everywhere", "on-unix"]);
}

#[test]
fn the_crate_table_lists_the_workspace_in_the_order_of_its_layers() {
    let page = std::fs::read_to_string(root().join("docs/architecture.md")).unwrap();
    let table: Vec<(String, String)> = page
        .lines()
        .take_while(|line| !line.starts_with("## Folders"))
        .filter_map(parse_crate_row)
        .collect();

    let names: Vec<&str> = table.iter().map(|(_, name)| name.as_str()).collect();
    assert_eq!(names, LAYERS.split_whitespace().collect::<Vec<_>>());
    assert_eq!(BTreeMap::from_iter(table), workspace());
}

#[test]
fn a_crate_uses_lower_layers_only() {
    let layer = |name: &str| LAYERS.split_whitespace().position(|listed| listed == name);
    for (folder, name) in workspace() {
        let own_layer = layer(&name).unwrap_or_else(|| panic!("{name} has no place in LAYERS"));
        for used in dependencies(&folder) {
            // An external crate has no layer, and `None` is below every `Some`.
            assert!(
                layer(&used) < Some(own_layer),
                "{name} uses {used}, which comes after it in LAYERS"
            );
        }
    }
}

#[test]
fn a_folder_imports_lower_layers_only_and_cycles_are_short() {
    for (folder, layers) in FOLDER_LAYERS {
        let imports = Imports::of(&root().join(folder).join("src"));
        let violations = imports.violations(&layers.split_whitespace().collect::<Vec<_>>());
        assert!(violations.is_empty(), "{folder}/src breaks FOLDER_LAYERS: {violations:#?}");
        for cycle in imports.cycles() {
            assert!(cycle.len() <= MAX_CYCLE_FILES, "{folder}/src has an import cycle: {cycle:#?}");
        }
    }
}

#[test]
fn a_crate_is_in_the_manual_or_says_that_it_is_internal() {
    let page = std::fs::read_to_string(root().join("docs/reference/rust-api.md")).unwrap();
    for (folder, name) in workspace().into_iter().filter(|(folder, _)| !folder.starts_with("tests"))
    {
        let source = std::fs::read_to_string(root().join(folder).join("src/lib.rs")).unwrap();
        let is_supported = SUPPORTED.contains(&name.as_str());

        assert_eq!(page.contains(&format!("| `{name}` |")), is_supported, "{name} in rust-api.md");
        assert_eq!(source.contains("//! Internal to Tidewire"), !is_supported, "{name}'s lib.rs");
    }
}

#[test]
fn heavy_dependencies_stand_behind_one_crate_each() {
    for (heavy, owner) in [
        ("datafusion", "tidewire-query"),
        ("burn", "tidewire-models"),
        ("zenoh", "tidewire-bridge"),
        ("rerun", "tidewire-viewer"),
        ("heed", "tidewire-store"),
        ("openraft", "tidewire-cluster"),
        ("pyo3", "tidewire-python"),
    ] {
        let users: Vec<String> = workspace()
            .into_iter()
            .filter(|(folder, _)| {
                let used =
                    declared_crates(&manifest(folder), &["dependencies", "dev-dependencies"]);
                used.iter().any(|name| name == heavy)
            })
            .map(|(_, name)| name)
            .collect();

        assert_eq!(users, [owner], "{heavy}");
    }
}

/// A recording that is opened without a `TierAccess` fails once a query reaches its oldest data.
#[test]
fn the_product_opens_recordings_with_their_tier() {
    let exempt = [
        // These open only recordings that have no tier.
        "tests",
        "launch/bench",
        "recorder/cluster/src/volumes/reconcile.rs",
        "recorder/server/src/routes/api/v1/import",
        // `embed::prepare` covers the whole process.
        "launch/python",
    ];
    let plain_open =
        regex::Regex::new(r"\b(Store|StoreReader|Engine)::open(_within|_among)?\(").unwrap();

    let mut paths: Vec<_> =
        workspace().keys().map(|folder| root().join(folder).join("src")).collect();
    while let Some(path) = paths.pop() {
        if exempt.iter().any(|exempt| path.starts_with(root().join(exempt))) {
            continue;
        }
        if path.is_dir() {
            paths.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && !path.ends_with("tests.rs")
        {
            let source = std::fs::read_to_string(&path).unwrap();
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for line in product.lines().filter(|line| !line.trim_start().starts_with("//")) {
                assert!(!plain_open.is_match(line), "{}: {line}", path.display());
            }
        }
    }
}

/// Where a crate's tests are one program, cargo does not look for more of them.
#[test]
fn every_file_of_tests_is_compiled() {
    for folder in workspace().into_keys() {
        let tests = root().join(&folder).join("tests");
        let Ok(main) = std::fs::read_to_string(tests.join("main.rs")) else { continue };
        for entry in std::fs::read_dir(&tests).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            let is_folder = ["mod.rs", "main.rs"].iter().any(|file| path.join(file).exists());
            let is_source = path.extension().is_some_and(|extension| extension == "rs");
            if is_folder || (is_source && name != "main") {
                assert!(
                    main.contains(&format!("mod {name};")),
                    "add `mod {name};` to {folder}/tests/main.rs"
                );
            }
        }
    }
}
