//! `tidewire bridge`: chosen topics to other sites and back, over zenoh.

mod durable;
mod status;

use clap::ValueEnum;
use serde_json::json;

use crate::base::bus::Bus;
use crate::base::output;
use crate::base::progress::Progress;
use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::spec::NodeSpec;

/// `tidewire bridge`.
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
    /// Name of this site, unique among the joined
    #[arg(long, required = true)]
    pub site: Option<String>,
    /// Peer, or client of a router
    #[arg(long, value_enum, default_value_t = Mode::Peer)]
    pub mode: Mode,
    /// Endpoint to listen on, such as tcp/0.0.0.0:7447; may be given again
    #[arg(long, value_name = "ENDPOINT")]
    pub listen: Vec<String>,
    /// Endpoint of another site or a router; may be given again
    #[arg(long, value_name = "ENDPOINT")]
    pub connect: Vec<String>,
    /// Find other bridges by multicast
    #[arg(long)]
    pub scouting: bool,
    /// Topics that cross: names or patterns [default: all but rq/* and rr/*]
    #[arg(long, num_args = 1.., value_name = "TOPIC")]
    pub allow: Vec<String>,
    /// Topics that never cross
    #[arg(long, num_args = 1.., value_name = "TOPIC")]
    pub deny: Vec<String>,
    /// What is kept for sites that join later, MiB: the last samples of TRANSIENT_LOCAL writers
    #[arg(long, default_value_t = 1024, value_name = "MIB")]
    pub history_mib: u64,
    #[command(flatten)]
    pub bus: Bus,
    #[command(flatten)]
    pub durable: durable::Durable,
}

/// Roles in the zenoh network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Talks to other bridges directly
    Peer,
    /// Talks through a router (`zenohd`)
    Client,
}

/// Bridges until Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(command) = &args.command {
        return status::run(command, json);
    }
    let site = args.site.as_deref().unwrap_or_default();
    let mut params = json!({
        "site": site,
        "mode": if args.mode == Mode::Peer { "peer" } else { "client" },
        "listen": args.listen,
        "connect": args.connect,
        "scouting": args.scouting,
        "deny": args.deny,
        "history_mib": args.history_mib,
        "name": args.bus.name,
    });
    if !args.allow.is_empty() {
        params["allow"] = json!(args.allow);
    }
    args.durable.params().for_each(|(name, value)| params[name] = value);
    let spec = NodeSpec::of(&args.bus, &format!("{site}/bridge"), "bridge", params);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let outcome =
        kinds::run_with(&spec, &stop, &counts, std::time::Duration::ZERO, |elapsed, report| {
            progress.show(|| {
                let topics: Vec<_> = report
                    .topics
                    .iter()
                    .map(|(n, t)| format!("{n} {}", output::count(t.written)))
                    .collect();
                let topics = match topics.len() {
                    0 => String::new(),
                    _ => format!("; from there: {}", topics.join(", ")),
                };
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
