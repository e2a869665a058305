//! Opens the recordings of a replay, and merges their samples into one stream.
//!
//! All recordings are read in the same *order*: by the source time of their samples, or by the time
//! of reception. A *track* is a topic or table to play, which any number of them may contain.

use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bus::origin::is_at;
use tidewire_idl::Sample;
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::TierAccess;
use tidewire_store::{Order, StoreError, StoreReader, TopicMeta};

use crate::error::ReplayError;
use crate::options::{ReplayOptions, matches_any};
use crate::timeline::{Selection, Timeline};
use crate::track::{Track, TrackSample};

struct OpenRecording {
    dir: PathBuf,
    reader: StoreReader,
}

/// The recordings to play. Each is identified by its index: first `dir`, then those of `with`.
pub(crate) struct Recordings {
    recordings: Vec<OpenRecording>,
    /// The only robot to read, and its collection points.
    robot: Option<(String, Vec<String>)>,
}

impl Recordings {
    pub(crate) fn open(options: &ReplayOptions, tier: TierAccess) -> Result<Self, ReplayError> {
        let dirs = std::iter::once(&options.dir).chain(&options.with);
        for dir in dirs.clone() {
            // A folder of a sharded cluster has only a part of the data.
            if let Some(warning) = Share::lacks(dir) {
                tracing::warn!("{warning}");
            }
        }

        let mut recordings = Vec::new();
        for dir in dirs {
            let reader = StoreReader::open_tiered(dir, tier)
                .map_err(|source| ReplayError::Store { dir: dir.clone(), source })?;
            recordings.push(OpenRecording { dir: dir.clone(), reader });
        }

        let mut opened = Self { recordings, robot: None };
        opened.choose_order(options);
        Ok(opened)
    }

    /// Reads only one robot's samples from now on.
    pub(crate) fn select_robot(&mut self, robot: &str) {
        let topics = self.readers().flat_map(StoreReader::topics);
        let mut points: Vec<String> = topics.flat_map(|topic| topic.points).collect();
        points.retain(|point| is_at(robot, point));
        // The points of tables are not listed, so these two stand for them.
        points.extend([robot.to_owned(), format!("{robot}/")]);
        points.sort();
        points.dedup();
        self.robot = Some((robot.to_owned(), points));
    }

    pub(crate) fn robot(&self) -> Option<&str> {
        self.robot.as_ref().map(|(robot, _)| robot.as_str())
    }

    /// The collection points to read, or `None` for all.
    pub(crate) fn points(&self) -> Option<&[String]> {
        self.robot.as_ref().map(|(_, points)| &points[..])
    }

    pub(crate) fn have_other_sites(&self) -> bool {
        self.readers().flat_map(StoreReader::topics).any(|topic| topic.meta.is_bridged())
    }

    /// Sets the order that the options name. By default it is that of reception if a topic of ROS 2
    /// may be played.
    fn choose_order(&mut self, options: &ReplayOptions) {
        let usual_orders =
            self.readers().map(|reader| reader.usual_order(|topic| may_be_played(topic, options)));
        let usual_order = common_order(usual_orders);
        self.set_order(options.order.unwrap_or(usual_order));

        // A recording without reception times stays in source order. Unless it has no samples, the
        // others must follow it.
        let needs_source_order = self.readers().any(|reader| {
            reader.order() == Order::Source && reader.topics().iter().any(|topic| topic.samples > 0)
        });
        if needs_source_order {
            self.set_order(Order::Source);
        }
    }

    fn set_order(&mut self, order: Order) {
        for recording in &mut self.recordings {
            recording.reader.set_order(order);
        }
    }

    /// The time by which samples are played.
    pub(crate) fn order(&self) -> Order {
        common_order(self.readers().map(StoreReader::order))
    }

    pub(crate) fn readers(&self) -> impl Iterator<Item = &StoreReader> {
        self.recordings.iter().map(|recording| &recording.reader)
    }

