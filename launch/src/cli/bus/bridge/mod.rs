//! `tidewire bridge`: forwards topics between sites over zenoh.

mod status;

use serde_json::json;

use super::written;
use crate::base::{Activity, Bus, Counts, NodeSpec, Progress, Stop, output};
use crate::cli::foreground;
use crate::kinds::bridge;
use crate::kinds::params::Declared;

#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "Examples:\n  tidewire bridge --site plant --domain 42 --listen tcp/0.0.0.0:7447 --allow anomaly\n  \
                  tidewire bridge --site exchange --domain 43 --connect tcp/10.0.0.7:7447 --allow anomaly 'pump*/health'\n  \
                  tidewire bridge --site mine --durable --connect tcp/10.0.0.7:7447 --bandwidth 2Mbit --priority 'alarm*=10'\n  \
                  tidewire bridge status\n\n\
                  With --durable an outage loses nothing, and sites may form chains and stars. Without it, join sites as a full mesh\n\
                  or through one router."
)]
pub struct Args {
    #[command(subcommand)]
    pub command: Option<status::Command>,
    #[command(flatten)]
    pub params: bridge::Params,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(command) = &args.command {
        return status::run(command, json);
    }
    let site = args.params.site.as_deref().unwrap_or_default();
    let mut params = args.params.to_params()?;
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
