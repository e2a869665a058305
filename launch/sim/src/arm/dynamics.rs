//! Kinematics and dynamics of a UR5-sized arm: the wrist's motion and the joints' torques.
//!
//! The joints are the base, the shoulder, the elbow and three in the wrist. The geometry is that of
//! the Denavit–Hartenberg parameters which the maker publishes. Inertia is a diagonal estimate
//! without Coriolis terms, which is enough for efforts that look and react right.
//!
//! ```
//! use tidewire_sim::arm::dynamics::effort;
//!
//! // Stretched out level, the shoulder carries the arm's weight.
//! let level = effort(&[0.0; 6], &[0.0; 6], &[0.0; 6]);
//! let upright = effort(&[0.0, -1.5708, 0.0, 0.0, 0.0, 0.0], &[0.0; 6], &[0.0; 6]);
//! assert!(level[1].abs() > 60.0 && upright[1].abs() < 3.0);
//! ```

use super::trajectory::Trajectory;

/// Joints of the arm.
pub const JOINTS: usize = 6;

type Vector = [f64; 3];
type Matrix = [[f64; 3]; 3];

const GRAVITY: f64 = 9.80665;

/// The Denavit–Hartenberg parameters of a link, usually called d, a and alpha.
struct Link {
    offset_m: f64,
    length_m: f64,
    /// This is -1, 0 or 1.
    twist_quarter_turns: i8,
}

const LINKS: [Link; JOINTS] = [
    Link { offset_m: 0.0892, length_m: 0.0, twist_quarter_turns: 1 },
    Link { offset_m: 0.0, length_m: -0.425, twist_quarter_turns: 0 },
    Link { offset_m: 0.0, length_m: -0.392, twist_quarter_turns: 0 },
    Link { offset_m: 0.1093, length_m: 0.0, twist_quarter_turns: 1 },
    Link { offset_m: 0.0948, length_m: 0.0, twist_quarter_turns: -1 },
    Link { offset_m: 0.0825, length_m: 0.0, twist_quarter_turns: 0 },
];

/// Inertia each drive turns, kg·m², gearing included.
const INERTIA: [f64; JOINTS] = [3.4, 3.6, 1.5, 0.25, 0.2, 0.1];

/// Viscous friction, N·m per rad/s.
const VISCOUS: [f64; JOINTS] = [8.0, 8.0, 5.0, 2.0, 2.0, 1.5];

/// Dry friction, N·m.
const COULOMB: [f64; JOINTS] = [5.0, 5.0, 3.5, 1.2, 1.2, 0.9];

/// Dry friction changes its sign smoothly within about this speed of standstill, in rad/s.
const STANDSTILL_SPEED: f64 = 0.02;

// These are the moments of mass, in kg·m, of each part about the joint that lifts it.
const UPPER_ARM_MOMENT: f64 = 4.9;
const FOREARM_MOMENT: f64 = 2.1;
const WRIST_MOMENT: f64 = 0.2;

/// The step of the numerical derivative. The trajectory is analytic, so only rounding limits it.
const DERIVATIVE_STEP_S: f64 = 1e-3;

/// Returns the torque in N·m that each joint needs for a motion.
pub fn effort(
    angles: &[f64; JOINTS],
    speeds: &[f64; JOINTS],
    accelerations: &[f64; JOINTS],
) -> [f64; JOINTS] {
    let gravity = gravity_torques(angles);
    std::array::from_fn(|joint| {
        let inertial = INERTIA[joint] * accelerations[joint];
        let viscous = VISCOUS[joint] * speeds[joint];
        let dry = COULOMB[joint] * (speeds[joint] / STANDSTILL_SPEED).tanh();
        inertial + gravity[joint] + viscous + dry
    })
}

