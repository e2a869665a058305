//! The `view` kind: shows the samples and anomalies of one or more sites in Rerun.
//!
//! [`Params`] only declares the options and keys; the node reads their values as [`ViewOptions`].
//! The "target" is where the data goes: a native viewer, the web viewer, or a file.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, bus, output};
use tidewire_edge::kinds::kind::{
    KindHooks, LaunchContext, NodeKind, ParamMap, Placement, ResourceProfile, StopPhase,
    UrgentThread,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, Site, TopicHint};
use tidewire_viewer::{SiteSource, Target, ViewOptions, ViewStats};

/// How long a live viewer may take to close before its process exits anyway.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1200);

/// The highest DDS domain.
const MAX_DOMAIN: u16 = 232;

pub static KIND: NodeKind = NodeKind {
    name: "view",
    summary: "Shows samples and anomalies in Rerun",
    command: Some("view"),
    params: Params::keys,
    takes_types: true,
    check: params::check_as::<ViewOptions>,
    run,
    stop_phase: StopPhase::Viewer,
    resources: ResourceProfile {
        min_memory: 128 << 20,
        tunes_thinning: true,
        ..ResourceProfile::new(Class::View, UrgentThread::Main)
    },
    placement: Placement::Local,
    reads: &[TopicHint::Named("*")],
    writes: &[],
    hooks: KindHooks { defaults, ..KindHooks::NONE },
};

params::declare! {
    /// Parameters of a `view` node.
    pub struct Params {
        /// A site to show [default: that of --domain] (repeatable)
        #[arg(long = "site", value_name = "NAME=DOMAIN", value_parser = parse_site)]
        pub sites: Vec<Value> => optional(Any)
            .help("List of {name, domain, interfaces, peers} [default: all sites]"),
        #[command(flatten)]
        pub target: TargetOptions => optional(Any)
            .help("auto, spawn, web, connect:URL or save:FILE [default: auto]"),
        /// Port of the data server; 0: any
        #[arg(long, default_value_t = 0)]
        pub port: u16 => optional(Int),
        /// Port of the web viewer; 0: any
        #[arg(long, default_value_t = 0)]
        pub web_port: u16 => optional(Int),
        /// Topics not to show
        #[arg(short = 'x', long, value_name = "TOPIC")]
        pub exclude: Vec<String> => optional(List(&Text)),
        /// Maximum data points per second and curve [default: 100]
        #[arg(skip)]
        pub max_hz: Option<f64> => optional(Float),
        /// Buffer for viewers that connect late, MiB [default: 512]
        #[arg(skip)]
        pub memory_mib: Option<u64> => optional(Int),
    }
}

/// The options that make up the key `target`.
#[derive(Clone, Debug, clap::Args)]
#[group(multiple = false)]
pub struct TargetOptions {
    /// Write an .rrd file instead
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
    /// Serve the web viewer even if a native one is installed
    #[arg(long)]
    web: bool,
    /// Open the native viewer or fail
    #[arg(long)]
    spawn: bool,
    /// Connect to a running viewer
    #[arg(long, value_name = "URL")]
    connect: Option<String>,
}

impl Serialize for TargetOptions {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if let Some(file) = &self.save {
            to.collect_str(&format_args!("save:{}", file.display()))
        } else if let Some(url) = &self.connect {
            to.collect_str(&format_args!("connect:{url}"))
        } else if self.web {
            to.serialize_str("web")
        } else if self.spawn {
            to.serialize_str("spawn")
        } else {
            to.serialize_str("auto")
        }
    }
}

/// Turns a value of `--site` into an entry of the key `sites`.
fn parse_site(text: &str) -> Result<Value, &'static str> {
    if let Some((name, domain)) = text.split_once('=')
        && let Ok(domain) = domain.parse::<u16>()
        && domain <= MAX_DOMAIN
    {
        return Ok(json!({ "name": name, "domain": domain }));
    }
    Err("write NAME=DOMAIN with a domain of 0 to 232, such as plant=42")
}

