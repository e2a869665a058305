//! Plans a replay: the tracks and the time range, from the options and the recordings.

use std::sync::Arc;

use tidewire_idl::{Guid, Sample, TypeHandle, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::names::{is_called, is_ros};
use tidewire_qos::policy::DataRepresentation;
use tidewire_store::Offers as RecordedOffers;
use tidewire_types::line::Row;
use tidewire_types::ros::clock_time;

use crate::catalog::{Origin, RecordedSource, recorded};
use crate::damage::Damage;
use crate::error::ReplayError;
use crate::latched::{latched_at, leading};
use crate::offers::Offers;
use crate::options::{ReplayOptions, RunOptions};
use crate::publisher::representation;
use crate::recordings::Recordings;
use crate::remote::status_topic;
use crate::selection::TopicSelection;
use crate::timeline::Source;

/// A recorded `/clock` that is further from the recording's own time comes from a simulation.
const MAX_CLOCK_SKEW_NS: u64 = 1_000_000_000;

/// One topic to play, or a table.
#[derive(Clone, Debug)]
pub(crate) struct Track {
    /// The recorded name.
    pub(crate) recorded: String,
    /// The index of each recording that has it, and its source there.
    pub(crate) sources: Vec<(usize, Source)>,
    /// The name on the bus.
    pub(crate) topic: String,
    pub(crate) type_name: String,
    pub(crate) keyed: bool,
    /// The type to announce.
    pub(crate) ty: Option<TypeHandle>,
    /// Whether the recorded writers may have announced another type. Imports and earlier releases do not record that.
    pub(crate) is_type_unconfirmed: bool,
    /// What its recorded writers offered; never empty.
    pub(crate) offers: Vec<Qos>,
    /// For each of `sources`: its offers, and the index of each in `offers`.
    recorded_offers: Vec<(RecordedOffers, Vec<usize>)>,
    /// Of the first sample that is played: writers of both may have been recorded.
    pub(crate) representation: DataRepresentation,
    /// Whether it was recorded from another site, entirely or in part.
    pub(crate) is_bridged: bool,
    /// The collection points of a bridged topic, ascending. Others have none: they are played under the replay's name.
    pub(crate) points: Vec<String>,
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
    /// Whether the recorded `/clock` is played, instead of a generated one.
    pub(crate) plays_clock: bool,
}

impl Plan {
    pub(crate) fn new(
        recordings: &Recordings,
        options: &ReplayOptions,
        run_options: &RunOptions,
    ) -> Result<Self, ReplayError> {
        options.check()?;
        let mut damage = Damage::default();
        let recorded = recorded(recordings, &mut damage);
        let selection = TopicSelection::new(options, run_options)?;
        for name in options.topics.iter().filter(|name| !has_wildcard(name)) {
            find(&recorded, "topics", name)?;
        }
        for remap in &options.remap {
            find(&recorded, "remap", &remap.from)?;
        }
        selection.check(&recorded)?;
        let clock = recorded
            .iter()
            .find(|it| selection.includes(it) && on_bus(it, options) == options.clock_topic);
        let plays_clock = options.clock.is_some()
            && clock.is_some_and(|it| is_simulated(recordings, &track(it, options)));
        if plays_clock {
            tracing::warn!(
                "the recording has a simulated time on {}: that is played",
                options.clock_topic
            );
        }
        let own = own_topics(options, plays_clock);
        let is_own = |topic: &RecordedSource| own.contains(&on_bus(topic, options));
        let (left_out, played): (Vec<&RecordedSource>, Vec<&RecordedSource>) = recorded
            .iter()
            .filter(|topic| selection.includes(topic))
            .partition(|topic| is_own(topic));
        for topic in left_out {
            tracing::warn!(topic = topic.name, "not played: the replay itself uses its name");
        }
        let mut tracks = Vec::new();
        for topic in &played {
            topic.check_types(recordings)?;
            tracks.push(track(topic, options));
        }
        if tracks.is_empty() {
            return Err(ReplayError::NothingSelected { known: names(&recorded) });
        }
        // A damaged file before `first` or after `last` is never read, so no error would report it.
        for (i, (_, reader)) in recordings.iter().enumerate() {
            let mut topics = tracks.iter().filter(|track| track.is_topic_of(i));
            if let Some(error) = topics.find_map(|t| reader.require_whole(&t.recorded).err()) {
                damage.report(&error);
            }
        }
        let (lead, leading) = leading(recordings, &tracks).unwrap_or((i64::MIN, Vec::new()));
        let plays_only_reviews = played.iter().all(|source| source.holds_reviews());
        let is_timed =
            |source: &&RecordedSource| plays_only_reviews || selection.sets_time_range(source);
        let timed: Vec<&RecordedSource> = recorded.iter().filter(is_timed).collect();
        let played: Vec<&RecordedSource> = played.into_iter().filter(is_timed).collect();
        let first = timed.iter().filter_map(|t| t.first).min().unwrap_or(0).max(lead);
        let last = timed.iter().filter_map(|t| t.last).max().unwrap_or(0);
        // Offsets count from the recording's start, whichever topics are played. Without offsets, the replay does not
        // wait for topics that are not played.
        let start = match options.start_offset {
            0.0 => played.iter().filter_map(|t| t.first).min().unwrap_or(first).max(lead),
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
        let is_skipped =
            options.start_offset > 0.0 || options.from.is_some_and(|from| from > start);
        let (from, to) = (options.from.unwrap_or(i64::MIN), options.to);
        if from > last || to.is_some_and(|to| to <= first || to <= from) {
            let what = format!(
                "nothing was recorded then: the recording is from {} to {}",
                date(first),
                date(last)
            );
            return Err(ReplayError::Option {
                option: if from > last { "from" } else { "to" },
                what,
            });
        }
        let (start, end) = (start.max(from), to.map_or(end, |to| end.min(to - 1)));
        let offers = Offers::new(options, &tracks)?;
        let held = if is_skipped {
            latched_at(recordings, &tracks, &offers, start, &mut |error| damage.report(&error))?
        } else {
            leading
        };
        for (i, track) in tracks.iter_mut().enumerate().filter(|(_, track)| !track.is_table()) {
            let before = held.iter().find(|(of, _)| *of == i).map(|(_, sample)| sample);
            let encoded = match before {
                Some(sample) => encoding(sample),
                None => first_encoding(recordings, track, start, end),
            };
            track.representation = encoded.unwrap_or(track.representation);
        }
        Ok(Self { tracks, offers, held, damage, first, start, end, plays_clock })
    }
}

impl Track {
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.sources[..], [(_, Source::Table(_)), ..])
    }

    pub(crate) fn is_ros(&self) -> bool {
        is_ros(&self.topic, &self.type_name)
    }

    /// Which of its offers a recorded writer made.
    pub(crate) fn offer_of(&self, writer: &Guid) -> usize {
        if self.offers.len() == 1 {
            return 0;
        }
        // A recording lists only the writers that did not make its first offer.
        let own =
            self.recorded_offers.iter().map(|(offers, indices)| (offers.index_of(writer), indices));
        own.max_by_key(|(at, _)| *at).map_or(0, |(at, indices)| indices[at])
    }

    fn is_topic_of(&self, recording: usize) -> bool {
        !self.is_table() && self.sources.iter().any(|(of, _)| *of == recording)
    }
}

