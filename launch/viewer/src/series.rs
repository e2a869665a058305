//! The numeric columns of one topic, as curves by point and instance.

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
    /// By point and instance.
    sets: HashMap<String, InstanceCurves>,
    /// Points whose plots are laid out.
    shown: HashSet<String>,
    row: Row,
}

/// The curves of an instance at a point.
struct InstanceCurves {
    point: String,
    since: Instant,
    curves: Vec<Option<Curve>>,
}

impl TopicCurves {
    /// Text, JSON and byte columns draw no curve.
    pub fn new(site: &str, topic: &str, ty: &TypeHandle, max_hz: f64) -> Self {
        let columns = Columns::new(ty);
        let roles = columns.columns().iter().map(Role::of).collect::<Vec<_>>();
        let row = Row { numbers: vec![None; roles.len()], roles, ..Row::default() };
        Self {
            site: site.to_owned(),
            topic: topic.to_owned(),
            columns,
            max_hz,
            sets: HashMap::new(),
            shown: HashSet::new(),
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
            self.row.point = with_site;
        }
        let instance = topic_path(&self.site, &self.row.point, &self.topic) + &self.row.key;
        if !self.sets.contains_key(&instance) {
            let set = InstanceCurves {
                point: self.row.point.clone(),
                since: Instant::now(),
                curves: self.curves(),
            };
            self.sets.insert(instance.clone(), set);
        }
        let curves = self.sets.get_mut(&instance).into_iter().flat_map(|set| &mut set.curves);
        for (curve, value) in curves.zip(&self.row.numbers) {
            if let (Some(curve), Some(value)) = (curve, value) {
                curve.push(time, *value);
            }
        }
        Ok(())
    }

    /// Those of the instance in `row`.
    fn curves(&self) -> Vec<Option<Curve>> {
        let draws = |column: &Column| {
            use ColumnType::{Bool, F32, F64, I64, U64};
            !column.key && matches!(column.ty, Bool | I64 | U64 | F32 | F64)
        };
        let curve = |column: &Column| {
            let field = field_path(&self.site, &self.row.point, &self.topic, &column.name);
            Curve::new(field + &self.row.key, self.max_hz)
        };
        self.columns.columns().iter().map(|column| draws(column).then(|| curve(column))).collect()
    }

    /// Lays out the plots of new points, `at_once` or after observing their values.
    pub fn lay_out(&mut self, scene: &mut Scene, at_once: bool) {
        let is_due = |set: &&InstanceCurves| {
            !self.shown.contains(&set.point) && (at_once || set.since.elapsed() >= LAYOUT_DELAY)
        };
        let due: HashSet<String> =
            self.sets.values().filter(is_due).map(|set| set.point.clone()).collect();
        for point in due {
            let mut peaks = vec![None; self.columns.columns().len()];
            for set in self.sets.values().filter(|set| set.point == point) {
                for (peak, curve) in peaks.iter_mut().zip(&set.curves) {
                    if let Some(curve) = curve {
                        *peak = Some(peak.unwrap_or(0.0_f64).max(curve.peak));
                    }
                }
            }
            let plots = plots(self.columns.columns(), &peaks);
            if !plots.is_empty() {
                scene.add(&self.site, &point, &self.topic, plots);
            }
            self.shown.insert(point);
        }
    }

    /// How many points were sent.
    pub fn sent(&self) -> usize {
        let sets = self.sets.values();
        sets.flat_map(|set| &set.curves).flatten().map(|curve| curve.sent).sum()
    }

    /// Sends the points buffered since the last call. A curve's open interval is sent too if no
    /// value has come since then, or if `at_once`.
    ///
    /// # Errors
    /// Rerun refused the chunk.
    pub fn flush(&mut self, stream: &RecordingStream, at_once: bool) -> Result<(), ViewError> {
        let sets = self.sets.values_mut();
        for curve in sets.flat_map(|set| &mut set.curves).flatten() {
            curve.send(stream, at_once)?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Value,
    Point,
    Instance,
}

impl Role {
    fn of(column: &Column) -> Self {
        match (column.key, column.name.as_str()) {
            (true, "point") => Self::Point,
            (true, _) => Self::Instance,
            (false, _) => Self::Value,
        }
    }
}

/// One sample: its numbers by column, its point, and the rest of its key.
#[derive(Default)]
struct Row {
    numbers: Vec<Option<f64>>,
    roles: Vec<Role>,
    point: String,
    /// `/AAPL` for a topic keyed by symbol: a level of the entity tree per key member.
    key: String,
}

impl Row {
    fn clear(&mut self) {
        self.numbers.fill(None);
        self.point.clear();
        self.key.clear();
    }

    fn set(&mut self, col: usize, value: f64) {
        self.numbers[col] = Some(value);
        if self.roles[col] == Role::Instance {
            // Writing into a String cannot fail.
            let _ = write!(self.key, "/{value}");
        }
    }
}

impl ColumnSink for Row {
    fn null(&mut self, _col: usize) {}
    fn bool(&mut self, col: usize, v: bool) {
        self.set(col, f64::from(u8::from(v)));
    }
    fn i64(&mut self, col: usize, v: i64) {
        self.set(col, v as f64);
    }
    fn u64(&mut self, col: usize, v: u64) {
        self.set(col, v as f64);
    }
    fn f32(&mut self, col: usize, v: f32) {
        self.set(col, f64::from(v));
    }
    fn f64(&mut self, col: usize, v: f64) {
        self.set(col, v);
    }
    fn text(&mut self, col: usize, v: &str) {
        match self.roles[col] {
            Role::Point => self.point.push_str(v),
            Role::Instance => {
                self.key.push('/');
                self.key.push_str(v);
            }
            Role::Value => {}
        }
    }
    fn bytes(&mut self, _col: usize, _v: &[u8]) {}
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
