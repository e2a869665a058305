//! The settings of a recorder.
//!
//! [`CaptureOptions`] says what to record, and is also read from launch files. [`StartOptions`] has
//! the settings that are given only in code.

use std::time::Duration;

use serde::Deserialize;
use tidewire_bus::Filter;
use tidewire_bus::select::selects;
use tidewire_memory::Share;
use tidewire_qos::Profile;
use tidewire_qos::names::matches;

use crate::pause::PauseSwitch;
use crate::rate::RateLimit;

/// Tidewire's own topics are never recorded.
const RESERVED_PREFIX: &str = "_tidewire/";

/// While a snapshot is written, the buffer fills again. So it may take twice this.
const DEFAULT_SNAPSHOT_MEMORY: Share = Share::one_in(6).at_most(500_000_000);

/// Which topics a recorder records. The parameters of a `record` node in a launch file.
///
/// ```
/// use tidewire_capture::CaptureOptions;
///
/// let options = CaptureOptions {
///     topics: vec!["plant/*".into()],
///     exclude: vec!["*/camera".into()],
///     filters: vec!["plant/vib*:=x > 3 OR x < -3".parse()?],
///     ..CaptureOptions::default()
/// };
/// assert!(options.takes("plant/vibration"));
/// assert!(!options.takes("plant/camera") && !options.takes("exchange/quote"));
/// assert_eq!(options.filter("plant/vibration"), Some("x > 3 OR x < -3"));
/// assert!(CaptureOptions::default().takes("anything"));
/// assert!(!CaptureOptions::default().takes("rq/brakeRequest"));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CaptureOptions {
    /// Topic names or shell patterns (`*` any run of characters, `?` one, `[ab]` one of); empty
    /// takes every topic, also those that appear later. ROS 2's services are taken only by a
    /// name or pattern that begins with `rq/` or `rr/`.
    pub topics: Vec<String>,
    /// Names or patterns to leave out; overrides `topics`.
    pub exclude: Vec<String>,
    /// Content filters. The first that matches a topic applies.
    pub filters: Vec<TopicFilter>,
    /// Rate limits. The first that matches a topic applies.
    pub max_hz: Vec<RateLimit>,
    /// Record the simulated time of ROS 2 as reception time. Nothing is recorded before the first
    /// message on `/clock`.
    pub use_sim_time: bool,
    /// Also act as the durability service of TRANSIENT and PERSISTENT topics.
    pub durable: Option<DurableOptions>,
    /// Buffer the latest samples in memory, and write them on request: see
    /// [`Recorder::snapshot`](crate::Recorder::snapshot).
    #[serde(skip)]
    pub snapshot: Option<SnapshotOptions>,
}

impl CaptureOptions {
    /// The filter expression on a topic's samples, if there is one.
    pub fn filter(&self, topic: &str) -> Option<&str> {
        let filter = self.filters.iter().find(|filter| matches(&filter.topic, topic))?;
        Some(&filter.expression)
    }

    pub(crate) fn rate_limit(&self, topic: &str) -> Option<&RateLimit> {
        self.max_hz.iter().find(|limit| matches(&limit.topic, topic))
    }

    /// Whether a topic is to be recorded.
    pub fn takes(&self, topic: &str) -> bool {
        // Unlike `matches`, `selects` keeps a wildcard from taking the services of ROS 2.
        let is_selected = match &self.topics[..] {
            [] => selects("*", topic),
            patterns => patterns.iter().any(|pattern| selects(pattern, topic)),
        };
        (is_selected || self.is_trigger(topic)) && !self.excludes(topic)
    }

    pub(crate) fn is_trigger(&self, topic: &str) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| snapshot.is_trigger(topic))
    }

    pub(crate) fn excludes(&self, topic: &str) -> bool {
        topic.starts_with(RESERVED_PREFIX) || matches_any(&self.exclude, topic)
    }
}

/// Whether one of the names or shell patterns matches a topic.
pub(crate) fn matches_any(patterns: &[String], topic: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, topic))
}

/// The size of the snapshot buffer, and what triggers a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotOptions {
    /// The maximum age of a sample; with `None` only `max_bytes` applies.
    pub duration: Option<Duration>,
    /// The buffer's memory limit. Beyond it the oldest samples are evicted, except the state of
    /// durable topics.
    pub max_bytes: u64,
    /// Names or patterns of trigger topics: each of their samples starts a snapshot, but a
    /// `diagnostic_msgs/DiagnosticArray` only if the level of a status rises. They are recorded,
    /// too.
    pub on: Vec<String>,
}

impl Default for SnapshotOptions {
    fn default() -> Self {
        Self { duration: None, max_bytes: DEFAULT_SNAPSHOT_MEMORY.bytes() as u64, on: Vec::new() }
    }
}

impl SnapshotOptions {
    /// Whether samples of a topic trigger a snapshot.
    pub(crate) fn is_trigger(&self, topic: &str) -> bool {
        self.on.iter().any(|pattern| selects(pattern, topic))
    }
}

/// Further settings of a recorder, for
/// [`Recorder::start_with_options`](crate::Recorder::start_with_options).
///
/// ```
/// let mut options = tidewire_capture::StartOptions::default();
/// options.snapshot_after = std::time::Duration::from_secs(10);
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StartOptions {
    /// Every topic is requested with this profile's reader QoS instead of all that its writers
    /// offer.
    pub profile: Option<Profile>,
    /// How long a snapshot goes on after its trigger. A trigger in that time extends it. It has no
    /// effect without [`CaptureOptions::snapshot`].
    pub snapshot_after: Duration,
    /// Names or patterns of topics whose writers are never slowed down. While the recorder is
    /// behind, what exceeds its memory counts as lost. For other topics that holds only of writers
    /// that are BEST_EFFORT or have a KEEP_LAST history.
    pub never_block: Vec<String>,
    /// Names or patterns of types, also in the form of ROS 2: `sensor_msgs/msg/Imu`. Their topics
    /// are recorded beside [`CaptureOptions::topics`], or alone if those are empty.
    pub topic_types: Vec<String>,
    /// Types whose topics are left out; overrides any selection.
    pub exclude_topic_types: Vec<String>,
    /// Makes the recording a ring: heavy topics are recorded at a lower rate, so that about this
    /// many bytes are written in a day. Snapshots are then ranges of the recording.
    pub max_bytes_per_day: Option<u64>,
    /// Keep a clone of it to pause the recorder.
    pub pause: PauseSwitch,
}

/// How the recorder serves late joiners of TRANSIENT and PERSISTENT topics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DurableOptions {
    /// The depth per instance, if neither the writers nor a QoS profile change DURABILITY_SERVICE
    /// from its default of 1.
    pub depth: Option<u32>,
}

/// A topic, by name or pattern, and which of its samples to take: `topic:=expression`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct TopicFilter {
    /// The topic's name, or a shell pattern.
    pub topic: String,
    /// A filter expression (DDS 1.4, annex B).
    pub expression: String,
}

impl std::str::FromStr for TopicFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(":=") {
            Some((topic, expression)) if !topic.trim().is_empty() => {
                Filter::check_grammar(expression).map_err(|error| error.to_string())?;
                Ok(Self { topic: topic.trim().to_owned(), expression: expression.to_owned() })
            }
            _ => Err(format!("\"{text}\" is not a filter: write topic:=expression")),
        }
    }
}

impl TryFrom<String> for TopicFilter {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}
