//! Keeps the dashboards of `tidewire up` and `tidewire demo` available after the run.
//!
//! During a run the recorders serve them. Afterwards a `serve` node takes the place of each
//! recorder, on a thread of this process.

use serde_json::json;

use crate::base::{Counts, NodeSpec, Stop, output};
use crate::kinds;
use crate::kinds::params::Declared;
use crate::kinds::shared::access::Access;
use crate::kinds::shared::cluster::is_clustered;
use crate::up::run::Dashboard;

/// Serves each recording at the address that its recorder had, until `stop` is set. The printed
/// links open the page of charts named `board`.
pub fn keep(dashboards: &[Dashboard], board: Option<&str>, stop: &Stop) {
    std::thread::scope(|scope| {
        let mut urls = Vec::new();
        for dashboard in dashboards {
            let Some(spec) = server_spec(dashboard) else { continue };
            let counts = Counts::default();
            let server_counts = counts.clone();
            let thread = scope.spawn(move || {
                if let Err(error) = kinds::run(&spec, stop, &server_counts) {
                    output::note(&format!("warning: the dashboard of {}: {error:#}", spec.name));
                }
            });
            stop.wait_or(|| counts.get().ready || thread.is_finished());
            if !thread.is_finished() {
                urls.push(dashboard.link(board));
            }
        }
        if !urls.is_empty() && !stop.is_set() {
            output::note(&format!("\nThe dashboard stays up until Ctrl-C: {}", urls.join(" ")));
        }
    });
}

/// A `serve` node with the recorder's folder, address and access, but not its retention. A member
/// of a cluster gets none.
fn server_spec(dashboard: &Dashboard) -> Option<NodeSpec> {
    let recorder_params = dashboard.spec.params.as_object()?;
    if is_clustered(recorder_params) {
        return None;
    }

    let mut params = json!({ "dir": recorder_params.get("dir")?, "http": dashboard.address });
    // Every series has stopped with the run, and nobody needs to be notified of that.
    for key in Access::keys().iter().filter(|key| key.spec.name != "alerts") {
        if let Some(value) = recorder_params.get(key.spec.name) {
            params[key.spec.name] = value.clone();
        }
    }
    Some(NodeSpec {
        name: dashboard.spec.name.clone(),
        kind: kinds::SERVE.into(),
        params,
        ..NodeSpec::default()
    })
}
