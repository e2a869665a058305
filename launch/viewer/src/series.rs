//! Draws the numeric fields of one topic as curves, whatever its type.
//!
//! Each *instance* has its own set of curves. It is identified by its *point*, the machine that the
//! samples come from, and by the type's other key members, such as a stock's symbol. All instances
//! of a point share their plots.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::fmt::Write;
use std::time::{Duration, Instant};

use rerun::RecordingStream;
use tidewire_bus::origin::point_of_key;
use tidewire_idl::{CdrError, Column, ColumnSink, ColumnType, Columns, TypeHandle};

use crate::ViewError;
use crate::curve::Curve;
use crate::plots::plots;
use crate::scene::{Scene, field_path, topic_path};

/// How long values are observed before a point's plots are laid out by their magnitude.
const LAYOUT_DELAY: Duration = Duration::from_secs(1);

/// All curves of one topic at one site: a set per point and instance.
pub struct TopicCurves {
    site: String,
    topic: String,
    columns: Columns,
    max_hz: f64,
    /// The instances, by the entity path of their topic with their key appended.
    instances: HashMap<String, InstanceCurves>,
    /// Points whose plots are laid out.
    laid_out_points: HashSet<String>,
    /// The sample that is being added. The buffers are reused.
    row: SampleRow,
}

/// The curves of an instance at a point.
struct InstanceCurves {
    point: String,
    first_seen: Instant,
    /// There is an entry for each column, which is `None` if the column is not drawn.
    curves: Vec<Option<Curve>>,
}

impl TopicCurves {
    pub fn new(site: &str, topic: &str, ty: &TypeHandle, max_hz: f64) -> Self {
        let columns = Columns::new(ty);
        let roles = columns.columns().iter().map(ColumnRole::of).collect::<Vec<_>>();
        let row = SampleRow { numbers: vec![None; roles.len()], roles, ..SampleRow::default() };
        Self {
            site: site.to_owned(),
            topic: topic.to_owned(),
            columns,
            max_hz,
            instances: HashMap::new(),
            laid_out_points: HashSet::new(),
            row,
        }
    }

    /// Adds one sample taken at `time` (ns since the Unix epoch). `writer` names the point where
    /// the type has no key member of that name.
    ///
    /// # Errors
    /// The payload is no sample of the type.
    pub fn push(&mut self, writer: &str, time: i64, payload: &[u8]) -> Result<(), CdrError> {
        self.row.clear();
        self.columns.read(payload, &mut self.row)?;
        if self.row.point.is_empty() {
            self.row.point.push_str(writer);
        } else if let Cow::Owned(with_site) = point_of_key(writer, &self.row.point) {
            // The writer, such as a bridge, asks for its site to come before the key's point.
            self.row.point = with_site;
        }

        let path = topic_path(&self.site, &self.row.point, &self.topic) + &self.row.key;
        let instance = match self.instances.get_mut(&path) {
            Some(known) => known,
            None => {
                let added = self.new_instance();
                self.instances.entry(path).or_insert(added)
            }
        };
        for (curve, value) in instance.curves.iter_mut().zip(&self.row.numbers) {
            if let (Some(curve), Some(value)) = (curve, value) {
                curve.push(time, *value);
            }
        }
        Ok(())
    }

    /// Creates the curves for the instance of the current row.
    fn new_instance(&self) -> InstanceCurves {
        InstanceCurves {
            point: self.row.point.clone(),
            first_seen: Instant::now(),
            curves: self.columns.columns().iter().map(|column| self.new_curve(column)).collect(),
        }
    }

    /// Keys and columns of text, JSON or bytes have no curve.
    fn new_curve(&self, column: &Column) -> Option<Curve> {
        use ColumnType::{Bool, F32, F64, I64, U64};
        if column.key || !matches!(column.ty, Bool | I64 | U64 | F32 | F64) {
            return None;
        }
        let field = field_path(&self.site, &self.row.point, &self.topic, &column.name);
        Some(Curve::new(field + &self.row.key, self.max_hz))
    }

    /// Adds the plots of new points to the scene, after observing their values for a while. The
    /// final call does not wait.
    pub fn lay_out(&mut self, scene: &mut Scene, is_final: bool) {
        let due_points: HashSet<String> = self
            .instances
            .values()
            .filter(|instance| !self.laid_out_points.contains(&instance.point))
            .filter(|instance| is_final || instance.first_seen.elapsed() >= LAYOUT_DELAY)
            .map(|instance| instance.point.clone())
            .collect();

        for point in due_points {
            let plots = plots(self.columns.columns(), &self.peaks(&point));
            if !plots.is_empty() {
                scene.add(&self.site, &point, &self.topic, plots);
            }
            self.laid_out_points.insert(point);
        }
    }

