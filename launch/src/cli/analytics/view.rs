//! `tidewire view`: shows samples and anomalies in the viewer Rerun, live or from a recording.
//!
//! The node kind `view` reads from the bus. So a recording is replayed into a private domain on
//! this host, which the node then watches. Only `--save` converts a recording directly.

use std::path::{Path, PathBuf};

use serde_json::json;
use tidewire_edge::base::bus::Network;
use tidewire_edge::base::time::TimeRange;
use tidewire_edge::base::{Activity, Bus, Counts, NodeSpec, Report, Stop, Usage, output};
use tidewire_edge::cli::foreground;
use tidewire_edge::kinds;
use tidewire_edge::kinds::params::Declared;
use tidewire_replay::{ReplayOptions, RunOptions};
use tidewire_tiers::TIERS;
use tidewire_viewer::Recorded;

use crate::cli::recording::import_cache;
use crate::kinds::shared::rerun;
use crate::kinds::view;

/// The replay that feeds the viewer stays on this host: a recording may hold commands for a robot.
const LOOPBACK: &str = "127.0.0.1";

/// The replay takes one of these high domains, which are seldom used.
const FIRST_PRIVATE_DOMAIN: u16 = 190;
const PRIVATE_DOMAINS: u32 = 40;

/// How long the replay waits for the viewer's readers.
const READER_TIMEOUT_S: f64 = 10.0;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire view --domain 42\n  tidewire view --site plant=42 --site exchange=43\n  \
                  tidewire view --ros\n  tidewire view -d bag.mcap\n  tidewire view -d run1 --save run1.rrd\n\n\
                  Opens an installed Rerun viewer of the right version, else hosts Rerun's web viewer on 127.0.0.1 \
                  and prints\nthe link."
)]
pub struct Args {
    /// A recording, an MCAP file or a bag to play and show, instead of a live domain
    #[arg(short, long, value_name = "DIR", group = "recorded", conflicts_with = "sites")]
    pub dir: Option<PathBuf>,
    #[arg(hide = true, value_name = "DIR", group = "recorded", conflicts_with_all = ["dir", "sites"])]
    old_dir: Option<PathBuf>,
    /// Playback speed factor; `inf`: as fast as possible
    #[arg(short, long, value_name = "FACTOR", default_value_t = 1.0, requires = "recorded")]
    pub rate: f64,
    #[command(flatten)]
    pub range: TimeRange,
    #[command(flatten)]
    pub params: view::Params,
    #[command(flatten)]
    pub names: tidewire_edge::cli::bus::ros::Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Shows until Ctrl-C; with `--save` until the recording has been played.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(file) = &args.params.target.save {
        tidewire_edge::base::stdio::refuse_terminal(file, "an .rrd file")?;
    }
    if args.rate.is_nan() || args.rate <= 0.0 {
        return Err(Usage(format!(
            "--rate {} is not valid: give a playback speed factor",
            args.rate
        ))
        .into());
    }

    let path = args.dir.as_deref().or(args.old_dir.as_deref());
    args.range.needs(path)?;
    let dir = path.map(|path| import_cache::folder(path, json)).transpose()?;
    let name = path.map(name_in_viewer).unwrap_or_default();
    if let (Some(dir), Some(file)) = (&dir, &args.params.target.save) {
        return save(dir, &name, file, args, json);
    }

    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut params = args.params.to_params()?;
    params["name"] = json!(args.bus.name);
    if dir.is_some() {
        // Only this process is in that domain.
        params["sites"] = json!([{
            "name": name,
            "domain": private_domain(),
            "interfaces": [LOOPBACK],
            "peers": [],
        }]);
    }
    let spec = NodeSpec::of(&args.bus, "view", view::KIND.name, params);

