//! The `replay` kind: publishes a recording with `tidewire_replay`. Options are named as in
//! `ros2 bag play`.
//!
//! [`Params`] only declares the options and keys. The node reads their values in two parts:
//! [`options`] and [`RunParams`].

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{anyhow, ensure};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use tidewire_graph::{Class, TopicHint};
use tidewire_qos::names::ROS_CLOCK;
use tidewire_replay::{Progress, Reach, ReplayOptions, RunOptions, Summary};
use tidewire_store::volumes::TierAccess;

use super::kind::{
    KindHooks, NodeKind, ParamMap, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Report, Stop, bus, edition, time};

pub static KIND: NodeKind = NodeKind {
    name: "replay",
    summary: "Replays a recording onto the bus",
    command: Some("replay"),
    params: Params::keys,
    takes_types: false,
    check: |params| options(params).map(drop),
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Record, UrgentThread::Unknown),
    placement: Placement::Local,
    reads: &[],
    writes: &[TopicHint::Param("topics")],
    hooks: KindHooks::NONE,
};

params::declare! {
    /// Parameters of a `replay` node.
    pub struct Params {
        /// Folder of the recording
        #[arg(skip)]
        pub dir: PathBuf => required(InputFile),
        /// More recordings, merged with it by time
        #[arg(skip)]
        pub with: Vec<PathBuf> => optional(List(&InputFile)),
        /// Playback speed factor; `inf`: as fast as readers take samples
        #[arg(short, long, value_name = "FACTOR", default_value_t = 1.0)]
        pub rate: f64 => optional(Text),
        /// Start over at the end
        #[arg(short, long)]
        pub r#loop: bool => optional(Bool),
        /// Skip this duration or number of seconds; durable topics (`/tf_static`) start with their last samples
        #[arg(long, default_value = "0", value_name = "S", value_parser = time::seconds)]
        pub start_offset: f64 => optional(Text),
        /// Stop this duration or number of seconds after the first sample
        #[arg(long, value_name = "S", value_parser = time::seconds)]
        pub end_offset: Option<f64> => optional(Text),
        /// Play only these names or patterns
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub topics: Vec<String> => optional(List(&Text)),
        /// Play topics that match this regular expression
        #[arg(short = 'e', long)]
        pub regex: Option<String> => optional(Text),
        /// Names or patterns not to play
        #[arg(short = 'x', long, num_args = 1.., value_name = "TOPIC")]
        pub exclude: Vec<String> => optional(List(&Text)),
        /// Play the topics of these types or patterns: sensor_msgs/msg/Imu
        #[arg(long, num_args = 1.., value_name = "TYPE")]
        pub topic_types: Vec<String> => optional(List(&Text)),
        /// Types or patterns whose topics not to play
        #[arg(long, num_args = 1.., value_name = "TYPE")]
        pub exclude_topic_types: Vec<String> => optional(List(&Text)),
        /// Rename a topic: `from:=to`
        #[arg(short = 'm', long, num_args = 1.., value_name = "FROM:=TO")]
        pub remap: Vec<String> => optional(List(&Text)),
        /// Play only the samples of this robot, whose collection points are NAME or NAME/…
        #[arg(long, value_name = "NAME")]
        pub robot: Option<String> => optional(Text),
        /// Keep all topics from bridges; the default if the recording has samples of other sites
        #[arg(long)]
        pub local: bool => optional(Bool),
        /// Let bridges forward the topics that were recorded from this site, such as commands to robots
        #[arg(long, conflicts_with = "local")]
        pub across_bridges: bool => optional(Bool),
        /// Keep the recorded source timestamps
        #[arg(long)]
        pub keep_timestamps: bool => optional(Bool),
        /// Duration or number of seconds to wait until every topic has a reader
        #[arg(long, default_value_t = 2.0, value_name = "S", value_parser = time::float_seconds)]
        pub wait: f64 => optional(Text),
        /// Start paused
        #[arg(short = 'p', long)]
        pub start_paused: bool => optional(Bool).help("Start paused; requires `control`"),
        /// Accept tidewire::replay::Control on this topic, and publish the state on TOPIC/status
        #[arg(long, value_name = "TOPIC")]
        pub control: Option<String> => optional(Text),
        /// Publish the recorded time at this rate, for ROS 2 nodes with use_sim_time [default: 40]
        #[arg(long, num_args = 0..=1, default_missing_value = "40", value_name = "HZ")]
        pub clock: Option<f64> => optional(Float)
            .help("Publish the recorded time at this rate, Hz"),
        /// Topic of the clock
        #[arg(long, default_value = ROS_CLOCK, value_name = "TOPIC")]
        pub clock_topic: String => optional(Text),
        /// Wait for all RELIABLE readers after each sample
        #[arg(long)]
        pub lockstep: bool => optional(Bool),
        /// QoS per topic, in the YAML format of `ros2 bag play`
        #[arg(long, value_name = "FILE")]
        pub qos_profile_overrides_path: Option<PathBuf> => optional(InputFile),
    }
}

/// Whether bridges may forward the replayed topics to other sites. If both keys are set, the safe
/// one counts.
pub fn reach(local: bool, across_bridges: bool) -> Reach {
    match (local, across_bridges) {
        (true, _) => Reach::Local,
        (false, true) => Reach::AcrossBridges,
        (false, false) => Reach::Bridged,
    }
}

