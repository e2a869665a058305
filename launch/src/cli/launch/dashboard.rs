//! Keeps the dashboards of a run up after its end.

use serde_json::json;

use crate::base::{Counts, NodeSpec, Stop, output};
use crate::kinds::params::Declared;
use crate::kinds::shared::cluster::is_clustered;
use crate::kinds::shared::http::Access;
use crate::kinds::{self, serve};
use crate::up::run::Dashboard;

/// Serves each recording at the address that its recorder had, until `stop` is set.
pub fn keep(dashboards: &[Dashboard], board: Option<&str>, stop: &Stop) {
    let servers: Vec<_> =
        dashboards.iter().filter_map(|it| Some((it, server(it)?, Counts::default()))).collect();
    std::thread::scope(|scope| {
        let mut urls = Vec::new();
        for (dashboard, spec, counts) in &servers {
            let thread = scope.spawn(move || {
                if let Err(error) = kinds::run(spec, stop, counts) {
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

/// A `serve` node with the recorder's folder, address and access, but not its retention.
fn server(dashboard: &Dashboard) -> Option<NodeSpec> {
    let own = dashboard.spec.params.as_object().filter(|params| !is_clustered(params))?;
    let mut params = json!({ "dir": own.get("dir")?, "http": dashboard.address });
    // Every series has stopped with the run, and nobody needs to be notified of that.
    for key in Access::keys().iter().filter(|key| key.spec.name != "alerts") {
        if let Some(value) = own.get(key.spec.name) {
            params[key.spec.name] = value.clone();
        }
    }
    let (name, kind) = (dashboard.spec.name.clone(), serve::KIND.name.into());
    Some(NodeSpec { name, kind, params, ..NodeSpec::default() })
}
