//! The structure of the workspace, and that its description is true.

use std::collections::BTreeMap;

use tidewire_tests::root;
use toml::Table;

/// A crate may use only those before it.
const LAYERS: &str = "
    tidewire-skip tidewire-text tidewire-csv tidewire-yaml tidewire-line tidewire-idl tidewire-qos
    tidewire-types tidewire-tls tidewire-log tidewire-filter tidewire-transport tidewire-dds tidewire-cyclone tidewire-shm tidewire-bus
    tidewire-ros tidewire-bridge tidewire-ingress tidewire-table tidewire-store tidewire-agent tidewire-cluster tidewire-points
    tidewire-files tidewire-tiers tidewire-backup tidewire-capture tidewire-replay tidewire-influxql tidewire-flux
    tidewire-rules tidewire-novelty tidewire-forecast tidewire-query tidewire-client tidewire-server
    tidewire-stream tidewire-models tidewire-detect tidewire-alert tidewire-standing tidewire-graph
    tidewire-resources tidewire-sim tidewire-viewer tidewire-bench tidewire-unify tidewire
    tidewire-python tidewire-tests tidewire-fuzz tidewire-soak";

fn manifest(folder: &str) -> Table {
    std::fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap().parse().unwrap()
}

fn dependencies(folder: &str) -> Vec<String> {
    let manifest = manifest(folder);
    let tables = ["dependencies", "build-dependencies"].iter().filter_map(|it| manifest.get(*it));
    tables.flat_map(|table| table.as_table().unwrap().keys().cloned()).collect()
}

/// Package name by folder, read from the workspace's own manifests.
pub fn workspace() -> BTreeMap<String, String> {
    let top = manifest("");
    let folders =
        top["workspace"]["members"].as_array().unwrap().iter().map(|it| it.as_str().unwrap());
    let name = |folder| manifest(folder)["package"]["name"].as_str().unwrap().to_owned();
    folders.map(|folder| (folder.to_owned(), name(folder))).collect()
}

#[test]
fn the_crate_table_lists_the_workspace_in_the_order_of_its_layers() {
    let page = std::fs::read_to_string(root().join("docs/architecture.md")).unwrap();
    let table: Vec<(String, String)> = page
        .lines()
        .filter_map(|line| {
            let mut cells =
                line.strip_prefix("| `")?.split('|').map(|c| c.trim().trim_matches('`'));
            let name = cells.next()?.to_owned();
            Some((cells.next()?.to_owned(), name))
        })
        .collect();
    let names: Vec<&str> = table.iter().map(|(_, name)| name.as_str()).collect();
    assert_eq!(names, LAYERS.split_whitespace().collect::<Vec<_>>());
    assert_eq!(BTreeMap::from_iter(table), workspace());
}

#[test]
fn a_crate_uses_lower_layers_only() {
    let layer = |name: &str| LAYERS.split_whitespace().position(|it| it == name);
    for (folder, name) in workspace() {
        let own = layer(&name).unwrap_or_else(|| panic!("{name} has no place in LAYERS"));
        for used in dependencies(&folder) {
            assert!(layer(&used) < Some(own), "{name} uses {used}, which comes after it in LAYERS");
        }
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
                let manifest = manifest(folder);
                let has =
                    |table: &str| manifest.get(table).is_some_and(|it| it.get(heavy).is_some());
                has("dependencies") || has("dev-dependencies")
            })
            .map(|(_, name)| name)
            .collect();
        assert_eq!(users, [owner], "{heavy}");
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
            let is_folder = ["mod.rs", "main.rs"].iter().any(|it| path.join(it).exists());
            if is_folder || path.extension().is_some_and(|it| it == "rs") && name != "main" {
                assert!(
                    main.contains(&format!("mod {name};")),
                    "add `mod {name};` to {folder}/tests/main.rs"
                );
            }
        }
    }
}