    /// Returns the greatest absolute value of each drawn column, over all instances of a point.
    fn peaks(&self, point: &str) -> Vec<Option<f64>> {
        let mut peaks = vec![None; self.columns.columns().len()];
        for instance in self.instances.values().filter(|instance| instance.point == point) {
            for (peak, curve) in peaks.iter_mut().zip(&instance.curves) {
                if let Some(curve) = curve {
                    *peak = Some(curve.peak.max(peak.unwrap_or(0.0)));
                }
            }
        }
        peaks
    }

    /// Returns how many values of curves were sent.
    pub fn sent(&self) -> usize {
        let instances = self.instances.values();
        instances.flat_map(|instance| &instance.curves).flatten().map(|curve| curve.sent).sum()
    }

    /// Sends the values that were buffered since the last call. Downsampling holds a curve's latest
    /// values back until it pauses, or until the final call.
    ///
    /// # Errors
    /// Rerun refused the chunk.
    pub fn flush(&mut self, stream: &RecordingStream, is_final: bool) -> Result<(), ViewError> {
        let instances = self.instances.values_mut();
        for curve in instances.flat_map(|instance| &mut instance.curves).flatten() {
            curve.send(stream, is_final)?;
        }
        Ok(())
    }
}

/// Whether a column holds data, the key member `point`, or another part of the key.
#[derive(Clone, Copy, PartialEq)]
enum ColumnRole {
    Value,
    Point,
    OtherKey,
}

impl ColumnRole {
    fn of(column: &Column) -> Self {
        match (column.key, column.name.as_str()) {
            (true, "point") => Self::Point,
            (true, _) => Self::OtherKey,
            (false, _) => Self::Value,
        }
    }
}

/// One sample: its numbers by column, its point, and the rest of its key.
#[derive(Default)]
struct SampleRow {
    numbers: Vec<Option<f64>>,
    roles: Vec<ColumnRole>,
    point: String,
    /// `/AAPL` for a topic keyed by symbol: a level of the entity tree per key member.
    key: String,
}

impl SampleRow {
    fn clear(&mut self) {
        self.numbers.fill(None);
        self.point.clear();
        self.key.clear();
    }

    fn set(&mut self, column: usize, value: f64) {
        self.numbers[column] = Some(value);
        if self.roles[column] == ColumnRole::OtherKey {
            // Writing into a String cannot fail.
            let _ = write!(self.key, "/{value}");
        }
    }
}

impl ColumnSink for SampleRow {
    fn null(&mut self, _column: usize) {}
    fn bool(&mut self, column: usize, value: bool) {
        self.set(column, f64::from(u8::from(value)));
    }
    fn i64(&mut self, column: usize, value: i64) {
        self.set(column, value as f64);
    }
    fn u64(&mut self, column: usize, value: u64) {
        self.set(column, value as f64);
    }
    fn f32(&mut self, column: usize, value: f32) {
        self.set(column, f64::from(value));
    }
    fn f64(&mut self, column: usize, value: f64) {
        self.set(column, value);
    }
    fn text(&mut self, column: usize, value: &str) {
        match self.roles[column] {
            ColumnRole::Point => self.point.push_str(value),
            ColumnRole::OtherKey => {
                self.key.push('/');
                self.key.push_str(value);
            }
            ColumnRole::Value => {}
        }
    }
    fn bytes(&mut self, _column: usize, _value: &[u8]) {}
}

#[cfg(test)]
mod tests {
    use rerun::log::LogMsg;
    use rerun::sink::MemorySinkStorage;
    use tidewire_idl::{Encoding, TypeSupport};
    use tidewire_types::sensor::Temperature;

    use super::*;
    use crate::scene::TIMELINE;

    /// How many points of this entity have come out.
    fn points(storage: &MemorySinkStorage, entity: &str) -> usize {
        let rows = |message: &LogMsg| match message {
            LogMsg::ArrowMsg(_, arrow) => {
                let schema = arrow.batch.schema_ref();
                let is_it = schema.metadata().values().any(|value| value == entity)
                    && schema.field_with_name(TIMELINE).is_ok();
                if is_it { arrow.batch.num_rows() } else { 0 }
            }
            _ => 0,
        };
        storage.take().iter().map(rows).sum()
    }

    #[test]
    fn one_sample_is_shown_though_no_other_follows() {
        let ty = tidewire_types::registry().get(Temperature::TYPE_NAME).unwrap();
        let mut curves = TopicCurves::new("plant", "temperature", &ty, 100.0);
        let mut payload = Vec::new();
        Temperature { point: "pump1".into(), celsius: 7.0 }.encode(Encoding::XCDR1, &mut payload);
        curves.push("writer", 1_000, &payload).unwrap();
        let (stream, storage) = rerun::RecordingStreamBuilder::new("test").memory().unwrap();
        let entity = "/plant/pump1/temperature/celsius";
        curves.flush(&stream, false).unwrap();
        assert_eq!(points(&storage, entity), 0, "another may follow in its interval");
        curves.flush(&stream, false).unwrap();
        assert_eq!(points(&storage, entity), 1);
        curves.flush(&stream, true).unwrap();
        assert_eq!(points(&storage, entity), 0, "once");
    }
}
