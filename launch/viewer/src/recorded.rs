//! Converts a time range of a recording for Rerun: samples of topics, and rows of tables.

use std::collections::{BTreeSet, HashMap};
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;

use rerun::RecordingStream;
use tidewire_idl::{Column, ColumnType, InstanceState, TypeHandle, TypeRegistry};
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::{
    Kind, Layer, StoreReader, TableName, TableView, Tables, TopicSummary, Value, Want,
};
use tidewire_stream::RecordedPoints;

use crate::curve::Curve;
use crate::gaps::Gaps;
use crate::plots::plots;
use crate::renderer::Renderer;
use crate::robot::{LOCAL_ROBOT, Skeletons, VideoFrame, is_fleet, robot_of_point};
use crate::scene::{Scene, field_path};
use crate::thinning::Thinning;
use crate::{ViewError, sink};

/// Samples and bytes between two flushes.
const FLUSH_SAMPLES: usize = 100_000;
const FLUSH_BYTES: usize = 32 << 20;

/// If points are limited, samples from this size on are downsampled to this many bytes per topic.
const LARGE_BYTES: usize = 16 << 10;
const MAX_TOPIC_BYTES: f64 = 64e6;

/// What to show of a recording.
///
/// ```no_run
/// use tidewire_viewer::Recorded;
/// use tidewire_store::StoreReader;
///
/// let recording = StoreReader::open("run1")?;
/// let all = Recorded::all("plant");
/// std::fs::write("run1.rrd", all.to_bytes(&recording)?)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Recorded<'a> {
    /// Top level of the entity tree.
    pub name: &'a str,
    /// Source times, ns since the Unix epoch.
    pub times: RangeInclusive<i64>,
    /// Which topics and tables.
    pub sees: &'a (dyn Fn(&str) -> bool + Sync),
    /// Types of topics that were recorded without theirs.
    pub types: TypeRegistry,
    /// The maximum points per second of a curve, as in [`ViewOptions`](crate::ViewOptions).
    pub max_hz: f64,
    /// The approximate maximum of points per curve.
    pub max_points: f64,
    /// Called periodically with the number of points so far; `false` cancels.
    pub goes_on: &'a (dyn Fn(usize) -> bool + Sync),
}

impl<'a> Recorded<'a> {
    /// All of a recording.
    pub fn all(name: &'a str) -> Self {
        Self {
            name,
            times: i64::MIN..=i64::MAX,
            sees: &|_| true,
            types: TypeRegistry::default(),
            max_hz: crate::ViewOptions::default().max_hz,
            max_points: f64::INFINITY,
            goes_on: &|_| true,
        }
    }

    /// Writes an `.rrd` file. Returns how many samples are not in it since their type is not known.
    ///
    /// # Errors
    /// The file cannot be written, or the recording not be read.
    pub fn save(&self, recording: &StoreReader, path: &Path) -> Result<u64, ViewError> {
        let stream = sink::file(path)?;
        let unknown = self.draw(recording, &stream, &mut Gaps::default())?;
        stream.flush_blocking().map_err(|error| ViewError::Rerun(error.to_string()))?;
        Ok(unknown)
    }

    /// The same in memory.
    ///
    /// # Errors
    /// A part of the time range cannot be read, or [`Self::goes_on`] cancelled.
    pub fn to_bytes(&self, recording: &StoreReader) -> Result<Vec<u8>, ViewError> {
        let (stream, storage) = sink::builder().memory()?;
        let mut gaps = Gaps::default();
        self.draw(recording, &stream, &mut gaps)?;
        // The bytes go to a client, which never sees the warnings in our log.
        gaps.refuse(recording.dir())?;
        storage.drain_as_bytes().map_err(|error| ViewError::Rerun(error.to_string()))
    }

    pub(crate) fn draw(
        &self,
        recording: &StoreReader,
        out: &RecordingStream,
        gaps: &mut Gaps,
    ) -> Result<u64, ViewError> {
        let mut scene = Scene::default();
        let (mut sent, unknown) = self.topics(recording, out, &mut scene, gaps)?;
        let tables = recording.tables();
        for table in &tables.catalog().tables {
            let title = tables.catalog().title(table);
            if (self.sees)(&title) {
                sent = self.table(&tables, table, out, &mut scene, gaps, sent)?;
            }
        }
        scene.send(out)?;
        Ok(unknown)
    }

    /// The points per second for curves with this time range.
    fn hz(&self, first: i64, last: i64) -> f64 {
        let (first, last) = (first.max(*self.times.start()), last.min(*self.times.end()));
        let seconds = last.saturating_sub(first).max(1) as f64 / 1e9;
        self.max_hz.min(self.max_points / seconds)
    }

