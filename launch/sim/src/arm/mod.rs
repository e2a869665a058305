//! A six-joint robot arm moving between poses: joint states, and an IMU on the wrist.
//!
//! Moves have trapezoidal speed and all joints arrive together ([`trajectory`]); efforts come from
//! inertia, gravity and friction, the IMU from forward kinematics ([`dynamics`]).
//!
//! ```
//! use tidewire_sim::arm::{Arm, Options};
//!
//! let mut arm = Arm::new(&Options::default());
//! arm.advance(0.25);
//! let joints = arm.joints();
//! let imu = arm.imu();
//! assert!(joints.position.iter().all(|q| q.abs() < 3.2));
//! let norm: f64 = imu.orientation.iter().map(|q| q * q).sum();
//! assert!((norm - 1.0).abs() < 1e-9, "an orientation is a unit quaternion");
//! ```

pub mod dynamics;
pub mod trajectory;

mod node;

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use crate::fault::{Fault, Kind, Plan};
use crate::noise::gauss;
use dynamics::{JOINTS, Wrist};
use trajectory::Trajectory;

pub use node::run;

/// IMU samples a second; joint states come at half of it.
pub const RATE: f64 = 200.0;

// These are the standard deviations of the sensors' errors, each in the unit of its sensor.
const POSITION_NOISE: f64 = 2e-5;
const VELOCITY_NOISE: f64 = 2e-3;
const EFFORT_NOISE: f64 = 0.25;
const GYRO_BIAS: f64 = 0.002;
const GYRO_NOISE: f64 = 0.003;
const ACCELEROMETER_NOISE: f64 = 0.03;

/// In a collision, something leans on the elbow with this torque.
const COLLISION_TORQUE_NM: f64 = 45.0;
const ELBOW: usize = 2;

// The shock of a collision is a damped oscillation, which rings out within a fifth of a second.
const SHOCK_PEAK_M_PER_S2: f64 = 18.0;
const SHOCK_DECAY_S: f64 = 0.06;
const SHOCK_RAD_PER_S: f64 = 220.0;

/// What a launch file or `tidewire sim arm` may set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Collection point: the key of every sample.
    pub point: String,
    /// Seed of poses, noise and faults.
    pub seed: u64,
    /// The faults to inject; by default none.
    pub faults: Plan,
}

impl Default for Options {
    fn default() -> Self {
        Self { point: "plant/arm1".into(), seed: 1, faults: Plan::default() }
    }
}

/// What the drives report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Joints {
    /// The angles in rad.
    pub position: [f64; JOINTS],
    /// The speeds in rad/s.
    pub velocity: [f64; JOINTS],
    /// The torques in N·m.
    pub effort: [f64; JOINTS],
}

/// What the wrist's IMU reports, in its own frame.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Inertial {
    /// Unit quaternion (x, y, z, w) from the IMU's frame to the base's.
    pub orientation: [f64; 4],
    /// The rates of turn in rad/s.
    pub angular_velocity: [f64; 3],
    /// The specific force in m/s², so gravity shows as +9.8 upwards.
    pub linear_acceleration: [f64; 3],
}

/// The arm along its endless trajectory.
#[derive(Clone, Debug)]
pub struct Arm {
    rng: StdRng,
    trajectory: Trajectory,
    /// The simulated time, in seconds since the start.
    t: f64,
    gyro_bias: [f64; 3],
    /// For how long the current collision has lasted, if there is one.
    collision_age_s: Option<f64>,
}

impl Arm {
    /// An arm at rest in its home pose.
    pub fn new(options: &Options) -> Self {
        let mut rng = StdRng::seed_from_u64(options.seed);
        let gyro_bias = std::array::from_fn(|_| GYRO_BIAS * gauss(&mut rng));
        Self {
            rng,
            trajectory: Trajectory::new(options.seed),
            t: 0.0,
            gyro_bias,
            collision_age_s: None,
        }
    }

    /// Moves on to `t` seconds after the start. `t` must not decrease from call to call.
    pub fn advance(&mut self, t: f64) {
        self.t = t;
        self.trajectory.advance(t);
    }

    /// Applies the active fault, or none.
    pub fn fault(&mut self, fault: Option<&Fault>) {
        let collision = fault.filter(|fault| fault.kind == Kind::Collision);
        self.collision_age_s = collision.map(|collision| self.t - collision.start_s);
    }

    /// Reads the joints' sensors at the current time.
    pub fn joints(&mut self) -> Joints {
        let [position, velocity, acceleration] = self.trajectory.at(self.t);
        let mut effort = dynamics::effort(&position, &velocity, &acceleration);
        if self.collision_age_s.is_some() {
            effort[ELBOW] -= COLLISION_TORQUE_NM;
        }

        let mut noisy = |values: [f64; JOINTS], sigma: f64| {
            values.map(|value| value + sigma * gauss(&mut self.rng))
        };
        Joints {
            position: noisy(position, POSITION_NOISE),
            velocity: noisy(velocity, VELOCITY_NOISE),
            effort: noisy(effort, EFFORT_NOISE),
        }
    }

    /// Reads the IMU at the current time.
    pub fn imu(&mut self) -> Inertial {
        let wrist = Wrist::at(&self.trajectory, self.t);
        let mut force = wrist.specific_force;
        if let Some(age_s) = self.collision_age_s {
            let amplitude = SHOCK_PEAK_M_PER_S2 * (-age_s / SHOCK_DECAY_S).exp();
            force[0] += amplitude * (SHOCK_RAD_PER_S * age_s).cos();
        }

        let rng = &mut self.rng;
        let bias = self.gyro_bias;
        Inertial {
            orientation: wrist.orientation,
            angular_velocity: std::array::from_fn(|i| {
                wrist.angular_velocity[i] + bias[i] + GYRO_NOISE * gauss(rng)
            }),
            linear_acceleration: force.map(|value| value + ACCELEROMETER_NOISE * gauss(rng)),
        }
    }
}
