//! From options and a recording to what is played.

use std::sync::Arc;

use regex::Regex;
use tidewire_bus::select::{is_ros_service, selects};
use tidewire_idl::{Sample, TypeHandle, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::fnmatch::{fnmatch, has_wildcard};
use tidewire_qos::policy::DataRepresentation;
use tidewire_types::line::Row;

use crate::damage::Damage;
use crate::error::ReplayError;
use crate::held::held;
use crate::offers::Offers;
use crate::options::ReplayOptions;
use crate::recorded::{Found, Recorded, recorded};
use crate::recordings::Recordings;
use crate::remote::status_topic;
use crate::timeline::Source;
use crate::voice::representation;

/// ROS 2 puts it before the names of its topics.
const ROS: &str = "rt";

/// One topic to play, or a table.
#[derive(Clone, Debug)]
pub(crate) struct Track {
    /// The recorded name.
    pub(crate) recorded: String,
    /// Recordings by their number, and what it is there.
    pub(crate) sources: Vec<(usize, Source)>,
    /// The name on the bus.
    pub(crate) topic: String,
    pub(crate) type_name: String,
    pub(crate) keyed: bool,
    /// What may be announced.
    pub(crate) ty: Option<TypeHandle>,
    pub(crate) qos: Qos,
    /// Of the first sample that is played: writers of both may have been recorded.
    pub(crate) representation: DataRepresentation,
}

/// The tracks and the times between which they are played, ns since the Unix epoch, inclusive.
pub(crate) struct Plan {
    /// First topics, then tables.
    pub(crate) tracks: Vec<Track>,
    pub(crate) offers: Offers,
    /// Samples from before the start that come first, with their track.
    pub(crate) held: Vec<(usize, Sample)>,
    /// What could not be read so far.
    pub(crate) damage: Damage,
    /// The first sample of the recordings, played or not: offsets count from it.
    pub(crate) first: i64,
    pub(crate) start: i64,
    pub(crate) end: i64,
}

impl Plan {
    pub(crate) fn new(
        recordings: &Recordings,
        options: &ReplayOptions,
    ) -> Result<Self, ReplayError> {
        check(options)?;
        let mut damage = Damage::default();
        let recorded = recorded(recordings, &mut damage);
        let regex =
            options.regex.as_deref().map(Regex::new).transpose().map_err(|error| {
                ReplayError::Option { option: "regex", what: error.to_string() }
            })?;
        for name in options.topics.iter().filter(|name| !has_wildcard(name)) {
            find(&recorded, "topics", name)?;
        }
        for remap in &options.remap {
            find(&recorded, "remap", &remap.from)?;
        }
        let named =
            |patterns: &[String], topic: &str| patterns.iter().any(|pattern| fits(topic, pattern));
        let selected = |topic: &str| {
            let all = options.topics.is_empty() && regex.is_none();
            let found = regex.as_ref().is_some_and(|r| r.is_match(topic));
            (all || found || named(&options.topics, topic)) && !named(&options.exclude, topic)
        };
        // A replay of requests would call the robot's services again.
        let is_named = |topic: &str| {
            regex.as_ref().is_some_and(|regex| names_service(regex, topic))
                || options.remap.iter().any(|remap| remap.from == topic)
                || options.topics.iter().any(|pattern| selects(pattern, topic))
        };
        let is_held_back = |topic: &str| is_ros_service(topic) && !is_named(topic);
        let services = recorded.iter().filter(|it| selected(&it.name) && is_held_back(&it.name));
        if let count @ 1.. = services.count() {
            tracing::warn!(
                "not played: {count} topic(s) of ROS 2's services and actions; to call those again, name them: 'rq/*'"
            );
        }
        let selected = |topic: &str| selected(topic) && !is_held_back(topic);
        let own = own_topics(options);
        let is_own = |topic: &Recorded| own.contains(&on_bus(topic, options));
        let (left_out, played): (Vec<&Recorded>, Vec<&Recorded>) =
            recorded.iter().filter(|topic| selected(&topic.name)).partition(|topic| is_own(topic));
        for topic in left_out {
            tracing::warn!(topic = topic.name, "not played: the replay itself uses its name");
        }
        let mut tracks = Vec::new();
        for topic in &played {
            topic.agree(recordings)?;
            tracks.push(track(topic, options));
        }
        if tracks.is_empty() {
            return Err(ReplayError::NothingSelected { known: names(&recorded) });
        }
        // A broken shard before `first` or after `last` is never read, so no error would tell of it.
        for (i, (_, reader)) in recordings.iter().enumerate() {
            let mut topics = tracks.iter().filter(|track| track.is_topic_of(i));
            if let Some(error) = topics.find_map(|t| reader.require_whole(&t.recorded).err()) {
                damage.tell(&error);
            }
        }
        let first = recorded.iter().filter_map(|t| t.first).min().unwrap_or(0);
        let last = recorded.iter().filter_map(|t| t.last).max().unwrap_or(0);
        // Offsets count from the recording's start, whatever is played of it. Without them nobody waits for
        // topics that are not played.
        let start = match options.start_offset {
            0.0 => played.iter().filter_map(|t| t.first).min().unwrap_or(first),
            offset => first.saturating_add(nanoseconds(offset)),
        };
        let end = played.iter().filter_map(|t| t.last).max().unwrap_or(last);
        let end = match options.end_offset {
            Some(offset) => first.saturating_add(nanoseconds(offset)).min(end),
            None => end,
        };
        if let Some(end) = options.end_offset.filter(|end| *end < options.start_offset) {
            let what = format!("{end} s is before the start, {} s", options.start_offset);
            return Err(ReplayError::Option { option: "end_offset", what });
        }
        if start > last {
            return Err(ReplayError::Option {
                option: "start_offset",
                what: format!(
                    "{} s is past the recording's end; it lasts {:.3} s",
                    options.start_offset,
                    (last - first) as f64 / 1e9
                ),
            });
        }
        let offers = Offers::new(options, &tracks)?;
        let held = if options.start_offset > 0.0 {
            held(recordings, &tracks, &offers, start, &mut |error| damage.tell(&error))?
        } else {
            Vec::new()
        };
        for (i, track) in tracks.iter_mut().enumerate().filter(|(_, track)| !track.is_table()) {
            let before = held.iter().find(|(of, _)| *of == i).map(|(_, sample)| sample);
            let encoded = match before {
                Some(sample) => encoding(sample),
                None => first_encoding(recordings, track, start, end),
            };
            track.representation = encoded.unwrap_or(track.representation);
        }
        Ok(Self { tracks, offers, held, damage, first, start, end })
    }
}

impl Track {
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.sources[..], [(_, Source::Table(_)), ..])
    }

    fn is_topic_of(&self, recording: usize) -> bool {
        !self.is_table() && self.sources.iter().any(|(of, _)| *of == recording)
    }
}

