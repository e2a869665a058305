//! Keeps the robots of a fleet apart, whose topics and coordinate frames have equal names.
//!
//! Each robot is a site of its own, from which a bridge brings samples to the site that is shown.
//! The name of a robot is that of its site, and comes before its entities and its frames in Rerun.

use std::collections::{BTreeMap, BTreeSet};

use rerun::RecordingStream;
use tidewire_bus::origin::Origin;
use tidewire_idl::{Sample, TypeHandle};
use tidewire_store::TopicSummary;

use super::{RobotName, RobotTopic, Skeletons, VideoFrame};
use crate::ViewError;
use crate::scene::Scene;

/// Stands for the samples that have crossed no bridge.
pub const LOCAL_ROBOT: &str = "";

/// Renders one ROS 2 topic, separately for each site that its samples come from.
pub struct FleetTopic {
    local: RobotTopic,
    /// The bridged robots by their names. Each is added with its first sample.
    remote: BTreeMap<String, RobotTopic>,
    topic: String,
    ty: TypeHandle,
}

impl FleetTopic {
    /// Returns `None` for a type that is shown as curves.
    pub fn new(site: &str, topic: &str, ty: &TypeHandle) -> Option<Self> {
        let name = RobotName { site: site.to_owned(), robot: LOCAL_ROBOT.to_owned() };
        let local = RobotTopic::new(name, topic, ty)?;
        Some(Self { local, remote: BTreeMap::new(), topic: topic.to_owned(), ty: ty.clone() })
    }

    /// Puts the site before the names of frames, since Rerun has one tree of frames for all sites.
    pub fn qualify_frames(&mut self) {
        self.local.frame_prefix = format!("{}/", self.local.name.site);
    }

    /// Returns whether the sample could be shown.
    pub fn show(
        &mut self,
        sample: &Sample,
        robot: &str,
        skeletons: &mut Skeletons,
        out: &RecordingStream,
    ) -> Result<bool, ViewError> {
        let skeleton = skeletons.of(robot);
        if robot == LOCAL_ROBOT {
            return self.local.show(sample, skeleton, out);
        }
        if let Some(known) = self.remote.get_mut(robot) {
            return known.show(sample, skeleton, out);
        }

        let name = RobotName { site: self.local.name.site.clone(), robot: robot.to_owned() };
        let Some(mut added) = RobotTopic::new(name, &self.topic, &self.ty) else {
            return Ok(false);
        };
        added.frame_prefix = format!("{}{robot}/", self.local.frame_prefix);
        self.remote.entry(robot.to_owned()).or_insert(added).show(sample, skeleton, out)
    }

    /// Returns `None` if the sample is no frame of a video.
    pub fn video_frame(&self, sample: &Sample) -> Option<VideoFrame> {
        self.local.video_frame(sample)
    }

    /// The data sent so far, as a number of curve points.
    pub fn sent(&self) -> usize {
        self.local.sent() + self.remote.values().map(RobotTopic::sent).sum::<usize>()
    }

    pub fn lay_out(&mut self, scene: &mut Scene) {
        self.local.lay_out(scene);
        for robot in self.remote.values_mut() {
            robot.lay_out(scene);
        }
    }
}

/// The robot of a collection point in a fleet's recording: `robot1` for `robot1/base`. The name of
/// a local ROS 2 node begins with a slash, which gives [`LOCAL_ROBOT`].
pub fn robot_of_point(point: &str) -> &str {
    point.split_once('/').map_or(point, |(site, _)| site)
}

