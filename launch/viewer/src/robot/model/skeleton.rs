//! Places the links of a robot's model that tf does not place, as `robot_state_publisher` would.
//!
//! Each link has a coordinate frame, which usually gets its transform from *tf*, the topics `/tf`
//! and `/tf_static`. Until it does, the transform is computed here from the model's joints and the
//! positions in `JointState` messages.

use std::collections::{BTreeMap, HashMap, HashSet};

use rerun::{EntityPath, Transform3D};
use tidewire_idl::Value;

use super::urdf::{Joint, Pose};
use crate::robot::fields::Fields;
use crate::robot::geometry::FrameEdge;
use crate::robot::{Canvas, child};

/// The skeletons of a site, by the name of their robot.
#[derive(Default)]
pub struct Skeletons(BTreeMap<String, Skeleton>);

impl Skeletons {
    pub(in crate::robot) fn of(&mut self, robot: &str) -> &mut Skeleton {
        self.0.entry(robot.to_owned()).or_default()
    }
}

/// What the topics of one robot share: its joints, and who places each frame.
#[derive(Default)]
pub(in crate::robot) struct Skeleton {
    /// The joints of each model, by the topic of its description.
    joints: BTreeMap<EntityPath, Vec<Joint>>,
    placed_by_tf: HashSet<String>,
    placed_by_model: HashSet<String>,
}

impl Skeleton {
    /// Leaves a frame to tf from now on. Returns whether the model has placed it before.
    pub fn yield_to_tf(&mut self, frame: &str) -> bool {
        // This runs for every transform, so the name is copied only when it is new.
        if !self.placed_by_tf.contains(frame) {
            self.placed_by_tf.insert(frame.to_owned());
        }
        self.placed_by_model.contains(frame)
    }

    fn joints_without_tf(&self) -> impl Iterator<Item = &Joint> {
        self.joints.values().flatten().filter(|joint| !self.placed_by_tf.contains(&joint.child))
    }
}

/// The frames that the model places are below the entity of `/tf` or `/tf_static`. They stay there
/// when tf takes over, so that a frame does not have transforms in two entities.
pub(in crate::robot) fn tf_entity(canvas: &Canvas<'_>, is_static: bool) -> EntityPath {
    child(&canvas.topic.name.path(), if is_static { "tf_static" } else { "tf" })
}

/// Takes the joints of a description, and puts them at position zero. In Rerun, a static transform
/// holds until the frame gets one with a time.
pub(super) fn set_joints(canvas: &mut Canvas<'_>, mut joints: Vec<Joint>) {
    joints.retain(|joint| !canvas.skeleton.placed_by_tf.contains(&joint.child));
    for joint in &joints {
        place(canvas, &joint.parent, &joint.child, joint.origin, true);
        canvas.skeleton.placed_by_model.insert(joint.child.clone());
    }
    canvas.skeleton.joints.insert(canvas.topic.path.clone(), joints);
}

/// Moves the joints whose positions a `JointState` has.
pub(in crate::robot) fn move_joints(canvas: &mut Canvas<'_>, message: &Value) -> Option<()> {
    let mut positions = HashMap::new();
    for (name, position) in message.list("name")?.iter().zip(message.list("position")?) {
        positions.insert(name.as_str()?, position.as_f64()?);
    }

    // The poses are collected first, because drawing borrows the whole canvas.
    let mut moved = Vec::new();
    for joint in canvas.skeleton.joints_without_tf() {
        if let Some(pose) = joint.pose(&positions) {
            moved.push((joint.parent.clone(), joint.child.clone(), pose));
        }
    }
    for (parent, link, pose) in moved {
        place(canvas, &parent, &link, pose, false);
    }
    Some(())
}

fn place(canvas: &mut Canvas<'_>, parent: &str, link: &str, pose: Pose, is_static: bool) {
    let topic = tf_entity(canvas, is_static);
    let transform =
        Transform3D::from_translation(pose.translation()).with_quaternion(pose.quaternion());
    FrameEdge { topic, parent, child: link, is_static }.draw(canvas, transform);
}
