//! The `bridge` kind: forwards topics between sites over zenoh.
//!
//! `tidewire_bridge` does the forwarding. This module translates the node's parameters for it, and
//! plugs in what needs a store: [`recording`] and [`uploads`] of snapshots.

pub mod forwarding;
mod recording;
mod report;
mod uploads;
mod values;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tidewire_bridge::{BridgeOptions, Status, Tls};
use tidewire_capture::upload::HandOver;
use tidewire_graph::{Class, TopicHint};
use tidewire_idl::TypeRegistry;

use self::forwarding::{Forwarding, is_same_folder};
use self::recording::{BackfillSource, BridgeRecorder, HandingOver};
use self::report::LatestReport;
use self::uploads::{FleetReporter, SnapshotInbox, SnapshotOutbox};
use super::kind::{KindHooks, NodeKind, Placement, ResourceProfile, StopPhase, UrgentThread};
use super::params::{self, Declared};
use super::shared::retention::Limits;
use crate::base::{Counts, NodeSpec, Stop, bus};

/// How often the trial handshake is repeated while its endpoint is unreachable.
const HANDSHAKE_RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub static KIND: NodeKind = NodeKind {
    name: "bridge",
    summary: "Forwards topics between sites over zenoh",
    command: Some("bridge"),
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: StopPhase::Bridge,
    resources: ResourceProfile::new(Class::Record, UrgentThread::Unknown),
    placement: Placement::Local,
    reads: &[TopicHint::ParamOr("allow", "*"), TopicHint::Param("send")],
    writes: &[TopicHint::ParamOr("allow", "*"), TopicHint::Param("receive")],
    hooks: KindHooks::NONE,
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
        /// Names or patterns of topics that cross both ways [default: all but rq/* and rr/*, unless a direction is given]
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub allow: Vec<String> => optional(List(&Text)),
        /// Topics never to forward
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub deny: Vec<String> => optional(List(&Text)),
        /// TRANSIENT_LOCAL history kept in memory for sites that join later, MiB
        #[arg(long, default_value_t = 1024, value_name = "MIB")]
        pub history_mib: u64 => optional(Int),
        #[command(flatten)]
        #[serde(flatten)]
        pub forwarding: Forwarding => group(),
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

fn check(params: &serde_json::Value) -> anyhow::Result<()> {
    let (forwarding, rest) = Forwarding::split(params)?;
    params::check_as::<BridgeOptions>(&rest)?;
    forwarding.check()
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (forwarding, rest) = Forwarding::split(&spec.params).map_err(params::usage)?;
    forwarding.check().map_err(params::usage)?;

    let mut options = options(&NodeSpec { params: rest, ..spec.clone() })?;
    // The default of `allow` would let every topic cross both ways.
    if forwarding.has_directions() && spec.params.get("allow").is_none() {
        options.allow.clear();
    }
    if forwarding.durable.is_some() && options.history_mib != BridgeOptions::default().history_mib {
        tracing::warn!(
            "`history_mib` has no effect, since a durable bridge keeps the history on disk"
        );
    }
    set_up_tls(forwarding.tls(), &mut options)?;

    forward(&options, forwarding, &bus::registry(&spec.types)?, stop, counts)
}

fn set_up_tls(tls: Option<Tls>, options: &mut BridgeOptions) -> anyhow::Result<()> {
    let Some(tls) = tls else {
        let mut endpoints = options.listen.iter().chain(&options.connect);
        if let Some(bare) = endpoints.find(|endpoint| endpoint.starts_with("tls/")) {
            anyhow::bail!("{bare} needs certificates: give `tls_ca`, `tls_cert` and `tls_key`");
        }
        return Ok(());
    };
    tls.secure(options)?;
    for endpoint in &options.connect {
        warn_if_handshake_fails(tls.clone(), endpoint.clone());
    }
    Ok(())
}

/// Opens the recordings that the parameters name, and bridges until it is stopped.
fn forward(
    bridge: &BridgeOptions,
    params: Forwarding,
    types: &TypeRegistry,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<()> {
    let options = params.options(bridge)?;
    let limits = params.upload_limits()?;
    let keep = Limits { keep: params.keep.try_into()?, ..Limits::default() }.into_retention();
    let is_stopping = || stop.is_set();
    let handed_to = params.upload_to.as_ref().filter(|_| params.hand_over);
    let hand_over = handed_to.map(|dir| HandOver::open(dir, &is_stopping)).transpose()?;
    let (mut hand_over, mark) = hand_over.map(|(end, mark)| (HandingOver(end), mark)).unzip();
    let fleet = params.upload_to.clone().map(|dir| Mutex::new(FleetReporter::new(dir)));
    let mut recorder =
        params.record.as_ref().map(|dir| BridgeRecorder::open(dir, keep)).transpose()?;
    let mut past = params.fill_from.map(|dir| BackfillSource { dir });
    let mut outbox = params.upload_from.map(|dir| SnapshotOutbox::new(dir, &options.dir, limits));
    // A recording has one writer, so uploads into the bridge's own go through its open store.
    let is_own_recording = is_same_folder(params.upload_to.as_ref(), params.record.as_ref());
    let own_store =
        if is_own_recording { recorder.as_ref().map(BridgeRecorder::store) } else { None };
    let mut inbox = params.upload_to.map(|recording| SnapshotInbox { recording, own_store });

    let report = LatestReport::new(params.durable.is_some(), hand_over.is_some());
    let report = Arc::new(Mutex::new(report));
    counts.provide({
        let report = report.clone();
        move || report.lock().get()
    });
    let on_status = |status: &Status| {
        report.lock().update(status);
        if let Some(fleet) = &fleet {
            fleet.lock().update(status);
        }
    };

    let wake_on_stop = |waker| stop.also_wake(waker);

    let mut hooks = tidewire_bridge::Hooks::default();
    hooks.recording = recorder.as_mut().map(|recorder| recorder as _);
    if let Some(hand_over) = &mut hand_over {
        hooks.recording = Some(hand_over);
        hooks.handed_to = mark;
    }
    hooks.past = past.as_mut().map(|past| past as _);
    hooks.outbox = outbox.as_mut().map(|outbox| outbox as _);
    hooks.inbox = inbox.as_mut().map(|inbox| inbox as _);
    hooks.told = Some(&on_status);
    hooks.wake_on_stop = Some(&wake_on_stop);
    tidewire_bridge::run_with(bridge, &options, types, stop.flag(), hooks)?;

    if let Some(fleet) = &fleet {
        fleet.lock().close();
    }

    // The inbox may share the recorder's store, which only its last owner can close.
    drop(inbox);
    recorder.map_or(Ok(()), BridgeRecorder::close)
}

/// Warns if the TLS handshake with an endpoint fails, as soon as the endpoint is reachable.
fn warn_if_handshake_fails(tls: Tls, endpoint: String) {
    std::thread::spawn(move || {
        let why = loop {
            match tls.why_not(&endpoint) {
                Ok(why) => break why,
                Err(_) => std::thread::sleep(HANDSHAKE_RETRY_INTERVAL),
            }
        };
        if let Some(why) = why {
            tracing::warn!("{why}");
        }
    });
}

/// Reads the parameters, and adds the node's domain, network, QoS and site.
fn options(spec: &NodeSpec) -> anyhow::Result<BridgeOptions> {
    let mut options: BridgeOptions = params::parse(spec)?;
    options.domain = spec.domain;
    options.interfaces.clone_from(&spec.network.interfaces);
    options.peers.clone_from(&spec.network.peers);
    options.qos = spec.qos.clone().or(options.qos);
    if spec.params.get("site").is_none() {
        // A node's full name is `site/name`.
        options.site = spec.name.split('/').next().unwrap_or_default().to_owned();
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::base::bus::Network;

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
