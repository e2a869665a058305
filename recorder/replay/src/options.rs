//! The settings of a replay: what to play, how fast, and under which names.
//!
//! [`ReplayOptions`] is also read from launch files. [`RunOptions`] has the settings that are given
//! only in code.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use serde::Deserialize;
use tidewire_qos::names::{ROS_CLOCK, matches};
use tidewire_store::Order;
use tidewire_store::volumes::TierAccess;

use crate::bridges::Reach;
use crate::controls::Controls;
use crate::error::ReplayError;

/// Options of a replay, named as `ros2 bag play` names them. The parameters of a `replay` node in a
/// launch file.
///
/// ```
/// use tidewire_replay::ReplayOptions;
///
/// let options = ReplayOptions {
///     rate: 2.0,
///     topics: vec!["plant/*".into()],
///     remap: vec!["plant/vibration:=test/vibration".parse()?],
///     ..ReplayOptions::new("recording")
/// };
/// assert_eq!(options.remap[0].to, "test/vibration");
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplayOptions {
    /// The folder of the recording.
    pub dir: PathBuf,
    /// Recordings that are played at the same time: the samples of all in order of their times.
    pub with: Vec<PathBuf>,
    /// The speed relative to the recording; `inf` is as fast as the readers accept.
    pub rate: f64,
    /// Begin again at the end, until stopped.
    #[serde(rename = "loop")]
    pub loop_: bool,
    /// Skip this many seconds from the recording's first sample. What durable topics then held for
    /// late joiners, the last sample of each instance and writer, comes first.
    pub start_offset: f64,
    /// Stop this many seconds after the recording's first sample.
    pub end_offset: Option<f64>,
    /// Begin at this time, in ns since the Unix epoch, if it is after `start_offset`.
    #[serde(skip)]
    pub from: Option<i64>,
    /// Stop before this time.
    #[serde(skip)]
    pub to: Option<i64>,
    /// The time by which samples are played. By default it is that of reception if a topic of ROS 2
    /// is played, and else the source time.
    pub order: Option<Order>,
    /// Play only these: names or shell patterns (`*`, `?`, `[ab]`). Empty plays all.
    pub topics: Vec<String>,
    /// Play also (with `topics` empty: only) topics in which this regular expression is found.
    pub regex: Option<String>,
    /// Names or shell patterns not to play; wins over `topics` and `regex`.
    pub exclude: Vec<String>,
    /// Write a topic under another name.
    pub remap: Vec<Remap>,
    /// `FILE[::PROFILE]` or a shipped QoS profile to write with instead of the recorded QoS.
    pub qos: Option<String>,
    /// Write with the recorded source times. Else each sample is stamped as it is written, which
    /// readers with a lifespan, or those that measure latency, expect.
    pub keep_timestamps: bool,
    /// Begin once every topic has a reader, and at the latest after this many seconds.
    /// Where a topic has samples in both data representations, the readers of the second are waited
    /// for as long when it first comes.
    pub wait: f64,
    /// A rosbag2 file of policies by topic, which override the recorded ones and `qos`.
    pub qos_profile_overrides_path: Option<PathBuf>,
    /// Write a sample when all RELIABLE readers are done with the previous one: those on this host
    /// have taken it and polled again, those elsewhere have acknowledged it.
    pub lockstep: bool,
    /// Publish the recorded time at this frequency in Hz, as `rosgraph_msgs/msg/Clock`. In lockstep
    /// a tick precedes samples, at most this often per second of recorded time.
    pub clock: Option<f64>,
    /// The topic on which `clock` publishes.
    pub clock_topic: String,
    /// Accept `tidewire::replay::Control` on this topic, and publish `tidewire::replay::Status` on
    /// `TOPIC/status`.
    pub control: Option<String>,
    /// Begin in a pause, until a command resumes the replay.
    pub start_paused: bool,
    /// While it is true, nothing is written and the clock is frozen.
    #[serde(skip)]
    pub paused: Option<Arc<AtomicBool>>,
    /// Commands to the running replay.
    #[serde(skip)]
    pub controls: Controls,
}

impl Default for ReplayOptions {
    fn default() -> Self {
        Self {
            dir: PathBuf::new(),
            with: Vec::new(),
            rate: 1.0,
            loop_: false,
            start_offset: 0.0,
            end_offset: None,
            from: None,
            to: None,
            order: None,
            topics: Vec::new(),
            regex: None,
            exclude: Vec::new(),
            remap: Vec::new(),
            qos: None,
            keep_timestamps: false,
            wait: 2.0,
            qos_profile_overrides_path: None,
            lockstep: false,
            clock: None,
            clock_topic: ROS_CLOCK.to_owned(),
            control: None,
            start_paused: false,
            paused: None,
            controls: Controls::default(),
        }
    }
}

impl ReplayOptions {
    /// Checks the ranges of the numbers, without opening the recording.
    pub fn check(&self) -> Result<(), ReplayError> {
        if self.rate.is_nan() || self.rate <= 0.0 {
            let what =
                format!("{} is not above 0; 1 is as recorded, inf as fast as possible", self.rate);
            return Err(ReplayError::Option { option: "rate", what });
        }

        check_seconds("start_offset", self.start_offset)?;
        if let Some(end_offset) = self.end_offset {
            check_seconds("end_offset", end_offset)?;
        }
        check_seconds("wait", self.wait)?;

        if let Some(hz) = self.clock
            && (!hz.is_finite() || hz <= 0.0)
        {
            let what = format!("{hz} is not a frequency in Hz: write 100, for example");
            return Err(ReplayError::Option { option: "clock", what });
        }
        Ok(())
    }

    /// Plays everything in `dir` once, at the recorded speed.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), ..Self::default() }
    }
}

fn check_seconds(option: &'static str, seconds: f64) -> Result<(), ReplayError> {
    if seconds.is_finite() && seconds >= 0.0 {
        return Ok(());
    }
    let what = format!("{seconds} is not a non-negative number of seconds");
    Err(ReplayError::Option { option, what })
}

/// Whether one of the names or shell patterns matches a topic.
pub(crate) fn matches_any(patterns: &[String], topic: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, topic))
}

/// Further settings of a replay, for [`run_with_options`](crate::run_with_options).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RunOptions {
    /// What bridges may forward.
    pub reach: Reach,
    /// Names or patterns of types, also in the form of ROS 2. Their topics are played beside those
    /// that `topics` and `regex` select, or alone if there are neither.
    pub topic_types: Vec<String>,
    /// Types whose topics are not played; overrides any selection.
    pub exclude_topic_types: Vec<String>,
    /// Play only the samples of this robot: those whose collection point is `NAME` or `NAME/…`.
    pub robot: Option<String>,
    /// Offer the services of `/rosbag2_player`, by which any node of the domain can control the
    /// replay.
    pub offers_services: bool,
    /// How data in a tier is read. By default it is read if this crate has the feature `tiers`, and
    /// is an error otherwise.
    pub tier: Option<TierAccess>,
}

/// A topic and the name to write it under: `from:=to`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Remap {
    /// The recorded name.
    pub from: String,
    /// The name on the bus.
    pub to: String,
}

impl std::str::FromStr for Remap {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(":=") {
            Some((from, to)) if !from.is_empty() && !to.is_empty() => {
                Ok(Self { from: from.to_owned(), to: to.to_owned() })
            }
            _ => Err(format!("\"{text}\" is not a remapping: write recorded/name:=new/name")),
        }
    }
}

impl TryFrom<String> for Remap {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}
