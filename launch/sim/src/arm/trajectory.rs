//! The path of the simulated arm: moves between random poses, with pauses in between.
//!
//! The speed of a move is a trapezoid: it ramps up, cruises and ramps down. All joints follow the
//! same profile, scaled to their own distance, so they arrive together. Times are in seconds.
//!
//! ```
//! use tidewire_sim::arm::trajectory::Trajectory;
//!
//! let mut trajectory = Trajectory::new(1);
//! trajectory.advance(10.0);
//! let [_, velocity, _] = trajectory.at(10.0);
//! assert!(velocity.iter().all(|v| v.abs() <= 2.0));
//! ```

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::dynamics::JOINTS;

/// Highest joint speed, rad/s.
const MAX_SPEED: f64 = 1.6;

/// Highest joint acceleration, rad/s².
const MAX_ACCELERATION: f64 = 4.0;

/// The work space used: centre and half-width of each joint's range, rad.
const JOINT_RANGES: [(f64, f64); JOINTS] =
    [(0.0, 1.4), (-1.2, 0.5), (1.4, 0.6), (-1.5, 0.7), (-1.57, 0.5), (0.0, 1.5)];

/// A move counts as at least this long, in rad, so that its duration is never zero.
const MIN_DISTANCE: f64 = 1e-3;

const PAUSE_S: std::ops::Range<f64> = 0.2..0.8;
const FIRST_MOVE_S: f64 = 0.5;

/// This separates the random poses from the sensors' noise, which has the same seed.
const SEED_SALT: u64 = 0x0a12;

/// The state of a move, in units of its whole distance.
struct MoveProgress {
    covered: f64,
    speed: f64,
    acceleration: f64,
}

/// One move from pose to pose, and the pause after it.
#[derive(Clone, Debug)]
struct JointMove {
    from: [f64; JOINTS],
    to: [f64; JOINTS],
    start: f64,
    /// Time spent speeding up, and slowing down again.
    ramp: f64,
    /// Duration from the first motion to the last.
    duration: f64,
    pause: f64,
}

impl JointMove {
    fn new(from: [f64; JOINTS], to: [f64; JOINTS], start: f64, pause: f64) -> Self {
        let longest = (0..JOINTS).map(|j| (to[j] - from[j]).abs()).fold(MIN_DISTANCE, f64::max);
        // The joint with the longest way sets the pace. Short moves never reach full speed.
        let ramp = (MAX_SPEED / MAX_ACCELERATION).min((longest / MAX_ACCELERATION).sqrt());
        let cruise = (longest / (MAX_ACCELERATION * ramp) - ramp).max(0.0);
        Self { from, to, start, ramp, duration: 2.0 * ramp + cruise, pause }
    }

    fn end(&self) -> f64 {
        self.start + self.duration + self.pause
    }

    fn progress(&self, t: f64) -> MoveProgress {
        let Self { ramp, duration, .. } = *self;
        let elapsed = t - self.start;
        // The area under the trapezoid must be 1.
        let cruise_speed = 1.0 / (duration - ramp);
        let acceleration = cruise_speed / ramp;

        if elapsed <= 0.0 {
            MoveProgress { covered: 0.0, speed: 0.0, acceleration: 0.0 }
        } else if elapsed < ramp {
            let covered = 0.5 * acceleration * elapsed * elapsed;
            MoveProgress { covered, speed: acceleration * elapsed, acceleration }
        } else if elapsed < duration - ramp {
            let covered = cruise_speed * (elapsed - 0.5 * ramp);
            MoveProgress { covered, speed: cruise_speed, acceleration: 0.0 }
        } else if elapsed < duration {
            let time_left = duration - elapsed;
            let covered = 1.0 - 0.5 * acceleration * time_left * time_left;
            MoveProgress { covered, speed: acceleration * time_left, acceleration: -acceleration }
        } else {
            MoveProgress { covered: 1.0, speed: 0.0, acceleration: 0.0 }
        }
    }
}

/// Endless seeded moves. Keeps the previous move too, so that the recent past can be evaluated.
#[derive(Clone, Debug)]
pub struct Trajectory {
    rng: StdRng,
    previous: JointMove,
    current: JointMove,
}

impl Trajectory {
    /// Starts at rest in the middle of the work space.
    pub fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ SEED_SALT);
        let home = JOINT_RANGES.map(|(centre, _)| centre);
        // Until the first move starts, a move that ended in the past holds the arm at home.
        let previous = JointMove::new(home, home, -2.0, 0.0);
        let current = Self::random_move(&mut rng, home, FIRST_MOVE_S);
        Self { rng, previous, current }
    }

    fn random_move(rng: &mut StdRng, from: [f64; JOINTS], start: f64) -> JointMove {
        let to = JOINT_RANGES
            .map(|(centre, half_width)| centre + rng.random_range(-half_width..half_width));
        let pause = rng.random_range(PAUSE_S);
        JointMove::new(from, to, start, pause)
    }

    /// Plans as far as `t` seconds.
    pub fn advance(&mut self, t: f64) {
        while t >= self.current.end() {
            let next = Self::random_move(&mut self.rng, self.current.to, self.current.end());
            self.previous = std::mem::replace(&mut self.current, next);
        }
    }

    /// Position (rad), velocity (rad/s) and acceleration (rad/s²) of each joint at `t`.
    pub fn at(&self, t: f64) -> [[f64; JOINTS]; 3] {
        let current = if t < self.current.start { &self.previous } else { &self.current };
        let MoveProgress { covered, speed, acceleration } = current.progress(t);
        let distances: [f64; JOINTS] = std::array::from_fn(|j| current.to[j] - current.from[j]);
        [
            std::array::from_fn(|j| current.from[j] + distances[j] * covered),
            distances.map(|distance| distance * speed),
            distances.map(|distance| distance * acceleration),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn velocity_is_the_slope_of_position_and_keeps_the_limit() {
        let mut trajectory = Trajectory::new(9);
        let h = 1e-5;
        for tick in 1..2_000 {
            let t = tick as f64 * 0.01;
            trajectory.advance(t);
            let (a, b) = (trajectory.at(t - h)[0], trajectory.at(t + h)[0]);
            let velocity = trajectory.at(t)[1];
            for j in 0..JOINTS {
                let slope = (b[j] - a[j]) / (2.0 * h);
                assert!(
                    (slope - velocity[j]).abs() < 1e-3,
                    "joint {j} at {t}: {slope} and {}",
                    velocity[j]
                );
                assert!(velocity[j].abs() <= MAX_SPEED + 1e-9);
            }
        }
    }
}