fn gravity_torques(angles: &[f64; JOINTS]) -> [f64; JOINTS] {
    let [_, shoulder, elbow, first_wrist, ..] = *angles;
    let upper_arm = UPPER_ARM_MOMENT * shoulder.cos();
    let forearm = FOREARM_MOMENT * (shoulder + elbow).cos();
    let wrist = WRIST_MOMENT * (shoulder + elbow + first_wrist).sin();

    // Each of the three lifting joints carries all parts beyond it.
    let moments = [0.0, upper_arm + forearm + wrist, forearm + wrist, wrist, 0.0, 0.0];
    moments.map(|moment| GRAVITY * moment)
}

/// The wrist frame's motion at one time.
#[derive(Clone, Debug)]
pub struct Wrist {
    /// Unit quaternion (x, y, z, w) from wrist to base.
    pub orientation: [f64; 4],
    /// rad/s in the wrist's frame.
    pub angular_velocity: Vector,
    /// m/s² in the wrist's frame, gravity included.
    pub specific_force: Vector,
}

impl Wrist {
    /// The wrist along `trajectory` at `t` seconds.
    pub fn at(trajectory: &Trajectory, t: f64) -> Self {
        let [angles, speeds, _] = trajectory.at(t);
        let pose = ArmPose::new(&angles);

        // The acceleration is the second difference of the position.
        let step = DERIVATIVE_STEP_S;
        let before = ArmPose::at(trajectory, t - step).wrist_position();
        let now = pose.wrist_position();
        let after = ArmPose::at(trajectory, t + step).wrist_position();
        let mut acceleration: Vector =
            std::array::from_fn(|i| (after[i] - 2.0 * now[i] + before[i]) / (step * step));
        // An accelerometer feels gravity as an acceleration upwards, along z.
        acceleration[2] += GRAVITY;

        let angular_velocity: Vector = std::array::from_fn(|i| {
            (0..JOINTS).map(|joint| pose.joint_axes[joint][i] * speeds[joint]).sum()
        });
        Self {
            orientation: quaternion(&pose.wrist_rotation),
            angular_velocity: rotate_back(&pose.wrist_rotation, &angular_velocity),
            specific_force: rotate_back(&pose.wrist_rotation, &acceleration),
        }
    }
}

/// Returns where the base and the end of each link are, in m.
pub fn outline(angles: &[f64; JOINTS]) -> Vec<[f64; 3]> {
    let base = [0.0; 3];
    std::iter::once(base).chain(ArmPose::new(angles).link_ends).collect()
}

/// The result of forward kinematics, in the frame of the base.
struct ArmPose {
    wrist_rotation: Matrix,
    joint_axes: [Vector; JOINTS],
    link_ends: [Vector; JOINTS],
}

impl ArmPose {
    fn new(angles: &[f64; JOINTS]) -> Self {
        let mut rotation: Matrix = [[1.0, 0.0, 0.0], [0.0, 1.0, 0.0], [0.0, 0.0, 1.0]];
        let mut position = [0.0; 3];
        let mut joint_axes = [[0.0; 3]; JOINTS];
        let mut link_ends = [[0.0; 3]; JOINTS];
        for (joint, link) in LINKS.iter().enumerate() {
            // A joint turns about the z axis of the link before it.
            joint_axes[joint] = rotation.map(|row| row[2]);

            let (link_rotation, link_translation) = link.transform(angles[joint]);
            let translation = rotate(&rotation, &link_translation);
            position = std::array::from_fn(|i| position[i] + translation[i]);
            link_ends[joint] = position;
            rotation = multiply(&rotation, &link_rotation);
        }
        Self { wrist_rotation: rotation, joint_axes, link_ends }
    }

    fn at(trajectory: &Trajectory, t: f64) -> Self {
        let [angles, ..] = trajectory.at(t);
        Self::new(&angles)
    }

    fn wrist_position(&self) -> Vector {
        self.link_ends[JOINTS - 1]
    }
}