/// What the replay writes or reads for itself.
fn own_topics(options: &ReplayOptions) -> Vec<String> {
    let clock = options.clock.map(|_| options.clock_topic.clone());
    let control = options.control.iter().flat_map(|topic| [topic.clone(), status_topic(topic)]);
    clock.into_iter().chain(control).collect()
}

/// The name to write it under.
fn on_bus(recorded: &Recorded, options: &ReplayOptions) -> String {
    let remap = options.remap.iter().find(|remap| is_called(&recorded.name, &remap.from));
    remap.map_or_else(|| recorded.name.clone(), |remap| remap.to.clone())
}

fn track(recorded: &Recorded, options: &ReplayOptions) -> Track {
    let topic = on_bus(recorded, options);
    let source = |(recording, found): &(usize, Found)| match found {
        Found::Topic(summary) => (*recording, Source::Topic(summary.meta.name.clone())),
        Found::Table(name) => (*recording, Source::Table(name.clone())),
    };
    let sources = recorded.from.iter().map(source).collect();
    let Found::Topic(summary) = &recorded.from[0].1 else {
        return Track {
            recorded: recorded.name.clone(),
            sources,
            topic,
            type_name: Row::TYPE_NAME.to_owned(),
            keyed: true,
            ty: Some(Row::descriptor()),
            qos: Qos::reliable(),
            representation: DataRepresentation::Xcdr1,
        };
    };
    let meta = &summary.meta;
    let qos = offered(&recorded.from);
    Track {
        recorded: meta.name.clone(),
        sources,
        topic,
        type_name: meta.type_name.clone(),
        keyed: meta.keyed,
        // A type of which only the minimal TypeObject was heard has no name, nor have its members.
        ty: meta.descriptor.clone().filter(|ty| ty.name == meta.type_name).map(Arc::new),
        representation: qos.representations()[0],
        qos,
    }
}

