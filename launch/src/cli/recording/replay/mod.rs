//! `tidewire replay`: a recording back onto the bus, with the option names of `ros2 bag play`.

mod keyboard;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::base::bus::Bus;
use crate::base::error::{self, Usage};
use crate::base::{output, time};
use super::period::Period;
use crate::base::progress::Progress;
use super::import_cache;
use crate::cli::bus::ros::Names;
use crate::base::node::Stop;
use keyboard::Keyboard;
use tidewire_qos::names::ROS_CLOCK;
use tidewire_replay::{Controls, Progress as Now, Remap, ReplayError, ReplayOptions, Summary};

/// `tidewire replay`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire replay run1\n  tidewire replay run1 --rate 10 --topics vibration --remap \
                  vibration:=test/vibration\n  tidewire replay run1 --loop --start-offset 30 --exclude '*/camera'\n  \
                  tidewire replay drive1 drive2 --clock 100 --start-paused\n\n\
                  Samples keep their bytes, keys and order; a recording is played as it was written.\n\n\
                  Keys: space pauses, up and down change the rate, left and right go 5 s, PgUp and PgDn 1 min.\n\
                  In a pause, s or right writes the next sample."
)]
pub struct Args {
    /// Folder of the recording, or a file that can be imported; of several, samples come in the order of their times
    #[arg(required = true, value_name = "DIR")]
    pub dirs: Vec<PathBuf>,
    /// Times faster than recorded; `inf`: as fast as readers take it
    #[arg(short, long, default_value_t = 1.0)]
    pub rate: f64,
    /// Begin again at the end, until Ctrl-C
    #[arg(short, long = "loop")]
    pub loop_: bool,
    /// Skip this many seconds, but begin with the last samples of durable topics (`/tf_static`)
    #[arg(long, default_value = "0", value_name = "S", value_parser = time::seconds)]
    pub start_offset: f64,
    /// Stop this many seconds after the recording's first sample
    #[arg(long, value_name = "S", value_parser = time::seconds)]
    pub end_offset: Option<f64>,
    /// Play only these names or patterns
    #[arg(long, num_args = 1.., value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Play topics in which this regular expression is found
    #[arg(short = 'e', long)]
    pub regex: Option<String>,
    /// Names or patterns not to play
    #[arg(short = 'x', long, num_args = 1.., value_name = "TOPIC")]
    pub exclude: Vec<String>,
    /// Write a topic under another name, `from:=to`
    #[arg(short = 'm', long, num_args = 1.., value_name = "FROM:=TO")]
    pub remap: Vec<String>,
    /// Keep the recorded source times instead of stamping anew
    #[arg(long)]
    pub keep_timestamps: bool,
    /// Wait at most this many seconds until every topic has a reader
    #[arg(long, default_value_t = 2.0, value_name = "S")]
    pub wait: f64,
    /// Begin in a pause
    #[arg(short = 'p', long)]
    pub start_paused: bool,
    /// Read no keys
    #[arg(long)]
    pub disable_keyboard_controls: bool,
    /// Do what comes as tidewire::replay::Control on this topic, and tell the state on TOPIC/status
    #[arg(long, value_name = "TOPIC")]
    pub control: Option<String>,
    /// Write the recorded time for ROS 2 nodes with use_sim_time, so often a second [default: 40]
    #[arg(long, num_args = 0..=1, default_missing_value = "40", value_name = "HZ")]
    pub clock: Option<f64>,
    /// Topic of --clock
    #[arg(long, default_value = ROS_CLOCK, value_name = "TOPIC")]
    pub clock_topic: String,
    /// Write a sample only when all RELIABLE readers are done with the one before
    #[arg(long)]
    pub lockstep: bool,
    /// QoS by topic, in a YAML file as `ros2 bag play` takes it
    #[arg(long, value_name = "FILE")]
    pub qos_profile_overrides_path: Option<PathBuf>,
    #[command(flatten)]
    pub period: Period,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Plays until the end or Ctrl-C.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.rate.is_nan() || args.rate <= 0.0 {
        return Err(Usage(format!(
            "--rate {} makes no sense: give how many times faster than recorded",
            args.rate
        ))
        .into());
    }
    let (controls, paused) = (Controls::default(), Arc::new(AtomicBool::new(args.start_paused)));
    let options = options(args, &controls, json)?;
    if let Ok(domain) = std::env::var("ROS_DOMAIN_ID")
        && !args.names.ros
        && args.bus.domain == 0
        && domain.parse::<u16>().is_ok_and(|domain| domain != 0)
    {
        output::note(&format!(
            "note: this plays into domain 0; with --ros it is ROS_DOMAIN_ID, {domain}"
        ));
    }
    let keyboard = match args.disable_keyboard_controls {
        true => None,
        false => Keyboard::new(&controls, &paused)?,
    };
    if args.start_paused && keyboard.is_none() && args.control.is_none() {
        let text =
            "--start-paused: nobody could end the pause, as no keys are read; add --control TOPIC";
        return Err(Usage(text.to_owned()).into());
    }
    if args.clock.is_none() && args.clock_topic != ROS_CLOCK {
        output::note("--clock-topic does nothing without --clock");
    }
    let stop = keyboard.as_ref().map_or_else(Stop::at_keyboard, |keys| Ok(keys.stop()))?;
    let participant = args.bus.participant("replay")?;
    let mut line = Progress::new(json);
    if keyboard.is_some() && !json {
        output::note(keyboard::HELP);
        line = line.quick();
    }
    let outcome = tidewire_replay::run(&participant, &options, stop.flag(), &mut |now| {
        paused.store(now.paused, Ordering::Relaxed);
        line.show(|| told(&now));
    });
    drop(keyboard);
    line.clear();
    let summary = outcome.map_err(|error| match error {
        ReplayError::Option { .. } => anyhow::Error::from(Usage(error.to_string())),
        other => other.into(),
    })?;
    if json {
        output::json(&summary)?;
        return left_out(&summary, args);
    }
    let rows = summary.topics.iter().map(|t| {
        vec![
            t.topic.clone(),
            output::count(t.samples),
            output::bytes(t.bytes),
            t.readers.to_string(),
        ]
    });
    output::print(&output::table(&["TOPIC", ">SAMPLES", ">PAYLOAD", ">READERS"], rows));
    output::say(&format!(
        "{} samples in {:.1} s{}{}",
        output::count(summary.samples),
        summary.elapsed_ns as f64 / 1e9,
        timing(&summary),
        if summary.acknowledged { "" } else { "; not all RELIABLE readers acknowledged in time" },
    ));
    left_out(&summary, args)
}

