//! `tidewire record`: topics of a domain into a folder.

use crossterm::event::KeyCode;
use serde_json::Value;
use tidewire_capture::{PauseSwitch, RateLimit, TopicFilter};
use tidewire_qos::names::matches;

use super::keyboard::Keyboard;
use super::snapshot;
use crate::base::{Bus, Counts, NodeSpec, Progress, Stop, Usage, output, ros};
use crate::cli::bus::ros::Names;
use crate::cli::foreground::{self, TimeLimit};
use crate::cli::server::rules;
use crate::cli::server::serve::{print_address, report_cluster};
use crate::kinds::params::Declared;
use crate::kinds::record;

/// The sources keep writing, so the recorder accepts samples in flight only for this long.
const DRAIN_MS: u64 = 250;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire record -d run1 --for 10s\n  tidewire record 'plant/*' truth -d run1 --domain 42\n  \
                  tidewire record vibration -d run1 --filter \"vibration:=x > 3 OR x < -3\"\n  \
                  tidewire record -d incidents --snapshot-duration 30s --snapshot-on alert\n  \
                  tidewire record --ros -d faults --snapshot-duration 30s --snapshot-after 10s --snapshot-on /diagnostics\n  \
                  tidewire record -d n1 --cluster 127.0.0.1:9000\n  \
                  tidewire record -d n2 --join 127.0.0.1:9000\n\n\
                  Every sample counted as recorded is on disk. Topics that appear later are recorded, too. An existing\n\
                  recording is continued.\n\n\
                  Space pauses and resumes. With --ros, nodes can call the services of /rosbag2_recorder."
)]
pub struct Args {
    #[command(flatten)]
    pub params: record::Params,
    /// Do not read keys
    #[arg(long, help_heading = None::<&str>)]
    pub disable_keyboard_controls: bool,
    #[command(flatten)]
    pub limit: TimeLimit,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Records until the time is up or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    ros::only_listen();
    for filter in &args.params.filters {
        let wrong = filter.parse::<TopicFilter>().err();
        if let Some(wrong) = wrong {
            let wrong = wrong.strip_prefix("error: ").unwrap_or(&wrong);
            return Err(Usage(format!("--filter: {wrong}")).into());
        }
    }
    for limit in &args.params.max_hz {
        limit.parse::<RateLimit>().map_err(|wrong| Usage(format!("--max-hz: {wrong}")))?;
    }
    args.params.retention.check_options()?;
    args.params.replication.check_options()?;
    args.params.snapshots.options().map_err(|what| Usage(format!("--max-cache-size: {what}")))?;
    if args.params.access.boards.is_some() && args.params.http.is_none() {
        let text = "--boards needs the dashboard: add --http 127.0.0.1:8080";
        return Err(Usage(text.to_owned()).into());
    }
    let mut params = record::Params { drain_ms: Some(DRAIN_MS), ..args.params.clone() };
    params.offers_services = args.names.ros;
    let topics = [&mut params.topics, &mut params.exclude, &mut params.snapshots.snapshot_on];
    for names in topics {
        *names = names.iter().flat_map(|name| on_bus(args.names, name)).collect();
    }
    for rules in [&mut params.filters, &mut params.max_hz] {
        *rules = rules.iter().flat_map(|rule| rules_on_bus(args.names, rule)).collect();
    }
    let spec = NodeSpec::of(&args.bus, "record", record::KIND.name, params.to_params()?);
    let counts = Counts::default();
    let keyboard =
        if args.disable_keyboard_controls { None } else { read_keys(counts.pause().clone())? };
    let stop = keyboard.as_ref().map_or_else(Stop::at_keyboard, |keys| Ok(keys.stop()))?;
    let mut was_paused = false;
    let mut progress = Progress::new(json);
    let mut last_note = String::new();
    let mut listening = args.params.http.is_none();
    let mut cluster = Value::Null;
    let (domain, dir) = (args.bus.domain, args.params.dir.display());
    let activity = args.limit.of(format!("recording domain {domain} into {dir}"));
    let mut snapshots = snapshot::Notices::default();
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        if !std::mem::replace(&mut listening, true) {
            print_address(&report.details);
        }
        report_cluster(&report.details, &mut cluster, &mut progress);
        if !report.note.is_empty() && report.note != last_note {
            last_note.clone_from(&report.note);
            if !json {
                progress.clear();
                output::note(&format!("note: {last_note}"));
            }
        }
        if let Some(text) = snapshots.next(&report.details, &args.params.dir)
            && !json
        {
            progress.clear();
            output::note(&text);
        }
        let is_paused = counts.pause().is_paused();
        if std::mem::replace(&mut was_paused, is_paused) != is_paused && !json {
            progress.clear();
            let hint = if keyboard.is_some() { "; space resumes" } else { "" };
            output::note(&if is_paused { format!("paused{hint}") } else { "resumed".to_owned() });
        }
        progress.show(|| {
            if is_paused {
                let skipped =
                    report.topics.keys().map(|topic| skipped(&report.details, topic)).sum();
                return format!(
                    "{:.0} s  in a pause; {} samples skipped",
                    elapsed.as_secs_f64(),
                    output::count(skipped)
                );
            }
            if let Some(held) = snapshot::buffered(&report.details) {
                return format!("{:.0} s  {held}", elapsed.as_secs_f64());
            }
            if args.params.use_sim_time && report.topics.is_empty() {
                return format!("{:.0} s  waiting for /clock", elapsed.as_secs_f64());
            }
            let recorded: u64 = report.topics.values().map(|t| t.recorded).sum();
            format!(
                "{:.0} s  {} samples on disk, {}, of {}",
                elapsed.as_secs_f64(),
                output::count(recorded),
                output::bytes(report.bytes_on_disk),
                output::number(report.topics.len() as u64, "topic"),
            )
        });
    });
    drop(keyboard);
    progress.clear();
    let report = counts.get();
    if outcome.is_err() && report.topics.is_empty() {
        return outcome;
    }
    for (flag, texts) in [("--filter", &args.params.filters), ("--max-hz", &args.params.max_hz)] {
        for (topic, _) in texts.iter().filter_map(|text| text.split_once(":=")) {
            let patterns = on_bus(args.names, topic.trim());
            if !report.topics.keys().any(|name| patterns.iter().any(|it| matches(it, name))) {
                output::note(&format!(
                    "note: {flag} had no effect: no recorded topic is `{topic}`"
                ));
            }
        }
    }
    if json {
        output::json(&report)?;
        return outcome;
    }
    if report.topics.is_empty() {
        let what = if args.params.use_sim_time {
            "message on /clock"
        } else if args.params.topic_types.is_empty() {
            "topic with a writer"
        } else {
            "topic of such a type"
        };
        output::say(&format!("no {what} appeared in domain {}: nothing recorded", args.bus.domain));
        return Ok(());
    }
    let filtered = !args.params.filters.is_empty() || !args.params.max_hz.is_empty();
    let refused = report.topics.values().any(|t| t.refused > 0);
    let has_skipped = !report.details["skipped"].is_null();
    let rows = report.topics.iter().map(|(name, t)| {
        let mut row = vec![
            name.clone(),
            output::count(t.received),
            output::count(t.recorded),
            output::count(t.lost),
            output::bytes(t.bytes),
        ];
        if filtered {
            row.push(output::count(t.filtered));
        }
        if refused {
            row.push(output::count(t.refused));
        }
        if has_skipped {
            row.push(output::count(skipped(&report.details, name)));
        }
        row
    });
    let mut head = vec!["TOPIC", ">RECEIVED", ">RECORDED", ">LOST", ">PAYLOAD"];
    if filtered {
        head.push(">FILTERED");
    }
    if refused {
        head.push(">REFUSED");
    }
    if has_skipped {
        head.push(">SKIPPED");
    }
    output::print(&output::table(&head, rows));
    output::say(&format!(
        "{} in {}",
        output::bytes(report.bytes_on_disk),
        args.params.dir.display()
    ));
    rules::report_failures(&report.details["rules"], &args.params.dir);
    if let Some(held) = snapshot::buffered(&report.details) {
        output::say(&format!("not written: {held}"));
    }
    outcome
}