/// What the recordings of a replay have to be opened with, so that their tiers are read.
pub fn tier_access(options: &ReplayOptions) -> anyhow::Result<TierAccess> {
    // The access is the same for all. Asking for each lets the small program refuse any of them.
    for dir in &options.with {
        edition::current().tier_access(dir)?;
    }
    edition::current().tier_access(&options.dir)
}

/// The keys that are not among the [`ReplayOptions`].
#[derive(Default, Deserialize)]
#[serde(default)]
struct RunParams {
    local: bool,
    across_bridges: bool,
    robot: Option<String>,
    topic_types: Vec<String>,
    exclude_topic_types: Vec<String>,
}

impl RunParams {
    const KEYS: [&str; 5] =
        ["local", "across_bridges", "robot", "topic_types", "exclude_topic_types"];

    fn into_options(self) -> RunOptions {
        let mut options = RunOptions::default();
        options.reach = reach(self.local, self.across_bridges);
        options.robot = self.robot;
        options.topic_types = self.topic_types;
        options.exclude_topic_types = self.exclude_topic_types;
        options
    }
}

/// Reads and checks all parameters but the [`RunParams`].
fn options(params: &Value) -> anyhow::Result<ReplayOptions> {
    let mut params = params.as_object().cloned().unwrap_or_default();
    params.retain(|key, _| !RunParams::KEYS.contains(&key.as_str()));

    // The keys that take a duration or `inf` are strings, since JSON has no number for these. They
    // are taken out before serde sees them.
    let rate = take_number(&mut params, "rate", |text| {
        text.parse().map_err(|_| anyhow!("`{text}` is not a number"))
    })?;
    let start_offset = take_number(&mut params, "start_offset", time::float_seconds);
    let end_offset = take_number(&mut params, "end_offset", time::float_seconds);
    let wait = take_number(&mut params, "wait", time::float_seconds);

    let rest: ReplayOptions = params::from_json(&params.into())?;
    let options = ReplayOptions {
        rate: rate.unwrap_or(rest.rate),
        start_offset: start_offset?.unwrap_or(rest.start_offset),
        end_offset: end_offset?,
        wait: wait?.unwrap_or(rest.wait),
        ..rest
    };
    options.check()?;
    Ok(options)
}

/// Removes a key, and reads its value with the parser of its option.
fn take_number<E: std::fmt::Display>(
    params: &mut ParamMap,
    key: &str,
    parse: fn(&str) -> Result<f64, E>,
) -> anyhow::Result<Option<f64>> {
    let Some(value) = params.remove(key) else { return Ok(None) };
    let number = parse(&params::text_of(&value)).map_err(|error| anyhow!("`{key}`: {error}"))?;
    Ok(Some(number))
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut options = params::validated(spec, options(&spec.params))?;
    options.qos = spec.qos.clone().or(options.qos);
    ensure!(
        !options.start_paused || options.control.is_some(),
        "`start_paused`: nothing could end the pause; add `control: TOPIC`"
    );

    let last_progress: Arc<Mutex<Option<Progress>>> = Arc::default();
    counts.provide({
        let last_progress = last_progress.clone();
        move || running_report(last_progress.lock().as_ref())
    });

    let participant = bus::join(spec.domain, &spec.name, &spec.network, options.qos.as_deref())?;
    let mut run_options = params::parse::<RunParams>(spec)?.into_options();
    run_options.tier = Some(tier_access(&options)?);
    let on_progress = &mut |progress| *last_progress.lock() = Some(progress);
    let summary = tidewire_replay::run_with_options(
        &participant,
        &options,
        &run_options,
        stop.flag(),
        on_progress,
    )?;

    let report = final_report(&summary);
    counts.provide(move || report.clone());
    Ok(())
}

/// The node is ready once the player has reported any progress.
fn running_report(progress: Option<&Progress>) -> Report {
    let Some(progress) = progress else { return Report::default() };
    Report { ready: true, note: format!("{} samples", progress.samples), ..Report::default() }
}

fn final_report(summary: &Summary) -> Report {
    let note = match summary.damaged {
        0 => String::new(),
        n => format!("{n} damaged parts of the recording left out"),
    };
    let mut report = Report { ready: true, note, ..Report::default() };
    for topic in &summary.topics {
        report.topics.entry(topic.topic.clone()).or_default().written += topic.samples;
    }
    report
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::options;

    #[test]
    fn keys_take_numbers_durations_and_infinity() {
        let params = json!({"dir": "a", "rate": "inf", "wait": "2w", "start_offset": "1e1", "end_offset": 20});
        let read = options(&params).unwrap();
        assert_eq!((read.rate, read.wait), (f64::INFINITY, 1_209_600.0));
        assert_eq!((read.start_offset, read.end_offset), (10.0, Some(20.0)));
        for (key, wrong) in [("rate", "0"), ("rate", "2s"), ("wait", "-1"), ("wait", "soon")] {
            assert!(
                options(&json!({"dir": "a", key: wrong})).unwrap_err().to_string().contains(key)
            );
        }
    }
}