fn options(args: &Args, controls: &Controls, json: bool) -> anyhow::Result<ReplayOptions> {
    let remap: Result<Vec<Remap>, String> = args.remap.iter().map(|text| text.parse()).collect();
    let dirs = args.dirs.iter().map(|dir| import_cache::folder(dir, json));
    let mut dirs = dirs.collect::<anyhow::Result<Vec<_>>>()?.into_iter();
    let (from, to) = args.period.times()?;
    let on_bus = |names: &[String]| names.iter().map(|name| args.names.on_bus(name)).collect();
    let mut remap = remap.map_err(Usage)?;
    for Remap { from, to } in &mut remap {
        (*from, *to) = (args.names.on_bus(from), args.names.on_bus(to));
    }
    Ok(ReplayOptions {
        from,
        to,
        order: args.period.order(),
        dir: dirs.next().unwrap_or_default(),
        with: dirs.collect(),
        rate: args.rate,
        loop_: args.loop_,
        start_offset: args.start_offset,
        end_offset: args.end_offset,
        topics: on_bus(&args.topics),
        regex: args.regex.clone(),
        exclude: on_bus(&args.exclude),
        remap,
        qos: args.bus.qos.clone(),
        qos_profile_overrides_path: args.qos_profile_overrides_path.clone(),
        keep_timestamps: args.keep_timestamps,
        wait: args.wait,
        lockstep: args.lockstep,
        clock: args.clock,
        clock_topic: args.clock_topic.clone(),
        control: args.control.clone(),
        start_paused: args.start_paused,
        paused: None,
        controls: controls.clone(),
    })
}

/// The line of a running replay.
fn told(now: &Now) -> String {
    format!(
        "{:.1} of {:.1} s  x{:.2}  {}  {} samples, {:.0}/s",
        now.position_ns as f64 / 1e9,
        now.duration_ns as f64 / 1e9,
        now.rate,
        if now.paused { "paused" } else { "plays" },
        output::count(now.samples),
        now.samples_per_s,
    )
}

/// How well the samples kept their times.
fn timing(summary: &Summary) -> String {
    let all = (summary.timing_us_p50, summary.timing_us_p99, summary.timing_us_max);
    let (Some(p50), Some(p99), Some(max)) = all else { return String::new() };
    let [p50, p99, max] = [p50, p99, max].map(output::micros);
    format!(", each within {p50} of its time in the median, {p99} at 99 %, {max} at most")
}

fn left_out(summary: &Summary, args: &Args) -> anyhow::Result<()> {
    let first = args.dirs.first().map(PathBuf::as_path);
    error::left_out(summary.damaged, first.unwrap_or_else(|| Path::new("")))
}