impl Link {
    /// Returns the rotation and the translation from the link's start to its end.
    fn transform(&self, angle: f64) -> (Matrix, Vector) {
        let (sin, cos) = angle.sin_cos();
        let sin_twist = f64::from(self.twist_quarter_turns);
        let cos_twist = f64::from(1 - self.twist_quarter_turns.abs());
        let rotation = [
            [cos, -sin * cos_twist, sin * sin_twist],
            [sin, cos * cos_twist, -cos * sin_twist],
            [0.0, sin_twist, cos_twist],
        ];
        (rotation, [self.length_m * cos, self.length_m * sin, self.offset_m])
    }
}

fn multiply(left: &Matrix, right: &Matrix) -> Matrix {
    left.map(|row| std::array::from_fn(|column| (0..3).map(|k| row[k] * right[k][column]).sum()))
}

fn rotate(rotation: &Matrix, vector: &Vector) -> Vector {
    std::array::from_fn(|i| (0..3).map(|k| rotation[i][k] * vector[k]).sum())
}

/// Applies the inverse of a rotation, which is its transpose.
fn rotate_back(rotation: &Matrix, vector: &Vector) -> Vector {
    std::array::from_fn(|i| (0..3).map(|k| rotation[k][i] * vector[k]).sum())
}

/// Converts a rotation matrix to (x, y, z, w). The largest component is computed first, and the
/// others are divided by it, which keeps them accurate (Shepperd 1978).
fn quaternion(r: &Matrix) -> [f64; 4] {
    let trace = r[0][0] + r[1][1] + r[2][2];
    if trace > r[0][0].max(r[1][1]).max(r[2][2]) {
        let w = 0.5 * (1.0 + trace).sqrt();
        let scale = 0.25 / w;
        let x = (r[2][1] - r[1][2]) * scale;
        let y = (r[0][2] - r[2][0]) * scale;
        let z = (r[1][0] - r[0][1]) * scale;
        return [x, y, z, w];
    }

    // `i` is the axis of the largest component, and `j` and `k` follow it cyclically.
    let i = (0..3).max_by(|a, b| r[*a][*a].total_cmp(&r[*b][*b])).unwrap_or(0);
    let j = (i + 1) % 3;
    let k = (i + 2) % 3;
    let largest = 0.5 * (1.0 + r[i][i] - r[j][j] - r[k][k]).sqrt();
    let scale = 0.25 / largest;
    let mut components = [0.0; 4];
    components[i] = largest;
    components[j] = (r[j][i] + r[i][j]) * scale;
    components[k] = (r[k][i] + r[i][k]) * scale;
    components[3] = (r[k][j] - r[j][k]) * scale;
    components
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_rest_the_imu_feels_gravity_and_nothing_else() {
        let mut trajectory = Trajectory::new(3);
        trajectory.advance(0.1);
        let wrist = Wrist::at(&trajectory, 0.1);
        let force = wrist.specific_force.iter().map(|v| v * v).sum::<f64>().sqrt();
        assert!((force - GRAVITY).abs() < 1e-6, "{force}");
        assert!(wrist.angular_velocity.iter().all(|w| w.abs() < 1e-12));
    }

    #[test]
    fn the_gyro_is_the_turning_of_the_orientation() {
        let mut trajectory = Trajectory::new(5);
        let h = 1e-5;
        for tick in 60..400 {
            let t = tick as f64 * 0.011;
            trajectory.advance(t);
            let a = ArmPose::at(&trajectory, t - h).wrist_rotation;
            let b = ArmPose::at(&trajectory, t + h).wrist_rotation;
            // R^T dR/dt is the skew matrix of the rate in the body's frame.
            let here = ArmPose::at(&trajectory, t).wrist_rotation;
            let entry = |i: usize, k: usize| -> f64 {
                (0..3).map(|m| here[m][i] * (b[m][k] - a[m][k]) / (2.0 * h)).sum()
            };
            let rate = [entry(2, 1), entry(0, 2), entry(1, 0)];
            let wrist = Wrist::at(&trajectory, t);
            for (i, rate) in rate.into_iter().enumerate() {
                assert!((rate - wrist.angular_velocity[i]).abs() < 1e-3, "axis {i} at {t}");
            }
        }
    }
}