/// Whether the ROS 2 topics of a recording have come over a bridge: a writer's offered QoS names a
/// site of origin, or the collection points begin with several sites.
///
/// A recording keeps one offer for writers with like QoS, so offers cannot name each writer's site.
/// A point alone proves nothing either: a launch file calls a local node `site/name` too.
pub fn is_fleet(topics: &[TopicSummary]) -> bool {
    let mut sites = BTreeSet::new();
    for topic in topics.iter().filter(|topic| topic.meta.is_ros()) {
        let offers = topic.meta.offers();
        if offers.all().iter().filter_map(Origin::of).any(|origin| !origin.site.is_empty()) {
            return true;
        }
        let qualified = topic.points.iter().filter(|point| point.contains('/'));
        sites.extend(qualified.map(|point| robot_of_point(point)));
    }
    sites.remove(LOCAL_ROBOT);
    sites.len() > 1
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rerun::log::LogMsg;
    use serde_json::json;
    use tidewire_idl::{Codec, Encoding, SampleInfo, TypeSupport};
    use tidewire_store::{Store, StoreReader, TopicMeta};
    use tidewire_types::sensor::Temperature;

    use super::*;
    use crate::Recorded;

    fn sample(point: &str, payload: &[u8]) -> Sample {
        let info = SampleInfo {
            source_time: 1_000,
            reception_time: 1_000,
            writer: Default::default(),
            sequence: 1,
            key: Default::default(),
            state: Default::default(),
            point: point.into(),
        };
        Sample { info, payload: payload.to_vec().into() }
    }

    /// Records the transform from `map` to `base`, and the temperature of `pump1`, once for each
    /// pair of points.
    fn record(dir: &Path, points: &[(&str, &str)]) {
        let tf_type = tidewire_types::registry().get("tf2_msgs/msg/TFMessage").unwrap();
        let codec = Codec::new(&tf_type).unwrap();
        let transform = json!({ "header": { "frame_id": "map" }, "child_frame_id": "base" });
        let tf = codec.value_from_json(&json!({ "transforms": [transform] })).unwrap();
        let tf = codec.encode(&tf, Encoding::XCDR1).unwrap();
        let mut heat = Vec::new();
        Temperature { point: "pump1".into(), celsius: 7.0 }.encode(Encoding::XCDR1, &mut heat);

        let store = Store::open(dir, Default::default()).unwrap();
        let register = |name: &str, ty: &TypeHandle| {
            let descriptor = Some(ty.as_ref().clone());
            store
                .register_topic(&TopicMeta { descriptor, ..TopicMeta::raw(name, &*ty.name) })
                .unwrap()
        };
        let tf_id = register("rt/tf", &tf_type);
        let heat_id = register("heat", &Temperature::descriptor());
        for (node, pump) in points {
            store.append(tf_id, &sample(node, &tf)).unwrap();
            store.append(heat_id, &sample(pump, &heat)).unwrap();
        }
        store.close().unwrap();
    }

    /// The chunks that Rerun gets of such a recording, as text with their entities and values.
    fn shown(points: &[(&str, &str)]) -> String {
        let dir = tempfile::tempdir().unwrap();
        record(dir.path(), points);
        let (stream, storage) = rerun::RecordingStreamBuilder::new("test").memory().unwrap();
        Recorded::all("office")
            .draw(&StoreReader::open(dir.path()).unwrap(), &stream, &mut Default::default())
            .unwrap();
        let chunks = storage.take().into_iter().filter_map(|message| match message {
            LogMsg::ArrowMsg(_, arrow) => Some(format!("{:?}", arrow.batch)),
            _ => None,
        });
        chunks.collect()
    }

    fn assert_has(shown: &str, names: &[&str]) {
        for name in names {
            assert!(shown.contains(&format!("\"{name}\"")), "{name} is not shown");
        }
    }

    #[test]
    fn recorded_robots_have_their_own_entities_and_frames() {
        let shown = shown(&[("robot1/base", "robot1/pump1"), ("robot2/base", "robot2/pump1")]);
        assert_has(&shown, &["/office/robot1/tf/base", "/office/robot2/tf/base"]);
        assert_has(&shown, &["robot1/map", "robot1/base", "robot2/map", "robot2/base"]);
        assert_has(
            &shown,
            &["/office/robot1/pump1/heat/celsius", "/office/robot2/pump1/heat/celsius"],
        );
    }

    #[test]
    fn the_nodes_of_a_local_robot_share_entities_and_frames() {
        let shown = shown(&[("/base", "pump1"), ("plant/driver", "pump1")]);
        assert_has(&shown, &["/office/tf/base", "map", "base", "/office/pump1/heat/celsius"]);
        assert!(!shown.contains("plant"));
    }
}
