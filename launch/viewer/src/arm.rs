//! The arm of `tidewire sim arm` in 3D, from its joint states.

use std::collections::HashMap;

use rerun::{LineStrips3D, RecordingStream};
use tidewire_bus::origin::point_of_key;
use tidewire_idl::{Sample, TypeSupport};
use tidewire_sim::arm::dynamics::outline;
use tidewire_types::sensor::JointState;

use crate::ViewError;
use crate::scene::{Scene, TIMELINE, topic_path};

/// The maximum number of poses a second.
const MAX_HZ: f64 = 20.0;

/// The arms of one topic.
pub struct Arms {
    site: String,
    period_ns: u64,
    /// When each point was last drawn.
    drawn: HashMap<String, i64>,
}

impl Arms {
    pub fn new(site: &str, max_hz: f64) -> Self {
        let hz = if max_hz > 0.0 { max_hz.min(MAX_HZ) } else { MAX_HZ };
        Self { site: site.to_owned(), period_ns: (1e9 / hz) as u64, drawn: HashMap::new() }
    }

    pub fn show(&mut self, sample: &Sample, out: &RecordingStream) -> Result<(), ViewError> {
        let (Ok(joints), time) = (JointState::decode(&sample.payload), sample.info.source_time)
        else {
            return Ok(());
        };
        let point = point_of_key(&sample.info.point, &joints.point).into_owned();
        if self.drawn.get(&point).is_some_and(|last| last.abs_diff(time) < self.period_ns) {
            return Ok(());
        }
        let points = outline(&joints.position).into_iter().map(|point| point.map(|it| it as f32));
        out.set_timestamp_nanos_since_epoch(TIMELINE, time);
        out.log(
            self.path(&point),
            &LineStrips3D::new([points.collect::<Vec<_>>()]).with_radii([0.03]),
        )?;
        self.drawn.insert(point, time);
        Ok(())
    }

    pub fn lay_out(&self, scene: &mut Scene) {
        self.drawn.keys().for_each(|point| scene.add_arm(&self.site, self.path(point)));
    }

    fn path(&self, point: &str) -> String {
        topic_path(&self.site, point, "arm")
    }
}
