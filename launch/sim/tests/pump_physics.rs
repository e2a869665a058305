//! The simulated pump's signals show what physics predicts, and depend only on the seed.
//!
//! The pump is sampled in simulated time, without a bus. `Pump::fault` takes the active fault and
//! the current time in seconds.

use std::f64::consts::TAU;

use tidewire_sim::fault::{Fault, Kind};
use tidewire_sim::pump::{Options, Pump, RATE, bearing};

const SHAFT_HZ: f64 = 24.75;
/// The standard acceleration of gravity, in m/s².
const GRAVITY: f64 = 9.80665;

struct Run {
    seed: u64,
    seconds: usize,
    fault: Option<Kind>,
}

/// The vertical vibration of a pump. A fault lasts for the whole run.
fn signal(Run { seed, seconds, fault }: Run) -> Vec<f64> {
    let mut pump = Pump::new(&Options { seed, ..Options::default() });
    let fault = fault.map(|kind| Fault { id: 1, kind, start_s: 0.0, end_s: seconds as f64 });
    (0..seconds * RATE as usize)
        .map(|n| {
            pump.fault(fault.as_ref(), n as f64 / RATE);
            f64::from(pump.vibration().z)
        })
        .collect()
}

/// The amplitude at `hz`: one bin of a Fourier transform over a Hann window.
fn amplitude(signal: &[f64], hz: f64) -> f64 {
    let n = signal.len() as f64;
    let (mut re, mut im) = (0.0, 0.0);

    for (i, value) in signal.iter().enumerate() {
        let window = 1.0 - (TAU * i as f64 / n).cos();
        let angle = TAU * hz * i as f64 / RATE;
        re += value * window * angle.cos();
        im -= value * window * angle.sin();
    }
    2.0 * re.hypot(im) / n
}

/// The strongest frequency between `low` and `high` in steps of a quarter hertz.
fn peak(signal: &[f64], low: f64, high: f64) -> f64 {
    let steps = ((high - low) * 4.0) as usize;
    let frequencies = (0..steps).map(|step| low + step as f64 * 0.25);
    frequencies.max_by(|&a, &b| amplitude(signal, a).total_cmp(&amplitude(signal, b))).unwrap()
}

/// Gaussian noise has a kurtosis of 3. Impacts raise it.
fn kurtosis(signal: &[f64]) -> f64 {
    let n = signal.len() as f64;
    let mean = signal.iter().sum::<f64>() / n;
    let moment =
        |order: i32| signal.iter().map(|value| (value - mean).powi(order)).sum::<f64>() / n;
    moment(4) / moment(2).powi(2)
}

/// A second difference keeps what lies above 300 Hz, which is what envelope analysis looks at.
fn high_pass(signal: &[f64]) -> Vec<f64> {
    signal.windows(3).map(|window| window[0] - 2.0 * window[1] + window[2]).collect()
}

/// The envelope's strongest amplitude within 2 Hz of the rate at which balls pass a defect in the
/// bearing's outer race (BPFO).
fn ball_pass_line(signal: &[f64]) -> f64 {
    let envelope: Vec<f64> = signal.iter().map(|value| value.abs()).collect();
    let bpfo = bearing::bpfo(SHAFT_HZ);
    let frequencies = (0..17).map(|step| bpfo - 2.0 + 0.25 * f64::from(step));
    frequencies.map(|hz| amplitude(&envelope, hz)).fold(0.0, f64::max)
}

#[test]
fn the_spectrum_peaks_at_the_shaft_frequency() {
    let signal = signal(Run { seed: 1, seconds: 8, fault: None });
    let peak = peak(&signal, 10.0, 60.0);
    assert!((peak - SHAFT_HZ).abs() < 0.75, "{peak} Hz");
}

#[test]
fn the_casing_rings_at_its_own_mode() {
    let signal = signal(Run { seed: 2, seconds: 8, fault: None });
    let band = |low: usize| (low..low + 20).map(|hz| amplitude(&signal, hz as f64)).sum::<f64>();

    let around_the_mode = band(193);
    let above_the_mode = band(260);
    assert!(around_the_mode > 2.0 * above_the_mode, "{around_the_mode} and {above_the_mode}");
}

#[test]
fn gravity_pulls_on_the_vertical_axis() {
    let signal = signal(Run { seed: 3, seconds: 4, fault: None });
    let mean = signal.iter().sum::<f64>() / signal.len() as f64;
    assert!((mean - GRAVITY).abs() < 0.05, "{mean}");
}

#[test]
fn a_bearing_fault_raises_kurtosis_and_the_ball_pass_line() {
    let healthy = high_pass(&signal(Run { seed: 4, seconds: 8, fault: None }));
    let faulty = high_pass(&signal(Run { seed: 4, seconds: 8, fault: Some(Kind::Bearing) }));

    let healthy_kurtosis = kurtosis(&healthy);
    let faulty_kurtosis = kurtosis(&faulty);
    assert!(healthy_kurtosis < 3.5, "{healthy_kurtosis}");
    assert!(faulty_kurtosis > healthy_kurtosis + 1.0, "{healthy_kurtosis} and {faulty_kurtosis}");

    let healthy_line = ball_pass_line(&healthy);
    let faulty_line = ball_pass_line(&faulty);
    assert!(faulty_line > 5.0 * healthy_line, "{faulty_line} and {healthy_line}");
}

#[test]
fn one_seed_one_signal() {
    let signal_of_seed = |seed| signal(Run { seed, seconds: 1, fault: None });

    assert_eq!(signal_of_seed(5), signal_of_seed(5));
    assert_ne!(signal_of_seed(5), signal_of_seed(6));
}

#[test]
fn stuck_sensors_repeat_and_drift_creeps() {
    let fault = |kind| Fault { id: 1, kind, start_s: 0.0, end_s: 10.0 };
    let mut pump = Pump::new(&Options::default());
    pump.fault(Some(&fault(Kind::StuckCurrent)), 1.0);
    let stuck = pump.current();
    let later = (0..50).map(|_| pump.current()).last().unwrap();

    assert_eq!(stuck, later);

    pump.fault(None, 2.0);
    assert!((0..50).any(|_| pump.current() != stuck));

    let before = pump.temperature();
    pump.fault(Some(&fault(Kind::Drift)), 9.0);
    assert!(pump.temperature() > before + 5.0);
}