    /// How long large samples of a topic are skipped after one is shown, in ns.
    fn pause_after(&self, topic: &TopicSummary, bytes: usize) -> i64 {
        let (first, last) =
            (topic.first.max(Some(*self.times.start())), topic.last.min(Some(*self.times.end())));
        let span = last.zip(first).map_or(0, |(last, first)| last.saturating_sub(first));
        (span as f64 * bytes as f64 / MAX_TOPIC_BYTES) as i64
    }

    fn check_cancelled(&self, sent: usize) -> Result<(), ViewError> {
        if (self.goes_on)(sent) { Ok(()) } else { Err(ViewError::Unwanted) }
    }

    /// Returns how many points it sent, and how many samples it could not show.
    fn topics(
        &self,
        recording: &StoreReader,
        out: &RecordingStream,
        scene: &mut Scene,
        gaps: &mut Gaps,
    ) -> Result<(usize, u64), ViewError> {
        let mut topics = recording.topics();
        topics.retain(|topic| (self.sees)(&topic.meta.name) && topic.meta.name != ROS_GRAPH);
        let renderer = |topic: &TopicSummary| {
            let name = &topic.meta.name;
            let types = recording.types(name);
            let known = types.iter().rev().find_map(|meta| meta.descriptor.clone());
            let ty =
                known.map(TypeHandle::new).or_else(|| self.types.get(&topic.meta.type_name))?;
            let hz = self.hz(topic.first?, topic.last?);
            Some(Renderer::new(self.name, name, &ty, hz))
        };
        let mut pictures: Vec<_> = topics.iter().map(renderer).collect();
        let names: Vec<&str> = topics.iter().map(|topic| topic.meta.name.as_str()).collect();
        let sent =
            |pictures: &[Option<Renderer>]| pictures.iter().flatten().map(Renderer::sent).sum();
        let end = self.times.end().checked_add(1);
        let samples = recording.merged_at(&names, None, Some(*self.times.start()), end)?;
        // Latched samples apply to every later time.
        let mut held = Vec::new();
        for (at, topic) in
            topics.iter().enumerate().filter(|(_, it)| it.meta.is_ros() && it.meta.is_latched())
        {
            held.extend(
                recording
                    .latest(&topic.meta, None, Some(*self.times.start()))?
                    .into_iter()
                    .map(|it| Ok((at, it))),
            );
        }
        let mut fleet = RecordedFleet::new(recording, &topics);
        let mut skeletons = Skeletons::default();
        let mut unknown = 0;
        let mut bytes = 0;
        for (count, sample) in held.into_iter().chain(samples).enumerate() {
            let (topic, mut sample) = match sample {
                Ok(sample) => sample,
                Err(error) => {
                    gaps.note(error);
                    continue;
                }
            };
            let point = sample.info.point.clone();
            let robot = fleet.robot_of(&point);
            if self.max_points.is_finite() {
                let frame = pictures[topic].as_ref().and_then(|it| it.video_frame(&sample));
                if frame.is_some() || sample.payload.len() >= LARGE_BYTES {
                    let time = recording.order().time(&sample.info);
                    let pause = self.pause_after(&topics[topic], sample.payload.len());
                    if !fleet.is_due(topic, robot, time, pause, frame) {
                        continue;
                    }
                }
            }
            fleet.points[topic].restore(&mut sample);
            bytes += sample.payload.len();
            if sample.info.state == InstanceState::Alive {
                let shown = pictures[topic]
                    .as_mut()
                    .map(|renderer| renderer.show(&sample, robot, &mut skeletons, out));
                unknown += u64::from(!shown.transpose()?.unwrap_or(false));
            }
            if count % FLUSH_SAMPLES == FLUSH_SAMPLES - 1 || bytes >= FLUSH_BYTES {
                bytes = 0;
                for renderer in pictures.iter_mut().flatten() {
                    renderer.flush(out, scene, false)?;
                }
                self.check_cancelled(sent(&pictures))?;
            }
        }
        pictures.iter_mut().flatten().try_for_each(|renderer| renderer.flush(out, scene, true))?;
        Ok((sent(&pictures), unknown))
    }

