//! Draws the topics of a recording, by feeding its samples in time order to the renderers that a
//! live view uses too.
//!
//! A recording may hold a *fleet*: several robots with equal topics, told apart by the collection
//! point of each sample. If the size of the result is limited, large samples such as images are
//! *thinned*: after each one that is shown, those of the same robot and topic pause for a while.

use std::collections::{BTreeSet, HashMap};

use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::{StoreReader, TopicSummary};
use tidewire_stream::RecordedPoints;

use super::Conversion;
use crate::ViewError;
use crate::renderer::Renderer;
use crate::robot::{LOCAL_ROBOT, Skeletons, is_fleet, robot_of_point};
use crate::thinning::Thinning;

// The renderers are flushed, and the caller may cancel, after this many samples or bytes.
const FLUSH_SAMPLES: usize = 100_000;
const FLUSH_BYTES: usize = 32 << 20;

/// Samples from this size on are thinned, and so are all frames of a video.
const LARGE_SAMPLE_BYTES: usize = 16 << 10;

/// Thinning leaves about this many bytes of a topic.
const MAX_TOPIC_BYTES: f64 = 64e6;

struct RecordedTopic {
    /// There is no renderer if the topic's type is unknown, or if it has no samples.
    renderer: Option<Renderer>,
    points: RecordedPoints,
    /// How much of the requested time range the topic covers.
    span_ns: i64,
    robot_count: usize,
    thinning_by_robot: HashMap<String, Thinning>,
}

impl Conversion<'_> {
    /// Returns how many samples could not be shown.
    pub(super) fn draw_topics(&mut self, recording: &StoreReader) -> Result<u64, ViewError> {
        let request = self.request;
        let mut summaries = recording.topics();
        summaries.retain(|topic| (request.sees)(&topic.meta.name) && topic.meta.name != ROS_GRAPH);
        let is_fleet = is_fleet(&summaries);
        let mut topics: Vec<RecordedTopic> = summaries
            .iter()
            .map(|summary| self.prepare_topic(recording, summary, is_fleet))
            .collect();

        let names: Vec<&str> = summaries.iter().map(|topic| topic.meta.name.as_str()).collect();
        let start = *request.times.start();
        let end = request.times.end().checked_add(1);
        let in_range = recording.merged_at(&names, None, Some(start), end)?;
        let latched = latched_samples(recording, &summaries, start)?;

        let mut skeletons = Skeletons::default();
        let mut not_shown = 0;
        let mut unflushed_bytes = 0;
        for (position, read) in latched.into_iter().map(Ok).chain(in_range).enumerate() {
            let (topic, mut sample) = match read {
                Ok((index, sample)) => (&mut topics[index], sample),
                Err(error) => {
                    self.gaps.note(error);
                    continue;
                }
            };

            // The robot follows from the point as it was recorded, which `restore` changes.
            let point = sample.info.point.clone();
            let robot = robot_of(&point, is_fleet);
            if request.max_points.is_finite() && !topic.survives_thinning(&sample, robot, recording)
            {
                continue;
            }
            topic.points.restore(&mut sample);

            if sample.info.state == InstanceState::Alive {
                let is_shown = match &mut topic.renderer {
                    Some(renderer) => renderer.show(&sample, robot, &mut skeletons, self.out)?,
                    None => false,
                };
                not_shown += u64::from(!is_shown);
            }

            unflushed_bytes += sample.payload.len();
            if (position + 1).is_multiple_of(FLUSH_SAMPLES) || unflushed_bytes >= FLUSH_BYTES {
                unflushed_bytes = 0;
                self.flush_topics(&mut topics, false)?;
                self.check_cancelled()?;
            }
        }
        self.flush_topics(&mut topics, true)?;
        Ok(not_shown)
    }

    fn prepare_topic(
        &self,
        recording: &StoreReader,
        summary: &TopicSummary,
        is_fleet: bool,
    ) -> RecordedTopic {
        let versions = recording.types(&summary.meta.name);
        let recorded_type = versions.iter().rev().find_map(|meta| meta.descriptor.as_ref());
        let ty = match recorded_type {
            Some(descriptor) => Some(TypeHandle::new(descriptor.clone())),
            None => self.request.types.get(&summary.meta.type_name),
        };

        let first = summary.first.unwrap_or(i64::MIN);
        let span_ns = summary.last.map_or(0, |last| self.request.overlap_ns(first, last));
        let robots: BTreeSet<&str> =
            summary.points.iter().map(|point| robot_of(point, is_fleet)).collect();
        RecordedTopic {
            renderer: ty.and_then(|ty| self.renderer(summary, &ty)),
            points: RecordedPoints::new(recorded_type),
            span_ns,
            robot_count: robots.len().max(1),
            thinning_by_robot: HashMap::new(),
        }
    }

    fn renderer(&self, summary: &TopicSummary, ty: &TypeHandle) -> Option<Renderer> {
        let max_hz = self.request.curve_hz(summary.first?, summary.last?);
        Some(Renderer::new(self.request.name, &summary.meta.name, ty, max_hz))
    }

    fn flush_topics(
        &mut self,
        topics: &mut [RecordedTopic],
        is_final: bool,
    ) -> Result<(), ViewError> {
        // Each renderer counts its own total, and no table has been drawn yet.
        self.points_sent = 0;
        for renderer in topics.iter_mut().filter_map(|topic| topic.renderer.as_mut()) {
            renderer.flush(self.out, &mut self.scene, is_final)?;
            self.points_sent += renderer.sent();
        }
        Ok(())
    }
}

impl RecordedTopic {
    fn survives_thinning(&mut self, sample: &Sample, robot: &str, recording: &StoreReader) -> bool {
        let frame = self.renderer.as_ref().and_then(|renderer| renderer.video_frame(sample));
        let bytes = sample.payload.len();
        if frame.is_none() && bytes < LARGE_SAMPLE_BYTES {
            return true;
        }

        // A sample uses up the same share of the topic's time as of its bytes. The robots share
        // those bytes, so each pauses longer than one alone would.
        let pause_alone_ns = (self.span_ns as f64 * bytes as f64 / MAX_TOPIC_BYTES) as i64;
        let pause_ns = pause_alone_ns.saturating_mul(self.robot_count as i64);
        let time = recording.order().time(&sample.info);
        self.thinning_by_robot.entry(robot.to_owned()).or_default().admit(time, pause_ns, frame)
    }
}

/// Returns the last samples before `start` of ROS 2's latched topics, such as `/tf_static`, which
/// apply to every later time. Each comes with the index of its topic.
fn latched_samples(
    recording: &StoreReader,
    topics: &[TopicSummary],
    start: i64,
) -> Result<Vec<(usize, Sample)>, ViewError> {
    let mut samples = Vec::new();
    for (index, topic) in topics.iter().enumerate() {
        if topic.meta.is_ros() && topic.meta.is_latched() {
            for sample in recording.latest(&topic.meta, None, Some(start))? {
                samples.push((index, sample));
            }
        }
    }
    Ok(samples)
}

fn robot_of(point: &str, is_fleet: bool) -> &str {
    if is_fleet { robot_of_point(point) } else { LOCAL_ROBOT }
}