    pub(crate) fn dir(&self, recording: usize) -> &Path {
        &self.recordings[recording].dir
    }

    /// The samples of some tracks in a half-open time range, in order. Each sample comes with the
    /// index that `tracks` gives its track.
    pub(crate) fn timeline<'t>(
        &self,
        tracks: impl Iterator<Item = (usize, &'t Track)> + Clone,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<MergedTimeline, ReplayError> {
        let mut inputs = Vec::new();
        for (recording, OpenRecording { dir, reader }) in self.recordings.iter().enumerate() {
            let mut sources = Vec::new();
            let mut track_of_source = Vec::new();
            let mut versions_of_source = Vec::new();
            for (track_index, track) in tracks.clone() {
                for source in track.sources_in(recording) {
                    sources.push(source.clone());
                    track_of_source.push(track_index);
                    versions_of_source.push(track.versions.clone());
                }
            }
            if sources.is_empty() {
                continue;
            }

            let selection =
                Selection { sources, points: self.points().map(<[_]>::to_vec), start, end };
            let note_version = move |source: usize, meta: &Arc<TopicMeta>, sample: &mut Sample| {
                if let Some(versions) = &versions_of_source[source] {
                    versions.note(sample.info.writer, meta);
                }
            };
            let timeline = Timeline::rewritten(reader, &selection, note_version)
                .map_err(|source| ReplayError::Store { dir: dir.clone(), source })?;
            inputs.push(RecordingTimeline { track_of_source, timeline: timeline.peekable() });
        }
        Ok(MergedTimeline { inputs, order: self.order() })
    }

    /// The first readable sample of a track in a half-open time range. Read errors are left for the
    /// playback to report.
    pub(crate) fn first_sample(
        &self,
        track: &Track,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Option<Sample> {
        let mut timeline = self.timeline(std::iter::once((0, track)), start, end).ok()?;
        let (_, sample) = timeline.find_map(Result::ok)?;
        Some(sample)
    }
}

/// The order of reception if that is among `orders`, and else the default.
fn common_order(mut orders: impl Iterator<Item = Order>) -> Order {
    if orders.any(|order| order == Order::Reception) { Order::Reception } else { Order::default() }
}

/// Approximates the selection of topics by their names, since the order is chosen before the plan
/// is made.
fn may_be_played(topic: &str, options: &ReplayOptions) -> bool {
    let may_be_selected =
        options.topics.is_empty() || options.regex.is_some() || matches_any(&options.topics, topic);
    may_be_selected && !matches_any(&options.exclude, topic)
}

struct RecordingTimeline {
    /// Maps the index of each source of the timeline to that of its track.
    track_of_source: Vec<usize>,
    timeline: Peekable<Timeline>,
}

/// The samples of all recordings in one order. In a tie, the earlier recording goes first.
pub(crate) struct MergedTimeline {
    inputs: Vec<RecordingTimeline>,
    order: Order,
}

impl MergedTimeline {
    /// The index of the input whose item is next, or `None` if all have ended.
    #[inline]
    fn earliest_input(&mut self) -> Option<usize> {
        let mut earliest_input = None;
        let mut earliest_position = None;
        for (index, input) in self.inputs.iter_mut().enumerate() {
            let position = match input.timeline.peek() {
                Some(Ok((_, sample))) => Some(self.order.position(&sample.info)),
                // `None` is less than any position, so errors are returned first.
                Some(Err(_)) => None,
                None => continue,
            };
            if earliest_input.is_none() || position < earliest_position {
                earliest_input = Some(index);
                earliest_position = position;
            }
        }
        earliest_input
    }
}

impl Iterator for MergedTimeline {
    type Item = Result<TrackSample, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.earliest_input()?;
        let input = &mut self.inputs[index];
        let item = input.timeline.next()?;
        Some(item.map(|(source, sample)| (input.track_of_source[source], sample)))
    }
}
