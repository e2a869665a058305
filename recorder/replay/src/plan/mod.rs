//! Plans a replay from the options and the recordings, before anything touches the bus.
//!
//! The recordings have *sources*, which are topics and tables. Each source that is played becomes a
//! *track*. The plan also has the range of time to play (`time_range`), and the *latched* samples
//! from before that range: the state that durable topics still had at its start.

mod time_range;

use tidewire_idl::Sample;
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::names::is_called;
use tidewire_qos::policy::DataRepresentation;
use tidewire_types::ros::clock_time;

use crate::catalog::{RecordedSource, recorded_sources};
use crate::damage::Damage;
use crate::error::ReplayError;
use crate::latched::{find_lead_in, latched_at};
use crate::offers::ReplayQos;
use crate::options::{ReplayOptions, RunOptions};
use crate::publisher::{has_cdr_header, representation};
use crate::recordings::Recordings;
use crate::remote::status_topic;
use crate::selection::TopicSelection;
use crate::track::{Track, TrackSample, bus_name};
use time_range::RecordedTimes;
pub(crate) use time_range::TimeRange;

/// A recorded `/clock` that is further from the recording's own time comes from a simulation.
const MAX_CLOCK_SKEW_NS: u64 = 1_000_000_000;

pub(crate) struct Plan {
    /// First the topics, then the tables. There is at least one track.
    pub(crate) tracks: Vec<Track>,
    pub(crate) qos: ReplayQos,
    /// The samples from before the start that are played first.
    pub(crate) latched: Vec<TrackSample>,
    /// What could not be read while planning.
    pub(crate) damage: Damage,
    pub(crate) times: TimeRange,
    /// The frequency at which the replay generates `/clock`, if it does.
    pub(crate) clock_hz: Option<f64>,
}

impl Plan {
    pub(crate) fn new(
        recordings: &Recordings,
        options: &ReplayOptions,
        run_options: &RunOptions,
    ) -> Result<Self, ReplayError> {
        options.check()?;
        let mut damage = Damage::default();
        let recorded = recorded_sources(recordings, &mut damage);
        if let Some(robot) = recordings.robot()
            && recorded.is_empty()
        {
            return Err(ReplayError::UnknownRobot(robot.to_owned()));
        }

        let selection = TopicSelection::new(options, run_options)?;
        check_named_topics(&recorded, options)?;
        selection.check(&recorded)?;
        let selected: Vec<&RecordedSource> =
            recorded.iter().filter(|source| selection.includes(source)).collect();

        let clock_hz = choose_clock(recordings, &selected, options);
        let played = without_own_topics(selected, options, clock_hz.is_some());
        if played.is_empty() {
            return Err(ReplayError::NothingSelected { known: quoted_names(&recorded) });
        }

        let mut tracks = Vec::new();
        for source in &played {
            source.check_types(recordings)?;
            tracks.push(Track::new(source, &options.remap));
        }
        report_unreadable_files(recordings, &tracks, &mut damage);

        // A lead-in is latched samples long before all others. The replay does not wait out that
        // gap.
        let lead_in = find_lead_in(recordings, &tracks);
        let earliest = lead_in.as_ref().map_or(i64::MIN, |lead_in| lead_in.end);
        let times = RecordedTimes::new(&recorded, &played, &selection, earliest).select(options)?;

        let qos = ReplayQos::new(options, &tracks)?;
        let latched = if times.skips_beginning {
            latched_at(recordings, &tracks, &qos, times.start, &mut |error| damage.report(&error))?
        } else {
            lead_in.map(|lead_in| lead_in.samples).unwrap_or_default()
        };

        let mut plan = Self { tracks, qos, latched, damage, times, clock_hz };
        plan.choose_first_writers(recordings);
        Ok(plan)
    }