/// What the replay writes or reads for itself.
fn own_topics(options: &ReplayOptions, plays_clock: bool) -> Vec<String> {
    let clock = options.clock.filter(|_| !plays_clock).map(|_| options.clock_topic.clone());
    let control = options.control.iter().flat_map(|topic| [topic.clone(), status_topic(topic)]);
    clock.into_iter().chain(control).collect()
}

/// Whether a recorded `/clock` differs from the recording's own time.
fn is_simulated(recordings: &Recordings, clock: &Track) -> bool {
    let first = recordings
        .timeline(std::iter::once((0, clock)), None, None)
        .ok()
        .and_then(|it| it.flatten().next());
    first.is_some_and(|(_, Sample { info, payload })| {
        let time = clock_time(&payload).filter(|_| clock.is_ros());
        time.is_some_and(|time| time.abs_diff(recordings.order().time(&info)) > MAX_CLOCK_SKEW_NS)
    })
}

fn date(time: i64) -> String {
    jiff::Timestamp::from_nanosecond(time.into()).map(|time| time.to_string()).unwrap_or_default()
}

/// The name to write it under.
fn on_bus(recorded: &RecordedSource, options: &ReplayOptions) -> String {
    let remap = options.remap.iter().find(|remap| is_called(&recorded.name, &remap.from));
    match remap {
        // `/scan:=/front` names both as ROS 2 does.
        Some(remap) if remap.from != recorded.name => {
            tidewire_qos::names::dds_topic(&remap.to).unwrap_or_else(|| remap.to.clone())
        }
        Some(remap) => remap.to.clone(),
        None => recorded.name.clone(),
    }
}