    let shown = match path {
        Some(path) => path.display().to_string(),
        None if args.params.sites.is_empty() => format!("domain {}", args.bus.domain),
        None => output::number(args.params.sites.len() as u64, "site"),
    };
    let node = || match &dir {
        Some(dir) => play(&spec, dir, args, &stop, &counts),
        None => kinds::run(&spec, &stop, &counts),
    };
    let activity = Activity::new(format!("sending {shown} to Rerun"));
    foreground::run_with(node, &stop, &counts, &activity, |_, _| {})?;
    if json {
        output::json(&counts.get())?;
    }
    Ok(())
}

/// The viewer shows a recording under the name of its folder, or of its file without the extension.
fn name_in_viewer(path: &Path) -> String {
    if path.is_file() { rerun::name(&path.with_extension("")) } else { rerun::name(path) }
}

/// Writes an .rrd file directly, without a replay.
fn save(dir: &Path, name: &str, file: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    let recording = tidewire_store::StoreReader::open_tiered(dir, TIERS)?;
    tidewire_edge::base::shards::warn_if_share(dir);
    let is_shown = |topic: &str| {
        !args.params.exclude.iter().any(|excluded| tidewire_qos::names::is_called(topic, excluded))
    };
    let types = args.bus.registry()?;
    let (from, to) = args.range.times()?;
    let times = from.unwrap_or(i64::MIN)..=to.map_or(i64::MAX, |to| to.saturating_sub(1));
    let undecoded =
        Recorded { sees: &is_shown, types, times, ..Recorded::all(name) }.save(&recording, file)?;

    let mut note = format!("wrote {}", file.display());
    if undecoded > 0 {
        note.push_str(&format!(
            " ({undecoded} samples not shown: they are malformed, or their types are unknown and \
             need --types)"
        ));
    }
    output::note(&note);
    if json {
        output::json(&Report { ready: true, note, ..Report::default() })?;
    }
    Ok(())
}

/// Shows a recording by replaying it in an unused domain.
fn play(
    spec: &NodeSpec,
    dir: &Path,
    args: &Args,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<()> {
    // Fail before a viewer opens: a folder that is not a recording is the likeliest error.
    tidewire_store::StoreReader::open_tiered(dir, TIERS)?;
    let (from, to) = args.range.times()?;

    std::thread::scope(|scope| {
        let viewer = scope.spawn(|| kinds::run(spec, stop, counts));
        stop.wait_or(|| viewer.is_finished() || counts.get().ready);
        if !viewer.is_finished() && !stop.is_set() {
            let options = ReplayOptions {
                from,
                to,
                rate: args.rate,
                keep_timestamps: true,
                wait: READER_TIMEOUT_S,
                ..ReplayOptions::new(dir)
            };
            if let Err(error) = replay_privately(&options, stop) {
                // The scope waits for the viewer, which ends only when it is stopped.
                stop.set();
                return Err(error);
            }
            if !stop.is_set() {
                output::note("played to the end; Ctrl-C closes the viewer");
            }
        }
        viewer.join().map_err(|_| anyhow::anyhow!("the viewer panicked"))?
    })
}

fn replay_privately(options: &ReplayOptions, stop: &Stop) -> anyhow::Result<()> {
    let network = Network { interfaces: vec![LOOPBACK.into()], peers: Vec::new() };
    let participant =
        tidewire_edge::base::bus::join(private_domain(), "view-replay", &network, None)?;
    let mut run_options = RunOptions::default();
    run_options.tier = Some(TIERS);
    tidewire_replay::run_with_options(
        &participant,
        options,
        &run_options,
        stop.flag(),
        &mut |_| {},
    )?;
    Ok(())
}

/// The process id keeps two viewers apart. The ROS 2 nodes of this host must not hear the replay,
/// so their domain is skipped.
fn private_domain() -> u16 {
    let domain = FIRST_PRIVATE_DOMAIN + (std::process::id() % PRIVATE_DOMAINS) as u16;
    let is_used_by_ros =
        tidewire_edge::base::ros::domain().is_ok_and(|ros_domain| ros_domain == Some(domain));
    if is_used_by_ros { domain + 1 } else { domain }
}