    /// Gives each topic the encoding and the version of its first sample, so that it starts with the
    /// right writer.
    fn choose_first_writers(&mut self, recordings: &Recordings) {
        let start = Some(self.times.start);
        let end = self.times.exclusive_end();
        for (index, track) in self.tracks.iter_mut().enumerate() {
            if track.is_table() {
                continue;
            }

            let first_latched =
                self.latched.iter().find(|(latched_track, _)| *latched_track == index);
            let first = match first_latched {
                Some((_, sample)) => Some(sample.clone()),
                None => recordings.first_sample(track, start, end),
            };
            let Some(first) = first else { continue };
            track.first_version = track.version_of(&first.info.writer);
            if let Some(encoding) = encoding_of(&first) {
                track.representation = encoding;
            }
        }
    }
}

fn encoding_of(sample: &Sample) -> Option<DataRepresentation> {
    has_cdr_header(&sample.payload).then(|| representation(&sample.payload))
}

/// Fails if an option names a topic that is not recorded. A pattern may match nothing.
fn check_named_topics(
    recorded: &[RecordedSource],
    options: &ReplayOptions,
) -> Result<(), ReplayError> {
    for name in options.topics.iter().filter(|name| !has_wildcard(name)) {
        require_topic(recorded, "topics", name)?;
    }
    for remap in &options.remap {
        require_topic(recorded, "remap", &remap.from)?;
    }
    Ok(())
}

fn require_topic(
    recorded: &[RecordedSource],
    option: &'static str,
    name: &str,
) -> Result<(), ReplayError> {
    if recorded.iter().any(|source| is_called(&source.name, name)) {
        return Ok(());
    }
    Err(ReplayError::UnknownTopic { option, name: name.to_owned(), known: quoted_names(recorded) })
}

fn quoted_names(recorded: &[RecordedSource]) -> String {
    if recorded.is_empty() {
        return "none".into();
    }
    recorded.iter().map(|source| format!("\"{}\"", source.name)).collect::<Vec<_>>().join(", ")
}

/// Returns the frequency of the clock to generate. There is none if the user wants none, or if the
/// recorded clock of a simulation is played instead.
fn choose_clock(
    recordings: &Recordings,
    selected: &[&RecordedSource],
    options: &ReplayOptions,
) -> Option<f64> {
    let hz = options.clock?;
    let recorded_clock =
        selected.iter().find(|source| bus_name(source, &options.remap) == options.clock_topic);
    if let Some(clock) = recorded_clock
        && is_simulated(recordings, &Track::new(clock, &options.remap))
    {
        tracing::warn!(
            "the recording has a simulated time on {}: that is played",
            options.clock_topic
        );
        return None;
    }
    Some(hz)
}

/// Whether the first message of a recorded `/clock` differs from the recording's own time.
fn is_simulated(recordings: &Recordings, clock: &Track) -> bool {
    let Some(first) = recordings.first_sample(clock, None, None) else { return false };
    let Some(published_time) = clock_time(&first.payload) else { return false };
    let recorded_time = recordings.order().time(&first.info);
    clock.is_ros() && published_time.abs_diff(recorded_time) > MAX_CLOCK_SKEW_NS
}

/// Leaves out the sources that would be played on the replay's own clock, control or status topic.
fn without_own_topics<'a>(
    selected: Vec<&'a RecordedSource>,
    options: &ReplayOptions,
    generates_clock: bool,
) -> Vec<&'a RecordedSource> {
    let mut own_topics = Vec::new();
    if generates_clock {
        own_topics.push(options.clock_topic.clone());
    }
    if let Some(control) = &options.control {
        own_topics.extend([control.clone(), status_topic(control)]);
    }

    let mut played = Vec::new();
    for source in selected {
        if own_topics.contains(&bus_name(source, &options.remap)) {
            tracing::warn!(topic = source.name, "not played: the replay itself uses its name");
        } else {
            played.push(source);
        }
    }
    played
}

/// Reports for each recording an unreadable file that may have samples of the tracks. Such a file
/// may lie before or after all readable samples. Then it is never read, and no error would show it.
fn report_unreadable_files(recordings: &Recordings, tracks: &[Track], damage: &mut Damage) {
    for (recording, reader) in recordings.readers().enumerate() {
        let first_error = tracks
            .iter()
            .filter(|track| track.is_topic_in(recording))
            .find_map(|track| reader.require_whole(&track.recorded_name).err());
        if let Some(error) = first_error {
            damage.report(&error);
        }
    }
}
