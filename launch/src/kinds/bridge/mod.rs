//! The zenoh bridge as a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bridge::{BridgeOptions, BridgeStats, Tls};

use crate::base::node::{Counts, Stop};
use crate::kinds;
use super::bridge::durable;
use crate::base::bus;
use crate::base::error::Usage;
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Parameters of a `bridge` node; `site` comes from the node itself when left out, and always the domain
/// and how others are found in it.
pub type Params = BridgeOptions;

/// Refuses parameters that make no sense.
pub fn check(params: &serde_json::Value) -> Result<(), String> {
    let (own, rest) = durable::Params::split(params)?;
    serde_json::from_value::<Params>(rest).map_err(|error| error.to_string())?;
    own.check()
}

/// Bridges until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (own, params) = durable::Params::split(&spec.params).map_err(Usage)?;
    own.check().map_err(Usage)?;
    let mut options = options(&NodeSpec { params, ..spec.clone() })?;
    if let Some(tls) = own.tls() {
        tls.secure(&mut options)?;
        options.connect.iter().for_each(|endpoint| try_tls(tls.clone(), endpoint.clone()));
    } else if let Some(bare) =
        options.listen.iter().chain(&options.connect).find(|it| it.starts_with("tls/"))
    {
        anyhow::bail!("{bare} needs certificates: give `tls_ca`, `tls_cert` and `tls_key`");
    }
    let types = bus::registry(&spec.types)?;
    if own.is_durable() {
        return durable::run(&options, own, &types, stop, counts);
    }
    let stats = Arc::new(BridgeStats::default());
    let ready = Arc::new(AtomicBool::new(false));
    counts.provide({
        let (stats, ready) = (stats.clone(), ready.clone());
        move || report(&stats, ready.load(Ordering::Acquire))
    });
    let opened = || ready.store(true, Ordering::Release);
    tidewire_bridge::run(&options, &types, stop.flag(), &stats, opened)?;
    Ok(())
}

/// Warns if TLS fails at an endpoint, as soon as that can be reached.
fn try_tls(tls: Tls, endpoint: String) {
    std::thread::spawn(move || {
        let why = loop {
            match tls.why_not(&endpoint) {
                Ok(why) => break why,
                Err(_) => std::thread::sleep(Duration::from_secs(10)),
            }
        };
        why.inspect(|why| tracing::warn!("{why}"));
    });
}

fn options(spec: &NodeSpec) -> anyhow::Result<Params> {
    let mut options: Params = kinds::params(spec)?;
    options.domain = spec.domain;
    options.interfaces.clone_from(&spec.network.interfaces);
    options.peers.clone_from(&spec.network.peers);
    options.qos = spec.qos.clone().or(options.qos);
    if spec.params.get("site").is_none() {
        options.site = spec.name.split('/').next().unwrap_or_default().to_owned();
    }
    Ok(options)
}

fn report(stats: &BridgeStats, ready: bool) -> Report {
    let written = stats.written.lock();
    let topics = written.iter().map(|(topic, count)| {
        (topic.clone(), TopicReport { written: *count, ..TopicReport::default() })
    });
    let note = note(stats);
    Report { ready, topics: topics.collect(), note, ..Report::default() }
}

/// What a user should know: who is there, and refused, lost and waiting samples.
fn note(stats: &BridgeStats) -> String {
    let refused = stats.refused.load(Ordering::Relaxed);
    let [other, missed, unsent] =
        [&stats.other_type, &stats.missed, &stats.unsent].map(|n| n.load(Ordering::Relaxed));
    let mut notes = Vec::new();
    let sites = stats.sites.lock().keys().cloned().collect::<Vec<_>>();
    if !sites.is_empty() {
        notes.push(format!("joined with {}", sites.join(", ")));
    }
    if refused > 0 {
        let why = format!(", {other} of another type than their topic has here");
        let why = if other > 0 { &why } else { "" };
        notes.push(format!("{refused} samples of other sites refused{why}"));
    }
    if missed > 0 {
        notes.push(format!("{missed} samples of other sites did not come"));
    }
    if unsent > 0 {
        notes.push(format!("{unsent} samples did not reach another site"));
    }
    let held = stats.held.lock();
    if !held.is_empty() {
        notes.push(format!("waiting for a reader here that takes nothing: {}", held.join(", ")));
    }
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::bus::Network;

    #[test]
    fn who_is_there_and_what_is_lost_or_waits_is_told() {
        let stats = BridgeStats::default();
        assert_eq!(note(&stats), "");
        stats.sites.lock().insert("yard".into(), "1f".into());
        stats.refused.store(3, Ordering::Relaxed);
        assert_eq!(note(&stats), "joined with yard; 3 samples of other sites refused");
        stats.other_type.store(2, Ordering::Relaxed);
        stats.unsent.store(7, Ordering::Relaxed);
        stats.held.lock().push("pump1/health".into());
        assert_eq!(
            note(&stats),
            "joined with yard; 3 samples of other sites refused, 2 of another type than their topic has here; 7 samples did \
             not reach another site; waiting for a reader here that takes nothing: pump1/health"
        );
    }

    #[test]
    fn the_node_says_where_the_bridge_looks_for_others() {
        let spec = NodeSpec {
            name: "plant/bridge1".into(),
            kind: "bridge".into(),
            domain: 42,
            network: Network { interfaces: vec!["eth1".into()], peers: vec!["10.0.0.7".into()] },
            params: json!({ "allow": ["anomaly"], "name": "crossing" }),
            ..NodeSpec::default()
        };
        let options = options(&spec).unwrap();
        assert_eq!((options.site.as_str(), options.domain), ("plant", 42));
        assert_eq!(
            (options.interfaces, options.peers),
            (vec!["eth1".into()], vec!["10.0.0.7".into()])
        );
        assert_eq!(options.name.as_deref(), Some("crossing"));
    }
}
