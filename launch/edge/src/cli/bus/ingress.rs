//! `tidewire ingress`: publishes data from programs that link no Tidewire library. They send it
//! over Unix sockets, UDP or an MQTT broker.
//!
//! The command runs the node kind `ingress` in the foreground. It learns of the node's endpoints
//! and brokers from `details`, the free-form JSON in the node's report.

use std::time::Duration;

use serde_json::{Value, json};
use tidewire_ingress::mqtt::PreviewRow;

use super::written;
use crate::base::{Bus, Counts, NodeSpec, Progress, Report, Stop, Usage, output};
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::ingress;
use crate::kinds::params::Declared;

/// A recorder that is running finds a new table well within this time.
const RECORDER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire ingress --listen unix:///run/tidewire.sock --listen line+udp://127.0.0.1:8089\n  \
                  tidewire ingress --listen udp://239.255.7.1:7500 --udp-interface eth1 --source 10.1.0.0/16\n  \
                  tidewire ingress --listen line+unix:///run/lines.sock --types idl/ --map pump=plant::Pump\n  \
                  tidewire ingress --listen line+udp://127.0.0.1:8089 --server http://plant.example:8080 --buffer waiting\n  \
                  tidewire ingress --listen 'mqtt://localhost/plant/#'\n  \
                  tidewire ingress --listen mqtts://broker.example --pattern 'plant/{site}/{table}'\n  \
                  tidewire ingress --listen mqtt://localhost --mapping plant.yaml --dry-run\n\n\
                  Endpoints: unix:///PATH, unixpacket:///PATH, udp://ADDRESS:PORT; `line+` in front for line protocol.\n\
                  MQTT: mqtt://HOST:PORT/FILTER or mqtts://; --buffer, --buffer-size, --drop-oldest and --ca-file apply to it too.\n\
                  docs/reference/ingress.md has the byte layout and clients in C and Python."
)]
pub struct Args {
    #[command(flatten)]
    pub params: ingress::Params,
    #[command(flatten)]
    pub limit: TimeLimit,
    /// Wait until this participant reads a new topic before writing to it (repeatable)
    #[arg(long, value_name = "NAME")]
    pub wait_for: Vec<String>,
    /// Print the rows that live messages would give, and store nothing
    #[arg(long, help_heading = "MQTT")]
    pub dry_run: bool,
    #[command(flatten)]
    pub bus: Bus,
}

/// Listens until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(text) =
        args.params.measurements.iter().find(|text| ingress::mapping(text).is_none())
    {
        let message = format!("--map {text}: give MEASUREMENT=TYPE or MEASUREMENT=TYPE@TOPIC");
        return Err(Usage(message).into());
    }
    let spec = NodeSpec {
        wait_for: args.wait_for.clone(),
        ..NodeSpec::of(&args.bus, "ingress", ingress::KIND.name, args.params.to_params()?)
    };
    let stop = Stop::at_keyboard()?;
    if args.dry_run {
        return dry_run(&spec, &stop, args.limit, json);
    }

    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let activity = args.limit.of(format!("publishing what arrives in domain {}", spec.domain));
    let mut announced = false;
    let mut recorder_watch = RecorderWatch::default();
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        if !announced {
            announced = true;
            print_endpoints(&report.details);
            print_subscriptions(&report.details);
        }
        recorder_watch.check(elapsed, &report.details, &mut progress);
        progress.show(|| progress_line(elapsed, report));
    });
    progress.clear();
    outcome?;

    let report = counts.get();
    if json {
        return output::json(&report);
    }
    written::print_totals(&report, spec.domain);
    if !report.note.is_empty() {
        output::say(&output::plain(&report.note));
    }
    Ok(())
}

/// Warns once if rows from MQTT have waited for a recorder for too long.
#[derive(Default)]
struct RecorderWatch {
    /// The last time, since the node's start, at which no rows were waiting.
    last_recorded: Duration,
    has_warned: bool,
}

impl RecorderWatch {
    fn check(&mut self, elapsed: Duration, details: &Value, progress: &mut Progress) {
        if !items(&details["mqtt"]).any(|broker| broker["awaits_recorder"] == true) {
            self.last_recorded = elapsed;
        } else if elapsed - self.last_recorded >= RECORDER_TIMEOUT && !self.has_warned {
            self.has_warned = true;
            progress.clear();
            output::note(
                "note: no recorder stores these rows: start `tidewire record`, or use `tidewire \
                 serve --mqtt URL` in place of the ingress",
            );
        }
    }
}

fn progress_line(elapsed: Duration, report: &Report) -> String {
    let topics = written::by_topic(report);
    let seconds = elapsed.as_secs_f64();
    if topics.is_empty() {
        format!("{seconds:.0} s  {}", report.note)
    } else {
        format!("{seconds:.0} s  written: {topics}  {}", report.note)
    }
}

/// Prints the sockets that the node listens on, each with its receive method (`rung`).
fn print_endpoints(details: &Value) {
    for endpoint in items(&details["endpoints"]) {
        let Some(address) = endpoint["endpoint"].as_str() else { continue };
        if !tidewire_ingress::mqtt::is_url(address) {
            let method =
                endpoint["rung"].as_str().map(|method| format!(": {method}")).unwrap_or_default();
            output::note(&format!("listening on {address}{method}"));
        }
    }
}

/// Prints the filters that the brokers in a node's report have accepted.
pub fn print_subscriptions(details: &Value) {
    for broker in items(&details["mqtt"]) {
        let [address, version, id] =
            ["broker", "version", "client_id"].map(|key| broker[key].as_str().unwrap_or_default());
        for filter in items(&broker["subscribed"]) {
            output::note(&format!("subscribed to {filter} at {address} (MQTT {version}) as {id}"));
        }
    }
}

/// The items of a JSON array. Any other value has none.
fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn dry_run(spec: &NodeSpec, stop: &Stop, limit: TimeLimit, json: bool) -> anyhow::Result<()> {
    let counts = Counts::default();
    let activity = limit.of("showing rows without storing them".to_owned());
    let show = |row: PreviewRow| {
        if json {
            output::say(&json!(row).to_string())
        } else {
            output::event(&output::plain(&row.to_string()))
        }
    };
    let node = || ingress::dry_run(spec, stop, &counts, &show);
    let mut announced = false;
    foreground::run_with(node, stop, &counts, &activity, |_, report| {
        if !announced {
            announced = true;
            print_subscriptions(&report.details);
        }
    })?;

    let note = counts.get().note;
    if !note.is_empty() {
        output::note(&note);
    }
    Ok(())
}
