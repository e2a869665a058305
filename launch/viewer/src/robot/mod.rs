//! Renders ROS 2 messages as images, point clouds, frames, models, maps, markers and log lines.
//!
//! Archetypes and the names of frames are those of Rerun's own MCAP importer, so that layouts made for it fit
//! (`docs/decisions/0022-ros-in-rerun.md`).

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

use std::collections::{BTreeMap, BTreeSet};

use rerun::{
    AsComponents, CoordinateFrame, EntityPath, GeoPoints, RecordingStream, Scalars, TextLog,
    TextLogLevel,
};
use tidewire_bus::origin::out_of_namespace;
use tidewire_idl::{Codec, Sample, TypeHandle, Value};
use tidewire_qos::names::{ros_topic, ros_type};

use crate::ViewError;
use crate::scene::{Scene, TIMELINE};
pub use compressed::VideoFrame;
use fields::Fields;
pub use fleet::{Fleet, LOCAL_ROBOT, is_fleet, robot_of_point};
pub use layout::Layout;
pub use model::Skeletons;
use model::{ShownModel, Skeleton};

/// Bytes of a message that count as one point of a curve.
const POINT_BYTES: usize = 50;

/// `None` if the message lacks something, or contradicts itself.
type Draw = fn(&mut Canvas<'_>, &Value) -> Option<()>;

/// How a type is drawn, by its name in ROS 2.
fn draw_of(type_name: &str, topic: &str) -> Option<Draw> {
    Some(match type_name {
        name if compressed::TYPES.contains(&name) => compressed::draw,
        "std_msgs/msg/String" if topic.ends_with("robot_description") => model::description,
        "sensor_msgs/msg/Image" => image::raw,
        "sensor_msgs/msg/CameraInfo" => image::camera,
        "nav_msgs/msg/OccupancyGrid" => image::grid,
        "sensor_msgs/msg/PointCloud2" => cloud::points,
        "sensor_msgs/msg/LaserScan" => cloud::scan,
        "tf2_msgs/msg/TFMessage" => geometry::transforms,
        "geometry_msgs/msg/PoseStamped" => {
            |canvas, message| geometry::poses(canvas, message, "pose")
        }
        "geometry_msgs/msg/PoseArray" => {
            |canvas, message| geometry::poses(canvas, message, "poses")
        }
        "geometry_msgs/msg/PoseWithCovarianceStamped" => {
            |canvas, message| geometry::poses(canvas, message, "pose.pose")
        }
        "nav_msgs/msg/Odometry" => geometry::odometry,
        "nav_msgs/msg/Path" => geometry::path,
        "visualization_msgs/msg/Marker" => marker::one,
        "visualization_msgs/msg/MarkerArray" => marker::many,
        "sensor_msgs/msg/NavSatFix" => fix,
        "sensor_msgs/msg/JointState" => joints,
        "rcl_interfaces/msg/Log" => log_line,
        "diagnostic_msgs/msg/DiagnosticArray" => diagnostics::many,
        "diagnostic_msgs/msg/DiagnosticStatus" => diagnostics::one,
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
struct Robot {
    name: RobotName,
    path: EntityPath,
    /// Comes before the name of each frame. It is empty if there can be only one robot.
    frame_prefix: String,
    is_static: bool,
    may_be_video: bool,
    codec: Codec,
    draw: Draw,
    /// Layout changes that the scene has not received yet.
    layout: Layout,
    /// The markers that are shown.
    markers: BTreeSet<EntityPath>,
    /// The level and message that each diagnostic status had last.
    summaries: BTreeMap<EntityPath, String>,
    model: ShownModel,
    bytes: usize,
}

/// Where one message is drawn.
struct Canvas<'a> {
    topic: &'a mut Robot,
    skeleton: &'a mut Skeleton,
    out: &'a RecordingStream,
    /// Rerun's first error.
    result: Result<(), ViewError>,
}

impl Robot {
    /// `None` for a type that is shown as curves.
    fn new(name: RobotName, topic: &str, ty: &TypeHandle) -> Option<Self> {
        // The path names a bridged robot already, so its namespace is not repeated.
        let is_local = name.robot == LOCAL_ROBOT;
        let short = if is_local { None } else { out_of_namespace(&name.robot, topic) };
        let topic = short.as_deref().unwrap_or(topic);
        let parts = ros_topic(topic).unwrap_or(topic).split('/');
        let type_name = ros_type(&ty.name)?;
        Some(Self {
            draw: draw_of(&type_name, topic)?,
            codec: Codec::new(ty).ok()?,
            path: parts
                .filter(|part| !part.is_empty())
                .fold(name.path(), |path, part| child(&path, part)),
            name,
            frame_prefix: String::new(),
            is_static: topic.ends_with("tf_static"),
            may_be_video: compressed::TYPES.contains(&type_name.as_str()),
            layout: Layout::default(),
            markers: BTreeSet::new(),
            summaries: BTreeMap::new(),
            model: ShownModel::default(),
            bytes: 0,
        })
    }

    /// Returns whether the sample could be shown.
    fn show(
        &mut self,
        sample: &Sample,
        skeleton: &mut Skeleton,
        out: &RecordingStream,
    ) -> Result<bool, ViewError> {
        let (Ok(message), draw) = (self.codec.decode(&sample.payload), self.draw) else {
            return Ok(false);
        };
        self.bytes += sample.payload.len();
        out.set_timestamp_nanos_since_epoch(TIMELINE, sample.info.source_time);
        let mut canvas = Canvas { topic: self, skeleton, out, result: Ok(()) };
        let drawn = draw(&mut canvas, &message);
        canvas.result.map(|()| drawn.is_some())
    }

    fn video_frame(&self, sample: &Sample) -> Option<VideoFrame> {
        if !self.may_be_video {
            return None;
        }
        compressed::video_frame(&self.codec.decode(&sample.payload).ok()?)
    }

    /// The data sent so far, as a number of curve points.
    fn sent(&self) -> usize {
        self.bytes / POINT_BYTES
    }

    fn lay_out(&mut self, scene: &mut Scene) {
        scene.add_robot(&self.name, std::mem::take(&mut self.layout));
    }
}

/// Appends `name` as a single part of an entity path, whatever it contains.
fn child(path: &EntityPath, name: &str) -> EntityPath {
    path.join(&EntityPath::from_single_string(name))
}

impl Canvas<'_> {
    fn write(&mut self, path: &EntityPath, is_static: bool, what: &dyn AsComponents) {
        if self.result.is_ok() {
            self.result =
                self.out.log_with_static(path.clone(), is_static, what).map_err(Into::into);
        }
    }

    fn log_at(&mut self, path: &EntityPath, what: &dyn AsComponents) {
        self.write(path, self.topic.is_static, what);
    }

    fn log_static_at(&mut self, path: &EntityPath, what: &dyn AsComponents) {
        self.write(path, true, what);
    }

    fn log(&mut self, what: &dyn AsComponents) {
        self.log_at(&self.topic.path.clone(), what);
    }

    /// What Rerun calls a frame of this robot.
    fn frame(&self, name: &str) -> String {
        format!("{}{name}", self.topic.frame_prefix)
    }

    /// Puts an entity into the 3D view, in the frame of a message's header.
    fn place_at(&mut self, path: &EntityPath, message: &Value) -> Option<()> {
        let frame = self.frame(message.frame()?);
        self.topic.layout.add_shape(&self.topic.path, &frame);
        self.log_at(path, &CoordinateFrame::new(frame.as_str()));
        Some(())
    }

    fn place(&mut self, message: &Value) -> Option<()> {
        self.place_at(&self.topic.path.clone(), message)
    }

    /// One value of a curve in a plot.
    fn plot(&mut self, plot: &str, curve: &str, value: f64) {
        self.plot_at(&child(&self.topic.path, plot), curve, value);
    }

    fn plot_at(&mut self, plot: &EntityPath, curve: &str, value: f64) {
        self.log_at(&child(plot, curve), &Scalars::single(value));
        self.topic.layout.plots.insert(plot.clone());
    }
}

fn fix(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let place = (message.number("latitude")?, message.number("longitude")?);
    let has_fix = match message.number("status.status")? {
        // STATUS_UNKNOWN is the default since Jazzy, so a driver that sets only the position sends it.
        -2.0 => place != (0.0, 0.0),
        status => status >= 0.0,
    };
    if has_fix && place.0.is_finite() && place.1.is_finite() {
        canvas
            .log(&GeoPoints::from_lat_lon([place]).with_radii([rerun::Radius::new_ui_points(6.0)]));
        canvas.topic.layout.fixes.insert(canvas.topic.path.clone());
    }
    Some(())
}

fn joints(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    for quantity in ["position", "velocity", "effort"] {
        for (name, value) in message.list("name")?.iter().zip(message.list(quantity)?) {
            canvas.plot(quantity, name.as_str()?, value.as_f64()?);
        }
    }
    model::move_joints(canvas, message)
}

fn log_line(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let level = match message.get("level")?.as_i64()? {
        ..20 => TextLogLevel::DEBUG,
        20..30 => TextLogLevel::INFO,
        30..40 => TextLogLevel::WARN,
        40..50 => TextLogLevel::ERROR,
        _ => TextLogLevel::CRITICAL,
    };
    canvas.log(
        &TextLog::new(format!("[{}] {}", message.text("name")?, message.text("msg")?))
            .with_level(level),
    );
    canvas.topic.layout.has_log = true;
    Some(())
}
