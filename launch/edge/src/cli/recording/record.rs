//! `tidewire record`: records the topics of a domain into a folder.
//!
//! The command checks its options, translates ROS 2 names, and runs the node kind `record` in the
//! foreground. [`record_report`] has what it prints.

use crossterm::event::KeyCode;
use tidewire_capture::{PauseSwitch, RateLimit, TopicFilter};
use tidewire_qos::names::matches;

use super::keyboard::{self, Keyboard};
use super::record_report::{self, RecorderMonitor};
use crate::base::{Bus, Counts, NodeSpec, Report, Usage, output, ros};
use crate::cli::bus::ros::Names;
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::params::{Declared, OptionError};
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
    check_options(&args.params)?;
    let spec = NodeSpec::of(&args.bus, "record", record::KIND.name, node_params(args).to_params()?);

    let counts = Counts::default();
    let keyboard =
        if args.disable_keyboard_controls { None } else { read_keys(counts.pause().clone())? };
    let stop = keyboard::stop_flag(keyboard.as_ref())?;
    let mut monitor = RecorderMonitor::new(&args.params, keyboard.is_some(), json);
    let domain = args.bus.domain;
    let activity =
        args.limit.of(format!("recording domain {domain} into {}", args.params.dir.display()));
    let outcome = foreground::run(&spec, &stop, &counts, &activity, |elapsed, report| {
        monitor.update(elapsed, report, counts.pause().is_paused());
    });
    drop(keyboard);
    monitor.finish();

    // A recorder that has failed still reports what it recorded until then.
    let report = counts.get();
    if outcome.is_err() && report.topics.is_empty() {
        return outcome;
    }
    warn_of_unused_rules("--filter", &args.params.filters, args.names, &report);
    warn_of_unused_rules("--max-hz", &args.params.max_hz, args.names, &report);
    if json {
        output::json(&report)?;
    } else {
        record_report::print_summary(&args.params, domain, &report);
    }
    outcome
}

/// Reports invalid options as wrong usage, before the node starts.
fn check_options(params: &record::Params) -> anyhow::Result<()> {
    for filter in &params.filters {
        if let Err(error) = filter.parse::<TopicFilter>() {
            let reason = error.strip_prefix("error: ").unwrap_or(&error);
            return Err(Usage(format!("--filter: {reason}")).into());
        }
    }
    for limit in &params.max_hz {
        limit.parse::<RateLimit>().map_err(|error| Usage(format!("--max-hz: {error}")))?;
    }
    params.retention.limits().map_err(OptionError::into_usage)?;
    params.snapshots.options().map_err(|error| Usage(format!("--max-cache-size: {error}")))?;
    if params.access.boards.is_some() && params.http.is_none() {
        let text = "--boards needs the dashboard: add --http 127.0.0.1:8080";
        return Err(Usage(text.to_owned()).into());
    }
    Ok(())
}

/// The parameters of the node, with all topics under their names on the bus.
fn node_params(args: &Args) -> record::Params {
    let mut params = record::Params {
        drain_ms: Some(DRAIN_MS),
        offers_services: args.names.ros,
        ..args.params.clone()
    };
    for names in [&mut params.topics, &mut params.exclude, &mut params.snapshots.snapshot_on] {
        *names = names.iter().flat_map(|name| on_bus(args.names, name)).collect();
    }
    for rules in [&mut params.filters, &mut params.max_hz] {
        *rules = rules.iter().flat_map(|rule| rules_on_bus(args.names, rule)).collect();
    }
    params
}

/// Warns of each `TOPIC:=RULE` of an option whose topic was not recorded.
fn warn_of_unused_rules(option: &str, rules: &[String], names: Names, report: &Report) {
    for (topic, _) in rules.iter().filter_map(|rule| rule.split_once(":=")) {
        let patterns = on_bus(names, topic.trim());
        let is_selected = |name: &String| patterns.iter().any(|pattern| matches(pattern, name));
        if !report.topics.keys().any(is_selected) {
            output::note(&format!("note: {option} had no effect: no recorded topic is `{topic}`"));
        }
    }
}

/// Space pauses and resumes, as in `ros2 bag record`. `None` if standard input is not a terminal.
fn read_keys(pause: PauseSwitch) -> anyhow::Result<Option<Keyboard>> {
    Keyboard::new(move |key| {
        if key == KeyCode::Char(' ') {
            pause.toggle();
        }
    })
}

/// The names or patterns on the bus that one of the user's stands for. With `--ros`, `anomaly` is
/// `/anomaly` of ROS 2, and also the topic `anomaly`, which a detector writes beside those of ROS
/// 2.
fn on_bus(names: Names, name: &str) -> Vec<String> {
    let ros_name = names.on_bus(name);
    // A pattern such as `*` would reach all topics of ROS 2 under their names on the bus, and its
    // discovery data too.
    let literal_start = name.split(['*', '?', '[']).next().unwrap_or_default();
    let is_too_wide = literal_start != name && "rt/".starts_with(literal_start);
    if ros_name == name || name.starts_with('/') || is_too_wide {
        return vec![ros_name];
    }
    vec![ros_name, name.to_owned()]
}

/// Applies [`on_bus`] to the topic of a `TOPIC:=RULE`.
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
