//! The OpenAPI document, exercised by a tool that knows nothing else of the routes.

use crate::support::{TestServer, curl, run, script};

#[test]
fn the_server_conforms_to_its_openapi_document() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu,host=a v=1").status, 204);
    let described = curl(&[&db.url("/openapi.json")], b"").json();
    let mut names: Vec<&str> = described["paths"]
        .as_object()
        .unwrap()
        .values()
        .flat_map(|path| path.as_object().unwrap().values())
        .map(|operation| operation["operationId"].as_str().unwrap())
        .collect();
    let all = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), all, "each has a name of its own");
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
