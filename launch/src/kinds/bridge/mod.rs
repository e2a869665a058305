//! The `bridge` kind: forwards topics between sites over zenoh.

pub mod durable;
mod recording;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;
use tidewire_bridge::{BridgeOptions, BridgeStats, Tls};
use tidewire_graph::{Class, TopicHint};

use self::durable::Durable;
use super::kind::{Hooks, Kind, Phase, Placement, Profile, UrgentThread};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Report, Stop, TopicReport, Usage, bus};

pub static KIND: Kind = Kind {
    name: "bridge",
    summary: "Forwards topics between sites over zenoh",
    command: Some("bridge"),
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: Phase::Bridge,
    resources: Profile::new(Class::Record, UrgentThread::Unknown),
    placement: Placement::Local,
    reads: &[TopicHint::ParamOr("allow", "*")],
    writes: &[TopicHint::ParamOr("allow", "*")],
    hooks: Hooks::NONE,
};

params::declare! {
    /// Parameters of a `bridge` node.
    pub struct Params {
        /// Name of this site, unique among the connected ones
        #[arg(long, required = true)]
        pub site: Option<String> => optional(Text)
            .help("Name of this site [default: the node's site]"),
        /// Peer, or client of a router
        #[arg(long, value_enum, default_value_t = Mode::Peer)]
        pub mode: Mode => optional(params::choice::<Mode>()),
        /// Endpoint to listen on: tcp/0.0.0.0:7447 (repeatable)
        #[arg(long, value_name = "ENDPOINT")]
        pub listen: Vec<String> => optional(List(&Text)),
        /// Endpoint of another site or a router (repeatable)
        #[arg(long, value_name = "ENDPOINT")]
        pub connect: Vec<String> => optional(List(&Text)),
        /// Discover other bridges by multicast
        #[arg(long)]
        pub scouting: bool => optional(Bool),
        /// Names or patterns of topics to forward [default: all but rq/* and rr/*]
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub allow: Vec<String> => optional(List(&Text)),
        /// Topics never to forward
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub deny: Vec<String> => optional(List(&Text)),
        /// TRANSIENT_LOCAL history kept for sites that join later, MiB
        #[arg(long, default_value_t = 1024, value_name = "MIB")]
        pub history_mib: u64 => optional(Int),
        #[command(flatten)]
        #[serde(flatten)]
        pub durability: Durable => group(),
    }
}

/// Roles in the zenoh network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// Connects to other bridges directly
    Peer,
    /// Connects through a router (`zenohd`)
    Client,
}

fn check(params: &serde_json::Value) -> Result<(), String> {
    let (own, rest) = Durable::split(params)?;
    params::check::<BridgeOptions>(&rest)?;
    own.check()
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (own, params) = Durable::split(&spec.params).map_err(Usage)?;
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

/// Warns if the TLS handshake with an endpoint fails, as soon as the endpoint is reachable.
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

fn options(spec: &NodeSpec) -> anyhow::Result<BridgeOptions> {
    let mut options: BridgeOptions = params::parse(spec)?;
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

/// The status line: connected sites, and refused, lost and blocked samples.
fn note(stats: &BridgeStats) -> String {
    let refused = stats.refused.load(Ordering::Relaxed);
    let [other, missed, unsent] =
        [&stats.other_type, &stats.missed, &stats.unsent].map(|n| n.load(Ordering::Relaxed));
    let mut notes = Vec::new();
    let sites = stats.sites.lock().keys().cloned().collect::<Vec<_>>();
    if !sites.is_empty() {
        notes.push(format!("connected to {}", sites.join(", ")));
    }
    if refused > 0 {
        let why = format!(", {other} with a type that differs from the local topic's");
        let why = if other > 0 { &why } else { "" };
        notes.push(format!("{refused} samples of other sites refused{why}"));
    }
    if missed > 0 {
        notes.push(format!("{missed} samples of other sites did not arrive"));
    }
    if unsent > 0 {
        notes.push(format!("{unsent} samples did not reach another site"));
    }
    let held = stats.held.lock();
    if !held.is_empty() {
        notes.push(format!("waiting for a stalled local reader: {}", held.join(", ")));
    }
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::bus::Network;

    #[test]
    fn the_note_lists_sites_losses_and_blocked_topics() {
        let stats = BridgeStats::default();
        assert_eq!(note(&stats), "");
        stats.sites.lock().insert("yard".into(), "1f".into());
        stats.refused.store(3, Ordering::Relaxed);
        assert_eq!(note(&stats), "connected to yard; 3 samples of other sites refused");
        stats.other_type.store(2, Ordering::Relaxed);
        stats.unsent.store(7, Ordering::Relaxed);
        stats.held.lock().push("pump1/health".into());
        assert_eq!(
            note(&stats),
            "connected to yard; 3 samples of other sites refused, 2 with a type that differs from the local topic's; 7 samples did \
             not reach another site; waiting for a stalled local reader: pump1/health"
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
