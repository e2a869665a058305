//! The rotor of the simulated pump: its speed under load, and the vibration of a healthy machine.
//!
//! The vibration is the sum of tones at multiples of the shaft's frequency, and of flow noise that
//! makes the casing ring. The axis y is along the shaft, x is across it, and z is vertical.
//!
//! ```
//! use rand::{SeedableRng, rngs::StdRng};
//! use tidewire_sim::pump::shaft::Shaft;
//!
//! let mut rng = StdRng::seed_from_u64(1);
//! let mut shaft = Shaft::new(24.75, 0.7, 1000.0);
//! shaft.step(&mut rng);
//! assert!((shaft.frequency() - 24.75).abs() < 1.0);
//! ```

use std::f64::consts::TAU;

use rand::rngs::StdRng;

use crate::noise::{Resonator, Wander, gauss};

/// Speed lost between no load and full load: the slip of an induction motor, as a share.
const SLIP: f64 = 0.03;

/// Vanes of the impeller: pressure pulses at this multiple of the shaft frequency.
const VANES: f64 = 6.0;

/// Acceleration from unbalance at nominal speed, m/s²: about 4 mm/s, ISO 10816 zone B.
const UNBALANCE: f64 = 0.9;

// The load wanders around its mean, as a share of the rated load.
const LOAD_SIGMA: f64 = 0.06;
const LOAD_MEMORY_S: f64 = 4.0;
const MAX_LOAD: f64 = 1.2;

/// A turning shaft in a casing.
#[derive(Clone, Debug)]
pub struct Shaft {
    nominal: f64,
    rate: f64,
    /// The mean load; speed equals `nominal` there.
    mean_load: f64,
    load: Wander,
    frequency: f64,
    /// The angle of the shaft, in turns from 0 to 1.
    phase: f64,
    casing_modes: [Resonator; 3],
}

impl Shaft {
    /// A shaft at `nominal` Hz under `load` (0 to 1), stepped `rate` times a second.
    pub fn new(nominal: f64, load: f64, rate: f64) -> Self {
        Self {
            nominal,
            rate,
            mean_load: load,
            load: Wander::new(load, LOAD_SIGMA, LOAD_MEMORY_S, rate),
            frequency: nominal,
            phase: 0.0,
            // The casing is stiff. It has one mode per axis, with a few per cent of damping.
            casing_modes: [
                Resonator::new(178.0, 0.03, rate),
                Resonator::new(231.0, 0.05, rate),
                Resonator::new(203.0, 0.03, rate),
            ],
        }
    }

    /// Advances one step; returns acceleration along x, y, z in m/s², without gravity.
    pub fn step(&mut self, rng: &mut StdRng) -> [f64; 3] {
        let load = self.load.step(rng).clamp(0.0, MAX_LOAD);
        self.frequency = self.nominal * (1.0 - SLIP * (load - self.mean_load));
        self.phase = (self.phase + self.frequency / self.rate).fract();

        let tones = self.tones(load);
        let noise = self.flow_noise(load, rng);
        std::array::from_fn(|axis| tones[axis] + noise[axis])
    }

    /// Returns the periodic part of the vibration. Amplitudes are in m/s², and phases in rad.
    fn tones(&self, load: f64) -> [f64; 3] {
        let angle = TAU * self.phase;
        // Centrifugal force goes with the square of speed.
        let unbalance = UNBALANCE * (self.frequency / self.nominal).powi(2);
        // Misalignment shows twice per turn.
        let misalignment = 0.25 * (2.0 * angle + 0.6).cos();
        let vanes = 0.18 * load * (VANES * angle + 0.3).sin();
        let third_harmonic_x = 0.08 * (3.0 * angle).cos();
        let third_harmonic_z = 0.06 * (3.0 * angle).sin();

        // The factors say how much of each source reaches an axis.
        let x = unbalance * angle.cos() + misalignment + vanes + third_harmonic_x;
        let y = 0.15 * unbalance * angle.sin() + 0.5 * misalignment;
        let z = 0.8 * unbalance * angle.sin() + 0.7 * misalignment + vanes + third_harmonic_z;
        [x, y, z]
    }

    /// Steps the casing under turbulent flow, which is broadband and grows with load.
    fn flow_noise(&mut self, load: f64, rng: &mut StdRng) -> [f64; 3] {
        let radial = 0.05 + 0.07 * load;
        let axial = 0.6 * radial;
        let [x, y, z] = &mut self.casing_modes;
        [x.step(radial * gauss(rng)), y.step(axial * gauss(rng)), z.step(radial * gauss(rng))]
    }

    /// Turns a second, in Hz.
    pub fn frequency(&self) -> f64 {
        self.frequency
    }

    /// Share of the rated load.
    pub fn load(&self) -> f64 {
        self.load.value().clamp(0.0, MAX_LOAD)
    }
}
