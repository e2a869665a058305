//! Subscriptions, over WebSocket and gRPC, and the other calls of gRPC.

use crate::support::{TestServer, curl, python, run, run_script, script};

#[test]
fn a_page_subscribes_to_tables_and_queries() {
    let db = TestServer::open();
    let server = db.server.address().to_string();
    assert_eq!(run_script("subscribe.py", &[&server]), "done\n");
    let plain = curl(&[&db.url("/api/v1/subscribe?tables=cpu")], b"");
    assert_eq!(plain.status, 426);
    assert_eq!(curl(&[&db.url("/api/v1/subscribe")], b"").status, 400);
}

/// Runs a script with code that is made of the published files, as any user would.
pub fn with_generated_code(db: &TestServer, name: &str) -> String {
    let made = tempfile::tempdir().unwrap();
    let out = made.path().to_str().unwrap();
    for file in ["tidewire.proto", "points.proto"] {
        let text = curl(&[&db.url(&format!("/{file}"))], b"").body;
        std::fs::write(made.path().join(file), text).unwrap();
    }
    let mut protoc = python();
    protoc.args([
        "-m",
        "grpc_tools.protoc",
        "-I",
        out,
        "--python_out",
        out,
        "--grpc_python_out",
        out,
    ]);
    run(protoc.current_dir(made.path()).args(["tidewire.proto", "points.proto"]), b"");
    let server = db.server.address().to_string();
    run(script(name).arg(server).env("PYTHONPATH", out), b"")
}

#[test]
fn a_program_with_generated_code() {
    assert_eq!(with_generated_code(&TestServer::open(), "grpc_calls.py"), "done\n");
}
