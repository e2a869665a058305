//! Transforms, poses and paths.

use rerun::archetypes::TransformAxes3D;
use rerun::{InstancePoses3D, LineStrips3D, Transform3D};
use tidewire_idl::Value;

use super::fields::{Fields, frame_name};
use super::{Canvas, child};

/// The length of a frame's axes, and of those of a pose, in m.
const AXES: (f32, f32) = (0.15, 0.4);

/// Each child frame is an entity: a static one keeps only its last value.
pub(super) fn transforms(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    for one in message.list("transforms")? {
        let name = frame_name(one.text("child_frame_id")?);
        let parent = canvas.frame(one.frame()?);
        let frame = canvas.frame(name);
        let transform = Transform3D::from_translation(one.xyz("transform.translation")?)
            .with_quaternion(one.rotation("transform.rotation")?);
        let path = child(&canvas.topic.path, name);
        canvas.log_at(&path, &transform.with_parent_frame(&*parent).with_child_frame(&*frame));
        canvas.log_at(&path, &TransformAxes3D::new(AXES.0));
        canvas.topic.layout.add_shape(&canvas.topic.path, &parent);
        canvas.topic.layout.parents.insert(frame, parent);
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
