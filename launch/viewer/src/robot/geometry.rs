//! Draws the transforms, poses, odometry and paths of ROS 2.
//!
//! The coordinate *frames* of a robot form a tree, whose edges are the transforms on `/tf` and
//! `/tf_static`. A function returns `None` if the message lacks something.

use rerun::archetypes::TransformAxes3D;
use rerun::{EntityPath, InstancePoses3D, LineStrips3D, Transform3D};
use tidewire_idl::Value;

use super::fields::{Fields, frame_name};
use super::{Canvas, child, model};

const FRAME_AXIS_LENGTH_M: f32 = 0.15;
const POSE_AXIS_LENGTH_M: f32 = 0.4;

/// An edge of the tree of frames, and where it is logged.
pub(super) struct FrameEdge<'a> {
    /// The child frame gets an entity below this one.
    pub topic: EntityPath,
    pub parent: &'a str,
    pub child: &'a str,
    pub is_static: bool,
}

impl FrameEdge<'_> {
    pub fn draw(&self, canvas: &mut Canvas<'_>, transform: Transform3D) {
        let entity = child(&self.topic, self.child);
        let parent = canvas.frame(self.parent);
        let frame = canvas.frame(self.child);
        let transform = transform.with_parent_frame(&*parent).with_child_frame(&*frame);
        canvas.write(&entity, self.is_static, &transform);
        canvas.write(&entity, self.is_static, &TransformAxes3D::new(FRAME_AXIS_LENGTH_M));
        canvas.topic.layout.add_shape(&self.topic, &parent);
        canvas.topic.layout.parents.insert(frame, parent);
    }
}

/// Each child frame gets an entity of its own, because a static entity keeps only its last value.
pub(super) fn draw_transforms(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let is_static = canvas.topic.is_static;
    for stamped in message.list("transforms")? {
        let name = frame_name(stamped.text("child_frame_id")?);
        let parent = stamped.frame()?;
        let transform = Transform3D::from_translation(stamped.xyz("transform.translation")?)
            .with_quaternion(stamped.rotation("transform.rotation")?);

        // A frame that the robot's URDF model has placed so far stays in the model's entity, so
        // that it does not have transforms in two entities.
        let was_placed_by_model = canvas.skeleton.yield_to_tf(name);
        let topic = if was_placed_by_model {
            model::tf_entity(canvas, is_static)
        } else {
            canvas.topic.path.clone()
        };
        FrameEdge { topic, parent, child: name, is_static }.draw(canvas, transform);
    }
    Some(())
}

/// Draws the pose, or the list of poses, in one member of the message.
pub(super) fn draw_poses(canvas: &mut Canvas<'_>, message: &Value, member: &str) -> Option<()> {
    let poses = match message.get(member)? {
        Value::Sequence(poses) => poses.as_slice(),
        pose => std::slice::from_ref(pose),
    };
    canvas.log(&instance_poses(poses)?);
    canvas.log(&TransformAxes3D::new(POSE_AXIS_LENGTH_M));
    canvas.place(message)
}

pub(super) fn instance_poses(poses: &[Value]) -> Option<InstancePoses3D> {
    let positions: Option<Vec<_>> = poses.iter().map(|pose| pose.xyz("position")).collect();
    let rotations: Option<Vec<_>> = poses.iter().map(|pose| pose.rotation("orientation")).collect();
    Some(InstancePoses3D::new().with_translations(positions?).with_quaternions(rotations?))
}

/// Plots the velocities, and draws the pose.
pub(super) fn draw_odometry(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    for kind in ["linear", "angular"] {
        let velocity = message.get("twist.twist")?.xyz(kind)?;
        for (axis, value) in ["x", "y", "z"].into_iter().zip(velocity) {
            canvas.plot(kind, axis, value.into());
        }
    }
    draw_poses(canvas, message, "pose.pose")
}

pub(super) fn draw_path(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let points: Option<Vec<_>> =
        message.list("poses")?.iter().map(|stamped| stamped.xyz("pose.position")).collect();
    canvas.log(&LineStrips3D::new([points?]));
    canvas.place(message)
}
