//! Tests that the committed reference page of the kinds and the JSON Schema of launch files are
//! what the declarations generate.

mod page;
mod schema;

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use tidewire_graph::Options;

use self::page::page;
use self::schema::{layout, schema};
use super::ALL;
use super::tests::installed_schemas;

/// Asserts that a committed file is what was generated. With `TIDEWIRE_BLESS` it first overwrites
/// the file.
fn compare(file: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    if std::env::var_os("TIDEWIRE_BLESS").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, generated).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == generated, "{file} is out of date: run this test with TIDEWIRE_BLESS=1");
}

#[test]
fn the_reference_page_is_current() {
    compare("../docs/reference/node-kinds.md", &page());
}

#[test]
fn the_json_schema_is_current() {
    compare("launch.schema.json", &format!("{}\n", layout(&schema(), "")));
}

/// The parser lists the keys that it knows when it meets an unknown one.
#[test]
fn the_json_schema_has_the_keys_of_the_parser() {
    let schema = schema();
    for (pointer, file) in [
        ("", "{zzzzzz: 1}"),
        ("/definitions/argument", "args: {a: {zzzzzz: 1}}"),
        ("/definitions/site", "sites: {a: {zzzzzz: 1}}"),
        ("/definitions/host", "hosts: {a: {zzzzzz: 1}}"),
        ("/definitions/include", "include: [{zzzzzz: 1}]"),
        ("/definitions/node", "nodes: [{zzzzzz: 1}]"),
        ("/definitions/ready", "nodes: {a: {run: a, ready: {zzzzzz: 1}}}"),
        ("/definitions/respawn", "nodes: {a: {run: a, respawn: {zzzzzz: 1}}}"),
        ("/definitions/resources", "nodes: {a: {run: a, resources: {zzzzzz: 1}}}"),
    ] {
        let options = Options { kinds: &installed_schemas(), ..Options::default() };
        let error = tidewire_graph::parse("a.yaml", file, &options).unwrap_err();
        let problem =
            error.problems().iter().find(|problem| problem.what.contains("zzzzzz")).unwrap();
        let known: BTreeSet<_> = problem.remedy.rsplit(": ").next().unwrap().split(", ").collect();
        let properties = schema.pointer(pointer).unwrap()["properties"].as_object().unwrap();
        assert_eq!(known, properties.keys().map(String::as_str).collect(), "{pointer}");
    }
}

/// Most kinds deserialise their parameters into the options of a library, which must know every
/// declared key.
#[test]
fn every_key_reaches_its_node() {
    for kind in ALL {
        let keys = kind.keys();
        let names: BTreeSet<_> = keys.iter().map(|key| key.spec.name).collect();
        assert_eq!(names.len(), keys.len(), "{} declares a key twice", kind.name);
        assert!(
            ALL.iter().filter(|other| other.name == kind.name).count() == 1,
            "two kinds are {}",
            kind.name
        );
        for key in (kind.params)() {
            let Err(error) = (kind.check)(&json!({ key.spec.name: null })) else { continue };
            assert!(!error.to_string().contains("unknown field"), "{}: {error}", kind.name);
        }
    }
}