    /// Returns `sent` with the points that it sent.
    fn table(
        &self,
        tables: &Tables,
        table: &TableName,
        out: &RecordingStream,
        scene: &mut Scene,
        gaps: &mut Gaps,
        mut sent: usize,
    ) -> Result<usize, ViewError> {
        let title = &tables.catalog().title(table);
        let view = tables.view_past_damage(table, &self.times, &mut |error| gaps.note(error))?;
        let Some(view) = view else { return Ok(sent) };
        let Some((first, last)) = span(&view) else { return Ok(sent) };
        let hz = self.hz(first, last);
        let drawn = view.fields().iter().enumerate().filter(|(_, field)| field.kind != Kind::Text);
        let column = |name: &str| Column {
            name: name.to_owned(),
            ty: ColumnType::F64,
            key: false,
            unit: None,
        };
        let (fields, columns): (Vec<usize>, Vec<Column>) =
            drawn.map(|(at, field)| (at, column(&field.name))).unzip();
        if fields.is_empty() {
            return Ok(sent);
        }
        let all = view.all_series();
        for series in view.series_in(&self.times) {
            // A value alone is ambiguous if there are several tags.
            let tags = all.tags().enumerate().map(|(at, tag)| (tag, all.value(series, at)));
            let tags = tags.filter(|(_, value)| !value.is_empty());
            let place: Vec<String> = tags.map(|(tag, value)| format!("{tag}={value}")).collect();
            let place = place.join("/");
            let path = |column: &Column| field_path(self.name, &place, title, &column.name);
            let mut curves: Vec<_> =
                columns.iter().map(|column| Curve::new(path(column), hz)).collect();
            let only = [series];
            let want = Want { times: self.times.clone(), ..Want::new(&only, &fields) };
            view.read_past_damage(
                &want,
                &mut |_, piece| {
                    for (curve, cells) in curves.iter_mut().zip(piece.cells) {
                        let Some(cells) = cells else { continue };
                        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                            if let Some(value) = cells.get(row).and_then(number) {
                                curve.push(*time, value);
                            }
                        }
                    }
                    ControlFlow::Continue(())
                },
                &mut |error| gaps.note(error),
            );
            let peaks: Vec<_> = curves.iter().map(|curve| Some(curve.peak)).collect();
            for curve in &mut curves {
                curve.send(out, true)?;
                sent += curve.sent;
            }
            scene.add(self.name, &place, title, plots(&columns, &peaks));
            self.check_cancelled(sent)?;
        }
        Ok(sent)
    }
}

/// Tells the robots of a recording apart. Its lists are by topic.
struct RecordedFleet {
    is_fleet: bool,
    points: Vec<RecordedPoints>,
    robot_counts: Vec<usize>,
    /// By topic and robot.
    thinnings: HashMap<(usize, String), Thinning>,
}

impl RecordedFleet {
    fn new(recording: &StoreReader, topics: &[TopicSummary]) -> Self {
        let mut fleet = Self {
            is_fleet: is_fleet(topics),
            points: Vec::new(),
            robot_counts: Vec::new(),
            thinnings: HashMap::new(),
        };
        for topic in topics {
            let types = recording.types(&topic.meta.name);
            let recorded = types.iter().rev().find_map(|meta| meta.descriptor.as_ref());
            fleet.points.push(RecordedPoints::new(recorded));
            let robots: BTreeSet<&str> =
                topic.points.iter().map(|point| fleet.robot_of(point)).collect();
            fleet.robot_counts.push(robots.len().max(1));
        }
        fleet
    }

    fn robot_of<'p>(&self, point: &'p str) -> &'p str {
        if self.is_fleet { robot_of_point(point) } else { LOCAL_ROBOT }
    }

    /// Whether a large sample is shown. The robots share the bytes that a topic may have, so each
    /// pauses longer than one alone would.
    fn is_due(
        &mut self,
        topic: usize,
        robot: &str,
        time: i64,
        pause: i64,
        frame: Option<VideoFrame>,
    ) -> bool {
        let pause = pause.saturating_mul(self.robot_counts[topic] as i64);
        self.thinnings.entry((topic, robot.to_owned())).or_default().shows(time, pause, frame)
    }
}

/// The first and the last time of a table's rows.
fn span(view: &TableView) -> Option<(i64, i64)> {
    let times = view.layers().iter().flat_map(|layer| match layer {
        Layer::Run(run) => run.times().into_iter().collect::<Vec<_>>(),
        Layer::Part(part) => (0..part.blocks()).map(|block| part.block_times(block)).collect(),
    });
    times.reduce(|(first, last), (min, max)| (first.min(min), last.max(max)))
}

fn number(value: Value<'_>) -> Option<f64> {
    match value {
        Value::Float(value) => Some(value),
        Value::Integer(value) => Some(value as f64),
        Value::Unsigned(value) => Some(value as f64),
        Value::Boolean(value) => Some(f64::from(u8::from(value))),
        Value::Text(_) => None,
    }
}
