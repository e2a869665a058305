//! `tidewire bridge`: forwards topics between sites over zenoh.

mod status;

use serde_json::{Value, json};

use super::ros::Names;
use super::written;
use crate::base::{Activity, Bus, Counts, NodeSpec, Progress, Stop, output};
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
    let mut params = args.params.clone();
    add_ros_names(&mut params, args.names);
    if args.relays {
        params.forwarding.relay = Some(true);
    }
    let mut params = params.to_params()?;
    params["name"] = json!(args.bus.name);
    let spec = NodeSpec::of(&args.bus, &format!("{site}/bridge"), bridge::KIND.name, params);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let activity = Activity::new(format!("bridging domain {} as site {site}", spec.domain));
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        progress.show(|| {
            let topics = written::by_topic(report);
            let topics = if topics.is_empty() { topics } else { format!("; from there: {topics}") };
            let note = match report.note.as_str() {
                "" => "no other site can be reached yet",
                note => note,
            };
            format!("{:.0} s  {note}{topics}", elapsed.as_secs_f64())
        });
    });
    progress.clear();
    outcome?;
    if json {
        output::json(&counts.get())?;
    }
    Ok(())
}

/// With `--ros`, `chatter` means /chatter. It still means the topic of that name, too, such as `anomaly`.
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
        *patterns = patterns.iter().flat_map(|pattern| forms(pattern, names)).collect();
    }
    for values in [&mut forwarding.max_age, &mut forwarding.rate, &mut forwarding.priority] {
        let with_forms = |(pattern, value): &(String, Value)| {
            let value = value.clone();
            forms(pattern, names).into_iter().map(move |form| (form, value.clone()))
        };
        *values = values.iter().flat_map(with_forms).collect();
    }
}

fn forms(pattern: &str, names: Names) -> Vec<String> {
    let mut forms = vec![pattern.to_owned(), names.on_bus(pattern)];
    forms.dedup();
    forms
}
