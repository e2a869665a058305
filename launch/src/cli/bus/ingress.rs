//! `tidewire ingress`: samples from programs that link no Tidewire library.

use std::time::Duration;

use serde_json::{Value, json};
use tidewire_ingress::mqtt::PreviewRow;

use super::written;
use crate::base::{Bus, Counts, NodeSpec, Progress, Stop, Usage, output};
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::ingress;
use crate::kinds::params::Declared;

/// A recorder that is running finds a new table well within this time.
const RECORDER_PATIENCE: Duration = Duration::from_secs(5);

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
    if let Some(text) = args.params.measurements.iter().find(|it| ingress::mapping(it).is_none()) {
        let what = format!("--map {text}: give MEASUREMENT=TYPE or MEASUREMENT=TYPE@TOPIC");
        return Err(Usage(what).into());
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
    let mut last_recorded = Duration::ZERO;
    let mut has_warned = false;
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        if !std::mem::replace(&mut announced, true) {
            for endpoint in report.details["endpoints"].as_array().into_iter().flatten() {
                let rung = endpoint["rung"].as_str().map(|rung| format!(": {rung}"));
                let (at, rung) = (endpoint["endpoint"].as_str(), rung.unwrap_or_default());
                if let Some(at) = at.filter(|at| !tidewire_ingress::mqtt::is_url(at)) {
                    output::note(&format!("listening on {at}{rung}"));
                }
            }
            print_subscriptions(&report.details);
        }
        let mut brokers = report.details["mqtt"].as_array().into_iter().flatten();
        if !brokers.any(|broker| broker["awaits_recorder"] == true) {
            last_recorded = elapsed;
        } else if elapsed - last_recorded >= RECORDER_PATIENCE && !has_warned {
            has_warned = true;
            progress.clear();
            output::note(
                "note: no recorder stores these rows: start `tidewire record`, or use `tidewire serve --mqtt URL` in place of the ingress",
            );
        }
        progress.show(|| {
            let topics = written::by_topic(report);
            let seconds = elapsed.as_secs_f64();
            match topics.is_empty() {
                true => format!("{seconds:.0} s  {}", report.note),
                false => format!("{seconds:.0} s  written: {}  {}", topics, report.note),
            }
        });
    });
    progress.clear();
    outcome?;
    let report = counts.get();
    if json {
        return output::json(&report);
    }
    for (topic, t) in &report.topics {
        output::say(&written::line(topic, t.written, t.unread, spec.domain));
    }
    if !report.note.is_empty() {
        output::say(&output::plain(&report.note));
    }
    Ok(())
}

/// Prints the filters that the brokers in a node's report have accepted.
pub fn print_subscriptions(details: &Value) {
    for broker in details["mqtt"].as_array().into_iter().flatten() {
        let [at, version, id] =
            ["broker", "version", "client_id"].map(|key| broker[key].as_str().unwrap_or_default());
        for filter in broker["subscribed"].as_array().into_iter().flatten() {
            output::note(&format!("subscribed to {filter} at {at} (MQTT {version}) as {id}"));
        }
    }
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
        if !std::mem::replace(&mut announced, true) {
            print_subscriptions(&report.details);
        }
    })?;
    let note = counts.get().note;
    if !note.is_empty() {
        output::note(&note);
    }
    Ok(())
}
