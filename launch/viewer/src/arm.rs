//! Draws the arm of `tidewire sim arm` in 3D, as a line through its joints.
//!
//! Each *point* (collection point) that publishes joint states on the topic is one arm. The curves
//! of the same samples are drawn elsewhere.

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

const LINK_RADIUS_M: f32 = 0.03;

/// The arms of one topic.
pub struct Arms {
    site: String,
    period_ns: u64,
    /// The source time of the last pose that was drawn for each point.
    last_drawn_ns: HashMap<String, i64>,
}

impl Arms {
    pub fn new(site: &str, max_hz: f64) -> Self {
        let hz = if max_hz > 0.0 { max_hz.min(MAX_HZ) } else { MAX_HZ };
        Self { site: site.to_owned(), period_ns: (1e9 / hz) as u64, last_drawn_ns: HashMap::new() }
    }

    /// Draws the pose in a sample, unless it follows the last one too closely.
    pub fn show(&mut self, sample: &Sample, out: &RecordingStream) -> Result<(), ViewError> {
        let Ok(joints) = JointState::decode(&sample.payload) else { return Ok(()) };
        let time = sample.info.source_time;
        let point = point_of_key(&sample.info.point, &joints.point).into_owned();
        if self.last_drawn_ns.get(&point).is_some_and(|last| last.abs_diff(time) < self.period_ns) {
            return Ok(());
        }

        let vertices: Vec<[f32; 3]> = outline(&joints.position)
            .into_iter()
            .map(|vertex| vertex.map(|meters| meters as f32))
            .collect();
        out.set_timestamp_nanos_since_epoch(TIMELINE, time);
        out.log(self.path(&point), &LineStrips3D::new([vertices]).with_radii([LINK_RADIUS_M]))?;
        self.last_drawn_ns.insert(point, time);
        Ok(())
    }

    /// Gives each arm a view in the scene.
    pub fn lay_out(&self, scene: &mut Scene) {
        for point in self.last_drawn_ns.keys() {
            scene.add_arm(&self.site, self.path(point));
        }
    }

    fn path(&self, point: &str) -> String {
        topic_path(&self.site, point, "arm")
    }
}
