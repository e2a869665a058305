//! A motor-driven pump: three-axis vibration, motor current and casing temperature.
//!
//! The shaft turns a little slower under load ([`shaft`]); unbalance, misalignment and the vanes
//! show at multiples of its frequency, flow noise shakes a mode of the casing, and a damaged
//! bearing adds an impulse train ([`bearing`]). Current and temperature follow the same load
//! ([`electric`]).
//!
//! ```
//! use tidewire_sim::pump::{Options, Pump};
//!
//! let options = Options { seed: 1, ..Options::default() };
//! let mut a = Pump::new(&options);
//! let mut b = Pump::new(&options);
//! assert!((0..500).all(|_| a.vibration() == b.vibration()), "one seed, one signal");
//! ```

pub mod bearing;
pub mod electric;
pub mod shaft;

mod node;

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use crate::fault::{Fault, Kind, Plan};
use crate::noise::{gauss, quantise};
use bearing::Bearing;
use electric::{Motor, Thermal};
use shaft::Shaft;

pub use node::run;

/// Vibration samples a second; current comes at a tenth, temperature at a hundredth of it.
pub const RATE: f64 = 1000.0;
const TICKS_PER_CURRENT: u64 = 10;
const TICKS_PER_TEMPERATURE: u64 = 100;

/// Standard gravity in m/s² (CGPM 1901).
const GRAVITY: f64 = 9.80665;

/// ±16 g over 16 bits: the step of a common MEMS accelerometer, in m/s².
const ACCELEROMETER_LSB: f64 = 32.0 * GRAVITY / 65536.0;

/// The standard deviation of the accelerometer's noise, in m/s².
const ACCELEROMETER_NOISE: f64 = 0.04;

/// Bearing damage is there at once with this severity, and grows to 1 by the end of the fault.
const INITIAL_SEVERITY: f64 = 0.25;

const DRIFT_KELVIN_PER_S: f64 = 0.8;

/// What a launch file or `tidewire sim pump` may set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// Collection point: the key of every sample.
    pub point: String,
    /// Seed of noise and faults.
    pub seed: u64,
    /// Nominal shaft frequency in Hz (1,485 rpm: a four-pole motor on 50 Hz).
    pub shaft_hz: f64,
    /// How much of the rated load it carries on average, 0 to 1.
    pub load: f64,
    /// The faults to inject.
    pub faults: Plan,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            point: "plant/pump1".into(),
            seed: 1,
            shaft_hz: 24.75,
            load: 0.7,
            faults: Plan {
                kinds: vec![Kind::Bearing, Kind::StuckCurrent, Kind::StuckTemperature, Kind::Drift],
                ..Plan::default()
            },
        }
    }
}

/// Acceleration of the bearing housing in m/s², gravity along z included.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Acceleration {
    /// Horizontal, across the shaft.
    pub x: f32,
    /// Along the shaft.
    pub y: f32,
    /// Vertical.
    pub z: f32,
}

/// The machine: step it through [`Pump::vibration`], read the slow sensors in between.
#[derive(Clone, Debug)]
pub struct Pump {
    rng: StdRng,
    shaft: Shaft,
    bearing: Bearing,
    motor: Motor,
    thermal: Thermal,
    bearing_severity: f64,
    drift_kelvin: f64,
    stuck_current: bool,
    stuck_temperature: bool,
    last_current: f64,
    last_temperature: f64,
}

impl Pump {
    /// A warm pump in its steady state.
    pub fn new(options: &Options) -> Self {
        let mut pump = Self {
            rng: StdRng::seed_from_u64(options.seed),
            shaft: Shaft::new(options.shaft_hz, options.load, RATE),
            bearing: Bearing::new(RATE),
            motor: Motor::new(RATE / TICKS_PER_CURRENT as f64),
            thermal: Thermal::new(options.load, RATE / TICKS_PER_TEMPERATURE as f64),
            bearing_severity: 0.0,
            drift_kelvin: 0.0,
            stuck_current: false,
            stuck_temperature: false,
            last_current: 0.0,
            last_temperature: 0.0,
        };
        // A sensor that sticks before its first sample needs a value to repeat.
        pump.last_current = pump.current();
        pump.last_temperature = pump.temperature();
        pump
    }

    /// Applies the fault that is active at `t` seconds, or none.
    pub fn fault(&mut self, fault: Option<&Fault>, t: f64) {
        self.bearing_severity = 0.0;
        self.drift_kelvin = 0.0;
        self.stuck_current = false;
        self.stuck_temperature = false;

        let Some(fault) = fault else { return };
        match fault.kind {
            Kind::Bearing => {
                self.bearing_severity =
                    INITIAL_SEVERITY + (1.0 - INITIAL_SEVERITY) * fault.progress(t);
            }
            Kind::Drift => self.drift_kelvin = DRIFT_KELVIN_PER_S * (t - fault.start_s),
            Kind::StuckCurrent => self.stuck_current = true,
            Kind::StuckTemperature => self.stuck_temperature = true,
            Kind::Collision | Kind::FlashCrash | Kind::StaleFeed => {}
        }
    }

    /// Advances one millisecond and returns the accelerometer's sample.
    pub fn vibration(&mut self) -> Acceleration {
        let [x, y, z] = self.shaft.step(&mut self.rng);
        let knock = self.bearing.step(self.shaft.frequency(), self.bearing_severity, &mut self.rng);
        // The load zone is below the shaft: the outer race rings mostly vertically.
        Acceleration {
            x: self.read_accelerometer(x + 0.5 * knock),
            y: self.read_accelerometer(y + 0.2 * knock),
            z: self.read_accelerometer(z + knock + GRAVITY),
        }
    }

    fn read_accelerometer(&mut self, acceleration: f64) -> f32 {
        let noise = ACCELEROMETER_NOISE * gauss(&mut self.rng);
        quantise(acceleration + noise, ACCELEROMETER_LSB) as f32
    }

    /// Motor current in A; call at a tenth of the vibration rate.
    pub fn current(&mut self) -> f64 {
        let amperes = self.motor.step(self.shaft.load(), &mut self.rng);
        if !self.stuck_current {
            self.last_current = amperes;
        }
        self.last_current
    }

    /// Casing temperature in °C; call at a hundredth of the vibration rate.
    pub fn temperature(&mut self) -> f64 {
        let celsius = self.thermal.step(self.shaft.load(), &mut self.rng) + self.drift_kelvin;
        if !self.stuck_temperature {
            self.last_temperature = quantise(celsius, electric::THERMOMETER_LSB);
        }
        self.last_temperature
    }

    /// Shaft frequency now, in Hz.
    pub fn shaft_hz(&self) -> f64 {
        self.shaft.frequency()
    }
}
