//! What `tidewire serve` and `tidewire record` tell the user about their HTTP server, cluster and
//! rules.
//!
//! `details` is the free-form JSON in the report of the running node.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;

use crate::base::{Progress, output};

/// Prints the cluster's size and leader if they differ from `known`, and updates that.
pub fn report_cluster(details: &Value, known: &mut Value, progress: &mut Progress) {
    if details["cluster"] != *known {
        *known = details["cluster"].clone();
        progress.clear();
        output::note(&format!("cluster: {}", known.as_str().unwrap_or_default()));
    }
}

pub fn print_listening(details: &Value) {
    let Some(url) = details["url"].as_str() else { return };
    let http = details["http"].as_str().and_then(|http| http.parse::<SocketAddr>().ok());
    match http.filter(|address| address.ip().is_unspecified()) {
        Some(address) => output::note(&format!(
            "listening on {url}, and at each address of this machine ({address})"
        )),
        None => output::note(&format!("listening on {url}")),
    }
    if let Some(hint) = details["hint"].as_str() {
        output::note(hint);
    }
}

/// Prints the address of the HTTP server, and commands to try.
pub fn print_address(details: &Value) {
    let Some(url) = details["url"].as_str() else { return };
    print_listening(details);
    output::note("try:");
    for (path, body) in [
        ("ingest", r#"{"measurement": "cpu", "value": 0.75, "tags": {"host": "server1"}}"#),
        ("query", r#"{"query": "SELECT mean(value) FROM cpu WHERE time > now() - 1h"}"#),
    ] {
        output::note(&format!(
            "  curl {url}/{path} -H 'Content-Type: application/json' \\\n    -d '{body}'"
        ));
    }
}

/// Prints how many rows failed, and where they are. `counts` come from a node's report.
pub fn report_failures(counts: &Value, dir: &Path) {
    let failed = |count: &Value| count["failed"].as_u64().unwrap_or(0);
    report_failure_count(counts.as_array().into_iter().flatten().map(failed).sum(), dir);
}

pub fn report_failure_count(failed: u64, dir: &Path) {
    if failed > 0 {
        output::note(&format!(
            "the rules found {}: tidewire query -d {} 'SELECT * FROM quarantine'",
            output::number(failed, "error"),
            dir.display()
        ));
    }
}