/// What the writers of the recordings offered; where they differ, what serves the readers of each.
fn offered(from: &[(usize, Found)]) -> Qos {
    let qos = from.iter().filter_map(|(_, found)| match found {
        // A recording without QoS, such as an imported one: nothing may get lost.
        Found::Topic(topic) => {
            Some(serde_json::from_value(topic.meta.qos.clone()).unwrap_or_else(|_| Qos::reliable()))
        }
        Found::Table(_) => None,
    });
    qos.reduce(Qos::or_stronger).unwrap_or_else(Qos::reliable)
}

/// How the first sample to be played is encoded; `None` if there is none, or it does not say. What
/// cannot be read is told when it is played.
fn first_encoding(
    recordings: &Recordings,
    track: &Track,
    start: i64,
    end: i64,
) -> Option<DataRepresentation> {
    let track = std::iter::once((0, track));
    let mut samples = recordings.timeline(track, Some(start), end.checked_add(1)).ok()?;
    let (_, first) = samples.find_map(Result::ok)?;
    encoding(&first)
}

fn encoding(sample: &Sample) -> Option<DataRepresentation> {
    (sample.payload.len() >= 4).then(|| representation(&sample.payload))
}

fn check(options: &ReplayOptions) -> Result<(), ReplayError> {
    let bad = |option, what: String| Err(ReplayError::Option { option, what });
    if options.rate.is_nan() || options.rate <= 0.0 {
        return bad(
            "rate",
            format!("{} is not above 0; 1 is as recorded, inf as fast as can be", options.rate),
        );
    }
    for (option, value) in [
        ("start_offset", Some(options.start_offset)),
        ("end_offset", options.end_offset),
        ("wait", Some(options.wait)),
    ] {
        if let Some(value) = value.filter(|v| !v.is_finite() || *v < 0.0) {
            return bad(option, format!("{value} is no number of seconds from 0 on"));
        }
    }
    if let Some(hz) = options.clock.filter(|hz| !hz.is_finite() || *hz <= 0.0) {
        return bad("clock", format!("{hz} is not how often a second: write 100, for example"));
    }
    Ok(())
}

/// Whether a name is a topic's: as recorded, or as ROS 2 calls it.
pub(crate) fn is_called(topic: &str, name: &str) -> bool {
    topic == name || name.starts_with('/') && topic.strip_prefix(ROS) == Some(name)
}

/// Whether `regex` is found in a topic of ROS 2's services because of its `rq/` or `rr/`.
fn names_service(regex: &Regex, topic: &str) -> bool {
    let (prefix, rest) = topic.split_at("rq/".len());
    regex.as_str().contains(prefix)
        && regex.is_match(topic)
        && !regex.is_match(&format!("rt/{rest}"))
}

/// As [`is_called`], for a pattern.
fn fits(topic: &str, pattern: &str) -> bool {
    let own = topic.strip_prefix(ROS).filter(|_| pattern.starts_with('/'));
    is_called(topic, pattern)
        || [Some(topic), own].into_iter().flatten().any(|it| fnmatch(pattern, it))
}

fn find(recorded: &[Recorded], option: &'static str, name: &str) -> Result<(), ReplayError> {
    if recorded.iter().any(|t| is_called(&t.name, name)) {
        return Ok(());
    }
    Err(ReplayError::UnknownTopic { option, name: name.to_owned(), known: names(recorded) })
}

fn names(recorded: &[Recorded]) -> String {
    if recorded.is_empty() {
        return "none".into();
    }
    recorded.iter().map(|t| format!("\"{}\"", t.name)).collect::<Vec<_>>().join(", ")
}

/// Saturates at the ends of time.
fn nanoseconds(seconds: f64) -> i64 {
    (seconds * 1e9) as i64
}