/// A viewer shows all sites of its launch file by default.
fn defaults(launch: &LaunchContext, params: &mut ParamMap) {
    let sites = launch.graph.sites.iter().map(|Site { name, domain, interfaces, peers, .. }| {
        json!({ "name": name, "domain": domain, "interfaces": interfaces, "peers": peers })
    });
    params.entry("sites").or_insert_with(|| sites.collect());
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let options = options(spec)?;
    if !matches!(options.target, Target::Save(_)) {
        exit_soon_after(stop)?;
    }
    let types = bus::registry(&spec.types)?;

    let stats = Arc::new(ViewStats::default());
    // The viewer says where the user finds it once it is up, which also makes the node ready.
    let location: Arc<Mutex<Option<String>>> = Arc::default();
    counts.provide({
        let stats = stats.clone();
        let location = location.clone();
        move || report(&stats, location.lock().as_deref())
    });

    tidewire_viewer::run_thinned(&options, &types, stop.flag(), &stats, counts.shows(), |line| {
        *location.lock() = Some(line.to_owned());
        // This reaches the log of a launched viewer, or a user at a terminal.
        output::note(line);
    })?;
    Ok(())
}

/// Reads the parameters. Without sites, the node's own is shown, and sites without discovery
/// settings get those of the node.
fn options(spec: &NodeSpec) -> anyhow::Result<ViewOptions> {
    let mut options: ViewOptions = params::parse(spec)?;
    options.qos = spec.qos.clone().or(options.qos);
    if options.sites.is_empty() {
        let name = spec.name.split('/').next().unwrap_or("bus").to_owned();
        options.sites.push(SiteSource { name, domain: spec.domain, interfaces: None, peers: None });
    }
    for site in &mut options.sites {
        site.interfaces.get_or_insert_with(|| spec.network.interfaces.clone());
        site.peers.get_or_insert_with(|| spec.network.peers.clone());
    }
    Ok(options)
}

/// A live view has nothing to save, so a viewer that closes slowly must not delay the end of a run.
fn exit_soon_after(stop: &Stop) -> std::io::Result<()> {
    let stop = stop.clone();
    let watch = move || {
        stop.rest_or(|| false);
        std::thread::sleep(SHUTDOWN_TIMEOUT);
        tracing::warn!("the viewer did not shut down in time; stopped");
        std::process::exit(0);
    };
    std::thread::Builder::new().name("end".into()).spawn(watch).map(drop)
}

fn report(stats: &ViewStats, location: Option<&str>) -> Report {
    let undecoded = stats.undecoded.load(Ordering::Relaxed);
    let mut note = location.unwrap_or_default().to_owned();
    if stats.waits.load(Ordering::Relaxed) {
        note.push_str(", which does not respond");
    }
    if undecoded > 0 {
        note.push_str(&format!(
            " ({undecoded} samples of unknown types, or malformed ones, not shown)"
        ));
    }
    Report { ready: location.is_some(), note, ..Report::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidewire_edge::base::bus::Network;

    use super::*;

    #[test]
    fn sites_are_looked_for_where_they_or_the_node_say() {
        let spec = |params| NodeSpec {
            name: "plant/eyes".into(),
            kind: "view".into(),
            domain: 42,
            network: Network { interfaces: vec!["eth1".into()], peers: vec!["10.0.0.7".into()] },
            params,
            ..NodeSpec::default()
        };
        let list = |texts: &[&str]| Some(texts.iter().map(|t| (*t).to_owned()).collect::<Vec<_>>());
        let of_node = options(&spec(json!({ "name": "eyes" }))).unwrap();
        assert_eq!(of_node.name.as_deref(), Some("eyes"));
        let site = &of_node.sites[0];
        assert_eq!((site.name.as_str(), site.domain), ("plant", 42));
        assert_eq!((&site.interfaces, &site.peers), (&list(&["eth1"]), &list(&["10.0.0.7"])));
        let sites = json!([{ "name": "lab", "domain": 43, "interfaces": ["lo"], "peers": [] }]);
        let site = &options(&spec(json!({ "sites": sites }))).unwrap().sites[0];
        assert_eq!((&site.interfaces, &site.peers), (&list(&["lo"]), &list(&[])));
    }
}