fn track(recorded: &RecordedSource, options: &ReplayOptions) -> Track {
    let topic = on_bus(recorded, options);
    let source = |(recording, found): &(usize, Origin)| match found {
        Origin::Topic(summary) => (*recording, Source::Topic(summary.meta.name.clone())),
        Origin::Table(name) => (*recording, Source::Table(name.clone())),
    };
    let sources = recorded.from.iter().map(source).collect();
    let Origin::Topic(summary) = &recorded.from[0].1 else {
        return Track {
            recorded: recorded.name.clone(),
            sources,
            topic,
            type_name: Row::TYPE_NAME.to_owned(),
            keyed: true,
            ty: Some(Row::descriptor()),
            is_type_unconfirmed: false,
            offers: vec![Qos::reliable()],
            recorded_offers: Vec::new(),
            representation: DataRepresentation::Xcdr1,
            is_bridged: false,
            points: Vec::new(),
        };
    };
    let meta = &summary.meta;
    let (offers, recorded_offers) = offered(&recorded.from);
    let is_bridged = recorded.is_bridged();
    let is_type_announced = recorded.is_type_announced();
    // A type of which only the minimal TypeObject was discovered has no name, nor have its members.
    let ty = meta.descriptor.as_ref().filter(|ty| ty.name == meta.type_name);
    let ty =
        ty.map(|ty| if is_type_announced == Some(false) { ty.unannounced() } else { ty.clone() });
    Track {
        recorded: meta.name.clone(),
        sources,
        topic,
        type_name: meta.type_name.clone(),
        keyed: meta.keyed,
        ty: ty.map(Arc::new),
        is_type_unconfirmed: is_type_announced.is_none(),
        representation: offers[0].representations()[0],
        offers,
        recorded_offers,
        is_bridged,
        points: if is_bridged { recorded.points() } else { Vec::new() },
    }
}

/// The recorded offers. The first offers of all recordings are merged into one that matches the readers of each.
fn offered(from: &[(usize, Origin)]) -> (Vec<Qos>, Vec<(RecordedOffers, Vec<usize>)>) {
    let recorded = from.iter().filter_map(|(_, found)| match found {
        Origin::Topic(topic) => Some(topic.meta.offers()),
        Origin::Table(_) => None,
    });
    let recorded: Vec<RecordedOffers> = recorded.collect();
    // A recording without QoS, such as an imported one: nothing may get lost.
    let first =
        recorded.iter().map(|offers| offers.all().first().cloned().unwrap_or_else(Qos::reliable));
    let mut all = vec![first.reduce(Qos::or_stronger).unwrap_or_else(Qos::reliable)];
    let with_places = |offers: RecordedOffers| {
        let others = offers.all().get(1..).unwrap_or_default();
        let indices = std::iter::once(0).chain(all.len()..all.len() + others.len()).collect();
        all.extend_from_slice(others);
        (offers, indices)
    };
    let recorded = recorded.into_iter().map(with_places).collect();
    (all, recorded)
}

/// The encoding of the first sample to be played; `None` if there is none, or it is unknown. Read errors are reported
/// later, during playback.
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

fn find(recorded: &[RecordedSource], option: &'static str, name: &str) -> Result<(), ReplayError> {
    if recorded.iter().any(|t| is_called(&t.name, name)) {
        return Ok(());
    }
    Err(ReplayError::UnknownTopic { option, name: name.to_owned(), known: names(recorded) })
}

fn names(recorded: &[RecordedSource]) -> String {
    if recorded.is_empty() {
        return "none".into();
    }
    recorded.iter().map(|t| format!("\"{}\"", t.name)).collect::<Vec<_>>().join(", ")
}

/// Saturates at the limits of `i64`.
fn nanoseconds(seconds: f64) -> i64 {
    (seconds * 1e9) as i64
}
