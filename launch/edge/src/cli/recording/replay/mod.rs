//! `tidewire replay`: plays a recording back onto the bus, with the option names of `ros2 bag
//! play`.
//!
//! The crate `tidewire-replay` plays. This file builds its options, connects the keyboard, and
//! prints the progress and the summary.

mod keys;
mod ros;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_qos::names::ROS_CLOCK;
use tidewire_replay::{
    Controls, Progress as PlayerState, Remap, ReplayError, ReplayOptions, RunOptions, Summary,
};

use super::keyboard;
use super::period::Period;
use crate::base::{Activity, Bus, Progress, Usage, edition, error, output};
use crate::cli::bus::ros::Names;
use crate::kinds::replay;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire replay -d run1\n  tidewire replay -d run1 --rate 10 --topics vibration --remap \
                  vibration:=test/vibration\n  tidewire replay -d run1 --loop --start-offset 30 --exclude '*/camera'\n  \
                  tidewire replay -d drive1 -d drive2 --clock 100 --start-paused\n\n\
                  Samples keep their bytes, keys and order; a recording is played as it was written.\n\n\
                  Keys: space pauses, up and down change the rate, left and right go 5 s, PgUp and PgDn 1 min.\n\
                  In a pause, s or right writes the next sample.\n\n\
                  With --ros, nodes can call the services of /rosbag2_player."
)]
pub struct Args {
    /// Folder of the recording, or a file that can be imported; several are merged by time (repeatable)
    #[arg(short, long, required = true, value_name = "DIR")]
    dir: Vec<PathBuf>,
    #[arg(hide = true, value_name = "DIR", conflicts_with = "dir")]
    old_dir: Vec<PathBuf>,
    #[command(flatten)]
    pub params: replay::Params,
    /// Do not read keys
    #[arg(long)]
    pub disable_keyboard_controls: bool,
    #[command(flatten)]
    pub period: Period,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

impl Args {
    fn dirs(&self) -> &[PathBuf] {
        if self.dir.is_empty() { &self.old_dir } else { &self.dir }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.params.rate.is_nan() || args.params.rate <= 0.0 {
        return Err(Usage(format!(
            "--rate {} is not valid: give a playback speed factor",
            args.params.rate
        ))
        .into());
    }
    let controls = Controls::default();
    let options = options(args, &controls, json)?;
    let run_options = run_options(args, &options)?;
    let bus = ros::bus(&args.bus, &options)?;

    let paused = Arc::new(AtomicBool::new(args.params.start_paused));
    let keyboard = if args.disable_keyboard_controls {
        None
    } else {
        keys::read(controls.clone(), paused.clone())?
    };
    check_controls(args, keyboard.is_some())?;
    let stop = keyboard::stop_flag(keyboard.as_ref())?;

    let participant = bus.participant("replay")?;
    let dirs: Vec<_> = args.dirs().iter().map(|dir| dir.to_string_lossy()).collect();
    Activity::new(format!("replaying {} into domain {}", dirs.join(", "), bus.domain))
        .ending((!args.params.r#loop).then_some("at the end"))
        .announce();
    let mut progress = Progress::new(json);
    if keyboard.is_some() && !json {
        output::note(keys::HELP);
        progress = progress.quick();
    }

    let on_progress = &mut |state: PlayerState| {
        paused.store(state.paused, Ordering::Relaxed);
        progress.show(|| status_line(&state));
    };
    let outcome = tidewire_replay::run_with_options(
        &participant,
        &options,
        &run_options,
        stop.flag(),
        on_progress,
    );
    drop(keyboard);
    progress.clear();

    let summary = outcome.map_err(|error| match error {
        ReplayError::Option { .. } => anyhow::Error::from(Usage(error.to_string())),
        other => other.into(),
    })?;
    if json {
        output::json(&summary)?;
    } else {
        print_summary(&summary);
    }
    fail_if_damaged(&summary, args)
}

/// Refuses a pause that nothing could end, and warns of a clock topic without a clock.
fn check_controls(args: &Args, has_keyboard: bool) -> Result<(), Usage> {
    // With `--ros`, a node can resume the replay through a service.
    let can_resume = has_keyboard || args.params.control.is_some() || args.names.ros;
    if args.params.start_paused && !can_resume {
        let text = "--start-paused: playback could never resume, as there is no keyboard input; \
             add --control TOPIC";
        return Err(Usage(text.to_owned()));
    }
    if args.params.clock.is_none() && args.params.clock_topic != ROS_CLOCK {
        output::note("--clock-topic does nothing without --clock");
    }
    Ok(())
}

fn print_summary(summary: &Summary) {
    let rows = summary.topics.iter().map(|topic| {
        vec![
            topic.topic.clone(),
            output::count(topic.samples),
            output::bytes(topic.bytes),
            topic.readers.to_string(),
        ]
    });
    output::print(&output::table(&["TOPIC", ">SAMPLES", ">PAYLOAD", ">READERS"], rows));
    output::say(&format!(
        "{} samples in {:.1} s{}{}",
        output::count(summary.samples),
        summary.elapsed_ns as f64 / 1e9,
        timing(summary),
        if summary.acknowledged { "" } else { "; not all RELIABLE readers acknowledged in time" },
    ));
}

fn options(args: &Args, controls: &Controls, json: bool) -> anyhow::Result<ReplayOptions> {
    let dirs = args.dirs().iter().map(|dir| edition::current().folder(dir, json));
    let mut dirs = dirs.collect::<anyhow::Result<Vec<_>>>()?.into_iter();
    let (from, to) = args.period.range.times()?;
    let on_bus = |names: &[String]| names.iter().map(|name| args.names.on_bus(name)).collect();

    Ok(ReplayOptions {
        from,
        to,
        order: args.period.order(),
        dir: dirs.next().unwrap_or_default(),
        with: dirs.collect(),
        rate: args.params.rate,
        loop_: args.params.r#loop,
        start_offset: args.params.start_offset,
        end_offset: args.params.end_offset,
        topics: on_bus(&args.params.topics),
        regex: args.params.regex.clone(),
        exclude: on_bus(&args.params.exclude),
        remap: remaps(args)?,
        qos: args.bus.qos.clone(),
        qos_profile_overrides_path: args.params.qos_profile_overrides_path.clone(),
        keep_timestamps: args.params.keep_timestamps,
        wait: args.params.wait,
        lockstep: args.params.lockstep,
        clock: args.params.clock,
        clock_topic: args.params.clock_topic.clone(),
        control: args.params.control.clone(),
        start_paused: args.params.start_paused,
        paused: None,
        controls: controls.clone(),
    })
}

/// The values of `--remap`, with both topics under their names on the bus.
fn remaps(args: &Args) -> Result<Vec<Remap>, Usage> {
    let mut remaps = Vec::new();
    for text in &args.params.remap {
        let Remap { from, to } = text.parse().map_err(Usage)?;
        remaps.push(Remap { from: args.names.on_bus(&from), to: args.names.on_bus(&to) });
    }
    Ok(remaps)
}

fn run_options(args: &Args, replay_options: &ReplayOptions) -> anyhow::Result<RunOptions> {
    let mut options = RunOptions::default();
    options.reach = replay::reach(args.params.local, args.params.across_bridges);
    options.robot.clone_from(&args.params.robot);
    options.topic_types.clone_from(&args.params.topic_types);
    options.exclude_topic_types.clone_from(&args.params.exclude_topic_types);
    options.offers_services = args.names.ros;
    options.tier = Some(replay::tier_access(replay_options)?);
    Ok(options)
}

fn status_line(state: &PlayerState) -> String {
    format!(
        "{:.1} of {:.1} s  x{:.2}  {}  {} samples, {:.0}/s",
        state.position_ns as f64 / 1e9,
        state.duration_ns as f64 / 1e9,
        state.rate,
        if state.paused { "paused" } else { "plays" },
        output::count(state.samples),
        state.samples_per_s,
    )
}

/// The part of the summary that says how far samples were off their schedule, if that is known.
fn timing(summary: &Summary) -> String {
    let errors_us = (summary.timing_us_p50, summary.timing_us_p99, summary.timing_us_max);
    let (Some(p50), Some(p99), Some(max)) = errors_us else { return String::new() };
    let [p50, p99, max] = [p50, p99, max].map(output::micros);
    format!(", timing error p50 {p50}, p99 {p99}, max {max}")
}

fn fail_if_damaged(summary: &Summary, args: &Args) -> anyhow::Result<()> {
    let first = args.dirs().first().map(PathBuf::as_path);
    error::left_out(summary.damaged, first.unwrap_or_else(|| Path::new("")))
}