/// Space pauses and resumes, as in `ros2 bag record`. `None` if standard input is not a terminal.
fn read_keys(pause: PauseSwitch) -> anyhow::Result<Option<Keyboard>> {
    Keyboard::new(move |key| {
        if key == KeyCode::Char(' ') {
            pause.toggle();
        }
    })
}

/// How many samples of a topic the pauses have skipped, from the details of a report.
fn skipped(details: &Value, topic: &str) -> u64 {
    details["skipped"][topic].as_u64().unwrap_or(0)
}

/// The names or patterns on the bus that one of the user's stands for. With `--ros`, `anomaly` is `/anomaly` of ROS 2, and also the
/// topic `anomaly`, which a detector writes beside those of ROS 2.
fn on_bus(names: Names, name: &str) -> Vec<String> {
    let of_ros = names.on_bus(name);
    // A pattern such as `*` would reach all topics of ROS 2 under their names on the bus, and its discovery data too.
    let literal_start = name.split(['*', '?', '[']).next().unwrap_or_default();
    let is_too_wide = literal_start != name && "rt/".starts_with(literal_start);
    if of_ros == name || name.starts_with('/') || is_too_wide {
        return vec![of_ros];
    }
    vec![of_ros, name.to_owned()]
}

/// As [`on_bus`], for `TOPIC:=RULE`.
fn rules_on_bus(names: Names, text: &str) -> Vec<String> {
    let Some((topic, rule)) = text.split_once(":=") else { return vec![text.to_owned()] };
    on_bus(names, topic.trim()).iter().map(|topic| format!("{topic}:={rule}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_without_a_slash_is_also_a_topic_outside_ros() {
        let ros = Names { ros: true };
        assert_eq!(on_bus(ros, "anomaly"), ["rt/anomaly", "anomaly"]);
        assert_eq!(on_bus(ros, "anom*"), ["rt/anom*", "anom*"]);
        for (name, only) in [("/scan", "rt/scan"), ("rt/scan", "rt/scan"), ("*", "rt/*")] {
            assert_eq!(on_bus(ros, name), [only]);
        }
        assert_eq!(on_bus(Names { ros: false }, "anomaly"), ["anomaly"]);
        assert_eq!(rules_on_bus(ros, "anomaly :=5"), ["rt/anomaly:=5", "anomaly:=5"]);
    }
}
