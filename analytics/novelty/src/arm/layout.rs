//! Recognises the joints of an arm by the names of its fields.
//!
//! A name has a word for its *quantity*, and the rest of it says which joint that belongs to:
//! `effort[knee]`, `position1`, `actual_qd_3` and `Current_J0` all do.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One axis with a speed and a current is more likely a conveyor or a valve.
const MIN_JOINTS: usize = 2;
/// Without positions it takes more to pass for an arm.
const MIN_JOINTS_WITHOUT_POSITIONS: usize = 3;
/// The cost of a step grows with the square of the joints.
const MAX_JOINTS: usize = 32;

/// In a row, the largest angle of a joint grows by at most this factor and this step, so that one
/// wild value does not decide it.
const EXTENT_GROWTH: f64 = 1.02;
const EXTENT_STEP: f64 = 0.2;

/// These words do not tell two joints apart.
const FILLERS: [&str; 6] = ["j", "joint", "axis", "motor", "actual", "measured"];

/// A name with two such words, as `current_position`, has the earlier quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Quantity {
    Position,
    Velocity,
    Acceleration,
    Temperature,
    Effort,
}

impl Quantity {
    fn of(word: &str) -> Option<Self> {
        Some(match word {
            "position" | "positions" | "pos" | "angle" | "theta" | "q" => Self::Position,
            "velocity" | "velocities" | "vel" | "speed" | "qd" | "dq" | "qdot" => Self::Velocity,
            "acceleration" | "accelerations" | "acc" | "qdd" | "ddq" => Self::Acceleration,
            "temperature" | "temperatures" | "temp" => Self::Temperature,
            "effort" | "efforts" | "eff" | "torque" | "tau" | "current" => Self::Effort,
            _ => return None,
        })
    }
}

/// Splits a name into its runs of letters and of digits, in lower case.
fn words_of(name: &str) -> Vec<String> {
    let letters: Vec<char> = name.chars().collect();
    let continues = |one: &char, next: &char| {
        let is_new_word = one.is_lowercase() && next.is_uppercase();
        (one.is_alphabetic() && next.is_alphabetic() && !is_new_word)
            || (one.is_numeric() && next.is_numeric())
    };
    let runs = letters.chunk_by(continues).filter(|run| run[0].is_alphanumeric());
    runs.map(|run| String::from_iter(run).to_lowercase()).collect()
}

/// The quantity of a field, and the words that name its joint.
fn parse(name: &str) -> Option<(Quantity, Vec<String>)> {
    let mut words = words_of(name);
    let quantity = words.iter().filter_map(|word| Quantity::of(word)).min()?;
    words.retain(|word| Quantity::of(word).is_none() && !FILLERS.contains(&word.as_str()));
    Some((quantity, words))
}

/// The fields of one joint, by their indexes in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct JointFields {
    pub position: Option<usize>,
    pub velocity: usize,
    pub effort: usize,
}

/// Where the parts of an arm are in a row. Model files hold it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// Either all joints have a position, or none has.
    pub(super) joints: Vec<JointFields>,
    /// Further fields that follow the motion, such as `target_current3` beside `effort3`.
    followers: Vec<usize>,
    temperatures: Vec<usize>,
}

impl Layout {
    /// Returns `None` unless the fields are those of an arm.
    pub fn of(names: &[String]) -> Option<Self> {
        let parsed: Vec<_> = names.iter().map(|name| parse(name)).collect();
        let fields =
            || parsed.iter().enumerate().filter_map(|(at, name)| Some((at, name.as_ref()?)));
        let mut by_name = BTreeMap::new();
        for (field, (quantity, joint)) in fields() {
            by_name.entry((*quantity, joint)).or_insert(field);
        }

        let mut joints: Vec<JointFields> = Vec::new();
        for (velocity, (_, joint)) in fields() {
            let find = |quantity| by_name.get(&(quantity, joint)).copied();
            if find(Quantity::Velocity) == Some(velocity)
                && let Some(effort) = find(Quantity::Effort)
            {
                joints.push(JointFields { position: find(Quantity::Position), velocity, effort });
            }
        }

        let has_positions =
            joints.iter().filter(|joint| joint.position.is_some()).count() >= MIN_JOINTS;
        if has_positions {
            joints.retain(|joint| joint.position.is_some());
        } else {
            joints.iter_mut().for_each(|joint| joint.position = None);
        }
        let least = if has_positions { MIN_JOINTS } else { MIN_JOINTS_WITHOUT_POSITIONS };
        if !(least..=MAX_JOINTS).contains(&joints.len()) {
            return None;
        }

        let mut layout = Self { joints, followers: Vec::new(), temperatures: Vec::new() };
        let taken: Vec<usize> = layout.moving_fields().collect();
        let joint_of = |field: usize| parsed[field].as_ref().map(|(_, joint)| joint);
        for (field, (quantity, joint)) in fields().filter(|(field, _)| !taken.contains(field)) {
            let mut names = taken.iter().filter_map(|other| joint_of(*other));
            let is_of_a_joint = names.any(|name| joint.ends_with(name) || joint.starts_with(name));
            if *quantity == Quantity::Temperature {
                layout.temperatures.extend(is_of_a_joint.then_some(field));
            } else if is_of_a_joint {
                layout.followers.push(field);
            }
        }
        Some(layout)
    }

