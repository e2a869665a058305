//! Tests a server against its OpenAPI document with Schemathesis, which generates requests from the
//! document and checks the responses.

use crate::support::{TestServer, run, script};

fn assert_operation_ids_are_unique(document: &serde_json::Value) {
    let mut names: Vec<&str> = document["paths"]
        .as_object()
        .unwrap()
        .values()
        .flat_map(|path| path.as_object().unwrap().values())
        .map(|operation| operation["operationId"].as_str().unwrap())
        .collect();
    let operations = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), operations, "each has a name of its own");
}

#[test]
fn the_server_conforms_to_its_openapi_document() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu,host=a v=1").status, 204);

    assert_operation_ids_are_unique(&db.get("/openapi.json").json());

    let dir = tempfile::tempdir().unwrap();
    let mut schemathesis = script("run_schemathesis.py");
    // No schema says which strings are SQL, and the tool cannot write Protobuf.
    schemathesis.current_dir(dir.path()).args([
        "run",
        &db.url("/openapi.json"),
        "--max-examples=25",
        "--seed=1",
        "--exclude-checks=positive_data_acceptance,negative_data_rejection",
        "--exclude-path-regex=/prom/",
    ]);
    run(&mut schemathesis, b"");
}
