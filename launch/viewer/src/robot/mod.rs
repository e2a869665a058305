//! Renders ROS 2 messages as images, point clouds, frames, models, maps, markers and log lines.
//!
//! A [`RobotTopic`] decodes the samples of one topic of one robot, and calls the function that
//! draws their type on a [`Canvas`]. A *frame* is a coordinate frame, unless it is that of a video.
//!
//! Archetypes and the names of frames are those of Rerun's own MCAP importer, so that layouts made
//! for it fit (`docs/decisions/0022-ros-in-rerun.md`).

mod canvas;
mod cloud;
mod compressed;
mod depth;
mod diagnostics;
mod fields;
mod fleet;
mod geometry;
mod image;
mod layout;
mod marker;
mod model;
mod status;

use std::collections::{BTreeMap, BTreeSet};

use rerun::{EntityPath, RecordingStream};
use tidewire_bus::origin::out_of_namespace;
use tidewire_idl::{Codec, Sample, TypeHandle, Value};
use tidewire_qos::names::{ros_topic, ros_type};

use crate::ViewError;
use crate::scene::{Scene, TIMELINE};
use canvas::Canvas;
pub use compressed::VideoFrame;
pub use fleet::{FleetTopic, LOCAL_ROBOT, is_fleet, robot_of_point};
pub use layout::RobotLayout;
pub use model::Skeletons;
use model::{ShownModel, Skeleton};

/// The size of a view is counted in points of curves. This many bytes of a message count as one.
const POINT_BYTES: usize = 50;

/// Draws a message. Returns `None` if it lacks something, or contradicts itself.
type DrawFn = fn(&mut Canvas<'_>, &Value) -> Option<()>;

/// How a type is drawn, by its name in ROS 2.
fn draw_function(type_name: &str, topic: &str) -> Option<DrawFn> {
    Some(match type_name {
        name if compressed::TYPES.contains(&name) => compressed::draw,
        "std_msgs/msg/String" if topic.ends_with("robot_description") => model::draw_description,
        "sensor_msgs/msg/Image" => image::draw_image,
        "sensor_msgs/msg/CameraInfo" => image::draw_camera,
        "nav_msgs/msg/OccupancyGrid" => image::draw_grid,
        "sensor_msgs/msg/PointCloud2" => cloud::draw_cloud,
        "sensor_msgs/msg/LaserScan" => cloud::draw_scan,
        "tf2_msgs/msg/TFMessage" => geometry::draw_transforms,
        "geometry_msgs/msg/PoseStamped" => {
            |canvas, message| geometry::draw_poses(canvas, message, "pose")
        }
        "geometry_msgs/msg/PoseArray" => {
            |canvas, message| geometry::draw_poses(canvas, message, "poses")
        }
        "geometry_msgs/msg/PoseWithCovarianceStamped" => {
            |canvas, message| geometry::draw_poses(canvas, message, "pose.pose")
        }
        "nav_msgs/msg/Odometry" => geometry::draw_odometry,
        "nav_msgs/msg/Path" => geometry::draw_path,
        "visualization_msgs/msg/Marker" => marker::draw_marker,
        "visualization_msgs/msg/MarkerArray" => marker::draw_array,
        "sensor_msgs/msg/NavSatFix" => status::draw_position,
        "sensor_msgs/msg/JointState" => status::draw_joints,
        "rcl_interfaces/msg/Log" => status::draw_log_line,
        "diagnostic_msgs/msg/DiagnosticArray" => diagnostics::draw_array,
        "diagnostic_msgs/msg/DiagnosticStatus" => diagnostics::draw_status,
        _ => return None,
    })
}

/// Identifies a robot among all that are shown.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RobotName {
    /// The bus or recording that is shown.
    pub site: String,
    /// The site that a bridge has brought its samples from, or [`LOCAL_ROBOT`].
    pub robot: String,
}

impl RobotName {
    /// The entity that its topics are below.
    pub fn path(&self) -> EntityPath {
        let site = EntityPath::from_single_string(&*self.site);
        if self.robot == LOCAL_ROBOT { site } else { child(&site, &self.robot) }
    }

    pub fn title(&self) -> &str {
        if self.robot == LOCAL_ROBOT { &self.site } else { &self.robot }
    }
}

/// Renders one ROS 2 topic of one robot.
struct RobotTopic {
    name: RobotName,
    /// The entity of the topic.
    path: EntityPath,
    /// This comes before the name of each frame. It is empty if there can be only one robot.
    frame_prefix: String,
    /// The topic's data holds at all times, as that of `/tf_static` does.
    is_static: bool,
    may_be_video: bool,
    codec: Codec,
    draw: DrawFn,
    /// Layout changes that the scene has not received yet.
    layout: RobotLayout,
    /// The markers that are shown.
    markers: BTreeSet<EntityPath>,
    /// The level and message that each diagnostic status had last.
    summaries: BTreeMap<EntityPath, String>,
    model: ShownModel,
    bytes_shown: usize,
}

impl RobotTopic {
    /// Returns `None` for a type that is shown as curves.
    fn new(name: RobotName, topic: &str, ty: &TypeHandle) -> Option<Self> {
        // The path names a bridged robot already, so its namespace is not repeated.
        let is_local = name.robot == LOCAL_ROBOT;
        let without_namespace = if is_local { None } else { out_of_namespace(&name.robot, topic) };
        let topic = without_namespace.as_deref().unwrap_or(topic);
        let parts = ros_topic(topic).unwrap_or(topic).split('/').filter(|part| !part.is_empty());
        let path = parts.fold(name.path(), |path, part| child(&path, part));

        let type_name = ros_type(&ty.name)?;
        Some(Self {
            draw: draw_function(&type_name, topic)?,
            codec: Codec::new(ty).ok()?,
            path,
            name,
            frame_prefix: String::new(),
            is_static: topic.ends_with("tf_static"),
            may_be_video: compressed::TYPES.contains(&type_name.as_str()),
            layout: RobotLayout::default(),
            markers: BTreeSet::new(),
            summaries: BTreeMap::new(),
            model: ShownModel::default(),
            bytes_shown: 0,
        })
    }

    /// Returns whether the sample could be shown.
    fn show(
        &mut self,
        sample: &Sample,
        skeleton: &mut Skeleton,
        out: &RecordingStream,
    ) -> Result<bool, ViewError> {
        let Ok(message) = self.codec.decode(&sample.payload) else {
            return Ok(false);
        };
        self.bytes_shown += sample.payload.len();
        out.set_timestamp_nanos_since_epoch(TIMELINE, sample.info.source_time);

        let draw = self.draw;
        let mut canvas = Canvas { topic: self, skeleton, out, result: Ok(()) };
        let drawn = draw(&mut canvas, &message);
        canvas.result?;
        Ok(drawn.is_some())
    }

    fn video_frame(&self, sample: &Sample) -> Option<VideoFrame> {
        if !self.may_be_video {
            return None;
        }
        compressed::video_frame(&self.codec.decode(&sample.payload).ok()?)
    }

    /// The data sent so far, as a number of curve points.
    fn sent(&self) -> usize {
        self.bytes_shown / POINT_BYTES
    }

    fn lay_out(&mut self, scene: &mut Scene) {
        scene.add_robot(&self.name, std::mem::take(&mut self.layout));
    }
}

/// Appends `name` as a single part of an entity path, whatever it contains.
fn child(path: &EntityPath, name: &str) -> EntityPath {
    path.join(&EntityPath::from_single_string(name))
}