    /// Whether the efforts can be predicted from the motion, which takes the positions.
    pub fn has_positions(&self) -> bool {
        self.joints.iter().all(|joint| joint.position.is_some())
    }

    /// The fields that may have any value as the arm moves.
    pub fn moving_fields(&self) -> impl Iterator<Item = usize> + '_ {
        let of_joints = self
            .joints
            .iter()
            .flat_map(|joint| joint.position.into_iter().chain([joint.velocity, joint.effort]));
        of_joints.chain(self.followers.iter().copied())
    }

    /// The temperatures of the joints.
    pub fn temperatures(&self) -> impl Iterator<Item = usize> + '_ {
        self.temperatures.iter().copied()
    }

    /// Raises the largest angle that each joint has had to those of a row.
    pub(super) fn widen_extents(&self, extents: &mut [f64], row: &[f64]) {
        for (extent, joint) in extents.iter_mut().zip(&self.joints) {
            let position = joint.position.and_then(|field| row.get(field));
            if let Some(position) = position.filter(|position| position.abs() > *extent) {
                *extent = position.abs().min(EXTENT_GROWTH * *extent + EXTENT_STEP);
            }
        }
    }

    /// Whether some effort in a row is neither missing nor 0.
    pub fn has_effort(&self, row: &[f64]) -> bool {
        self.efforts().any(|field| row.get(field).is_some_and(|effort| effort.abs() > 0.0))
    }

    /// The fields that follow the motion of a joint beside its own three. Nothing judges them.
    pub fn followers(&self) -> &[usize] {
        &self.followers
    }

    pub(crate) fn is_position(&self, field: usize) -> bool {
        self.joints.iter().any(|joint| joint.position == Some(field))
    }

    /// Whether it is that of an arm among so many fields. One of a damaged file may not be.
    pub fn is_valid_for(&self, fields: usize) -> bool {
        (MIN_JOINTS..=MAX_JOINTS).contains(&self.joints.len())
            && self.moving_fields().chain(self.temperatures()).all(|field| field < fields)
    }

    /// The effort of each joint.
    pub fn efforts(&self) -> impl Iterator<Item = usize> + '_ {
        self.joints.iter().map(|joint| joint.effort)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(names: &str) -> Option<Layout> {
        Layout::of(&Vec::from_iter(names.split(' ').map(String::from)))
    }

    #[test]
    fn joints_are_found_under_the_names_of_ros_and_of_robot_makers() {
        for names in [
            "position[hip] position[knee] velocity[hip] velocity[knee] effort[hip] effort[knee]",
            "actual_q_0 actual_q_1 actual_qd_0 actual_qd_1 actual_current_0 actual_current_1",
            "q1 q2 dq1 dq2 tau_J1 tau_J2",
            "joint1Pos joint2Pos joint1Vel joint2Vel joint1Torque joint2Torque",
        ] {
            let layout = layout(names).expect(names);
            assert_eq!(Vec::from_iter(layout.moving_fields()), [0, 2, 4, 1, 3, 5], "{names}");
        }
    }

    #[test]
    fn other_machines_are_no_arms() {
        for names in [
            "position speed current",
            "speed1 current1 speed2 current2",
            "position[0] position[1] velocity[0] velocity[1]",
            "pose.position.x pose.position.y twist.linear.x twist.linear.y",
        ] {
            assert_eq!(layout(names), None, "{names}");
        }
    }
}
