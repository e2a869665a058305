//! Tests subscriptions over WebSocket, and all calls of gRPC.
//!
//! Most assertions are in the scripts of `tests/python`, which print "done" if all of them hold.

use crate::support::{TestServer, python, run, run_script, script};

#[test]
fn a_page_subscribes_to_tables_and_queries() {
    let db = TestServer::open();
    let server = db.server.address().to_string();

    assert_eq!(run_script("subscribe.py", &[&server]), "done\n");

    // These requests do not upgrade to a WebSocket, and the second names nothing to subscribe to.
    let plain = db.get("/api/v1/subscribe?tables=cpu");
    assert_eq!(plain.status, 426);
    assert_eq!(db.get("/api/v1/subscribe").status, 400);
}

/// Generates Python code from the `.proto` files that the server publishes, as a user would. Then
/// runs the script `name` with it, and returns what that prints.
pub fn with_generated_code(db: &TestServer, name: &str) -> String {
    let generated = tempfile::tempdir().unwrap();
    let out = generated.path().to_str().unwrap();
    for file in ["tidewire.proto", "points.proto"] {
        let text = db.get(&format!("/{file}")).body;
        std::fs::write(generated.path().join(file), text).unwrap();
    }

    let mut protoc = python();
    protoc.args(["-m", "grpc_tools.protoc", "-I", out]);
    protoc.args(["--python_out", out, "--grpc_python_out", out]);
    run(protoc.current_dir(generated.path()).args(["tidewire.proto", "points.proto"]), b"");

    let server = db.server.address().to_string();
    run(script(name).arg(server).env("PYTHONPATH", out), b"")
}

#[test]
fn a_program_with_generated_code() {
    assert_eq!(with_generated_code(&TestServer::open(), "grpc_calls.py"), "done\n");
}
