//! Transforms, poses and paths.

use rerun::archetypes::TransformAxes3D;
use rerun::{EntityPath, InstancePoses3D, LineStrips3D, Transform3D};
use tidewire_idl::Value;

use super::fields::{Fields, frame_name};
use super::{Canvas, child, model};

/// The length of a frame's axes, and of those of a pose, in m.
const AXES: (f32, f32) = (0.15, 0.4);

/// An edge of the tree of frames, and where it is logged.
pub(super) struct Edge<'a> {
    /// The child frame gets an entity below this one.
    pub topic: EntityPath,
    pub parent: &'a str,
    pub child: &'a str,
    pub is_static: bool,
}

impl Edge<'_> {
    pub fn draw(&self, canvas: &mut Canvas<'_>, transform: Transform3D) {
        let entity = child(&self.topic, self.child);
        let parent = canvas.frame(self.parent);
        let frame = canvas.frame(self.child);
        let transform = transform.with_parent_frame(&*parent).with_child_frame(&*frame);
        canvas.write(&entity, self.is_static, &transform);
        canvas.write(&entity, self.is_static, &TransformAxes3D::new(AXES.0));
        canvas.topic.layout.add_shape(&self.topic, &parent);
        canvas.topic.layout.parents.insert(frame, parent);
    }
}

/// Each child frame is an entity: a static one keeps only its last value.
pub(super) fn transforms(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let is_static = canvas.topic.is_static;
    for one in message.list("transforms")? {
        let name = frame_name(one.text("child_frame_id")?);
        let parent = one.frame()?;
        let transform = Transform3D::from_translation(one.xyz("transform.translation")?)
            .with_quaternion(one.rotation("transform.rotation")?);
        let was_placed_by_model = canvas.skeleton.yield_to_tf(name);
        let topic = if was_placed_by_model {
            model::tf_entity(canvas, is_static)
        } else {
            canvas.topic.path.clone()
        };
        Edge { topic, parent, child: name, is_static }.draw(canvas, transform);
    }
    Some(())
}

/// The pose, or the list of them, in one member.
pub(super) fn poses(canvas: &mut Canvas<'_>, message: &Value, member: &str) -> Option<()> {
    let all = message.list(member).or_else(|| message.get(member).map(std::slice::from_ref))?;
    canvas.log(&instances(all)?);
    canvas.log(&TransformAxes3D::new(AXES.1));
    canvas.place(message)
}

pub(super) fn instances(poses: &[Value]) -> Option<InstancePoses3D> {
    let positions: Option<Vec<_>> = poses.iter().map(|pose| pose.xyz("position")).collect();
    let rotations: Option<Vec<_>> = poses.iter().map(|pose| pose.rotation("orientation")).collect();
    Some(InstancePoses3D::new().with_translations(positions?).with_quaternions(rotations?))
}

pub(super) fn odometry(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    for kind in ["linear", "angular"] {
        for (axis, value) in ["x", "y", "z"].into_iter().zip(message.get("twist.twist")?.xyz(kind)?)
        {
            canvas.plot(kind, axis, value.into());
        }
    }
    poses(canvas, message, "pose.pose")
}

pub(super) fn path(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let points: Option<Vec<_>> =
        message.list("poses")?.iter().map(|it| it.xyz("pose.position")).collect();
    canvas.log(&LineStrips3D::new([points?]));
    canvas.place(message)
}
