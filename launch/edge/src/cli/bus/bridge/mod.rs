//! `tidewire bridge`: forwards topics over zenoh between *sites*, each of which has its own bus.
//!
//! The command runs the node kind `bridge` in the foreground. Its subcommands, which work on the
//! log of a durable bridge, are in [`status`].

mod status;

use serde_json::json;

use super::ros::Names;
use super::written;
use crate::base::{Activity, Bus, Counts, NodeSpec, Progress, Report, Stop, output};
use crate::cli::foreground;
use crate::kinds::bridge;
use crate::kinds::params::Declared;

#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "Examples:\n  tidewire bridge --site plant --domain 42 --listen tcp/0.0.0.0:7447 --send anomaly\n  \
                  tidewire bridge --site exchange --domain 43 --connect tcp/10.0.0.7:7447 --receive anomaly\n  \
                  tidewire bridge --site robot1 --ros --connect tcp/10.0.0.7:7447 --send '*' --receive /cmd_vel --max-age /cmd_vel=500ms\n  \
                  tidewire bridge --site mine --durable --connect tcp/10.0.0.7:7447 --send '*' --bandwidth 2Mbit --priority 'alarm*=10'\n  \
                  tidewire bridge status\n\n\
                  Without --allow, --send and --receive, all topics cross in both directions.\n\
                  With --durable an outage loses nothing. Bridges with and without it connect to each other."
)]
pub struct Args {
    #[command(subcommand)]
    pub command: Option<status::Command>,
    #[command(flatten)]
    pub params: bridge::Params,
    /// Relay samples from one site to the others [default: for a durable peer without --send, --receive and --namespaced]
    #[arg(long = "relay", conflicts_with = "relay")]
    pub relays: bool,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(command) = &args.command {
        return status::run(command, json);
    }

    let site = args.params.site.as_deref().unwrap_or_default();
    let spec = node_spec(args, site)?;
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let activity = Activity::new(format!("bridging domain {} as site {site}", spec.domain));
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        progress.show(|| format!("{:.0} s  {}", elapsed.as_secs_f64(), progress_text(report)));
    });
    progress.clear();
    outcome?;
    if json {
        output::json(&counts.get())?;
    }
    Ok(())
}

fn node_spec(args: &Args, site: &str) -> anyhow::Result<NodeSpec> {
    let mut params = args.params.clone();
    add_ros_names(&mut params, args.names);
    if args.relays {
        params.forwarding.relay = Some(true);
    }
    let mut params = params.to_params()?;
    params["name"] = json!(args.bus.name);
    Ok(NodeSpec::of(&args.bus, &format!("{site}/bridge"), bridge::KIND.name, params))
}

fn progress_text(report: &Report) -> String {
    let note = match report.note.as_str() {
        "" => "no other site can be reached yet",
        note => note,
    };
    // What a bridge writes to its own bus has come from the other sites.
    let topics = written::by_topic(report);
    if topics.is_empty() { note.to_owned() } else { format!("{note}; from there: {topics}") }
}

/// Adds the ROS 2 spelling of each topic pattern. With `--ros`, `chatter` means `/chatter`. It
/// still means the topic of that very name too, so that Tidewire's own, such as `anomaly`, match.
fn add_ros_names(params: &mut bridge::Params, names: Names) {
    let forwarding = &mut params.forwarding;
    let directions = forwarding.send.iter_mut().chain(&mut forwarding.receive);
    let others = [
        &mut params.allow,
        &mut params.deny,
        &mut forwarding.namespaced,
        &mut forwarding.on_demand,
        &mut forwarding.compress,
        &mut forwarding.in_order,
        &mut forwarding.live_only,
    ];
    for patterns in directions.chain(others) {
        *patterns = patterns.iter().flat_map(|pattern| spellings(pattern, names)).collect();
    }

    for values in [&mut forwarding.max_age, &mut forwarding.rate, &mut forwarding.priority] {
        for (pattern, value) in std::mem::take(values) {
            values.extend(
                spellings(&pattern, names).into_iter().map(|spelling| (spelling, value.clone())),
            );
        }
    }
}

/// A pattern as it was typed, and its name on the bus if that differs.
fn spellings(pattern: &str, names: Names) -> Vec<String> {
    let mut spellings = vec![pattern.to_owned(), names.on_bus(pattern)];
    spellings.dedup();
    spellings
}
